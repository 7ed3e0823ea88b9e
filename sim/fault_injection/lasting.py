"""Performs the faults of TCP connections and of scenarios: `LINK_FAULTS` and `SCENARIO_FAULTS`.

`sim.plans.fault_kinds` describes them.
"""

from collections.abc import Callable, Sequence
from functools import partial
from typing import Protocol

from core.model.members import ChangeKind
from sim.fault_injection.arguments import Arguments
from sim.fault_injection.cluster import Cluster
from sim.fault_injection.operator import FOLDED_MS, RESTART_MS, Hands, watch_recovery
from sim.plans.plan import Item


class LastingHands(Hands, Protocol):
    """The parts of `sim.fault_injection.faults.Faults` that this module uses."""

    hanging: list[int]

    def stop(self, what: str, member: int, ms: int) -> None:
        """Shut a member down, and restart it after `ms`, or once it has ended."""
        ...


class Lasting:
    """Performs one item."""

    def __init__(self, hands: LastingHands, cluster: Cluster, item: Item) -> None:
        self._hands = hands
        self._cluster = cluster
        self._what = item.do
        self._given = Arguments(cluster, item)

    def perform(self) -> bool:
        """Perform the item. Returns whether it had an effect."""
        network, given = self._cluster.network, self._given
        acts: dict[str, Callable[[], bool]] = {
            "packet_loss": lambda: self._on_all_links(network.drop, given.number("percent")),
            "slow_greetings": lambda: self._on_all_links(
                network.stall, given.number("delay_ms") * 1000
            ),
            "connection_forgotten": self._forget_a_connection,
            "disk_hangs": self._hang,
            "slow_jobs": self._slow_jobs,
            "live_rot": self._rot,
            "journal_damaged": self._damage_journal,
            "stop": self._stop,
            "volumes_missing": self._unmount,
            "first_copy_put_back": self._copy_the_first,
            "progress_due": self._expect_progress,
        }
        return acts[self._what]()

    def _hold(self, members: Sequence[int], switch: Callable[[bool], None]) -> bool:
        """Switch a fault on, and off again after `ms`."""
        switch(True)
        self._hands.hold(self._what, members, self._given.number("ms"), partial(switch, False))
        return True

    def _happened(self, members: Sequence[int]) -> bool:
        self._hands.note(self._what, members, True)
        self._hands.note(self._what, members, False)
        return True

    # Connections.

    def _on_all_links(self, grip: Callable[..., None], value: int) -> bool:
        member = self._given.member()

        def switch(on: bool) -> None:
            for other in range(self._cluster.size):
                if other != member:
                    grip(member, other, value, on=on)
                    grip(other, member, value, on=on)

        return self._hold([member], switch)

    def _forget_a_connection(self) -> bool:
        ends = self._given.member("from"), self._given.member("to")
        return self._cluster.wires.forget(*ends) and self._happened(ends)

    # Disks and processes.

    def _hang(self) -> bool:
        member, hanging = self._given.member(), self._hands.hanging

        def switch(on: bool) -> None:
            hanging.append(member) if on else hanging.remove(member)
            self._cluster.disk_hang(member, hanging=member in hanging)

        return self._hold([member], switch)

    def _slow_jobs(self) -> bool:
        member, job_ms = self._given.member(), self._given.number("operation_ms")
        return self._hold([member], lambda on: self._cluster.jobs_slow(member, job_ms * on))

    def _rot(self) -> bool:
        files, given, member = self._cluster.files, self._given, self._given.member()
        if files is None:
            return False
        place, bit = given.number("at_permille"), given.number("bit")
        done = files.rot(member, given.word("file"), at_permille=place, bit=bit)
        return done and self._happened([member])

    def _damage_journal(self) -> bool:
        cluster, given, member = self._cluster, self._given, self._given.member()
        if cluster.is_up(member):
            return False
        place = given.number("back_permille")
        done = cluster.damage(member, given.word("how"), "journal", at_permille=place, bit=0)
        return done and self._happened([member])

    def _stop(self) -> bool:
        member = self._given.member()
        is_up = self._cluster.is_up(member)
        self._hands.stop(self._what, member, self._given.number("down_ms"))
        return is_up

    def _expect_progress(self) -> bool:
        cluster = self._cluster
        down = [each for each in cluster.provision.members() if not cluster.is_up(each)]
        return self._hold(sorted({*down, *self._hands.hanging}), lambda _: None)

    # Data directories.

    def _unmount(self) -> bool:
        """Start members on empty directories, and later on their own again.

        A member with data must run meanwhile. Without one, the empty members could not tell their
        cluster from a new one, on etcd as well.
        """
        cluster, side = self._cluster, self._given.members("side")
        members = cluster.provision.members()
        is_whole = cluster.budget.is_founded and all(map(cluster.is_up, members))
        if not is_whole or not set(side) < set(members) or cluster.truth.blank:
            return False
        down_ms = max(self._given.number("down_ms"), RESTART_MS)
        volumes: dict[int, object] = {}

        def unmount(member: int) -> None:
            volumes[member] = cluster.unmounted(member)
            cluster.truth.blank.add(member)

        def mount(member: int) -> None:
            cluster.put_back(member, volumes[member])
            cluster.truth.blank.discard(member)

        def end() -> None:
            for member in side:
                self._while_down(member, partial(mount, member), RESTART_MS)

        for member in side:
            cluster.truth.disk_lost(member + 1)
            self._while_down(member, partial(unmount, member), down_ms)
        self._hands.hold(self._what, side, down_ms + self._given.number("ms"), end)
        return True

    def _copy_the_first(self) -> bool:
        cluster, provision = self._cluster, self._cluster.provision

        def put_back(copy: object) -> None:
            voters = provision.voters()
            if len(voters) >= 3 and all(map(cluster.is_up, voters)) and not self._hands.is_over:
                watch_recovery(self._hands, cluster, self._what, 0)
                change = partial(cluster.put_back, 0, copy)
                self._while_down(0, change, max(self._given.number("down_ms"), RESTART_MS))

        def copy() -> None:
            if provision.voters() == [0] and (copied := cluster.copied(0)) is not None:
                cluster.world.after(self._given.number("age_ms"), partial(put_back, copied))

        provision.when_changed((ChangeKind.ADD_LEARNER,), copy)
        return True

    def _while_down(self, member: int, change: Callable[[], None], down_ms: int) -> None:
        """Kill a member, change its directory once it has ended, and start it after `down_ms`."""
        cluster = self._cluster

        def ended() -> None:
            if cluster.is_up(member):  # The end of another fault has started it.
                self._while_down(member, change, down_ms)
            else:
                change()
                cluster.world.after(down_ms, partial(self._hands.start_again, member))

        cluster.crash(member, "all")
        cluster.world.after(FOLDED_MS, ended)
