"""A machine of tier 1, which runs the shipped member loop in one life after another.

With `sim.tier_1.host` it takes the place of reactor, threads and sockets. Requests enter through
the shipped services, as etcd's messages. When a life ends, its connections are closed first, and
nothing that it had under way reaches the next one.
"""

from collections.abc import Callable, Sequence
from functools import partial
from typing import cast

from attrs import evolve

from core.auth.permissions import Identity
from core.auth.users import ROOT
from core.cluster.conduct import Step
from core.events.effects import Effect, Reply
from core.events.inputs import (
    ChangeReceived,
    CommandReceived,
    CommandsReceived,
    Committed,
    Input,
    QueryReceived,
    WatchClosed,
    WatchCreateReceived,
    WatchOpened,
)
from core.events.watch_types import WatchCreate, WatchStream
from core.model.answers import RangeChunk
from core.model.codec import ProposalId
from core.model.errors import NO_LEADER
from core.model.operations import LeaseKeepAlive
from core.model.tuples import new
from core.node import Node
from net.etcd.calls import Call
from net.etcd.credentials import Credentials, signed
from net.etcd.services import Services
from net.event_loop.disk_space import DiskHooks
from net.event_loop.driver import Driver
from net.event_loop.driver_io import (
    DriverInput,
    Io,
    JobDone,
    LeadershipTo,
    PeerDown,
    PeerMessage,
    PeerUp,
    SnapshotArrived,
    SnapshotGone,
)
from net.event_loop.inbox import Inbox
from net.event_loop.member_loop import MemberLoop
from net.event_loop.store_buffer import Pace
from net.faultpoint import faultpoint
from net.journal import Journal
from net.observe.metrics import Metrics
from net.observe.telemetry import SILENT
from net.peers.greeter import Greeter
from net.peers.hello import SNAPSHOT as SNAPSHOT_CHANNEL, Contact
from net.raft import replicator as raft
from net.store.store import Store
from net.transport.listen import PeerInfo
from server.process.peering import LogRoster
from sim.audit.members import OBSERVED, one_by_one
from sim.audit.offers import Offers
from sim.client_wire.words import raw, request
from sim.consensus.elections import Elections
from sim.consensus.engines import change_asked, engine_of, kind_of, node_config, turn_us_of
from sim.consensus.raft_checker import RaftChecker
from sim.environment.alarm import NEVER_US, Alarm
from sim.environment.network import Network
from sim.environment.platter import Survival
from sim.environment.streams import End
from sim.environment.wires import STREAM
from sim.environment.world import CRASH, INSTALL, ROLE, SNAPSHOT, START, TURN, MemberClock, World
from sim.fault_injection import cluster
from sim.histories.history import WatchSpec
from sim.histories.ops import Admin, Auth, KeepAlive, Unknown
from sim.plans.plan import Options
from sim.tier_1.clients import Asking, Watching
from sim.tier_1.disk import MachineDisk, StagedRows
from sim.tier_1.host import ModelHost, Output
from sim.tier_1.links import Links1, contacts_of
from sim.tier_1.models import DiskError, EndedError, Rows
from sim.tier_1.papers import greeter_of
from sim.tier_1.ports import NoAdministration, Surroundings
from sim.tier_1.words import change_of_users, told

TURN_US = 1_000
"""Time between an input and the turn that processes it, with all inputs that arrived meanwhile.

It corresponds to the duration of a busy member's turn, in which syncs complete and messages arrive.
"""
JOB_US = 2_000
JOB_TIMES_MAX = 50
"""A job of a helper thread takes between `JOB_US` and this many times that."""
IDLE_MS = 900
"""Less than the largest step that the lease clock accepts."""
PARCEL_BYTES_MAX = 64 << 10
"""A snapshot travels as one message of its own size, up to this."""
_CHANNELS = ("", "question", "answer")
_PARCEL, _STAGED = bytes([STREAM.index("snapshot")]), bytes([STREAM.index("taken")])


