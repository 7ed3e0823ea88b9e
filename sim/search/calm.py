"""Calm: one fair schedule without faults or delays, run until nothing changes.

It is a step of the search, also for a part of the members. And from every state that the search
reaches it must lead to a whole cluster, or to a wait that an operator's command ends.
"""

from collections.abc import Callable
from itertools import permutations
from typing import TypeAlias

from core.cluster.conduct import Conduct
from sim.search.checks import (
    BeyondRulesError,
    BrokenError,
    Guarantee,
    acknowledged,
    is_other_history,
)
from sim.search.cluster import Act, Cluster
from sim.search.logs import Log
from sim.search.states import Flaw, Node, World, letter

ROUNDS_MAX = 40
"""After so many rounds a cluster that still changes is taken to do so for ever."""

Perform: TypeAlias = Callable[[Act, World], World]


class Calm:
    """Runs calm clusters, and judges where they come to rest. `perform` takes each step."""

    def __init__(self, cluster: Cluster, perform: Perform = Act.__call__) -> None:
        self._cluster = cluster
        self._perform = perform
        self._rests: dict[tuple[World, tuple[int, ...]], World] = {}
        self._judged: set[World] = set()

    def run(self, world: World, members: tuple[int, ...]) -> World:
        """Let some members, cut off from the others, run until nothing changes."""
        copies, passed = world.copies, list[World]()
        world = world._replace(copies=frozenset())
        while (rest := self._rests.get((world, members))) is None:
            passed.append(world)
            if len(passed) > ROUNDS_MAX:
                raise BrokenError(Guarantee.HEALS, "the members never come to rest")
            world = self._round(world, members)
            if world == passed[-1]:
                rest = world
                break
        self._rests.update(((each, members), rest) for each in passed)
        return rest._replace(copies=copies)

    def check_healing(self, world: World) -> None:
        """Raise BrokenError unless the cluster heals from a state, or rightly waits."""
        everyone = tuple(each.id for each in world.nodes)
        world = self.run(world._replace(copies=frozenset()), everyone)
        if world in self._judged:
            return
        self._check_empty_stores(world)
        self._check_noticed(world)
        leader = self._leader(world)
        if outside := self._outside(world, leader):
            if not _may_wait(world, leader):
                raise BrokenError(Guarantee.HEALS, _trouble(leader, outside))
            # Without a leader the command is `trine recover`, with which a scenario starts.
            if leader is not None:
                self._check_rejoining(world, leader)
        self._judged.add(world)

    def _check_empty_stores(self, world: World) -> None:
        for one, other in permutations(world.nodes, 2):
            log = one.disk.log
            is_empty = one.leader and self._serves(one) and not (log.writes or log.lineage)
            meet = one.id in other.disk.log.table or other.id in log.table
            if (
                is_empty
                and meet
                and other.disk.applied.writes & acknowledged(world, other)
                and not other.disk.is_given_up
            ):
                raise BrokenError(
                    Guarantee.NO_EMPTY_STORE,
                    f"{letter(one.id)} serves an empty store beside {letter(other.id)}",
                )

    def _check_noticed(self, world: World) -> None:
        for one, other in permutations(world.nodes, 2):
            if _have_one_past(one.disk.applied, other.disk.applied):
                continue
            if other.id not in one.disk.log.table or one.disk.is_given_up or other.disk.is_given_up:
                continue
            if not any(each.doubt for each in (*one.contacts, *other.contacts)):
                shorter = min(one.disk.applied_index, other.disk.applied_index)
                if one.disk.applied.last_match(other.disk.applied) == shorter and world.excuses:
                    raise BeyondRulesError
                raise BrokenError(
                    Guarantee.NOTICED,
                    f"{letter(one.id)} and {letter(other.id)} have applied different histories, "
                    "and neither has a doubt",
                )

    def _check_rejoining(self, world: World, kept: Node) -> None:
        for each in world.nodes:
            if _may_differ(world, each, kept):
                world = self._perform(Act(self._cluster.give_up, (each.id,)), world)
            elif each.disk.is_given_up:
                world = self._perform(Act(self._cluster.keep, (each.id,)), world)
        world = self.run(world, tuple(each.id for each in world.nodes))
        leader = self._leader(world)
        if outside := self._outside(world, leader):
            raise BrokenError(Guarantee.HEALS, f"after `trine rejoin` {_trouble(leader, outside)}")

    def _leader(self, world: World) -> Node | None:
        """Return the leader that serves; of several, the one with most members."""
        leaders = [
            each
            for each in world.nodes
            if each.leads and each.disk.applied is each.disk.log and self._serves(each)
        ]
        return max(leaders, key=lambda each: len(each.disk.log.table), default=None)

    def _serves(self, node: Node) -> bool:
        return self._cluster.shell.conduct(node) is Conduct.SERVES

    def _outside(self, world: World, leader: Node | None) -> list[int]:
        """Return the members that do not serve a leader's whole log, named and with their vote."""
        if leader is None:
            return [each.id for each in world.nodes]
        log = leader.disk.log
        return [
            node.id
            for node in map(world.node, sorted(log.table))
            if node.disk.applied is not log
            or node.leader != leader.id
            or not self._serves(node)
            or log.table[node.id].incarnation != node.disk.incarnation
            or not (node.id in log.voters or log.table[node.id].is_learner)
            or not all(world.are_linked(node.id, each) for each in log.table if each != node.id)
        ]

    def _round(self, world: World, members: tuple[int, ...]) -> World:
        """Give each step a turn. Timeouts wait until greetings and replication change nothing."""
        after = self._replicate(self._greet(world, members), members)
        if after != world:
            return after
        after = self._time_out(world, members)
        return after if after != world else self._elect(world, members)

    def _greet(self, world: World, members: tuple[int, ...]) -> World:
        cluster, perform = self._cluster, self._perform
        for each in world.ordered_greetings():
            if each.sender.id in members and each.receiver.id in members:
                world = perform(Act(cluster.resume, (each,)), world)
        for one in members:
            for other, contact in enumerate(world.node(one).contacts):
                if other in members:
                    if contact.link is None and cluster.dials(world, one, other):
                        world = perform(Act(cluster.greet, (one, other)), world)
                elif contact.link is not None:
                    world = perform(Act(cluster.disconnect, (one, other)), world)
        return world

    def _replicate(self, world: World, members: tuple[int, ...]) -> World:
        cluster, perform = self._cluster, self._perform
        for each in members:
            if not world.node(each).leads:
                continue
            followers = followers_of(world, each)
            world = perform(Act(cluster.send, (each, followers)), world)
            for command in cluster.raft.proposals(world.node(each))[:1]:
                world = perform(Act(cluster.propose, (each, command, followers)), world)
        return world

    def _time_out(self, world: World, members: tuple[int, ...]) -> World:
        cluster, perform = self._cluster, self._perform
        for each in members:
            node = world.node(each)
            if node.leader and not _hears_quorum(world, node):
                world = perform(Act(cluster.raft.time_out, (each,)), world)
            if node.asks:
                world = perform(Act(cluster.stop_asking, (each,)), world)
        return world

    def _elect(self, world: World, members: tuple[int, ...]) -> World:
        raft = self._cluster.raft
        for each in members:
            node = world.node(each)
            voters = tuple(
                one for one in raft.voters_for(world, each) if not world.node(one).leader
            )
            if not node.leader and raft.can_win(node, voters):
                return self._perform(Act(self._cluster.elect, (each, voters, voters)), world)
        return world


