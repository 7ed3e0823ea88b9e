"""A planted bug for each fuzzer. A cluster hides these behind its retries, or never meets them."""

# Planted bugs use internals of the product.
# pyright: reportPrivateUsage=false

from collections.abc import Callable, Generator, Iterable, Iterator, Sequence

from core.apply import management
from core.apply.agreement import Agreement
from core.auth.tokens import Tokens
from core.cluster import disputes, incarnations
from core.cluster.peer_status import PeerStatus
from core.cluster.removal import RemovalReports
from core.events import inputs
from core.management.commands import Edit
from core.model.incremental import Steps
from core.model.records import Version
from core.mvcc import loading
from core.mvcc.autocompaction import KeepNewest, KeepPeriod
from core.mvcc.following import Following, Reported
from core.mvcc.index import KeyIndex
from core.mvcc.loading import Row
from core.mvcc.state import State
from core.node import Node
from core.requests.leader_requests import ForwardedRequests
from core.requests.long_reads import LongReads
from core.watch.hub import WatchHub
from net.etcd import maintenance
from net.journal import Journal, recovery
from net.peers import connection as peer_connection, dial, stream
from net.peers.connection import PeerConnection
from net.peers.mesh import Mesh
from net.peers.snapshots import Snapshots
from net.raft.engine import RaftEngine
from net.raft.log import RaftLog
from net.raft.replicator import Entry, RaftInput, RaftOutput, SnapshotTaken
from net.raft.roles.votes import Votes
from net.store import content, files, moved, rendering
from net.store.encrypted_file import EncryptedFile
from net.store.pinning import Pin
from net.store.store import Store
from server.destinations.claim import Claim
from server.directory import opening
from server.trust import tokens
from sim.environment.swapping import swapped
from sim.planted.bug import Catalogue, Planter, script

PARTS = Catalogue()


def found_by(
    fuzzer: str, catalogue: Catalogue = PARTS, *, seed: int = 1, budget: int = 3
) -> Callable[[Planter], Planter]:
    """Add a bug whose plans have a fuzzer, and a cluster that does next to nothing."""
    return catalogue.bug(
        "fuzzer",
        budget=budget,
        klass=f"fuzzer/{fuzzer}",
        directed=script(fuzzers=(fuzzer,), seed=seed, members=1, end_ms=0),
        fuzzers=[fuzzer],
        members=1,
        operations=1,
        duration_ms=1_000,
    )


def _nothing(*_: object) -> Sequence[object]:
    return ()


@found_by("raft", seed=0)
def full_disks_campaign() -> Generator[None]:
    """A member whose disk is full asks for votes."""
    may_campaign = Votes.may_campaign

    def eager(votes: Votes) -> bool:
        return may_campaign(votes) or votes.replica.room.is_held

    with swapped(Votes, "may_campaign", eager):
        yield


@found_by("follower")
def repeated_entries_truncate_the_log() -> Generator[None]:
    """A follower takes entries that it already has for a conflict."""

    def all_of(_log: RaftLog, entries: Sequence[Entry]) -> Sequence[Entry]:
        return entries

    with swapped(RaftLog, "fresh_of", all_of):
        yield


@found_by("alone")
def single_members_keep_their_journal() -> Generator[None]:
    """A single member never drops the entries that its store has."""
    step = RaftEngine.step

    def hoarding(engine: RaftEngine, now_ms: int, given: Sequence[RaftInput]) -> RaftOutput:
        return step(engine, now_ms, [each for each in given if type(each) is not SnapshotTaken])

    with swapped(RaftEngine, "step", hoarding):
        yield


@found_by("keys", seed=0)
def abandoned_reads_go_on() -> Generator[None]:
    """A range stream is read to its end after its client has left."""
    with swapped(LongReads, "abandoned", _nothing):
        yield


@found_by("watches", seed=0)
def progress_requests_are_ignored() -> Generator[None]:
    """A request for a progress notification gets no answer."""
    with swapped(WatchHub, "request_progress", _nothing):
        yield


@found_by("requests")
def snapshots_keep_answers_waiting() -> Generator[None]:
    """A follower that gets its client's member change in a snapshot does not answer."""
    on_installed = Node.on_installed

    def silent(node: Node, given: inputs.Installed) -> None:
        with swapped(ForwardedRequests, "applied", _nothing):
            on_installed(node, given)

    with swapped(Node, "on_installed", silent):
        yield


@found_by("leases", seed=5, budget=6)
def lost_expiries_release_other_leases() -> Generator[None]:
    """When an expiry is lost, leases whose own expiry is still open can be renewed."""
    on_lost = Node.on_lost

    def hasty(node: Node, given: inputs.Lost) -> None:
        on_lost(node, given)
        for lease in list(node.lessor.expiring):
            node.lessor.decided(lease)

    with swapped(Node, "on_lost", hasty):
        yield


@found_by("members", seed=2)
def new_links_count_as_healthy() -> Generator[None]:
    """The strict reconfiguration check counts a member that connected a moment ago."""

    def is_linked(status: PeerStatus, peer: int, _now_ms: int) -> bool:
        return status.is_linked(peer)

    with swapped(PeerStatus, "is_healthy", is_linked):
        yield


