"""Performs the faults of the group "operator": disks, data directories and units of members.

`sim.plans.fault_kinds` describes them; here they become calls of `sim.fault_injection.cluster`, for
both tiers. A member is killed first. Its directory is changed a moment later, when the member has
completely ended. Lost data is recorded as a fault that lasts until the member is restored
(`sim.fault_injection.budget`).
"""

from collections.abc import Callable, Collection, Sequence
from functools import partial
from typing import Final, Protocol

from core.model.members import ChangeKind
from sim.environment.platter import Survival
from sim.fault_injection.arguments import Arguments
from sim.fault_injection.cluster import Cluster, Files
from sim.plans.plan import Item

FOLDED_MS: Final = 1
"""Time after which a killed member has completely ended."""
LOOK_MS: Final = 250
"""How often to check whether a member is restored."""
RESTART_MS: Final = 20
ALONE_MS: Final = 20_000
"""Time in which a member that founded its own cluster meets the old one, unless links are down for
long."""
_KINDS: Final = {
    "learner": (ChangeKind.ADD_LEARNER, ChangeKind.REPLACE),
    "voter": (ChangeKind.ADD_VOTER, ChangeKind.PROMOTE),
    "removed": (ChangeKind.REMOVE,),
}


class Hands(Protocol):
    """The methods of `sim.fault_injection.faults.Faults` that this module uses."""

    @property
    def is_over(self) -> bool:
        """Whether all faults have ended."""
        ...

    def note(self, what: str, members: Sequence[int], on: bool, detail: str = "") -> None:
        """Record in the history and the trace that a fault begins or ends."""
        ...

    def hold(self, what: str, members: Sequence[int], ms: int, undo: Callable[[], object]) -> None:
        """Record a fault that has begun, and undo it after `ms`."""
        ...

    def down(self, what: str, member: int, ms: int, survival: Survival) -> bool:
        """End a member abruptly, and restart it after `ms`."""
        ...

    def start_again(self, member: int) -> None:
        """Start a member if it is down."""
        ...


def watch_recovery(hands: Hands, cluster: Cluster, what: str, member: int) -> None:
    """Record that a member loses data, as a fault that lasts until the member is restored."""

    def look() -> None:
        cluster.budget.look()
        if member in cluster.budget.owed:
            cluster.world.after(LOOK_MS, look)
        else:
            cluster.world.mark("member whole again")
            hands.note(what, [member], False)

    cluster.budget.spend(member)
    hands.note(what, [member], True)
    cluster.world.after(LOOK_MS, look)


