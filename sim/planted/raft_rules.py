"""Breaches of Raft's rules of conduct. A cluster only gets slower by them; the fuzzer sees them."""

from collections.abc import Generator

from net.raft import stepping_down
from net.raft.backlog import Backlog
from net.raft.disk_faults import DiskFaults
from net.raft.dispatch import Dispatcher
from net.raft.election import ElectionTimer
from net.raft.log import RaftLog
from net.raft.messages import AppendEntries, RequestVote, kind_of
from net.raft.progress import Progress
from net.raft.read_index import ReadIndexRounds
from net.raft.replicator import Change
from net.raft.roles.follower import Follower
from net.raft.roles.leader import Leader
from net.raft.roles.votes import Votes
from net.raft.room import Room
from sim.environment.swapping import swapped
from sim.planted.bug import Catalogue
from sim.planted.parts import found_by

RAFT_RULES = Catalogue()


def _nothing(*_: object, **__: object) -> None:
    """Stand for a method that is left out."""


@found_by("raft", RAFT_RULES, seed=30, budget=50)
def pre_votes_outlive_their_term() -> Generator[None]:
    """A member that has entered a term counts the PreVotes for it towards the next one."""
    with swapped(ElectionTimer, "end_pre_vote", _nothing):
        yield


@found_by("raft", RAFT_RULES, seed=2, budget=10)
def rejections_raise_no_term() -> Generator[None]:
    """A member that is told of a higher term stays in its own."""
    receive = Dispatcher.receive

    def deaf(dispatcher: Dispatcher, peer: int, data: bytes) -> None:
        if kind_of(data) != "HigherTerm" or peer not in dispatcher.follower.linked:
            receive(dispatcher, peer, data)

    with swapped(Dispatcher, "receive", deaf):
        yield


@found_by("raft", RAFT_RULES, seed=2, budget=4)
def old_leaders_get_no_answer() -> Generator[None]:
    """A leader of an older term is not told the newer one."""
    with swapped(Follower, "reject_older_term", _nothing):
        yield


@found_by("raft", RAFT_RULES, seed=4, budget=10)
def successors_get_no_vote() -> Generator[None]:
    """A member enters the term of a leadership transfer, but does not vote in it."""
    cast_vote = Votes.cast_vote

    def grudging(votes: Votes, peer: int, message: RequestVote) -> bool:
        return not message.handed and cast_vote(votes, peer, message)

    with swapped(Votes, "cast_vote", grudging):
        yield


@found_by("raft", RAFT_RULES, seed=0, budget=4)
def pre_votes_need_one_more() -> Generator[None]:
    """A member campaigns only with one PreVote more than a majority."""
    has_pre_votes = ElectionTimer.has_pre_votes

    def demanding(timer: ElectionTimer, majority: int) -> bool:
        return has_pre_votes(timer, majority + (majority > 1))

    with swapped(ElectionTimer, "has_pre_votes", demanding):
        yield


@found_by("raft", RAFT_RULES, seed=0, budget=4)
def election_timers_run_long() -> Generator[None]:
    """A follower waits up to three election timeouts for its leader."""
    wait = ElectionTimer.wait

    def late(timer: ElectionTimer, now_ms: int) -> None:
        wait(timer, now_ms + timer.timing.election_ms)

    with swapped(ElectionTimer, "wait", late):
        yield


@found_by("raft", RAFT_RULES, seed=2, budget=4)
def leaders_skip_check_quorum() -> Generator[None]:
    """A leader that no majority answers goes on leading."""
    replicate = Leader.replicate

    def confident(leader: Leader) -> bool:
        for follower in leader.progress.values():
            follower.heard_ms = leader.replica.now_ms
        return replicate(leader)

    with swapped(Leader, "replicate", confident):
        yield


@found_by("raft", RAFT_RULES, seed=0, budget=4)
def followers_seem_to_hold_everything() -> Generator[None]:
    """A leader reports its own last index as what its followers hold."""

    def own(leader: Leader) -> int:
        return leader.replica.log.last_index

    with swapped(Leader, "held_by_followers", own):
        yield


