"""Opens a data directory: the first start and the start after a crash use the same steps.

    LOCK             taken; refused if another member is running here
    format           the version of this layout; a newer one is refused, as are missing keys
    journal/         opened: truncated where torn, refused where damaged
    state-<n>.db     the generation that the journal names; created if there is no data at all
    rows             loaded; then the journal's newer packs are applied, once known as committed
    reserve          space to release when the disk is full

INV-LOG-COVERS-STATE: the journal holds every pack after the store's applied index.
"""

import gc
import re
from collections.abc import Callable, Generator, Iterator, Sequence
from contextlib import ExitStack, closing, contextmanager, suppress
from functools import partial

from attrs import evolve, field, frozen

from core.model.ids import Index, Term
from core.model.incremental import Steps
from core.model.members import Member, configuration
from core.mvcc.loading import BrokenStateError, load, loading
from core.mvcc.state import State
from core.node import Node, NodeConfig
from net.backup.facts import facts_in, facts_of as facts_of
from net.backup.protection import noted_protection
from net.disk import Disk, DiskFull, Lock
from net.encryption.keys import Keyring
from net.event_loop.disk_space import DiskHooks
from net.event_loop.driver import DEFAULT_PACE, Driver
from net.event_loop.founding import found, from_pack
from net.event_loop.store_buffer import Pace
from net.journal import SEGMENT_BYTES, Journal, Recovered, Reserve, SnapshotMark
from net.journal.reserve import RESERVE_BYTES
from net.observe.metrics import Metrics
from net.observe.telemetry import Logger
from net.peers.consent import Consent
from net.peers.greeter import Greeter
from net.peers.known_members import KnownMembers
from net.raft import replicator as raft
from net.raft.alone import engine_alone
from net.raft.engine import Make
from net.store.batch import ChangeRow, Identity, Meta
from net.store.chunking import PIECE_ROWS, joined
from net.store.column_types import ERRORS_OF_WRONG_TYPES, SMALL_TABLES
from net.store.connection import Database
from net.store.encrypted_disk import (
    EncryptedDisk,
    keyring_of,
    plain_of,
    require_store_keys,
    vfs_for,
)
from net.store.errors import StoreError
from net.store.files import is_unfinished_copy, state_path
from net.store.meta import (
    FOUNDERS_NOTE,
    JOURNAL_BEGINS,
    JOURNAL_NOTE,
    LINEAGE_NOTE,
    PROTECTION_NOTE,
    STATE_NOTE,
    noted_id,
    read as read_meta,
)
from net.store.scan import scan
from net.store.store import Store
from server.configuration.settings import flag_of
from server.directory import layout
from server.directory.disk_reports import DiskReports
from server.directory.encryption import (
    ENCRYPTED_TEXT,
    FORMAT as FORMAT,
    FORMAT_TEXT as FORMAT_TEXT,
    RESTORED_TEXT,
    encrypt_store,
    format_text,
    mark_encrypted,
)
from server.directory.heap_pages import fetched_ahead
from server.directory.identity import cluster_id
from server.directory.incarnation import (
    began_alone,
    configured_for,
    founding_index,
    identify,
    write_notes,
)
from server.directory.protection import Offer
from server.directory.records import lock_directory, read_text, write_text
from server.directory.refusals import (
    DamagedDirectoryError,
    RefusedToStartError as RefusedToStartError,
    after_removal,
)
from server.remedies import (
    AFTER_DAMAGE,
    Action,
    Step,
    When,
    by_hand,
    do,
    mounting,
)

Engine = Callable[[int, raft.LogBounds, Journal], raft.Replicator]
"""Creates the engine of a member from its ID and the content of its journal."""

REJOINING = layout.Procedure.REJOIN.stage
TRIAL = layout.ROOM_TRIAL
"""Name of the file that is written and deleted to check whether a full disk has space again."""
_OTHER_FORMAT = re.compile(rf"trine[a-z ,]* (?!{FORMAT}\b)\d|{FORMAT_TEXT.strip()}, [ -~]+\n")
"""What another build may write into the file `format`: another number, or other words behind it."""
SCANNED_BYTES_MIN = 32 << 20
"""A smaller store is read without a thread."""
CHUNK_ROWS = 256
"""So few rows stay in the processor's cache: reading them costs a third less than thousands."""


