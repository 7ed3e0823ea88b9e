"""Planted bugs of Raft's elections and membership changes.

Each removes something that the engine stores or checks. `sim.consensus.raft_checker` must find the
result.
"""

# Planted bugs use internals of the product.
# pyright: reportPrivateUsage=false

from collections.abc import Callable, Generator

from attrs import evolve

from core.cluster import pending_change
from core.cluster.reconfig_check import LeaderView
from core.model.errors import Failure
from core.model.operations import MembersChange
from net.raft.election import ElectionTimer
from net.raft.log import RaftLog
from net.raft.membership import Membership as Configurations
from net.raft.messages import PreVote, RequestVote
from net.raft.replica import Replica
from net.raft.replicator import Change, HardState
from net.raft.roles.leader import Leader
from net.raft.roles.votes import Votes
from sim.environment.swapping import swapped
from sim.histories.ops import Admin, Put
from sim.plans.plan import Item
from sim.planted.bug import Catalogue, ask, fault, script

ELECTING = Catalogue()

_ROUND_MS = 7_000


def _one_voter_falls(begin_ms: int, voted_ms: int) -> tuple[Item, ...]:
    """Elect member 1 with the vote of 0, crash 0 right after it, and let 2 ask 0 for a vote too."""
    voted_ms += begin_ms + 2_000
    cut = [{"from": a, "to": b, "ms": 2_900} for a, b in ((1, 2), (2, 1))]
    return (
        fault(begin_ms, "transfer", member=0),
        *(fault(begin_ms + 1_900, "clog", **way) for way in cut),
        fault(begin_ms + 2_000, "transfer", member=1),
        fault(voted_ms, "clog", **{"from": 1, "to": 0, "ms": 2_700}),
        fault(voted_ms + 2, "crash", member=0, down_ms=20, survival="none"),
    )


def _voters_fall(rounds: int) -> tuple[Item, ...]:
    return tuple(
        item
        for number in range(rounds)
        for item in _one_voter_falls(500 + number * _ROUND_MS, 66 + 4 * number)
    )


_FALLS = script(
    *_voters_fall(8), engine="raft", link_ms=20, watchers=1, end_ms=8 * _ROUND_MS + 1_000
)


@ELECTING.bug(
    "raft-safety",
    row=5,
    budget=0,
    engine="raft",
    workload="register",
    members=3,
    spares=0,
    operations=50,
    link_ms=20,
    nemesis_ms=300,
    duration_ms=60_000,
    faults=["process", "partition", "operations"],
    directed=_FALLS,
)
def raft_vote_is_not_kept() -> Generator[None]:
    """A vote is not stored: after a restart the member can vote again in the same term."""
    persist = Replica.persist

    def forgetful(self: Replica) -> None:
        persist(self)
        asked = self.out.persist
        if asked and (state := asked[-1].hard_state) is not None:
            asked[-1] = asked[-1]._replace(hard_state=state._replace(vote=0))

    def anyway(self: ElectionTimer, _majority: int) -> bool:
        return self.pre_vote_term > 0

    # PreVote is disabled, because it would prevent most second votes.
    with swapped(Replica, "persist", forgetful), swapped(ElectionTimer, "has_pre_votes", anyway):
        yield


@ELECTING.bug(
    "raft-safety",
    row=6,
    budget=0,
    engine="raft",
    workload="register",
    members=3,
    spares=0,
    operations=50,
    link_ms=20,
    nemesis_ms=300,
    duration_ms=60_000,
    faults=["process", "partition", "operations"],
    directed=_FALLS,
)
def raft_term_is_not_kept() -> Generator[None]:
    """Term and vote are not stored: a restarted member has the term of its last entry."""
    persist = Replica.persist

    def forgetful(self: Replica) -> None:
        persist(self)
        asked = self.out.persist
        if asked and asked[-1].hard_state is not None:
            asked[-1] = asked[-1]._replace(hard_state=HardState(0, 0, 0))

    with swapped(Replica, "persist", forgetful):
        yield


_TWO_JOIN = (
    *(ask(500 + 10 * n, Put("k", str(n)), client=n % 4) for n in range(20)),
    fault(600, "transfer", member=0),
    ask(2_000, Admin("member_learn", 3)),
    ask(3_500, Admin("member_learn", 4)),
    *(
        fault(6_000, "clog", **{"from": a, "to": b, "ms": 2_950})
        for one in (1, 2)
        for other in (0, 3, 4)
        for a, b in ((one, other), (other, one))
    ),
    ask(6_050, Admin("member_promote", 3), client=0),
    ask(6_100, Admin("member_promote", 4), client=1),
    *(ask(6_500 + 20 * n, Put("k", f"one {n}"), client=2) for n in range(100)),
    *(ask(6_500 + 20 * n, Put("k", f"other {n}"), client=3, member=1) for n in range(100)),
)


