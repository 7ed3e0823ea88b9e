"""The rules of `trine doctor` about who takes part: quorum, connections, directories, histories.

Rule: pure. A way that keeps all writes stands before one that may lose some, and no way takes a
voter down that the quorum needs.
"""

from collections.abc import Iterator
from functools import reduce
from typing import Final, NamedTuple

from core.cluster.disputes import FORKS, Matter
from server.directory.repairs import Repair
from server.doctor.facts import JOINING, OLDER_RELEASE, VOTER, Facts, Member, Vitals
from server.doctor.findings import LATELY, Finding, finding, named
from server.remedies import (
    RECOVER,
    RESTORE,
    RESTORE_STEPS,
    Action,
    Loss,
    Remedy,
    Step,
    When,
    Who,
    by_hand,
    do,
    mounting,
    recovery_from,
)

ENTRIES_BEHIND_MAX: Final = 1_000
LEADER_CHANGES_MAX: Final = 5
"""A rolling restart of three members causes fewer."""
COMPLETE_UPGRADE: Final = do(Step(Action.UPGRADE, Who.ALL, detail=", one at a time"))
_NEED_CONSENT: Final = (Matter.CONSENT, Matter.OTHER_NEEDS_CONSENT)
_STRANGERS: Final = (Matter.OTHER_CLUSTER, Matter.NOT_ADDED)
_WAIT_FOR_QUORUM: Final = Step(Action.WAIT, detail="until the quorum is back")


class _Side(NamedTuple):
    """Where a member that is in a dispute stands."""

    term: int
    entry: int
    serves: bool


# The cluster.


def quorum(facts: Facts) -> Iterator[Finding]:
    """Find a cluster without a quorum or a stable leader, and an even number of voters."""
    up, voters = _voters(facts)
    if voters and up <= voters // 2:
        yield finding(
            "critical", "quorum",
            f"No quorum: {facts.label_of(facts.examiner)} reaches {up} of {voters} voters, and "
            f"writes need {voters // 2 + 1}.",
            _way_to_quorum(facts),
        )  # fmt: skip
    elif not facts.leader:
        yield finding(
            "critical", "leader", "There is no leader: writes and linearizable reads fail.",
            do(Step(Action.WAIT, detail=": an election takes seconds"))
            | do(by_hand("read the warnings in the members' logs"), when=When.LASTS),
        )  # fmt: skip
    changes = max((each.recent.leader_changes for each in facts.reports), default=0)
    if changes >= LEADER_CHANGES_MAX:
        longer = Step(Action.SET_FLAG, Who.ALL, flags=("election-timeout",), detail="higher")
        yield finding(
            "warning", "elections", f"The leader changed {changes} times {LATELY}.",
            do(by_hand("look for a slow disk, a busy machine or lost packets"))
            | do(longer, when=When.CASE, case="the network is slow"),
        )  # fmt: skip
    # Without a leader no member can be changed, and an empty member may not know all of them.
    if facts.leader and voters and not voters % 2:
        remedy = do(by_hand("add a voter, or remove one"))
        if learner := next((each for each in facts.members if each.role == "learner"), None):
            promote = Step(Action.MEMBER_PROMOTE, named(facts, learner.id))
            remedy |= do(promote, when=When.CHOICE, case=f"let {learner.label} vote")
        problem = f"{voters} voters survive no more failures than {voters - 1}."
        yield finding("note", "voters", problem, remedy)


def upgrade(facts: Facts) -> Iterator[Finding]:
    """Find members that cannot return before others are upgraded."""
    outdated = named(facts, *sorted({one for each in facts.reports for one in each.outdated}))
    for member_id in sorted(_held_back(facts)):
        yield finding(
            "critical", "upgrade",
            f"{facts.label_of(member_id)} has a new data directory, which cannot be accepted while "
            f"release 0.1.0 runs on {', '.join(each.name or each.id for each in outdated)}.",
            do(Step(Action.UPGRADE, outdated or Who.ALL),
               note="It then gets the data by itself. Writes may stop while a member restarts."),
            member_id,
        )  # fmt: skip


