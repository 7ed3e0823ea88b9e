"""What must hold in every schedule. The checks read ghosts and logs, never a rule's result."""

from collections.abc import Sequence
from enum import Enum

from sim.search.logs import DRAWN, NO_LOG, Log
from sim.search.states import Excuse, Flaw, Node, World, letter


class Guarantee(Enum):
    """What the search checks."""

    SOUND_STAYS = "no sound member gives up its data or is replaced"
    SOUND_SERVES = "no sound member is held back by a doubt, outside the stated exceptions"
    LAST_HOLDER = "the last holder of an acknowledged write keeps its files"
    ONE_HISTORY = "one history is committed, outside the stated exceptions"
    NOTICED = "members with different histories notice it when they meet"
    HEALS = "the cluster heals once faults stop"
    NO_EMPTY_STORE = "no member serves an empty store while one with the data can reach it"
    WRITES_SERVED = "no acknowledged write leaves service without consent"


class BrokenError(Exception):
    """A step has broken a guarantee; the text says how."""

    def __init__(self, guarantee: Guarantee, text: str) -> None:
        super().__init__(text)
        self.guarantee = guarantee


class BeyondRulesError(Exception):
    """Within an exception, Raft has mixed two histories. Only the state hashes can show that."""


def is_other_history(world: World, node: Node, log: Log) -> bool:
    """Whether a directory can go on with a log only if it loses or confuses committed entries."""
    own = node.disk.log
    if not (own.table and log.table):
        return False
    if own.prefixes[own.lineage + 1].entry != log.prefixes[log.lineage + 1].entry:
        return True  # Other founders.
    if own.lineage != log.lineage or log.has_rival_in(own):
        return True
    first = next((each for each in own.prefixes if not log.agrees_with(each)), None)
    if first is None:
        return False
    skipped = log.prefixes[first.last_index]
    is_elected_without = first.last_term > skipped.last_term  # Raft allows it for no committed one.
    return any(
        each.begins_with(first) or (is_elected_without and each.begins_with(skipped))
        for each in world.histories
    )


def knows_better(witness: Node, node: Node) -> bool:
    """Whether a member holds evidence of the flaw of another's directory."""
    disk, theirs = node.disk, witness.disk
    if not disk.flaw:
        return False
    met, row = theirs.known[node.id].met, theirs.applied.table.get(node.id)
    if disk.flaw is Flaw.FOUNDS_AGAIN:
        if disk.ids != theirs.ids._replace(token=theirs.log.tokens.get(node.id, DRAWN)):
            return bool(theirs.log.writes) and not disk.log.writes
        if list(disk.log.table) == [node.id]:
            return theirs.log.last_index > witness.founding_index
        is_replaced = row is not None and row.incarnation not in (0, disk.incarnation)
        has_met_other = met is not None and met.incarnation != disk.incarnation
        return is_replaced or (has_met_other and theirs.log.last_index > witness.founding_index)
    is_alone = disk.began_alone and list(disk.log.table) == [node.id]
    if is_alone and not witness.leader and (row is None or row.incarnation != disk.incarnation):
        return False  # It looks like a new cluster of one, at the address of one without a quorum.
    if met is not None and met.incarnation == disk.incarnation and met.life not in disk.lives:
        return True
    if witness.contacts[node.id].match > disk.log.last_index:
        return True
    is_ahead = theirs.applied_index > disk.log.last_index and theirs.log.lineage == disk.log.lineage
    return list(disk.log.voters) == [node.id] and is_ahead


def counted(world: World, members: Sequence[Node]) -> World:
    """Return the state with the excuses that arise when these members vote or acknowledge."""
    found = {excuse for each in members if each.disk.flaw and (excuse := _excuse(each, members))}
    return world if found <= world.excuses else world._replace(excuses=world.excuses | found)


def _excuse(node: Node, quorum: Sequence[Node]) -> Excuse | None:
    disk = node.disk
    is_following = node.leader and disk.applied.last_term == disk.term and len(disk.log.voters) > 1
    if any(each.has_warned for each in node.contacts) and not is_following:
        return None
    if disk.flaw is Flaw.COPY and list(disk.log.voters) != [node.id]:
        return Excuse.UNSEEN_COPY
    if disk.flaw is Flaw.FOUNDS_AGAIN and any(
        each.disk.log.entry.author[0] and not each.disk.flaw for each in quorum
    ):
        return Excuse.UNSEEN_FOUNDER
    if not all(node.contacts[each].was_asked for each in disk.log.table if each != node.id):
        return None
    is_copy = disk.flaw is Flaw.COPY
    return Excuse.UNREACHED_BY_SOLE_VOTER if is_copy else Excuse.UNREACHED_BY_FOUNDER


