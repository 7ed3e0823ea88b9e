"""Tier 2: whole shipped members, from bytes to SQLite, in one simulated world under trio.

Each member is a task that runs `server.process.member.run_member`. Computation takes no simulated
time: between two events of the world's heap, all tasks that are ready run. trio's clock shows the
world's time.

    event -> wakes members -> all tasks run until they wait -> next event or deadline

trio runs ready tasks in random order; `sim/tier_2/clock.py` seeds it by a private switch.
"""

from collections.abc import Awaitable, Callable, Collection, Iterator
from contextlib import suppress
from functools import partial
from random import Random
from typing import Final

import apsw
import trio
from attrs import evolve

from core.model.ids import Index
from net import faultpoint
from net.event_loop.store_buffer import Pace
from net.journal import Journal
from net.raft.replicator import Configuration, Entry, LogBounds, Replicator
from net.store.batch import Identity
from net.store.errors import StoreError
from net.store.store import Store
from server.directory.identity import cluster_id
from server.process.platform import GRACE_MS, Running
from sim.audit.durability import Platter
from sim.audit.members import Audit
from sim.client_wire.connections import Inspect, WatchStream, WireEndpoint
from sim.consensus.engines import domain_of, elections_of, engine_of, founders, kind_of
from sim.consensus.raft_checker import RaftChecker
from sim.environment.disk import PowerLost, SimDisk
from sim.environment.machines import Machines
from sim.environment.network import Network
from sim.environment.platter import Survival
from sim.environment.streams import End, StreamSockets, Way, pair
from sim.environment.vfs import deterministic_sqlite
from sim.environment.wires import Wires
from sim.environment.world import Kind, MemberClock, World
from sim.fault_injection.budget import Budget
from sim.histories.history import Logged, Seen, WatchSpec
from sim.histories.ops import Admin, Op, Result
from sim.plans.plan import Options
from sim.tier_2.buggify import Buggify
from sim.tier_2.clock import WorldClock, seed_scheduler
from sim.tier_2.directories import Directories2
from sim.tier_2.disks import Disks
from sim.tier_2.keys import SimKeys
from sim.tier_2.log import CommonLog, contradiction
from sim.tier_2.machine import Machine
from sim.tier_2.moments import Moments
from sim.tier_2.peers import Levers
from sim.tier_2.platform import Traits, collecting_nothing, configured, members_by_number
from sim.tier_2.tables import tables_in_backup, tables_of

CLUSTER_ID: Final = 0xC1
MEMBER_ID: Final = 1
"""The first member's id. Those of the others follow."""
PLATTER: Final = Kind(21, "platter", ("hash",))
SPLITS: Final = 0.02


