"""The task by which the leader of a restored cluster proposes its revision: `core.mvcc.raising`."""

from collections.abc import Callable
from typing import Final

import trio

from core.events.inputs import CommandReceived
from core.model.operations import Compact
from core.mvcc.raising import awaits_revision
from core.node import Node
from net.observe.telemetry import Logger
from net.peers.consent import Consent
from net.store.encrypted_disk import plain_of
from net.store.errors import StoreError
from server.configuration.config import Config
from server.directory.opening import Directory, Opened, restored_for
from server.directory.origin import origin_in
from server.directory.raising import Raised, Raising
from server.management.tables import ManagementError, Tables

LOOK_S: Final = 0.05
_FOLLOWER_LOOKS: Final = 60
"""A follower leaves it to the leader for so long: the leader's clock may not be set."""
_ASK_EVERY_S: Final = 2.0
_WARN_EVERY_MS: Final = 10_000
_NO_LEADER: Final = (
    "this restored member has no leader: start the others. If one was left out of the restore, or "
    "got other data or members, stop all, run the same restore on each, and start them"
)


async def agree_on_revision(
    node: Node, tables: Tables, where: Directory, log: Logger, time_ms: Callable[[], int]
) -> None:
    """Return once the cluster has a revision. `time_ms` is the wall clock."""
    if not awaits_revision(node.state):
        return
    log.info("this member was restored; it serves once a majority with the same data has a leader")
    looks, warns_at_s = 0, trio.current_time() + _WARN_EVERY_MS / 1000
    while awaits_revision(node.state):
        looks = looks + 1 if node.leader else 0
        if not node.leader and trio.current_time() > warns_at_s:
            log.warn_every(_WARN_EVERY_MS, _NO_LEADER)
        if node.leading_term or looks > _FOLLOWER_LOOKS:
            try:
                await _propose(node, tables, where, time_ms())
            except (ManagementError, StoreError, ValueError) as fault:
                log.warn_every(
                    _WARN_EVERY_MS, "cannot raise the revision; retrying", error=str(fault)
                )
        await trio.sleep(LOOK_S)
    log.info("the restored cluster has raised its revision", revision=node.state.raised_to)


async def give_way_to_restored(
    config: Config, opened: Opened, where: Directory, log: Logger
) -> None:
    """Do as `trine rejoin` if the others serve what the same `--restore` gave them earlier.

    A member that lost its disk restores by itself if it starts before them. Its directory has
    served no client, so it holds nothing but a backup.
    """
    from server.restore.at_start import is_restored_elsewhere  # Only `--restore` loads it.

    node, store = opened.driver.node, opened.driver.store
    asked = config, store.meta.cluster_id, restored_for(store)
    while awaits_revision(node.state):
        await trio.sleep(_ASK_EVERY_S)
        if await trio.to_thread.run_sync(is_restored_elsewhere, *asked, abandon_on_cancel=True):
            try:
                Consent(plain_of(where.disk), where.data).give()
            except OSError as fault:
                log.warn_every(_WARN_EVERY_MS, "cannot give up this directory", error=str(fault))
            else:
                log.warn("the other members were restored earlier and serve; joining them")
                return


async def _propose(node: Node, tables: Tables, where: Directory, now_ms: int) -> None:
    await tables.read()  # An earlier leader's proposal may be committed.
    if awaits_revision(node.state):
        origin = origin_in(plain_of(where.disk), where.data)
        seen = Raised(source=0, revision=0 if origin is None else origin.seen)
        revision = Raising(earlier=seen, is_alone=True, now_ms=now_ms)(node.state.revision)
        await tables.ask(lambda call: CommandReceived(call, Compact(revision), 0))
