"""Decides whether a start has failed for damage, and lets such a member rejoin its cluster.

    damage        durable bytes are wrong or unreadable, as a second reading from the device
                  confirms; the store or a part of the journal is missing; or all pages are whole,
                  and the rows contradict each other or their hash
    not damage    a missing key or right, a newer format, a read that fails once, a full disk,
                  and a journal and a store of two directories

The member then runs on new files, beside the damaged ones, until a leader has accepted it and sent
the data (`server.directory.rejoining`). Without a quorum of other voters it waits, and the damaged
files stay where they are. A member without another voter refuses to start: no leader could ever
accept it. Until the new files learn of the entry that names them, each start of the process tries
the old files again: an operator may have completed a copy, or mounted the journal's disk.
"""

from collections.abc import Sequence
from contextlib import closing

from attrs import define, field

from core.model.members import BrokenMemberError, from_rows
from core.mvcc.loading import BrokenStateError
from net.disk import drop_cached
from net.journal import HARD_STATE, JournalDamaged
from net.journal.scan import segment_numbers, segment_path, survey
from net.observe.telemetry import Logger
from net.peers import known_members
from net.store import files, salvage
from net.store.batch import Identity
from net.store.connection import is_real
from net.store.encrypted_disk import plain_of
from net.store.errors import StoreCutShort, StoreDamaged, StoreError, StoreMissing, is_unreadable
from server.configuration.clustering import Joined, KnownMember
from server.configuration.config import Config
from server.directory import layout
from server.directory.opening import Directory
from server.directory.refusals import DamagedDirectoryError
from server.directory.rejoining import Phase, Rejoin, abandon, is_rejoining, rejoin, under_way
from server.process.departures import Restart
from server.process.peering import has_peers

_READ_BYTES = 1 << 20


@define(eq=False, repr=False)
class DamagedStarts:
    """Decides whether a member whose start failed on damaged files rejoins its cluster."""

    log: Logger
    _has_rejoined: bool = field(default=False, init=False)
    """A process rejoins only once: a disk that damages the new files too would fill with old
    folders."""

    _known: Joined | None = field(default=None, init=False)
    """The cluster as an earlier start found it out, perhaps from members that are down now."""

    def reconsider(self, where: Directory) -> None:
        """Drop a rejoin that no entry has confirmed, so that the start judges the old files anew.

        Blocks. Raises OSError and RefusedToStartError.
        """
        if not is_rejoining(where):
            return
        lock = where.disk.lock(f"{where.data}/{layout.LOCK}")
        try:
            found = under_way(where)
            if found is not None and not _is_confirmed(found, where.for_rejoining()):
                self.log.info("the cluster has not replaced the old files yet; trying them again")
                self._known = found.joined
                abandon(where)
        finally:
            lock.release()

    def restart_after(self, fault: Exception, config: Config, where: Directory) -> Restart | None:
        """Return how to rejoin if a start in `where` has failed for damage; None: refuse it.

        Blocks. Raises OSError.
        """
        if self._has_rejoined or not (has_peers(config) and config.replaces_directories):
            return None
        if isinstance(fault, OSError) and not is_unreadable(fault):
            return None
        lock = where.disk.lock(f"{where.data}/{layout.LOCK}")
        try:
            if not is_damage(fault, where):
                return None
            joined = _cluster_of(config, where) or self._known
        finally:
            lock.release()
        if joined is None or not _has_other_voter(joined):
            return None
        self._has_rejoined = True
        self.log.error(
            "the files of this member are damaged; it keeps them, and gets the data from the other "
            "members once their leader accepts it. Check its disk",
            damage=f"{fault.path}, offset {fault.offset}"
            if isinstance(fault, JournalDamaged)
            else str(fault),
        )
        wanted = Rejoin(joined)
        return lambda home, _stamp: rejoin(home, wanted)


def is_damage(fault: Exception, where: Directory) -> bool:
    """Whether a start has failed for permanent damage, not a passing error. Raises OSError."""
    is_certain = isinstance(fault, DamagedDirectoryError | StoreCutShort | StoreMissing)
    if is_certain or isinstance(fault.__cause__, BrokenStateError):
        return True
    if isinstance(fault, JournalDamaged):
        return _is_journal_damaged(where)
    if isinstance(fault, OSError):
        return is_unreadable(fault) and any(_has_bad_sector(where, each) for each in _files(where))
    if not is_real(where.vfs):
        return isinstance(fault, StoreDamaged)
    # SQLite reports a failed read as corruption too. A simulated VFS does not.
    named = [path for path in _stores(where) if path in str(fault)]
    return isinstance(fault, StoreError) and any(
        _has_bad_sector(where, each) or salvage.is_damaged(where.disk, each) for each in named
    )


