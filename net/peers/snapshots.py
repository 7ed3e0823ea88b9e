"""Snapshots between members: sends them to followers that lag, receives and installs one.

Only the helper thread touches files. One backup serves all lagging peers, and one snapshot is
received at a time. An interrupted transfer can continue within `BACKUP_KEPT_MS`. The engine gets
one report for each transfer that it requested, and decides about received snapshots; until then
none is in use. INV-SNAPSHOT-CONTIGUOUS: a snapshot is staged only when each of its bytes was
received in order, once.
"""

from collections.abc import Callable
from typing import TypeVar

from attrs import define, field, frozen

from core.model.incremental import IncrementalJob, Steps
from core.mvcc.state import State
from net.disk import DiskFull
from net.etcd.maintenance import Maintenance
from net.event_loop.driver import Driver
from net.event_loop.driver_io import DriverInput, Job, SnapshotArrived, SnapshotGone
from net.observe.telemetry import Logger
from net.peers import stream
from net.peers.hello import SNAPSHOT
from net.peers.limits import (
    BACKUP_KEPT_MS,
    LOAD_BYTES_PER_MS,
    LOAD_SLICES,
    NO_ROOM_AGAIN_MS,
    PACE_MS,
    STALL_MS,
)
from net.peers.links import Links
from net.peers.staging import Loaded, Part, Stager
from net.peers.stream import (
    Accept,
    Chunk,
    End,
    Incoming,
    Outgoing,
    SnapshotOffer,
    SnapshotWritten,
    Stop,
)
from net.store.errors import StoreClosed, StoreDamaged
from net.store.seal import Copied, Sealing
from net.store.store import Store, retire

T = TypeVar("T")

Then = Callable[[object], None]


@define(eq=False)
class Kept:
    """A backup that is being sent, or was sent lately."""

    copy: Copied
    reading: Sealing
    readers: set[int] = field(factory=set[int])
    idle_ms: int = 0


@define(eq=False)
class _Sending:
    """The transfer of a snapshot to one peer."""

    kept: Kept
    outgoing: Outgoing
    began_ms: int
    heard_ms: int
    """When the receiver last reported progress, or got the offer."""
    due_ms: int = 0
    """Earliest time of the next read."""
    served: int = 0
    """Number of client requests answered when `due_ms` was set."""

    def has_stalled(self, now_ms: int) -> bool:
        """Whether the transfer makes no progress although the link is up: a disk may hang."""
        outgoing = self.outgoing
        loading_ms = outgoing.offer.size_bytes // LOAD_BYTES_PER_MS if outgoing.is_sent else 0
        return now_ms - self.heard_ms >= STALL_MS + loading_ms


@define(eq=False)
class _Receiving:
    """The transfer of a snapshot from the member `sender`; `peer` is 0 once its link is lost."""

    peer: int
    sender: int
    incoming: Incoming
    part: Part
    began_ms: int
    is_writing: bool = False
    broken_ms: int = 0
    """When it was interrupted."""


@frozen
class StagedStore:
    """A received snapshot as an unused store generation; implements `driver_io.Staged`."""

    snapshots: "Snapshots"
    loaded: Loaded
    term: int

    @property
    def generation(self) -> int:
        """The generation of its store."""
        return self.loaded.generation

    @property
    def index(self) -> int:
        """The log index of its state."""
        return self.loaded.state.applied_index

    def discard(self) -> None:
        """Delete it."""
        self.snapshots.discarded(self.loaded)

    def take_over(self, old: Store) -> tuple[Store, State, list[int]]:
        """Put it in place of this member's store `old`; return store, state and rows to delete."""
        return self.snapshots.taken_over(old, self.loaded)