def followers_of(world: World, leader: int) -> tuple[int, ...]:
    """Return the members to which a leader sends its log."""
    table = world.node(leader).disk.log.table
    return tuple(each for each in world.linked_to(leader) if each in table)


def _hears_quorum(world: World, node: Node) -> bool:
    """Whether a follower hears its leader, and a leader a majority."""
    if not node.leads:
        return world.node(node.leader).leads and node.id in followers_of(world, node.leader)
    heard = (each for each in world.linked_to(node.id) if world.node(each).leader == node.id)
    return node.disk.log.is_majority(frozenset({node.id, *heard}))


def _have_one_past(one: Log, other: Log) -> bool:
    is_restored = one.lineage != other.lineage and bool(one.table and other.table)
    return one.agrees_with(other) and not is_restored


def _may_wait(world: World, leader: Node | None) -> bool:
    """Whether only an operator can decide: between two histories, or without a sound quorum."""
    if leader is not None:
        # A leader draws no stranger into a cluster that the operator has given up.
        has_strangers = len({each.disk.ids.cluster for each in world.nodes}) > 1
        is_given_up = leader.disk.is_given_up and has_strangers
        return is_given_up or any(_has_other_writes(world, each, leader) for each in world.nodes)
    if any(_has_other_writes(world, one, other) for one, other in permutations(world.nodes, 2)):
        return True
    if any(each.disk.accepts_copies for each in world.nodes):
        return False
    newest = max((each.disk.log for each in world.nodes), key=lambda log: log.age)
    sound = frozenset(
        node.id
        for node in world.nodes
        if not (node.disk.flaw or node.disk.is_joining or node.disk.is_given_up)
        and not is_other_history(world, node, newest)
    )
    return not newest.is_majority(sound)


def _has_other_writes(world: World, node: Node, other: Node) -> bool:
    """Whether a directory may have writes, and is of another history than another."""
    log = node.disk.log
    return bool(log.writes or log.lineage) and _may_differ(world, node, other)


def _may_differ(world: World, node: Node, other: Node) -> bool:
    """Whether a directory is of another history, or is a copy that can have served alone unseen."""
    log, theirs = node.disk.log, other.disk.log
    is_alone = node.disk.flaw is Flaw.COPY and len(log.table) == 1 < len(theirs.table)
    return is_alone or is_other_history(world, node, theirs)


def _trouble(leader: Node | None, outside: list[int]) -> str:
    if leader is None:
        return "no member leads, although a quorum of sound directories runs"
    names = ", ".join(map(letter, outside))
    return f"{letter(leader.id)} leads, but a link, a name or a vote stays missing for {names}"
