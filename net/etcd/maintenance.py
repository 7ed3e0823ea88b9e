"""What a member answers about itself: Status, Hash, Defragment, Snapshot, MoveLeader, Downgrade.

Defragment copies the store to a new file (the next generation) while the old one stays in use.
Changes applied in the meantime are buffered and written after the switch. Snapshot makes an online
backup and streams it with backpressure. The repair of a damaged store switches as Defragment does.
"""

import re
from collections import deque
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from operator import attrgetter
from secrets import randbits
from typing import NamedTuple, overload

from attrs import define

from core.cluster.joining import has_joined
from core.model.errors import (
    DOWNGRADE_BAD_FORMAT,
    DOWNGRADE_BAD_TARGET,
    DOWNGRADE_UNSUPPORTED,
    INTERNAL,
    INVALID_AUTH_TOKEN,
    NO_LEADER,
    NO_SPACE,
    UNAVAILABLE,
    UNIMPLEMENTED,
    Failure,
)
from core.model.incremental import IncrementalJob
from core.model.operations import alarm_name
from net.backup.facts import STORAGE_VERSION
from net.backup.saving import Saving, SavingFailed, save_in_process, save_in_subprocess
from net.disk import Disk, DiskFull, File
from net.etcd.auth import AuthService
from net.etcd.calls import Call, StreamCall
from net.etcd.cluster import Cluster
from net.etcd.credentials import Credentials, Unapplied
from net.etcd.encode import Encoder
from net.etcd.health_service import HealthService
from net.etcd.leadership import Leadership
from net.event_loop.driver import Driver
from net.event_loop.driver_io import Io, Job
from net.event_loop.inbox import Inbox
from net.event_loop.metric_updates import sizes_of
from net.faultpoint import faultpoint
from net.integrity.repair import StoreRepair
from net.observe.telemetry import Logger
from net.pb import doctor_pb2, rpc_pb2 as pb
from net.pb.rpcs import RPCS, answerer
from net.store.connection import is_real
from net.store.encrypted_disk import plain_of
from net.store.errors import StoreClosed, StoreDamaged
from net.store.files import wal_path
from net.store.freeing import close_in_pieces
from net.store.seal import Backup
from net.store.store import Copy, Store, retire
from net.transport.boundary import vital

SNAPSHOT_PIECE_BYTES = 32 << 10
SNAPSHOT_QUEUE_BYTES_MAX = 1 << 20
"""How many bytes of a snapshot may wait for the client before reading pauses."""
SNAPSHOT_PIECES = 8
"""How many pieces of a snapshot are sent at a time."""
SNAPSHOT_PACE_MS = 3
"""The pause after that many pieces: 87 MB/s at most. Without it a busy machine deschedules the
member more often, and the p99 of puts rises from 17 to 90 ms."""
SNAPSHOTS_WRITTEN_MAX = 2
"""Snapshots that are written at a time, each by a process of its own. Further calls wait."""
SNAPSHOTS_SENT_MAX = 8
"""Snapshots that are sent at a time, each from a copy on the disk. A further one ends the slowest
transfer, so that clients that do not read can neither fill the disk nor prevent a backup."""
DIGEST_BYTES = 32
BUILD_HEADER = b"trine-build"
"""Metadata of a Status call: the answer then names Trine's build too. Others get etcd's fields."""
FORMAT_HEADER = b"trine-snapshot-format"
"""Metadata of a Snapshot call: with `SQLITE_FORMAT` the member sends an SQLite file."""
SQLITE_FORMAT = b"trine"
_STORE_BEHIND = Failure(
    UNAVAILABLE,
    "etcdserver: the store lacks the newest writes; close any program that locks it, "
    "and try the snapshot again",
)
_DISPLACED = Failure(
    UNAVAILABLE, "etcdserver: too many snapshots are being sent; try the snapshot again"
)
_DAMAGED = Failure(
    UNAVAILABLE,
    "etcdserver: the store of this member is damaged and is being repaired; "
    "use another member, or try again later",
)
_NOT_JOINED = Failure(
    UNAVAILABLE,
    "etcdserver: this member has not received the cluster's data yet; "
    "take the snapshot from another member",
)
DOWNGRADE_TARGET = [3, 6]
_VERSION_PART = re.compile("[0-9]{1,18}")
CLUSTER_VERSION = "3.7"
ETCD_VERSION = "3.7.0"
"""The version in Status. It is 3.7 because clients use it to detect RangeStream."""