@define(eq=False)
class Snapshots:
    """Sends and receives snapshots for one member; `give` passes inputs to the driver."""

    links: Links
    driver: Driver
    maintenance: Maintenance
    stager: Stager
    log: Logger
    give: Callable[[DriverInput], None]
    on_sent: Callable[[int, int], None] = lambda peer, index: None
    """Called with (peer, index) for each snapshot that is offered."""
    on_installed: Callable[[State], None] = lambda state: None
    """Called with each received state that replaces this member's."""
    jobs: list[tuple[Job, Then]] = field(factory=list[tuple[Job, Then]], init=False)
    _now_ms: int = field(default=0, init=False)
    _files: int = field(default=0, init=False)
    _streams: int = field(default=0, init=False)
    _waiting: dict[int, int] = field(factory=dict[int, int], init=False)
    """Peers that wait for a backup: peer -> the index that it must reach."""
    _is_backing_up: bool = field(default=False, init=False)
    _copy_at_ms: int = field(default=0, init=False)
    """Earliest time of the next backup."""
    _kept: Kept | None = field(default=None, init=False)
    _sending: dict[int, _Sending] = field(factory=dict[int, _Sending], init=False)
    _receiving: _Receiving | None = field(default=None, init=False)
    _broken: _Receiving | None = field(default=None, init=False)
    """A transfer whose link was lost: an offer of the same snapshot can continue it."""

    # For the port.

    def tick(self, now_ms: int) -> int | None:
        """Continue sending; delete a backup or a received part that was unused for long.

        Return the time of the next call in ms, None for never.
        """
        self._now_ms = now_ms
        due = None
        for peer, sending in list(self._sending.items()) if self._sending else ():
            if sending.has_stalled(now_ms):
                self._say(peer, Stop(sending.outgoing.offer.stream))
                self._sent(peer, well=False)
            elif sending.due_ms <= now_ms:
                self._read_next(peer, sending)
            elif due is None or sending.due_ms < due:
                due = sending.due_ms
        kept = self._kept
        if kept is not None and not kept.readers and now_ms - kept.idle_ms >= BACKUP_KEPT_MS:
            self._kept = None
            self._free(kept)
        broken = self._broken
        if broken is not None and now_ms - broken.broken_ms >= BACKUP_KEPT_MS:
            self._broken = None
            self.jobs.append((Job("free", broken.part.discard), _nothing))
        return due

    def send(self, peer: int, index: int) -> None:
        """Send a peer the state at `index` or later. The end is reported by `SnapshotGone`."""
        if peer in self._sending or peer in self._waiting:
            return
        if self._kept is not None and self._kept.copy.index >= index:
            self._offer(peer, self._kept)
            return
        driver = self.driver
        driver.flush_now(driver.node.now_ms)
        is_unfit = driver.store.applied[0] < index or self.maintenance.is_defragmenting
        if is_unfit or not (self._is_backing_up or self._has_room_for_copy()):
            self.give(SnapshotGone(peer, False))
            return
        self._waiting[peer] = index
        if not self._is_backing_up:
            self._back_up()

    def link_down(self, peer: int) -> None:
        """End the transfers of a peer whose link was lost."""
        if self._waiting.pop(peer, None) is not None:
            self.give(SnapshotGone(peer, False))
        if peer in self._sending:
            self._sent(peer, well=False)
        receiving = self._receiving
        if receiving is not None and receiving.peer == peer:
            self._lose_sender(receiving)

    def arrived(self, peer: int, body: bytes) -> None:
        """Handle a snapshot message. Raises FrameError for a malformed or unexpected one."""
        message = stream.decode(body)
        match message:
            case SnapshotOffer():
                self._offered(peer, message)
            case Chunk() | Stop():
                self._take(peer, message)
            case Accept() | SnapshotWritten() | End():
                self._heard(peer, message)

    def close(self) -> None:
        """Close the files; the next start deletes them."""
        for kept in {id(each): each for each in self._all_kept()}.values():
            kept.reading.close()
        for each in (self._receiving, self._broken):
            if each is not None and not each.is_writing:
                each.part.close()

    # Sending.

    def _has_room_for_copy(self) -> bool:
        """Whether the disk has room for a copy of the store and for writes; logs if it has not."""
        if self._now_ms < self._copy_at_ms:
            return False
        size_bytes = self.driver.store.size_bytes()
        needed_bytes = size_bytes + size_bytes // 8
        free_bytes = self.stager.disk.free_bytes(self.stager.directory)
        if free_bytes >= needed_bytes:
            return True
        if (kept := self._kept) is not None and not kept.readers:
            self._kept = None
            self._free(kept)  # It is too old, and its room may be enough for the next attempt.
        else:
            self._log_no_room(needed_bytes=needed_bytes, free_bytes=free_bytes)
        return False

    def _log_no_room(self, **fields: object) -> None:
        self.log.warn_every(
            NO_ROOM_AGAIN_MS,
            "cannot send a snapshot to a member that lags: this disk has no room for a copy of the "
            "store; free space here, or move leadership to a member that has it",
            directory=self.stager.directory,
            **fields,
        )

    def _back_up(self) -> None:
        self._is_backing_up = True
        self._run_in_jobs(
            "snapshot", 1, IncrementalJob(self._copying(self.driver.store)), self._backed_up
        )

    def _copying(self, store: Store) -> Steps[Kept]:
        path = self._new_path("sent")
        copy = yield from store.copying(path)
        file = self.stager.disk.open(path, writable=False)
        return Kept(copy, Sealing(file, checks=self.stager.vfs is None))

    def _run_in_jobs(self, kind: str, slices: int, work: IncrementalJob[T], then: Then) -> None:
        """Run work as jobs of `slices` slices each, so that other jobs run in between.

        `then` gets the result, or the error of a full disk.
        """

        def stepped(is_over: object) -> None:
            if is_over is False:
                self._run_in_jobs(kind, slices, work, then)
            else:
                then(work.result if is_over is True else is_over)

        self.jobs.append((Job(kind, lambda: work.step(slices)), stepped))

    def _backed_up(self, result: object) -> None:
        self._is_backing_up = False
        waiting, self._waiting = self._waiting, {}
        if isinstance(result, DiskFull):
            # The number of free bytes knows nothing of quotas.
            self._copy_at_ms = self._now_ms + NO_ROOM_AGAIN_MS
            self._log_no_room(error=result)
        if isinstance(result, DiskFull | StoreClosed | StoreDamaged):
            for peer in waiting:
                self.give(SnapshotGone(peer, False))
            return
        assert isinstance(result, Kept), "INV-JOB-RESULT"
        before, self._kept = self._kept, result
        result.idle_ms = self._now_ms
        if before is not None and not before.readers:
            self._free(before)
        for peer, index in waiting.items():
            if result.copy.index >= index:
                self._offer(peer, result)
            else:
                self.give(SnapshotGone(peer, False))

    def _offer(self, peer: int, kept: Kept) -> None:
        self._streams += 1
        copy, size_bytes = kept.copy, kept.reading.size_bytes
        offer = SnapshotOffer(self._streams, copy.index, copy.term, size_bytes, copy.name)
        kept.readers.add(peer)
        self._sending[peer] = _Sending(kept, Outgoing(offer), self._now_ms, self._now_ms)
        self.driver.metrics.peer(peer).snapshot_send_inflights += 1
        self.on_sent(peer, copy.index)
        self._say(peer, offer)
        self.log.info(
            "sending a snapshot to a member",
            member=f"{peer:x}",
            index=copy.index,
            size_bytes=size_bytes,
        )

    def _heard(self, peer: int, message: Accept | SnapshotWritten | End) -> None:
        sending = self._sending.get(peer)
        if sending is None or sending.outgoing.offer.stream != message.stream:
            return  # The message belongs to a transfer that has ended.
        sending.heard_ms = self._now_ms
        match message:
            case End(_, well):
                self._sent(peer, well=well)
                return
            case Accept(_, offset):
                sending.outgoing.accepted(offset)
            case SnapshotWritten(_, offset):
                sending.outgoing.taken(offset)
        self._read_next(peer, sending)

    def _read_next(self, peer: int, sending: _Sending) -> None:
        if sending.due_ms > self._now_ms:
            return
        wanted = sending.outgoing.wanted()
        if wanted is None:
            return
        self._pace(sending)
        reading = sending.kept.reading
        offset, size = wanted

        def read(result: object) -> None:
            if self._sending.get(peer) is not sending:
                return  # Its end has released the copy, which another transfer may use by now.
            if isinstance(result, StoreDamaged):
                self._give_up_copy(peer, sending, result)
                return
            assert isinstance(result, bytes), "INV-JOB-RESULT"
            for chunk in sending.outgoing.read(result):
                self._say(peer, chunk)
            self._read_next(peer, sending)

        self.jobs.append((Job("read", lambda: reading.read(offset, size)), read))

    def _give_up_copy(self, peer: int, sending: _Sending, damage: StoreDamaged) -> None:
        """End a transfer whose file is damaged. The next one gets a new copy of the store."""
        self.log.error("the copy for a snapshot is damaged: check the disk", damage=str(damage))
        self.driver.metrics.damage_found_total += 1
        if self._kept is sending.kept:
            self._kept = None
        self._say(peer, Stop(sending.outgoing.offer.stream))
        self._sent(peer, well=False)

    def _pace(self, sending: _Sending) -> None:
        """Pause between two reads while clients are being served."""
        counts = self.driver.metrics
        served = counts.put_total + counts.txn_total + counts.range_total + counts.delete_total
        if served != sending.served:
            sending.served = served
            sending.due_ms = self._now_ms + PACE_MS

    def _sent(self, peer: int, *, well: bool) -> None:
        sending = self._sending.pop(peer)
        counts = self.driver.metrics.peer(peer)
        counts.snapshot_send_inflights -= 1
        counts.snapshot_send_success += well
        counts.snapshot_send_failures += not well
        if well:
            counts.snapshot_send_us.observe((self._now_ms - sending.began_ms) * 1000)
        self._release(peer, sending.kept)
        self.give(SnapshotGone(peer, well))
        self.log.info(
            "sent a snapshot to a member" if well else "failed to send a snapshot to a member",
            member=f"{peer:x}",
            index=sending.kept.copy.index,
        )

    def _release(self, peer: int, kept: Kept) -> None:
        kept.readers.discard(peer)
        kept.idle_ms = self._now_ms
        if not kept.readers and kept is not self._kept:
            self._free(kept)

    def _free(self, kept: Kept) -> None:
        disk, path = self.stager.disk, kept.copy.path

        def free() -> None:
            kept.reading.close()
            disk.unlink(path)

        self.jobs.append((Job("free", free), _nothing))

    def _all_kept(self) -> list[Kept]:
        kept = [sending.kept for sending in self._sending.values()]
        return kept if self._kept is None else [*kept, self._kept]

    # Receiving.

    def _offered(self, peer: int, offer: SnapshotOffer) -> None:
        if self.maintenance.is_defragmenting or self.maintenance.is_receiving:
            self._say(peer, End(offer.stream, False))
            return
        self.maintenance.is_receiving = True
        broken, self._broken = self._broken, None
        offset, size_bytes = 0, offer.size_bytes
        if broken is not None and broken.incoming.offer.is_same(offer):
            offset, part = broken.incoming.written, broken.part
        else:
            if broken is not None:
                self.jobs.append((Job("free", broken.part.discard), _nothing))
            part = Part(self.stager.disk, self._new_path("received"), size_bytes)
        self._receiving = _Receiving(peer, peer, Incoming(offer, offset), part, self._now_ms)
        self.driver.metrics.peer(peer).snapshot_receive_inflights += 1
        self._say(peer, Accept(offer.stream, offset))
        self.log.info(
            "receiving a snapshot",
            member=f"{peer:x}",
            index=offer.index,
            size_bytes=size_bytes,
            from_byte=offset,
        )
        if self._receiving.incoming.is_whole:
            self._stage(self._receiving)

    def _take(self, peer: int, message: Chunk | Stop) -> None:
        receiving = self._receiving
        if (
            receiving is None
            or receiving.peer != peer
            or receiving.incoming.offer.stream != message.stream
        ):
            return  # The message belongs to a transfer that has ended.
        if isinstance(message, Stop):
            self._lose_sender(receiving)
            return
        receiving.incoming.take(message)
        if not receiving.is_writing:
            self._write(receiving)

    def _lose_sender(self, receiving: _Receiving) -> None:
        """Stop receiving, once a write under way has ended. A transfer to that member goes on."""
        receiving.peer = 0
        if not receiving.is_writing:
            self._suspend(receiving)

    def _write(self, receiving: _Receiving) -> None:
        batch = receiving.incoming.batch()
        if batch is None:
            return
        offset, data = batch
        receiving.is_writing = True

        def written(result: object) -> None:
            receiving.is_writing = False
            if isinstance(result, DiskFull):
                self._refuse(receiving, "the disk is full")
                return
            taken = receiving.incoming.wrote(offset + len(data))
            if not receiving.peer:
                self._suspend(receiving)
            elif receiving.incoming.is_whole:
                self._stage(receiving)
            else:
                self._say(receiving.peer, taken)
                self._write(receiving)

        self.jobs.append((Job("receive", lambda: receiving.part.write(offset, data)), written))

    def _suspend(self, receiving: _Receiving) -> None:
        """Handle the loss of the link: keep what was received, for another transfer."""
        self._received(receiving, well=False)
        self.maintenance.is_receiving = False
        self._broken, receiving.broken_ms = receiving, self._now_ms

    def _received(self, receiving: _Receiving, *, well: bool) -> None:
        """Record the end of a transfer in the metrics."""
        self._receiving = None
        counts = self.driver.metrics.peer(receiving.sender)
        counts.snapshot_receive_inflights -= 1
        counts.snapshot_receive_success += well
        counts.snapshot_receive_failures += not well
        if well:
            counts.snapshot_receive_us.observe((self._now_ms - receiving.began_ms) * 1000)

    def _refuse(self, receiving: _Receiving, reason: str) -> None:
        self._received(receiving, well=False)
        self.maintenance.is_receiving = False
        self.jobs.append((Job("free", receiving.part.discard), _nothing))
        self.log.warn("discarded a received snapshot", error=reason)
        if receiving.peer:
            self._say(receiving.peer, End(receiving.incoming.offer.stream, False))

    def _stage(self, receiving: _Receiving) -> None:
        """Make the received file a store generation. From here on a lost link does not stop it."""
        peer, offer = receiving.peer, receiving.incoming.offer
        receiving.is_writing = True

        def staged(result: object) -> None:
            if not isinstance(result, Loaded):
                self._refuse(receiving, str(result))
                return
            self._received(receiving, well=True)
            if receiving.peer:
                self._say(peer, End(offer.stream, True))
            self.give(SnapshotArrived(peer, StagedStore(self, result, result.state.applied_term)))

        work = IncrementalJob(self.stager.staging(receiving.part))
        self._run_in_jobs("stage", LOAD_SLICES, work, staged)

    # The engine's decision.

    def discarded(self, loaded: Loaded) -> None:
        """Delete a received snapshot that the engine does not need."""
        self.maintenance.is_receiving = False
        self.jobs.append((Job("free", lambda: self.stager.retire(loaded)), _nothing))

    def taken_over(self, old: Store, loaded: Loaded) -> tuple[Store, State, list[int]]:
        """Replace this member's store; the old one is deleted after the jobs that still use it."""
        disk, directory = self.stager.disk, self.stager.directory

        def free() -> None:
            old.close()
            retire(disk, directory, old.generation)

        self.jobs.append((Job("free", free), _nothing))
        self.maintenance.is_receiving = False
        self.on_installed(loaded.state)
        self.log.info(
            "took over a snapshot",
            index=loaded.state.applied_index,
            revision=loaded.state.revision,
            keys=loaded.state.index.key_count,
        )
        return loaded.store, loaded.state, loaded.dead

    def _new_path(self, what: str) -> str:
        """Return a file name that the next start deletes."""
        self._files += 1
        return f"{self.stager.directory}/snapshot-{what}-{self._files}.tmp"

    def _say(self, peer: int, message: stream.Message) -> None:
        self.links.send(peer, SNAPSHOT, stream.encode(message))


def _nothing(_: object) -> None:
    """Ignore a job's result."""