class Tier2Cluster(Disks, Directories2):
    """The cluster of tier 2, and the clients' connections to it. Members are numbered from 0."""

    def __init__(self, world: World, options: Options) -> None:
        self.world = world
        self.options = options
        self.cluster_id = CLUSTER_ID
        if options.is_raft:
            self.cluster_id = cluster_id(range(MEMBER_ID, MEMBER_ID + options.members))
        self.moments = Moments(world)
        self.faults: list[str] = []
        """Members that ended although no fault gave them a reason."""
        self.points: dict[int, tuple[str, int, Callable[[], None]]] = {}
        """For each member: the faultpoint at which to end it, the passes left, and the function
        that does it."""
        count = options.members + options.spares
        self.provision = Machines(
            world,
            options.members,
            options.spares,
            start=self.start,
            stop=partial(self.crash, survival="all"),
        )
        self.provision.rest_us = options.duration_ms * 1000
        self.truth = RaftChecker(world, self._holds, self.provision.changed)
        self.audit = Audit(self.truth, options)
        self._audited: dict[int, Store] = {}
        self.network = Network(
            world, count, delay_us=options.link_ms * 1000, datagrams=options.datagrams
        )
        self.network.leaving = self.audit.sent
        self.elections = elections_of(
            options, self.network, leader=self.leader, hand_over=self._hand_over, wake=self._nudge
        )
        self.another = self._machine
        self.wires = Wires(self.network, kind_of(options), splits=SPLITS)
        self.holders = self.wires.holders
        self.clones: dict[int, Machine] = {}
        self.machines = [self._machine(number) for number in range(count)]
        self.wires.hosts.update(enumerate(self.machines))
        self.budget = Budget(
            self.truth,
            self.provision,
            options.members,
            self._known,
            are_roles_kept=bool(options.voters),
            is_damaged=self._is_damaged,
        )
        self.endpoint = WireEndpoint(world, self._dial, lambda number: MEMBER_ID + number)
        self.endpoint.inspector = self._audit_backup
        self.log = CommonLog(world, self.endpoint.numbers, apart=self.truth.apart, audit=self.audit)
        self.truth.on_fork = self.log.begin_anew
        self.buggify = Buggify(world, options)
        self.current: Machine | None = None
        """The machine whose code runs."""
        self._nursery: trio.Nursery | None = None
        self._unborn: list[Callable[[], Awaitable[None]]] = []
        self._out = [self._way(f"client>{number}") for number in range(count)]
        self._back = [self._way(f"{number}>client") for number in range(count)]

    @property
    def size(self) -> int:
        """Number of machines, running or not."""
        return len(self.machines)

    @property
    def excused(self) -> Collection[int]:
        """Acknowledged calls that may be lost."""
        return self.log.excused

    # Clients.

    def ask(self, member: int, op: Op, deadline_ms: int, then: Callable[[Result], None]) -> None:
        """Send an operation to a member.

        A removal is redirected to a member with a damaged disk, if there is one.
        """
        if isinstance(op, Admin) and op.what == "member_remove":
            members = self.provision.members()
            damaged = (number for number in members if self._is_damaged(number))
            op = op._replace(target=next(damaged, op.target))
        self.endpoint.ask(self._stand_in(member), op, deadline_ms, then)

    def ask_as(
        self, user: str, member: int, op: Op, deadline_ms: int, then: Callable[[Result], None]
    ) -> None:
        """Send an operation of a user to a member."""
        self.endpoint.ask_as(user, self._stand_in(member), op, deadline_ms, then)

    def watch(self, member: int, spec: WatchSpec, sink: Callable[[Seen], None]) -> WatchStream:
        """Open a watch on a member. A stream that breaks gives "lost"."""
        return self.endpoint.watch(self._stand_in(member), spec, sink)

    def _stand_in(self, member: int) -> int:
        """Return the next member that is not down for good because of a damaged disk.

        Once the faults have ended, clients also avoid one that still gets its data anew.
        """
        wanted = self.provision.turn_to(member)
        others = sorted(self.provision.voters(), key=lambda number: (number - wanted) % self.size)
        is_late = self.world.now_us >= self.provision.rest_us
        for each in (wanted, *others):
            machine = self.machines[each]
            if not (machine.is_lost or (is_late and machine.is_repairing)):
                return each
        return wanted

    # Members.

    def is_up(self, member: int) -> bool:
        """Whether a member runs."""
        return self.machines[member].is_up

    def leader(self) -> int | None:
        """Return the member that believes it leads in the highest term; None if there is none."""
        found: tuple[int, int] | None = None
        for machine in self.machines:
            engine = machine.engine
            if machine.serves and engine is not None and engine.role.is_leader:
                found = max(found or (0, 0), (engine.role.term, machine.number))
        return None if found is None else found[1]

    def start(self, member: int) -> None:
        """Start a member, if its machine belongs to the cluster."""
        if self.provision.may_run(member):
            self.machines[member].start()

    def crash(self, member: int, survival: Survival) -> None:
        """End a member abruptly."""
        self.machines[member].end(survival)

    def stop(self, member: int) -> None:
        """Ask a member to shut down."""
        self.world.mark("stop")
        self.machines[member].stop(GRACE_MS)

    def crash_at(self, member: int, point: str, hits: int, then: Callable[[], None]) -> None:
        """Call `then` when a member passes a point for the `hits`-th time; "" cancels it."""
        self.points.pop(member, None)
        if not point:
            self.disarm(member)
        if point == "disk":
            self.power_loss(member, hits, then)
        elif point:
            self.points[member] = (point, hits, then)

    def pause(self, member: int, *, on: bool) -> None:
        """Stop a process, or continue it."""
        machine = self.machines[member]
        machine.pause(on=on)
        self.elections.paused(member + MEMBER_ID, on=bool(machine.holds))

    def clock_rate(self, member: int, ppm: int) -> None:
        """Make a member's clocks run fast or slow."""
        self.machines[member].clock.set_rate(ppm)

    def clock_step(self, member: int, step_ms: int) -> None:
        """Change a member's wall clock."""
        self.machines[member].clock.step_wall(step_ms * 1000)

    def clock_stall(self, member: int, ms: int) -> None:
        """Suspend a machine, with its monotonic clock."""
        self.machines[member].clock.stall(ms * 1000)
        self.pause(member, on=True)
        self.world.after(ms, partial(self.pause, member, on=False))

    def clients_blocked(self, member: int, *, on: bool) -> None:
        """Block clients from a member, and break its connections."""
        for way in (self._out[member], self._back[member]):
            if on:
                way.hold()
            else:
                way.release()
        ground = self.machines[member].ground
        if on and ground is not None:
            ground.sockets.lose_all("the network is cut")

    def depose(self, ms: int) -> None:
        """Make the leader step down. A Raft leader is cut off from the others for `ms`."""
        self.elections.depose(ms)

    def transfer(self, member: int) -> None:
        """Transfer leadership to a member."""
        self.elections.transfer(member + MEMBER_ID)

    def snapshot(self, member: int) -> None:
        """Make a member take a snapshot and truncate its log."""
        reached = self._reached(member)
        if reached is not None:
            reached.cut_log()

    # For machines.

    def spawn(self, life: Callable[[], Awaitable[None]]) -> None:
        """Run a life in a task of its own."""
        self.moments.woken()
        if self._nursery is None:
            self._unborn.append(life)
        else:
            self._nursery.start_soon(life)

    def woken(self) -> None:
        """A task may be ready: run it before time advances."""
        self.moments.woken()

    def roused(self, sockets: StreamSockets) -> bool:
        """A waiting reactor may continue. Returns whether the cluster takes care of it."""
        return self.moments.roused(sockets)

    def entered(self, machine: Machine) -> None:
        """Note whose code runs, for faultpoints."""
        self.current = machine

    def running(self) -> int:
        """Return the number of the member whose code runs."""
        assert self.current is not None, "a core runs outside of a member"
        return self.current.number

    def passed(self, point: str) -> None:
        """Called at each faultpoint. Ends the member if a fault is planned there."""
        machine = self.current
        assert machine is not None, "a faultpoint was passed outside of a member"
        asked = self.points.get(machine.number)
        if asked is not None and asked[0] == point:
            _, hits, then = asked
            if hits > 1:
                self.points[machine.number] = (point, hits - 1, then)
            else:
                del self.points[machine.number]
                self.world.mark(f"ended at {point}")
                then()
        if self.options.buggify and self.buggify.fires(point, machine):
            self.world.mark(f"buggify {point}")
        if machine.disk.is_dead:
            raise PowerLost

    def began(self, machine: Machine, running: Running) -> None:
        """Check a member that has started, before its first turn."""
        self.world.mark("start")
        self.recognise(machine, running.opened)
        if machine is self.machines[machine.number]:
            driver, platter = running.opened.driver, Platter(machine.has_durably)
            self.audit.began(machine.number, driver, platter, is_damaged=machine.is_damaged)
            self._audited[machine.number] = driver.store
        if self.options.engine == "local":
            self.log.comes_back(machine.number, running.opened.driver.journal.last_index)

    def rested(self, machine: Machine) -> None:
        """Check a store that is a copy: a defragmented one, or another member's snapshot."""
        running, number = machine.running, machine.number
        if running is not None and running.opened.driver.store is not self._audited.get(number):
            self._audit_store(machine)

    def audit_stores(self) -> None:
        """Check the tables of every running member's store."""
        for machine in self.machines:
            self._audit_store(machine)

    def _audit_store(self, machine: Machine) -> None:
        if machine.running is None or machine is not self.machines[machine.number]:
            return
        store = self._audited[machine.number] = machine.running.opened.driver.store
        if machine.serves and not machine.is_damaged and not store.is_closed:
            try:
                tables = tables_of(machine.disk, store)
            except StoreError as error:
                self.faults.append(f"INV-SAME-TABLES: member {machine.number} keeps {error}")
            else:
                self.audit.stored(machine.number, *tables)

    def _audit_backup(self, member: int, op: Op) -> Inspect | None:
        if not isinstance(op, Admin) or op.what != "snapshot":
            return None
        check = self.audit.backup_check(member)
        return lambda responses: check(*tables_in_backup(responses))

    def ended(self, machine: Machine, disk: SimDisk) -> None:
        """Check that a member that ended by itself had a reason, such as a failed disk."""
        self.world.mark("member ended itself")
        is_member = (machine.files_of or machine).number in self.provision.members()
        has_reason = disk.injected or machine.is_damaged or machine.is_mixed
        if machine.is_refused and "no space left" in machine.fatal:
            # An empty data directory has no reserve yet, and cannot be created on a full disk.
            is_new = machine.journal is None and not machine.has_files
            has_reason = has_reason or is_new or machine.traits.keys.lacks_room(self.world, disk)
        if is_member and not has_reason:
            self.faults.append(f"member {machine.number} ended by itself: {machine.fatal}")

    def fell(self, machine: Machine) -> None:
        """Forget the engine of a member that has ended."""
        self.elections.fell(machine.number + MEMBER_ID)

    # The end of a run.

    def broken(self) -> AssertionError | None:
        """Return the first broken invariant, internal error, or member's end without a reason."""
        for machine in self.machines:
            if self.log.broken is None and machine.internal_error:
                self.log.broken = AssertionError(
                    f"INV-NO-INTERNAL-ERROR: member {machine.number}: {machine.internal_error}"
                )
        if self.log.broken is None and self.faults:
            self.log.broken = AssertionError(self.faults[0])
        return self.truth.broken or self.log.broken

    def contradiction(self) -> AssertionError | None:
        """Return the first broken invariant in the states of serving members."""
        lives = {
            each.number: each.running for each in self.machines if each.serves and each.running
        }
        return contradiction((life.opened.driver.node.state for life in lives.values()), lives)

    @property
    def turns(self) -> int:
        """Number of times that members finished their work and waited."""
        return sum(machine.rests for machine in self.machines)

    def logged(self) -> list[Logged]:
        """Return the committed log."""
        return self.log.log

    def settled(self) -> str:
        """Return "" once all members serve, agree and are idle, otherwise what is missing."""
        applied: set[int] = set()
        if lacking := self.budget.lacking():
            return lacking
        for member in self.provision.members():
            machine = self.machines[member]
            if machine.is_lost:
                continue
            if machine.running is None or not machine.serves:
                return f"member {machine.number} does not serve"
            node = machine.running.opened.driver.node
            if node.proposals_waiting:
                return f"member {machine.number} waits for {node.proposals_waiting} proposals"
            applied.add(node.state.applied_index)
        if len(applied) > 1:
            return f"members are at indexes {sorted(applied)}"
        if self.endpoint.open_asks:
            return f"{self.endpoint.open_asks} clients wait for answers"
        return "" if self.leader() is not None else "there is no leader"

    def close(self) -> None:
        """Close the clients' connections. `run` ends the members."""
        self.endpoint.close()

    # Time.

    async def run(self, script: Callable[[], Awaitable[None]]) -> None:
        """Run a script beside the members. When it returns, all members end."""
        async with trio.open_nursery() as nursery:
            self._nursery = nursery
            self.elections.begin()
            for life in self._unborn:
                nursery.start_soon(life)
            self._unborn.clear()
            await script()
            for machine in self.machines:
                machine.end("all", is_last=True)
            await self.moments.settle()
            for machine in self.machines:
                self.world.note(PLATTER, machine.number, machine.disk.digest())
            self.endpoint.close()
            self._nursery = None

    async def advance(self, end_us: int) -> None:
        """Run everything that is due up to this time, and advance the clock to it."""
        await self.moments.advance(end_us)

    # Between members.

    def _known(self) -> Iterator[Configuration]:
        """Yield the newest configuration in the log of each running member."""
        for each in self.provision.members():
            engine = self.machines[each].partner.engine
            if engine is not None:
                yield engine.members

    def _is_damaged(self, member: int) -> bool:
        return self.machines[member].partner.is_damaged

    def _hand_over(self, member: int, member_id: int) -> None:
        reached = self._reached(member)
        if reached is not None:
            reached.transfer(member_id)

    def _nudge(self, member: int) -> None:
        reached = self._reached(member)
        if reached is not None:
            reached.nudge()

    def _reached(self, member: int) -> Levers | None:
        machine = self.machines[member]
        return machine.ground.levers if machine.ground is not None and machine.serves else None

    def _holds(self, member_id: int, entry: Entry) -> bool:
        return self.machines[member_id - MEMBER_ID].partner.has_durably(entry)

    # Construction.

    def _machine(self, number: int) -> Machine:
        world, options = self.world, self.options
        chance = world.chance(f"member/{number}")
        pace = Pace(
            apply_commands=options.apply_commands,
            flush_rows=chance.choice((1, 16, 256)),
            erase_rows=options.slices or Pace().erase_rows,
            flush_delay_ms=chance.choice((0, 50, 500)),
            checkpoint_bytes=chance.choice((0, 16 << 10, 128 << 10)),
            log_bytes=options.log_bytes or Pace().log_bytes,
            truncate_bytes=chance.choice((0, 64 << 10, 512 << 10)),
            idle_ms=chance.choice((50, 500, 500, 500, 500, 500, 500, 500)),
        )
        traits = Traits(
            Identity(self.cluster_id, MEMBER_ID + number),
            pace,
            segment_bytes=options.segment_bytes,
            reserve_bytes=options.segment_bytes,
            keys=SimKeys(options.key_rotation_ms, options.keys_from_ms),
            voters_wanted=options.voters,
            stand_bys_wanted=options.stand_bys,
            failure_domain=domain_of(options, MEMBER_ID + number),
        )
        disk = SimDisk(
            Random(f"{world.seed}/disk/{number}"),
            directories="strict" if options.strict_directories else "ordered",
        )
        clock = MemberClock(world)
        clock.boot(chance.randrange(1_000_000_000))
        clock.set_rate(chance.randint(-options.drift_ppm, options.drift_ppm))
        alone = options.engine == "local"
        return Machine(
            number,
            world,
            traits,
            evolve(configured(options), avoids_leading=number + 1 == options.avoids_leading),
            disk,
            clock,
            self,
            None if alone else self._engine,
            None if alone else self.network,
            founders(options.members) if options.is_raft else (),
            kind_of(options),
            holders=self.holders,
            wires=self.wires if options.is_raft else None,
        )

    def _engine(self, member_id: int, bounds: LogBounds, journal: Journal) -> Replicator:
        first, last = journal.first_index, journal.last_index
        before = Index(first - 1)
        return engine_of(
            self.options,
            member_id,
            bounds,
            base=(before, journal.term_at(before)),
            entries=[Entry(*each) for each in journal.read(first, last)],
            elections=self.elections,
            truth=self.truth,
            chance=partial(self.world.chance, f"engine/{member_id - MEMBER_ID}"),
        )

    def _way(self, name: str) -> Way:
        delay_us = self.options.link_ms * 500
        return Way(self.world, self.world.chance(f"net/{name}"), delay_us, SPLITS)

    def _dial(self, member: int, address: str, user: str) -> End:
        near, far = pair(self._out[member], self._back[member])
        self._out[member].carry(partial(self._arrive, member, far, address, user))
        return near

    def _arrive(self, member: int, end: End, address: str, user: str) -> None:
        machine = self.machines[member]
        ground = machine.ground
        if ground is None or machine.is_off() or not ground.sockets.connect(end, address, user):
            end.refuse(machine.is_off)


def live(world: World, options: Options, script: Callable[[Tier2Cluster], Awaitable[None]]) -> None:
    """Run a cluster under trio until its script returns."""
    deterministic_sqlite(world.chance("sqlite"))
    seed_scheduler(f"{world.seed}/trio")
    cluster = Tier2Cluster(world, options)
    faultpoint.install(cluster.passed)
    foreign = set(apsw.connections())
    with members_by_number(), collecting_nothing(), cluster.log.observed(cluster.running):
        try:
            trio.run(cluster.run, partial(script, cluster), clock=WorldClock(world))
        finally:
            faultpoint.install(None)
            world.forget()
            # Killed members leave copies open, and the collector would take their VFS apart first.
            for connection in set(apsw.connections()) - foreign:
                with suppress(PowerLost, OSError, apsw.Error):
                    connection.close()