@frozen
class Directory:
    """The directories of a member, and the disk that they are on."""

    disk: Disk
    data: str
    journal: str
    vfs: str | None = None
    segment_bytes: int = SEGMENT_BYTES
    reserve_bytes: int = RESERVE_BYTES
    pace: Pace = DEFAULT_PACE
    home: str = field(default="", kw_only=True)
    """While a member rejoins: its real data directory, which holds the reserve. Else empty."""

    def for_rejoining(self) -> "Directory":
        """Return where a member that rejoins keeps its new files."""
        data, journal = f"{self.data}/{REJOINING}", f"{self.journal}/{REJOINING}"
        return evolve(self, data=data, journal=journal, home=self.data)

    def with_keys(self, keyring: Keyring | None) -> "Directory":
        """Return these directories with a disk and a VFS that encrypt, if there are keys."""
        if keyring is None:
            return self
        disk = EncryptedDisk(self.disk, keyring, self.vfs)
        return evolve(self, disk=disk, vfs=disk.vfs.name)


@frozen
class Opened:
    """A recovered member, ready to run."""

    driver: Driver
    identity: Identity
    lock: Lock
    reserve: Reserve
    greeter: Greeter | None = None
    """Identifies the data directory to other members; None without an incarnation."""
    log_recovered: Callable[[], None] | None = None
    """To be called once the member has applied what is committed; None if the line is logged."""

    def close(self) -> None:
        """Flush the store, mark the clean end of the journal, and release the lock."""
        driver = self.driver
        driver.flush_now(driver.node.now_ms)
        if self.greeter is not None:
            self.greeter.acquaintances.close()
        driver.store.close()
        driver.journal.seal()
        driver.journal.close()
        self.lock.release()


def open_member(
    where: Directory,
    config: NodeConfig,
    metrics: Metrics,
    log: Logger,
    *,
    identity: Identity,
    founders: Sequence[Member] = (),
    engine: Engine | None = None,
    bits: Callable[[int], int] | None = None,
    successor: int = 0,
    clock_us: Callable[[], int] = int,
    offer: Offer | None = None,
) -> Opened:
    """Open, verify, replay. Raises RefusedToStartError, and the errors of disk, journal and store.

    The first start writes `identity` and `founders`, the first members of the cluster's log; later
    starts read them. A member that joins has no founders. `bits` draws the incarnation of the
    directory and the number of this start (`core.cluster.incarnations`); without it neither is
    written. `successor`: the incarnation of a new directory, if the log has named it already.
    Without an `engine` the member is alone, and its whole journal is applied. `clock_us` is read
    only for histograms. `offer` is the protection of the member's listeners.

    If the disk is full, the reserve is released and everything is tried once more. Garbage
    collection is off meanwhile, and excludes the loaded data afterwards: that has no cycles, and a
    full collection takes 0.6 s at 1M keys.
    """

    def open_once() -> Opened:
        return _open_member(
            where,
            config,
            metrics,
            log,
            identity=identity,
            founders=founders,
            engine=engine,
            bits=bits,
            successor=successor,
            clock_us=clock_us,
            offer=offer,
        )

    gc.disable()
    try:
        try:
            return open_once()
        except DiskFull:
            freed = _reserve(where).release()
            if not freed:
                raise
            log.error("the disk is full: deleted the reserve file to be able to start; free disk "
                      "space", freed_bytes=freed)  # fmt: skip
        opened = open_once()
        opened.driver.space.started_on_reserve()
        return opened
    finally:
        gc.freeze()
        gc.enable()


