"""Tier 1: the shipped driver and core of all members in one event heap, over models of the rest.

The cluster implements what clients, faults and runs use, and compares what its members apply.
Without trio, SQLite, sockets and HTTP/2 it runs many seeds in a short time; tier 2 covers those
parts.

It checks INV-SAME-INDEX-SAME-HASH at every entry, and the invariants of the state regularly.
"""

from collections.abc import Callable, Iterator, Sequence
from functools import partial

from attrs import define

from core.auth.users import ROOT
from core.events.effects import Effect
from core.events.inputs import Committed
from core.events.watch_types import WatchStream
from core.model.codec import ProposalId
from core.mvcc.state import State
from net import faultpoint
from net.event_loop.driver import Driver
from net.raft.replicator import Configuration, Entry
from sim.audit.durability import Platter
from sim.audit.members import Audit
from sim.audit.states import require_consistent
from sim.consensus.engines import elections_of, kind_of
from sim.consensus.raft_checker import RaftChecker
from sim.environment.machines import Machines
from sim.environment.network import Network
from sim.environment.platter import Survival
from sim.environment.wires import Wires
from sim.environment.world import APPLY, World
from sim.fault_injection.budget import Budget
from sim.histories.history import Logged, Seen, WatchSpec
from sim.histories.logbook import parted, written
from sim.histories.ops import NO_CONNECTION, Admin, AdminDone, Failed, Op, Result, Unknown
from sim.plans.plan import Options
from sim.tier_1.clients import Asking, Watching
from sim.tier_1.directories import Directories1
from sim.tier_1.member import Member
from sim.tier_1.models import EndedError, Rows

SHORT_TTL_S = 10
"""A lease with at most this TTL must expire before the run ends, because clients have stopped
renewing."""
ADMINISTERED = ("status", "members", "move_leader", "snapshot", "defragment")
"""Requests that this module answers. In tier 2 the shipped services do."""
CHECK_ENTRIES = 64
"""The state's invariants are checked after this number of entries."""


@define
class _Armed:
    """A faultpoint at which a member will be ended."""

    point: str
    hits: int
    then: Callable[[], None]


