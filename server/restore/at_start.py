"""Carries out `--restore` and `--force-new-cluster` before a member starts, once each.

A directory remembers what was done (`server.directory.done_at_start`). A member that lost its
directory, is new, or comes late must not restore either. It asks the others, and joins them if
they serve with the same setting. If none answers, the backups tell whether the restored cluster
has run; with `latest` they cannot, and the member joins later (`is_restored_elsewhere`).
"""

import time
from collections.abc import Callable, Iterable
from secrets import randbits
from typing import Final

from core.model.members import Member
from net.disk import RealDisk
from net.observe.telemetry import Logger
from net.store.encrypted_disk import plain_of
from server.archive.wording import time_text
from server.cluster.joining import remember
from server.configuration.clustering import Joined
from server.configuration.config import Config
from server.configuration.restoring import RestoreSetting
from server.directory import layout
from server.directory.disaster_recovery import Places, holding, rebuild, survivor
from server.directory.done_at_start import FORCED, done_in, done_text
from server.directory.opening import Directory
from server.directory.owner import require_owner
from server.directory.raising import NEVER, above_lost_writes
from server.directory.records import write_text
from server.directory.rejoining import Rejoin, rejoin
from server.directory.settling import settle_at_start
from server.directory.state import Condition, inspect
from server.directory.switch import discard, segments_in
from server.remedies import (
    Action,
    Loss,
    Step,
    When,
    Who,
    do,
)
from server.restore.errors import RestoreError
from server.restore.fetching import Wish
from server.restore.members import RunningPeer, known_members, require_restored_for, running_peers
from server.restore.old_data import OldData, old_data
from server.restore.plan import Plan, locked, planned
from server.restore.sources import Reporter

_TELL_S: Final = 5.0


def prepare_start(config: Config, log: Logger, starting: Callable[[str], None]) -> None:
    """Do what the settings ask for, unless it is done. `starting` gets the progress.

    Raises `errors.FAULTS`.
    """
    if inspect(RealDisk(), config.data_dir).condition is Condition.SWITCHING:
        # Before the start reads the file `join`, which may be that of the old data.
        settle_at_start(Directory(RealDisk(), config.data_dir, config.journal_dir), log)
    with locked(config) as where:
        disk = plain_of(where.disk)
        done = done_in(disk, where.data)
        if config.restore is not None and config.restore.mark not in done:
            _restore(config, config.restore, where, log, _reporter(log, starting))
        elif config.forces_new_cluster and FORCED not in done:
            starting("making a new cluster of this member")
            _force(config, where, log)
        elif config.forces_new_cluster:
            log.warn("--force-new-cluster has taken effect on this directory before, and is "
                     "ignored: remove it. After another loss of the quorum run "
                     "trine recover")  # fmt: skip
        elif config.restore is not None:
            log.info("--restore has taken effect before; to restore again, change its value")
        if (text := done_text(disk, config)).split() != done_in(disk, where.data):
            write_text(disk, where.data, layout.DONE_AT_START, text)
        if len(config.initial_cluster) > 1 and not segments_in(disk, where.journal):
            require_restored_for(config, old_data(where))


def is_restored_elsewhere(config: Config, cluster_id: int, members: Iterable[Member]) -> bool:
    """Whether one of these members serves in another cluster, with the same setting `restore`."""
    others = (each for each in running_peers(config, members) if each.cluster_id != cluster_id)
    return config.restore is not None and _serving(others, config.restore) is not None


def _restore(
    config: Config, setting: RestoreSetting, where: Directory, log: Logger, report: Reporter
) -> None:
    if config.join_token is not None:
        log.info("not restoring: this member joins by its token, and gets the cluster's data")
        return
    old = old_data(where)
    served = _serving(running_peers(config, known_members(config, old)), setting)
    if served is None:
        wish = Wish(source=setting.source, time_ms=setting.time_ms, location=setting.location,
                    label=setting.mark)  # fmt: skip
        with planned(config, where, old, wish, report) as plan:
            # The others may have formed their cluster meanwhile.
            if (served := _serving(plan.peers, setting)) is None:
                _carry_out(plan, setting, log)
                return
    log.info("not restoring: the other members have done it, and have the data", asked=served.url)
    _follow(config, where, old, served)