def _open_member(
    where: Directory,
    config: NodeConfig,
    metrics: Metrics,
    log: Logger,
    *,
    identity: Identity,
    founders: Sequence[Member],
    engine: Engine | None,
    bits: Callable[[int], int] | None,
    successor: int,
    clock_us: Callable[[], int],
    offer: Offer | None,
) -> Opened:
    disk = plain_of(where.disk)
    with ExitStack() as undo:
        disk.make_directory(where.data)
        lock = lock_directory(disk, where.data)
        undo.callback(lock.release)
        _check_format(where)
        _sweep_snapshots(disk, where.data)
        journal, found = _open_journal(where)
        undo.callback(journal.abandon)
        if found.torn_bytes:
            log.warn("removed an unfinished, unacknowledged write", torn_bytes=found.torn_bytes)
        store = _open_store(where, found, identity, log)
        undo.callback(store.close)
        _keep_protection(store, offer)
        incarnation = known = None
        if bits is not None:
            known = KnownMembers(disk, where.data)
            undo.callback(known.close)
            incarnation = identify(journal, store, bits, known, successor)
        _check_journal_covers_store(journal, store)
        is_alone = began_alone(store, founders)
        _append_founders(journal, store, _founders(store, founders))
        if incarnation is not None:
            founded = founding_index(journal)
            incarnation = evolve(incarnation, founding_index=founded, began_alone=is_alone)
            config = configured_for(config, incarnation)
        reserve = _reserve(where)
        hooks = _disk_hooks(where, reserve, log)
        make = partial(Driver, metrics=metrics, pace=where.pace, clock_us=clock_us, hooks=hooks)
        driver = _driver(where, config, journal, found, store, engine, make)
        greeter = None
        if incarnation is not None and known is not None:
            greeter = Greeter(
                store.meta.member_id,
                incarnation,
                driver,
                known,
                stored_lineage=lambda: noted_id(driver.store.meta, LINEAGE_NOTE),
                consent=Consent(disk, where.home or where.data),
            )
        log_recovered = _catch_up(driver, journal, log)
        undo.pop_all()
    identity = Identity(store.meta.cluster_id, store.meta.member_id)
    return Opened(driver, identity, lock, reserve, greeter, log_recovered)


def _keep_protection(store: Store, offer: Offer | None) -> None:
    """Note how the member protects its data. Raises RefusedToStartError if that is too little."""
    if offer is None:
        return
    had = noted_protection(store.meta.notes)
    if refusal := offer.refusal(had):
        raise RefusedToStartError(refusal.problem, refusal.remedy)
    if store.meta.notes.get(PROTECTION_NOTE) != (note := offer.kept(had).note):
        with suppress(DiskFull):  # A member starts on a full disk; its next start notes it.
            write_notes(store, {PROTECTION_NOTE: note})
            store.checkpoint()


def _catch_up(driver: Driver, journal: Journal, log: Logger) -> Callable[[], None] | None:
    """Apply the committed entries that the store lacks; log `recovered`, or return what does.

    A member with peers learns from a leader which entries are committed. Until then its revision
    and keys are those of the store alone, and would read like a loss.
    """
    stored, last = driver.node.state.applied_index, journal.last_index

    def log_recovered() -> None:
        state = driver.node.state
        log.info(
            "recovered",
            revision=state.revision,
            compact_revision=state.compact_revision,
            keys=state.index.key_count,
            applied_index=state.applied_index,
            replayed_packs=min(state.applied_index, last) - stored,
        )
        if state.resident_bytes >= (quota_bytes := driver.node.config.quota_bytes):
            log.warn("the data fills the quota, so writes are refused: raise --quota-backend-bytes",
                     used_bytes=state.resident_bytes, quota_bytes=quota_bytes)  # fmt: skip

    driver.apply_committed()
    if last > driver.node.state.applied_index:
        log.info(
            "loaded the store; the journal's newer entries are applied once there is a leader",
            applied_index=stored,
            pending_entries=last - stored,
        )
        return log_recovered
    log_recovered()
    return None