def histories(facts: Facts) -> Iterator[Finding]:
    """Show each member that is in dispute with another about the cluster's history."""
    sides: dict[str, _Side] = {}
    opponents: dict[str, set[str]] = {}
    for own in facts.reports:
        for other in own.refused:
            if other.matter in FORKS:
                serves = bool(own.leader) and not own.refuses_clients
                sides[own.id] = _Side(own.applied_term, own.applied_index, serves)
                claimed = _Side(other.applied_term, other.applied_index, other.has_leader)
                sides.setdefault(other.member, claimed)
                opponents.setdefault(own.id, set()).add(other.member)
                opponents.setdefault(other.member, set()).add(own.id)
    if not sides:
        return
    told = "; ".join(
        f"{facts.label_of(each)} is at entry {side.entry:,} of term {side.term}, and "
        f"{'serves' if side.serves else 'has no quorum'}"
        for each, side in sorted(sides.items(), key=lambda each: each[1].entry)
    )
    alone = [e.id for e in facts.reports if any(o.matter == Matter.BEGAN_ALONE for o in e.refused)]
    # The volume hides what clients have written to the cluster of one.
    ways = [mounting(named(facts, *alone), Loss.ONLY_THERE)] if alone else []
    ways += _choices(facts, sides, opponents)
    serves = any(each.serves for each in sides.values())
    note = "That is not needed if the members that serve have the right data." if serves else ""
    yield finding(
        "critical", "histories",
        f"The cluster has two histories, and each may hold writes that the other lacks: {told}.",
        reduce(Remedy.__or__, ways) | do(*RESTORE_STEPS, when=When.RESTORE_INCOMPLETE, note=note),
    )  # fmt: skip


def directories(facts: Facts) -> Iterator[Finding]:
    """Find members whose data directory is not accepted, or not complete."""
    for member, matter in sorted(_refusals(facts).items()):
        problem = f"{facts.label_of(member)} has lost its data directory, or runs on an old one."
        it = named(facts, member)
        if matter in _NEED_CONSENT:
            problem += " Automatic replacement is off."
            remedy = mounting(it) | do(Step(Action.REJOIN, it))
        elif matter in FORKS:
            continue
        elif matter in (Matter.NOT_ADDED, Matter.OTHER_NOT_ADDED):
            problem = f"{facts.label_of(member)} is empty, and the cluster with the data lacks it."
            add = Step(Action.MEMBER_ADD, it, detail="on that cluster")
            remedy = do(add, note="The members' logs have the URLs.")
        elif facts.leader:
            detail = ": the leader replaces it, and the member keeps its old files"
            remedy = do(Step(Action.WAIT, detail=detail))
        else:
            problem += " Only a leader can replace it."
            remedy = reduce(Remedy.__or__, (mounting(it), *_ways_back_to_copies(facts), RECOVER))
        yield finding("warning", "directory", problem, remedy, member)
    explained = _refusals(facts).keys() | _held_back(facts)
    for own in facts.reports:
        if own.refuses_clients and own.id not in explained and not own.refused:
            problem = f"{facts.label_of(own.id)} serves no client: it does not have the data yet."
            if facts.leader:
                remedy = do(Step(Action.WAIT, detail=": it gets the data from the leader"))
                remedy |= do(by_hand("read its log"), when=When.LASTS)
            else:
                problem += " Only a leader can send it."
                remedy = mounting(named(facts, own.id)) | do(_WAIT_FOR_QUORUM)
            yield finding("warning", "directory", problem, remedy, own.id)


# One member.


