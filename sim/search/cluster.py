"""The steps of a whole cluster: greetings between two members, entries, faults and commands."""

from collections.abc import Callable
from functools import cache
from typing import Any, NamedTuple

from core.model.members import MemberRole
from core.model.operations import MemberAdd, MemberPublish, MembersChange
from sim.search.checks import check_held_back, check_leaving, check_stopping, knows_better
from sim.search.logs import DRAWN, Entry
from sim.search.raft import Raft
from sim.search.shell import Shell, founded, noted
from sim.search.states import Directory, End, Excuse, Flaw, Greeting, Ids, Known, Node, World


class Act(NamedTuple):
    """One step: a method of `Cluster` or `Raft`, and its arguments after the state."""

    method: Callable[..., World]
    arguments: tuple[Any, ...]

    def __call__(self, world: World) -> World:
        """Return the state after the step; raises BrokenError."""
        return self.method(world, *self.arguments)


class Cluster:
    """Steps from state to state, under the rules of one shell. Each may raise BrokenError."""

    def __init__(self, shell: Shell) -> None:
        self.shell = shell
        self.raft = Raft(shell)
        self._exchanged = cache(self._exchange)

    # Greetings.

    def dials(self, world: World, dialler: int, acceptor: int) -> bool:
        """Whether one member would dial another now."""
        is_due = self.shell.dials(world.node(dialler), acceptor)
        return is_due and has_begun(world, dialler) and has_begun(world, acceptor)

    def greet(self, world: World, dialler: int, acceptor: int, delayed: int = 0) -> World:
        """Run a new greeting to its end, or until its message number `delayed` is on its way."""
        return self._run(world, world.node(dialler), world.node(acceptor), None, delayed)

    def resume(self, world: World, greeting: Greeting, delayed: int = 0) -> World:
        """Deliver a delayed message, and go on as `greet` does."""
        world = world._replace(greetings=world.greetings - {greeting})
        sender, receiver = world.node(greeting.sender.id), world.node(greeting.receiver.id)
        return self._run(world, sender, receiver, greeting, delayed)

    def _run(self, world: World, one: Node, two: Node, begun: Greeting | None, stop: int) -> World:
        if (begun is not None and begun.sent > 1) or not self.shell.refuses_ids(two, one):
            first, second, greeting = self._exchanged(one, two, begun, stop)
        elif begun is None:
            second = self._meet(world, two, one, is_answer=False)
            answering = second if second.life == two.life else two
            first, greeting = self._meet(world, one, answering, is_answer=True), None
        else:
            return world
        if greeting is not None:
            world = world._replace(greetings=world.greetings | {greeting})
        if first is one and second is two:
            return world
        for node, after, other in ((one, first, two), (two, second, one)):
            if after.life != node.life:
                check_leaving(world, node, other)
            elif self.shell.conduct(after).refuses_clients:
                check_held_back(world, after, other)
                if not self.shell.conduct(node).refuses_clients:
                    check_stopping(world, node, other)
        return world.with_nodes(first, second)

    def _meet(self, world: World, node: Node, other: Node, *, is_answer: bool) -> Node:
        is_bound = any(
            each.leader
            and node.id in each.disk.log.table
            and not self.shell.refuses_ids(node, each)
            for each in world.nodes
        )
        claim = self.shell.own(other)
        node = noted(node, End(other.id, claim=claim, knows_better=knows_better(other, node)))
        return self.shell.meet(node, other, is_answer=is_answer, is_bound=is_bound)

    def _exchange(
        self, one: Node, two: Node, greeting: Greeting | None, stop: int
    ) -> tuple[Node, Node, Greeting | None]:
        shell, nodes = self.shell, {one.id: one, two.id: two}
        if greeting is None:
            dialler = End(one.id, one.life, knows_better=knows_better(one, two))
            greeting = shell.dial(one, dialler, End(two.id))
        while greeting is not None and greeting.sent != stop:
            sent, theirs, mine = greeting
            node, peer = nodes[mine.id], nodes[theirs.id]
            if mine.life not in (0, node.life):
                greeting = None
                break
            if not mine.life:
                is_aware = peer.life == theirs.life and knows_better(node, peer)
                mine = End(node.id, node.life, knows_better=is_aware)
            nodes[node.id], greeting, opens = shell.receive(node, Greeting(sent, theirs, mine))
            if opens and greeting is not None:
                nodes[peer.id] = peer.without_link(node.id)  # It replaces an older connection.
            elif opens and peer.life != theirs.life:
                nodes[node.id] = nodes[node.id].without_link(peer.id)
        first, second = nodes[one.id], nodes[two.id]
        if greeting is None and not (first.contacts[two.id].link and second.contacts[one.id].link):
            first, second = first.without_link(two.id), second.without_link(one.id)
        return one if first == one else first, two if second == two else second, greeting

    def stop_asking(self, world: World, member: int) -> World:
        """End a member's wait for the others: those that it has not greeted are out of reach."""
        node = world.node(member)
        contacts = tuple(each._replace(was_asked=True) for each in node.contacts)
        node = self.shell.done_asking(node._replace(contacts=contacts))
        return world.with_nodes(self.shell.reviewed(node))

    def disconnect(self, world: World, one: int, other: int) -> World:
        """Break the connection of two members."""
        return world.with_nodes(
            world.node(one).without_link(other), world.node(other).without_link(one)
        )

    # Entries.

    def send(self, world: World, leader: int, followers: tuple[int, ...]) -> World:
        """Replicate a leader's log to some of its followers, one after the other."""
        for each in followers:
            if world.node(leader).leads and world.are_linked(leader, each):
                world = self.raft.replicate(world, leader, each)
        return world

    def elect(
        self, world: World, candidate: int, voters: tuple[int, ...], followers: tuple[int, ...]
    ) -> World:
        """Elect a member, which sends its log to some followers."""
        return self.send(self.raft.elect(world, candidate, voters), candidate, followers)

    def write(self, world: World, leader: int, followers: tuple[int, ...]) -> World:
        """Append a client's write, and send it to some followers."""
        world = self.raft.append(world, leader, Entry(0, is_write=True))
        return self.send(world, leader, followers)

    def propose(
        self,
        world: World,
        leader: int,
        command: MembersChange | MemberPublish,
        followers: tuple[int, ...],
    ) -> World:
        """Append a change of the member table, and send it to some followers."""
        world = self.raft.append(world, leader, Entry(0, frozenset({command})))
        return self.send(world, leader, followers)

    def add(self, world: World, leader: int, member: int, role: int = MemberRole.JOINING) -> World:
        """Add a member, as an operator does."""
        followers, new = tuple(world.linked_to(leader)), world.node(member)
        if not (new.founders or new.disk.log.table):  # It asks for its ids before it starts.
            ids = world.node(leader).disk.ids._replace(token=DRAWN)
            world = world.with_nodes(new.with_disk(new.disk._replace(ids=ids)))
        return self.propose(world, leader, MemberAdd(member, (), role, len(world.nodes)), followers)

    # Faults, and an operator's commands.

    def restart(self, world: World, member: int, applied_index: int, times: int = 1) -> World:
        """Restart a member, whose store has kept what it had applied up to an index."""
        node = world.node(member)
        for _ in range(times):
            node = self.shell.started(node, node.disk._replace(applied_index=applied_index))
        return _restarted(world, node)

    def crash_leader(self, world: World, member: int) -> World:
        """Restart a leader that has sent its last entry, and not synced it."""
        node = world.node(member)
        disk = node.disk._replace(log=node.disk.log.prefixes[-2])
        return _restarted(world, self.shell.started(node, disk))

    def lose_disk(self, world: World, member: int) -> World:
        """Restart a member with its unchanged flags in an empty directory."""
        return _restarted(world, self.shell.emptied(world.node(member), Flaw.FOUNDS_AGAIN))

    def copy(self, world: World, member: int) -> World:
        """Copy the directory of a running member. With a restart it is that of a stopped one."""
        disk = world.node(member).disk._replace(flaw=Flaw.COPY)
        return world._replace(copies=world.copies | {(member, disk)})

    def put_back(self, world: World, member: int, disk: Directory) -> World:
        """Restart a member on a copy of its directory."""
        return _restarted(world, self.shell.started(world.node(member), disk))

    def restore(
        self,
        world: World,
        members: tuple[int, ...],
        founders: frozenset[int],
        source: int,
        salt: int = 0,
        token: int = 0,
    ) -> World:
        """Restart members on a backup of another, restored for a cluster of these founders.

        With a `salt` the cluster id is not that of the flags, and with a `token` no id is.
        """
        backup = world.node(source).disk
        log = backup.applied.plus(Entry(backup.applied.last_term, is_restore=True))
        for each in members:
            node = world.node(each)
            disk = Directory(
                node.life + 1,
                (Known(),) * len(node.contacts),
                log=log,
                applied_index=log.last_index,
                base=log.last_index,
                term=log.last_term,
                ids=Ids(founders, salt or token, token),
            )
            world = _restarted(world, self.shell.started(node, founded(disk, founders)))
        return world._replace(excuses=world.excuses | {Excuse.OPERATOR})

    def give_up(self, world: World, member: int) -> World:
        """Run `trine rejoin` on the directory of a running member."""
        node = world.node(member)
        world = world._replace(excuses=world.excuses | {Excuse.OPERATOR})
        return world.with_nodes(node.with_disk(node.disk._replace(is_given_up=True)))

    def keep(self, world: World, member: int) -> World:
        """Run `trine rejoin --cancel` on the directory of a running member."""
        node = world.node(member)
        return world.with_nodes(node.with_disk(node.disk._replace(is_given_up=False)))

    def accept_copies(self, world: World, member: int) -> World:
        """Run `trine rejoin --accept-copies` on the directory of a running member."""
        node = world.node(member)
        world = world._replace(excuses=world.excuses | {Excuse.OPERATOR})
        return world.with_nodes(node.with_disk(node.disk._replace(accepts_copies=True)))


def has_begun(world: World, member: int) -> bool:
    """Whether a machine runs: one that joins starts once the cluster has added it."""
    node = world.node(member)
    if node.disk.log.table or node.founders:
        return True
    return any(member in each.disk.applied.table for each in world.nodes)


def _restarted(world: World, node: Node) -> World:
    """Return the state with a new process. What the old one has sent may still arrive."""
    nodes = tuple(
        node if each.id == node.id else each.without_link(node.id) for each in world.nodes
    )
    greetings = frozenset(
        each for each in world.greetings if each.receiver.id != node.id or not each.receiver.life
    )
    return world._replace(nodes=nodes, greetings=greetings)
