"""The driver: passes events between core, engine, journal and store, in a fixed order.

That order is *propose, persist, send, apply, answer*. `net.event_loop.member_loop` calls it. It
gets the time as an argument, never waits for a sync, and touches no connection: all that is left
for the loop to do is in the `Io` of the turn.

INV-REPLY-AFTER-PERSIST: an answer to a command leaves only after its pack is durable, because the
engine gives out a pack for applying only after `Persisted`.
"""

from collections import deque
from collections.abc import Callable, Iterable, Sequence
from itertools import chain, groupby
from typing import cast

from core.apply.machine import Applied, MembersNow
from core.apply.packs import COMMANDS_MIN
from core.events import inputs as core_inputs
from core.events.effects import (
    Effect,
    EndStream,
    Erase,
    ForwardToLeader,
    Notify,
    Propose,
    ProposeChange,
    ReadIndex,
    Reply,
    TransferLeadership,
)
from core.events.inputs import CommandReceived, Committed, Input, ReadReady, Ticked
from core.model.codec import LONG_ENTRY_KIND, Proposed
from core.model.ids import Index
from core.model.members import Member, configuration, fits
from core.model.tuples import new
from core.node import Node
from net.disk import DiskFull
from net.event_loop.apply_queue import ApplyQueue
from net.event_loop.background import BackgroundWork
from net.event_loop.counting import count_applied, count_facts, count_failed, count_reads
from net.event_loop.disk_delay import DiskDelay
from net.event_loop.disk_space import ALARMED, DiskHooks, DiskSpace
from net.event_loop.driver_io import (
    RAFT,
    DriverInput as DriverInput,
    Io as Io,
    Job as Job,
    JobDone as JobDone,
    LeadershipTo,
    PeerDown,
    PeerMessage,
    PeerUp,
    SnapshotArrived,
    SnapshotGone,
    Staged,
    Synced as Synced,
)
from net.event_loop.flushes import Flushes
from net.event_loop.journal_writer import JournalWriter
from net.event_loop.outbox import Outbox, progress_of
from net.event_loop.proposals import Proposals, decode_entry
from net.event_loop.scrub_pace import QUIET_MS
from net.event_loop.staged_snapshots import StagedSnapshots
from net.event_loop.store_buffer import Pace, StoreBuffer
from net.event_loop.timers import NEVER_MS, Timers
from net.faultpoint import faultpoint
from net.journal import Journal
from net.observe.metrics import Metrics
from net.raft import replicator as raft
from net.raft.changes import change_of
from net.raft.messages import READ_INDEX_REQUEST, SHORT_ENTRY_BYTES_MAX, forwards_long_entry
from net.raft.replicator import Replicator
from net.store.store import Store

DEFAULT_PACE = Pace()
NO_HOOKS = DiskHooks()
MEMBER_TABLES_MAX = 1_024
ANSWERS_FIRST_MIN = 16
"""A turn with so many answers and a sync leaves its housekeeping to the next turn: clients and
disk then work meanwhile. That gave 15 % more puts with 256 clients."""
_NOT_FOR_THE_CORE = frozenset((
    Synced, JobDone, PeerMessage, PeerUp, PeerDown, SnapshotArrived, SnapshotGone, LeadershipTo,
    raft.Withhold,
))  # fmt: skip


