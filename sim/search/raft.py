"""Raft in large steps, over the connections that greetings have opened.

An election is one step, so a member's term stands for its vote. Replication is one step for each
follower: append, acknowledge, commit. Logs match by index and term alone, as in Raft, and a change
of members counts once it is appended. A member applies what it knows to be committed. The real
`MembershipQueue` decides which change a leader proposes.
"""

from functools import cache, reduce

from core.cluster.pending_change import SILENT_ELECTIONS, Leadership, MembershipQueue
from core.model.members import Change
from core.model.operations import Command, MemberIdentify, MembersChange, RoleAssign
from core.model.settings import NodeConfig
from core.mvcc.state import State
from sim.search.checks import check_matching, check_replacement, committed, counted
from sim.search.logs import Entry, Log
from sim.search.shell import Shell, contradicted, following
from sim.search.states import Node, World


class Raft:
    """Raft's steps. Each returns the next state, or raises BrokenError."""

    def __init__(self, shell: Shell) -> None:
        self._shell = shell
        self._replicated = cache(self._replicate)
        self._leaderless = cache(self._time_out)
        self.proposals = cache(self._proposals)

    def voters_for(self, world: World, candidate: int) -> list[int]:
        """Return the other voters that a candidate reaches, and whose logs are not newer."""
        log = world.node(candidate).disk.log
        return [
            each
            for each in world.linked_to(candidate)
            if each in log.voters
            and world.node(each).disk.log.age <= log.age
            and self._leaderless(world.node(each)).contacts[candidate].link
        ]

    def can_win(self, node: Node, voters: tuple[int, ...]) -> bool:
        """Whether a member becomes leader with these votes beside its own."""
        log = node.disk.log
        is_majority = log.is_majority(frozenset({node.id, *voters}))
        return is_majority and self._shell.may_lead(self._leaderless(node))

    def _time_out(self, node: Node) -> Node:
        return self._shell.reviewed(following(node, 0, node.disk.term))

    def elect(self, world: World, candidate: int, voters: tuple[int, ...]) -> World:
        """Make a member the leader of a term that is new to all who vote for it."""
        electors = [world.node(each) for each in (candidate, *voters)]
        term = 1 + max(each.disk.term for each in electors)
        first, *others = electors = [following(each, 0, term) for each in electors]
        world = counted(world, electors).with_nodes(first._replace(leader=candidate), *others)
        return self.append(world, candidate)

    def time_out(self, world: World, member: int, terms: int = 0) -> World:
        """Make a member forget its leader, or resign; with `terms` it campaigns in vain."""
        node = world.node(member)
        return world.with_nodes(self._shell.reviewed(following(node, 0, node.disk.term + terms)))

    def append(self, world: World, leader: int, entry: Entry | None = None) -> World:
        """Append an entry to a leader's log; by default the empty one that begins a term."""
        node, entry = world.node(leader), entry or Entry(0)
        for command in entry.commands:
            if isinstance(command, MemberIdentify) and command.replaces:
                check_replacement(world, node, world.node(command.id), command.incarnation)
                contact = node.contacts[command.id]._replace(match=0, applicant=0)
                node = node.with_contact(command.id, contact)
        entry = entry._replace(term=node.disk.term, author=(leader, node.life))
        node = node.with_disk(node.disk._replace(log=node.disk.log.plus(entry)))
        node = self._shell.reviewed(_committing(node))
        return committed(world.with_nodes(node), node)

    def replicate(self, world: World, leader: int, follower: int, count: int = 0) -> World:
        """Send a follower the entries that it lacks, or `count` of them, and hear its answer."""
        before = world.node(leader), world.node(follower)
        after = self._replicated(*before, count)
        if after == before:
            return world
        if after[1].leader == leader:
            check_matching(world, *before)
        if after[0].contacts[follower].match != before[0].contacts[follower].match:
            world = counted(world, before)
        world = world.with_nodes(*after)
        if after[0].disk.applied_index > before[0].disk.applied_index:
            return committed(world, after[0])
        return world

    def _replicate(self, leader: Node, follower: Node, count: int) -> tuple[Node, Node]:
        shell, ours, theirs = self._shell, leader.disk, follower.disk
        if theirs.term > ours.term:
            return shell.reviewed(following(leader, 0, theirs.term)), follower
        if theirs.term == ours.term and follower.leader not in (0, leader.id):
            return leader, follower.without_link(leader.id)
        follower = following(follower, leader.id, ours.term)
        theirs = follower.disk
        shared = ours.log.last_match(theirs.log)
        if shared < min(theirs.applied_index, ours.log.last_index):
            follower = contradicted(following(follower, 0, ours.term), leader.id)
            return leader, shell.reviewed(follower)
        if shared < ours.base:
            shared = ours.applied_index
            theirs = theirs._replace(log=ours.applied, applied_index=shared, base=shared)
        elif theirs.log.prefixes[shared] is not ours.log.prefixes[shared]:
            tail = (each.entry for each in theirs.log.after(shared))
            theirs = theirs._replace(log=reduce(Log.plus, tail, ours.log.prefixes[shared]))
        match = min(ours.log.last_index, shared + count) if count else ours.log.last_index
        if match > shared:
            theirs = theirs._replace(log=ours.log.prefixes[match])
        applied_index = max(theirs.applied_index, min(ours.applied_index, match))
        follower = follower._replace(
            disk=theirs._replace(applied_index=applied_index), seen_applied=()
        )
        contact = leader.contacts[follower.id]
        leader = leader.with_contact(follower.id, contact._replace(match=max(match, contact.match)))
        return shell.reviewed(_committing(leader)), shell.reviewed(follower)

    def may_change_members(self, node: Node) -> bool:
        """Whether a member leads, and has applied an entry of its term and all changes."""
        disk = node.disk
        is_idle = not any(each.entry.commands for each in disk.log.after(disk.applied_index))
        return node.leads and is_idle and disk.applied.last_term == disk.term

    def _proposals(self, node: Node) -> tuple[MembersChange, ...]:
        """Return each change that a member could propose next, whatever the order of the ids."""
        if not self.may_change_members(node):
            return ()
        table, own = node.disk.applied.table, (node.id, node.disk.incarnation)
        peers = tuple(
            (bool(link), link.incarnation if link else applicant, match > 0)
            for link, _, match, applicant, *_ in node.contacts
        )
        found = (_proposal(node.disk.applied, own, peers, each) for each in sorted(table))
        return tuple(dict.fromkeys(each for each in found if each is not None))


