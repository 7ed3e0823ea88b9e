"""The client port: the reactor's application, which connects the services with the driver.

A turn collects the results of helper threads and the clients' requests, runs one driver turn, and
sends the answers.

The port also applies backpressure to clients that do not read. Watch and range streams pause at
`STREAM_BYTES_HIGH` or `CONNECTION_BYTES_HIGH`. Answers to unary requests wait in the connection, so
`--max-concurrent-streams` limits them, and `net.etcd.unread` ends those that hold too much memory.
`net.http2` closes a connection that has not acknowledged
SETTINGS after 10 s, and one that is silent for `--grpc-keepalive-interval` (2 h) and does not
answer a ping.
"""

from collections.abc import Callable, Sequence
from contextlib import ExitStack
from functools import partial
from time import perf_counter_ns
from typing import Any, Protocol

import outcome
from attrs import evolve

from core.events.effects import Notify
from core.events.inputs import CommandReceived, Input, QueryReceived, RoomChanged
from core.model.errors import Failure
from core.model.operations import Barrier, Command
from net.disk import DiskFull
from net.etcd.calls import Call, Hidden, StreamCall, WatchCall
from net.etcd.cluster import Cluster
from net.etcd.credentials import Client
from net.etcd.encode import Encoder
from net.etcd.maintenance import DoctorRequest, Maintenance
from net.etcd.services import Method, Services
from net.etcd.shortcuts import send_answers, send_events, take_requests
from net.etcd.unread import Holder, UnreadAnswers
from net.event_loop.driver import Driver, DriverInput, Io, Job, JobDone, Synced
from net.event_loop.driver_io import PeerMessage
from net.event_loop.metric_updates import SLICED, MetricUpdates
from net.faultpoint import faultpoint
from net.http2.connection import Connection
from net.http2.limits import Http2Settings
from net.http2.pages import PageSource
from net.observe.metrics import Metrics
from net.observe.slow_requests import SlowLog
from net.store.errors import StoreClosed, StoreDamaged
from net.transport.application import Codec
from net.transport.boundary import FAILED
from net.transport.http1 import Http1Exchange, Http1Pending, Http1Request, Http1Response
from net.transport.listen import PeerInfo, Role
from net.transport.syncer import HelperJobs, HelperSync, password_thread, threads

STREAM_BYTES_HIGH = 1 << 20
"""Limit of queued bytes at which a stream is paused; it resumes below half of it."""
CONNECTION_BYTES_HIGH = 4 << 20
BLOCKED_LOOK_MS = 5
NOTICES_PER_TURN = 1000
"""Limit of watch messages encoded per turn. If more than four times as many wait, a quarter of
them is sent, so that they cannot pile up.

Without it, each change with 10,000 watchers of one prefix took a turn of 43 ms, at 4 us a message.
"""

INPUTS_PER_TURN = 256
"""Number of client requests after which a turn stops reading: 2 to 6 ms of work.

Many clients that reconnect at once send more; the remaining connections are read in the next turn.
"""
PARSED_BYTES_MAX = 64 << 10
"""The same for bytes of unusual transactions: 10,000 operations at most, and one more request."""

ClientConnection = Connection[Method]


class Http(Protocol):
    """Answers HTTP requests that are not gRPC calls."""

    def answer(self, request: Http1Request, peer: PeerInfo) -> Http1Response | Http1Pending | None:
        """Answer a request that was received whole; None for "not found"."""
        ...

    def open_exchange(self, request: Http1Request, peer: PeerInfo) -> Http1Exchange | None:
        """Return what serves a request in pieces, by its header; None for one served whole."""
        ...

    def pump(self) -> bool:
        """Write more of long answers; return whether any was written."""
        ...

    @property
    def is_writing(self) -> bool:
        """Whether a long answer is under way."""
        ...


class Helpers(Protocol):
    """Creates the helpers that sync the journal and run slow jobs: threads, or a test double.

    `wake` may be called from any thread; it makes the reactor run a turn.
    """

    def __call__(
        self, sync: Callable[[], object], wake: Callable[[], None]
    ) -> tuple[HelperSync, HelperJobs]: ...


