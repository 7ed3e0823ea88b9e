"""The Raft engine: implements the replication port, with the rules of `net.raft.decisions`.

The order within a step is fixed: inputs one by one, each with its consequences; then elections,
commit index and entries, ReadIndex rounds, committed entries, one persist, and the messages, each
with the persist that it waits for. No clock, randomness, files, threads or sockets of its own; it
reads old entries through `StoredLog`. An exception out of it ends the member.
"""

from collections.abc import Callable, Iterable, Sequence
from typing import cast

from core.cluster.landmarks import of_log
from core.model.tuples import new
from net.raft import replicator as raft
from net.raft.backlog import Backlog, StoredLog, newest
from net.raft.decisions import RaftDecisions
from net.raft.election import Chance, ElectionTimer
from net.raft.follower import Follower
from net.raft.leader import Leader, LeadershipTransfer
from net.raft.log import RaftLog
from net.raft.membership import Membership
from net.raft.messages import (
    AppendEntries,
    AppendEntriesResponse,
    ForwardedProposal,
    ForwardedProposalResponse,
    Heartbeat,
    HeartbeatResponse,
    HigherTerm,
    Message,
    NeedSnapshot,
    PreVote,
    PreVoteResponse,
    ReadIndexRequest,
    ReadIndexResponse,
    RequestVote,
    RequestVoteResponse,
    TimeoutNow,
    WireError,
    decode,
)
from net.raft.progress import Progress
from net.raft.read_index import ReadIndexClient
from net.raft.replica import RaftConfig, Replica
from net.raft.replicator import Configuration, Entry, LogBounds, Outcome, Persist, RaftOutput, Role
from net.raft.rules import RaftRules
from net.raft.stepping_down import SteppingDown
from net.raft.votes import Votes

Make = Callable[[Replica, Leader], RaftDecisions]
"""Creates the decisions of one engine."""
TERMS_AHEAD_MAX = 1 << 32
"""A message with a term further ahead is rejected: one flipped bit must not use up all terms."""
OWED_MS = 500
"""How often a term that the full disk refused is written again."""
_RAISING_TERM = (HigherTerm, AppendEntriesResponse, Heartbeat, HeartbeatResponse)
_OF_ELECTIONS = (PreVote, RequestVote, PreVoteResponse, RequestVoteResponse, TimeoutNow)
_NOTHING_ELSE = RaftOutput()[5:]
_ALONE_INPUTS = frozenset((raft.Propose, raft.Persisted, raft.ReadIndex))