def _committing(node: Node) -> Node:
    """Return a leader that has applied what a majority holds, if that is of its term."""
    disk = node.disk
    for log in reversed(list(disk.log.after(disk.applied_index))):
        holders = {peer for peer, each in enumerate(node.contacts) if each.match >= log.last_index}
        if log.last_term == disk.term and disk.log.is_majority(frozenset({node.id, *holders})):
            return node.with_disk(disk._replace(applied_index=log.last_index))
    return node


@cache
def _proposal(
    log: Log, own: tuple[int, int], peers: tuple[tuple[bool, int, bool], ...], first: int
) -> MembersChange | None:
    """Return what a leader's queue proposes if one member is the first that needs a change.

    `own`: its id and incarnation. `peers`: whether each is linked, the incarnation that it named,
    and whether it has acknowledged entries.
    """
    (leader, own_incarnation), proposed = own, list[Command]()

    def order(_token: object, command: Command, _change: Change | None) -> int:
        proposed.append(command)
        return 1

    config = NodeConfig(
        leader, 0, 0, 0, 0, 0,
        election_timeout_ms=1, are_members_fixed=False, incarnation=own_incarnation,
    )  # fmt: skip
    queue = MembershipQueue(config, order)
    queue.now_ms = SILENT_ELECTIONS
    for peer, (is_linked, incarnation, _) in enumerate(peers):
        queue.contacts.linked(peer, 0, up=is_linked)
        if incarnation and (peer == first or not log.table[leader].incarnation):
            queue.contacts.greeted(peer, incarnation, 0, counts=is_linked)
    queue.contacts.progressed({first: int(peers[first][2])}, log.last_index)
    state = State(members=dict(log.table), applied_index=log.last_index, applied_term=log.last_term)
    queue.keep(Leadership(state, log.last_term, leader))
    return next((each for each in proposed if isinstance(each, MemberIdentify | RoleAssign)), None)
