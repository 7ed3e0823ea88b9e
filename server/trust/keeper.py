"""Keeps the trust store, its copy and the certificate of a running member up to date.

with a leader      catch up, then trust the table alone; fill an empty table from the copy
after a change     write the copy, and close the connections of revoked keys
without a leader   ask known members for the keys of newer ones, of which one may lead
every hour         renew the certificate if it is due
"""

import time
from collections.abc import Callable
from functools import partial
from typing import Final

import attrs
import trio

from core.events.inputs import ChangeReceived
from core.management.commands import insert
from core.management.database import Management
from core.management.tables import TrustedKey
from core.model.operations import MemberUpdate
from core.node import Node
from net.observe.telemetry import Logger
from net.transport.listen import PeerInfo
from server.cluster.admin_client import Place, ReachError, ask
from server.configuration.config import Config
from server.management.tables import ManagementError, RowChangedError, Tables
from server.trust.errors import TrustError
from server.trust.member_files import MemberFiles
from server.trust.settings import hosts_of
from server.trust.trust_store import TrustCopy, TrustStore

LOOK_S: Final = 1.0
RENEW_LOOK_S: Final = 3_600
ASK_S_MAX: Final = 3.0
WARN_EVERY_MS: Final = 60_000


def renew_if_due(files: MemberFiles, config: Config, log: Logger, now_s: float) -> None:
    """Renew the member's certificate. A failure is logged: the old one may last for months."""
    hosts = hosts_of(config)
    try:
        if files.is_due(hosts, now_s):
            files.renew(hosts, now_s)
            log.info("signed the certificate of this member for a year", hosts=sorted(hosts))
    except (OSError, TrustError) as error:
        log.warn("cannot renew the certificate of this member; retrying", error=str(error))


@attrs.frozen(kw_only=True)
class Parts:
    """What tokens and certificates need of the running member."""

    config: Config
    cluster_id: int
    node: Node
    tables: Tables
    log: Logger
    wake: Callable[[], None]
    disconnect: Callable[[Callable[[PeerInfo], bool]], None]
    """Closes the connections for which its argument is true."""
    end: Callable[[], None]
    """Stops a member that was removed."""

    def copy(self) -> TrustCopy:
        """Return the trust store as far as this member has applied the log."""
        return TrustCopy.of(self.cluster_id, self.node.state)


class Keeper:
    """The tasks above, for one member. Raises TrustError and OSError for unusable files."""

    def __init__(self, parts: Parts, trust: TrustStore) -> None:
        self._parts = parts
        self._trust = trust
        self._files = MemberFiles.of(parts.config.data_dir)
        self._copy = self._files.copy()
        """What the file has."""
        self._enforced: Management | None = None
        """What open connections were last checked against."""
        member = f"{parts.node.config.member_id:x}"
        self.own_key = self._files.own_key()
        self._own = TrustedKey(self.own_key, parts.config.name, member)
        trust.attach(parts.node)
        trust.assume((*self._copy.keys, self._own))

    async def run(self) -> None:
        """Run until it is cancelled."""
        try:
            await self._keep()
        finally:
            self._trust.detach()

    async def _keep(self) -> None:
        async with trio.open_nursery() as nursery:
            nursery.start_soon(self._renew)
            nursery.start_soon(self._enforce)
            while True:
                try:
                    await self._look()
                except (ManagementError, OSError) as error:
                    self._parts.log.warn_every(
                        WARN_EVERY_MS, "cannot update the trust store; retrying", error=str(error)
                    )
                await trio.sleep(LOOK_S)

    async def catch_up(self) -> None:
        """Apply all acknowledged changes; fill the table of a new or restored cluster.

        Raises ManagementError.
        """
        tables = self._parts.tables
        if (await tables.read()).rows(TrustedKey):
            return
        keys = (*self._copy.keys_for(self._parts.node.state), self._own)
        try:
            await tables.change(*map(insert, {key.fingerprint: key for key in keys}.values()))
        except RowChangedError:
            return  # Another member, or another request, has filled it.

    async def _look(self) -> None:
        parts, trust = self._parts, self._trust
        if parts.node.misses_leader:
            await self._ask_around()
            return
        if trust.has_assumed:
            await self.catch_up()
            trust.forget_assumed()
            self._enforced = None
        copy = parts.copy()
        if self._own not in copy.keys:
            return  # It was removed, and stops. Its copy must not say that it is alone.
        if copy != self._copy:
            await trio.to_thread.run_sync(self._files.write_copy, copy)
            self._copy = copy
        await self._tell_address()

    async def _enforce(self) -> None:
        find = self._trust.find
        while True:
            # Not by equality: a key may have come, connected and gone since the last look.
            has_changed = self._parts.tables.applied is not self._enforced
            self._enforced = self._parts.tables.applied
            # Meanwhile a member learns of its removal, and answers that request.
            await trio.sleep(LOOK_S)
            if has_changed:
                self._parts.disconnect(lambda peer: bool(peer.key) and find(peer.key) is None)

    async def _tell_address(self) -> None:
        """Correct the peer URLs in the member list, which new tokens name."""
        parts = self._parts
        own = parts.node.state.members.get(parts.node.config.member_id)
        urls = tuple(sorted(parts.config.advertise_peer))
        if own is not None and tuple(sorted(own.peer_urls)) != urls:
            await parts.tables.ask(lambda call: ChangeReceived(call, MemberUpdate(own.id, urls)))
            parts.log.info("updated the address of this member in the cluster", urls=urls)

    async def _ask_around(self) -> None:
        parts = self._parts
        for url, key in dict.fromkeys((*parts.copy().places(), *self._copy.places())):
            if key == self.own_key or self._trust.find(key) is None:
                continue
            asking = partial(self._members_at, Place(url, key=key))
            try:
                keys = await trio.to_thread.run_sync(asking, abandon_on_cancel=True)
            except ReachError as error:
                # The links between members warn of the same.
                parts.log.debug("cannot ask a member for its trust store", error=str(error))
                continue
            if keys is None:
                parts.log.warn("this member was removed while it was away, and stops; to join "
                               "again it needs an empty directory and a new token")  # fmt: skip
                parts.end()
                await trio.sleep_forever()
            else:
                self._trust.assume(keys)

    def _members_at(self, place: Place) -> list[TrustedKey] | None:
        """Return the keys of the members that another one knows; None if this one was removed."""
        own = {"id": self._own.member}
        if ask(place, "POST", "/join/removed", own, timeout_s=ASK_S_MAX)["removed"]:
            return None
        certified = attrs.evolve(place, tls=self._parts.config.peer_tls)
        answer = ask(certified, "POST", "/control/trust/copy", {}, timeout_s=ASK_S_MAX)
        return [key for key in TrustCopy.read(answer).keys if key.member]

    async def _renew(self) -> None:
        while True:
            await trio.sleep(RENEW_LOOK_S)
            # One signature and one small file, three times in two years: no thread is needed.
            renew_if_due(self._files, self._parts.config, self._parts.log, time.time())