def silence(facts: Facts, member: Member) -> Iterator[Finding]:
    """Say why a member has not reported, as far as the others know."""
    name, it = member.label, named(facts, member.id)
    if not facts.is_down(member):
        problem = f"{name} is connected, but does not report its state: {member.error}."
        if member.error == OLDER_RELEASE:
            yield finding("note", "version", problem, COMPLETE_UPGRADE)
            yield from _vote(facts, member)
        else:
            look = "check whether it is overloaded, and whether new connections reach its peer port"
            yield finding("warning", "silent", problem, do(by_hand(look)))
        return
    start, remove = do(Step(Action.START, it)), Step(Action.MEMBER_REMOVE, it)
    up, voters = _voters(facts)
    may_change = bool(facts.leader) and up > voters // 2
    if any(
        one.member == member.id and one.matter in _STRANGERS
        for each in facts.reports
        for one in each.refused
    ):
        problem = f"A member of another cluster runs at the address of {name}."
        remedy = do(by_hand("keep its directory: it may have your data"))
    elif not member.name:
        problem = f"The member {name} was added, but has never started."
        remedy = start | do(remove, when=When.OTHERWISE) if may_change else start
    else:
        is_last = member.role == VOTER and up == voters // 2 + 1
        risk = " One more failure stops the cluster." if is_last else ""
        problem = f"{name} cannot be reached: {member.error}.{risk}"
        remedy = start | _mend_network("its log and its disk", When.LASTS)
        if may_change:
            moved = Step(Action.MEMBER_UPDATE, it)
            anew = Step(Action.MEMBER_ADD, it, detail="as a new member")
            remedy |= do(moved, when=When.ADDRESS_CHANGED)
            remedy |= do(remove, anew, when=When.LOST_FOR_GOOD)
    yield finding("warning", "down", problem, remedy)


def replication(facts: Facts, member: Member, vitals: Vitals) -> Iterator[Finding]:
    """Find a member without a leader, without a connection, or far behind."""
    held_back = _held_back(facts) | {each.id for each in facts.reports if each.refuses_clients}
    if member.id in held_back:
        return  # `upgrade` or `directories` has the reason.
    mend = _mend_network("its log, the peer URLs, the firewall and the peer certificates")
    # A connection has two ends; the one with the lower id reports it.
    unlinked = [e.id for e in facts.reports if e.id > member.id and e.id not in vitals.linked]
    unlinked = [each for each in unlinked if each not in held_back]
    if facts.leader and not vitals.leader and not vitals.is_disk_stalled:
        problem = f"{member.label} has no leader, although others have one: its clients fail."
        yield finding("critical", "leader", problem, mend)
    if unlinked:
        problem = f"{member.label} has no connection to {', '.join(map(facts.label_of, unlinked))}."
        yield finding("warning", "link", problem, mend)
    if member.entries_behind >= ENTRIES_BEHIND_MAX:
        yield finding(
            "warning", "lag", f"{member.label} is {member.entries_behind:,} log entries behind.",
            do(Step(Action.WAIT, detail="until it has caught up, before you restart another"))
            | do(by_hand("check its disk, CPU and network"), when=When.LASTS),
        )  # fmt: skip


def replacement(facts: Facts, member: Member, vitals: Vitals) -> Iterator[Finding]:
    """Find a member that has no vote yet, or whose directory was replaced."""
    if vitals.refuses_clients:
        return  # `directories` says what it waits for.
    yield from _vote(facts, member)
    if Repair.DIRECTORY in (vitals.repairs or ()):
        it = named(facts, member.id)
        yield finding(
            "warning", "replaced",
            f"The data directory of {member.label} was replaced: it was empty, old or damaged.",
            _back_to_volume(facts, member)
            | do(by_hand("check its disk"), Step(Action.ACKNOWLEDGE, it)),
        )  # fmt: skip


def lost_writes(_: Facts, member: Member, vitals: Vitals) -> Iterator[Finding]:
    """Find old files that may hold writes which the cluster lacks."""
    if vitals.lost_writes:
        yield finding(
            "critical", "lost",
            f"{member.label} has joined this cluster from another history: its old files may hold "
            "acknowledged writes that the cluster lacks.",
            do(by_hand("read the file LOST-WRITES in the folder before-join-TIME of its data "
                       "directory, and delete that file when you are done")),
        )  # fmt: skip


def _voters(facts: Facts) -> tuple[int, int]:
    """Return how many voters are up with a data directory that counts, and how many there are."""
    voters = [each for each in facts.members if each.role == VOTER]
    unfit = _unfit(facts)
    return sum(not facts.is_down(each) and each.id not in unfit for each in voters), len(voters)


def _unfit(facts: Facts) -> set[str]:
    return {each.id for each in facts.reports if each.refuses_clients and not each.leader}