class Member:
    """A machine with its disk and clock, and the member that runs on it."""

    def __init__(
        self,
        number: int,
        world: World,
        network: Network,
        ledger: Elections,  # Released programs may pass it by this name.
        truth: RaftChecker,
        options: Options,
        surroundings: Surroundings,
    ) -> None:
        self.number = number
        self.id = number + 1
        self.world = world
        self.network = network
        self.elections = ledger
        self.truth = truth
        self.options = options
        self.surroundings = surroundings
        self.chance = world.chance(f"member/{number}")
        self._client_chance = world.chance(f"client-net/{number}")
        self._job_chance = world.chance(f"jobs/{number}")
        self._coin = world.chance(f"inline/{number}") if options.inline_percent else None
        self.disk = MachineDisk()
        self._kind_of = kind_of(options)
        self.clock = MemberClock(world)
        self.clock.boot(self.chance.randrange(1_000_000_000))
        self.clock.set_rate(self.chance.randint(-options.drift_ppm, options.drift_ppm))
        self._turn_us = turn_us_of(options, self.chance, TURN_US)
        self.life = 0
        self.is_up = False
        self.holds = 0
        self.client_holds = 0
        self.turns = 0
        self._metrics = Metrics()
        """Shared by all lives. They are never read in tier 1, and creating them takes a tenth of a
        start."""
        self.driver: Driver
        self.greeter: Greeter
        self._links: Links1 | None = None
        """The connections of a life with a Raft engine. The network links others by itself."""
        self._told_by: Sequence[Contact] = ()
        """The members that told it to join again."""
        self._has_power = True
        self._hung: list[Callable[[], None]] = []
        """The syncs and jobs that wait for a disk that does not answer."""
        self._services: Services
        self._credentials: Credentials
        self._inbox = Inbox()
        self._loop: MemberLoop
        self._alarm = Alarm(world, self._turn)
        self._asked: dict[Asking, None] = {}
        self._streams: dict[WatchStream, Watching] = {}
        self._shown: tuple[int, ...] = ()

    # Life and death.

    def start(self) -> None:
        """Start the member from what its disk contains."""
        if self.is_up:
            return
        self.life += 1
        self.surroundings.entered(-1)
        options, disk = self.options, self.disk
        rows = disk.open()
        self.is_up = self._has_power = True
        state, dead = rows.state()
        origin = self.chance.getrandbits(62) + 1
        config = node_config(options, self.id, origin)
        if options.is_raft:
            disk.papers.begin(self.world.chance(f"directory/{self.number}").getrandbits)
            config = evolve(config, incarnation=disk.papers.number)
        node = Node(state, config)
        self._inbox = Inbox()
        self.driver = Driver(
            node,
            self._engine(),
            cast(Journal, disk.journal),  # It has the methods that the driver uses.
            cast(Store, disk.store),  # It has the methods that the driver uses.
            self._metrics,
            _pace(options),
            hooks=DiskHooks(release_reserve=disk.journal.give_up_reserve),
        )
        output = Output(self)
        self._loop = MemberLoop(self.driver, ModelHost(self, output), self._inbox, output, output)
        if dead:
            self.driver.buffer.erase(dead, scrubbed=state.compact_revision, done=True, now_ms=0)
        if options.is_raft:
            self.greeter = greeter_of(self.id, disk.papers, disk.log, self.driver, self.give)
        self.driver.proposals.verify = True
        self._services = Services(
            self.driver.metrics, NoAdministration(),
            txn_ops_max=128, watch_jitter_ms_max=0, inbox=self._inbox,
        )  # fmt: skip
        self._credentials = Credentials(node, SILENT, has_certificates=True)
        self._observe(node)
        self.driver.apply_committed()
        self._alarm.stop()
        self.world.note(START, self.number, self.life, node.state.applied_index)
        self.surroundings.began(self.number, self.driver)
        if options.is_raft:
            self._links = self._connect()
        else:
            self.network.attach(self.number, self)
        self._wake(0)

    def _connect(self) -> Links1:
        first = contacts_of(range(1, self.options.members + 1))
        if self.id not in first:
            first = contacts_of(self.truth.members)  # The answer to its request to join.
        first |= {each.id: each for each in self._told_by}
        return Links1(
            self.surroundings.wires,
            self.number,
            LogRoster(self.driver, first),
            self.greeter,
            arrivals=_Arrivals(self),
            bits=self.world.chance(f"mesh/{self.number}").getrandbits,
            wake=self.rouse,
            on_directory_change=self._follow_greeter,
        )

    def crash(self, survival: Survival, how: str) -> None:
        """End the current life. Its connections are closed first."""
        if not self.is_up:
            return
        self.is_up = False
        self._has_power = survival == "all"
        if self._links is None:
            self.network.detach(self.number)
        else:
            self._links.end(self.is_off)
        self.elections.fell(self.id)
        self.world.note(CRASH, self.number, how)
        for asking in self._asked:
            asking.settle(Unknown("the connection was lost"))
        for watching in self._streams.values():
            watching.lose("the connection was lost")
        self._asked.clear()
        self._streams.clear()
        self._inbox.inputs.clear()
        self.disk.crash(survival, self.chance)

    def _follow_greeter(self) -> None:
        self._services.refuse_clients(NO_LEADER if self.greeter.refuses_clients else None)
        if self.greeter.refuses_clients:
            self._end_streams(NO_LEADER.text)
        if self.greeter.restart_contacts is not None:
            self._begin_again(self.life, self.greeter.restart_contacts)

    def _begin_again(self, life: int, told_by: Sequence[Contact]) -> None:
        """Delete the data directory, which no longer counts, and join the cluster again."""
        departure = self.greeter.departure
        is_replaced = departure is not None and departure.step is Step.REJOINS
        successor = self.greeter.claim().successor if is_replaced else 0

        def join() -> None:
            if self.life == life and self.is_up:
                self.crash("all", "begins again")
                self.disk.wipe()
                self.disk.papers.number = successor
                self._told_by = told_by
                self.start()

        self.world.after_us(1, join)

    def _engine(self) -> raft.Replicator:
        log = self.disk.log
        return engine_of(
            self.options,
            self.id,
            self.disk.bounds(),
            base=(log.base_index, log.base_term),
            entries=log.entries,
            elections=self.elections,
            truth=self.truth,
            chance=partial(self.world.chance, f"engine/{self.number}"),
            lossy=self.options.datagrams,
            stored=self.disk.journal,
        )

    def _observe(self, node: Node) -> None:
        """Report proposed commands and applied packs to the cluster."""
        step = node.step
        origin, audit = node.config.origin, self.surroundings.audit
        offers = Offers()

        def observed(given: Input) -> Sequence[Effect]:
            effects = step(given)
            if type(given) in OBSERVED:
                report(given, effects)
            elif type(given) is CommandsReceived:
                for each in one_by_one(given, effects):
                    report(*each)
            elif offers.open:
                note_offers(given, effects)
            return effects

        def report(given: Input, effects: Sequence[Effect]) -> None:
            audit.stepped(self.number, node, given, effects)
            if type(given) is Committed:
                self.surroundings.applied(self.number, given, effects, node.state)
            if type(given) is CommandReceived or offers.open:
                note_offers(given, effects)

        def note_offers(given: Input, effects: Sequence[Effect]) -> None:
            for offered, effect in offers.proposed(given, effects):
                asking = cast(Asking, offered.token)
                proposal = ProposalId(origin, effect.sequence)
                self.surroundings.offered(asking.number, asking.op, proposal)

        node.step = observed  # type: ignore[method-assign]  # it looks on, and changes nothing

    def installed(self, rows: Rows) -> None:
        """Record that a snapshot was installed."""
        self.world.note(INSTALL, self.number, rows.index, rows.revision)

    # Turns.

    def give(self, given: DriverInput) -> None:
        """Process an input in the next turn."""
        self._inbox.inputs.append(given)
        self.rouse()

    def rouse(self) -> None:
        """Take a turn once the inputs of `TURN_US` have gathered."""
        due_us = self.world.now_us + self._turn_us
        if due_us < self._alarm.due_us:
            self._alarm.set(due_us)

    def wake(self) -> None:
        """Make the engine take a step without an input."""
        if self.is_up:
            self.give(PeerMessage(self.id, 0, b""))

    def _wake(self, delay_us: int) -> None:
        due_us = self.world.now_us + max(delay_us, 1)
        if due_us < self._alarm.due_us:
            self._alarm.set(due_us)

    def _turn(self) -> None:
        if not self.holds and self.is_up:
            self.turns += 1
            self._do(self._take_turn)

    def _do(self, work: Callable[[], None]) -> None:
        """Run code of the member. A faultpoint in it can end the member."""
        self.surroundings.entered(self.number)
        try:
            work()
        except EndedError:
            assert not self.is_up, "a member was ended but still runs"
        except DiskError as error:
            self.surroundings.failed(self.number, str(error))

    def _take_turn(self) -> None:
        alarm, mono_us, links = self._alarm, self.clock.monotonic_us(), self._links
        if links is not None:
            links.receive(mono_us // 1000)
            alarm.stop()  # This turn takes what has arrived.
        due_ms = self._loop.turn(mono_us // 1000)
        self._note()
        if links is not None:
            if self.driver.engine.is_contradicted:
                links.mesh.contradicted()
            if self.driver.engine.rival:
                links.mesh.end(self.driver.engine.rival, "it leads in a term of another leader")
            links.flush()
            due_ms = min(due_ms, links.due_ms)
        left_us = due_ms * 1000 - mono_us
        if left_us <= 0:
            self._wake(self._turn_us)
        elif (due_us := self.clock.world_after_us(left_us)) < alarm.due_us:
            soonest_us = self.world.now_us + self._turn_us
            alarm.set(due_us if due_us > soonest_us else soonest_us)

    def carry_out(self, io: Io) -> None:
        """Let answers, watch events, ends of streams and messages leave the machine."""
        if io.replies:
            self._answer(io.replies)
        for notice in io.notices:
            watching = self._streams.get(notice.stream)
            if watching is not None:
                watching.see(notice.message)
        for stream, failure in io.ended:
            watching = self._streams.pop(stream, None)
            if watching is not None:
                watching.lose(f"{failure.code}: {failure.text}")
                self.world.mark("stream ended without a leader")
        if io.sends:
            self._send(io.sends)

    def _answer(self, replies: Sequence[Reply]) -> None:
        faultpoint("answer.before")
        asked = self._asked
        for token, answer in replies:
            assert isinstance(token, Asking), "INV-TOKEN"
            whole = answer
            if type(answer) is RangeChunk:
                token.streamed += tuple(answer.versions)
                if not answer.last:
                    continue
                whole = answer._replace(versions=token.streamed)
            if asked.pop(token, token) is None:
                token.settle(told(whole))
        faultpoint("answer.after")

    def _send(self, messages: Sequence[PeerMessage]) -> None:
        number, me, links = self.number, self.id, self._links
        for peer, channel, data in messages:
            faultpoint("send.before")
            if links is not None:
                links.mesh.send(peer, channel, data)
                links.flush()
            else:
                what = _CHANNELS[channel] or self._kind_of(data)
                self.network.leaving(number, peer, what, data)
                message = new(PeerMessage, (me, channel, data))
                self.network.send(number, peer - 1, message, size=len(data), what=what)
            faultpoint("send.after")

    def _note(self) -> None:
        driver = self.driver
        engine, state = driver.engine, driver.node.state
        term, _, leads = engine.role
        led = 1 if leads else 0
        shown = (term, engine.commit_index, state.applied_index, state.revision, led)
        if shown != self._shown:
            if term != (self._shown or (0,))[0]:
                self.world.note(ROLE, self.number, term, led)
            self._shown = shown
            self.world.note(TURN, self.number, *shown)

    # The machine below the loop: `sim.tier_1.host.Machine`.

    def toss(self) -> bool:
        """Toss the coin for an inline sync or for early output."""
        return self._coin is not None and self._coin.random() * 100 < self.options.inline_percent

    def after_sync(self, call: Callable[[], None]) -> None:
        """Run code of the member once the time of a sync has passed."""
        mean_us = cluster.SYNC_US
        delay_us = self.disk.sync_us + mean_us // 2 + int(self.chance.random() * mean_us)
        self._later(delay_us, partial(self._do, call))

    def after_half_a_job(self, call: Callable[[], None]) -> None:
        """Run code of the member once half the time of a job has passed."""
        self._later(self._job_us(), partial(self._do, call))

    def _job_us(self) -> int:
        """Return the duration of one half of a job: mostly short, seldom long."""
        slow_us = (self.disk.sync_us + self.disk.job_us) // 2
        return int(JOB_US / 2 * JOB_TIMES_MAX ** self._job_chance.random()) + slow_us

    def _later(self, delay_us: int, call: Callable[[], None]) -> None:
        """Continue work of the disk after a delay, unless this life has ended by then."""
        life = self.life

        def happen() -> None:
            if self.disk.is_hanging:
                self._hung.append(happen)
            elif life == self.life and self.is_up:
                call()

        self.world.after_us(delay_us, happen)

    def hang(self, *, on: bool) -> None:
        """Let the disk answer nothing, or answer again."""
        self.disk.is_hanging = on
        waiting, self._hung = self._hung, []
        for call in waiting:
            call()

    def cut_log(self) -> None:
        """Make the store durable now, and truncate the log up to it."""
        self._do(self._cut_log)

    def _cut_log(self) -> None:
        self.driver.flush_now(self.driver.node.now_ms)
        self.give(JobDone("checkpoint", self.disk.store.checkpoint()))

    def transfer(self, target: int) -> None:
        """Transfer leadership to another member, if this one leads."""
        if self.is_up:
            self.give(LeadershipTo(0, target))

    # Stopped, and going on.

    def pause(self, *, on: bool) -> None:
        """Stop the process, or continue it."""
        self.holds += 1 if on else -1
        self.elections.paused(self.id, on=bool(self.holds))
        if not self.holds and self.is_up:
            self._wake(0)

    # The network's interface.

    def is_off(self) -> bool:
        """Whether the machine is without power, so that not even its kernel responds."""
        return not self._has_power

    def is_listening(self) -> bool:
        """Whether a process has the peer port open."""
        return self.is_up

    def accept(self, end: End, info: PeerInfo) -> None:
        """Queue another member's connection for the next turn."""
        assert self._links is not None, "only members with a Raft engine dial"
        self._links.accept(end, info)

    def link_up(self, peer: int) -> None:
        """Tell the driver that a connection to a peer is established."""
        self.give(PeerUp(peer + 1))

    def link_down(self, peer: int) -> None:
        """Tell the driver that the connection to a peer broke."""
        self.give(PeerDown(peer + 1))

    def arrived(self, peer: int, data: object) -> None:
        """Process a message, a snapshot, or the acknowledgement of one."""
        if type(data) is PeerMessage:
            self.give(data)
        elif isinstance(data, Rows):
            self._stage(peer, data)
        else:
            assert isinstance(data, bool), "an unknown kind of message"
            self.give(SnapshotGone(peer + 1, data))

    def send_snapshot(self, peer: int, index: int) -> None:
        """Copy the store, and send it to a peer that needs the state at `index`."""
        driver = self.driver
        driver.flush_now(driver.node.now_ms)
        if self.disk.store.applied[0] < index:
            self.give(SnapshotGone(peer, False))
            return
        faultpoint("snapshot.before")
        rows = self.disk.store.snapshot()
        self.world.note(SNAPSHOT, self.number, peer - 1, rows.index)
        self.after_half_a_job(partial(self._copied, peer, rows))

    def _copied(self, peer: int, rows: Rows) -> None:
        """Send a copy of the store, which is as old as the copying took."""
        if self._links is None:
            self.network.send(self.number, peer - 1, rows, size=rows.size_bytes, what="snapshot")
        else:
            parcels = self.surroundings.parcels
            named = _PARCEL + len(parcels).to_bytes(4, "big")
            parcels.append(rows)
            self._post(self._links, peer, named.ljust(min(rows.size_bytes, PARCEL_BYTES_MAX)))
        faultpoint("snapshot.after")

    def _post(self, links: Links1, peer: int, body: bytes) -> None:
        links.mesh.send(peer, SNAPSHOT_CHANNEL, body)
        links.flush()

    def _stage(self, peer: int, rows: Rows) -> None:
        """Write a received snapshot durably, as a generation that nothing refers to yet."""

        def written() -> None:
            generation = self.disk.stage(rows)
            self._later(self._job_us(), partial(arrived, generation))

        def arrived(generation: int) -> None:
            if self._links is None:
                self.network.send(self.number, peer, True, size=16, what="staged")
            else:
                self._post(self._links, peer + 1, _STAGED)
            self.give(SnapshotArrived(peer + 1, StagedRows(self.disk, rows, generation, self)))

        self._later(self._job_us(), written)

    # Clients.

    def client_delay_us(self) -> int:
        """Return a random delay between client and member."""
        mean = self.options.link_ms * 1000
        return mean // 2 + int(self._client_chance.random() * mean)

    def back(self, call: Callable[[], None]) -> None:
        """Call a function for the client after a delay, unless clients are cut off."""
        if not self.client_holds:
            self.world.after_us(self.client_delay_us(), call)

    def ask(self, asking: Asking) -> None:
        """Process a client's request, as the shipped services decode it."""
        if self._services.gate.refusal is not None:
            asking.fail(self._services.gate.refusal)
            return
        asking.life = self.life
        self._asked[asking] = None
        if isinstance(asking.op, KeepAlive):
            query = LeaseKeepAlive(asking.op.lease)
            self.give(self._as_user(asking.user, QueryReceived(asking, query)))
            return
        if isinstance(asking.op, Auth):
            command = change_of_users(asking.op)
            self.give(self._as_user(asking.user, CommandReceived(asking, command, 0)))
            return
        if isinstance(asking.op, Admin) and (change := change_asked(asking.op)) is not None:
            self.give(ChangeReceived(asking, change))
            return
        path, data = request(asking.op)
        services = self._services
        is_checked = self.driver.node.state.auth.enabled
        services.users.credentials = self._credentials if is_checked else None
        services.ask(path, cast(Call, asking), data)
        if services.inputs:
            self.rouse()

    def _as_user(self, user: str, given: DriverInput) -> DriverInput:
        """Return a request with its user while auth is enabled, as the services would."""
        auth = self.driver.node.state.auth
        return signed(given, Identity(user, auth.revision)) if auth.enabled else given

    def forget(self, asking: Asking) -> None:
        """Drop a request whose client no longer waits."""
        self._asked.pop(asking, None)

    @property
    def is_asked(self) -> bool:
        """Whether a client waits for an answer."""
        return bool(self._asked)

    def watch(self, watching: Watching, spec: WatchSpec, *, wants_leader: bool) -> None:
        """Process a client's watch request."""
        if self._services.gate.refusal is not None:
            watching.lose(self._services.gate.refusal.text)
            return
        watching.life = self.life
        self._streams[watching.stream] = watching
        self.give(WatchOpened(watching.stream, 0, wants_leader))
        for each in (spec, *watching.early):
            self.add_watch(watching.stream, each)

    def add_watch(self, stream: WatchStream, spec: WatchSpec) -> None:
        """Process a request for a watch, unless its stream has ended."""
        if stream not in self._streams:
            return
        want = WatchCreate(
            raw(spec.key),
            raw(spec.end),
            spec.rev,
            spec.progress,
            "noput" in spec.filters,
            "nodelete" in spec.filters,
            spec.prev_kv,
            spec.watch_id,
            spec.fragment,
        )
        root = Identity(ROOT, self.driver.node.state.auth.revision)
        self.give(WatchCreateReceived(stream, want, root))

    def block_clients(self, *, on: bool) -> None:
        """Block clients and break their streams, or unblock them."""
        self.client_holds += 1 if on else -1
        if on and self.is_up:
            self._end_streams("the network is cut")

    def _end_streams(self, why: str) -> None:
        for watching in self._streams.values():
            watching.lose(why)
            self.give(WatchClosed(watching.stream))
        self._streams.clear()


def _pace(options: Options) -> Pace:
    return Pace(
        apply_commands=options.apply_commands,
        flush_rows=options.slices or 64,
        erase_rows=options.slices or Pace().erase_rows,
        flush_delay_ms=300,
        checkpoint_bytes=options.snapshot_entries or NEVER_US,
        truncate_bytes=NEVER_US,
        log_bytes=options.log_bytes or Pace().log_bytes,
        idle_ms=IDLE_MS,
    )


class _Arrivals:
    """Passes the events of the mesh to a member, whose methods name peers by number, not by id."""

    def __init__(self, member: Member) -> None:
        self._member = member

    def link_up(self, peer: int) -> None:
        self._member.link_up(peer - 1)

    def link_down(self, peer: int) -> None:
        self._member.link_down(peer - 1)

    def link_timed_out(self, peer: int) -> None:
        self._member.give(PeerDown(peer, has_timed_out=True))

    def arrived(self, peer: int, channel: int, body: bytes) -> None:
        member = self._member
        if channel != SNAPSHOT_CHANNEL:
            member.give(new(PeerMessage, (peer, channel, body)))
        elif body == _STAGED:
            member.arrived(peer - 1, True)
        else:
            parcels, place = member.surroundings.parcels, int.from_bytes(body[1:5], "big")
            rows, parcels[place] = parcels[place], None
            member.arrived(peer - 1, rows)

    def measured(self, peer: int, round_trip_us: int) -> None:
        """Tier 1 has no metrics."""

    def unreached(self, peer: int) -> None:
        """Tier 1 has no metrics."""

    def removed(self, by: int) -> None:
        """A removed member runs on until its machine is turned off, which is the harder case."""
