"""`Node`: the facade of the core. The driver passes one input and carries out the returned effects.

It admits commands, holds reads until they are linearizable, applies the log, answers clients,
notifies watchers, and decides lease expiry. It composes the other modules and adds only the order
of their calls. `work` does one bounded slice of background work: watch catch-up first, then long
reads and postponed requests, then freeing after a compaction, then deltas of superseded versions.

INV-APPLY-ONCE: an index is applied once, in order. INV-REPLY-AFTER-COMMIT: a command is answered
when it is applied, and it is applied when the log has it durably.
"""

from collections.abc import Sequence
from itertools import chain, repeat

from core.apply.agreement import MARK_EVERY, Agreement, Mark
from core.apply.auth import AuthChanged, TokenIssued
from core.apply.machine import Applied, LeaseGone, LeaseGranted, apply, grows, plain
from core.apply.packs import COMMANDS_MIN, apply_usual
from core.auth.command_codec import NEWEST_AUTH_KIND
from core.auth.permissions import refusal, watch_refusal
from core.auth.tokens import Tokens
from core.cluster.pending_change import OWN, Leadership, MembershipQueue
from core.events import inputs
from core.events.effects import (
    Effect,
    EndStream,
    Erase,
    Notify,
    Propose,
    ProposeChange,
    ReadIndex,
    Reply,
    TransferLeadership,
)
from core.events.inputs import CommandReceived, Committed, Input, QueryReceived
from core.events.watch_types import WatchStream
from core.lease.lessor import Lessor
from core.model import errors
from core.model.answers import Answer, CompactAnswer, LeaseKeepAliveAnswer, LeaseRevokeAnswer
from core.model.codec import LONG_ENTRY_KIND, Proposed, encode
from core.model.errors import Failure
from core.model.limits import (
    COMMAND_BYTES_MAX,
    GROWTH_PER_BYTE_MAX,
    PACK_BYTES_MAX,
    PROPOSALS_WAITING_MAX,
)
from core.model.members import Change
from core.model.operations import (
    AlarmKind,
    AlarmSet,
    AuthenticatedCommand,
    AuthenticatedQuery,
    Command,
    Compact,
    HashKv,
    LeaseExpire,
    LeaseKeepAlive,
    LeaseLeases,
    LeaseTimeToLive,
    MembersChange,
    Put,
    Range,
    RangeStream,
    Recheck,
    Txn,
)
from core.model.records import Version
from core.model.settings import NodeConfig as NodeConfig
from core.model.tuples import new
from core.mvcc.compaction import is_scrubbed, scrub_step
from core.mvcc.listing import is_long
from core.mvcc.quota import cost_of
from core.mvcc.ranges import PageCounts, read
from core.mvcc.state import State
from core.requests.admission import Admission, change_refusal, is_harmless, needs_no_look
from core.requests.early_refusals import early_refusal, lacks_space
from core.requests.leader_requests import ForwardedRequests, is_for_leader
from core.requests.local_queries import answer_query, is_local
from core.requests.long_reads import LongReads
from core.requests.read_index import PendingReads
from core.requests.standing_aside import Handlers, StandingAside
from core.requests.timeouts import RequestTimeouts, TimedOut
from core.watch.hub import WatchHub, WatchInput

_NO_CLIENT = object()
HAND_OVER_AGAIN_MS = 1_000


