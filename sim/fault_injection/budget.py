"""Limits how many members can lack data at one time, so that the cluster survives the faults.

A member whose disk was lost, or replaced by an old copy, counts against a quorum until it is
restored. It is restored when both hold:

    it votes in the newest configuration, and its disk has an entry that was committed after the
    loss, with all before it

An old copy of a disk can have every entry up to the loss, and still lack a vote. The member then
joins again, which takes an entry.

A damaged disk counts for the rest of the run. No disk may be lost before every founder has an entry
of the first leader: until then even etcd could not distinguish a member without its disk from a new
one.
"""

from collections.abc import Callable, Collection, Iterable, Iterator

from attrs import define, field

from net.raft.replicator import Configuration
from sim.consensus.raft_checker import RaftChecker
from sim.environment.machines import Machines


def _never(_member: int) -> bool:
    return False


@define
class Budget:
    """The budget of one run. Members are machines here, numbered from 0."""

    truth: RaftChecker
    provision: Machines
    founders: int
    known: Callable[[], Iterable[Configuration]]
    """Returns the newest configuration in the log of each running member."""
    are_roles_kept: bool = False
    """Whether the leader assigns roles automatically. It may then give the lost member's vote to
    another."""
    is_damaged: Callable[[int], bool] = _never
    owed: dict[int, int] = field(factory=dict[int, int])
    """Members that lost their disks, and the index up to which each must have the log to count."""
    _is_founded: bool = False

    def allows(self, member: int, *others: int) -> bool:
        """Whether the cluster survives it if these members also lose their data."""
        self.look()
        for voters in self.electorates():
            lacking = {each for each in voters if each in self.owed or self.is_damaged(each)}
            if len(lacking | {member, *others}) > (min(self.founders, len(voters)) - 1) // 2:
                return False
        return True

    @property
    def is_founded(self) -> bool:
        """Whether every founder has an entry of the first leader on its disk."""
        if not self._is_founded and len(self.truth.entries) > self.founders:
            entry = self.truth.entries[self.founders]
            self._is_founded = all(
                self.truth.holds(number + 1, entry)
                for number in range(self.founders)
                if number in self.provision.members()
            )
        return self._is_founded

    def spend(self, member: int) -> None:
        """Record that a member lost some or all of its data."""
        self.owed[member] = len(self.truth.entries) + 1
        self.truth.disk_lost(member + 1)
        self.provision.lacking.add(member)

    def look(self) -> None:
        """Remove members that are restored."""
        for member in [each for each, index in self.owed.items() if self._is_whole(each, index)]:
            del self.owed[member]
            self.provision.lacking.discard(member)

    def lacking(self) -> str:
        """Return a message about a member that is not restored yet; "" if all are."""
        if self.owed:
            self.look()
        return "".join(
            f"member {member} has not recovered its lost data" for member in sorted(self.owed)[:1]
        )

    def _is_whole(self, member: int, index: int) -> bool:
        votes = self.truth.members.get(member + 1)
        if votes is None:
            return True  # It is no longer a member, so it does not count.
        entries = self.truth.entries
        # An old copy may hold the entry uncommitted: the member's commit index must reach it.
        if min(len(entries), self.truth.engines[member + 1].commit_index) < index:
            return False
        return (votes or self.are_roles_kept) and self.truth.holds(member + 1, entries[index - 1])

    def electorates(self) -> Iterator[Collection[int]]:
        """Yield the sets of voters: according to the committed log, and to each member's own log.

        A membership change applies to every member that has it in its log, committed or not. A
        demotion in progress can turn one of three voters into one of two.
        """
        yield self.provision.voters()
        for known in self.known():
            yield [member - 1 for member, votes in known.items() if votes]