_Handler = Callable[[Call, bytes], None]


@define(eq=False, repr=False)
class _Sending:
    """A snapshot that is being sent to a client."""

    call: StreamCall
    file: File
    path: str
    size_bytes: int
    version: str
    """The version of its format, as etcd names it; "" for Trine's own."""
    offset: int = 0


class DoctorRequest(NamedTuple):
    """A call of Trine's service Doctor."""

    method: str
    call: Call
    message: bytes
    refusal: Failure | None
    """Why the client may not see all keys; None for root, and without auth."""


class Maintenance:
    """Answers requests that need driver and store."""

    def __init__(
        self,
        driver: Driver,
        cluster: Cluster,
        encoder: Encoder,
        log: Logger,
        *,
        disk: Disk,
        directory: str,
        vfs: str | None = None,
        auth: AuthService | None = None,
        saving: Saving | None = None,
        on_directory_change: Callable[[], None] = lambda: None,
        build: str = "",
        inbox: Inbox | None = None,
        on_removed: Callable[[], None] = lambda: None,
        doctor: Callable[[DoctorRequest], None] | None = None,
    ) -> None:
        """`saving` writes snapshots; by default in a process, under another VFS in a job."""
        self.inbox = inbox = inbox or Inbox()
        self.jobs = inbox.jobs
        self.is_defragmenting = False
        self.is_receiving = False
        """Whether a snapshot from another member is about to replace the store."""
        self._driver = driver
        self.leadership = Leadership(driver, inbox)
        self.on_removed = on_removed
        """Called once when this member was removed from the cluster; it ends the member."""
        self.doctor = doctor
        self.is_removed = False
        self.health = HealthService()
        self.on_directory_change = on_directory_change
        """The mesh calls it when other members accept or refuse this data directory."""
        self.auth = auth or AuthService(
            driver.node, Credentials(driver.node, log), encoder.answer, log,
            bits=randbits, inbox=inbox,
        )  # fmt: skip
        self.cluster = cluster
        self._encoder = encoder
        self._log = log
        self._disk = disk
        self._directory = directory
        self._vfs = vfs
        self._build = doctor_pb2.StatusExtension(build=build).SerializeToString()
        self._saving = saving or (save_in_subprocess if is_real(vfs) else save_in_process)
        self._unfinished: list[IncrementalJob[Backup | SavingFailed]] = []
        """Snapshots that are being written."""
        self._snapshot_calls: deque[StreamCall] = deque()
        """Calls that wait until fewer snapshots are being written."""
        self._writing_paths: set[str] = set()
        self._sending: dict[Call, _Sending] = {}
        self._defragmenting: list[Call] = []
        self._snapshots = 0
        self._next_pieces_ms = 0
        self.repair = StoreRepair(driver, self, log, directory=directory, vfs=vfs)
        self._handlers: dict[str, _Handler] = {
            path.rpartition("/")[2]: answerer(self, path)
            for path, rpc in RPCS.items()
            if rpc.answered_by
        }

    def begin(self, method: str, call: Call, message: bytes) -> None:
        """Start a request that the member answers itself, by its gRPC path or its bare name."""
        self._handlers[method.rpartition("/")[2]](call, message)

    def status(self, call: Call, _message: bytes) -> None:
        """Maintenance.Status."""
        build = self._build if BUILD_HEADER in call.stream.headers else b""
        call.reply(self._status().SerializeToString() + build)

    def hash(self, call: Call, _message: bytes) -> None:
        """Maintenance.Hash."""
        response = pb.HashResponse(hash=self._driver.node.state.state_hash() & 0xFFFFFFFF)
        call.reply(self._header() + response.SerializeToString())

    def defragment(self, call: Call, message: bytes) -> None:
        """Maintenance.Defragment."""
        pb.DefragmentRequest.FromString(message)
        self._defragment(call)

    def snapshot(self, call: Call, message: bytes) -> None:
        """Maintenance.Snapshot."""
        pb.SnapshotRequest.FromString(message)
        assert isinstance(call, StreamCall), "INV-STREAM-STATE"
        self._snapshot_calls.append(call)
        self._begin_snapshots()

    def serve_doctor(self, name: str, call: Call, message: bytes) -> None:
        """Start a request of the service Doctor."""
        if self.doctor is None:
            call.fail(Failure(UNIMPLEMENTED, f"unknown method {name}"))
        else:
            self.doctor(DoctorRequest(name, call, message, self._root_refusal(call)))

    @property
    def is_learner(self) -> bool:
        """Whether this member is a learner, which refuses requests that need a voter."""
        node = self._driver.node
        return node.membership.refuses_as_learner(node.state)

    @property
    def awaits_vote(self) -> bool:
        """Whether this member is meant to vote and does not yet, so that health checks fail."""
        node = self._driver.node
        return node.membership.awaits_vote(node.state)

    def took_turn(self, io: Io) -> None:
        """Handle what a driver turn changed: transfers, damage, and this member's removal."""
        self.leadership.took_turn(io)
        self.health.set_serving(self._driver.disk_delay.state.is_ready and not self.awaits_vote)
        self.repair.mind()
        node = self._driver.node
        if not self.is_removed and node.membership.is_removed(node.state):
            self.removed()

    def removed(self) -> None:
        """Shut down because this member was removed, as its log or the other members say."""
        if not self.is_removed:
            self.is_removed = True
            self._log.warn("the member has been permanently removed from the cluster")
            self._log.warn("data-dir used by this member must be removed")
            self.on_removed()

    @vital
    def ended(self, call: Call) -> None:
        """Discard a snapshot or a health watch whose client has disconnected."""
        self.health.ended(call)
        sending = self._sending.pop(call, None)
        if sending is not None:
            self._discard(sending)

    @overload
    def pump(self, now_ms: int) -> int | None: ...

    @overload
    def pump(self) -> bool: ...

    def pump(self, now_ms: int | None = None) -> int | None:
        """Send pieces of a snapshot if it is time; return when to send more.

        None if there is nothing to send, or no room until a client reads. Without a time, as in
        release 0.1.0: send all that has room, and return whether any piece was sent.
        """
        if now_ms is None:
            has_sent = False
            while self._send_pieces():
                has_sent = True
            return has_sent
        if now_ms < self._next_pieces_ms:
            return self._next_pieces_ms
        if not self._send_pieces():
            return None
        self._next_pieces_ms = now_ms + SNAPSHOT_PACE_MS
        return self._next_pieces_ms

    def _send_pieces(self) -> bool:
        """Send up to SNAPSHOT_PIECES pieces where there is room; return whether any was sent."""
        left = SNAPSHOT_PIECES
        for sending in list(self._sending.values()):
            stream = sending.call.stream
            while left and stream.queued_bytes < SNAPSHOT_QUEUE_BYTES_MAX:
                if sending.call.over or not self._send_piece(sending):
                    break
                left -= 1
        return left < SNAPSHOT_PIECES

    @property
    def is_sending(self) -> bool:
        """Whether a snapshot is being sent."""
        return bool(self._sending)

    def close(self) -> None:
        """Discard all snapshots under way and free their files. No job may run meanwhile."""
        for call in list(self._sending):
            self.ended(call)
        for job, _ in self.jobs:
            if job.kind == "free":
                job.run()
        for work in self._unfinished:
            work.close()

    def _root_refusal(self, call: Call) -> Failure | None:
        if not self._driver.node.state.auth.enabled:
            return None
        credentials = self.auth.credentials
        who = credentials.identify(call.connection.owner, call.stream.headers)
        if isinstance(who, Unapplied):
            return INVALID_AUTH_TOKEN
        return who if isinstance(who, Failure) else credentials.refusal(who, is_root=True)

    def _header(self) -> bytes:
        return self._encoder.header(self._driver.node.state.revision)

    def _status(self) -> pb.StatusResponse:
        driver = self._driver
        state = driver.node.state
        role = driver.engine.role
        errors = [] if role.leader else [NO_LEADER.text]
        if self._driver.space.is_full:
            errors.append("the disk of this member is full")
        if driver.metrics.damaged_files:
            errors.append("a file of this member is damaged and is being repaired")
        for member, kind in sorted(state.alarms):
            errors.append(_described(member, kind))
        sizes = sizes_of(driver)
        response = pb.StatusResponse(
            version=ETCD_VERSION,
            dbSize=sizes.total_bytes,
            leader=role.leader,
            raftIndex=driver.engine.commit_index,
            raftTerm=role.term,
            raftAppliedIndex=state.applied_index,
            errors=errors,
            dbSizeInUse=sizes.in_use_bytes,
            isLearner=driver.node.membership.is_learner(state),
            storageVersion=STORAGE_VERSION,
            dbSizeQuota=driver.node.config.quota_bytes,
            downgradeInfo=pb.DowngradeInfo(),
        )
        response.header.ParseFromString(_header_body(self._header()))
        return response

    def downgrade(self, call: Call, message: bytes) -> None:
        """Check versions as etcd 3.7 does; enabling a downgrade is always refused.

        As in etcd, CANCEL succeeds even if no downgrade was enabled.
        """
        request, refusal = pb.DowngradeRequest.FromString(message), None
        if request.action != pb.DowngradeRequest.CANCEL:
            refusal = _downgrade_refusal(request.version)
        if refusal is None and request.action == pb.DowngradeRequest.ENABLE:
            refusal = DOWNGRADE_UNSUPPORTED
        if refusal is None:
            response = pb.DowngradeResponse(version=CLUSTER_VERSION)
            call.reply(self._header() + response.SerializeToString())
        else:
            call.fail(refusal)

    # Defragment.

    @vital
    def _defragment(self, call: Call) -> None:
        if self.is_receiving:
            text = "etcdserver: taking over a snapshot; try to defragment again"
            call.fail(Failure(UNAVAILABLE, text))
            return
        driver = self._driver
        if driver.store.damage is not None:
            call.fail(_DAMAGED)
            return
        self._defragmenting.append(call)
        if self.is_defragmenting:
            return
        self.is_defragmenting = True
        self._log.info("starting defragment", size_bytes=driver.store.size_bytes())
        driver.flush_now(driver.node.now_ms)
        driver.hold_flushes(True)
        generation = driver.store.generation + 1
        store = driver.store

        def copy() -> Copy:
            made = store.vacuum_into(generation)
            # In the thread, because closing the old store would otherwise checkpoint it between
            # two turns. The copy does not depend on it, and the switch frees space.
            with suppress(DiskFull):
                store.checkpoint()
            return made

        self.jobs.append((Job("defragment", copy), self._copied))

    def _copied(self, result: object) -> None:
        if isinstance(result, DiskFull):
            self._log.error("failed to defragment: the disk has no room for the copy")
            self._finish_defragment(NO_SPACE)
            return
        if isinstance(result, StoreDamaged):
            self._finish_defragment(_DAMAGED)
            return
        assert isinstance(result, Copy), "INV-JOB-RESULT"
        if not self._driver.writer.append_switch(
            result.generation, result.index, lambda: self._switch(result.generation)
        ):
            self._log.error(
                "failed to defragment: the disk is full; free space and try again",
                generation=result.generation,
            )
            free = partial(retire, self._disk, self._directory, result.generation)
            self.jobs.append((Job("free", free), lambda _: None))
            self._finish_defragment(NO_SPACE)

    def _switch(self, generation: int) -> None:
        faultpoint("switch.before")
        driver = self._driver
        # While the old files are open, deleting them frees no block, and so takes no time.
        disk, path = plain_of(self._disk), driver.store.path
        wal = wal_path(disk, path)
        old = [disk.open(wal, writable=False)] if disk.exists(wal) else []
        driver.store.close()
        if disk.exists(path):
            old.append(disk.open(path, writable=False))
        driver.store = Store.open(self._disk, self._directory, generation=generation, vfs=self._vfs)
        self._close_in_thread(*old)
        faultpoint("switch.after")
        self._log.info("finished defragment", size_bytes=driver.store.size_bytes())
        self._finish_defragment(None)

    def _finish_defragment(self, failure: Failure | None) -> None:
        self.is_defragmenting = False
        self._driver.hold_flushes(False)
        calls, self._defragmenting = self._defragmenting, []
        for call in calls:
            if failure is None:
                call.reply(pb.DefragmentResponse().SerializeToString())
            else:
                call.fail(failure)
        self.repair.released()

    # The repair of a damaged store: `net.integrity.repair.Site`.

    def reserve_store(self) -> bool:
        """Pause store writes, and block other copies of the store; False if one is under way."""
        if self.is_defragmenting or self.is_receiving:
            return False
        self.is_defragmenting = True
        self._driver.hold_flushes(True)
        return True

    def switch_store(self, copy: Copy | None) -> None:
        """Switch to a repaired copy, unless it is None; then end `reserve_store`."""
        if copy is None:
            self._finish_defragment(_DAMAGED)
        else:
            self._copied(copy)

    def submit(self, job: Job, then: Callable[[object], None]) -> None:
        """Run a job in the helper thread; `then` gets its result in a later turn."""
        self.jobs.append((job, then))

    def step_aside(self) -> None:
        """Transfer leadership, if this member leads and another one can."""
        self.leadership.let_another_lead(lambda _succeeded: None)

    def repair_store(self) -> None:
        """Replace a damaged store before the member stops, unless a snapshot will replace it."""
        if not self.is_receiving:
            self.repair.finish_now()

    # Snapshot.

    @vital
    def _begin_snapshots(self) -> None:
        while self._snapshot_calls and len(self._writing_paths) < SNAPSHOTS_WRITTEN_MAX:
            if not (call := self._snapshot_calls.popleft()).over:
                self._snapshot(call)

    def _snapshot(self, call: StreamCall) -> None:
        driver = self._driver
        if driver.store.damage is not None:
            call.fail(_DAMAGED)
            return
        if self.is_defragmenting:
            call.fail(Failure(UNAVAILABLE, "etcdserver: defragmenting; try the snapshot again"))
            return
        if not has_joined(driver.node.state, driver.node.config, driver.engine.role.leader):
            call.fail(_NOT_JOINED)
            return
        if not driver.flush_now(driver.node.now_ms):
            # The snapshot would lack acknowledged writes.
            call.fail(NO_SPACE if driver.space.is_full else _STORE_BEHIND)
            return
        self._snapshots += 1
        path = f"{self._directory}/snapshot-{self._snapshots}.tmp"
        self._delete(path)
        self._writing_paths.add(path)
        store = driver.store
        if call.stream.headers.get(FORMAT_HEADER) == SQLITE_FORMAT:
            job = Job("snapshot", lambda: store.backup(path))
            self.jobs.append((job, lambda result: self._written(call, path, result, "")))
            return
        work = IncrementalJob(self._saving(store, self._disk, path))
        self._unfinished.append(work)
        self._save(call, path, work)

    def _save(
        self, call: StreamCall, path: str, work: IncrementalJob[Backup | SavingFailed]
    ) -> None:
        """Write a snapshot file in steps. Each is a job, so that other jobs run in between."""

        def stepped(result: object) -> None:
            if result is False and not call.over:
                self._save(call, path, work)
                return
            self._unfinished.remove(work)
            if result is False:
                self.jobs.append((Job("free", work.close), lambda _: self._abandoned(path)))
                return
            made = work.result if result is True else result
            self._written(call, path, made, STORAGE_VERSION)

        self.jobs.append((Job("snapshot", work.step), stepped))

    def _abandoned(self, path: str) -> None:
        self._delete(path)
        self._writing_paths.remove(path)
        self._begin_snapshots()

    def _written(self, call: StreamCall, path: str, result: object, version: str) -> None:
        self._writing_paths.remove(path)
        self._saved(call, path, result, version)
        self._begin_snapshots()

    def _saved(self, call: StreamCall, path: str, result: object, version: str) -> None:
        if not isinstance(result, Backup):
            self._delete(path)
        if isinstance(result, StoreClosed):
            # A received snapshot replaced the store while this job waited for its thread.
            if not call.over:
                self._snapshot(call)
            return
        if isinstance(result, DiskFull):
            self._log.error("failed to make a snapshot: the disk has no room for the copy")
            if not call.over:
                call.fail(NO_SPACE)
            return
        if isinstance(result, StoreDamaged):
            if not call.over:
                call.fail(_DAMAGED)
            return
        if isinstance(result, SavingFailed):
            self._log.error("failed to make a snapshot", reason=result.reason)
            if not call.over:
                call.fail(Failure(INTERNAL, f"etcdserver: no snapshot was made: {result.reason}"))
            return
        assert isinstance(result, Backup), "INV-JOB-RESULT"
        file = self._disk.open(result.path, writable=False)
        sending = _Sending(call, file, result.path, result.size_bytes, version)
        if call.over:
            self._discard(sending)
            return
        if len(self._sending) >= SNAPSHOTS_SENT_MAX:
            slowest = max(self._sending, key=attrgetter("stream.queued_bytes"))
            self._discard(self._sending.pop(slowest))
            slowest.fail(_DISPLACED)
        self._log.info("sending database snapshot to client", total_bytes=result.size_bytes)
        self._sending[call] = sending

    def _send_piece(self, sending: _Sending) -> bool:
        call = sending.call
        body_bytes = sending.size_bytes - DIGEST_BYTES
        if sending.offset >= sending.size_bytes:
            del self._sending[call]
            self._discard(sending)
            call.finish()
            return False
        last = sending.offset >= body_bytes
        size = DIGEST_BYTES if last else min(SNAPSHOT_PIECE_BYTES, body_bytes - sending.offset)
        blob = sending.file.read(sending.offset, size)
        sending.offset += size
        left = max(0, body_bytes - sending.offset)
        response = pb.SnapshotResponse(
            remaining_bytes=left, blob=blob, version=sending.version
        ).SerializeToString()
        call.metrics.sent += 1
        call.connection.send(call.stream, response)
        return True

    def _delete(self, path: str) -> None:
        if self._disk.exists(path):
            self._disk.unlink(path)

    def _discard(self, sending: _Sending) -> None:
        self._disk.unlink(sending.path)
        self._close_in_thread(sending.file)

    def _close_in_thread(self, *files: File) -> None:
        """Close unlinked files in the helper thread, because closing them frees their blocks.

        Freeing 2 GiB takes 250 ms of CPU.
        """
        self.jobs.append((Job("free", partial(close_in_pieces, *files)), lambda _: None))


def _header_body(framed: bytes) -> bytes:
    """Return the header message without its tag and length; it is shorter than 128 bytes."""
    return framed[2:]


def _described(member_id: int, kind: int) -> str:
    """Return an alarm as etcd prints it, without a member id of 0; unknown types are numbers."""
    member = f"memberID:{member_id} " if member_id else ""
    return f"{member}alarm:{alarm_name(kind)} "


def _downgrade_refusal(version: str) -> Failure | None:
    """Return why a version is no valid target; None for 3.6, the only one from 3.7."""
    parts = version.split(".")
    if len(parts) not in (2, 3) or not all(map(_VERSION_PART.fullmatch, parts)):
        return DOWNGRADE_BAD_FORMAT
    return None if [int(part) for part in parts[:2]] == DOWNGRADE_TARGET else DOWNGRADE_BAD_TARGET
