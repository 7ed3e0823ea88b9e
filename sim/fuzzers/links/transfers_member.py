"""A member of `transfers`: the shipped `Snapshots`, and the checks of all that it does.

It stands for the links, the driver and the maintenance, of which `Snapshots` uses a few names each.
"""

from collections import deque
from collections.abc import Callable, Mapping
from functools import partial
from typing import Final, cast

from attrs import define, field

from core.apply.machine import Applied
from core.events.inputs import Committed
from core.mvcc.state import State
from core.node import Node
from net.disk import DiskFull
from net.encryption.keys import Keyring
from net.etcd.maintenance import Maintenance
from net.event_loop.driver import Driver
from net.event_loop.driver_io import DriverInput, SnapshotArrived, SnapshotGone, Staged
from net.event_loop.store_buffer import Pace, StoreBuffer
from net.observe.metrics import Metrics
from net.observe.telemetry import SILENT
from net.peers import stream
from net.peers.limits import BACKUP_KEPT_MS, LOAD_BYTES_PER_MS, STALL_MS
from net.peers.links import Links
from net.peers.snapshots import Kept, Snapshots
from net.peers.staging import Stager
from net.peers.stream import (
    Accept,
    AcceptPacked,
    Chunk,
    End,
    PackedChunk,
    SnapshotOffer,
    SnapshotWritten,
    Stop,
)
from net.store import pinning
from net.store.batch import Identity
from net.store.connection import PAGE_SIZE
from net.store.errors import StoreClosed, StoreDamaged
from net.store.files import state_path, wal_path
from net.store.pinning import Pin, PinState
from net.store.store import Store
from server.directory.opening import Directory, load_received
from sim.environment.disk import SimDisk
from sim.environment.vfs import SimVfs
from sim.fuzzers.core_fuzzer import CONFIG, only
from sim.fuzzers.fuzzer import Fuzzer, same

_DATA: Final = "/member"
_CLUSTER_ID: Final = 0xC1


@define
class Log:
    """What all members of a run share."""

    packs: list[Committed] = field(factory=list[Committed])
    hashes: list[int] = field(factory=list[int])
    """Of the state after each pack."""
    arrived: set[tuple[int, int]] = field(factory=set[tuple[int, int]])
    """Sender and stream of each snapshot that its receiver has staged."""


@define
class _Request:
    """A transfer that the engine has asked for, until it is reported."""

    index: int
    offer: SnapshotOffer | None = None
    heard_ms: int = 0
    sent_bytes: int = 0
    may_end: bool = False
    """Whether its receiver knows, or will, that it is over."""

    @property
    def stalls_ms(self) -> int:
        """When the transfer counts as stalled. A receiver with all bytes gets time to load."""
        assert self.offer is not None, "a transfer stalls before its offer"
        size_bytes = self.offer.size_bytes
        loading_ms = size_bytes // LOAD_BYTES_PER_MS if self.sent_bytes == size_bytes else 0
        return self.heard_ms + STALL_MS + loading_ms


@define
class _Part:
    """The snapshot that was accepted last."""

    sender: int
    offer: SnapshotOffer
    written_bytes: int
    """Another transfer of this snapshot must not begin before this offset."""
    damaged_at: list[int]
    """The offsets of the damaged chunks that it got."""
    written_ms: int
    has_sender: bool = True
    """Whether its sender still waits for reports."""