class Peers(Protocol):
    """The other members of the cluster, and the transport of messages and snapshots to them."""

    @property
    def jobs(self) -> list[tuple[Job, Callable[[object], None]]]:
        """Jobs for the port to submit and to clear, each with a callback for its result."""
        ...

    @property
    def due_ms(self) -> int | None:
        """When `take` must be called even if no message arrives; None for never."""
        ...

    def start(self, wake: Callable[[], None], dirty: list[Codec]) -> None:
        """Start; `wake` makes the reactor run a turn, `dirty` collects codecs with output."""
        ...

    def accepted(self, info: PeerInfo, now_ms: int) -> Codec:
        """Return the codec of a connection to the peer port.

        Its first frames identify the member.
        """
        ...

    def take(self, now_ms: int) -> Sequence[DriverInput]:
        """Handle deadlines; return the messages received since the last call, in order."""
        ...

    def send(self, messages: Sequence[PeerMessage]) -> None:
        """Send messages in order. Messages to members without a connection are dropped."""
        ...

    def send_snapshots(self, wanted: Sequence[tuple[int, int]]) -> None:
        """Send each (peer, index) a snapshot at that log index or a later one."""
        ...

    def close(self) -> None:
        """Close all connections."""
        ...


def _now_us() -> int:
    return perf_counter_ns() // 1000