@found_by("users", seed=2)
def tokens_outlive_auth() -> Generator[None]:
    """Tokens stay valid when auth is disabled and enabled again."""
    with swapped(Tokens, "clear", _nothing):
        yield


@found_by("tables")
def removed_members_stay_trusted() -> Generator[None]:
    """The trust store keeps the keys of members that the cluster does not have."""
    with swapped(management, "is_of_stranger", _nothing):
        yield


@found_by("hashes", seed=0)
def snapshots_keep_old_hashes() -> Generator[None]:
    """A member that has installed a snapshot is still judged by its earlier state."""
    with swapped(Agreement, "restarted", _nothing):
        yield


@found_by("compactor")
def compactions_are_repeated() -> Generator[None]:
    """Automatic compaction never learns that it has succeeded."""
    with swapped(KeepPeriod, "compacted", _nothing), swapped(KeepNewest, "compacted", _nothing):
        yield


@found_by("journal")
def starts_trust_the_page_cache() -> Generator[None]:
    """A start accepts the journal's unsynced records, and does not write them again."""
    with swapped(recovery, "unsynced_stretches", _nothing):
        yield


@found_by("store")
def names_of_copies_are_not_synced() -> Generator[None]:
    """A backup or defragmented store is reported before its name is durable."""
    with swapped(files, "sync_parent", _nothing):
        yield


@found_by("store")
def starts_forget_deleted_keys() -> Generator[None]:
    """After a start, a list at an old revision lacks the keys that were deleted since."""
    scan_at, fill = KeyIndex.scan_at, KeyIndex.fill
    loaded: dict[int, list[bytes]] = {}

    def noting(
        index: KeyIndex,
        live: dict[bytes, Version],
        history: dict[bytes, list[Version]],
        keys: list[bytes],
        dead: list[bytes],
    ) -> None:
        fill(index, live, history, keys, dead)
        loaded[id(index)] = dead

    def forgetful(index: KeyIndex, key: bytes, end: bytes | None, at: int) -> Iterator[Version]:
        gone = loaded.get(id(index), ())
        return (each for each in scan_at(index, key, end, at) if each.key not in gone)

    with swapped(KeyIndex, "fill", noting), swapped(KeyIndex, "scan_at", forgetful):
        yield


@found_by("store")
def starts_leave_compacted_rows() -> Generator[None]:
    """A start does not delete the rows that an interrupted compaction has left."""
    finish = loading._Loader.finish

    def sparing(loader: loading._Loader, *, sorts_at_once: bool) -> Steps[None]:
        yield from finish(loader, sorts_at_once=sorts_at_once)
        loader.dead.clear()

    with swapped(loading._Loader, "finish", sparing):
        yield


@found_by("maintenance")
def deleted_copies_stay_open() -> Generator[None]:
    """Sent snapshots and replaced stores are deleted but never closed, so they keep their space."""
    with swapped(maintenance, "close_in_pieces", _nothing):
        yield


@found_by("maintenance", seed=4, budget=6)
def rotations_skip_the_journal() -> Generator[None]:
    """A key rotation leaves the journal's segments under the old key."""
    with swapped(Journal, "rotate", _nothing):
        yield


@found_by("peers", seed=2)
def replaced_connections_are_not_reported() -> Generator[None]:
    """A newer connection takes a link over, and the member does not hear that messages are lost."""
    opened = Mesh.opened

    def seamless(mesh: Mesh, connection: PeerConnection) -> None:
        peer = mesh._peers.get(connection.peer)
        if peer is not None and peer.connection is not None:
            before, peer.connection = peer.connection, None
            before.close("replaced by a newer connection")
        opened(mesh, connection)

    with swapped(Mesh, "opened", seamless):
        yield


@found_by("transfers", seed=5, budget=10)
def interrupted_transfers_start_again() -> Generator[None]:
    """A snapshot whose link broke is received again from its first byte."""

    def never(*_: object) -> bool:
        return False

    with swapped(stream.SnapshotOffer, "is_same", never):
        yield


@found_by("transfers", seed=3, budget=15)
def received_parts_are_kept() -> Generator[None]:
    """The part of a snapshot that is never continued stays on the disk until the next start."""
    tick = Snapshots.tick

    def hopeful(snapshots: Snapshots, now_ms: int) -> int | None:
        if snapshots._broken is not None:
            snapshots._broken.broken_ms = now_ms
        return tick(snapshots, now_ms)

    with swapped(Snapshots, "tick", hopeful):
        yield


@found_by("peers", seed=8, budget=40)
def silence_ignores_election_timeout() -> Generator[None]:
    """A link ends after 3 s of silence, however long the election timeout is."""

    def fixed(default_ms: int, _election_ms: int) -> int:
        return default_ms

    with swapped(peer_connection, "stretched_ms", fixed):
        yield