@ELECTING.bug(
    "raft-safety",
    row=39,
    budget=0,
    engine="raft",
    workload="register",
    members=3,
    spares=3,
    snapshot_entries=0,
    faults=["membership", "partition"],
    directed=script(*_TWO_JOIN, engine="raft", spares=2, end_ms=10_000),
)
def raft_lets_two_changes_be_open() -> Generator[None]:
    """A membership change begins before the previous one is committed."""
    go_on = pending_change.MembershipQueue.propose_next

    def eager(self: pending_change.MembershipQueue, standing: pending_change.Leadership) -> object:
        self.under_way = 0
        return go_on(self, standing)

    def never(self: Configurations) -> int:
        return 0

    def no_refusal(_view: LeaderView, _command: MembersChange, *, strict: bool) -> Failure | None:
        return None

    with (
        swapped(pending_change.MembershipQueue, "propose_next", eager),
        swapped(Configurations, "changed_at", property(never)),
        swapped(pending_change, "quorum_refusal", no_refusal),
    ):
        yield


def _every_term(term: int) -> Callable[[RaftLog, int], int]:
    """Return a `RaftLog.term_at` by which all entries are of one term."""

    def term_at(_log: RaftLog, _index: int) -> int:
        return term

    return term_at


_LEADERS_FALL = script(
    *(ask(500 + 10 * n, Put("k", str(n)), client=n % 8, member=n % 3) for n in range(400)),
    fault(400, "slow_disk", member=1, ms=5_000, operation_ms=30),
    *(
        item
        for round_ms in (800, 2_600)
        for item in (
            fault(round_ms, "transfer", member=0),
            fault(round_ms + 800, "crash", member=0, down_ms=700, survival="all"),
        )
    ),
    engine="raft",
    clients=8,
    link_ms=10,
    timeout_ms=400,
    end_ms=5_000,
)
"""Leaders fall under writes. The next one has the slowest disk, so that it counts old entries."""


@ELECTING.bug(
    "raft-safety",
    budget=4,
    engine="raft",
    members=3,
    extras=["elections"],
    faults=[],
    operations=20,
    duration_ms=20_000,
    klass="raft-safety/INV-COMMIT-OWN-TERM",
    directed=_LEADERS_FALL,
)
def raft_counts_entries_of_earlier_terms() -> Generator[None]:
    """A leader commits an entry of an earlier term once a majority has it (Raft, figure 8)."""
    count = Leader.advance_commit

    def early(self: Leader) -> None:
        with swapped(RaftLog, "term_at", _every_term(self.replica.term)):
            count(self)

    with swapped(Leader, "advance_commit", early):
        yield


@ELECTING.bug(
    "raft-safety",
    budget=12,
    engine="raft",
    members=3,
    klass="raft-safety/INV-VOTE-UP-TO-DATE",
    directed=lambda: evolve(_FALLS(), seed=2),
)
def raft_votes_for_shorter_logs() -> Generator[None]:
    """A member votes for a candidate whose log lacks entries that its own log has."""

    def generous(_self: Votes, _message: PreVote | RequestVote) -> bool:
        return True

    with swapped(Votes, "is_up_to_date", generous):
        yield


@ELECTING.bug(
    "raft-safety",
    budget=4,
    engine="raft",
    spares=2,
    members=3,
    extras=["elections"],
    faults=[],
    operations=20,
    duration_ms=20_000,
    klass="raft-safety/INV-CHANGE-IN-TURN",
    directed=script(
        *(ask(300 + 20 * n, Put("k", str(n)), client=n % 4) for n in range(10)),
        fault(2_000, "transfer", member=0),
        fault(4_000, "transfer", member=1),
        *(
            ask(3_990 + 4 * n, Admin("member_learn", 3), client=n % 4, member=n % 3)
            for n in range(80)
        ),
        engine="raft",
        spares=2,
        link_ms=20,
        end_ms=8_000,
    ),
)
def raft_changes_members_before_it_committed() -> Generator[None]:
    """A new leader changes the members before it has committed an entry (Raft's bug of 2015)."""
    change = Leader.append_change

    def hasty(self: Leader, token: int, payload: bytes, wanted: Change) -> int:
        term = self.replica.term
        with swapped(RaftLog, "term_at", _every_term(term)):
            return change(self, token, payload, wanted)

    leads = property(lambda standing: bool(standing.leading_term))
    with (
        swapped(Leader, "append_change", hasty),
        swapped(pending_change.Leadership, "may_order", leads),
    ):
        yield


@ELECTING.bug(
    "raft-safety",
    budget=4,
    engine="raft",
    spares=2,
    members=3,
    extras=["elections"],
    faults=[],
    operations=20,
    duration_ms=20_000,
    klass="raft-safety/INV-NEWEST-CONFIGURATION",
    directed=script(
        *(ask(300 + 20 * n, Put("k", str(n)), client=n % 4) for n in range(10)),
        fault(2_000, "transfer", member=0),
        # The leader appends a change that no other member gets, and loses the next election.
        *(fault(4_000, "clog", **{"from": 0, "to": other, "ms": 5_000}) for other in (1, 2)),
        ask(4_050, Admin("member_learn", 3)),
        *(ask(6_500 + 20 * n, Put("k", f"new {n}"), client=1 + n % 3, member=1) for n in range(9)),
        engine="raft",
        spares=1,
        end_ms=10_000,
    ),
)
def raft_keeps_truncated_configurations() -> Generator[None]:
    """A member goes on with a configuration whose entry was truncated."""

    def never(_self: Configurations, _index: int) -> bool:
        return False

    with swapped(Configurations, "truncated", never):
        yield