class RaftEngine:
    """One member's engine, from start to stop. `entries`: what its journal holds after `base`.

    With that journal as `stored`, a leader keeps the log behind a snapshot in transfer.
    """

    def __init__(
        self,
        config: RaftConfig,
        bounds: LogBounds,
        *,
        base: tuple[int, int],
        entries: Iterable[Entry],
        chance: Chance,
        make: Make = RaftRules,
        stored: StoredLog | None = None,
    ) -> None:
        self._stored_to = self._dropped_to = base[0]
        """Up to where the journal could be dropped without a backlog, and up to where it was."""
        log = RaftLog(
            *newest(base, entries, applied=bounds.applied_index, size_bytes=config.kept_bytes)
        )
        applied = max(bounds.applied_index, log.base_index)
        assert applied <= log.last_index, "INV-LOG-COVERS-STATE"
        known = () if applied >= log.last_index else log.between(applied + 1, log.last_index)
        self._progress: dict[int, Progress] = {}
        self._linked: set[int] = set()
        self._replica = Replica(
            config, log, Membership(bounds.members, known), bounds.hard_state, applied, applied
        )
        self._replica.heed_log()
        self._election_timer = ElectionTimer(config.timing, chance)
        self._backlog = Backlog(self._replica, stored)
        self._leader = Leader(self._replica, self._progress, backlog=self._backlog)
        self._follower = Follower(self._replica, self._election_timer, self._linked)
        self._votes = Votes(self._replica, self._election_timer, self._linked)
        self._stepping_down = SteppingDown(self._replica, self._leader)
        self._replica.decisions = make(self._replica, self._leader)
        self._started = False
        self._is_alone = False
        self._owed_ms = 0
        self._held: list[tuple[int, bytes]] = []
        """Proposals that wait for the end of a leadership transfer: (token, payload)."""
        self._garbage = 0
        self._known = (self._replica.term, 0, False)
        self._role = Role(*self._known)

    # Properties of the port.

    @property
    def role(self) -> Role:
        """Term, leader, and whether this member leads, as of the last step."""
        return self._role

    @property
    def commit_index(self) -> int:
        """The highest index that is committed and given out to be applied."""
        return self._replica.commit

    @property
    def durable_index(self) -> int:
        """Index up to which this member has the log durably."""
        return self._replica.log.durable

    @property
    def held_by_others(self) -> int:
        """If above `durable_index`: up to where a majority without this member has the log."""
        decisions = self._replica.decisions
        return self._leader.held_by_followers() if decisions.is_leader else decisions.commit

    @property
    def members(self) -> Configuration:
        """The newest configuration in the log, committed or not."""
        return self._replica.membership.members

    def match_of(self, member: int) -> int:
        """As leader: up to which index a member has the log durably; else 0."""
        follower = self._progress.get(member)
        return follower.match if follower is not None and self._role.is_leader else 0

    def replaced_at(self, member: int) -> int:
        """Index of the newest log entry that replaces a member's data directory; 0 if none does."""
        return self._replica.membership.replaced_at(member)

    def lacks_room(self, member: int) -> bool:
        """Whether a member reported to this one, its leader, that its disk has no room."""
        follower = self._progress.get(member)
        return follower is not None and follower.lacks_room

    @property
    def needs_disk(self) -> bool:
        """Whether the cluster needs this voter's full disk: without it no majority is writing."""
        replica, members = self._replica, self._replica.membership
        others = [each for each in members.voters if each != replica.me]
        if len(others) == len(members.voters):
            return False
        if len(others) < members.majority:
            return True
        linked = sum(each in self._linked for each in others)
        is_stuck = replica.room.is_stuck(replica.now_ms, replica.config.timing.election_ms)
        return is_stuck and linked + 1 >= members.majority

    @property
    def refused_frames(self) -> int:
        """Number of rejected messages: malformed, or in contradiction to committed entries."""
        return self._garbage + self._follower.refused

    @property
    def is_contradicted(self) -> bool:
        """Whether `rival` leads without what this member has committed: another history."""
        return self._follower.is_contradicted

    @property
    def rival(self) -> int:
        """A linked member that contradicts this one, or leads in another's term; 0 for none."""
        return self._follower.rival

    @property
    def landmarks(self) -> Sequence[tuple[int, int]]:
        """The landmarks of the committed entries that the log holds."""
        log = self._replica.log
        return of_log(log.base_index, self._replica.commit, log.term_at)

    def step(self, now_ms: int, inputs: Sequence[raft.RaftInput]) -> RaftOutput:
        """Take inputs in order; return what must be done before the next step."""
        replica = self._replica
        replica.enter(now_ms)
        if self._is_alone and _ALONE_INPUTS.issuperset(map(type, inputs)):
            return self._step_alone(inputs)
        if not self._started:
            self._started = True
            self._election_timer.wait(now_ms)
            if replica.membership.voters == [replica.me]:
                self._election_timer.due_ms = now_ms + replica.config.alone_ms
        for given in inputs:
            self._take(given)
        decisions = replica.decisions
        if decisions.is_leader:
            self._leader.tick()
            if not decisions.is_leader:
                self._notice()
        elif now_ms >= self._election_timer.due_ms:
            self._votes.on_election_timeout()
            self._notice()
        if replica.room.is_held:
            self._keep_to_memory()
        if self._leader.transfer is not None or self._held:
            self._end_transfer()
        if decisions.commit > replica.commit:
            self._commit()
        if decisions.is_leader:
            self._leader.begin_rounds()
        if replica.owes_term:
            self._write_owed_term()
        replica.persist()
        self._is_alone = len(replica.membership.members) == 1 and self._leads_alone()
        return self._whole()

    # A cluster of one.

    def _leads_alone(self) -> bool:
        """Whether the only member leads, and nothing but its own disk can hold up a request."""
        replica = self._replica
        return (
            type(replica.decisions) is RaftRules
            and replica.decisions.is_leader
            and replica.log.term_at(replica.commit) == replica.term
            and not (replica.room.is_held or replica.owes_term or self._held)
            and self._leader.is_alone
        )

    def _step_alone(self, inputs: Sequence[raft.RaftInput]) -> RaftOutput:
        """Step by the rules of `net.raft.local`: what is durable is committed, reads need no round.

        The output is that of a whole step. Any other input takes a whole step, so a second member
        is added by Raft's rules.
        """
        replica, out = self._replica, self._replica.out
        reads: list[int] = []
        for given in inputs:
            if type(given) is raft.Propose:
                self._leader.propose(*given)
            elif type(given) is raft.Persisted:
                replica.persisted(given.sequence)
            elif type(given) is raft.ReadIndex:
                reads.append(given.token)
        if replica.log.durable > replica.commit:
            cast(RaftRules, replica.decisions).commit_alone()
            self._commit()
        for token in reads:
            out.read_ready.append((token, replica.commit))
        replica.persist()
        made = (out.persist, out.messages, out.apply, out.read_ready, out.resolved)
        return new(RaftOutput, made + _NOTHING_ELSE)

    # Inputs.

    def _take(self, given: raft.RaftInput) -> None:
        """Take one input; only messages and rare inputs can change term or leader.

        A class pattern costs ten times a test of the type (hot path).
        """
        replica = self._replica
        if type(given) is raft.Receive:
            self._receive(*given)
            self._notice()
        elif type(given) is raft.Persisted:
            replica.persisted(given.sequence)
        elif type(given) is raft.Propose:
            self._propose(*given)
        elif type(given) is raft.ReadIndex:
            if replica.decisions.is_leader:
                self._leader.read(ReadIndexClient(replica.me, given.token))
            else:
                self._follower.read(given.token)
        elif type(given) is not raft.Tick:
            self._take_rare(given)
            self._notice()

    def _take_rare(self, given: raft.RaftInput) -> None:
        replica = self._replica
        match given:
            case raft.LinkUp(peer) | raft.LinkDown(peer):
                self._link(peer, up=isinstance(given, raft.LinkUp))
            case raft.PersistRefused(sequence, durable):
                self._refuse(sequence)
                self._backlog.release()
                self._cut(min(durable, replica.applied))
            case raft.DiskRoom():
                self._disk_room(given)
            case raft.DiskState():
                self._disk_state(given)
            case raft.SnapshotTaken():
                self._cut(self._spared(given.index))
            case raft.SnapshotSent(peer, well):
                self._leader.follower(peer).got_snapshot(replica.now_ms, well=well)
                self._backlog.transfer_ended(peer, well=well)
            case raft.SnapshotReceived():
                self._snapshot(given)
            case raft.SnapshotInstalled():
                self._installed(given)
            case raft.Withhold(is_withheld):
                self._withhold(is_withheld=is_withheld)
            case raft.Transfer():
                self._transfer(given)
            case _:
                assert isinstance(given, raft.ChangeMember), "`_take` has all other inputs"
                self._change(given)

    def _notice(self) -> None:
        """Handle a change of term or leader: end leadership, and the requests to the old leader."""
        replica = self._replica
        decisions = replica.decisions
        leads = decisions.is_leader
        if not leads and replica.leader == replica.me:
            replica.leader = 0
        if self._known[2] and not leads:
            self._end_leading()
        known = (replica.term, replica.leader, leads)
        if known != self._known:
            self._follower.lose_leader()
            self._known = known

    def _end_leading(self) -> None:
        self._leader.end()
        if not self._replica.leader:  # A known leader has just sent AppendEntries.
            self._election_timer.forget_leader()
        self._election_timer.wait(self._replica.now_ms)

    def _propose(self, token: int, payload: bytes) -> None:
        if self._leader.transfer is not None:
            self._held.append((token, payload))
        elif self._replica.decisions.is_leader:
            self._leader.propose(token, payload)
        else:
            self._follower.propose(token, payload)

    def _change(self, given: raft.ChangeMember) -> None:
        if self._replica.decisions.is_leader:
            self._leader.change(given)
        else:
            self._replica.out.resolved.append(Outcome(given.token, refused=True))

    def _withhold(self, *, is_withheld: bool) -> None:
        replica = self._replica
        self._votes.is_withheld = is_withheld
        if is_withheld and replica.decisions.is_leader:
            self._resign()
        elif not is_withheld and replica.membership.voters == [replica.me]:
            self._election_timer.due_ms = replica.now_ms

    def _link(self, peer: int, *, up: bool) -> None:
        replica = self._replica
        follower = self._leader.follower(peer)
        follower.is_linked = up
        follower.has_new_link(replica.now_ms)
        (self._linked.add if up else self._linked.discard)(peer)
        self._follower.forget_rival(peer)
        if up:
            self._leader.linked(peer)
            if not replica.decisions.is_leader:
                self._follower.leader_relinked(peer)
        elif replica.decisions.is_leader:
            self._leader.leaves(peer)
        elif peer == replica.leader:
            self._follower.drop_forwarded()
            if replica.config.hurries:
                self._election_timer.lost_link(replica.now_ms)

    # Messages.

    def _receive(self, peer: int, data: bytes) -> None:
        try:
            message = decode(data)
        except WireError:
            self._garbage += 1
            return
        replica = self._replica
        term = replica.term
        if message.term > term + TERMS_AHEAD_MAX:
            self._garbage += 1
            return
        if type(message) is AppendEntries:
            if message.term < term:
                self._follower.reject_older_term(peer)
            else:
                self._follower.append(peer, message)
            return
        is_member = peer in replica.membership.members
        if message.term > term and is_member and isinstance(message, _RAISING_TERM):
            replica.decisions.follow(peer, message.term)
            replica.leader = 0
        elif type(message) is AppendEntriesResponse:
            if replica.decisions.is_leader:
                self.take_as_leader(peer, message)
        elif isinstance(message, _OF_ELECTIONS):
            self._votes.take(peer, message)
        elif isinstance(message, Heartbeat):
            if message.term == term:
                replica.send(peer, HeartbeatResponse(term, message.round))
            else:
                self._follower.reject_older_term(peer)
        elif isinstance(message, ForwardedProposalResponse):
            self._follower.proposal_answered(message)
        elif isinstance(message, ReadIndexResponse):
            self._follower.read_index_answered(message)
        elif replica.decisions.is_leader and is_member:
            self.take_as_leader(peer, message)
        elif isinstance(message, ForwardedProposal):
            self._leader.answer(peer, message)
        elif isinstance(message, ReadIndexRequest):
            replica.send(peer, ReadIndexResponse(term, message.token, 0))

    def take_as_leader(self, peer: int, message: Message) -> None:
        """Handle the messages that only a leader answers."""
        leader, term = self._leader, self._replica.term
        if isinstance(message, AppendEntriesResponse) and message.term == term:
            leader.acknowledged(peer, message)
        elif isinstance(message, NeedSnapshot) and message.term == term:
            leader.snapshot_needed(peer, message)
        elif isinstance(message, HeartbeatResponse) and message.term == term:
            leader.heartbeat_answered(peer, message)
        elif isinstance(message, ForwardedProposal):
            leader.forwarded(peer, message)
        elif isinstance(message, ReadIndexRequest):
            leader.read_index(peer, message)

    # Leadership transfer.

    def _transfer(self, given: raft.Transfer) -> None:
        replica, target = self._replica, given.target
        if (
            not replica.decisions.is_leader
            or self._leader.transfer is not None
            or not replica.membership.votes(target)
            or not self._leader.follower(target).is_linked
        ):
            replica.out.transferred.append((given.token, target == replica.leader != 0))
            return
        if target == replica.me:
            replica.out.transferred.append((given.token, True))
            return
        due_ms = replica.now_ms + replica.config.timing.election_ms
        self._leader.transfer = LeadershipTransfer(given.token, target, due_ms)

    def _end_transfer(self) -> None:
        """Once a transfer ends, append the proposals that waited for it, or forward them."""
        replica, transfer = self._replica, self._leader.transfer
        if transfer is not None:
            if replica.decisions.is_leader:
                return
            if not replica.leader and replica.now_ms < transfer.due_ms:
                return
            self._leader.transfer = None
            well = replica.leader == transfer.target
            replica.out.transferred.append((transfer.token, well))
        held, self._held = self._held, []
        for token, payload in held:
            self._propose(token, payload)
        if replica.decisions.is_leader:
            self._leader.tick()
            self._notice()

    # Snapshots and the disk.

    def _spared(self, index: int) -> int:
        """Return where to cut the log once the store has all up to `index` durably.

        `kept_entries` stay for followers, or as many of them as fit `kept_bytes`.
        """
        replica, config = self._replica, self._replica.config
        wanted = replica.applied - config.kept_entries
        return min(index, replica.applied, max(wanted, replica.log.base_within(config.kept_bytes)))

    def _cut(self, upto: int) -> None:
        """Drop the log up to an index that the store holds durably; a backlog stays on disk."""
        replica, log = self._replica, self._replica.log
        upto, size_bytes = min(upto, log.durable), log.size_bytes
        if log.cut(upto):
            replica.membership.cut(upto)
            if replica.decisions.is_leader:
                self._leader.cut()
        self._stored_to = max(self._stored_to, upto)
        cut_bytes = size_bytes - log.size_bytes
        floor = self._backlog.droppable(self._stored_to, cut_bytes, self._progress)
        if floor > self._dropped_to:
            self._dropped_to = floor
            replica.out.persist.append(Persist(0, drop_to=floor))

    def _snapshot(self, given: raft.SnapshotReceived) -> None:
        replica, log = self._replica, self._replica.log
        index, term = given.index, given.term
        if index <= replica.commit or replica.decisions.is_leader or replica.installing:
            return
        if log.base_index <= index and log.matches(index, term):
            return  # The log has all of it; the leader's next message moves the commit index.
        replica.installing = index
        log.restart(index, term)
        self._dropped_to = index  # The journal starts anew there.
        replica.room.held_bytes = 0
        replica.out.install = (index, term)
        replica.applied = replica.commit = index
        replica.heed_log()
        replica.decisions.resign()
        self._election_timer.wait(replica.now_ms)

    def _installed(self, given: raft.SnapshotInstalled) -> None:
        replica = self._replica
        replica.installing = 0
        replica.membership.restart(given.members)
        self._follower.skipped(given.index)
        self._election_timer.wait(replica.now_ms)
        if replica.leader:
            replica.send(replica.leader, AppendEntriesResponse(replica.term, given.index, False, 0))

    def _disk_room(self, given: raft.DiskRoom) -> None:
        """Handle news of disk space: the disk takes entries again, or only terms and votes."""
        replica = self._replica
        if given.writes:
            replica.room.regain(is_free=given.is_free)
        elif replica.membership.voters != [replica.me]:
            replica.hold(replica.next_sequence)

    def _disk_state(self, state: raft.DiskState) -> None:
        """Handle news of the disk's delay: a leader that is left behind steps down."""
        replica = self._replica
        replica.room.set_disk(state)
        is_in_the_way = state is raft.DiskState.LEFT_BEHIND and replica.decisions.is_leader
        if is_in_the_way and self._stepping_down.is_due():
            self._stepping_down.name_successor()
            self._resign()

    def _refuse(self, sequence: int) -> None:
        """Handle a full disk: keep entries in memory, or refuse them in a cluster of one."""
        replica = self._replica
        if replica.membership.voters == [replica.me]:
            self._withdraw(sequence)
            return
        # The refused persist had entries. Without them the term may fit: try at once, and later
        # every `OWED_MS`.
        self._owed_ms = replica.now_ms + OWED_MS * replica.room.is_held
        replica.hold(sequence)

    def _keep_to_memory(self) -> None:
        """As leader with a full disk: step down once memory is full as well."""
        replica, room = self._replica, self._replica.room
        if not replica.decisions.is_leader:
            return
        commit, last_index = replica.decisions.commit, replica.log.last_index
        room.saw(replica.now_ms, last_index=last_index, commit=commit)
        if room.is_full:
            self._resign()

    def _withdraw(self, sequence: int) -> None:
        """Handle a full disk in a cluster of one: drop what was refused, and step down."""
        replica = self._replica
        keep = replica.withdraw(sequence)
        replica.membership.truncated(keep + 1)
        self._leader.withdraw(keep)
        self._owed_ms = replica.now_ms + OWED_MS
        self._resign()

    def _resign(self) -> None:
        """Become a follower at once, in the same term."""
        replica = self._replica
        replica.decisions.resign()
        replica.leader = 0
        self._election_timer.wait(replica.now_ms)
        self._notice()
        if replica.membership.voters == [replica.me]:
            self._election_timer.due_ms = replica.now_ms + 1

    def _commit(self) -> None:
        """Give out entries that are committed and durable here.

        While the disk has no room, committed entries are given out that only the other members
        have written.
        """
        replica, log = self._replica, self._replica.log
        if replica.installing:
            return
        commit = replica.decisions.commit
        if commit > log.durable and not replica.room.is_held:
            commit = log.durable
        if commit <= replica.commit:
            return
        for entry in log.between(replica.commit + 1, commit):
            replica.out.apply.append(entry)
            self._leader.applied(entry.index)
            self._follower.applied(entry.index, entry.term)
        replica.applied = replica.commit = commit
        members = replica.membership
        removed = replica.me not in members.members and members.changed_at <= commit
        if removed and replica.decisions.is_leader:
            self._resign()

    def _write_owed_term(self) -> None:
        """Write the term that the full disk refused, if it is time."""
        replica = self._replica
        has_news = replica.log.has_changed and not replica.room.is_held
        if replica.now_ms >= self._owed_ms or has_news:
            replica.has_voted = True

    def _whole(self) -> RaftOutput:
        replica, out = self._replica, self._replica.out
        role = None
        if self._role != self._known:
            role = self._role = Role(*self._known)
        values = (
            out.persist,
            replica.gated() if out.messages else [],
            out.apply,
            out.read_ready,
            out.resolved,
            role,
            self._next_deadline_ms(),
            out.read_lost,
            out.send_snapshot,
            out.install,
            out.transferred,
            self._leader.soon_ms if self._role.is_leader else None,
        )
        return new(RaftOutput, values)

    def _next_deadline_ms(self) -> int | None:
        replica = self._replica
        leads, transfer = replica.decisions.is_leader, self._leader.transfer
        due_ms = self._leader.next_deadline_ms() if leads else self._election_timer.due_ms
        if leads and (soon_ms := self._leader.soon_ms) is not None:
            due_ms = soon_ms if due_ms is None or soon_ms < due_ms else due_ms
        if transfer is None and not replica.owes_term:
            return due_ms
        times = [] if due_ms is None else [due_ms]
        if transfer is not None:
            times.append(transfer.due_ms)
        if replica.owes_term:
            times.append(self._owed_ms)
        return min(times)