@found_by("raft", RAFT_RULES, seed=0, budget=4)
def commits_wait_for_a_heartbeat() -> Generator[None]:
    """A leader moves its commit index only when heartbeats are due."""
    advance = Leader.advance_commit

    def lazy(leader: Leader) -> None:
        if (leader.next_deadline_ms() or 0) <= leader.replica.now_ms:
            advance(leader)

    with swapped(Leader, "advance_commit", lazy):
        yield


@found_by("raft", RAFT_RULES, seed=0, budget=4)
def commits_are_told_late() -> Generator[None]:
    """Followers learn of a commit only with the next entries or heartbeat."""
    with swapped(Leader, "must_send", _nothing):
        yield


@found_by("raft", RAFT_RULES, seed=0, budget=4)
def heartbeats_commit_nothing() -> Generator[None]:
    """A follower takes the commit index only from messages with entries."""
    append = Follower.append

    def deaf(follower: Follower, peer: int, message: AppendEntries) -> None:
        append(follower, peer, message if message.entries else message._replace(commit=0))

    with swapped(Follower, "append", deaf):
        yield


@found_by("raft", RAFT_RULES, seed=4, budget=10)
def confirmations_skip_older_rounds() -> Generator[None]:
    """The confirmation of a ReadIndex round does not count for the rounds before it."""

    def only(rounds: ReadIndexRounds, member: int, number: int) -> None:
        if number in rounds.begun:
            rounds.confirm_one(member, number)

    with swapped(ReadIndexRounds, "confirm", only):
        yield


@found_by("raft", RAFT_RULES, seed=12, budget=25)
def slow_leaders_leave_untested() -> Generator[None]:
    """A leader with a hanging disk steps down without testing whether its followers write."""
    with swapped(stepping_down, "TRIAL_ENTRIES", 0):
        yield


@found_by("raft", RAFT_RULES, seed=7, budget=10)
def removals_ignore_the_links() -> Generator[None]:
    """A leader removes a voter although it reaches no majority of the remaining ones."""
    append_change = Leader.append_change

    def blind(leader: Leader, token: int, payload: bytes, change: Change) -> int:
        unlinked = [each for each in leader.progress.values() if not each.is_linked]
        for each in unlinked:
            each.is_linked = True
        index = append_change(leader, token, payload, change)
        for each in unlinked:
            each.is_linked = False
        return index

    with swapped(Leader, "append_change", blind):
        yield


@found_by("raft", RAFT_RULES, seed=21, budget=25)
def logs_ignore_their_size() -> Generator[None]:
    """A checkpoint keeps the usual number of entries, however large they are."""

    def unchanged(log: RaftLog, _size_bytes: int) -> int:
        return log.base_index

    with swapped(RaftLog, "base_within", unchanged):
        yield


@found_by("raft", RAFT_RULES, seed=51, budget=50)
def backlogs_outlive_their_leader() -> Generator[None]:
    """A member that no longer leads still keeps the entries behind a snapshot that it sent."""
    with swapped(Backlog, "release", _nothing):
        yield


@found_by("raft", RAFT_RULES, seed=0, budget=4)
def rivals_are_never_forgotten() -> Generator[None]:
    """A second leader of a term is still reported after its link has closed."""
    with swapped(Follower, "forget_rival", _nothing):
        yield


@found_by("raft", RAFT_RULES, seed=12, budget=25)
def late_responses_lower_the_match() -> Generator[None]:
    """A response that another has overtaken moves a follower's match index back."""
    reaches = Progress.reaches

    def trusting(follower: Progress, upto: int) -> None:
        follower.match = upto
        reaches(follower, upto)

    with swapped(Progress, "reaches", trusting):
        yield


@found_by("raft", RAFT_RULES, seed=1, budget=10)
def followers_hold_entries_without_limit() -> Generator[None]:
    """A follower whose disk is full or hangs keeps ever more entries in memory."""

    def always(*_: object, **__: object) -> bool:
        return True

    with swapped(Room, "takes", always):
        yield


@found_by("raft", RAFT_RULES, seed=1, budget=10)
def leaders_hold_entries_without_limit() -> Generator[None]:
    """A leader whose disk is full keeps ever more entries in memory."""
    with swapped(DiskFaults, "limit_memory", _nothing):
        yield
