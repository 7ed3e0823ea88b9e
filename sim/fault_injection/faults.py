"""Performs the fault items of a plan. Each fault begins at its time and ends by itself.

`sim.plans.fault_kinds` describes the faults; here they become calls of
`sim.fault_injection.cluster`, the same for both tiers. Every active fault has a function that
undoes it, and all are undone at the end of the run. `sim.workloads.clients` performs the faults of
clients.
"""

from collections.abc import Callable, Sequence
from functools import partial

from sim.environment.network import Noise
from sim.environment.platter import Survival
from sim.environment.world import FAULT, WORLD
from sim.fault_injection.arguments import Arguments
from sim.fault_injection.cluster import Cluster
from sim.fault_injection.lasting import Lasting
from sim.fault_injection.operator import Operator
from sim.histories.history import Fault
from sim.plans.fault_kinds import (
    FAULT_KIND_BY_NAME,
    LINK_FAULTS,
    OPERATOR,
    OPERATOR_LATER,
    SCENARIO,
)
from sim.plans.plan import Item

Undo = Callable[[], object]

START_MS = 100
"""Minimum delay until a member restarts that ended because its disk failed."""


class Faults:
    """All faults of one run, except those of clients."""

    def __init__(self, cluster: Cluster, record: list[Fault]) -> None:
        self.counts: dict[str, int] = {}
        """Number of items that had an effect, by name."""
        self.idle: dict[str, int] = {}
        """Number of items without an effect, by name: the tier lacks the fault, or the member was
        down."""
        self.hanging: list[int] = []
        """The members whose disks do not answer, once for each such fault."""
        self._cluster = cluster
        self._record = record
        self._force: dict[int, Undo] = {}
        self._number = 0
        self._is_over = False
        self._end_us = 0

    def start(self, items: Sequence[Item], end_ms: int) -> None:
        """Schedule all faults by the world. They end at `end_ms`."""
        self._end_us = end_ms * 1000
        for item in items:
            if item.who == "fault" and FAULT_KIND_BY_NAME[item.do].by == "world":
                self._cluster.world.at(item.time_ms * 1000, partial(self._begin, item))

    def end(self) -> None:
        """Undo all active faults, and begin no new ones."""
        self._is_over = True
        for undo in list(self._force.values()):
            undo()
        cluster = self._cluster
        for member in range(cluster.size):
            cluster.crash_at(member, "", 0, _nothing)
            cluster.clock_rate(member, 0)
            cluster.disk_slow(member, 0)
            cluster.disk_full(member, full=False)
            cluster.disk_fail(member, "")
            self.start_again(member)

    def _begin(self, item: Item) -> None:
        if self._is_over:
            return
        act = _Act(self, self._cluster, item)
        done = act.perform()
        counts = self.counts if done else self.idle
        counts[item.do] = counts.get(item.do, 0) + 1
        if done and item.do not in OPERATOR_LATER:
            self._cluster.world.mark(f"fault {item.do}")

    def note(self, what: str, members: Sequence[int], on: bool, detail: str = "") -> None:
        """Record in the history and the trace that a fault begins or ends."""
        world = self._cluster.world
        if on and what in OPERATOR_LATER:
            world.mark(f"fault {what}")
        self._record.append(Fault(world.now_us, what, tuple(members), on, detail))
        named = ",".join(map(str, members))
        world.note(FAULT, WORLD, what, "on" if on else "off", named, detail)

    def hold(self, what: str, members: Sequence[int], ms: int, undo: Undo) -> None:
        """Record a fault that has begun, and undo it after `ms`."""
        self._number += 1
        number = self._number
        self.note(what, members, True)

        def end() -> None:
            if self._force.pop(number, None) is not None:
                undo()
                self.note(what, members, False)

        self._force[number] = end
        self._cluster.world.after(ms, end)

    def down(self, what: str, member: int, ms: int, survival: Survival) -> bool:
        """End a member abruptly, and restart it after `ms`."""
        if not self._cluster.is_up(member):
            return False
        self._cluster.crash(member, survival)
        self.hold(what, [member], ms, partial(self.start_again, member))
        return True

    def stop(self, what: str, member: int, ms: int) -> None:
        """Shut a member down, and restart it after `ms`, or once it has ended."""
        if self._cluster.is_up(member):
            self._cluster.audit.keeping.stopping.add(member + 1)
            self._cluster.stop(member)
            self.hold(what, [member], ms, partial(self._cluster.start, member))

    def start_again(self, member: int) -> None:
        """Start a member if it is down."""
        if not self._cluster.is_up(member):
            self._cluster.start(member)

    @property
    def is_over(self) -> bool:
        """Whether all faults have ended."""
        return self._is_over

    @property
    def left_ms(self) -> int:
        """Time until all faults must end.

        A stalled clock cannot be undone, so its stall is limited to this.
        """
        return max(0, self._end_us - self._cluster.world.now_us) // 1000