class Node:
    """One member's core.

    It owns the state, the watch hub and the lessor: no other code writes them.
    """

    def __init__(self, state: State, config: NodeConfig) -> None:
        self.state = state
        self.config = config
        self.hub = WatchHub(
            fragment_bytes=config.fragment_bytes, progress_interval_ms=config.progress_interval_ms
        )
        self.lessor = Lessor()
        self.tokens = Tokens(config.token_ttl_s)
        self.counts = PageCounts()
        self.agreement = Agreement()
        """State hashes of this member and of the others, which the shell reports."""
        self.leading_term = 0
        """The term in which this member leads; 0 if it does not."""
        self.leader = 0
        """The current leader's id; 0 if none is known, or if this member leads."""
        self.now_ms = 0
        self.expired_count = 0
        """Number of leases that expired since this member started."""
        self.failed: list[object] = []  # Tokens of proposals that ended unapplied, for a metric.
        self._effects: list[Effect] = []
        self._sequence = 0
        self._waiting: dict[int, object] = {}
        self._admission = Admission(config.request_bytes_max, self._waiting)
        self._expiries: dict[int, LeaseExpire] = {}
        first = config.origin >> 3  # Far below 2^62, the wire's limit for numbers.
        self._pending_reads = PendingReads(first)
        self._parked: dict[int, list[QueryReceived]] = {}
        self._long_reads = LongReads()
        request_ms, election_ms = config.request_timeout_ms, config.election_timeout_ms
        self._timeouts = RequestTimeouts(request_ms=request_ms, election_ms=election_ms)
        self._forwarded_requests = ForwardedRequests(first)
        self.membership = MembershipQueue(config, self._order)
        self._physical: list[tuple[int, object, Answer]] = []
        self._alarm_proposed = False
        self.has_room = True
        """Whether this member's disk has room. A leader without room transfers leadership."""
        self._hand_over_at_ms = 0
        self.timed_out_sequence = 0
        """Proposals up to this sequence number are overdue: the shell must not send them now."""
        self._steps = self._table()

    def _table(self) -> Handlers:
        """Return the handler of each type of input."""
        return {
            QueryReceived: self.on_query,
            CommandReceived: self.on_command,
            inputs.CommandsReceived: self.on_commands,
            inputs.Abandoned: self._long_reads.abandoned,
            Committed: self.on_committed,
            inputs.ReadReady: self.on_read_ready,
            inputs.Refused: self.on_refused,
            inputs.DiskRoom: self.on_disk_room,
            inputs.StandsAside: self.on_stands_aside,
            inputs.Lost: self.on_lost,
            inputs.ReadLost: self.on_read_lost,
            inputs.ForwardedRequestReceived: self.on_forwarded_request,
            inputs.LeaderAnswered: self.on_leader_answered,
            inputs.Installed: self.on_installed,
            inputs.Elected: self.on_elected,
            inputs.Deposed: self.on_deposed,
            inputs.Ticked: self.on_tick,
            inputs.ChangeReceived: self.on_change,
            inputs.Linked: self.membership.linked,
            inputs.Greeted: self.membership.greeted,
            inputs.StatesDiffer: self._raise_corrupt,
            inputs.Progressed: self.membership.progressed,
            inputs.WatchOpened: self.on_watch_opened,
            inputs.WatchCreateReceived: self.on_watch_input,
            inputs.WatchCanceled: self.on_watch_input,
            inputs.WatchProgressReceived: self.on_watch_input,
            inputs.WatchClosed: self.on_watch_input,
            inputs.RoomChanged: self.on_stream_room,
        }

    def step(self, given: Input) -> Sequence[Effect]:
        """Take one input; return the effects that the driver must carry out, in order."""
        self._steps[type(given)](given)
        if self.hub.outbox:
            return self._drain()
        effects, self._effects = self._effects, []
        return effects

    def begin_reads(self) -> Sequence[Effect]:
        """Begin one ReadIndex round for the reads gathered since the last call, once a turn.

        Without a leader the rounds wait here, until there is one or their reads time out.
        """
        reads, self._admission.reads.turn_work = self._pending_reads, 0
        if not reads.has_new():
            return ()
        numbers = reads.begin(has_leader=not self._timeouts.wants_leader())
        return [new(ReadIndex, (number,)) for number in numbers]

    def work(self, *, scrubs: bool = True) -> Sequence[Effect]:
        """Do one slice of background work; return its effects, none if there is no work.

        Without `scrubs` it frees nothing that a compaction has made invisible.
        """
        state = self.state
        late = self._admission.refusals(self.now_ms)
        released = [*chain(*map(self.step, self._admission.writes.release()))]
        self._effects += late + released
        if self.hub.unsynced:
            self.hub.catch_up(state)
        self._effects += self._long_reads.step(state, self.counts)
        for asked in self._admission.reads.release():
            self._answer(asked)
        if scrubs and not is_scrubbed(state):
            self._scrub()
        elif state.change_count >= state.deltas.due_at:
            state.deltas.step(state.changes, state.index.history, state.change_count)
        return self._drain()

    @property
    def misses_leader(self) -> bool:
        """Whether no leader is known now, in a cluster of several members."""
        return self._timeouts.wants_leader()

    @property
    def is_leaderless(self) -> bool:
        """Whether no leader was known for so long that streams with `hasleader` metadata end."""
        return self._timeouts.is_leaderless(self.now_ms)

    def has_work(self, *, scrubs: bool = True) -> bool:
        """Whether `work` has anything to do."""
        state = self.state
        if state.change_count >= state.deltas.due_at or (scrubs and not is_scrubbed(state)):
            return True
        return self._long_reads.has_work() or self.hub.has_work() or self._admission.has_work()

    @property
    def is_scrub_awaited(self) -> bool:
        """Whether a client waits until a compaction is freed."""
        return bool(self._physical)

    @property
    def may_use_auth(self) -> bool:
        """Whether users and roles may enter the log: all members can read them."""
        state = self.state
        return state.auth.is_used or self.membership.all_read(state, NEWEST_AUTH_KIND)

    @property
    def may_propose_long(self) -> bool:
        """Whether a command above `PACK_BYTES_MAX` may enter the log: all members accept it."""
        state = self.state
        is_known = bool(state.members) or self.config.are_members_fixed
        return is_known and self.membership.all_read(state, LONG_ENTRY_KIND)

    @property
    def proposals_waiting(self) -> int:
        """Number of proposals without a known outcome."""
        return len(self._waiting) + len(self._expiries)

    @property
    def late_rounds(self) -> int:
        """Number of ReadIndex rounds that timed out since this member started."""
        return self._pending_reads.late_count

    def _drain(self) -> Sequence[Effect]:
        outbox = self.hub.outbox
        if outbox:
            self._effects += [new(Notify, sent) for sent in outbox]
            outbox.clear()
        effects = self._effects
        self._effects = []
        return effects

    # Proposals.

    def on_command(self, given: CommandReceived) -> None:
        token, command, size_bytes = given
        failure, state = self._admit(command, size_bytes), self.state
        if failure is not None:
            self._effects.append(Reply(token, failure))
        elif (state.alarms and lacks_space(state, command)) or (
            state.auth.enabled and refusal(state, command)
        ):
            # This member may lag behind a grant or a disarm: judge as of a linearizable read.
            self._pending_reads.gather(QueryReceived(token, Recheck(command)))
        else:
            self._offer(token, command)

    def _offer(self, token: object, command: Command) -> None:
        """Propose a client's command, unless it has to wait its turn, or would become too much."""
        sequence, failure = self._sequence + 1, None
        if not is_harmless(command.command if type(command) is AuthenticatedCommand else command):
            if self._admission.postpones_write(token, command, self.now_ms):
                return
            failure = self._admission.admit(self.state, command, self.counts, sequence)
        if failure is None:
            payload = encode((self.config.origin, sequence), command)
            if len(payload) <= PACK_BYTES_MAX or (
                len(payload) <= COMMAND_BYTES_MAX and self.may_propose_long
            ):
                self._sequence, self._waiting[sequence] = sequence, token
                self._effects.append(new(Propose, (sequence, payload, command)))
                return
        self._effects.append(Reply(token, failure or errors.REQUEST_TOO_LARGE))

    def _judge_again(self, token: object, command: Command) -> None:
        """Refuse a command that lacked a right or space, or propose it if it has them now."""
        if refused := early_refusal(self.state, command):
            self._effects.append(Reply(token, refused))
        else:
            self._offer(token, command)

    def admits_all(self, commands: Sequence[CommandReceived]) -> bool:
        """Whether these commands are far from every limit, and may come as `CommandsReceived`."""
        return needs_no_look(self.state, self.config, commands, len(self._waiting))

    def on_commands(self, given: inputs.CommandsReceived) -> None:
        tokens, commands, _ = zip(*given.commands, strict=True)
        sequences = list(range(self._sequence + 1, self._sequence + 1 + len(tokens)))
        self._effects += map(new, repeat(Propose), zip(sequences, repeat(b""), commands))
        self._waiting.update(zip(sequences, tokens, strict=True))
        self._sequence += len(tokens)

    def _admit(self, command: Command, size_bytes: int) -> Failure | None:
        if len(self._waiting) >= PROPOSALS_WAITING_MAX and type(command) is not AlarmSet:
            return errors.TOO_MANY_REQUESTS
        room = self.config.quota_bytes - self.state.resident_bytes
        # Requests too small to exceed the room are not weighed: this is the hot path.
        if room <= GROWTH_PER_BYTE_MAX * size_bytes + GROWTH_PER_BYTE_MAX and grows(command):
            state = self.state
            cost = cost_of(command)
            if state.resident_bytes + cost >= self.config.quota_bytes:
                self._raise_nospace()
                return errors.NO_SPACE
        if size_bytes > self.config.request_bytes_max:
            return errors.REQUEST_TOO_LARGE
        return None

    @property
    def refuses_puts(self) -> bool:
        """Whether some member has raised the NOSPACE alarm, so that the cluster refuses puts."""
        return any(kind == AlarmKind.NOSPACE for _, kind in self.state.alarms)

    def _raise_corrupt(self, given: inputs.StatesDiffer) -> None:
        """Raise the CORRUPT alarm, which stops the cluster: no majority holds the same state."""
        alarm = (given.member, int(AlarmKind.CORRUPT))
        if self.leading_term and alarm not in self.state.alarms and not self._alarm_proposed:
            self._alarm_proposed = True
            self.propose(AlarmSet(*alarm, raised=True))

    def _raise_nospace(self) -> None:
        alarm = (self.config.member_id, int(AlarmKind.NOSPACE))
        if alarm not in self.state.alarms and not self._alarm_proposed:
            self._alarm_proposed = True
            self.propose(AlarmSet(*alarm, raised=True))

    def propose(self, command: Command, change: Change | None = None) -> int:
        """Propose a command with the next sequence number."""
        self._sequence += 1
        sequence = self._sequence
        payload = encode((self.config.origin, sequence), command)
        if change is None:
            self._effects.append(new(Propose, (sequence, payload, command)))
        else:
            self._effects.append(ProposeChange(sequence, payload, command, change))
        return sequence

    def on_refused(self, given: inputs.Refused) -> None:
        clients_refused = any(sequence in self._waiting for sequence in given.sequences)
        for sequence in given.sequences:
            if sequence in self._waiting:
                answer = self.membership.refused(sequence)
                if given.disk_full:
                    answer = errors.NO_SPACE
                self.failed.append(self._waiting[sequence])
                self._effects.append(Reply(self._waiting.pop(sequence), answer))
            elif (expiry := self._expiries.pop(sequence, None)) is not None:
                self.failed.append(None)
                self._expiry_decided(expiry)
            else:
                self._alarm_proposed = False
            self.membership.decided(sequence)
        if given.disk_full and (clients_refused or not given.sequences):
            self._raise_nospace()

    def on_disk_room(self, given: inputs.DiskRoom) -> None:
        self.has_room = given.has_room
        self._hand_over_at_ms = self.now_ms

    def _hand_over(self) -> None:
        """Transfer leadership to a member with disk space, if a majority has disk space."""
        if self.now_ms >= self._hand_over_at_ms and (
            successor := self.membership.successor_with_room(self.state)
        ):
            self._hand_over_at_ms = self.now_ms + HAND_OVER_AGAIN_MS
            self._effects.append(TransferLeadership(successor))

    def on_lost(self, given: inputs.Lost) -> None:
        for sequence in given.sequences:
            self._forget(sequence, errors.TIMED_OUT_LEADER)
            self.membership.decided(sequence)

    def _forget(self, sequence: int, answer: Failure) -> None:
        """Give up a proposal with this answer. If it is committed later, no client is told."""
        token = self._waiting.pop(sequence, _NO_CLIENT)
        if token is not _NO_CLIENT:
            self.failed.append(token)
            self._effects.append(Reply(token, answer))
        elif (expiry := self._expiries.pop(sequence, None)) is not None:
            self.failed.append(None)
            self._expiry_decided(expiry)
        else:
            self._alarm_proposed = False

    # The log.

    def on_committed(self, given: Committed) -> None:
        index, term, commands = given
        state = self.state
        assert index > state.applied_index, "INV-APPLY-ONCE"
        changes: list[Version] = []
        if len(commands) < COMMANDS_MIN:
            for proposed in commands:
                changes += self._apply(proposed, index, term)
        else:
            for at, results in apply_usual(state, commands):
                end = at + len(results)
                if results:
                    changes += self._answer_puts(commands[at:end], results)
                if end < len(commands):
                    changes += self._apply(commands[end], index, term)
            state.deltas.applied(changes)
        state.applied_index = index
        state.applied_term = term
        if not index % MARK_EVERY:
            self.agreement.applied(Mark(index, state.state_hash()))
        if changes:
            self.hub.publish(state, changes)
            if state.resident_bytes >= self.config.quota_bytes and any(
                change.version for change in changes
            ):
                # Each member admits writes by its own quota: those that others admitted used up
                # this member's.
                self._raise_nospace()
        if self._pending_reads.waiting:
            for reads in self._pending_reads.applied(index):
                self._answer_all(reads)
        if self._forwarded_requests.early:
            self._effects += self._forwarded_requests.applied(index)

    def _apply(self, proposed: Proposed, index: int, term: int) -> Sequence[Version]:
        """Apply one command and answer it; return its changes."""
        command = proposed.command
        write = command.command if type(command) is AuthenticatedCommand else command
        if type(write) is not Txn and type(write) is not Put:
            applied = apply(self.state, command, index, term, self.counts, False)
            self._effects.append(applied)
            if applied.facts:
                self.note_facts(applied)
            self._resolve(proposed, applied.answer)
            return applied.changes
        # Only a client can wait for these (hot path). Without one, no range is read.
        name = proposed.id
        token = (
            self._waiting.pop(name.sequence, None) if name.origin == self.config.origin else None
        )
        reads = token is not None and (
            name.sequence not in self._admission.writes.proposed
            or self._admission.may_read(self.state, write, self.counts)
        )
        applied = apply(self.state, command, index, term, self.counts, reads)
        self._effects.append(applied)
        if token is not None:
            answer = applied.answer
            if not reads and type(answer) is not Failure:
                answer = errors.TXN_READS_LEFT_OUT
            self._effects.append(new(Reply, (token, answer)))
        return applied.changes

    def _answer_puts(self, puts: Sequence[Proposed], results: list[Applied]) -> list[Version]:
        """Answer puts that were applied together; return their changes."""
        effects, waiting, own = self._effects, self._waiting, self.config.origin
        if not waiting:
            effects += results
        else:
            for proposed, applied in zip(puts, results, strict=True):
                effects.append(applied)
                name = proposed.id
                if name.origin == own and (token := waiting.pop(name.sequence, None)) is not None:
                    effects.append(new(Reply, (token, applied.answer)))
        return [applied.changes[0] for applied in results]

    def _resolve(self, proposed: Proposed, answer: Answer) -> None:
        (origin, sequence), command = proposed
        if type(command) is LeaseExpire:
            self.expired_count += isinstance(answer, LeaseRevokeAnswer)
            if origin == self.config.origin and self._expiries.pop(sequence, None) is not None:
                self._expiry_decided(command)
        elif type(command) is AlarmSet:
            self._alarm_proposed = False
        if origin != self.config.origin:
            return
        if sequence == self.membership.under_way:
            self.membership.under_way = 0
        token = self._waiting.pop(sequence, None)
        if token is None:
            return
        if type(answer) is CompactAnswer:
            compaction = plain(command)
            if isinstance(compaction, Compact) and compaction.physical:
                self._physical.append((compaction.revision, token, answer))
                return
        self._effects.append(new(Reply, (token, answer)))

    def note_facts(self, applied: Applied) -> None:
        for fact in applied.facts:
            if isinstance(fact, LeaseGranted):
                if self.leading_term:
                    self.lessor.renew(self.state.leases[fact.id])
            elif isinstance(fact, LeaseGone):
                self.lessor.forget(fact.id)
                self._wake_parked(fact.id)
            elif isinstance(fact, TokenIssued):
                self.tokens.issue(self.state.auth, *fact, self.now_ms)
            elif isinstance(fact, AuthChanged) and not self.state.auth.enabled:
                self.tokens.clear()

    def _scrub(self) -> None:
        numbers = scrub_step(self.state)
        done = is_scrubbed(self.state)
        self._effects.append(Erase(numbers, self.state.scrubbed_revision, done))
        if done:
            for _, token, answer in self._physical:
                self._effects.append(Reply(token, answer))
            self._physical.clear()

    # Reads.

    def on_query(self, given: QueryReceived) -> None:
        if is_local(given.query):
            self._answer(given)
        elif self.leader and is_for_leader(given.query):
            self._effects.append(self._forwarded_requests.ask(given, self.leader))
        else:
            self._pending_reads.gather(given)

    def on_read_lost(self, given: inputs.ReadLost) -> None:
        for asked in self._pending_reads.lose(given.round):
            self._effects.append(Reply(asked.token, errors.LEADER_CHANGED))

    def on_read_ready(self, given: inputs.ReadReady) -> None:
        applied_index = self.state.applied_index
        self._answer_all(self._pending_reads.ready(given.round, given.log_index, applied_index))

    def _answer_all(self, reads: list[QueryReceived]) -> None:
        state, counts, effects = self.state, self.counts, self._effects
        if state.auth.enabled:
            for asked in reads:
                self._answer(asked)
            return
        for asked in reads:
            query = asked.query
            if type(query) is Range and not (query.range_end and is_long(state, query, counts)):
                effects.append(new(Reply, (asked.token, read(state, query, counts))))
            else:
                self._answer(asked)

    def _answer(self, asked: QueryReceived) -> None:
        token, query = asked
        state = self.state
        answer: Answer | None
        if isinstance(query, Recheck):
            self._judge_again(token, query.command)
            return
        if state.auth.enabled and (refused := refusal(state, query)):
            self._effects.append(Reply(token, refused))
            return
        if isinstance(query, AuthenticatedQuery):
            query = query.query
        match query:
            case Range() if is_long(state, query, self.counts):
                self._long_reads.open_listing(state, token, query)
                return
            case Txn() if self._admission.postpones_read(state, asked, query, self.now_ms):
                return
            case Txn() if heavy := self._admission.txn_refusal(state, query, self.counts):
                answer = heavy
            case LeaseKeepAlive():
                self._keep_alive(asked, query.id)
                return
            case LeaseTimeToLive() if not self.leading_term:
                self._effects.append(self._forwarded_requests.ask(asked, self.leader))
                return
            case LeaseLeases():
                answer = self._long_reads.open_leases(state, token, self.lessor)
            case HashKv():
                mixed = self.membership.knows_first_release
                answer = self._long_reads.open_hash(state, token, query, may_be_mixed=mixed)
            case RangeStream():
                answer = self._long_reads.open_stream(state, token, query.range, self.counts)
            case _:
                answer = answer_query(state, self.lessor, query, self.counts)
        if answer is not None:
            self._effects.append(Reply(token, answer))

    # Leases.

    def _keep_alive(self, asked: QueryReceived, lease_id: int) -> None:
        if not self.leading_term:
            # Only the leader keeps lease deadlines, so only it can renew.
            self._effects.append(self._forwarded_requests.ask(asked, self.leader))
            return
        lease = self.state.leases.get(lease_id)
        if lease is not None and lease_id in self.lessor.expiring:
            self._parked.setdefault(lease_id, []).append(asked)
            return
        ttl_s = 0
        if lease is not None:
            self.lessor.renew(lease)
            ttl_s = lease.ttl_s
        answer = LeaseKeepAliveAnswer(self.state.revision, lease_id, ttl_s)
        self._effects.append(Reply(asked.token, answer))

    def _expiry_decided(self, expiry: LeaseExpire) -> None:
        # The id may belong to a later lease by now, whose own expiry is still open.
        if self.lessor.expiring.get(expiry.id) == expiry.generation:
            self.lessor.decided(expiry.id)
            self._wake_parked(expiry.id)

    def _wake_parked(self, lease_id: int) -> None:
        for asked in self._parked.pop(lease_id, ()):
            self._answer(asked)

    # Leader changes.

    def on_elected(self, given: inputs.Elected) -> None:
        self.leading_term = given.term
        self.leader = 0
        self._timeouts.leader_known()
        self._effects += self._forwarded_requests.lose()
        self.lessor.promote(self.state.leases)
        self._effects += self.membership.elected()

    def on_deposed(self, given: inputs.Deposed) -> None:
        self.leading_term = 0
        if given.leader:
            self._timeouts.leader_known()
        else:
            self._timeouts.leader_lost(self.now_ms)
        if given.leader != self.leader:
            self.leader = given.leader
            self._effects += self._forwarded_requests.lose()
        self._effects += self.membership.deposed()
        self.lessor.demote()
        self._expiries.clear()
        for lease_id in list(self._parked):
            self._wake_parked(lease_id)

    def on_forwarded_request(self, given: inputs.ForwardedRequestReceived) -> None:
        token, query = given
        if not self.leading_term:
            self._effects.append(Reply(token, errors.NO_LEADER))
        elif isinstance(query, MembersChange):
            self.on_change(inputs.ChangeReceived(token, query))
        else:
            self._pending_reads.gather(QueryReceived(token, query))

    def on_leader_answered(self, given: inputs.LeaderAnswered) -> None:
        self._effects += self._forwarded_requests.told(*given, self.state.applied_index)

    def on_change(self, given: inputs.ChangeReceived) -> None:
        if failure := change_refusal(given.command):
            self._effects.append(Reply(given.token, failure))
        elif self.leading_term:
            self._effects += self.membership.ask(*given, self._standing())
        else:
            self._effects.append(self._forwarded_requests.ask(given, self.leader))

    def _order(self, token: object, command: Command, change: Change | None) -> int:
        sequence = self.propose(command, change)
        if token is not OWN:
            self._waiting[sequence] = token
        return sequence

    def _standing(self) -> Leadership:
        return Leadership(self.state, self.leading_term, self.leader)

    def on_installed(self, given: inputs.Installed) -> None:
        told = self.state.revision
        assert given.state.applied_index > self.state.applied_index, "INV-APPLY-ONCE"
        assert not self.leading_term, "INV-LEADER-COMPLETE"
        if given.state.auth.revision != self.state.auth.revision:
            # Users may have changed in entries that this member never applied.
            self.tokens.clear()
        self.state = given.state
        self.counts = PageCounts()
        self.agreement.restarted()
        self.hub.follow(self.state, told)
        for _, token, answer in self._physical:
            self._effects.append(Reply(token, answer))
        self._physical.clear()
        for reads in self._pending_reads.applied(self.state.applied_index):
            self._answer_all(reads)
        self._effects += self._forwarded_requests.applied(self.state.applied_index)

    # Time.

    def advance(self, now_ms: int) -> None:
        """Set the clock without a tick, so that this turn's lease renewals count from now."""
        self.now_ms = self.membership.now_ms = now_ms
        self.lessor.advance(now_ms)

    def next_due_ms(self) -> int | None:
        """Return when the next tick has something to do, in ms; None: not before an input."""
        due = self.lessor.next_due_ms()
        if due is not None:
            due += self.now_ms
        members_ms = self.membership.next_due_ms(self.state, self.leading_term)
        for other in (self.hub.next_tick_ms, self._timeouts.next_due_ms(), members_ms):
            if other is not None and (due is None or other < due):
                due = other
        return due

    def on_tick(self, given: inputs.Ticked) -> None:
        self.now_ms = self.membership.now_ms = given.now_ms
        if self.config.request_timeout_ms:
            self._time_out(given.now_ms)
        self._effects += self._admission.tick(given.now_ms)
        due = self.lessor.tick(given.now_ms, self.state.leases)
        for lease in due:
            command = LeaseExpire(lease.id, self.leading_term, lease.generation)
            self._expiries[self.propose(command)] = command
        self.state.deltas.tick()
        self.hub.tick(self.state, given.now_ms)
        self._effects += self.membership.keep(self._standing())
        if self.leading_term and not self.has_room:
            self._hand_over()

    def _time_out(self, now_ms: int) -> None:
        """Answer overdue requests with "request timed out"; end streams that require a leader."""
        asked = TimedOut(
            self._sequence, self._pending_reads.newest, self._forwarded_requests.newest
        )
        self._timeouts.mark(now_ms, asked)
        overdue = self._timeouts.overdue(now_ms)
        if overdue is not None:
            self.timed_out_sequence = overdue.sequence
            for sequence in [each for each in self._waiting if each <= overdue.sequence]:
                self._forget(sequence, errors.TIMED_OUT)
            for late in self._pending_reads.lose_to(overdue.round):
                self._effects.append(Reply(late.token, errors.TIMED_OUT))
            self._effects += self._forwarded_requests.overdue(overdue.question)
        if self._timeouts.ends_watches(now_ms):
            for stream in [each for each in self.hub.streams if each.wants_leader]:
                self.hub.close(stream)
                self._effects.append(EndStream(stream, errors.NO_LEADER))

    def on_stands_aside(self, given: inputs.StandsAside) -> None:
        """Fail all that waits for the log, now and until further notice: clients move on."""
        self._steps = self._table()
        self._timeouts.stands_aside(self.now_ms, is_aside=given.is_aside)
        if given.is_aside:
            aside = StandingAside(self._steps, self._emit, lambda: bool(self.leader))
            self._steps = aside.handlers()
            for sequence in list(self._waiting):
                self._forget(sequence, errors.TIMED_OUT)
            for asked in self._pending_reads.lose_all():
                self._emit(Reply(asked.token, errors.NO_LEADER))

    def _emit(self, effect: Effect) -> None:
        self._effects.append(effect)

    # Watches.

    def on_watch_opened(self, given: inputs.WatchOpened) -> None:
        stream = given.stream
        stream.wants_leader = given.wants_leader
        if given.wants_leader and self._timeouts.wants_leader():
            self._effects.append(EndStream(stream, errors.NO_LEADER))
            return
        self.hub.open(stream, self.now_ms, given.jitter_ms)

    def on_watch_input(self, given: WatchInput) -> None:
        state = self.state
        if state.auth.enabled and isinstance(given, inputs.WatchCreateReceived):
            want = given.want
            reason = watch_refusal(state, given.who, want.key, want.range_end)
            if reason and want.start_revision >= 0:
                self.hub.refuse(state, given.stream, reason)
                return
        self.hub.take(state, given)

    def on_stream_room(self, given: inputs.RoomChanged) -> None:
        if isinstance(given.stream, WatchStream):
            given.stream.blocked = given.blocked
        else:
            self._long_reads.block(given.stream, given.blocked)