class ClientPort:
    """Serves all client connections of one member."""

    def __init__(
        self,
        driver: Driver,
        services: Services,
        maintenance: Maintenance,
        cluster: Cluster,
        encoder: Encoder,
        metrics: Metrics,
        *,
        settings: Http2Settings,
        http: Http,
        slow: SlowLog,
        helpers: Helpers = threads,
        now_us: Callable[[], int] = _now_us,
        peers: Peers | None = None,
        date: Callable[[], str] | None = None,
        password_helper: Callable[[Callable[[], None]], HelperJobs] = password_thread,
    ) -> None:
        self.dirty: list[Codec] = []
        self.flush: Callable[[], None] = lambda: None
        """Sends the output of `dirty` at once: the leader must not wait for the end of a turn."""
        self._driver = driver
        self._services = services
        self.boundary = services.boundary
        self._maintenance = maintenance
        self._cluster = cluster
        self._encoder = encoder
        self._metrics = metrics
        self._tally = MetricUpdates(driver, metrics)
        self._settings = settings
        # etcd enforces its limits on client pings only where it serves gRPC alone or without TLS.
        self._secure_settings = evolve(settings, ping_interval_ms_min=0, ping_without_stream=True)
        self._http = http
        self._slow = slow
        self._unread = UnreadAnswers(driver.node, metrics, slow.log)
        self._helpers = helpers
        self._now_us = now_us
        self._peers = peers
        self._date = date
        self._syncer: HelperSync | None = None
        self._jobs: HelperJobs | None = None
        self._password_helper = password_helper
        self._password_jobs: HelperJobs | None = None
        """Started with the first password."""
        self._lone_sync = 0
        """The journal position to sync once the turn's output is sent; 0 for none."""
        self._is_lone_awaited = False
        self._began_us = 0
        """When the driver's turn began."""
        self._logins = maintenance.auth.logins.queue
        self._is_extra_turn = False
        """Whether `goes_on` asked for this turn. The reactor does not call it after that one."""
        self._done: list[DriverInput] = []
        self._notices: list[Notify] = []
        self._blocked: dict[Call, None] = {}
        self._questions: list[tuple[Hidden, int]] = []
        self._wake: Callable[[], None] = lambda: None
        encoder.set_term(driver.engine.role.term)
        services.gate.is_learner = maintenance.is_learner

    def start(self, wake: Callable[[], None]) -> None:
        """Start the helper threads; `wake` makes the reactor run a turn."""
        self._driver.clock_us = self._now_us
        self._driver.sync_here = self._sync_here
        self._driver.send_now = self._send_now
        self._wake = wake
        self._syncer, self._jobs = self._helpers(self._sync_journal, wake)
        if self._peers is not None:
            self._peers.start(wake, self.dirty)

    def close(self) -> None:
        """Stop the helper threads; requested syncs are completed first."""
        with ExitStack() as ends:
            # They are closed in reverse order: the threads first, then what their jobs use.
            users = (self._peers, self._maintenance)
            for part in (*users, self._password_jobs, self._jobs, self._syncer):
                if part is not None:
                    ends.callback(part.close)

    # The reactor's application.

    def accepted(self, peer: PeerInfo, now_ms: int) -> Codec:
        """Return the codec of a new connection: HTTP/2, or the member protocol on a peer port."""
        if peer.role is Role.PEER:
            assert self._peers is not None, "INV-PORT-STARTED"
            return self._peers.accepted(peer, now_ms)
        self._metrics.connections_total += 1
        pages = self._pages(peer)
        settings = self._settings if pages is None else self._secure_settings
        connection = Connection(
            self._services.methods, self._services, settings, now_ms, self.dirty, pages
        )
        connection.shortcut = take_requests
        names_user = self._maintenance.auth.credentials.has_certificates
        connection.owner = Client(peer.address, peer.common_name if names_user else None)
        self._unread.follow(connection)
        return connection

    @property
    def is_full(self) -> bool:
        """Whether clients have sent enough requests for one turn."""
        services = self._services
        return len(services.inputs) >= INPUTS_PER_TURN or services.parsed_bytes >= PARSED_BYTES_MAX

    def http1(self, request: Http1Request, peer: PeerInfo) -> Http1Response | Http1Pending | None:
        """Answer health, metrics and version."""
        return self._http.answer(request, peer)

    def exchange(self, request: Http1Request, peer: PeerInfo) -> Http1Exchange | None:
        """Return what serves a request of the JSON gateway; None for any other."""
        exchange = self._http.open_exchange(request, peer)
        if isinstance(exchange, Holder):
            self._unread.follow(exchange)
        return exchange

    def _pages(self, peer: PeerInfo) -> PageSource | None:
        """Return the handler of plain HTTP/2 requests; None without TLS, where etcd has none."""
        if not peer.is_secure or peer.role is not Role.CLIENT:
            return None

        def serve(request: Http1Request) -> Http1Response | Http1Pending | None:
            return self._http.answer(request, peer)

        def open_exchange(request: Http1Request) -> Http1Exchange | None:
            return self.exchange(request, peer)

        return PageSource(serve, self._date, open_exchange)

    def turn(self, now_ms: int) -> int | None:
        """Process everything that is waiting; return when the next turn is due."""
        services, driver = self._services, self._driver
        services.now_ms = self._metrics.now.ms = now_ms
        if self._logins.delayed:
            self._maintenance.auth.tick(now_ms)
        inputs = self._gather(now_ms)
        self._began_us = self._now_us()
        io = driver.turn(now_ms, inputs)
        took_us = self._now_us() - self._began_us
        self._metrics.turn_us.observe(took_us)
        if io.replies or io.notices or io.ended or self._notices:
            self._deliver(io, now_ms, took_us)
        if io.has_news or io.transferred:
            self._follow_driver(io)
        elif driver.buffer.put_count or driver.buffer.delete_count:
            self._tally.turn()
        is_holding = services.is_holding
        if is_holding:
            services.release(driver.node.state.applied_index, now_ms)
        if services.gate.misses_leader and driver.node.is_leaderless:
            services.end_leaderless()
        if now_ms >= self._unread.due_ms:
            self._unread.look(now_ms)
        self._start_work(io)
        return self._next_turn_ms(io, now_ms, is_holding=is_holding)

    def goes_on(self) -> bool:
        """Sync a single client's batch in the reactor's task; return whether to run a turn.

        It runs after the batch was sent to the other members, which sync it at the same time.
        """
        if self._blocked and any(map(_has_room, self._blocked)):
            # The socket took what held a stream back: do not wait for `BLOCKED_LOOK_MS`.
            self._wake()
        position, self._lone_sync = self._lone_sync, 0
        if not position:
            return False
        assert self._syncer is not None, "INV-PORT-STARTED"
        if self._syncer.here(position):
            if self._is_lone_awaited and self._peers is not None:
                self._peers.send(self._driver.release(position))
            self._is_extra_turn = self._is_lone_awaited
            return self._is_extra_turn
        self._syncer.request(position)
        return False

    def hand_over(self, then: Callable[[], None]) -> None:
        """Transfer leadership if possible, then call `then` in a turn to continue the shutdown."""
        self._maintenance.leadership.hand_over(then)
        self._wake()

    def let_another_lead(self, then: Callable[[bool], None]) -> bool:
        """Transfer leadership and stay a member; false if this member does not lead or is alone.

        `then` is called in a turn with whether it succeeded.
        """
        began = self._maintenance.leadership.let_another_lead(then)
        self._wake()
        return began

    def leave(self) -> None:
        """End watches, lease keepalives and other endless streams.

        Call it after sending GOAWAY.
        """
        self._services.leave()
        self._wake()

    def measure(self) -> None:
        """Update the gauges of work under way here. Called before a scrape."""
        metrics, maintenance = self._metrics, self._maintenance
        metrics.pending_events = len(self._notices)
        metrics.defrag_inflight = int(maintenance.is_defragmenting)
        metrics.snapshot_apply_in_progress = int(maintenance.is_receiving)

    def ask(self, method: str, call: Call, message: bytes) -> None:
        """Handle a Cluster or Maintenance request that did not arrive through gRPC."""
        self._maintenance.begin(method, call, message)

    def repair_store(self) -> None:
        """Replace a damaged store at once. Call it after `close`, before the files are closed."""
        self._maintenance.repair_store()

    def in_thread(self, work: Callable[[], object], then: Callable[[object], None]) -> None:
        """Run `work` in the helper thread; `then` gets its result in a later turn."""
        self._maintenance.jobs.append((Job("convert", work), then))

    def when_removed(self, then: Callable[[], None]) -> None:
        """Set the callback that ends this member after its removal from the cluster."""
        self._maintenance.on_removed = then

    def serve_doctor(self, begin: Callable[[DoctorRequest], None]) -> None:
        """Set what answers the service Doctor."""
        self._maintenance.doctor = begin

    def refuse_clients(self, refusal: Failure | None) -> None:
        """End all streams, and fail requests and probes; None: serve again."""
        self._services.refuse_clients(refusal)

    def ask_barrier(self, then: Callable[[bool], None], deadline_ms: int) -> None:
        """Test whether a linearizable read succeeds before the deadline.

        `then` gets the result.
        """
        if self._services.gate.refusal is not None:
            then(False)
            return
        question = Hidden(then)
        self._questions.append((question, deadline_ms))
        self._services.inputs.append(QueryReceived(question, Barrier()))

    def offer(self, command: Command, then: Callable[[bool], None]) -> None:
        """Propose a command of the member itself; `then` gets whether it was applied."""
        self._services.inputs.append(CommandReceived(Hidden(then), command, 0))

    def give(self, given: Input) -> None:
        """Pass a request of the member itself to the next turn; its token is a `Call`."""
        self._services.inputs.append(given)

    def _follow_driver(self, io: Io) -> None:
        """Tell services, encoder and metrics of leader, members and users."""
        services, maintenance, node = self._services, self._maintenance, self._driver.node
        self._encoder.set_term(self._driver.engine.role.term)
        services.gate.is_learner = maintenance.is_learner
        services.gate.misses_leader = node.misses_leader
        services.users.credentials = (
            maintenance.auth.credentials if node.state.auth.enabled else None
        )
        maintenance.took_turn(io)
        self._tally.turn()

    def _next_turn_ms(self, io: Io, now_ms: int, *, is_holding: bool) -> int:
        """Send more of long answers; return when the next turn is due."""
        maintenance, due_ms = self._maintenance, io.next_deadline_ms
        is_sending = maintenance.is_sending
        if is_sending and (pieces_ms := maintenance.pump(now_ms)) is not None:
            due_ms = min(due_ms, pieces_ms)
        if (
            self._http.pump()
            or io.busy
            or self._notices
            or self._services.inputs
            or self._cluster.inputs
            or maintenance.leadership.inputs
            or maintenance.auth.inputs
        ):
            return now_ms
        if self._peers is not None and (peers_ms := self._peers.due_ms) is not None:
            due_ms = peers_ms if peers_ms < due_ms else due_ms
        if self._blocked or is_holding or is_sending or self._http.is_writing:
            due_ms = min(due_ms, now_ms + BLOCKED_LOOK_MS)
        if self._logins.delayed and (login_ms := maintenance.auth.due_ms) is not None:
            due_ms = min(due_ms, login_ms)
        return due_ms

    def _gather(self, now_ms: int) -> Sequence[DriverInput]:
        services = self._services
        inputs: list[DriverInput] = []
        if self._syncer is not None and (batch := self._syncer.reached()) is not None:
            inputs.append(Synced(batch))
        if self._jobs is not None:
            self._jobs.deliver()
        if self._password_jobs is not None:
            self._password_jobs.deliver()
        if self._blocked:
            self._unblock()
        if self._questions:
            self._expire_questions(now_ms)
        inputs += self._done
        self._done = []
        inputs += services.inputs
        services.inputs, services.parsed_bytes = [], 0
        if self._cluster.inputs:
            inputs += self._cluster.inputs
            self._cluster.inputs = []
        auth = self._maintenance.auth
        if auth.inputs:
            inputs += auth.inputs
            auth.inputs = []
        leadership = self._maintenance.leadership
        if leadership.inputs:
            inputs += leadership.inputs
            leadership.inputs = []
        if self._peers is not None:
            inputs += self._peers.take(now_ms)
        return inputs

    def _send_now(self, io: Io) -> None:
        """Send a turn's output, so that clients and members work during its housekeeping."""
        if self._notices or len(io.notices) > NOTICES_PER_TURN:
            return  # A turn takes one share of them, at its end.
        if io.sends and self._peers is not None:
            self._send(self._peers, io)
        if io.replies or io.notices:
            self._deliver(io, self._services.now_ms, self._now_us() - self._began_us)
        self.flush()

    def _deliver(self, io: Io, now_ms: int, took_us: int) -> None:
        """Encode and remove answers and events of a turn that has taken `took_us` so far."""
        encoder = self._encoder
        if io.has_news:
            encoder.set_term(self._driver.engine.role.term)
        self._metrics.now.ms = now_ms + (took_us + 500) // 1000
        if io.replies:
            if took_us > self._slow.apply_ms * 1000:
                self._tell_slow_turn(io, took_us // 1000, now_ms)
            self._answer(io, now_ms)
        notices = self._notices
        if io.notices or notices:
            notices += io.notices
            io.notices = []
            count = max(NOTICES_PER_TURN, len(notices) // 4)
            due = iter(notices[:count])
            del notices[:count]
            while notice := send_events(due, encoder, CONNECTION_BYTES_HIGH):
                stream, message = notice
                call = stream.token
                if call is None:
                    # The client disconnected in this turn, before the core was told.
                    continue
                assert isinstance(call, WatchCall), "INV-TOKEN"
                if self.boundary.run(call, call.notify, encoder, message) is FAILED:
                    self._services.abort(call)
                elif not stream.blocked:
                    self._hold_back(call)
        if io.ended:
            for stream, failure in io.ended:
                if isinstance(call := stream.token, WatchCall):
                    self._services.ended(call, failure)
            io.ended = []

    def _answer(self, io: Io, now_ms: int) -> None:
        faultpoint("answer.before")
        encoder = self._encoder
        slow_ms = now_ms - self._slow.request_ms
        replies, io.replies = iter(io.replies), []
        while reply := send_answers(replies, encoder, slow_ms):
            token, answer = reply
            assert isinstance(token, Call), "INV-TOKEN"
            if token.over:
                continue
            if self.boundary.run(token, token.settle, encoder, answer) is FAILED:
                self._services.abort(token)
                continue
            if type(answer) in SLICED:
                self._tally.answered(answer, now_ms - token.began_ms)
            if type(token) is StreamCall:
                self._hold_back(token)
            elif type(token) is Call and token.began_ms < slow_ms:
                self.boundary.run(token, self._tell_slow_answer, token, now_ms)
        faultpoint("answer.after")

    def _tell_slow_answer(self, call: Call, now_ms: int) -> None:
        self._slow.answered(
            call.stream.path.decode("ascii", "replace"),
            call.request,
            remote=str(call.connection.owner),
            began_ms=call.began_ms,
            now_ms=now_ms,
        )

    def _hold_back(self, call: Call) -> None:
        full = call.connection.pending_bytes > CONNECTION_BYTES_HIGH
        if (full or call.stream.queued_bytes > STREAM_BYTES_HIGH) and not call.over:
            self._blocked[call] = None
            if isinstance(call, WatchCall):
                call.watch_stream.blocked = True
            self._done.append(RoomChanged(_stream_of(call), True))

    def _unblock(self) -> None:
        for call in list(self._blocked):
            if _has_room(call):
                del self._blocked[call]
                self._done.append(RoomChanged(_stream_of(call), False))

    def _start_work(self, io: Io) -> None:
        if io.sync:
            assert self._syncer is not None, "INV-PORT-STARTED"
            if io.is_lone and not self._is_extra_turn:
                self._lone_sync, self._is_lone_awaited = io.sync, io.is_awaited
            else:
                self._syncer.request(io.sync)
        self._is_extra_turn = False
        for job in io.jobs:
            self._submit(job, self._driver_job(job))
        if self._maintenance.auth.passwords.jobs:
            self._start_passwords(self._maintenance.auth.passwords.take())
        if self._peers is not None:
            self._reach_peers(self._peers, io)
        if self._maintenance.jobs:
            jobs, self._maintenance.jobs = self._maintenance.jobs, []
            for job, then in jobs:
                self._submit(job, then)

    def _start_passwords(self, jobs: Sequence[tuple[Job, Callable[[object], None]]]) -> None:
        """Have passwords hashed in a thread that nothing else waits for."""
        if self._password_jobs is None:
            self._password_jobs = self._password_helper(self._wake)
        for job, then in jobs:
            self._submit(job, then, self._password_jobs)

    def _reach_peers(self, peers: Peers, io: Io) -> None:
        if io.sends:
            self._send(peers, io)
        if io.snapshots:
            peers.send_snapshots(io.snapshots)
        if peers.jobs:
            jobs = list(peers.jobs)
            peers.jobs.clear()
            for job, then in jobs:
                self._submit(job, then)

    def _send(self, peers: Peers, io: Io) -> None:
        faultpoint("send.before")
        peers.send(io.sends)
        io.sends = []
        faultpoint("send.after")

    def _submit(
        self, job: Job, then: Callable[[object], None], helper: HelperJobs | None = None
    ) -> None:
        """Run a job in a helper thread. DiskFull, StoreClosed and StoreDamaged become results.

        Any other error ends the member.
        """
        helper = helper or self._jobs
        assert helper is not None, "INV-PORT-STARTED"

        began_us = self._now_us()

        def run() -> object:
            faultpoint(f"{job.kind}.before")
            result = job.run()
            faultpoint(f"{job.kind}.after")
            return result

        def done(result: outcome.Maybe[object]) -> None:
            is_done = not (isinstance(result, outcome.Value) and result.value is False)
            self._tally.job_took(job.kind, self._now_us() - began_us, is_done=is_done)
            error = result.error if isinstance(result, outcome.Error) else None
            is_result = isinstance(error, DiskFull | StoreClosed | StoreDamaged)
            then(error if is_result else result.unwrap())

        helper.submit(run, done)

    def _driver_job(self, job: Job) -> Callable[[object], None]:
        return lambda result: self._done.append(JobDone(job.kind, result))

    def _sync_here(self, batch: int) -> bool:
        assert self._syncer is not None, "INV-PORT-STARTED"
        if not self._syncer.here(batch):
            return False
        self._syncer.reached()  # The driver learns it now, and must not be told again.
        if self._peers is not None and (acknowledgements := self._driver.release(batch)):
            self._peers.send(acknowledgements)
            self.flush()
        return True

    def _sync_journal(self) -> Any:
        began = self._now_us()
        faultpoint("sync.before")
        self._driver.journal.sync()
        faultpoint("sync.after")
        self._metrics.wal_fsync_us.observe(self._now_us() - began)

    def _expire_questions(self, now_ms: int) -> None:
        waiting: list[tuple[Hidden, int]] = []
        for question, deadline_ms in self._questions:
            if question.over:
                continue
            if now_ms >= deadline_ms:
                question.expire()
            else:
                waiting.append((question, deadline_ms))
        self._questions = waiting

    def _tell_slow_turn(self, io: Io, took_ms: int, now_ms: int) -> None:
        """Log a slow turn once for each request that it answered."""
        for token, _ in io.replies:
            # Requests of the member itself, of whatever class, have no stream and no message.
            if isinstance(token, Call) and not token.over and hasattr(token, "request"):
                path = token.stream.path.decode("ascii", "replace")
                tell = partial(self._slow.applied, took_ms=took_ms, now_ms=now_ms)
                self.boundary.run(token, tell, path, token.request)


def _has_room(call: Call) -> bool:
    """Whether a paused stream may go on."""
    full = call.connection.pending_bytes > CONNECTION_BYTES_HIGH // 2
    return call.over or not (full or call.stream.queued_bytes > STREAM_BYTES_HIGH // 2)


def _stream_of(call: Call) -> object:
    return call.watch_stream if isinstance(call, WatchCall) else call
