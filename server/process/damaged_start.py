"""Decides whether a start has failed for damage, and lets such a member rejoin its cluster.

    damage        durable bytes are wrong, as a second reading from the device confirms; or all
                  pages are whole, and the rows contradict each other or their hash
    not damage    a missing key, file or right, a newer format, a failed read, a full disk,
                  and a journal and a store that do not belong together

The member then runs on new files, beside the damaged ones, until a leader has accepted it and sent
the data (`server.directory.rejoining`). Without a quorum of other voters it waits, and the damaged
files stay where they are. A member without another voter refuses to start: no leader could ever
accept it.
"""

from contextlib import closing

from attrs import define, field

from core.model.members import BrokenMemberError, from_rows
from core.mvcc.loading import BrokenStateError
from net.disk import drop_cached
from net.journal import JournalDamaged
from net.journal.scan import segment_numbers, segment_path, survey
from net.observe.telemetry import Logger
from net.store import files, salvage
from net.store.connection import is_real
from net.store.encrypted_disk import plain_of
from net.store.errors import StoreCutShort, StoreDamaged
from server.configuration.clustering import Joined, KnownMember
from server.configuration.config import Config
from server.directory.opening import Directory
from server.directory.rejoining import Rejoin, rejoin
from server.process.departures import Restart
from server.process.peering import has_peers


@define(eq=False, repr=False)
class DamagedStarts:
    """Decides whether a member whose start failed on damaged files rejoins its cluster."""

    log: Logger
    _has_rejoined: bool = field(default=False, init=False)
    """A process rejoins only once: a disk that damages the new files too would fill with old
    folders."""

    def restart_after(self, fault: Exception, config: Config, where: Directory) -> Restart | None:
        """Return how to rejoin if a start in `where` has failed for damage; None: refuse it.

        Blocks. Raises OSError.
        """
        if self._has_rejoined or not (has_peers(config) and config.replaces_directories):
            return None
        lock = where.disk.lock(f"{where.data}/LOCK")
        try:
            joined = _cluster_of(config, where) if is_damage(fault, where) else None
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
    if isinstance(fault, JournalDamaged):
        return _is_journal_damaged(where)
    if isinstance(fault, StoreCutShort) or isinstance(fault.__cause__, BrokenStateError):
        return True
    if not isinstance(fault, StoreDamaged):
        return False
    # SQLite reports a failed read as corruption too. A simulated VFS does not.
    named = [path for path in _stores(where) if path in str(fault)]
    return not is_real(where.vfs) or any(salvage.has_bad_page(where.disk, each) for each in named)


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
    stores = [salvage.owner_of(where.disk, path, where.vfs) for path in _stores(where)]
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


def _stores(where: Directory) -> list[str]:
    """Return the files of the store, the newest generation first."""
    numbers = reversed(files.generations(where.disk, where.data))
    paths = (files.state_path(where.data, each) for each in numbers)
    return [path for path in paths if where.disk.exists(path)]
