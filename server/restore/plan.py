"""Prepares the restore of one member, for `trine restore` and for a restore at the start.

Rule: everything that can fail is done in the stage, before the plan is shown. After the operator's
consent files are only renamed. Functions raise `errors.FAULTS`.
"""

import time
from collections.abc import Generator, Sequence
from contextlib import ExitStack, closing, contextmanager

from attrs import frozen

from core.model.members import Member
from net.backup.opening import open_source
from net.backup.protection import noted_protection
from net.disk import DiskLocked, RealDisk, hold
from net.encryption.keys import Keyring
from net.store.encrypted_disk import plain_of
from net.store.errors import StoreError
from server.client.k8s_dqlite import readable
from server.configuration.config import Config
from server.directory import layout, raising, switch
from server.directory.done_at_start import done_text
from server.directory.layout import Procedure
from server.directory.neighbours import bar_etcd
from server.directory.opening import Directory
from server.directory.origin import Origin
from server.directory.protection import offer_of
from server.directory.records import give_to_owner, lock_directory, remove, write_text
from server.directory.restoring import Founders, Staged, stage_restore
from server.directory.settling import settle
from server.remedies import (
    Action,
    Refusal,
    Step,
    When,
    Who,
    by_hand,
    do,
)
from server.replacement.checks import lack_of_room
from server.restore.cautions import left_behind
from server.restore.errors import RestoreError
from server.restore.fetching import Fetched, Wish, fetch, require_room
from server.restore.members import RunningPeer, founders_of, others_of, running_peers
from server.restore.old_data import OldData
from server.restore.sources import Reporter


@frozen(kw_only=True)
class Plan:
    """A restore that is staged, and not committed."""

    where: Directory
    old: OldData
    fetched: Fetched
    staged: Staged
    members_from: str
    peers: Sequence[RunningPeer]
    """The other members that run."""
    protection_refusal: Refusal | None
    """Why a member with these settings would not start on the data."""

    def require_others_stopped(self) -> None:
        """Raise RestoreError if a member runs with other data: clients would see two clusters."""
        facts = self.staged.facts
        for peer in self.peers:
            if not peer.cluster_id:
                raise RestoreError(
                    f"the member at {peer.url} runs",
                    do(Step(Action.STOP, Who.ALL))
                    | do(
                        by_hand(
                            "give this member's `--config-file` or flags, with its certificates"
                        ),
                        when=When.CASE,
                        case="it is restored already",
                    ),
                )
            # An earlier restore of the same data has the same id, but knows another directory here.
            is_earlier = any(each.id == facts.member_id and each.is_named for each in peer.members)
            if peer.cluster_id != facts.cluster_id or is_earlier:
                raise RestoreError(
                    f"the member at {peer.url} runs with other data",
                    do(
                        Step(Action.STOP, Who.ALL),
                        Step(Action.RESTORE, Who.ALL, detail=", with the same source"),
                    )
                    | do(
                        Step(Action.REJOIN, path=self.where.data, detail="if it has data"),
                        Step(Action.START),
                        when=When.CASE,
                        case="the others are restored already and serve",
                        note="It needs no restore.",
                    ),
                )

    def carry_out(self) -> str:
        """Put the new data in place; return the folder of the old data, or "" without any."""
        now_s, data = time.time(), self.where.data
        aside = switch.switch_to(self.where, Procedure.RESTORE, layout.stamp_of(now_s))
        bar_etcd(data)
        # Only `trine snapshot restore` relies on this note, and it says so where there is none.
        clock = raising.revision_of_clock(int(1000 * now_s))
        raising.write_note(data, raising.Raised(source=0, revision=clock))
        if self.where.disk.exists(note := raising.note_of(data)):
            give_to_owner(plain_of(self.where.disk), data, note)
        return aside


@contextmanager
def locked(config: Config) -> Generator[Directory]:
    """Yield a member's directory, with no server running on it and no switch under way."""
    disk, source = RealDisk(), config.encryption.source
    where = Directory(disk, config.data_dir, config.journal_dir)
    where = where.with_keys(None if source is None else Keyring(source.read))
    is_new = not disk.exists(where.data)
    disk.make_directory(where.data)
    with ExitStack() as held:
        try:
            held.callback(lock_directory(disk, where.data).release)
            if disk.exists(etcds := f"{where.data}/{layout.ETCD_DATABASE}"):
                held.callback(hold(etcds, alone=False).release)
        except DiskLocked as fault:
            raise RestoreError(
                f"a member is running on {where.data} ({fault.strerror})",
                do(Step(Action.STOP, Who.ALL, detail="first")),
            ) from fault
        settle(where)
        try:
            yield where
        finally:
            if is_new and disk.list_directory(where.data) == [layout.LOCK]:
                remove(disk, where.data)  # A refusal or a dry run leaves nothing.


@contextmanager
def planned(
    config: Config, where: Directory, old: OldData, wish: Wish, report: Reporter
) -> Generator[Plan]:
    """Yield the plan. Unless the block carries it out, the directory stays as it was."""
    raising.revision_of_clock(time.time_ns() // 1_000_000)
    disk, lists = plain_of(where.disk), list[str]()

    def choose(in_backup: Sequence[Member]) -> Founders:
        founders, origin = founders_of(
            config, old, wish.members, in_backup, has_all_settings=wish.has_all_settings
        )
        lists.append(origin)
        return founders

    with switch.staging(where, Procedure.RESTORE) as stage:
        disk.make_directory(scratch := f"{stage}/source")
        fetched = fetch(wish, where, old, scratch, report)
        for sentence in left_behind(fetched.path, where.disk):
            report.caution(sentence)
        origin = Origin(
            restored_s=int(time.time()), revision=0, predecessor=fetched.cluster_id,
            replaced=old.cluster_id, seen=max(old.seen, fetched.seen, _noted(where, report)),
        )  # fmt: skip
        with (
            readable(fetched.path) as path,
            closing(open_source(path, where.disk, is_hashed=wish.is_hashed)) as source,
        ):
            staged = stage_restore(
                where, stage, source, choose, origin, protection=old.protection, label=wish.label,
                written=lambda count: report.progress(f"writing the store: {count} keys"),
            )  # fmt: skip
        remove(disk, scratch)
        if done := done_text(disk, config):
            write_text(disk, stage, layout.DONE_AT_START, done)
        require_room(where, 0)
        if lack := lack_of_room(staged.charge, config.quota_bytes):
            if lack.is_fault:
                raise RestoreError(
                    lack.text, do(Step(Action.CORRECT_SETTING), when=When.CHOICE, case="restore it")
                )
            report.caution(f"{lack.text}.")
        report.progress("asking the other members")
        yield Plan(
            where=where, old=old, fetched=fetched, staged=staged, members_from=lists[0],
            peers=list(running_peers(config, others_of(staged.founders, old))),
            protection_refusal=offer_of(config).refusal(noted_protection(staged.facts.notes)),
        )  # fmt: skip


def _noted(where: Directory, report: Reporter) -> int:
    """Return the revision of the last restore at this place."""
    try:
        return raising.read_note(where.data).revision
    except StoreError:
        report.caution(f"cannot read {raising.note_of(where.data)}; the clock gives the revision.")
        return 0