class Tier1Cluster(Directories1):
    """The cluster of tier 1. Members are numbered from 0."""

    def __init__(self, world: World, options: Options) -> None:
        self.world = world
        self.options = options
        count = options.members + options.spares
        self.network = Network(
            world, count, delay_us=options.link_ms * 1000, datagrams=options.datagrams
        )
        self.elections = elections_of(
            options,
            self.network,
            leader=self.leader,
            hand_over=lambda number, member_id: self.members[number].transfer(member_id),
            wake=lambda number: self.members[number].wake(),
        )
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
        self.network.leaving = self.audit.sent
        self.wires = Wires(self.network, kind_of(options))
        self.parcels: list[Rows | None] = []
        self.another = self._machine
        self.clones: dict[int, Member] = {}
        self.members = [self._machine(number) for number in range(count)]
        self.wires.hosts.update(enumerate(self.members))
        self.budget = Budget(
            self.truth,
            self.provision,
            options.members,
            self._known,
            are_roles_kept=bool(options.voters),
        )
        self.log: list[Logged] = []
        self.hashes: list[int] = []
        """The hash of the state after each index, from 1."""
        self.excused: set[int] = set()
        self.truth.on_fork = self._fork
        self._calls: dict[ProposalId, tuple[int, Op]] = {}
        self._asked = 0
        self._armed: dict[int, _Armed] = {}
        self._current = -1
        self._wants = world.chance("wants-leader")
        faultpoint.install(None)
        self.elections.begin()
        if options.is_raft:
            for machine in self.members[: options.members]:
                self.found(machine)

    def _machine(self, number: int) -> Member:
        return Member(
            number, self.world, self.network, self.elections, self.truth, self.options, self
        )

    def _known(self) -> Iterator[Configuration]:
        """Yield the newest configuration in the log of each running member."""
        return (machine.driver.engine.members for machine in self.members if machine.is_up)

    # Clients.

    def ask(self, member: int, op: Op, deadline_ms: int, then: Callable[[Result], None]) -> None:
        """Send an operation to a member.

        Calls `then` exactly once, later, at the latest at the deadline.
        """
        self.ask_as(ROOT, member, op, deadline_ms, then)

    def ask_as(
        self, user: str, member: int, op: Op, deadline_ms: int, then: Callable[[Result], None]
    ) -> None:
        """Do the same, as this user."""
        machine = self.members[self.provision.turn_to(member)]
        if isinstance(op, Admin) and op.what == "disarm":
            op = op._replace(target=self.members[op.target % self.size].id)
        asking = Asking(machine, 0, op, self._asked, then, user)
        self._asked += 1
        world = self.world
        world.after(deadline_ms, partial(self._late, machine, asking))
        if not machine.client_holds:
            world.after_us(machine.client_delay_us(), partial(self._arrive, machine, asking))

    def _arrive(self, machine: Member, asking: Asking) -> None:
        if machine.client_holds:
            return
        if not machine.is_up:
            asking.settle(Failed(NO_CONNECTION))
        elif isinstance(asking.op, Admin) and asking.op.what in ADMINISTERED:
            self._administer(machine, asking, asking.op)
        else:
            machine.ask(asking)

    def _late(self, machine: Member, asking: Asking) -> None:
        machine.forget(asking)
        if asking.then is not None:
            asking.end(Unknown("deadline"))

    def _administer(self, machine: Member, asking: Asking, op: Admin) -> None:
        rev = machine.driver.node.state.revision
        if op.what == "status":
            role = machine.driver.engine.role
            facts = (
                ("leader", role.leader),
                ("term", role.term),
                ("applied", machine.driver.node.state.applied_index),
                ("size_bytes", machine.disk.store.durable.size_bytes),
            )
            asking.settle(AdminDone(rev, facts))
        elif op.what == "members":
            asking.settle(AdminDone(rev, (("members", self.size),)))
        elif op.what == "move_leader":
            self.transfer(op.target % self.size)
            asking.settle(AdminDone(rev))
        elif op.what == "snapshot":
            asking.settle(AdminDone(0, (("size_bytes", machine.disk.store.durable.size_bytes),)))
        else:
            asking.settle(AdminDone(0))

    def watch(self, member: int, spec: WatchSpec, sink: Callable[[Seen], None]) -> Watching:
        """Open a watch on a member. A stream that breaks gives "lost"."""
        machine = self.members[self.provision.turn_to(member)]
        watching = Watching(machine, 0, sink, WatchStream())
        wants_leader = self._wants.random() < 0.5
        self.world.after_us(
            machine.client_delay_us(), partial(self._open, machine, watching, spec, wants_leader)
        )
        return watching

    def _open(
        self, machine: Member, watching: Watching, spec: WatchSpec, wants_leader: bool
    ) -> None:
        if watching.sink is None:
            return
        if not machine.is_up or machine.client_holds:
            watching.lose(NO_CONNECTION)
        else:
            machine.watch(watching, spec, wants_leader=wants_leader)

    # Members, for faults.

    @property
    def size(self) -> int:
        """Number of machines, running or not."""
        return len(self.members)

    def is_up(self, member: int) -> bool:
        """Whether a member runs."""
        return self.members[member].is_up

    def leader(self) -> int | None:
        """Return the member that believes it leads in the highest term; None if there is none."""
        found: tuple[int, int] | None = None
        for machine in self.members:
            if machine.is_up and machine.driver.engine.role.is_leader:
                found = max(found or (0, 0), (machine.driver.engine.role.term, machine.number))
        return None if found is None else found[1]

    def start(self, member: int) -> None:
        """Start a member, if its machine belongs to the cluster."""
        machine = self.members[member]
        if not self.provision.may_run(member):
            return
        last_index = machine.disk.log.last_index
        if self.options.engine == "local" and last_index < len(self.hashes):
            # A single member restarts: it must still have everything that it applied.
            raise AssertionError(
                f"INV-REPLY-AFTER-PERSIST: member {member} applied index {len(self.hashes)} and "
                f"comes back with a log up to {last_index}"
            )
        if not machine.is_up:
            _take_apart(machine)
        machine.start()

    def crash(self, member: int, survival: Survival) -> None:
        """End a member abruptly."""
        machine = self.members[member]
        machine.crash(survival, f"crash-{survival}")
        if self._current == member:
            self._current = -1

    def stop(self, member: int) -> None:
        """End a member. Tier 1 has no orderly shutdown."""
        self.crash(member, "all")

    def crash_at(self, member: int, point: str, hits: int, then: Callable[[], None]) -> None:
        """Call `then` when a member passes a point for the `hits`-th time; "" cancels it."""
        self._armed.pop(member, None)
        if point:
            self._armed[member] = _Armed(point, max(1, hits), then)
        faultpoint.install(self._passed if self._armed else None)

    def _passed(self, point: str) -> None:
        armed = self._armed.get(self._current)
        if armed is None or (armed.point != point and armed.point != "disk"):
            return
        if armed.point == "disk" and not point.startswith(("persist", "store", "sync")):
            return
        armed.hits -= 1
        if armed.hits > 0:
            return
        self.crash_at(self._current, "", 0, armed.then)
        self.world.mark(f"ended at {point}")
        armed.then()
        raise EndedError

    def pause(self, member: int, *, on: bool) -> None:
        """Stop a process, or continue it."""
        self.members[member].pause(on=on)

    def clock_rate(self, member: int, ppm: int) -> None:
        """Make a member's clocks run fast or slow."""
        machine = self.members[member]
        machine.clock.set_rate(ppm)
        machine.wake()

    def clock_step(self, member: int, step_ms: int) -> None:
        """Change a member's wall clock."""
        self.members[member].clock.step_wall(step_ms * 1000)

    def clock_stall(self, member: int, ms: int) -> None:
        """Suspend a machine, with its monotonic clock."""
        machine = self.members[member]
        machine.clock.stall(ms * 1000)
        machine.pause(on=True)
        self.world.after(ms, partial(machine.pause, on=False))

    def disk_slow(self, member: int, operation_ms: int) -> bool:
        """Make each sync take longer."""
        self.members[member].disk.sync_us = operation_ms * 1000
        return True

    def disk_hang(self, member: int, *, hanging: bool) -> None:
        """Let no sync and no job end, or let them go on."""
        self.members[member].hang(on=hanging)

    def jobs_slow(self, member: int, operation_ms: int) -> None:
        """Make each job take longer."""
        self.members[member].disk.job_us = operation_ms * 1000

    def disk_fail(self, member: int, what: str) -> bool:
        """Make the next write or sync fail. Reads cannot fail in tier 1."""
        if what == "read":
            return False
        self.members[member].disk.next_error = what
        return True

    def disk_fail_at_start(self, member: int, operation: int) -> bool:
        """Not supported: tier 1 has no files."""
        return False

    def power_loss_naming(self, member: int, operation: str, then: Callable[[], None]) -> bool:
        """Not supported: tier 1 has no directories."""
        return False

    def disk_full(self, member: int, *, full: bool) -> bool:
        """Fill a member's disk, or free it again."""
        machine = self.members[member]
        machine.disk.fill(full=full)
        if machine.is_up and not full:
            machine.driver.space.freed()
        return True

    def disk_lie(self, member: int, *, lying: bool) -> bool:
        """Make syncs report success without doing anything."""
        self.members[member].disk.is_lying = lying
        return True

    def damage(self, member: int, what: str, file: str, *, at_permille: int, bit: int) -> bool:
        """Not supported: tier 1 has no files."""
        return False

    def power_loss(self, member: int, operations: int, then: Callable[[], None]) -> bool:
        """Call `then` at the `operations`-th disk operation from now."""
        self.crash_at(member, "disk", operations, then)
        return True

    def depose(self, ms: int) -> None:
        """Make the leader step down. A Raft leader is cut off from the others for `ms`."""
        self.elections.depose(ms)

    def transfer(self, member: int) -> None:
        """Transfer leadership to a member."""
        self.elections.transfer(member + 1)

    def snapshot(self, member: int) -> None:
        """Make a member take a snapshot and truncate its log."""
        machine = self.members[member]
        if machine.is_up:
            machine.cut_log()

    def clients_blocked(self, member: int, *, on: bool) -> None:
        """Block clients from a member, and break its streams."""
        self.members[member].block_clients(on=on)

    # The end of a run.

    def audit_stores(self) -> None:
        """Check the tables of every running member's store."""
        for machine in self.members:
            if machine.is_up:
                self._audit_store(machine)

    def _audit_store(self, machine: Member) -> None:
        rows = machine.disk.store.snapshot()
        self.audit.stored(machine.number, rows.facts(), rows.ordered())

    def logged(self) -> list[Logged]:
        """Return the committed log."""
        return self.log

    def settled(self) -> str:
        """Return "" once all members run, agree and are idle, otherwise what is missing."""
        applied: set[int] = set()
        if lacking := self.budget.lacking():
            return lacking
        for member in self.provision.members():
            machine = self.members[member]
            if not machine.is_up:
                return f"member {machine.number} is down"
            node = machine.driver.node
            if node.proposals_waiting:
                return f"member {machine.number} waits for {node.proposals_waiting} proposals"
            applied.add(node.state.applied_index)
            if machine.is_asked:
                return f"member {machine.number} has unanswered requests"
            if any(lease.ttl_s <= SHORT_TTL_S for lease in node.state.leases.values()):
                return f"member {machine.number} has a lease that should have expired"
        if len(applied) > 1:
            return f"members are at indexes {sorted(applied)}"
        return "" if self.leader() is not None else "there is no leader"

    def close(self) -> None:
        """End all members, and check their states."""
        faultpoint.install(None)
        for machine in self.members:
            if machine.is_up:
                require_consistent(machine.number, machine.driver.node.state)
            machine.crash("all", "end")

    def forget(self) -> None:
        """Break the references between all objects, so that they are freed at once."""
        for machine in self.members:
            _take_apart(machine)
            vars(machine).clear()
        vars(self).clear()

    # Notifications of members.

    def entered(self, number: int) -> None:
        """Note whose code runs, for faultpoints."""
        self._current = number

    def began(self, number: int, driver: Driver) -> None:
        """Check a member that has started, unless it is a clone."""
        machine = self.members[number]
        if machine.driver is driver:
            platter = Platter(partial(self._holds, machine.id), machine.disk.ballot)
            self.audit.began(number, driver, platter, is_damaged=False)
            self._audit_store(machine)

    def failed(self, number: int, why: str) -> None:
        """End a member whose disk failed."""
        self.members[number].disk.next_error = ""
        self.members[number].crash("subset", why)

    def offered(self, call: int, op: Op, proposal: ProposalId) -> None:
        """Record which client's operation a proposal belongs to."""
        self._calls[proposal] = (call, op)

    def applied(
        self, number: int, given: Committed, effects: Sequence[Effect], state: State
    ) -> None:
        """Compare the state's hash with that of other members at this index.

        Record the commands.
        """
        index = given.log_index
        found = state.state_hash()
        if index > len(self.hashes):
            assert index == len(self.hashes) + 1, "INV-APPLY-ONCE"
            self.hashes.append(found)
            self.world.note(APPLY, number, index, given.term, found)
            self._write_down(given, effects)
        elif self.hashes[index - 1] != found:
            raise AssertionError(
                f"INV-SAME-INDEX-SAME-HASH: member {number} differs at index {index}"
            )
        if index % CHECK_ENTRIES == 0:
            require_consistent(number, state)

    def _fork(self, index: int) -> None:
        del self.hashes[index:]
        self.log, gone = parted(self.log, index)
        self.excused |= gone

    def _write_down(self, given: Committed, effects: Sequence[Effect]) -> None:
        rev = self.log[-1].rev if self.log else 1
        now_us = self.world.now_us
        self.log += written(given, effects, rev=rev, calls=self._calls, time_us=now_us)

    def _holds(self, member_id: int, entry: Entry) -> bool:
        """Whether a member's disk has an entry durably."""
        return self.members[member_id - 1].disk.holds(entry.index, entry.term)


def _take_apart(machine: Member) -> None:
    """Break the references within the last life, so that it can be freed.

    There is nothing left to break if the next life refused to start.
    """
    if hasattr(machine, "driver") and vars(machine.driver):
        vars(machine.driver.node).clear()
        vars(machine.driver).clear()
