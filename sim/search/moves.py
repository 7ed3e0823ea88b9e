"""All steps that are possible in a state, by the kind of budget that each uses."""

from collections.abc import Callable, Iterable, Iterator, Sequence
from enum import Enum
from itertools import combinations, permutations

from core.cluster.conduct import Conduct
from core.model.members import MemberRole
from core.model.operations import MemberPublish, RoleAssign
from sim.search.calm import Calm, followers_of
from sim.search.cluster import Act, Cluster, has_begun
from sim.search.states import Node, World


class Kind(Enum):
    """A kind of step; the value names it in a bound."""

    GREETING = "greetings"
    """A whole greeting, or the rest of one that was delayed."""
    DELAY = "delayed messages"
    """A greeting up to any of its messages, which stays on its way."""
    CUT = "broken links"
    TIMEOUT = "timeouts"
    """A member forgets its leader, resigns, campaigns in vain, or stops asking the others."""
    ELECTION = "elections"
    WRITE = "writes"
    REPLICATION = "replications"
    """To one follower: all that it lacks, or one entry."""
    CHANGE = "changes of the table"
    ROLE = "changes of a vote"
    """A follower becomes a stand-by, or a stand-by a voter."""
    CALM = "spells of calm"
    """For all members, or with a minority cut off."""
    RESTART = "restarts"
    """With the applied index that it had, or one before any change of its table. A leader may
    lose its last entry, which it sends before the sync."""
    CRASH_LOOP = "crash loops"
    LOSS = "lost disks"
    COPY = "copies"
    PUT_BACK = "copies put back"
    RESTORE = "restores"
    """Of one member as a cluster of one, or of any members for the whole cluster."""
    JOIN = "joins"
    REJOIN = "rejoin commands"


