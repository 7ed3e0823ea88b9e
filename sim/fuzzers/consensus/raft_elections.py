"""Terms and elections: when an engine must act, and when it must not.

    terms       a message raises the term exactly as `net.raft.dispatch` lists
    answers     a leader of an older term is told the newer one; that of this term gets its answer
    votes       a RequestVote is granted exactly as the paper says (5.2, 5.4.1)
    campaigns   need a majority of PreVotes or a TimeoutNow, and begin as soon as they have that
    timer       runs for one to two election timeouts; then every linked voter gets a PreVote

Most rules judge only steps with one input, for which the state before the step is known.
"""

from typing import Final

from net.raft import messages as wire, replicator as raft
from net.raft.messages import Message
from net.raft.replicator import DiskState
from sim.fuzzers.consensus.raft_conduct import TIMING, Conduct, Stepped
from sim.fuzzers.consensus.raft_member import RaftMember
from sim.fuzzers.fuzzer import same

_FROM_MEMBERS: Final = (
    wire.HigherTerm, wire.AppendEntriesResponse, wire.ReadIndexProbe, wire.ReadIndexProbeResponse,
)  # fmt: skip
_ENDING_CAMPAIGNS: Final = (raft.PersistRefused, raft.SnapshotReceived)


class ElectionRules:
    """The rules for one life of a member. `check` precedes `Conduct.step`.

    `is_own`: Trine decides. pysyncobj gives up its campaign when its log is cut.
    """

    def __init__(self, member: RaftMember, conduct: Conduct, *, is_own: bool) -> None:
        self._ending_campaigns = _ENDING_CAMPAIGNS + (() if is_own else (raft.SnapshotTaken,))
        self._member, self._engine, self._conduct = member, member.engine, conduct
        self._ballot = member.disk.ballot()
        """Term and vote, durable or not."""
        self._pre_votes: set[tuple[int, int]] = set()
        """(term, voter) of each PreVote that was ever granted."""
        self._round: set[int] | None = None
        """The supporters of the PreVote round under way."""
        self._votes: set[int] | None = None
        """The supporters of the campaign under way."""
        self._is_withheld, self._disk = False, DiskState.KEEPS_UP

    def check(self, step: Stepped) -> None:
        """Check a step, before its output is carried out."""
        before = self._ballot
        for persist in step.out.persist:
            if persist.hard_state is not None:
                self._ballot = persist.hard_state.term, persist.hard_state.vote
        self._note(step)
        campaigns = self._ballot[0] > step.role.term and self._ballot[1] == self._member.number
        if len(step.inputs) == 1 and step.heard:
            peer, message = step.heard[0]
            due = max(step.role.term, message.term * self._raises_term(step, peer, message))
            same("its term", self._engine.role.term, due + campaigns)
            if self._is_writing(step) and not campaigns:
                self._check_answer(step, peer, message)
                if isinstance(message, wire.RequestVote):
                    self._check_vote(step, peer, message, before)
            self._check_support(step, peer, message, campaigns=campaigns)
        elif len(step.inputs) > 1:
            self._round = self._votes = None
        self._check_campaign(step, campaigns=campaigns)
        self._check_timer(step)

    def _note(self, step: Stepped) -> None:
        for given in step.inputs:
            if isinstance(given, raft.Withhold):
                self._is_withheld = given.is_withheld
            elif isinstance(given, DiskState):
                self._disk = given
            elif isinstance(given, self._ending_campaigns):
                self._round = self._votes = None
        for peer, message in step.heard:
            if isinstance(message, wire.PreVoteResponse):
                self._pre_votes.add((message.term, peer))

    def _is_writing(self, step: Stepped) -> bool:
        """Whether the disk has taken all writes lately, so that `written` is the engine's log."""
        conduct = self._conduct
        return not (conduct.is_held or self._member.refuses or conduct.may_be_silent(step.now_ms))

    def _must_stand(self, step: Stepped) -> bool:
        """Whether nothing at all keeps this member from a campaign."""
        member = self._member
        is_fit = not self._is_withheld and self._disk is DiskState.KEEPS_UP
        is_voter = step.members.get(member.number, False)
        return is_fit and is_voter and self._is_writing(step) and not member.unsynced

    def _raises_term(self, step: Stepped, peer: int, message: Message) -> bool:
        if isinstance(message, wire.RequestVote):
            is_led = step.role.is_leader or self._conduct.hears_leader(step.now_ms)
            return not self._conduct.is_held and (message.handed or not is_led)
        if isinstance(message, _FROM_MEMBERS):
            return peer in step.members
        return isinstance(message, wire.AppendEntries)

    def _check_answer(self, step: Stepped, peer: int, message: Message) -> None:
        due: type | tuple[type, ...] | None = None
        if isinstance(message, wire.AppendEntries | wire.ReadIndexProbe):
            if message.term < step.role.term:
                due = wire.HigherTerm
            elif isinstance(message, wire.AppendEntries):
                due = (wire.AppendEntriesResponse, wire.NeedSnapshot) if message.entries else None
            elif message.term == step.role.term:
                due = wire.ReadIndexProbeResponse
        elif isinstance(message, wire.ForwardedProposal):
            due = wire.ForwardedProposalResponse
        elif isinstance(message, wire.ReadIndexRequest) and not step.role.is_leader:
            due = wire.ReadIndexResponse
        if due is not None:
            assert peer in step.receivers(due), f"it does not answer {type(message).__name__}"

    def _check_vote(
        self, step: Stepped, peer: int, asked: wire.RequestVote, before: tuple[int, int]
    ) -> None:
        if before == (asked.term, peer):
            return  # pysyncobj does not repeat a vote.
        log = self._member.written
        is_free = asked.term == self._engine.role.term and before <= (asked.term, 0)
        own = log.term_at(log.last_index) or 0, log.last_index
        is_due = is_free and (asked.last_term, asked.last_index) >= own
        same("it votes", peer in step.receivers(wire.RequestVoteResponse), is_due)

    def _check_support(
        self, step: Stepped, peer: int, message: Message, *, campaigns: bool
    ) -> None:
        """Require the next stage of an election as soon as a message allows it."""
        term, is_due = step.role.term, False
        if isinstance(message, wire.TimeoutNow):
            is_due = (message.term, peer) == (term, step.role.leader)
        elif isinstance(message, wire.PreVoteResponse):
            if self._round is not None and message.term == term + 1 and step.members.get(peer):
                self._round.add(peer)
                is_due = step.is_majority(self._round)
        elif isinstance(message, wire.RequestVoteResponse):
            if self._votes is not None and message.term == term:
                self._votes.add(peer)
                is_won = step.is_majority(self._votes)
                assert self._engine.role.is_leader or not is_won, "it does not lead, once elected"
        elif isinstance(message, wire.AppendEntries | wire.RequestVote):
            self._round = None  # Either may restart the timer.
        assert campaigns or not (is_due and self._must_stand(step)), "it does not campaign"

    def _check_campaign(self, step: Stepped, *, campaigns: bool) -> None:
        me, role = self._member.number, self._engine.role
        is_fit = not self._is_withheld and self._disk is DiskState.KEEPS_UP
        asks = bool(step.receivers(wire.PreVote))
        assert is_fit or not (campaigns or asks), "it campaigns, though withheld or too slow"
        if isinstance(step.inputs[0], raft.Withhold) and self._is_withheld:
            assert not role.is_leader, "it leads on, though withheld"
        if step.out.role is not None or step.is_due:
            self._round = None
        if step.out.role is not None:
            self._votes = None
        if campaigns:
            supporters = {me, *(each for term, each in self._pre_votes if term == role.term)}
            is_handed = any(type(each) is wire.TimeoutNow for _, each in step.heard)
            is_backed = step.is_majority(supporters) or self._engine.members != step.members
            assert is_handed or is_backed, "it campaigns without a majority of PreVotes"
            if len(step.inputs) == 1 and not role.is_leader:
                self._votes = {me}
        elif asks and len(step.inputs) == 1:
            self._round = {me}

    def _check_timer(self, step: Stepped) -> None:
        if self._engine.role.is_leader:
            return
        left_ms = (step.out.next_deadline_ms or 1 << 60) - step.now_ms
        assert left_ms <= 2 * TIMING.election_ms + 1, f"its election timer runs for {left_ms} ms"
        if len(step.inputs) > 1 or self._conduct.transfer or not self._is_writing(step):
            return
        if step.receivers((wire.RequestVoteResponse, wire.RequestVote, wire.PreVote)):
            assert left_ms > TIMING.election_ms, "it does not wait for the election's result"
        is_timeout = step.is_due and type(step.inputs[0]) is raft.Tick and not step.role.is_leader
        if is_timeout and self._must_stand(step) and not step.out.persist:
            voters = {each for each in self._conduct.linked if step.members.get(each)}
            same("it sends PreVote to", step.receivers(wire.PreVote), voters)
            same("its leader after an election timeout", self._engine.role.leader, 0)