def _driver(
    where: Directory,
    config: NodeConfig,
    journal: Journal,
    found: Recovered,
    store: Store,
    make_engine: Engine | None,
    make_driver: Callable[[Node, raft.Replicator, Journal, Store], Driver],
) -> Driver:
    """Load the store, and create the driver."""
    state, dead = _load(store)
    if store.meta.notes.get(JOURNAL_NOTE) == JOURNAL_BEGINS:
        _forget_restore(store)
    if store.meta.member_id in state.removed:
        raise RefusedToStartError(
            "the member has been permanently removed from the cluster; "
            f"data-dir used by this member must be removed: {where.data}",
            after_removal(),
        )
    node = Node(state, _with_member(config, store.meta.member_id))
    node.tokens.restart_after(journal.last_index)
    bounds = _bounds(journal, found, state)
    member_id = store.meta.member_id
    engine = (make_engine or engine_without_peers)(member_id, bounds, journal)
    driver = make_driver(node, engine, journal, store)
    if dead:
        driver.buffer.erase(dead, scrubbed=state.compact_revision, done=True, now_ms=0)
    return driver


def engine_without_peers(
    member: int, bounds: raft.LogBounds, journal: Journal, make: Make | None = None
) -> raft.Replicator:
    """Return the engine of a member that takes its whole journal as committed."""
    before = Index(journal.first_index - 1)
    entries = (raft.Entry(*each) for each in journal.read(journal.first_index, journal.last_index))
    base = (before, journal.term_at(before))
    return engine_alone(member, bounds, base=base, entries=entries, make=make)


def _reserve(where: Directory) -> Reserve:
    path = f"{where.home or where.data}/{layout.RESERVE}"
    return Reserve(plain_of(where.disk), path, size_bytes=where.reserve_bytes)


def _disk_hooks(where: Directory, reserve: Reserve, log: Logger) -> DiskHooks:
    return DiskHooks(
        partial(_release_reserve, reserve, log),
        partial(_log_unneeded, where, log),
        DiskReports(log, where.journal).changed,
    )


def _release_reserve(reserve: Reserve, log: Logger) -> None:
    log.error(
        "the disk is full: writes are refused until you free disk space; deleted the reserve file "
        "so that deletes, compaction and defragmentation still work",
        freed_bytes=reserve.release(),
    )


def _log_unneeded(where: Directory, log: Logger) -> None:
    log.error(
        "the disk is full: this member acknowledges no writes and does not lead; the other members "
        "continue without it. Free disk space, and it resumes by itself",
        directory=where.data,
    )


def _check_format(where: Directory) -> None:
    disk, has_keys = plain_of(where.disk), keyring_of(where.disk) is not None
    if has_keys or where.vfs is None:
        require_store_keys(where.disk, where.data)
    path = f"{where.data}/{layout.FORMAT}"
    if disk.exists(path):
        text = read_text(disk, path)[:256]
        if text == RESTORED_TEXT:
            write_text(disk, where.data, layout.FORMAT, format_text(where.disk))
            return
        if text == (ENCRYPTED_TEXT if has_keys else FORMAT_TEXT):
            return
        if text == ENCRYPTED_TEXT:
            raise RefusedToStartError(
                f"{where.data} is encrypted",
                do(Step(Action.SUPPLY_KEY))
                | do(
                    by_hand("run `trine encryption decrypt`"),
                    when=When.CHOICE,
                    case="make it plain",
                ),
            )
        if _OTHER_FORMAT.match(text):
            raise RefusedToStartError(
                f"{path} says {text.strip()!r}; this build reads format {FORMAT}",
                do(Step(Action.UPGRADE, detail="to the build that wrote it")) | AFTER_DAMAGE,
            )
        if text not in ("", FORMAT_TEXT):
            raise DamagedDirectoryError(
                f"{path} is damaged, and names no format",
                do(
                    by_hand("check the disk"),
                    Step(Action.DELETE, path=path),
                    when=When.CASE,
                    case="no newer build has run here",
                )
                | AFTER_DAMAGE,
            )
    if has_keys:
        mark_encrypted(disk, where.data, where.journal)
        return
    file = disk.open(path) if disk.exists(path) else disk.create(path)
    file.write(0, FORMAT_TEXT.encode())
    file.datasync()
    file.close()
    disk.sync_directory(where.data)


def _sweep_snapshots(disk: Disk, data: str) -> None:
    """Delete copies for snapshots that were not sent before the last stop."""
    for name in disk.list_directory(data):
        if name == TRIAL or is_unfinished_copy(name):
            disk.unlink(f"{data}/{name}")


