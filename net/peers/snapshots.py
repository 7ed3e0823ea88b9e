"""Snapshots between members: sends them to followers that lag, receives and installs one.

Only the helper thread touches files. The sender reads its store in place (`net.store.pinning`), and
copies it only if that fails. One pin or copy serves all lagging peers, and one snapshot is received
at a time. An interrupted transfer can continue within `BACKUP_KEPT_MS`. The engine gets one report
for each transfer that it requested, and decides about received snapshots; until then none is in
use. INV-SNAPSHOT-CONTIGUOUS: a snapshot is staged only when each of its bytes was received in
order, once.
"""

from collections.abc import Callable, Sequence
from contextlib import ExitStack
from typing import TypeVar, cast

from attrs import Factory, define, field, frozen

from core.cluster.timeouts import stretched_ms
from core.model.incremental import IncrementalJob, Steps
from core.mvcc.state import State
from net.disk import DiskFull
from net.etcd.maintenance import Maintenance
from net.event_loop.driver import Driver
from net.event_loop.driver_io import DriverInput, Job, SnapshotArrived, SnapshotGone
from net.observe.telemetry import Logger
from net.peers import stream
from net.peers.discards import Discards
from net.peers.hello import SNAPSHOT
from net.peers.limits import (
    BACKUP_KEPT_MS,
    LOAD_BYTES_PER_MS,
    LOAD_SLICES,
    NO_ROOM_AGAIN_MS,
    STALL_MS,
    WRITE_BYTES,
)
from net.peers.links import Links
from net.peers.pacing import Pacer, Usual, served
from net.peers.packing import Packing
from net.peers.staging import Loaded, Part, Stager
from net.peers.stream import (
    OFFERS_PACKED,
    Accept,
    AcceptPacked,
    Chunk,
    End,
    Incoming,
    Outgoing,
    PackedChunk,
    SnapshotOffer,
    SnapshotWritten,
    Stop,
)
from net.store.errors import StoreClosed, StoreDamaged
from net.store.pinning import Pin, PinState
from net.store.seal import Copied, Sealing, described
from net.store.store import Store, retire

T = TypeVar("T")

Then = Callable[[object], None]


@define(eq=False, repr=False)
class Kept:
    """A snapshot that is being sent, or was sent lately: the pinned store, or a copy of it."""

    copy: Copied
    reading: Sealing
    readers: set[int] = field(factory=set[int])
    idle_ms: int = 0
    pin: Pin | None = field(default=None, kw_only=True)
    packing: Packing = field(
        default=Factory(lambda self: Packing(self.reading), takes_self=True), init=False
    )

    def reaches(self, index: int) -> bool:
        """Whether it can still be read, and has the state at `index` or a later one."""
        return self.copy.index >= index and (self.pin is None or self.pin.state is PinState.HELD)


@define(eq=False, repr=False)
class _Sending:
    """The transfer of a snapshot to one peer."""

    kept: Kept
    outgoing: Outgoing
    began_ms: int
    heard_ms: int
    """When the receiver last reported progress, or got the offer."""
    pacer: Pacer
    due_ms: int = 0
    """Earliest time of the next read."""

    def has_stalled(self, now_ms: int, election_ms: int) -> bool:
        """Whether the transfer makes no progress although the link is up: a disk may hang."""
        outgoing = self.outgoing
        loading_ms = outgoing.offer.size_bytes // LOAD_BYTES_PER_MS if outgoing.is_sent else 0
        return now_ms - self.heard_ms >= stretched_ms(STALL_MS, election_ms) + loading_ms


@define(eq=False, repr=False)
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