def committed(world: World, leader: Node) -> World:
    """Return the state with what a leader has just committed; raises BrokenError."""
    log = leader.disk.applied
    if any(each.begins_with(log) for each in world.histories):
        return world
    others = {each for each in world.histories if not log.begins_with(each)}
    if others and not world.excuses:
        lost = any(each.writes - log.writes for each in others)
        raise BrokenError(
            Guarantee.ONE_HISTORY,
            f"{letter(leader.id)} commits and serves a second history"
            + (", which lacks an acknowledged write" if lost else ""),
        )
    return world._replace(histories=frozenset({log, *others}))


def check_matching(world: World, leader: Node, follower: Node) -> None:
    """Raise unless the entries that Raft takes for equal, by index and term, are equal."""
    ours, theirs = leader.disk.log, follower.disk.log
    index = ours.last_match(theirs)
    if ours.prefixes[index] is theirs.prefixes[index] or index < leader.disk.base:
        return
    if not world.excuses:
        text = f"{letter(follower.id)} takes other entries of {letter(leader.id)} for its own"
        raise BrokenError(Guarantee.ONE_HISTORY, text)
    if follower.disk.applied_index > index:
        raise BeyondRulesError
    pairs = zip(ours.prefixes[: index + 1], theirs.prefixes, strict=False)
    for one, other in ((each.entry for each in pair) for pair in pairs):
        if one != other and (one.is_write or other.is_write or one.commands != other.commands):
            raise BeyondRulesError


def check_leaving(world: World, node: Node, told_by: Node) -> None:
    """Raise BrokenError unless a member may leave its directory after a greeting."""
    disk, name = node.disk, letter(node.id)
    if disk.is_given_up:
        return
    if _is_sound_in(world, node, told_by.disk.log):
        raise BrokenError(Guarantee.SOUND_STAYS, f"{name} gives up a sound directory")
    held = acknowledged(world, node)
    others = (each.disk.log.writes for each in world.nodes if each.id != node.id)
    if held.difference(*others):
        raise BrokenError(
            Guarantee.LAST_HOLDER, f"{name} gives up the last copy of an acknowledged write"
        )
    if (held & disk.applied.writes) - told_by.disk.log.writes:
        raise BrokenError(Guarantee.WRITES_SERVED, f"{name} joins a history without its writes")


def acknowledged(world: World, node: Node) -> frozenset[Log]:
    """Return the acknowledged writes in a directory."""
    return node.disk.log.writes & {write for each in world.histories for write in each.writes}


def check_stopping(world: World, node: Node, told_by: Node) -> None:
    """Raise BrokenError if a leader that no fault has touched stops for a history with less."""
    lacks = acknowledged(world, node) - told_by.disk.log.writes
    if node.leads and not (node.disk.flaw or node.disk.is_given_up) and lacks:
        raise BrokenError(
            Guarantee.WRITES_SERVED,
            f"{letter(node.id)} stops serving writes that {letter(told_by.id)} lacks",
        )


def check_held_back(world: World, node: Node, told_by: Node) -> None:
    """Raise BrokenError unless a member may refuse clients after a greeting."""
    if not world.excuses and all(
        _is_sound_in(world, node, each) for each in world.histories or {NO_LOG}
    ):
        raise BrokenError(
            Guarantee.SOUND_SERVES,
            f"{letter(node.id)} is sound, and stops on the word of {letter(told_by.id)}",
        )


def check_replacement(world: World, leader: Node, node: Node, incarnation: int) -> None:
    """Raise BrokenError unless a leader may name another directory for a member."""
    disk = node.disk
    is_own_wish = disk.is_given_up or incarnation == disk.incarnation
    if not is_own_wish and _is_sound_in(world, node, leader.disk.log):
        raise BrokenError(
            Guarantee.SOUND_STAYS,
            f"{letter(leader.id)} replaces the sound directory of {letter(node.id)}",
        )


def _is_sound_in(world: World, node: Node, history: Log) -> bool:
    """Whether a directory has entries of leaders, no flaw, and has applied no other history."""
    disk = node.disk
    if disk.flaw or not disk.log.entry.author[0]:
        return False
    row = history.table.get(node.id)
    is_its_place = row is None or row.incarnation in (0, disk.incarnation) or disk.is_joining
    return is_its_place and not is_other_history(world, node, history)