def _open_journal(where: Directory) -> tuple[Journal, Recovered]:
    disk, keyring = plain_of(where.disk), keyring_of(where.disk)
    disk.make_directory(where.journal)
    return Journal.open(disk, where.journal, segment_bytes=where.segment_bytes, keyring=keyring)


def _open_store(where: Directory, found: Recovered, identity: Identity, log: Logger) -> Store:
    generation = found.store_switch.generation if found.store_switch is not None else 1
    untouched = found.store_switch is None and found.last_index == 0
    if untouched and _is_store_missing(where, found):
        return Store.create(where.disk, where.data, identity=identity, vfs=where.vfs)
    if isinstance(where.disk, EncryptedDisk):
        encrypt_store(where.disk, where.data, generation, state_faults, log)
    store = Store.open(
        where.disk, where.data, generation=generation, vfs=where.vfs, state=state_faults
    )
    if store.sealed_pages:
        log.warn(
            "another program closed the store last; added the page checksums that it left out",
            pages=store.sealed_pages,
        )
    return store


def _is_store_missing(where: Directory, found: Recovered) -> bool:
    """Whether there is no store yet, or the remains of one that a loss of power left unfinished.

    A first start creates the journal before the store. So a store without a journal was restored:
    if it cannot be read it is damaged, not unfinished.
    """
    if not where.disk.exists(state_path(where.data, 1)):
        return True
    was_begun = found.openings > 1
    vfs = vfs_for(where.disk, state_path(where.data, 1), where.vfs)
    return was_begun and not Store.is_created(where.disk, where.data, vfs=vfs)


def _check_journal_covers_store(journal: Journal, store: Store) -> None:
    """Check that the journal continues where the store ends. Raises RefusedToStartError."""
    index, term = store.applied
    is_restored = store.meta.notes.get(JOURNAL_NOTE) == JOURNAL_BEGINS
    if is_restored and journal.last_index < index and journal.first_index > journal.last_index:
        mark = SnapshotMark(Index(index), Term(term), b"")
        journal.append([mark.frame()])
        journal.sync()
    elif journal.last_index < index or journal.first_index > index + 1:
        raise DamagedDirectoryError(
            f"INV-LOG-COVERS-STATE: the store is at index {index}, the journal holds "
            f"{journal.first_index} to {journal.last_index}: the journal was deleted or has lost "
            "records, or one of the two is an old copy",
            mounting()
            | do(
                Step(Action.PUT_FLAGS_BACK, flags=("wal-dir",)),
                when=When.CASE,
                case="the member ran with another `--wal-dir`",
            )
            | AFTER_DAMAGE,
        )


def restored_for(store: Store) -> Sequence[Member]:
    """Return the members that a snapshot was restored for; none without a restore."""
    noted = store.meta.notes.get(FOUNDERS_NOTE)
    return from_pack(noted) if isinstance(noted, bytes) else ()


def _founders(store: Store, listed: Sequence[Member]) -> Sequence[Member]:
    """Return the first members of the cluster: those of a restore, or those that the flags list.

    As in etcd, the members of a restore override the flags: otherwise members with different flags
    would each found their own cluster. For a member restored alone the flags may give newer URLs;
    their default does not.
    """
    if store.meta.notes.get(JOURNAL_NOTE) != JOURNAL_BEGINS:
        return listed
    restored = restored_for(store)
    if len(restored) > 1 or not listed:
        return restored
    if len(restored) == 1 < len(listed):
        return [each for each in listed if each.name == restored[0].name] or restored
    if restored and listed[0].peer_urls == (flag_of("initial-advertise-peer-urls").default,):
        return [listed[0]._replace(peer_urls=restored[0].peer_urls)]
    return listed


def _append_founders(journal: Journal, store: Store, founders: Sequence[Member]) -> None:
    """Start the log of a new cluster with its founders, if no member is known.

    The member founds a cluster alone if `founders` do not fit its store. Either they lack its ID:
    the first start crashed, and a cluster of k8s-dqlite's form draws new IDs at each try. Or the
    store was restored for another cluster than the one that the flags describe.
    """
    if not founders or store.members():
        return
    index, own = store.applied[0], store.meta.member_id
    ids = [founder.id for founder in founders]
    is_restored = store.meta.notes.get(JOURNAL_NOTE) == JOURNAL_BEGINS
    is_its_cluster = founders == restored_for(store) or cluster_id(ids) == store.meta.cluster_id
    is_founder = own in ids and (not is_restored or is_its_cluster)
    begins = is_founder and (is_restored or (index == 0 and journal.first_index == 1))
    found(journal, founders, own=own, after=index, begins=begins)