class Operator:
    """Performs one item."""

    def __init__(self, hands: Hands, cluster: Cluster, item: Item) -> None:
        self._hands = hands
        self._cluster = cluster
        self._what = item.do
        self._given = Arguments(cluster, item)

    def perform(self) -> bool:
        """Perform the item. Returns whether it had an effect."""
        match self._what:
            case "disk_lost":
                member = self._given.member()
                return self._spoil(member, partial(self._cluster.wipe, member))
            case "begun_alone":
                return self._begin_alone()
            case "disks_exchanged":
                return self._exchange()
            case "copy_put_back":
                return self._copy()
            case "journal_left" | "restored":
                return self._restore()
            case "small_quota" | "foreign_certificate":
                return self._change_unit()
            case "store_opened":
                return self._look_into_store()
            case "join_stopped":
                return self._stop_a_join()
            case "crash_at_change":
                return self._crash_at_change()
            case "cloned":
                return self._clone()
            case "given_up":
                self._cluster.give_up(self._given.member())
                return True
            case "recovered":
                return self._recover()
            case other:
                raise AssertionError(f"unknown fault {other}")

    # Directories.

    def _begin_alone(self) -> bool:
        files, member = self._cluster.files, self._given.member()
        return files is not None and self._spoil(member, partial(files.begin_alone, member))

    def _look_into_store(self) -> bool:
        files, member = self._cluster.files, self._given.member()
        return files is not None and self._kill([member], partial(files.look_into_store, member))

    def _exchange(self) -> bool:
        """Exchange two data directories, and exchange them back after `ms`."""
        cluster, given, files = self._cluster, self._given, self._cluster.files
        pair = [given.member(), given.member("other")]
        if files is None or pair[0] == pair[1] or not all(map(cluster.is_up, pair)):
            return False
        if cluster.budget.owed or not cluster.budget.is_founded:
            return False
        if any(files.owner(member) != member for member in pair):
            # Overlapping exchanges, undone in another order, would leave directories misplaced.
            cluster.world.after(LOOK_MS, self._exchange_later)
            return False

        def end() -> None:
            for member in pair:
                cluster.crash(member, "all")
            cluster.world.after(FOLDED_MS, back)

        def back() -> None:
            if files.exchange_back(*pair):
                cluster.world.after(RESTART_MS, partial(self._start, pair))
            else:
                end()  # The end of another fault has started one of them.

        self._kill(pair, partial(files.exchange, *pair))
        self._hands.hold(self._what, pair, given.number("down_ms") + given.number("ms"), end)
        return True

    def _exchange_later(self) -> None:
        if not self._hands.is_over:
            self._exchange()

    def _owner(self, member: int) -> int:
        """Return the member whose data directory is on this member's machine."""
        files = self._cluster.files
        return member if files is None else files.owner(member)

    def _copy(self) -> bool:
        cluster, given, member = self._cluster, self._given, self._given.member()
        copy = cluster.copied(member) if cluster.budget.is_founded else None
        if copy is None:
            return False
        age_ms, starts = given.number("age_ms"), cluster.starts(member)
        member = self._owner(member)
        if given.number("restarts"):
            again = partial(self._hands.down, "restart", member, RESTART_MS, "all")
            cluster.world.after(age_ms // 2, again)
        cluster.world.after(age_ms, partial(self._put_back, member, copy, starts))
        return True

    def _put_back(self, member: int, copy: object, starts: Collection[int]) -> None:
        """Restore a copy, provided that every other voter can distinguish it from the original.

        A voter that has met no start after the copy would accept it. If the voters that have met
        one are down, an acknowledged write could be lost. `core.cluster.incarnations` cannot detect
        this case.
        """
        cluster = self._cluster
        others = {each for voters in cluster.budget.electorates() for each in voters} - {member}
        met = [cluster.start_met(each, member) for each in sorted(others)]
        if not self._hands.is_over and all(start and start not in starts for start in met):
            self._spoil(member, partial(cluster.put_back, member, copy))

    def _spoil(self, member: int, change: Callable[[], object]) -> bool:
        """Destroy or replace a member's data, if the cluster survives it.

        During an exchange both members lose their data: one directory is destroyed, and a new one
        supersedes the other.
        """
        budget, owner = self._cluster.budget, self._owner(member)
        losers = sorted({member, owner}) if self._owner(owner) == member else [member]
        if self._what == "disk_lost" and self._given.number("always"):
            if budget.founders == 1 and len(budget.provision.voters()) == 2:
                return False  # It is still growing, and one of two voters is no quorum.
            # Before all founders have met, such a loss can lose a write, on etcd as well.
            if not budget.is_founded:
                self._cluster.truth.lose()
        elif not budget.is_founded or not budget.allows(*losers):
            return False
        if not self._cluster.is_up(member):
            return False
        if self._what == "begun_alone":
            # Until it joins the old cluster again, it would answer with data of another cluster.
            self._cluster.clients_blocked(member, on=True)
            undo = partial(self._cluster.clients_blocked, member, on=False)
            self._hands.hold("client_side", [member], ALONE_MS, undo)
        for each in losers:
            watch_recovery(self._hands, self._cluster, self._what, each)
        self._kill([member], change)
        return True

    def _kill(self, members: Sequence[int], then: Callable[[], object]) -> bool:
        """Kill members, make a change while they are down, and start them again."""
        cluster = self._cluster
        if not all(map(cluster.is_up, members)):
            return False
        for member in members:
            cluster.crash(member, "all")
        cluster.world.after(FOLDED_MS, then)
        down_ms = max(self._given.number("down_ms"), RESTART_MS)
        cluster.world.after(FOLDED_MS + down_ms, partial(self._start, members))
        return True

    def _start(self, members: Sequence[int]) -> None:
        for member in members:
            self._hands.start_again(member)

    # Units.

    def _change_unit(self) -> bool:
        """Run a member with other flags or files for a while."""
        cluster, given, member = self._cluster, self._given, self._given.member()
        change: Callable[[], object]
        undo: Callable[[], object]
        if self._what == "small_quota":
            change = partial(cluster.limit, member, given.number("kib") << 10)
            undo = partial(cluster.limit, member, 0)
        else:
            files, other = cluster.files, given.member("other")
            if other == member or files is None:
                return False
            change = partial(files.certify, member, other)
            undo = partial(files.certify, member, member)

        def back() -> None:
            cluster.crash(member, "all")
            undo()
            cluster.world.after(RESTART_MS, partial(self._start, [member]))

        if not self._kill([member], change):
            return False
        self._hands.hold(self._what, [member], given.number("down_ms") + given.number("ms"), back)
        return True

    # Changes of members.

    def _stop_a_join(self) -> bool:
        given, world = self._given, self._cluster.world
        end_us = world.now_us + given.number("ms") * 1000

        def joined(member: int) -> None:
            if world.now_us < end_us and not self._hands.is_over:
                stop = partial(
                    self._hands.down, self._what, member, given.number("down_ms"), given.survival
                )
                world.after(given.number("age_ms"), stop)

        self._cluster.provision.when_joined(joined)
        return True

    def _crash_at_change(self) -> bool:
        given, cluster = self._given, self._cluster
        end_us = cluster.world.now_us + given.number("ms") * 1000

        def changed() -> None:
            leader = cluster.leader()
            if leader is not None and cluster.world.now_us < end_us and not self._hands.is_over:
                self._hands.down(self._what, leader, given.number("down_ms"), given.survival)

        cluster.provision.when_changed(_KINDS[given.word("change")], changed)
        return True

    # Other machines, and other clusters.

    def _clone(self) -> bool:
        member = self._given.member()
        if not self._cluster.is_up(member):
            return False
        self._cluster.truth.harmed.add(member + 1)
        self._cluster.clone(member, on=True)
        undo = partial(self._cluster.clone, member, on=False)
        self._hands.hold(self._what, [member], self._given.number("ms"), undo)
        return True

    def _restore(self) -> bool:
        """Save a snapshot, and restore from it later."""
        cluster, given, files = self._cluster, self._given, self._cluster.files
        if files is None or not cluster.budget.is_founded:
            return False
        member = given.member()
        begin = self._restore_all if self._what == "restored" else self._restore_beside

        def saved(snapshot: bytes) -> None:
            if not self._hands.is_over:
                later = partial(begin, files, member, snapshot)
                cluster.world.after(given.number("age_ms"), later)

        files.save(member, saved)
        return True

    def _restore_beside(self, files: Files, member: int, snapshot: bytes) -> None:
        """Restore one member but keep its old journal.

        Later delete the whole directory, as the member asks.
        """
        cluster = self._cluster
        change = partial(files.restore, member, snapshot, beside_journal=True)
        if self._hands.is_over or not self._spoil(member, change):
            return

        def empty() -> None:
            cluster.crash(member, "all")
            cluster.world.after(FOLDED_MS, partial(cluster.wipe, member))
            cluster.world.after(FOLDED_MS + RESTART_MS, partial(self._start, [member]))

        cluster.world.after(2 * self._given.number("down_ms") + RESTART_MS, empty)

    def _restore_all(self, files: Files, _: int, snapshot: bytes) -> None:
        """Found a new cluster on some of the members. The others return with their old data."""
        cluster, side = self._cluster, self._given.members("side")

        def change() -> None:
            for each in side:
                files.restore(each, snapshot, beside_journal=False)
            self._leave_behind(side)

        self._hands.note(self._what, side, True)
        self._kill([each for each in range(cluster.size) if cluster.is_up(each)], change)

    def _recover(self) -> bool:
        """Found a new cluster of one member, as its log advises after the loss of a quorum."""
        cluster, files, member = self._cluster, self._cluster.files, self._given.member()
        if files is None or not cluster.is_up(member):
            return False

        def change() -> None:
            files.recover(member)
            self._leave_behind([member])

        self._hands.note(self._what, [member], True)
        return self._kill([member], change)

    def _leave_behind(self, new: Sequence[int]) -> None:
        """Mark all machines of the old cluster that are not in the new one as no members."""
        for each in self._cluster.provision.members():
            if each not in new:
                self._cluster.provision.leaves_behind(each)