def _way_to_quorum(facts: Facts) -> Remedy:
    voters = [each for each in facts.members if each.role == VOTER]
    ways: list[Remedy] = []
    if unfit := [each.id for each in voters if each.id in _unfit(facts)]:
        ways.append(mounting(named(facts, *unfit)))
    if down := [each.id for each in voters if facts.is_down(each)]:
        ways.append(do(Step(Action.START, named(facts, *down))))
        ways.append(do(Step(Action.MEND_NETWORK), when=When.LASTS))
    return reduce(Remedy.__or__, (*ways, *_ways_back_to_copies(facts), RECOVER, RESTORE))


def _mend_network(look_at: str, when: When = When.ALWAYS) -> Remedy:
    return do(by_hand(f"check {look_at}"), Step(Action.MEND_NETWORK), when=when)


def _held_back(facts: Facts) -> set[str]:
    return {one for each in facts.reports for one in each.held_back}


def _choices(
    facts: Facts, sides: dict[str, _Side], opponents: dict[str, set[str]]
) -> Iterator[Remedy]:
    """Yield a way to keep each history: those that serve first, and among equals the newest."""
    seen: set[str] = set()
    for kept in sorted(sides, key=lambda each: (sides[each].serves, sides[each]), reverse=True):
        if kept in seen:
            continue
        # Members with a common opponent are on the same side.
        allies = {each for each in sides if opponents[each] & opponents[kept]} - opponents[kept]
        seen |= allies
        case = f"keep the history of {facts.label_of(kept)}"
        if sides[kept].serves:
            others = sorted({one for each in allies for one in opponents[each]} - allies)
            note = "That also completes a restore which left out only such members."
            rejoin = Step(Action.REJOIN, named(facts, *others))
            yield do(rejoin, when=When.CHOICE, case=case, note=note)
        else:
            yield do(*recovery_from(named(facts, kept)), when=When.CHOICE, case=case)


def _refusals(facts: Facts) -> dict[str, str]:
    """Return the members whose data directory is not accepted, each with the matter."""
    found: dict[str, str] = {}
    for own in facts.reports:
        for other in own.refused:
            is_own = other.matter in (Matter.OUTDATED, Matter.CONSENT, Matter.NOT_ADDED)
            member = own.id if is_own else other.member
            if found.get(member) not in _NEED_CONSENT:
                found[member] = other.matter
    return found


def _ways_back_to_copies(facts: Facts) -> Iterator[Remedy]:
    """Yield what to do if old copies and the newest member together make a quorum."""
    voters = {each.id for each in facts.members if each.role == VOTER}
    filled = [each for each in facts.reports if each.id in voters and each.applied_index]
    accepted = [each for each in filled if each.id not in _refusals(facts)]
    if not accepted or len(accepted) == len(filled) or len(filled) <= len(voters) // 2:
        return
    newest = max(accepted, key=lambda each: (each.applied_term, each.applied_index))
    yield do(*RESTORE_STEPS, when=When.RESTORE_INCOMPLETE)
    yield do(Step(Action.ACCEPT_COPIES, named(facts, newest.id)), when=When.COPIES_PUT_BACK)


def _vote(facts: Facts, member: Member) -> Iterator[Finding]:
    if member.role != JOINING:
        return
    problem = f"{member.label} does not vote yet."
    if facts.leader:
        detail = "until it has caught up and passes /readyz, before you stop another member"
        yield finding("warning", "vote", problem, do(Step(Action.WAIT, detail=detail)))
    else:
        problem += " Only a leader can give it the vote."
        yield finding("warning", "vote", problem, do(_WAIT_FOR_QUORUM))


def _back_to_volume(facts: Facts, member: Member) -> Remedy:
    """Its own volume is outdated now: on it the member has no vote until a leader replaces it."""
    up, voters = _voters(facts)
    it = named(facts, member.id)
    if facts.leader and (member.role != VOTER or up - 1 > voters // 2):
        return mounting(it)
    if up < voters or any(each.role == JOINING for each in facts.members) or not facts.leader:
        step = Step(Action.WAIT, detail="until the other members are a quorum without it")
    else:
        step = by_hand(
            "move its present data directory onto that volume while it is stopped: the old one "
            "would cost the quorum"
        )
    return do(step, when=When.VOLUME_EXISTS)
