"""`Node`: the facade of the core. The driver passes one input and carries out the returned effects.

It routes inputs to its parts, and tells them of time, leaders and snapshots:

    commands    refuses, postpones or proposes what clients write
    proposals   who waits for which proposal
    applier     applies the log, and answers
    queries     holds reads until they are linearizable, and answers or forwards them
    quotas, room   counts and limits by prefix; compaction for room, the end of NOSPACE
    hub, lessor, membership   watchers, lease deadlines, changes of members

`work` does one bounded slice of background work: watch catch-up first, then long reads and
postponed requests, then counting, then freeing after a compaction, then deltas of old versions.

INV-APPLY-ONCE: an index is applied once, in order. INV-REPLY-AFTER-COMMIT: a command is answered
when it is applied, and it is applied when the log has it durably.
"""

from collections.abc import Sequence
from itertools import chain

from core.apply.agreement import MARK_EVERY, Agreement, Mark
from core.apply.auth import AuthChanged, TokenIssued
from core.apply.machine import Applied, CompactedTo, LeaseGone, LeaseGranted
from core.apply.packs import Applier
from core.auth.command_codec import NEWEST_AUTH_KIND
from core.auth.permissions import watch_refusal
from core.auth.tokens import Tokens
from core.cluster.hand_over import HandOver
from core.cluster.pending_change import OWN, Leadership, MembershipQueue
from core.events import inputs
from core.events.effects import (
    Effect,
    EndStream,
    Notify,
    ReadIndex,
    Reply,
)
from core.events.inputs import CommandReceived, Committed, Input, QueryReceived
from core.events.watch_types import WatchStream
from core.lease.lessor import Lessor
from core.model import errors
from core.model.members import Change
from core.model.operations import (
    AlarmKind,
    Command,
    LeaseExpire,
    MembersChange,
)
from core.model.settings import NodeConfig as NodeConfig
from core.model.tuples import new
from core.mvcc.compaction import is_scrubbed
from core.mvcc.ranges import PageCounts
from core.mvcc.state import State
from core.quotas.prefix_quotas import PrefixQuotas
from core.quotas.room import Room
from core.requests.admission import change_refusal
from core.requests.commands import Commands
from core.requests.pending_proposals import PendingProposals
from core.requests.queries import Queries
from core.requests.read_index import PendingReads
from core.requests.standing_aside import Handlers, StandingAside
from core.requests.timeouts import RequestTimeouts, TimedOut
from core.watch.hub import WatchHub, WatchInput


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
        self.quotas = PrefixQuotas(state, config)
        self.room = Room(config)
        self.agreement = Agreement()
        """State hashes of this member and of the others, which the shell reports."""
        self.leading_term = 0
        """The term in which this member leads; 0 if it does not."""
        self.leader = 0
        """The current leader's id; 0 if none is known, or if this member leads."""
        self.now_ms = 0
        self._effects: list[Effect] = []
        """The effects of the current step. All parts append to this one list."""
        effects = self._effects
        reads = PendingReads(config.origin >> 3)  # Far below 2^62, the wire's limit for numbers.
        self.proposals = PendingProposals(
            config.origin, effects, self._expiry_ended, self.room.ended
        )
        self.failed = self.proposals.failed
        self.membership = MembershipQueue(config, self._propose_change)
        self.commands = Commands(self, effects, self.proposals, reads, self.membership)
        self.queries = Queries(self, effects, reads, self.commands, self.lessor, self.membership)
        self.applier = Applier(
            self,
            effects,
            self.proposals,
            self.commands.admission,
            on_facts=self.note_facts,
            on_own=self.membership.decided,
        )
        self.hand_over = HandOver(self.membership, avoids_leading=config.avoids_leading)
        self._timeouts = RequestTimeouts(
            request_ms=config.request_timeout_ms, election_ms=config.election_timeout_ms
        )
        self._steps = self._table()

    def _table(self) -> Handlers:
        """Return the handler of each type of input."""
        return {
            QueryReceived: self.queries.on_query,
            CommandReceived: self.commands.on_command,
            inputs.CommandsReceived: self.commands.on_commands,
            inputs.Abandoned: self.queries.long_reads.abandoned,
            Committed: self.on_committed,
            inputs.ReadReady: self.queries.on_read_ready,
            inputs.Refused: self.on_refused,
            inputs.DiskRoom: self.hand_over.on_disk_room,
            inputs.StandsAside: self.on_stands_aside,
            inputs.Lost: self.on_lost,
            inputs.ReadLost: self.queries.on_read_lost,
            inputs.ForwardedRequestReceived: self.on_forwarded_request,
            inputs.LeaderAnswered: self.on_leader_answered,
            inputs.Installed: self.on_installed,
            inputs.Elected: self.on_elected,
            inputs.Deposed: self.on_deposed,
            inputs.Ticked: self.on_tick,
            inputs.ChangeReceived: self.on_change,
            inputs.Linked: self.membership.linked,
            inputs.Greeted: self.membership.greeted,
            inputs.StatesDiffer: self._on_states_differ,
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
        effects = self._effects[:]  # As `_drain`, without a call (hot path).
        self._effects.clear()
        return effects

    def begin_reads(self) -> Sequence[Effect]:
        """Begin one ReadIndex round for the reads gathered since the last call, once a turn.

        Without a leader the rounds wait here, until there is one or their reads time out.
        """
        self.commands.admission.reads.turn_work = 0
        reads = self.queries.pending
        if not reads.has_new():
            return ()
        numbers = reads.begin(has_leader=not self._timeouts.wants_leader())
        return [new(ReadIndex, (number,)) for number in numbers]

    def work(self, *, scrubs: bool = True) -> Sequence[Effect]:
        """Do one slice of background work; return its effects, none if there is no work.

        Without `scrubs` it frees nothing that a compaction has made invisible.
        """
        state, admission = self.state, self.commands.admission
        late = admission.refusals(self.now_ms)
        released = [*chain(*map(self.step, admission.writes.release()))]
        self._effects += late + released
        if self.hub.unsynced:
            self.hub.catch_up(state)
        self._effects += self.queries.long_reads.step(state, self.counts)
        for asked in admission.reads.release():
            self.queries.answer(asked)
        quotas, frees = self.quotas, scrubs and not is_scrubbed(state)
        if state.change_count >= quotas.due_at or (frees and quotas.needs_compacted):
            quotas.work()
        if frees:
            if not quotas.needs_compacted:
                self.applier.scrub()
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
        if state.change_count >= self.quotas.due_at or (self.hub.unsynced and self.hub.has_work()):
            return True
        return self.queries.long_reads.has_work() or self.commands.admission.has_work()

    @property
    def is_scrub_awaited(self) -> bool:
        """Whether a client waits until a compaction is freed."""
        return bool(self.applier.physical)

    @property
    def may_use_auth(self) -> bool:
        """Whether users and roles may enter the log: all members can read them."""
        state = self.state
        return state.auth.is_used or self.membership.all_read(state, NEWEST_AUTH_KIND)

    @property
    def proposals_waiting(self) -> int:
        """Number of proposals without a known outcome."""
        return self.proposals.count

    @property
    def late_rounds(self) -> int:
        """Number of ReadIndex rounds that timed out since this member started."""
        return self.queries.pending.late_count

    @property
    def timed_out_sequence(self) -> int:
        """Proposals up to this sequence number are overdue: the shell must not send them now."""
        return self.proposals.timed_out_sequence

    @property
    def refuses_puts(self) -> bool:
        """Whether some member has raised the NOSPACE alarm, so that the cluster refuses puts."""
        return any(kind == AlarmKind.NOSPACE for _, kind in self.state.alarms)

    def admits_all(self, commands: Sequence[CommandReceived]) -> bool:
        """Whether no limit can refuse these commands, so they may be one `CommandsReceived`."""
        return self.commands.admits_all(commands)

    def _drain(self) -> Sequence[Effect]:
        effects, outbox = self._effects[:], self.hub.outbox
        self._effects.clear()
        if outbox:
            effects += [new(Notify, sent) for sent in outbox]
            outbox.clear()
        return effects

    # The log.

    def on_refused(self, given: inputs.Refused) -> None:
        """Fail proposals that did not enter the log. A client's write on a full disk: NOSPACE."""
        clients_refused = any(map(self.proposals.is_for_client, given.sequences))
        for sequence in given.sequences:
            failure = errors.NO_SPACE if given.disk_full else self.membership.refused(sequence)
            self.proposals.fail(sequence, failure)
            self.membership.decided(sequence)
        if given.disk_full and (clients_refused or not given.sequences):
            self.commands.raise_nospace()

    def on_lost(self, given: inputs.Lost) -> None:
        """Fail proposals whose outcome will stay unknown."""
        for sequence in given.sequences:
            self.proposals.fail(sequence, errors.TIMED_OUT_LEADER)
            self.membership.decided(sequence)

    def on_committed(self, given: Committed) -> None:
        """Apply a pack, notify watchers, and answer the reads that waited for its index."""
        index, term, commands = given
        state, queries = self.state, self.queries
        assert index > state.applied_index, "INV-APPLY-ONCE"
        changes = self.applier.apply_pack(commands, index, term)
        state.applied_index = index
        state.applied_term = term
        if not index % MARK_EVERY:
            self.agreement.applied(Mark(index, state.state_hash()))
        if changes:
            self.hub.publish(state, changes)
            if state.resident_bytes >= self.room.tight_bytes:
                self.commands.keep_room(changes)
        if queries.pending.waiting or queries.forwarded.early:
            queries.answer_up_to(index)

    def note_facts(self, applied: Applied) -> None:
        """Tell the lessor, the tokens and the limits what a command has changed."""
        for fact in applied.facts:
            if isinstance(fact, LeaseGranted):
                if self.leading_term:
                    self.lessor.renew(self.state.leases[fact.id])
            elif isinstance(fact, LeaseGone):
                self.lessor.forget(fact.id)
                self.queries.wake_keepalives(fact.id)
                self.quotas.on_freed()
            elif isinstance(fact, CompactedTo):
                self.quotas.on_freed()
            elif isinstance(fact, TokenIssued):
                self.tokens.issue(self.state.auth, *fact, self.now_ms)
            elif isinstance(fact, AuthChanged):
                self.quotas.on_settings()
                if not self.state.auth.enabled:
                    self.tokens.clear()

    def _expiry_ended(self, expiry: LeaseExpire) -> None:
        # The id may belong to a later lease by now, whose own expiry is still open.
        if self.lessor.expiring.get(expiry.id) == expiry.generation:
            self.lessor.decided(expiry.id)
            self.queries.wake_keepalives(expiry.id)

    def _on_states_differ(self, given: inputs.StatesDiffer) -> None:
        """Raise the CORRUPT alarm, which stops the cluster: no majority holds the same state."""
        if self.leading_term:
            self.proposals.raise_alarm(self.state, given.member, AlarmKind.CORRUPT)

    # Leader changes.

    def on_elected(self, given: inputs.Elected) -> None:
        """Begin to lead: every lease gets its full TTL."""
        self.leading_term = given.term
        self.leader = 0
        self.hand_over.elected(self.now_ms)
        self._timeouts.leader_known()
        self._effects += self.queries.forwarded.lose()
        self.queries.repeat_forwarded()
        self.lessor.promote(self.state.leases)
        self._effects += self.membership.elected()

    def on_deposed(self, given: inputs.Deposed) -> None:
        """Follow another leader, or none."""
        self.leading_term = 0
        if given.leader:
            self.hand_over.followed(given.leader)
            self._timeouts.leader_known()
        else:
            self._timeouts.leader_lost(self.now_ms)
        if given.leader != self.leader:
            self.leader = given.leader
            self._effects += self.queries.forwarded.lose()
        self.queries.repeat_forwarded()
        self._effects += self.membership.deposed()
        self.lessor.demote()
        self.proposals.drop_expiries()
        self.queries.wake_all_keepalives()

    def on_forwarded_request(self, given: inputs.ForwardedRequestReceived) -> None:
        """Take a request that a follower has forwarded to this member as its leader."""
        token, query = given
        if not self.leading_term:
            self._effects.append(Reply(token, errors.NO_LEADER))
        elif isinstance(query, MembersChange):
            self.on_change(inputs.ChangeReceived(token, query))
        else:
            self.queries.pending.gather(QueryReceived(token, query))

    def on_leader_answered(self, given: inputs.LeaderAnswered) -> None:
        """Pass on the leader's answer to a forwarded request."""
        self._effects += self.queries.forwarded.told(*given, self.state.applied_index)

    def on_change(self, given: inputs.ChangeReceived) -> None:
        """Queue a change of members as leader; else forward it."""
        if failure := change_refusal(given.command):
            self._effects.append(Reply(given.token, failure))
        elif self.leading_term:
            leadership = Leadership(self.state, self.leading_term, self.leader)
            self._effects += self.membership.ask(*given, leadership)
        else:
            self._effects.append(self.queries.forwarded.ask(given, self.leader))

    def _propose_change(self, token: object, command: Command, change: Change | None) -> int:
        sequence = self.proposals.propose(command, change)
        if token is not OWN:
            self.proposals.waiters[sequence] = token
        return sequence

    def on_installed(self, given: inputs.Installed) -> None:
        """Replace the state by a snapshot from the leader."""
        published_revision = self.state.revision
        assert given.state.applied_index > self.state.applied_index, "INV-APPLY-ONCE"
        assert not self.leading_term, "INV-LEADER-COMPLETE"
        if given.state.auth.revision != self.state.auth.revision:
            # Users may have changed in entries that this member never applied.
            self.tokens.clear()
        self.state = given.state
        self.counts = PageCounts()
        self.quotas.on_installed(self.state)
        self.agreement.restarted()
        self.hub.follow(self.state, published_revision)
        self.applier.answer_physical()
        self.queries.answer_up_to(self.state.applied_index)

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
        rest_ms = self.now_ms + 1 if self.commands.admission.needs_ticks() else None
        for other in (self.hub.next_tick_ms, self._timeouts.next_due_ms(), members_ms, rest_ms):
            if other is not None and (due is None or other < due):
                due = other
        if self.state.alarms:
            relief_ms = self.room.next_due_ms(self.state, is_leader=bool(self.leading_term))
            due = min((each for each in (due, relief_ms) if each is not None), default=None)
        return due

    def on_tick(self, given: inputs.Ticked) -> None:
        """Time out requests, expire leases, and do the periodic work of watches and members."""
        self.now_ms = self.membership.now_ms = given.now_ms
        if self.config.request_timeout_ms:
            self._time_out(given.now_ms)
        self._effects += self.commands.admission.tick(given.now_ms)
        for lease in self.lessor.tick(given.now_ms, self.state.leases):
            self.proposals.propose_own(LeaseExpire(lease.id, self.leading_term, lease.generation))
        self.state.deltas.tick()
        self.quotas.tick()
        if self.state.alarms:
            self._relieve(given.now_ms)
        self.hub.tick(self.state, given.now_ms)
        self._effects += self.membership.keep(
            Leadership(self.state, self.leading_term, self.leader)
        )
        if self.leading_term:
            self._effects += self.hand_over.transfers(self.state, given.now_ms)

    def _relieve(self, now_ms: int) -> None:
        """Compact, or end a NOSPACE alarm, as far as the settings allow."""
        is_leader, has_disk_room = bool(self.leading_term), self.hand_over.has_room
        step = self.room.relief(
            self.state, now_ms, is_leader=is_leader, has_disk_room=has_disk_room
        )
        self.proposals.propose_upkeep(step)

    def _time_out(self, now_ms: int) -> None:
        """Answer overdue requests with "request timed out"; end streams that require a leader."""
        proposals, reads, forwarded = self.proposals, self.queries.pending, self.queries.forwarded
        self._timeouts.mark(now_ms, TimedOut(proposals.sequence, reads.newest, forwarded.newest))
        overdue = self._timeouts.overdue(now_ms)
        if overdue is not None:
            proposals.timed_out_sequence = overdue.sequence
            proposals.time_out(overdue.sequence)
            for late in reads.lose_to(overdue.round):
                self._effects.append(Reply(late.token, errors.TIMED_OUT))
            self._effects += forwarded.overdue(overdue.question)
        if self._timeouts.ends_watches(now_ms):
            for stream in [each for each in self.hub.streams if each.wants_leader]:
                self.hub.close(stream)
                self._effects.append(EndStream(stream, errors.NO_LEADER))

    def on_stands_aside(self, given: inputs.StandsAside) -> None:
        """Begin or cease to fail all requests that need the log, because the disk hangs."""
        self._steps = self._table()
        self._timeouts.stands_aside(self.now_ms, is_aside=given.is_aside)
        if given.is_aside:
            aside = StandingAside(self._steps, self._effects.append, lambda: bool(self.leader))
            self._steps = aside.handlers()
            self.proposals.time_out(self.proposals.sequence)
            for asked in self.queries.pending.lose_all():
                self._effects.append(Reply(asked.token, errors.NO_LEADER))

    # Watches.

    def on_watch_opened(self, given: inputs.WatchOpened) -> None:
        """Open a Watch stream, unless it requires a leader and there is none."""
        stream = given.stream
        stream.wants_leader = given.wants_leader
        if given.wants_leader and self._timeouts.wants_leader():
            self._effects.append(EndStream(stream, errors.NO_LEADER))
            return
        self.hub.open(stream, self.now_ms, given.jitter_ms)

    def on_watch_input(self, given: WatchInput) -> None:
        """Pass a message of a Watch stream to the hub; a new watcher needs permission."""
        state = self.state
        if state.auth.enabled and isinstance(given, inputs.WatchCreateReceived):
            want = given.want
            reason = watch_refusal(state, given.who, want.key, want.range_end)
            if reason and want.start_revision >= 0:
                self.hub.refuse(state, given.stream, reason)
                return
        self.hub.take(state, given)

    def on_stream_room(self, given: inputs.RoomChanged) -> None:
        """Pause or resume a stream whose client reads too slowly."""
        if isinstance(given.stream, WatchStream):
            given.stream.blocked = given.blocked
        else:
            self.queries.long_reads.block(given.stream, given.blocked)