def _serving(peers: Iterable[RunningPeer], setting: RestoreSetting) -> RunningPeer | None:
    return next((each for each in peers if each.restore_mark == setting.mark), None)


def _carry_out(plan: Plan, setting: RestoreSetting, log: Logger) -> None:
    staged = plan.staged
    if plan.protection_refusal:
        raise RestoreError(plan.protection_refusal.problem, plan.protection_refusal.remedy)
    plan.require_others_stopped()
    if any(each.cluster_id == staged.facts.cluster_id for each in plan.fetched.backups):
        raise RestoreError(
            f"--restore={setting.text} has taken effect before: the restored cluster has made "
            "newer backups",
            do(Step(Action.START, Who.OTHERS), note="This member joins once one of them answers.")
            | do(
                Step(
                    Action.SET_FLAG,
                    Who.ALL,
                    flags=("restore",),
                    value="latest",
                    loses=Loss.AFTER_BACKUP,
                ),
                when=When.ALL_LOST,
            ),
        )
    aside = plan.carry_out()
    log.warn(
        "restored the data; restart kube-apiserver and controllers once the cluster serves",
        source=plan.fetched.name, as_of=time_text(plan.fetched.time_ms), keys=staged.key_count,
        revision=staged.revision, cluster=f"{staged.facts.cluster_id:x}", old_data=aside,
        members=[each.name for each in staged.founders.members],
    )  # fmt: skip


def _follow(config: Config, where: Directory, old: OldData, peer: RunningPeer) -> None:
    """Have the start join the restored cluster. The setting is the consent to give old data up."""
    discard(where, layout.Procedure.RESTORE)
    own = next((e for e in peer.members if {*e.peer_urls} & {*config.advertise_peer}), None)
    has_data = inspect(where.disk, where.data).has_data
    if has_data and old.cluster_id == peer.cluster_id:
        return
    if own is None:
        if has_data:
            raise RestoreError(
                f"the restored cluster at {peer.url} lacks this member",
                do(Step(Action.MEMBER_ADD, value=",".join(config.advertise_peer))),
            )
        return  # It starts as any new member does.
    joined = Joined(peer.cluster_id, own.id, peer.members)
    if has_data:
        rejoin(where, Rejoin(joined, has_consent=True))
    else:
        remember(where.data, joined)


def _force(config: Config, where: Directory, log: Logger) -> None:
    """Do what `trine recover` does. A takeover of etcd's files sees to the flag itself."""
    state = inspect(where.disk, where.data)
    is_etcds = state.stranger and not where.disk.exists(f"{where.data}/{layout.TOOK_OVER}")
    if not state.has_data or is_etcds:
        return
    where.disk.make_directory(where.journal)  # A restored member has none before its first start.
    held, now_s = holding(Places(where.data, where.journal, where.disk)), time.time()
    # A flag that was never removed has not taken effect on another member's volume.
    urls = config.advertise_peer
    require_owner(where.data, held.members, held.member_id, name=config.name, urls=urls)
    revision = above_lost_writes(held.revision, NEVER, int(1000 * now_s))
    facts = rebuild(
        where, survivor(held, config.advertise_peer), cluster_id=randbits(64),
        bump_revision=revision - held.revision, mark_compacted=True, stamp=layout.stamp_of(now_s),
        done_at_start=done_text(plain_of(where.disk), config),
    )  # fmt: skip
    log.warn(
        "made a new cluster of this member alone; restart kube-apiserver and controllers, and add "
        "the other members anew",
        cluster=f"{facts.cluster_id:x}", revision=facts.revision,
    )  # fmt: skip


def _reporter(log: Logger, starting: Callable[[str], None]) -> Reporter:
    told_s = time.monotonic() - _TELL_S

    def progress(step: str) -> None:
        nonlocal told_s
        if time.monotonic() - told_s >= _TELL_S:
            told_s = time.monotonic()
            starting(f"restoring: {step}")
            log.info("restoring", step=step)

    def caution(sentence: str) -> None:
        log.warn("a caution of the restore", text=sentence)

    return Reporter(progress, caution)