@found_by("transfers", seed=7, budget=20)
def loads_report_no_progress() -> Generator[None]:
    """A member is silent while it loads a snapshot, so that its sender gives up a slow load."""

    def quiet(_snapshots: Snapshots, _receiving: object) -> None:
        """Say nothing."""

    with swapped(Snapshots, "report_loading", quiet):
        yield


@found_by("transfers", seed=6, budget=20)
def stops_end_both_directions() -> Generator[None]:
    """A member whose sender gives up also drops its own transfer to it, and does not tell it."""
    arrived = Snapshots.arrived

    def thorough(snapshots: Snapshots, peer: int, body: bytes) -> None:
        arrived(snapshots, peer, body)
        if isinstance(stream.decode(body), stream.Stop):
            snapshots.link_down(peer)

    with swapped(Snapshots, "arrived", thorough):
        yield


@found_by("transfers", budget=20)
def checkpoints_ignore_pins() -> Generator[None]:
    """A checkpoint writes to the store's file while that is sent: the snapshot mixes two states."""
    checkpoint = Store.checkpoint

    def careless(store: Store) -> int:
        if store._pin is not None and not store.is_closed:
            store._move_wal(truncate=False)
        return checkpoint(store)

    with swapped(Store, "checkpoint", careless):
        yield


@found_by("transfers", budget=40)
def pins_are_never_outgrown() -> Generator[None]:
    """The WAL of a store that is being sent grows without a limit, for a receiver that hangs."""

    def boundless(*_: object) -> bool:
        return True

    with swapped(Pin, "has_room_for", boundless):
        yield


@found_by("dials")
def plaintext_leaves_the_machine() -> Generator[None]:
    """A member dials another machine without TLS, although no flag allows it."""
    with swapped(dial, "is_loopback", bool):
        yield


@found_by("greetings", budget=6)
def one_report_of_a_removal_is_believed() -> Generator[None]:
    """A member shuts down as soon as one other end says that it was removed."""

    def credulous(*_: object, **_named: object) -> bool:
        return True

    with swapped(RemovalReports, "are_believed", credulous):
        yield


@found_by("joins", seed=6, budget=40)
def revocations_are_not_stored() -> Generator[None]:
    """`trine token revoke` succeeds, and the token stays open."""
    revocation = tokens.revocation

    def idle(state: State, name: str, now_s: int) -> list[Edit]:
        return [edit._replace(now=edit.was) for edit in revocation(state, name, now_s)]

    with swapped(tokens, "revocation", idle):
        yield


@found_by("backups", seed=0, budget=15)
def claims_of_others_are_ignored() -> Generator[None]:
    """A member takes the claim for a backup at once, while its holder still renews it."""
    is_available = Claim.is_available

    def impatient(claim: Claim) -> bool:
        is_available(claim)
        return True

    with swapped(Claim, "is_available", impatient):
        yield


@found_by("store", budget=20)
def moves_drop_deletions() -> Generator[None]:
    """A key that is deleted while `trine move` follows its source is there again afterwards."""
    rows = Following.rows

    def sparing(following: Following, changes: Iterable[Reported]) -> list[Row]:
        kept = (
            each._replace(create=each.mod, version=1, value=b"") if each.value is None else each
            for each in changes
        )
        return rows(following, kept)

    with swapped(Following, "rows", sparing):
        yield


@found_by("files", budget=20)
def damaged_pages_are_sealed() -> Generator[None]:
    """Pages that another program has written are sealed without a check of their rows."""

    def nothing(*_: object) -> Iterator[content.Finding]:
        return iter(())

    with swapped(moved, "content_findings", nothing):
        yield


@found_by("console")
def values_reach_the_terminal() -> Generator[None]:
    """`trine sql` prints the control characters of a value as they are."""
    with swapped(rendering, "escaped_lines", str):
        yield


@found_by("findings")
def checks_skip_the_facts() -> Generator[None]:
    """`trine check` passes a store whose compact revision is above its revision."""
    limited = content.limited

    def skipping(name: str, faults: Iterator[str]) -> Iterator[content.Finding]:
        return iter(()) if name == "facts" else limited(name, faults)

    with swapped(content, "limited", skipping):
        yield


@found_by("blocks")
def encrypted_files_keep_their_size() -> Generator[None]:
    """The truncation of an encrypted file does nothing."""

    def idle(_file: EncryptedFile, _offset: int) -> None:
        return

    with swapped(EncryptedFile, "truncate", idle):
        yield


@found_by("schedules", budget=60)
def other_histories_count() -> Generator[None]:
    """A member accepts a data directory that has committed other entries than its own."""

    def never(*_: object) -> bool:
        return False

    with swapped(incarnations, "is_other_history", never):
        yield


@found_by("disputes")
def two_histories_go_unreported() -> Generator[None]:
    """Operators are told that the leader replaces a directory with writes of another history."""

    def always(*_: object) -> bool:
        return True

    with swapped(disputes, "gives_way", always):
        yield


@found_by("starts")
def unsent_snapshots_stay() -> Generator[None]:
    """A start does not delete the copies for snapshots that were never sent."""

    def never(_name: str) -> bool:
        return False

    with swapped(opening, "is_unfinished_copy", never):
        yield