class _Act:
    """Performs one item."""

    def __init__(self, faults: Faults, cluster: Cluster, item: Item) -> None:
        self._faults = faults
        self._cluster = cluster
        self._item = item
        self._what = item.do
        self._given = Arguments(cluster, item)
        self._size = cluster.size

    def perform(self) -> bool:
        """Perform the item. Returns whether it had an effect."""
        what = self._what
        kind = FAULT_KIND_BY_NAME[what]
        if kind.group == OPERATOR:
            return Operator(self._faults, self._cluster, self._item).perform()
        if kind.group == SCENARIO or kind in LINK_FAULTS:
            return Lasting(self._faults, self._cluster, self._item).perform()
        match what:
            case "clog" | "half_open" | "delay" | "slow_link" | "noise" | "one_way" | "reset":
                return self._link()
            case "isolate" | "isolate_leader" | "halves" | "bridge" | "ring":
                return self._partition()
            case "client_side":
                return self._client_side()
            case "swizzle":
                return self._swizzle()
            case "clock_rate" | "clock_step" | "clock_stall":
                return self._clock()
            case (
                "crash"
                | "outage"
                | "crash_at"
                | "pause"
                | "crash_loop"
                | "crash_all"
                | "power_loss"
            ):
                return self._process()
            case "eio_at_start" | "power_loss_naming":
                return self._whole_disk()
            case "eio" | "enospc" | "slow_disk" | "lying_sync" | "bit_rot" | "truncate":
                return self._disk()
            case "transfer" | "depose" | "snapshot" | "restart":
                return self._operation()
            case "rolling_restart":
                return self._rolling_restart()
            case "new_leaders":
                self._cluster.truth.when_elected[:] = [self._hinder] * self._given.number("times")
                return True
            case other:
                raise AssertionError(f"unknown fault {other}")

    # Links.

    def _link(self) -> bool:
        source, target = self._given.member("from"), self._given.member("to")
        network, what = self._cluster.network, self._what
        if source == target:
            return False
        if what == "reset":
            self._faults.note(what, [source, target], True)
            network.reset(source, target)
            self._faults.note(what, [source, target], False)
            return True
        grip: Callable[[bool], None]
        match what:
            case "clog" | "one_way":
                grip = lambda on: network.hold(source, target, on=on)  # noqa: E731
            case "half_open":
                grip = lambda on: network.lose(source, target, on=on)  # noqa: E731
            case "delay":
                mean_us = self._given.number("mean_ms") * 1000
                grip = lambda on: network.delay(source, target, mean_us, on=on)  # noqa: E731
            case "slow_link":
                rate = self._given.number("bytes_per_s")
                grip = lambda on: network.rate(source, target, rate, on=on)  # noqa: E731
            case _:
                if not network.datagrams:
                    return False
                noise = Noise(*(self._given.number(f"{each}_percent") for each in Noise._fields))
                grip = lambda on: network.noise(source, target, noise, on=on)  # noqa: E731
        grip(True)
        self._faults.hold(what, [source, target], self._given.number("ms"), partial(grip, False))
        return True

    # Partitions.

    def _partition(self) -> bool:
        size = self._size
        all_members = range(size)
        cut: list[tuple[int, int]] = []
        named: list[int] = []
        match self._what:
            case "isolate" | "isolate_leader":
                one = (
                    self._given.member() if self._what == "isolate" else self._cluster.leader() or 0
                )
                named = [one]
                cut = [(one, other) for other in all_members if other != one]
            case "halves":
                named = self._given.members("side")
                cut = [(a, b) for a in named for b in all_members if b not in named]
            case "bridge":
                bridge = self._given.member()
                named = [each for each in self._given.members("side") if each != bridge]
                cut = [(a, b) for a in named for b in all_members if b not in (*named, bridge)]
            case _:
                cut = [
                    (a, b)
                    for a in all_members
                    for b in all_members
                    if a < b and (b - a) % size not in (1, size - 1)
                ]
        if not cut:
            return False
        self._cut(cut, on=True)
        ms = self._given.number("ms")
        self._faults.hold(self._what, named, ms, partial(self._cut, cut, on=False))
        return True

    def _cut(self, pairs: Sequence[tuple[int, int]], *, on: bool) -> None:
        for a, b in pairs:
            self._cluster.network.hold(a, b, on=on)
            self._cluster.network.hold(b, a, on=on)

    def _client_side(self) -> bool:
        member = self._given.member()
        self._cluster.clients_blocked(member, on=True)
        undo = partial(self._cluster.clients_blocked, member, on=False)
        self._faults.hold(self._what, [member], self._given.number("ms"), undo)
        return True

    def _swizzle(self) -> bool:
        """Cut members off one by one, then heal them in another order."""
        order, heal = self._given.members("clog"), self._given.members("heal")
        step_ms = self._given.number("step_ms")
        heal += [member for member in order if member not in heal]
        heal = [member for member in heal if member in order]
        begun = len(order) * step_ms
        for place, member in enumerate(order):
            cut = [(member, other) for other in range(self._size) if other != member]
            ms = begun - place * step_ms + (heal.index(member) + 1) * step_ms
            self._cluster.world.after(place * step_ms, partial(self._swizzle_one, member, cut, ms))
        return bool(order) and self._size > 1

    def _swizzle_one(self, member: int, cut: list[tuple[int, int]], ms: int) -> None:
        if not self._faults.is_over:
            self._cut(cut, on=True)
            self._faults.hold(self._what, [member], ms, partial(self._cut, cut, on=False))

    # Clocks.

    def _clock(self) -> bool:
        member, cluster = self._given.member(), self._cluster
        match self._what:
            case "clock_rate":
                cluster.clock_rate(member, self._given.number("ppm"))
                undo = partial(cluster.clock_rate, member, 0)
                self._faults.hold(self._what, [member], self._given.number("ms"), undo)
            case "clock_step":
                self._faults.note(self._what, [member], True)
                cluster.clock_step(member, self._given.number("step_ms"))
            case _:
                ms = min(self._given.number("ms"), self._faults.left_ms)
                cluster.clock_stall(member, ms)
                self._faults.hold(self._what, [member], ms, _nothing)
        return True

    # Processes.

    def _process(self) -> bool:
        what, cluster, faults = self._what, self._cluster, self._faults
        if what == "crash_all":
            return self._crash_all()
        member = self._given.member()
        if not cluster.is_up(member):
            return False
        match what:
            case "pause":
                cluster.pause(member, on=True)
                undo = partial(cluster.pause, member, on=False)
                faults.hold(what, [member], self._given.number("ms"), undo)
                return True
            case "crash" | "outage":
                return faults.down(
                    what, member, self._given.number("down_ms"), self._given.survival
                )
            case "crash_loop":
                self._crash_again(member, self._given.number("times"))
                return True
            case "crash_at":
                hits, point = self._given.number("hits"), self._given.word("point")
                cluster.crash_at(member, point, hits, partial(self._fall, member))
                faults.hold(
                    "armed", [member], self._given.number("ms"), partial(self._disarm, member)
                )
                return True
            case _:
                fall = partial(self._fall, member)
                return cluster.power_loss(member, self._given.number("operations"), fall)

    def _disarm(self, member: int) -> None:
        self._cluster.crash_at(member, "", 0, _nothing)

    def _fall(self, member: int) -> None:
        self._faults.down(self._what, member, self._given.number("down_ms"), self._given.survival)

    def _crash_again(self, member: int, times: int) -> None:
        if times <= 0 or self._faults.is_over:
            return
        down_ms = self._given.number("down_ms")
        self._faults.down(self._what, member, down_ms, self._given.survival)
        again = partial(self._crash_again, member, times - 1)
        self._cluster.world.after(down_ms + self._given.number("up_ms"), again)

    def _hinder(self, leader: int) -> None:
        """Hinder a member in the step of its election, before it writes or sends an entry."""
        cluster, given = self._cluster, self._given
        if self._faults.is_over:
            return
        others = [each for each in cluster.provision.voters() if each != leader]
        others.sort(key=lambda each: (not cluster.is_up(each), (each - leader) % self._size))
        cut = [(leader, other) for other in others[given.number("reached") :]]
        self._cut(cut, on=True)
        cluster.disk_slow(leader, given.number("operation_ms"))

        def end() -> None:
            if not self._faults.is_over:
                self._fall(leader)
            cluster.disk_slow(leader, 0)
            self._cut(cut, on=False)

        self._faults.hold("hindered", [leader], given.number("up_ms"), end)

    def _crash_all(self) -> bool:
        down_ms, apart_ms = self._given.number("down_ms"), self._given.number("apart_ms")
        return any(
            [
                self._faults.down(
                    self._what, member, down_ms + member * apart_ms, self._given.survival
                )
                for member in range(self._size)
            ]
        )

    def _rolling_restart(self) -> bool:
        """Stop and start one member after another, as for an upgrade."""
        down_ms, apart_ms = self._given.number("down_ms"), self._given.number("apart_ms")
        for place in range(self._size):
            again = partial(self._restart, place, down_ms)
            self._cluster.world.after(place * (down_ms + apart_ms), again)
        return True

    def _restart(self, member: int, down_ms: int) -> None:
        if not self._faults.is_over:
            self._faults.stop(self._what, member, down_ms)

    # Disks.

    def _disk(self) -> bool:
        what, cluster, faults = self._what, self._cluster, self._faults
        member = self._given.member()
        match what:
            case "slow_disk":
                done = cluster.disk_slow(member, self._given.number("operation_ms"))
                undo: Undo = partial(cluster.disk_slow, member, 0)
            case "enospc":
                done = cluster.disk_full(member, full=True)
                undo = partial(cluster.disk_full, member, full=False)
            case "lying_sync":
                done = cluster.disk_lie(member, lying=True)
                undo = partial(cluster.disk_lie, member, lying=False)
            case "eio":
                return self._eio(member)
            case _:
                return self._damage(member)
        if done:
            faults.hold(what, [member], self._given.number("ms"), undo)
        return done

    def _eio(self, member: int) -> bool:
        """Make a disk operation fail. The member ends itself, and is restarted later."""
        cluster, faults = self._cluster, self._faults
        if not cluster.is_up(member) or not cluster.disk_fail(member, self._given.word("what")):
            return False

        def again() -> None:
            cluster.disk_fail(member, "")
            if not cluster.is_up(member):
                cluster.start(member)

        faults.hold(self._what, [member], self._given.number("down_ms") + START_MS, again)
        return True

    def _whole_disk(self) -> bool:
        """Perform a fault that needs files: an I/O error at start, or a power loss in a rename."""
        what, cluster, faults, member = (
            self._what,
            self._cluster,
            self._faults,
            self._given.member(),
        )
        if not cluster.is_up(member):
            return False
        if what == "power_loss_naming":
            fall = partial(self._fall, member)
            done = cluster.power_loss_naming(member, self._given.word("operation"), fall)
            undo = partial(cluster.power_loss_naming, member, "", _nothing)
            faults.hold("armed", [member], self._given.number("ms"), undo)
            return done
        cluster.crash(member, "all")
        done = cluster.disk_fail_at_start(member, self._given.number("operation"))
        cluster.start(member)

        def again() -> None:
            cluster.disk_fail(member, "")
            faults.start_again(member)

        faults.hold(what, [member], self._given.number("down_ms") + START_MS, again)
        return done

    def _damage(self, member: int) -> bool:
        cluster, faults = self._cluster, self._faults
        if not cluster.is_up(member):
            return False
        cluster.crash(member, "all")
        bit = self._given.number("bit") if self._what == "bit_rot" else 0
        at_permille = self._given.number("at_permille")
        done = cluster.damage(
            member, self._what, self._given.word("file"), at_permille=at_permille, bit=bit
        )
        down_ms = self._given.number("down_ms")
        faults.hold(self._what, [member], down_ms, partial(faults.start_again, member))
        return done

    # Operations.

    def _operation(self) -> bool:
        what, cluster, faults = self._what, self._cluster, self._faults
        if what == "depose":
            leader = cluster.leader()
            if leader is None:
                return False
            ms = self._given.number("ms")
            cluster.depose(ms)
            faults.hold(what, [leader], ms, _nothing)
            return True
        member = self._given.member()
        if what == "restart":
            return faults.down(what, member, self._given.number("down_ms"), "all")
        if not cluster.is_up(member):
            return False
        faults.note(what, [member], True)
        if what == "transfer":
            cluster.transfer(member)
        else:
            cluster.snapshot(member)
        return True


def _nothing() -> None:
    """For faults that need no undoing."""