def _is_confirmed(found: Rejoin, new: Directory) -> bool:
    """Whether an entry or an operator has chosen the new files, or they hold entries or a vote."""
    if found.successor or found.has_consent or found.may_lose_writes or found.aside:
        return True
    disk = plain_of(new.disk)
    if found.phase is Phase.CLEARS or not (disk.exists(new.data) and disk.exists(new.journal)):
        return False
    with closing(known_members.KnownMembers(disk, new.data)) as known:
        if known.record.admitted_at:
            return True
    journal = survey(disk, new.journal)
    return bool(journal.damage or journal.log.last_index or HARD_STATE in journal.latest)


def _cluster_of(config: Config, where: Directory) -> Joined | None:
    """Return the ids and members: from the store if it can tell, else from another member."""
    if config.successor is not None:
        return config.joined
    if (stored := _stored_cluster(where)) is not None or not is_real(where.vfs):
        return stored
    from server.cluster.joining import listed_by_any  # Rarely needed, so imported late.

    return listed_by_any(config)


def _stored_cluster(where: Directory) -> Joined | None:
    """Return ids and members as the store has them, if the damage has spared those pages.

    The ids come from the oldest generation: a received snapshot starts with its sender's ids.
    """
    stores = [_owner_of(where, path) for path in _stores(where)]
    if not stores or stores[-1] is None:
        return None
    identity = stores[-1][0]
    for named, rows in filter(None, stores):
        if named != identity:
            continue
        try:
            members, removed = from_rows(rows)
        except BrokenMemberError:
            continue
        if members or removed:
            known = tuple(
                KnownMember(each.id, each.name, each.peer_urls, is_learner=not each.votes)
                for _, each in sorted(members.items())
            )
            return Joined(identity.cluster_id, identity.member_id, known)
    return None


def _owner_of(where: Directory, path: str) -> tuple[Identity, Sequence[tuple[int, bytes]]] | None:
    try:
        return salvage.owner_of(where.disk, path, where.vfs)
    except OSError as error:
        if not is_unreadable(error):
            raise
        return None


def _has_other_voter(joined: Joined) -> bool:
    """Whether this member still belongs to its cluster, and another one can lead it."""
    ids = [each.id for each in joined.members]
    others = (each for each in joined.members if each.id != joined.member_id)
    return joined.member_id in ids and any(not each.is_learner for each in others)


def _is_journal_damaged(where: Directory) -> bool:
    disk = plain_of(where.disk)
    for number in segment_numbers(disk, where.journal):
        with closing(disk.open(segment_path(where.journal, number), writable=False)) as file:
            drop_cached(file)
    try:
        return survey(disk, where.journal).damage is not None
    except JournalDamaged:
        return True


def _has_bad_sector(where: Directory, path: str) -> bool:
    """Whether the device fails again when a file is read. A file that is gone has none."""
    try:
        with closing(plain_of(where.disk).open(path, writable=False)) as file:
            drop_cached(file)
            for offset in range(0, file.size_bytes(), _READ_BYTES):
                file.read(offset, _READ_BYTES)
    except OSError as error:
        return is_unreadable(error)
    return False


def _files(where: Directory) -> list[str]:
    """Return the files that a start reads: the error of a read does not name its file."""
    disk = where.disk
    names = filter(files.is_of_a_generation, disk.list_directory(where.data))
    numbers = segment_numbers(disk, where.journal) if disk.exists(where.journal) else []
    paths = [f"{where.data}/{name}" for name in (*names, known_members.NAME)]
    return paths + [segment_path(where.journal, each) for each in numbers]


def _stores(where: Directory) -> list[str]:
    """Return the files of the store, the newest generation first."""
    numbers = reversed(files.generations(where.disk, where.data))
    paths = (files.state_path(where.data, each) for each in numbers)
    return [path for path in paths if where.disk.exists(path)]