class Driver:
    """The state of one running member. A turn is `begin_turn`, then `end_turn`."""

    def __init__(
        self,
        node: Node,
        engine: Replicator,
        journal: Journal,
        store: Store,
        metrics: Metrics,
        pace: Pace = DEFAULT_PACE,
        *,
        clock_us: Callable[[], int] = int,
        hooks: DiskHooks = NO_HOOKS,
    ) -> None:
        """`clock_us` is read only for histograms."""
        self.node = node
        self.engine = engine
        self.journal = journal
        self.store = store
        self.metrics = metrics
        self.buffer = StoreBuffer(node.state, pace)
        self.proposals = Proposals(node.config.origin, node.config.request_timeout_ms)
        self._raft_inputs: list[raft.RaftInput] = [raft.Tick()]
        """For the engine's next step. Shared with `space`, so it is never replaced."""
        self.space = DiskSpace(node, engine, journal, self._raft_inputs, hooks)
        self.writer = JournalWriter(journal, self.space, metrics, clock_us)
        self.disk_delay = DiskDelay(self.writer.syncs, node.config)
        self._flushes = Flushes(self.space, pace)
        self._background = BackgroundWork(node, metrics, clock_us)
        self._apply_queue = ApplyQueue(pace)
        self.unapplied = self._apply_queue.waiting
        """Committed entries that wait to be applied. Others only read it."""
        self.member_tables: deque[tuple[int, dict[int, Member]]] = deque(maxlen=MEMBER_TABLES_MAX)
        """Applied index and member table after each change, until they are taken for the log."""
        self._outbox = Outbox()
        self._staged_snapshots = StagedSnapshots()
        self._timers = Timers(pace.idle_ms)
        self._clock_us = clock_us
        self._pace = pace
        self._io = Io()
        self._has_stepped = True
        """Whether the core took an input in this turn."""
        self._skips_housekeeping = False
        """Whether this turn leaves its housekeeping to the next one."""

    # A turn.

    def begin_turn(self, now_ms: int, inputs: Sequence[DriverInput]) -> Io:
        """Process the inputs since the last turn, in order; return the turn's output so far.

        `continue_turn` and `end_turn` add to the same `Io`.
        """
        io = self._io = Io()
        node = self.node
        self.metrics.turns_total += 1
        node.advance(now_ms)
        node_inputs: list[Input] = []
        for given in inputs:
            if type(given) not in _NOT_FOR_THE_CORE:
                node_inputs.append(given)  # type: ignore[arg-type]  # all others are the core's
            elif type(given) is PeerMessage:
                self._receive(given)
            else:
                self._take(given)
        if self._apply_queue.begin_turn():
            self._apply_some(now_ms)
        if now_ms >= self._timers.soon_at_ms:
            self._raft_inputs.append(raft.Tick())
        if self._raft_inputs:
            self._step_engine(now_ms)
        while self.space.node_inputs:
            self._perform(node.step(self.space.node_inputs.pop(0)), now_ms)
        if node_inputs:
            self._background.scrub_pace.quiet_at_ms = now_ms + QUIET_MS
        if len(node_inputs) >= COMMANDS_MIN:
            self._step_node(node_inputs, now_ms)
        else:
            for each in node_inputs:
                self._perform(node.step(each), now_ms)
        if now_ms >= self._timers.tick_at_ms:
            self._tick(now_ms)
        self._pass_requests(now_ms)
        if self._raft_inputs:
            self._step_engine(now_ms)
        if self._outbox.unanswered or self.node.failed:
            self._review_replies()
        syncs = self.writer.syncs
        # Never twice in a row, and not after a full slice: the store would fall behind.
        self._skips_housekeeping = (
            ANSWERS_FIRST_MIN <= len(io.replies) < self._pace.apply_commands
            and bool(syncs.waiting)
            and not self._skips_housekeeping
        )
        if syncs.waiting and not syncs.is_syncing:
            is_awaited = self._outbox.is_holding or sum(self.engine.members.values()) <= 1
            syncs.request_sync(io, is_awaited=is_awaited, now_ms=now_ms)
        return io

    def release(self, batch: int) -> list[PeerMessage]:
        """Return the messages that may leave now that the journal is durable up to `batch`.

        `continue_turn` with that batch must follow.
        """
        if not self._outbox.is_holding:
            return []
        return self._outbox.released(self.writer.syncs.sequence_of(batch))

    def continue_turn(self, now_ms: int, batch: int) -> None:
        """Apply and answer what waited for `batch`, which was synced within this turn.

        `Io.sync` then names a further batch to sync, or is 0.
        """
        io, syncs = self._io, self.writer.syncs
        io.sync = 0
        self._made_durable(batch)
        self._step_engine(now_ms)
        # No further turn follows this sync, so submit waiting requests now.
        self._pass_requests(now_ms)
        if self._outbox.unanswered or self.node.failed:
            self._review_replies()
        if syncs.waiting:
            syncs.request_sync(io, is_awaited=False, now_ms=now_ms)

    def apply_rest(self, now_ms: int) -> None:
        """Apply the entries that waited for the turn's sync to begin, as its slice has room."""
        self._apply_some(now_ms)
        self._pass_requests(now_ms)
        if self._outbox.unanswered or self.node.failed:
            self._review_replies()

    def end_turn(self, now_ms: int) -> None:
        """Do a slice of long work, write to the store, and say when the next turn is due."""
        io, node, background = self._io, self.node, self._background
        work_due_ms = NEVER_MS
        if self._skips_housekeeping:
            background.is_pending, work_due_ms = True, now_ms
        else:
            background.is_pending = (self._has_stepped or background.is_pending) and node.has_work()
            if background.is_pending:
                work_due_ms = self._work(now_ms)
            quiet_at_ms = background.scrub_pace.quiet_at_ms
            if job := self._flushes.write_due(self.buffer, self.store, now_ms, quiet_at_ms):
                io.jobs.append(job)
            if self.journal.wants_preparation and (job := self.writer.begin_preparing()):
                io.jobs.append(job)
        io.busy = work_due_ms <= now_ms or bool(self._raft_inputs or self._apply_queue.waiting)
        node_due, self._has_stepped = node.next_due_ms if self._has_stepped else None, False
        due_ms = self._timers.next_ms(node_due, self._flushes.due_ms)
        if work_due_ms < due_ms and not io.busy:
            due_ms = work_due_ms
        io.next_deadline_ms = due_ms if due_ms > now_ms else now_ms

    # Between turns.

    def apply_committed(self) -> None:
        """Before the first turn: apply the entries that the engine starts with as committed."""
        first = Index(self.node.state.applied_index + 1)
        if first > self.engine.commit_index:
            return
        for index, term, payload in self.journal.read(first, Index(self.engine.commit_index)):
            commands = decode_entry(raft.Entry(index, term, payload))
            self._io = Io()  # No client waits for this output.
            self._perform(self.node.step(Committed(index, term, commands)), 0)
            if self.buffer.is_due(0):
                self.flush_now(0)

    def flush_now(self, now_ms: int) -> bool:
        """Write all applied changes to the store; return False if that must wait.

        It waits while the disk is full, another process has locked the file, or flushes are held.
        """
        return self._flushes.write_all(self.buffer, self.store, now_ms)

    def hold_flushes(self, hold: bool) -> None:
        """Pause writes to the store while it is copied to its next generation."""
        self._flushes.is_held = hold

    # Inputs.

    def _receive(self, given: PeerMessage) -> None:
        peer, channel, data = given
        if channel != RAFT:
            if (decoded := self._outbox.decode_forwarded(given)) is not None:
                self._perform(self.node.step(decoded), self.node.now_ms)
        elif len(data) <= SHORT_ENTRY_BYTES_MAX or _may_send_long(self.node, peer, data):
            self._raft_inputs.append(new(raft.Receive, (peer, data)))
            if data[:1] == READ_INDEX_REQUEST:
                self._note_read()

    def _note_read(self) -> None:
        """Note a linearizable read, of a client or of a follower."""
        if self.journal.last_index > self.engine.commit_index:
            self.writer.syncs.note_concurrent_read(self.node.now_ms)

    def _take(self, given: DriverInput) -> None:
        """Take an input that is neither a peer's message nor for the core."""
        raft_inputs = self._raft_inputs
        if type(given) is Synced:
            self._made_durable(given.batch)
            return
        match given:
            case JobDone("checkpoint", result):
                self._flushes.checkpoints.end()
                if isinstance(result, DiskFull):
                    self.space.write_refused()
                else:
                    assert isinstance(result, int), "INV-JOB-RESULT"
                    # The store holds all up to this index durably, so the journal may drop it.
                    size_bytes = self.store.size_bytes()
                    raft_inputs.append(raft.SnapshotTaken(result, 0, size_bytes=size_bytes))
            case JobDone():
                self.writer.end_preparing()
            case PeerUp(peer) | PeerDown(peer):
                is_up = type(given) is PeerUp
                has_timed_out = isinstance(given, PeerDown) and given.has_timed_out
                link = raft.LinkUp(peer) if is_up else raft.LinkDown(peer, has_timed_out)
                raft_inputs.append(link)
                self._perform(self.node.step(core_inputs.Linked(peer, is_up)), self.node.now_ms)
            case SnapshotArrived(peer, staged):
                self._staged_snapshots.add(staged)
                raft_inputs.append(raft.SnapshotReceived(peer, staged.index, staged.term))
            case SnapshotGone():
                raft_inputs.append(raft.SnapshotSent(*given))
            case LeadershipTo():
                raft_inputs.append(raft.Transfer(*given))
            case _:
                raft_inputs.append(cast(raft.Withhold, given))

    def _made_durable(self, batch: int) -> None:
        for sequence, then in self.writer.syncs.done(batch):
            if sequence:
                self._outbox.persisted(self._io, sequence)
                self._raft_inputs.append(new(raft.Persisted, (sequence,)))
            if then is not None:
                then()

    # The core.

    def _step_node(self, inputs: list[Input], now_ms: int) -> None:
        """Pass inputs to the core in order; consecutive commands together, if it admits all."""
        node = self.node
        effects: list[Effect] = []
        for kind, group in groupby(inputs, type):
            alike = list(group)
            if kind is CommandReceived and len(alike) >= COMMANDS_MIN:
                commands = cast("list[CommandReceived]", alike)
                if node.admits_all(commands):
                    alike = [core_inputs.CommandsReceived(commands)]
            for given in alike:
                effects += node.step(given)
        self._perform(effects, now_ms)

    def _perform(
        self, effects: Iterable[Effect], now_ms: int, commands: Sequence[Proposed] = ()
    ) -> None:
        io = self._io
        self._has_stepped = True
        changed: list[Applied] = []
        for effect in effects:
            if type(effect) is Reply:
                io.replies.append(effect)
            elif type(effect) is Propose:
                self.proposals.waiting.append(effect)
            elif type(effect) is Applied:
                if effect.changes:
                    changed.append(effect)
                if effect.facts:
                    io.has_news = True
                    self.buffer.add(Applied(effect.answer, (), effect.facts), now_ms)
                    count_facts(self.metrics, effect.facts)
                    if MembersNow in map(type, effect.facts):
                        self._note_members()
            elif type(effect) is ProposeChange:
                self.proposals.changes.append(effect)
            elif isinstance(effect, Notify):
                io.notices.append(effect)
            elif isinstance(effect, ReadIndex):
                self._raft_inputs.append(new(raft.ReadIndex, effect))
            elif isinstance(effect, ForwardToLeader):
                self._outbox.forward(io, effect)
            elif isinstance(effect, TransferLeadership):
                self._raft_inputs.append(raft.Transfer(0, effect.target))
            elif isinstance(effect, EndStream):
                io.ended.append((effect.stream, effect.failure))
            else:
                assert isinstance(effect, Erase), "INV-EFFECT-KIND"
                self.metrics.compaction_keys_total += len(effect.numbers)
                freed, done = effect.scrubbed_revision, effect.done
                self.buffer.erase(effect.numbers, scrubbed=freed, done=done, now_ms=now_ms)
        if changed:
            self.buffer.add_changes(changed, now_ms, commands)

    def _note_members(self) -> None:
        state = self.node.state
        self.member_tables.append((state.applied_index, dict(state.members)))

    def _refuse(self, sequences: list[int], now_ms: int) -> None:
        """Tell the core of commands that were dropped before they were proposed."""
        if sequences:
            self._perform(self.node.step(core_inputs.Refused(sequences, disk_full=False)), now_ms)

    def _review_replies(self) -> None:
        """Before answers leave: count failed proposals, and route answers to other members."""
        count_failed(self.metrics, self.node.failed)
        if self._outbox.unanswered:
            self._outbox.route_answers(self._io)

    def _work(self, now_ms: int) -> int:
        """Do a slice of the core's long work, if one is due; return when the next one is."""
        effects, due_ms = self._background.run_slice(
            now_ms, self.buffer.put_bytes, is_disk_full=self.space.is_full
        )
        if effects is not None:
            self._perform(effects, now_ms)
            self._review_replies()
        return due_ms

    # Time.

    def _tick(self, now_ms: int) -> None:
        self._io.has_news = True
        # Process pending keepalives before any lease expires.
        self._step_engine(now_ms)
        self._timers.ticked(now_ms)
        self._raft_inputs.append(raft.Tick())
        if (progressed := progress_of(self.engine, self.journal.last_index)) is not None:
            self._perform(self.node.step(progressed), now_ms)
        self._perform(self.node.step(Ticked(now_ms)), now_ms)
        if self.node.timed_out_sequence > self.proposals.dropped_to:
            self._refuse(self.proposals.drop_to(self.node.timed_out_sequence), now_ms)
        if not self.disk_delay.is_quiet:
            self._judge_disk_delay(now_ms)
        if self._flushes.checkpoints.is_due_for_log(self.metrics.wal_write_bytes):
            self.buffer.hurry(now_ms)
        if job := self._flushes.shorten_wal(self.store, now_ms):
            self._io.jobs.append(job)
        if self._staged_snapshots.wanted is not None:
            self._install(self._staged_snapshots.wanted)
        self.writer.seal_if_idle(now_ms)
        if self.space.is_full:
            self.space.tick(now_ms)

    def _judge_disk_delay(self, now_ms: int) -> None:
        """Update the disk's state from its unsynced writes; tell engine, core and operator."""
        if not hasattr(self.engine, "held_by_others"):
            return  # An engine that was written for release 0.1 knows no slow disks.
        delay = self.disk_delay
        before = delay.state
        state = delay.look(now_ms, self.engine, self.journal.last_index)
        self._timers.skip_no_tick()
        if state is not before or state is not raft.DiskState.KEEPS_UP:
            self._raft_inputs.append(state)
        if state is before:
            return
        self.space.hooks.report_delay(state, delay.waited_ms)
        if state.stands_aside != before.stands_aside:
            if state.stands_aside:
                self._refuse(self.proposals.drop_all(), now_ms)
            self._perform(self.node.step(core_inputs.StandsAside(state.stands_aside)), now_ms)

    # The engine.

    def _pass_requests(self, now_ms: int) -> None:
        """Make the waiting reads and commands inputs of the engine's next step.

        Commands gather while a sync is under way. Without a leader they wait for one, until the
        request timeout.
        """
        if self._has_stepped and (reads := self.node.begin_reads()):
            self._perform(reads, now_ms)
            self._note_read()
        proposals = self.proposals
        if not (proposals.waiting or proposals.changes or proposals.held):
            return
        if proposals.held:
            self._refuse(proposals.drop_overdue(now_ms), now_ms)
        if proposals.patience_ms and not self.engine.role.leader:
            proposals.hold(now_ms)
            return
        if proposals.held:
            proposals.release(now_ms)
        if self.writer.syncs.is_syncing or not (proposals.waiting or proposals.changes):
            return
        self.metrics.batch_commands.observe(len(proposals.waiting) + len(proposals.changes))
        self._raft_inputs += proposals.make()
        if proposals.changes:
            self._raft_inputs += proposals.make_changes()

    def _step_engine(self, now_ms: int) -> None:
        """Step the engine until it has no more input, and carry out each output."""
        io, outbox, raft_inputs = self._io, self._outbox, self._raft_inputs
        while raft_inputs:
            inputs = [*raft_inputs]
            raft_inputs.clear()
            out = self.engine.step(now_ms, inputs)
            refused = self.persist_all(out.persist) if out.persist else 0
            for peer, data, after in out.send:
                if not refused or after < refused:
                    outbox.send(io, new(PeerMessage, (peer, RAFT, data)), after)
            if out.install is not None:
                self._install(out.install)
            if out.resolved or out.role is not None:
                self._report_outcomes(out.resolved, out.role, now_ms)
            if out.apply:
                self._apply_queue.add(out.apply)
            # A follower acknowledges its newest entries first: the leader waits for that.
            if self._apply_queue.waiting and not (outbox.is_holding and self.writer.syncs.waiting):
                self._apply_some(now_ms)
            for token, index in out.read_ready:
                began_us = self._clock_us()
                effects = self.node.step(new(ReadReady, (token, index)))
                count_reads(self.metrics, effects, self._clock_us() - began_us)
                self._perform(effects, now_ms)
            for token in out.read_lost:
                self.metrics.read_indexes_failed_total += 1
                self._perform(self.node.step(core_inputs.ReadLost(token)), now_ms)
            if out.send_snapshot or out.transferred:
                io.snapshots += out.send_snapshot
                io.transferred += out.transferred
            self._timers.set_engine_deadlines(out.next_deadline_ms, out.soon_ms)
            if self._staged_snapshots.staged:
                self._staged_snapshots.discard_unrequested()

    def persist_all(self, writes: Sequence[raft.Persist]) -> int:
        """Append the engine's writes; return the sequence number of the first refused one, or 0."""
        refused = 0
        for persist in writes:
            space_before = self.space.state
            if not self.writer.append_batch(persist, refused):
                refused = refused or persist.sequence
                # If the reserve is used up too, only dropping old entries can free space.
                droppable = self.store.durable_applied() if space_before in ALARMED else 0
                self._raft_inputs.append(raft.PersistRefused(persist.sequence, droppable))
                self._outbox.withdraw(persist.sequence)
        return refused

    def _report_outcomes(
        self, outcomes: Sequence[raft.Outcome], role: raft.Role | None, now_ms: int
    ) -> None:
        """Tell the core of packs that were refused or lost, and of a new term or leader."""
        proposals, is_disk_full = self.proposals, self.space.is_alarmed
        for outcome in outcomes:
            if outcome.refused and not is_disk_full and proposals.take_back(outcome.token, now_ms):
                continue
            if sequences := proposals.give_up(outcome.token):
                refused = core_inputs.Refused(sequences, is_disk_full)
                report = refused if outcome.refused else core_inputs.Lost(sequences)
                self._perform(self.node.step(report), now_ms)
        if role is not None:
            self._io.has_news = True
            role_input: Input = core_inputs.Deposed(role.term, role.leader)
            if role.is_leader:
                role_input = core_inputs.Elected(role.term)
            outdated = core_inputs.Refused(proposals.drop_changes(), disk_full=False)
            self._perform(chain(self.node.step(outdated), self.node.step(role_input)), now_ms)

    def _apply_some(self, now_ms: int) -> None:
        """Apply committed entries, as many as this turn's slice has room for."""
        node = self.node
        for entry, commands in self._apply_queue.slice(self.proposals, node.state):
            self._background.scrub_pace.quiet_at_ms = now_ms + QUIET_MS
            began_us = self._clock_us()
            effects = node.step(new(Committed, (entry.index, entry.term, commands)))
            count_applied(self.metrics, commands, self._clock_us() - began_us)
            self._perform(effects, now_ms, commands)
            if (change := change_of(entry.payload)) is not None:
                assert fits(node.state.members, change), "INV-CHANGE-FITS"
            faultpoint("apply.after")

    # Snapshots of other members.

    def _install(self, wanted: tuple[int, int]) -> None:
        """Write the switch to a received store to the journal; `_tick` retries on a full disk."""
        staged = self._staged_snapshots.want(wanted)
        if self.writer.append_install(staged, lambda: self._switch_to(staged)):
            self._staged_snapshots.take(staged)

    def _switch_to(self, staged: Staged) -> None:
        """Replace this member's state by the received one: its frames are durable."""
        faultpoint("install.before")
        # Apply what is committed first: clients may be waiting for its answers.
        while self._apply_queue.begin_turn():
            self._apply_some(self.node.now_ms)
        self.store, state, dead = staged.take_over(self.store)
        self.buffer = StoreBuffer(state, self._pace)
        self._io.has_news = True
        if dead:
            now_ms = self.node.now_ms
            self.buffer.erase(dead, scrubbed=state.compact_revision, done=True, now_ms=now_ms)
        self._perform(self.node.step(core_inputs.Installed(state)), 0)
        self._note_members()
        members = configuration(state.members) or None
        self._raft_inputs.append(raft.SnapshotInstalled(staged.index, members))
        faultpoint("install.after")


def _may_send_long(node: Node, peer: int, data: bytes) -> bool:
    """Whether to accept a message above `SHORT_ENTRY_BYTES_MAX` from a peer.

    A member of an older release forwards long entries without checking them, but would drop them
    as a follower. So its forwarded long entries are ignored.
    """
    return not forwards_long_entry(data) or node.membership.contacts.reads(peer, LONG_ENTRY_KIND)