@define(eq=False, repr=False)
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
    _last_pin: Pin | None = field(default=None, init=False)
    """Its end tells whether the next snapshot should be a copy."""
    _sending: dict[int, _Sending] = field(factory=dict[int, _Sending], init=False)
    _usual: Usual = field(factory=Usual, init=False)
    _receiving: _Receiving | None = field(default=None, init=False)
    _broken: _Receiving | None = field(default=None, init=False)
    """A transfer whose link was lost: an offer of the same snapshot can continue it."""
    _discards: Discards = field(factory=Discards, init=False)

    # For the port.

    def tick(self, now_ms: int) -> int | None:
        """Continue sending; delete a backup or a received part that was unused for long.

        Return the time of the next call in ms, None for never.
        """
        self._now_ms = now_ms
        if now_ms >= self._usual.observes_at_ms:
            self._usual.observe(now_ms, served(self.driver.metrics))
        due = None
        for peer, sending in list(self._sending.items()) if self._sending else ():
            if sending.has_stalled(now_ms, self.driver.node.config.election_timeout_ms):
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
        if self._kept is not None and self._kept.reaches(index):
            self._offer(peer, self._kept)
            return
        driver = self.driver
        driver.flush_now(driver.node.now_ms)
        if driver.store.applied[0] < index or self.maintenance.is_defragmenting:
            self.give(SnapshotGone(peer, False))
            return
        self._waiting[peer] = index
        if not self._is_backing_up:
            self._begin()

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
            case Chunk() | PackedChunk() | Stop():
                self._take(peer, message)
            case Accept() | AcceptPacked() | SnapshotWritten() | End():
                self._heard(peer, message)

    def close(self) -> None:
        """Close the files; the next start deletes them."""
        for kept in {id(each): each for each in self._all_kept()}.values():
            kept.reading.close()
        for each in (self._receiving, self._broken):
            if each is not None and not each.is_writing:
                each.part.close()

    # Sending.

    def _begin(self) -> None:
        """Pin the store for the peers that wait; copy it instead if the last pin was outgrown."""
        self._is_backing_up = True
        if (kept := self._kept) is not None and not kept.readers:
            self._kept = None
            self._free(kept)  # It is too old, and in the way of a pin or of another copy.
        last, self._last_pin = self._last_pin, None
        if last is not None and last.state is PinState.OUTGROWN and self._has_room_for_copy():
            self._copy()
        else:
            store = self.driver.store
            self.jobs.append((Job("pin", lambda: _pinned(store)), self._pin_tried))

    def _pin_tried(self, result: object) -> None:
        if isinstance(result, Kept):
            self._last_pin = result.pin
        if result is None and not self.maintenance.is_defragmenting and self._has_room_for_copy():
            self._copy()
        else:
            self._backed_up(result)

    def _has_room_for_copy(self) -> bool:
        """Whether the disk has room for a copy of the store and for writes; logs if it has not."""
        if self._now_ms < self._copy_at_ms:
            return False
        size_bytes = self.driver.store.size_bytes()
        needed_bytes = size_bytes + size_bytes // 8
        free_bytes = self.stager.disk.free_bytes(self.stager.directory)
        if free_bytes < needed_bytes:
            self._log_no_room(needed_bytes=needed_bytes, free_bytes=free_bytes)
        return free_bytes >= needed_bytes

    def _log_no_room(self, **fields: object) -> None:
        self.log.warn_every(
            NO_ROOM_AGAIN_MS,
            "cannot send a snapshot to a member that lags: the store cannot be read in place now, "
            "and this disk has no room for a copy of it; if this repeats, free space here, or move "
            "leadership to a member that has it",
            directory=self.stager.directory,
            **fields,
        )

    def _copy(self) -> None:
        self._run_in_jobs(
            "snapshot", 1, IncrementalJob(self._copying(self.driver.store)), self._backed_up
        )

    def _copying(self, store: Store) -> Steps[Kept]:
        path = self._new_path("sent")
        copy = yield from store.copying(path)
        file = self.stager.disk.open(path, writable=False)
        return Kept(copy, Sealing(file, checks=self.stager.vfs is None))

    def _run_in_jobs(
        self,
        kind: str,
        slices: int,
        work: IncrementalJob[T],
        then: Then,
        progressed: Callable[[], None] = lambda: None,
    ) -> None:
        """Run work as jobs of `slices` slices each, so that other jobs run in between.

        `then` gets the result, or the error of a full disk. `progressed` is called between jobs.
        """

        def stepped(is_over: object) -> None:
            if is_over is False:
                progressed()
                self._run_in_jobs(kind, slices, work, then, progressed)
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
        if result is None or isinstance(result, DiskFull | StoreClosed | StoreDamaged):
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
        number, now_ms = self._streams | OFFERS_PACKED, self._now_ms
        offer = SnapshotOffer(number, copy.index, copy.term, size_bytes, copy.name)
        kept.readers.add(peer)
        pacer = Pacer(now_ms, served(self.driver.metrics), self._usual)
        self._sending[peer] = _Sending(kept, Outgoing(offer), now_ms, now_ms, pacer)
        self.driver.metrics.peer(peer).snapshot_send_inflights += 1
        self.on_sent(peer, copy.index)
        self._say(peer, offer)
        self.log.info(
            "sending a snapshot to a member",
            member=f"{peer:x}",
            index=copy.index,
            size_bytes=size_bytes,
            in_place=kept.pin is not None,
        )

    def _heard(self, peer: int, message: Accept | AcceptPacked | SnapshotWritten | End) -> None:
        sending = self._sending.get(peer)
        if sending is None or sending.outgoing.offer.stream != message.stream:
            return  # The message belongs to a transfer that has ended.
        sending.heard_ms = self._now_ms
        match message:
            case End(_, well):
                self._sent(peer, well=well)
                # A receiver that refuses the offer may still be writing a part of this snapshot.
                kept, is_spent = sending.kept, sending.outgoing.is_accepted
                if is_spent and kept is self._kept and kept.pin is not None and not kept.readers:
                    self._kept = None
                    self._free(kept)  # No receiver has a part of it, and the WAL grows meanwhile.
                return
            case Accept(_, offset):
                sending.outgoing.accepted(offset)
            case AcceptPacked(_, offset):
                sending.outgoing.accepted(offset, is_packed=True)
            case SnapshotWritten(_, offset):
                sending.outgoing.taken(offset)
        self._read_next(peer, sending)

    def _read_next(self, peer: int, sending: _Sending) -> None:
        if sending.due_ms > self._now_ms:
            return
        wanted = sending.outgoing.wanted()
        if wanted is None:
            return
        offset, size = wanted
        kept, outgoing, pacer, now_ms = sending.kept, sending.outgoing, sending.pacer, self._now_ms
        if now_ms >= pacer.observes_at_ms:
            pacer.observe(now_ms, served(self.driver.metrics))
        sending.due_ms = now_ms + pacer.pause_ms(size)

        def read(result: object) -> None:
            if self._sending.get(peer) is not sending:
                return  # Its end has released the copy, which another transfer may use by now.
            if isinstance(result, StoreDamaged | StoreClosed):
                self._give_up(peer, sending, result)
                return
            if isinstance(result, bytes):
                chunks: Sequence[stream.Message] = outgoing.read(result)
            else:
                assert isinstance(result, list), "INV-JOB-RESULT"
                chunks = outgoing.read_packed(cast("list[tuple[int, bytes]]", result))
            for chunk in chunks:
                self._say(peer, chunk)
            self._read_next(peer, sending)

        source = kept.packing if outgoing.is_packed else kept.reading
        self.jobs.append((Job("read", lambda: source.read(offset, size)), read))

    def _give_up(self, peer: int, sending: _Sending, error: StoreDamaged | StoreClosed) -> None:
        """End a transfer whose file cannot be read any more. The next one begins anew."""
        pin = sending.kept.pin
        if pin is None:
            self.log.error("the copy for a snapshot is damaged: check the disk", damage=str(error))
            self.driver.metrics.damage_found_total += 1
        elif pin.state is PinState.OUTGROWN:
            self.log.warn(
                "the writes during a snapshot's transfer took too much room; it begins again",
                member=f"{peer:x}",
            )
        # Else the store is being replaced, or knows its damage, which the repair reports.
        if self._kept is sending.kept:
            self._kept = None
        self._say(peer, Stop(sending.outgoing.offer.stream))
        self._sent(peer, well=False)

    def _sent(self, peer: int, *, well: bool) -> None:
        sending = self._sending.pop(peer)
        counts = self.driver.metrics.peer(peer)
        counts.snapshot_send_inflights -= 1
        counts.snapshot_send_success += well
        counts.snapshot_send_failures += not well
        if well:
            counts.snapshot_send_us.observe((self._now_ms - sending.began_ms) * 1000)
        if sending.outgoing.is_accepted:  # Else offers that are refused would keep it for ever.
            sending.kept.idle_ms = self._now_ms
        self._release(peer, sending.kept)
        self.give(SnapshotGone(peer, well))
        self.log.info(
            "sent a snapshot to a member" if well else "failed to send a snapshot to a member",
            member=f"{peer:x}",
            index=sending.kept.copy.index,
            took_ms=self._now_ms - sending.began_ms,
            paused_ms=sending.pacer.paused_ms,
        )

    def _release(self, peer: int, kept: Kept) -> None:
        kept.readers.discard(peer)
        if not kept.readers and kept is not self._kept:
            self._free(kept)

    def _free(self, kept: Kept) -> None:
        disk, path = self.stager.disk, kept.copy.path

        def free() -> None:
            kept.reading.close()
            if kept.pin is None:
                disk.unlink(path)

        self.jobs.append((Job("free", free), _nothing))

    def _all_kept(self) -> list[Kept]:
        kept = [sending.kept for sending in self._sending.values()]
        return kept if self._kept is None else [*kept, self._kept]

    # Receiving.

    def _offered(self, peer: int, offer: SnapshotOffer) -> None:
        is_busy = self.maintenance.is_defragmenting or self.maintenance.is_receiving
        if is_busy or self._discards.is_paused(self._now_ms) or self._lacks_room_for(offer):
            self._say(peer, End(offer.stream, False))
            return
        self.maintenance.is_receiving = True
        broken, self._broken = self._broken, None
        offset, size_bytes = 0, offer.size_bytes
        is_packed = bool(offer.stream & OFFERS_PACKED)
        if (
            broken is not None
            and broken.incoming.offer.is_same(offer)
            and broken.incoming.is_packed == is_packed
        ):
            offset, part = broken.incoming.written, broken.part
        else:
            if broken is not None:
                self.jobs.append((Job("free", broken.part.discard), _nothing))
            part = Part(self.stager.disk, self._new_path("received"), size_bytes)
        incoming = Incoming(offer, offset, is_packed=is_packed)
        self._receiving = _Receiving(peer, peer, incoming, part, self._now_ms)
        self.driver.metrics.peer(peer).snapshot_receive_inflights += 1
        self._say(peer, incoming.acceptance())
        self.log.info(
            "receiving a snapshot",
            member=f"{peer:x}",
            index=offer.index,
            size_bytes=size_bytes,
            from_byte=offset,
        )
        if self._receiving.incoming.is_whole:
            self._stage(self._receiving)

    def _lacks_room_for(self, offer: SnapshotOffer) -> bool:
        """Whether a snapshot would fill the disk, as the last one did; logs if so."""
        if not self._discards.requires_room(self._now_ms):
            return False
        free_bytes = self.stager.disk.free_bytes(self.stager.directory)
        if self._broken is not None:
            free_bytes += self._broken.incoming.written  # It is continued, or deleted.
        if free_bytes < offer.size_bytes:
            self.log.warn_every(
                NO_ROOM_AGAIN_MS,
                "this member lags, and its disk has no room for a snapshot beside its old data: "
                "free space here, and it catches up by itself",
                directory=self.stager.directory,
                needed_bytes=offer.size_bytes,
                free_bytes=free_bytes,
            )
        return free_bytes < offer.size_bytes

    def _take(self, peer: int, message: Chunk | PackedChunk | Stop) -> None:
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
        chunks = receiving.incoming.chunks(WRITE_BYTES)
        if not chunks:
            return
        receiving.is_writing = True

        def written(result: object) -> None:
            receiving.is_writing = False
            if isinstance(result, DiskFull):
                self._refuse(receiving, "the disk is full", is_disk_full=True)
                return
            if isinstance(result, StoreDamaged):
                self._refuse(receiving, str(result))
                return
            taken = receiving.incoming.wrote(chunks[-1].offset + chunks[-1].size_bytes)
            if not receiving.peer:
                self._suspend(receiving)
            elif receiving.incoming.is_whole:
                self._stage(receiving)
            else:
                self._say(receiving.peer, taken)
                self._write(receiving)

        self.jobs.append((Job("receive", lambda: receiving.part.take(chunks)), written))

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

    def _refuse(self, receiving: _Receiving, reason: str, *, is_disk_full: bool = False) -> None:
        self._discards.add(self._now_ms, is_disk_full=is_disk_full)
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
        self.log.info("loading the received snapshot", took_ms=self._now_ms - receiving.began_ms)

        def staged(result: object) -> None:
            if not isinstance(result, Loaded):
                self._refuse(receiving, str(result))
                return
            self._discards = Discards()
            self._received(receiving, well=True)
            if receiving.peer:
                self._say(peer, End(offer.stream, True))
            self.give(SnapshotArrived(peer, StagedStore(self, result, result.state.applied_term)))

        work = IncrementalJob(self.stager.staging(receiving.part))
        self._run_in_jobs(
            "stage", LOAD_SLICES, work, staged, lambda: self.report_loading(receiving)
        )

    def report_loading(self, receiving: _Receiving) -> None:
        """Tell the sender that the load of its snapshot has made progress."""
        offer = receiving.incoming.offer
        if receiving.peer and not receiving.part.waits_for_disk:
            self._say(receiving.peer, SnapshotWritten(offer.stream, offer.size_bytes))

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


def _pinned(store: Store) -> Kept | None:
    """Pin the store, in the helper thread; None if that is not possible now."""
    pin = store.pin()
    if pin is None:
        return None
    with ExitStack() as failed:
        failed.callback(pin.close)
        # The store checks each page that it reads for the pin.
        kept = Kept(described(pin, pin.facts, ""), Sealing(pin, checks=False), pin=pin)
        failed.pop_all()
    return kept


def _nothing(_: object) -> None:
    """Ignore a job's result."""
