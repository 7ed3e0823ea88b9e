"""What a restore learns from the directory that it replaces, which may be empty or damaged."""

from collections.abc import Sequence
from contextlib import suppress
from typing import NamedTuple

from core.management.database import from_stored
from core.management.tables import Backup, Setting
from core.model.members import Member, from_rows
from core.mvcc.raising import AWAITED
from net.backup.protection import Protection, noted_protection
from net.encryption.keys import KeyMissing
from net.event_loop.founding import from_pack
from net.store import meta
from net.store.encrypted_disk import keyring_of, plain_of
from net.store.errors import StoreError
from net.store.files import generations
from server.directory.disaster_recovery import stored_in
from server.directory.opening import Directory
from server.directory.origin import origin_in
from server.directory.switch import segments_in
from server.remedies import (
    Action,
    Step,
    do,
)
from server.restore.errors import RestoreError


class OldData(NamedTuple):
    """The store as of its last write; the defaults stand for none."""

    cluster_id: int = 0
    member_id: int = 0
    members: Sequence[Member] = ()
    revision: int = 0
    seen: int = 0
    """The highest revision that clients are known to have seen, also before an earlier restore."""
    protection: Protection = Protection.NONE
    last_backup: Backup | None = None
    lacks_journal: bool = False
    """Whether the member has run, and its journal is not where the settings say."""
    fault: str = ""
    """Why the store cannot be read."""
    may_lack_members: bool = False
    """Whether its cluster has only grown, or is only a first try at a restore on a new disk."""
    is_unstarted: bool = False
    """Whether `trine restore` wrote it, and no member has run on it."""


def old_data(where: Directory) -> OldData:
    """Read a real directory. Raises RestoreError if it is encrypted and there are no keys."""
    if not generations(where.disk, where.data):
        return OldData()
    try:
        facts, tables = stored_in(where.disk, where.data)
        table, removed = from_rows(tables.members)
        members, management = list(table.values()), from_stored(tables.auth)
    except (KeyMissing, StoreError, ValueError) as fault:
        if isinstance(fault, KeyMissing) and keyring_of(where.disk) is None:
            raise RestoreError(
                f"{where.data} is encrypted, and the restored data would not be",
                do(Step(Action.SUPPLY_KEY, detail=", or its `--config-file`")),
            ) from fault
        return OldData(fault=str(fault))
    if not members and isinstance(founders := facts.notes.get(meta.FOUNDERS_NOTE), bytes):
        members = from_pack(founders)
    origin = None
    with suppress(ValueError):  # A damaged record moves aside, and the clock gives the revision.
        origin = origin_in(plain_of(where.disk), where.data)
    has_run = facts.notes.get(meta.JOURNAL_NOTE) != meta.JOURNAL_BEGINS
    is_unstarted = not has_run and AWAITED in management.rows(Setting)
    is_guessed = is_unstarted and origin is not None and not origin.replaced
    has_only_grown = not (removed or origin or meta.noted_id(facts, meta.LINEAGE_NOTE))
    return OldData(
        # No cluster has run under the id of a restore that was never started.
        cluster_id=facts.cluster_id if has_run or origin is None else origin.replaced,
        member_id=facts.member_id,
        members=members,
        revision=facts.revision,
        seen=max(facts.revision, 0 if origin is None else origin.seen),
        protection=noted_protection(facts.notes),
        last_backup=max(management.rows(Backup), key=lambda each: each.time, default=None),
        lacks_journal=has_run and not segments_in(where.disk, where.journal),
        may_lack_members=has_only_grown or is_guessed,
        is_unstarted=is_unstarted,
    )