def _forget_restore(store: Store) -> None:
    """Remove the note of the restore: from now on an empty journal means that it was lost."""
    write_notes(store, {JOURNAL_NOTE: ""})


def state_faults(database: Database) -> Iterator[str]:
    """Yield an error if a store's rows do not match the state hash that was written with them."""
    try:
        pieces = database.chunks("SELECT * FROM change ORDER BY number", PIECE_ROWS)
        state, _ = load(facts_in(database), joined(pieces, CHUNK_ROWS))
        _require_state_hash(read_meta(database), state)
    except BrokenStateError as error:
        yield str(error)


def load_received(store: Store) -> Steps[tuple[State, list[int]]]:
    """Read a store that another member sent. Raises StoreError if it is inconsistent."""
    try:
        with _types_checked(store), closing(_rows(store)) as chunks:
            state, dead = yield from loading(facts_of(store), chunks)
            _require_state_hash(store.meta, state)
    except BrokenStateError as error:
        raise StoreError(f"{store.path} is inconsistent: {error}") from error
    return state, dead


def _load(store: Store) -> tuple[State, list[int]]:
    gc.disable()
    try:
        with fetched_ahead(store.size_bytes()):
            return _read(store)
    except BrokenStateError as error:
        raise RefusedToStartError(
            f"{store.path} is inconsistent: {error}; trine check shows more", AFTER_DAMAGE
        ) from error


def _read(store: Store) -> tuple[State, list[int]]:
    with _types_checked(store), closing(_rows(store)) as chunks:
        state, dead = load(facts_of(store), chunks)
        _require_state_hash(store.meta, state)
    return state, dead


@contextmanager
def _types_checked(store: Store) -> Generator[None]:
    """Raise BrokenStateError for a value of a wrong type.

    The changes are searched only after their load has failed: a second pass would slow each start.
    """
    if fault := store.mistyped(SMALL_TABLES):
        raise BrokenStateError(fault)
    try:
        yield
    except (BrokenStateError, *ERRORS_OF_WRONG_TYPES) as error:
        if fault := store.mistyped(("change",)):
            raise BrokenStateError(fault) from error
        raise


def _rows(store: Store) -> Generator[list[ChangeRow]]:
    """Yield the rows of a store; a second core helps with those of a large one."""
    if store.size_bytes() < SCANNED_BYTES_MIN:
        yield from store.rows()
    elif store.is_plain_file:
        with closing(scan(store.path, PIECE_ROWS)) as pieces:
            yield from joined(pieces, CHUNK_ROWS)
    else:
        yield from joined(store.rows(PIECE_ROWS), CHUNK_ROWS)


def _require_state_hash(meta: Meta, state: State) -> None:
    # The hash leaves these out, and a load only stores them.
    if not set(map(type, state.subs.values())) <= {int}:
        raise BrokenStateError("a change has no number within its revision")
    wanted = meta.notes.get(STATE_NOTE)
    if wanted and wanted != f"{state.state_hash():016x}":
        raise BrokenStateError("its rows do not match the stored state hash")


def _with_member(config: NodeConfig, member_id: int) -> NodeConfig:
    return evolve(config, member_id=member_id)


def _bounds(journal: Journal, found: Recovered, state: State) -> raft.LogBounds:
    hard = found.hard_state
    last_term = journal.term_at(journal.last_index) if journal.last_index else 0
    term = max(last_term, state.applied_term)
    vote = commit = 0
    if hard is not None:
        commit = hard.commit
        if hard.term >= term:
            term, vote = hard.term, hard.vote
    return raft.LogBounds(
        raft.HardState(term, vote, commit),
        journal.last_index,
        last_term,
        state.applied_index,
        configuration(state.members),
    )