class Moves:
    """Lists the steps of each kind."""

    def __init__(self, cluster: Cluster, calm: Calm) -> None:
        self._cluster, self._raft, self._calm = cluster, cluster.raft, calm
        self.of: dict[Kind, Callable[[World], Iterable[Act]]] = {
            Kind.GREETING: self._greetings,
            Kind.DELAY: self._delays,
            Kind.CUT: self._cuts,
            Kind.TIMEOUT: self._timeouts,
            Kind.ELECTION: self._elections,
            Kind.WRITE: self._writes,
            Kind.REPLICATION: self._replications,
            Kind.CHANGE: self._changes,
            Kind.ROLE: self._roles,
            Kind.CALM: self._calms,
            Kind.RESTART: self._restarts,
            Kind.CRASH_LOOP: self._crash_loops,
            Kind.LOSS: lambda world: _for_each(world, cluster.lose_disk),
            Kind.COPY: lambda world: _for_each(world, cluster.copy),
            Kind.PUT_BACK: self._put_backs,
            Kind.RESTORE: self._restores,
            Kind.JOIN: self._joins,
            Kind.REJOIN: lambda world: _for_each(world, cluster.give_up),
        }

    def _dials(self, world: World) -> Iterator[tuple[int, ...]]:
        pairs = permutations(range(1, len(world.nodes) + 1), 2)
        return (pair for pair in pairs if self._cluster.dials(world, *pair))

    def _greetings(self, world: World) -> Iterator[Act]:
        yield from (Act(self._cluster.greet, pair) for pair in self._dials(world))
        yield from (Act(self._cluster.resume, (each,)) for each in world.ordered_greetings())

    def _delays(self, world: World) -> Iterator[Act]:
        cluster, end = self._cluster, self._cluster.shell.messages + 1
        for pair in self._dials(world):
            yield from (Act(cluster.greet, (*pair, number)) for number in range(1, end))
        for each in world.ordered_greetings():
            yield from (Act(cluster.resume, (each, number)) for number in range(each.sent + 1, end))

    def _cuts(self, world: World) -> Iterator[Act]:
        for pair in combinations(range(1, len(world.nodes) + 1), 2):
            if world.are_linked(*pair):
                yield Act(self._cluster.disconnect, pair)

    def _timeouts(self, world: World) -> Iterator[Act]:
        for node in world.nodes:
            if node.leader:
                yield Act(self._raft.time_out, (node.id,))
            if node.asks:
                yield Act(self._cluster.stop_asking, (node.id,))
            if not node.leads and self._electorates(world, node):
                yield Act(self._raft.time_out, (node.id, 1))  # It has won the PreVote.

    def _electorates(self, world: World, node: Node) -> list[tuple[int, ...]]:
        choices = _subsets(self._raft.voters_for(world, node.id))
        voters = node.disk.log.voters
        size = len(voters) // 2 + (node.id not in voters)
        return [each for each in choices if len(each) == size and self._raft.can_win(node, each)]

    def _elections(self, world: World) -> Iterator[Act]:
        for node in world.nodes:
            for voters in () if node.leads else self._electorates(world, node):
                for followers in dict.fromkeys(((), voters)):
                    yield Act(self._cluster.elect, (node.id, voters, followers))

    def _writes(self, world: World) -> Iterator[Act]:
        for node in world.nodes:
            if node.leads and self._cluster.shell.conduct(node) is Conduct.SERVES:
                for followers in _subsets(followers_of(world, node.id)):
                    yield Act(self._cluster.write, (node.id, followers))

    def _replications(self, world: World) -> Iterator[Act]:
        for node in world.nodes:
            for each in followers_of(world, node.id) if node.leads else ():
                yield Act(self._raft.replicate, (node.id, each))
                yield Act(self._raft.replicate, (node.id, each, 1))

    def _changes(self, world: World) -> Iterator[Act]:
        for node in filter(self._raft.may_change_members, world.nodes):
            followers, table = followers_of(world, node.id), node.disk.log.table
            unnamed = (each for each in followers if not table[each].incarnation)
            published = [MemberPublish(each, "", ("url",), 0) for each in unnamed]
            for command in (*self._raft.proposals(node), *published):
                for some in _subsets(followers):
                    yield Act(self._cluster.propose, (node.id, command, some))

    def _roles(self, world: World) -> Iterator[Act]:
        for node in filter(self._raft.may_change_members, world.nodes):
            followers, log = followers_of(world, node.id), node.disk.log
            for each in log.table.values():
                if each.id == node.id or not (each.votes or node.contacts[each.id].match):
                    continue
                voters = log.voters ^ {each.id}
                if 2 * len(voters & {node.id, *followers}) > len(voters):
                    role = MemberRole.STAND_BY if each.votes else MemberRole.VOTER
                    command = RoleAssign(each.id, role, each.role)
                    for some in _subsets(followers):
                        yield Act(self._cluster.propose, (node.id, command, some))

    def _calms(self, world: World) -> Iterator[Act]:
        everyone = [each.id for each in world.nodes if has_begun(world, each.id)]
        for count in range(len(everyone), (len(everyone) - 1) // 2, -1):
            yield from (Act(self._calm.run, (each,)) for each in combinations(everyone, count))

    def _restarts(self, world: World) -> Iterator[Act]:
        for node in _running(world):
            disk = node.disk
            later = disk.applied.after(disk.base)
            indexes = {each.last_index - 1 for each in later if each.entry.commands}
            for index in sorted({disk.applied_index, disk.base, *indexes}, reverse=True):
                yield Act(self._cluster.restart, (node.id, index))
            if node.leads and disk.applied is not disk.log:
                yield Act(self._cluster.crash_leader, (node.id,))

    def _crash_loops(self, world: World) -> Iterator[Act]:
        times = self._cluster.shell.lives_max
        for node in _running(world):
            yield Act(self._cluster.restart, (node.id, node.disk.applied_index, times))

    def _put_backs(self, world: World) -> Iterator[Act]:
        ordered = sorted(world.copies, key=lambda each: (each[0], each[1].lives, each[1].log.age))
        return (Act(self._cluster.put_back, each) for each in ordered)

    def _restores(self, world: World) -> Iterator[Act]:
        source = max(world.nodes, key=lambda each: each.disk.applied_index)
        founders = frozenset(source.disk.applied.table)
        for members in _subsets(sorted(founders))[1:]:
            yield Act(self._cluster.restore, (members, founders, source.id))
            salt = source.disk.applied_index  # As `trine restore`: a cluster id from the data.
            yield Act(self._cluster.restore, (members, founders, source.id, salt))
            if len(members) == 1:
                yield Act(self._cluster.restore, (members, frozenset(members), source.id))

    def _joins(self, world: World) -> Iterator[Act]:
        for node in filter(self._raft.may_change_members, world.nodes):
            for each in world.nodes:
                if each.id not in node.disk.log.table and (
                    each.founders or not each.disk.log.table
                ):
                    yield Act(self._cluster.add, (node.id, each.id))


def _running(world: World) -> list[Node]:
    return [each for each in world.nodes if has_begun(world, each.id)]


def _for_each(world: World, method: Callable[[World, int], World]) -> list[Act]:
    return [Act(method, (each.id,)) for each in _running(world)]


def _subsets(members: Sequence[int]) -> list[tuple[int, ...]]:
    return [each for count in range(len(members) + 1) for each in combinations(members, count)]
