"""A program that assembles its own engine from Raft's parts, as the releases allowed, works."""

from importlib import import_module
from random import Random

import pytest

from net.raft import messages as wire
from net.raft.election import ElectionTimer
from net.raft.log import RaftLog
from net.raft.membership import Membership
from net.raft.read_index import ReadIndexClient
from net.raft.replica import RaftConfig, Replica, Timing
from net.raft.replicator import Entry, HardState, Outcome

NAMES = {
    "0.1.0": "leading.Leading following.Following voting.Voting makers.maker",
    "0.1.1": "leader.Leader follower.Follower votes.Votes factory.decisions_of",
}


class Member:
    """Member 1 of three, in term 1 and with links to the others."""

    def __init__(self, release: str, *, has_library_decide: bool) -> None:
        leader, follower, votes, factory = (
            getattr(import_module(f"net.raft.{module}"), name)
            for module, name in (each.split(".") for each in NAMES[release].split())
        )
        log, voters = RaftLog((0, 0), [Entry(1, 1, b"")]), dict.fromkeys((1, 2, 3), True)
        replica = Replica(RaftConfig(1), log, Membership(voters, ()), HardState(1, 0, 1), 1, 1)
        timer = ElectionTimer(Timing(), Random(0))
        self.replica, self.leader = replica, leader(replica, {})
        self.follower, self.votes = follower(replica, timer, {2, 3}), votes(replica, timer, {2, 3})
        make = factory(has_library_decide=has_library_decide)
        self.decisions = replica.decisions = make(replica, self.leader)
        for peer in (2, 3):
            self.leader.follower(peer).is_linked = True

    @property
    def state(self) -> tuple[int, int, int, bool]:
        """Term, vote, leader, and whether the decisions lead."""
        return self.replica.term, self.replica.vote, self.replica.leader, self.decisions.is_leader

    def sent(self, peer: int) -> list[wire.Message]:
        """End a step, with its writes durable; return its messages to a peer."""
        replica = self.replica
        replica.persist()
        replica.persisted(replica.next_sequence - 1)
        sent = [wire.decode(data) for to, data, _ in replica.out.messages if to == peer]
        replica.enter(replica.now_ms)
        return sent

    def elect(self) -> None:
        self.votes.on_election_timeout()
        self.votes.take(2, wire.PreVoteResponse(2))
        assert self.sent(2) == [wire.PreVote(2, 1, 1), wire.RequestVote(2, 1, 1, False)]
        self.votes.take(2, wire.RequestVoteResponse(2))
        assert self.state == (2, 1, 1, True)


@pytest.fixture(params=[("0.1.0", False), ("0.1.1", False), ("0.1.1", True)], ids=str)
def member(request: pytest.FixtureRequest) -> Member:
    release, has_library_decide = request.param
    return Member(release, has_library_decide=has_library_decide)


def test_a_voter_takes_over_the_term_of_a_candidate_and_votes_once(member: Member) -> None:
    for candidate in (3, 2):
        member.votes.take(candidate, wire.RequestVote(5, 1, 1, False))
    assert (member.state, member.sent(3)) == ((5, 3, 0, False), [wire.RequestVoteResponse(5)])


def test_a_follower_takes_over_term_leader_and_commit_index(member: Member) -> None:
    member.follower.append(2, wire.AppendEntries(4, 1, 1, 2, 7, [Entry(2, 4, b"a")]))
    assert (member.state, member.decisions.commit) == ((4, 0, 2, False), 2)
    assert member.sent(2) == [wire.AppendEntriesResponse(4, 2, False, 7)]
    member.follower.append(3, wire.AppendEntries(4, 2, 4, 2, 1, [Entry(3, 4, b"of a rival")]))
    member.follower.append(3, wire.AppendEntries(5, 1, 1, 2, 1, [Entry(2, 5, b"committed")]))
    assert (member.state, member.replica.log.last) == ((4, 0, 2, False), (2, 4))


def test_a_follower_that_ends_its_requests_keeps_its_new_leader(member: Member) -> None:
    member.follower.append(2, wire.AppendEntries(2, 1, 1, 1, 1, ()))
    member.follower.propose(8, b"a")
    member.follower.append(3, wire.AppendEntries(3, 9, 3, 1, 1, ()))
    member.follower.lose_leader()
    assert (member.state, member.replica.out.resolved) == ((3, 0, 3, False), [Outcome(8, False)])


def test_a_leader_commits_and_confirms_a_read(member: Member) -> None:
    member.elect()
    member.leader.propose(8, b"a")
    member.leader.tick()
    member.leader.acknowledged(2, wire.AppendEntriesResponse(2, 3, False, member.sent(2)[-1].stamp))
    member.leader.tick()
    member.leader.read(ReadIndexClient(2, 9))
    member.leader.begin_rounds()
    assert (member.decisions.commit, member.sent(2)[-1]) == (3, wire.ReadIndexResponse(2, 9, 3))


def test_a_leader_steps_down_for_a_higher_term(member: Member) -> None:
    member.elect()
    member.follower.append(3, wire.AppendEntries(3, 1, 1, 1, 1, [Entry(2, 3, b"")]))
    assert (member.state, member.replica.log.last) == ((3, 0, 3, False), (2, 3))


def test_a_leader_steps_down_without_a_quorum(member: Member) -> None:
    member.elect()
    member.leader.tick()
    member.replica.enter(3 * Timing().election_ms)
    member.leader.tick()
    assert not member.decisions.is_leader