class TransferMember:
    """A store with its transfers. `wires` take its messages, by receiver."""

    def __init__(
        self,
        run: Fuzzer,
        member_id: int,
        log: Log,
        wires: Mapping[int, deque[bytes]],
        keyring: Keyring | None,
    ) -> None:
        self.id = member_id
        self.metrics = Metrics()
        self.is_defragmenting = self.is_receiving = self.is_store_held = False
        self.outcomes: list[bool] = []
        """Whether each transfer that it sent has succeeded."""
        self._run, self._log, self._wires = run, log, wires
        self._disk = SimDisk(run.chance, directories="strict")
        self._disk.make_directory(_DATA)
        self.vfs = SimVfs(f"transfers-{member_id}", self._disk, run.chance)
        self._is_encrypted = keyring is not None
        where = Directory(self._disk, _DATA, _DATA, self.vfs.vfs_name).with_keys(keyring)
        identity = Identity(_CLUSTER_ID, member_id)
        self.store = Store.create(where.disk, _DATA, identity=identity, vfs=where.vfs)
        self.node = Node(State(), CONFIG)
        self._buffer = StoreBuffer(self.node.state, Pace())
        self.snapshots = Snapshots(
            cast(Links, self), cast(Driver, self), cast(Maintenance, self),
            Stager(where.disk, _DATA, where.vfs, _CLUSTER_ID, member_id, load_received),
            SILENT, self._take,
        )  # fmt: skip
        self._now_ms = 0
        self._requests: dict[int, _Request] = {}
        self._offers: dict[int, SnapshotOffer] = {}
        self._part: _Part | None = None
        self._staged: Staged | None = None
        self._staged_count = 0
        self._result: Callable[[], None] | None = None
        self._quota_bytes: int | None = None
        self._rotten: set[str] = set()
        self._pins: list[Pin] = []
        self._pinned_image = b""
        """The store's file when the last pin began."""
        self._pinned_wal_bytes = 0

    @property
    def applied_index(self) -> int:
        """Of its state. Its store may be behind."""
        return self.node.state.applied_index

    @property
    def has_work(self) -> bool:
        """Whether a job, its result or a received snapshot waits, or a message of this member."""
        is_waiting = self.snapshots.jobs or self._result or self._staged
        return bool(is_waiting) or any(self._wires.values())

    @property
    def has_part(self) -> bool:
        """Whether it has reported that a part of a snapshot is written."""
        return self._part is not None and self._part.written_bytes > 0

    # The fuzzer's steps.

    def catch_up(self) -> None:
        """Apply the whole log."""
        for pack in self._log.packs[self.applied_index :]:
            for applied in only(Applied, self.node.step(pack)):
                self._buffer.add(applied, 0)

    def request(self, peer: int, index: int) -> None:
        """Ask for a transfer, as the engine does."""
        self._run.note(self.id, "is to send", peer, "index", index, "or later")
        self._requests.setdefault(peer, _Request(index))
        self._watching_copies(lambda: self.snapshots.send(peer, index))

    def _watching_copies(self, step: Callable[[], None]) -> None:
        jobs = self.snapshots.jobs
        count = len(jobs)
        step()
        if any(job.kind == "snapshot" for job, _ in jobs[count:]):
            has_room = self._disk.free_bytes(_DATA) > self.store.size_bytes()
            assert has_room, "it begins a copy that would fill its disk"
            assert not self.is_defragmenting, "it copies a store that is about to be replaced"

    def checkpoint(self) -> None:
        """Apply the whole log, write it to the store, and checkpoint that, as the driver does."""
        self._run.note(self.id, "checkpoints")
        self.catch_up()
        self.flush_now(0)
        self._result_of(self.store.checkpoint)
        if self._pins and (pin := self._pins[-1]).state is PinState.HELD:
            assert self._disk.image(pin.path) == self._pinned_image, "a pinned file changes"
            limit_bytes = max(pinning.WAL_BYTES_MIN, pin.size_bytes() // pinning.WAL_SHARE)
            grown_bytes = self._disk.size_bytes(wal_path(self._disk, pin.path))
            grown_bytes -= self._pinned_wal_bytes
            assert grown_bytes <= 1.1 * limit_bytes + PAGE_SIZE, "a pin lets the WAL grow for ever"

    def work(self) -> bool:
        """Run the next job, or deliver its result; return False if there is neither."""
        if self._result is not None:
            deliver, self._result = self._result, None
            deliver()
        elif self.snapshots.jobs:
            job, then = self.snapshots.jobs.pop(0)
            result = self._result_of(job.run)
            self._result = partial(then, result)
            if job.kind == "stage" and result is False:
                self._result = partial(self._reporting_progress, self._result)
            if job.kind == "pin":
                self._result = partial(self._watching_copies, self._result)
            if isinstance(result, Kept) and result.pin is not None:
                self._pins.append(result.pin)
                self._pinned_image = self._disk.image(result.pin.path)
                self._pinned_wal_bytes = self.store.wal_bytes()
            self._run.note(self.id, "runs the job", job.kind)
        else:
            return False
        return True

    def _reporting_progress(self, step: Callable[[], None]) -> None:
        step()
        part = self._part
        assert part is not None, "it loads what it has not accepted"
        is_known = part.written_ms == self._now_ms or not part.has_sender
        assert is_known, "its load goes on, and the sender takes the transfer for stalled"

    def _result_of(self, job: Callable[[], object]) -> object:
        faults = self._disk.faults
        capacity_bytes = faults.capacity_bytes
        faults.capacity_bytes = self._quota_bytes
        full = self._disk.met["full"]
        try:
            return job()
        except (DiskFull, StoreClosed, StoreDamaged) as error:
            return error
        finally:
            faults.capacity_bytes = capacity_bytes
            if self._disk.met["full"] > full and self._part is not None:
                self._part.written_bytes = 0

    def tick(self, now_ms: int) -> int | None:
        """Let the time pass; return when it wants the next tick."""
        self._now_ms = now_ms
        due_ms = self.snapshots.tick(now_ms)
        for peer, request in self._requests.items():
            is_late = request.offer is not None and now_ms >= request.stalls_ms
            assert not is_late, f"the transfer to {peer} stalls, and does not end"
        return due_ms

    def receive(self, peer: int, body: bytes, *, is_damaged: bool) -> None:
        """Take a message. Raises FrameError."""
        message, part, request = stream.decode(body), self._part, self._requests.get(peer)
        self._run.note(self.id, "gets from", peer, _brief(message))
        if isinstance(message, SnapshotOffer):
            self._offers[peer] = message
        elif isinstance(message, Chunk | PackedChunk):
            if is_damaged and part and (part.sender, part.offer.stream) == (peer, message.stream):
                part.damaged_at.append(message.offset)
        elif request and request.offer and request.offer.stream == message.stream:
            if not isinstance(message, Stop):  # It names a stream of the other direction.
                request.heard_ms = self._now_ms
            if isinstance(message, Accept | AcceptPacked):
                request.sent_bytes = message.offset
            request.may_end = isinstance(message, End)
        if isinstance(message, Stop) and part and part.sender == peer:
            part.has_sender &= part.offer.stream != message.stream
        self.snapshots.arrived(peer, body)

    def link_down(self, peer: int) -> None:
        """Lose the link to a member."""
        if peer in self._requests:
            self._requests[peer].may_end = True
        if self._part is not None and self._part.sender == peer:
            self._part.has_sender = False
        self.snapshots.link_down(peer)
        assert peer not in self._requests, "a transfer outlives its link"

    def decide(self, *, is_wanted: bool) -> None:
        """Install or discard the snapshot that has arrived, as the engine does."""
        staged, self._staged = self._staged, None
        if staged is None:
            return
        if not is_wanted or staged.index <= self.applied_index:
            self._run.note(self.id, "discards index", staged.index)
            staged.discard()
            return
        self._run.note(self.id, "installs index", staged.index)
        self.store, state, _ = staged.take_over(self.store)
        meta = self.store.meta
        same("owner of the store", (meta.cluster_id, meta.member_id), (_CLUSTER_ID, self.id))
        same("index of the store", meta.index, staged.index)
        same("hash of the state", state.state_hash(), self._log.hashes[staged.index - 1])
        self.node, self._buffer = Node(state, CONFIG), StoreBuffer(state, Pace())

    def limit_disk(self, room_bytes: int | None, *, is_quota: bool) -> None:
        """Leave the jobs so much room; None for enough. Free space does not show a quota."""
        self._run.note(self.id, "has room for", room_bytes, "by a quota" * is_quota)
        self._quota_bytes = None if room_bytes is None else self._disk.used_bytes + room_bytes
        self._disk.faults.capacity_bytes = None if is_quota else self._quota_bytes

    def rot_copy(self) -> None:
        """Flip a bit in the copy that it sends, if encrypted: simulated pages have no checksum."""
        copies = [each for each in self._disk.paths() if "-sent-" in each]
        is_sending = any(each.offer for each in self._requests.values())
        if self._is_encrypted and is_sending and copies and not self.snapshots.jobs:
            path = min(copies, key=_number_in)
            self._run.note("a bit flips in", path, "of", self.id)
            self._disk.flip_bit(path, len(self._disk.image(path)) // 2, 0)
            self._rotten.add(path)

    def heal(self) -> None:
        """End all lasting faults."""
        self.limit_disk(None, is_quota=False)
        self.is_defragmenting = self.is_store_held = False

    def require_rest(self) -> None:
        """Require that nothing is left of any transfer."""
        same("transfers without a report", list(self._requests), [])
        assert not self.is_receiving, "it refuses defragmentations and snapshots for ever"
        assert all(each.state is not PinState.HELD for each in self._pins), "a pin is left"
        files = {*self._disk.paths(), *self._disk.open_files.values()}
        same("files left", sorted(each for each in files if self.store.path not in each), [])
        counts = [self.metrics.peer(peer) for peer in self._wires]
        found = [
            sum(getattr(each, f"snapshot_{name}") for each in counts)
            for name in (
                "send_success", "send_failures", "receive_success", "send_inflights",
                "receive_inflights",
            )
        ]  # fmt: skip
        good, bad = self.outcomes.count(True), self.outcomes.count(False)
        same("metrics of transfers", found, [good, bad, self._staged_count, 0, 0])

    # For `Snapshots`.

    def flush_now(self, now_ms: int) -> None:
        """Write the store, as the driver does. Its own pages are not what fills the disk."""
        if not self.is_store_held:
            faults = self._disk.faults
            capacity_bytes, faults.capacity_bytes = faults.capacity_bytes, None
            self._buffer.flush(self.store, now_ms)
            faults.capacity_bytes = capacity_bytes

    def send(self, peer: int, channel: int, body: bytes) -> bool:
        """Check a message, and put it on the wire."""
        self._wires[peer].append(body)
        match stream.decode(body):
            case SnapshotOffer() as offer:
                request = self._requests[peer]
                assert request.offer is None, "one request gets two offers"
                assert offer.index >= request.index, "it offers a state before the wanted one"
                same("term of the offer", offer.term, self._log.packs[offer.index - 1].term)
                request.offer, request.heard_ms = offer, self._now_ms
            case Chunk() | PackedChunk() as chunk:
                self._requests[peer].sent_bytes = chunk.offset + chunk.size_bytes
            case Stop():
                is_due = self._now_ms >= self._requests[peer].stalls_ms
                is_lost = any(
                    each.state is PinState.OUTGROWN or each.path != self.store.path
                    for each in self._pins[-2:]
                )
                assert is_due or is_lost or self._rotten, "it gives up a sound transfer early"
                self._requests[peer].may_end = True
            case Accept(_, offset) | AcceptPacked(_, offset):
                self._accepted(peer, offset)
            case SnapshotWritten(_, offset):
                assert self._part is not None, "it writes what it has not accepted"
                self._part.written_bytes, self._part.written_ms = offset, self._now_ms
            case End():
                pass  # Its sender's report is checked.
        return True

    def _accepted(self, peer: int, offset: int) -> None:
        assert not self.is_defragmenting, "it accepts a snapshot while it defragments"
        assert self._staged is None, "it accepts a snapshot before the last one is decided"
        offer, part = self._offers[peer], self._part
        if part is None or part.offer.name != offer.name:
            same("first byte of a new snapshot", offset, 0)
        elif not part.damaged_at and self._now_ms < part.written_ms + BACKUP_KEPT_MS:
            assert offset >= part.written_bytes, "an interrupted transfer starts again"
        damaged_at = [each for each in part.damaged_at if each < offset] if part else []
        self._part = _Part(peer, offer, offset, damaged_at, self._now_ms)

    def _take(self, given: DriverInput) -> None:
        if isinstance(given, SnapshotGone):
            self._run.note(self.id, "->", given)
            request = self._requests.pop(given.peer, None)
            assert request is not None, "a transfer is reported twice"
            if request.offer is not None:
                assert request.may_end, "it drops a transfer, and its receiver waits for ever"
                self.outcomes.append(given.succeeded)
            is_there = request.offer and (self.id, request.offer.stream) in self._log.arrived
            assert is_there or not given.succeeded, "it reports a success, and nothing has arrived"
            return
        assert isinstance(given, SnapshotArrived), f"the driver gets {given}"
        part, self._part, self._staged = self._part, None, given.staged
        self._run.note(self.id, "has staged index", given.staged.index)
        assert part is not None, "a snapshot arrives twice"
        assert not part.damaged_at, "a damaged snapshot is staged"
        assert self.is_receiving, "a defragmentation may begin beside a staged snapshot"
        found = given.peer, given.staged.index, given.staged.term
        same("sender, index and term", found, (part.sender, part.offer.index, part.offer.term))
        path = state_path(_DATA, given.staged.generation)
        assert path not in self._disk.volatile_paths(), "a staged snapshot is not durable"
        self._log.arrived.add((part.sender, part.offer.stream))
        self._staged_count += 1


def _number_in(path: str) -> int:
    return int(path.rpartition("-")[2].partition(".")[0])


def _brief(message: stream.Message) -> object:
    if isinstance(message, PackedChunk):
        return message._replace(frame=b"")
    return message._replace(data=b"") if isinstance(message, Chunk) else message
