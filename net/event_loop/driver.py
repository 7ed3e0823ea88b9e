"""The driver: runs a member's steps in the order *propose, persist, send, apply, answer*. No trio.

The reactor in production and the event heap of the simulator both just call `turn`. The driver
owns node, engine, journal and store buffer. It reaches files through their ports, gets the time as
an argument, and returns blocking work as `Job`s that the caller runs and reports back.

INV-REPLY-AFTER-PERSIST: an answer to a command leaves only after its pack is durable, because the
engine gives out a pack for applying only after `Persisted`.
"""

from collections.abc import Callable, Iterable, Mapping, Sequence
from itertools import chain, groupby
from typing import cast

from core.apply.machine import Applied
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
from core.model.ids import Index, MemberId, Term
from core.model.members import configuration, fits
from core.model.tuples import new
from core.mvcc.compaction import is_scrubbed
from core.node import Node
from net.disk import DiskFull
from net.event_loop.apply_queue import ApplyQueue
from net.event_loop.checkpoints import Checkpoints
from net.event_loop.counting import (
    CompactionTimes,
    count_applied,
    count_facts,
    count_failed,
    count_reads,
)
from net.event_loop.disk_delay import DiskDelay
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
from net.event_loop.full_disk import FullDisk
from net.event_loop.outbox import Outbox, progress_of
from net.event_loop.pending_syncs import PendingSyncs
from net.event_loop.proposals import Proposals
from net.event_loop.scrub_pace import QUIET_MS, ScrubPace
from net.event_loop.staged_snapshots import StagedSnapshots
from net.event_loop.store_buffer import Pace, StoreBuffer
from net.event_loop.timers import NEVER_MS, Timers
from net.faultpoint import faultpoint
from net.journal import PACK as PACK_FRAME, Frame, HardState, Journal, SnapshotMark, StoreSwitch
from net.observe.metrics import Metrics
from net.raft import replicator as raft
from net.raft.changes import change_of
from net.raft.messages import SHORT_ENTRY_BYTES_MAX, forwards_long_entry
from net.raft.replicator import Replicator
from net.store.store import Store

DEFAULT_PACE = Pace()
ANSWERS_FIRST_MIN = 16
"""A turn with so many answers sends them, and starts its sync, before it does any housekeeping:
clients and disk then work meanwhile. That gave 15 % more puts with 256 clients."""
_FRAME_BYTES = 32
"""About what the journal adds to a payload."""


class Driver:
    """Runs one member: passes events between core, engine, journal, store and network."""

    def __init__(
        self,
        node: Node,
        engine: Replicator,
        journal: Journal,
        store: Store,
        metrics: Metrics,
        pace: Pace = DEFAULT_PACE,
    ) -> None:
        self.node = node
        self.engine = engine
        self.journal = journal
        self.store = store
        self.metrics = metrics
        self._compaction_times = CompactionTimes(metrics)
        self.buffer = StoreBuffer(node.state, pace)
        self._full = FullDisk()
        self.clock_us: Callable[[], int] = int
        """A clock for histograms alone: its value (0 at first) decides nothing."""
        self.on_disk_full: Callable[[], None] = lambda: None
        """Releases the reserve, so that the next batch (the alarm, deletes) has room on the
        disk."""
        self.on_standing_aside: Callable[[], None] = lambda: None
        """Reports that the disk is full, and that the other members continue without it."""
        self.on_disk_state: Callable[[raft.DiskState, int], None] = lambda state, waited_ms: None
        """Reports a new state of the disk, with the age of its oldest unfinished write."""
        self.sync_here: Callable[[int], bool] = lambda _: False
        """If that is quick: syncs a batch, sends what `release` returns, and returns true."""
        self.send_now: Callable[[Io], None] = lambda _: None
        """May send a turn's output before its housekeeping, and removes what it has sent."""
        self._pace = pace
        self.proposals = Proposals(node.config.origin, node.config.request_timeout_ms)
        self._raft_inputs: list[raft.RaftInput] = [raft.Tick()]
        self._pending_syncs = PendingSyncs()
        self.disk_delay = DiskDelay(self._pending_syncs, node.config)
        self._apply_queue = ApplyQueue(pace)
        self._checkpoints = Checkpoints(pace)
        self._scrub_pace = ScrubPace()
        self._preparing = False
        self._has_put_off = False
        """Whether the last turn left its housekeeping to this one."""
        self._timers = Timers(pace.idle_ms)
        self._store_due_ms: int | None = None
        self._has_stepped = self._had_work = True
        """Whether the node took an input in this turn, and had more work after the last one."""
        self._outbox = Outbox()
        self._staged_snapshots = StagedSnapshots()
        self._shell = self._own_inputs()
        self._io, self._hold_flushes = Io(), False
        self._untold: list[Input] = []
        """Changes of disk space that the core has not been told yet."""

    def turn(self, now_ms: int, inputs: Sequence[DriverInput]) -> Io:
        """Process all inputs since the last turn, in order, and all work that they cause."""
        io = self._io = Io()
        node = self.node
        self.metrics.turns_total += 1
        node.advance(now_ms)
        node_inputs: list[Input] = []
        shell = self._shell
        for given in inputs:
            if type(given) in shell:
                shell[type(given)](given)
            else:
                node_inputs.append(given)  # type: ignore[arg-type]  # all others are the core's
        if self._apply_queue.begin_turn():
            self._apply_some(now_ms)
        if now_ms >= self._timers.soon_at_ms:
            self._raft_inputs.append(raft.Tick())
        if self._raft_inputs:
            self._step_engine(now_ms)
        if self._untold:
            untold, self._untold = self._untold, []
            self._perform(chain.from_iterable(map(node.step, untold)), now_ms)
        if node_inputs:
            self._scrub_pace.quiet_at_ms = now_ms + QUIET_MS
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
        if self._pending_syncs.waiting and not (io.sends or io.replies or io.notices):
            self._finish_write(now_ms)
        if node.failed:
            count_failed(self.metrics, node.failed)
        self._end_turn(io, now_ms)
        return io

    def replay(self, committed: Committed) -> None:
        """Apply a pack that is durable from before the start; no client waits for its answers."""
        self._io = Io()
        self._perform(self.node.step(committed), 0)
        if self.buffer.is_due(0):
            self.flush_now(0)

    def flush_now(self, now_ms: int) -> bool:
        """Write the gathered rows to the store; return False if that must wait.

        It waits while the disk is full, another process has locked the file, or the store is copied
        to its next generation, which would lack the rows. They stay in the journal and the buffer.
        """
        if self._hold_flushes or (self._full.was_full and not self._may_store()):
            return False
        try:
            return self.buffer.flush(self.store, now_ms)
        except DiskFull:
            self._note_full()
            return False

    def hold_flushes(self, hold: bool) -> None:
        """Pause writes to the store while it is copied to its next generation."""
        self._hold_flushes = hold

    def _end_turn(self, io: Io, now_ms: int) -> None:
        """Offer the output, do housekeeping, and say when the next turn is due."""
        node, syncs = self.node, self._pending_syncs
        if self._outbox.asked:
            self._outbox.tell(io)
        self._has_put_off = len(io.replies) >= ANSWERS_FIRST_MIN and self._may_put_off()
        work_due_ms = NEVER_MS
        if self._has_put_off:
            self._had_work, work_due_ms = True, now_ms
        else:
            if (io.replies or io.sends or io.notices) and not syncs.needs_thread:
                self.send_now(io)
            self._had_work = (self._has_stepped or self._had_work) and node.has_work()
            if self._had_work:
                work_due_ms = self._work(now_ms)
            self._keep_house(now_ms)
        if syncs.waiting and not syncs.is_syncing:
            syncs.ask(io, is_awaited=self._awaits_disk())
        io.busy = work_due_ms <= now_ms or bool(self._raft_inputs or self._apply_queue.waiting)
        node_due, self._has_stepped = node.next_due_ms if self._has_stepped else None, False
        due_ms = self._timers.next_ms(node_due, self._store_due_ms)
        if work_due_ms < due_ms and not io.busy:
            due_ms = work_due_ms
        io.next_deadline_ms = due_ms if due_ms > now_ms else now_ms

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
            elif type(effect) is ProposeChange:
                self.proposals.changes.append(effect)
            elif isinstance(effect, Notify):
                io.notices.append(effect)
            elif isinstance(effect, ReadIndex):
                self._raft_inputs.append(new(raft.ReadIndex, effect))
            elif isinstance(effect, ForwardToLeader):
                self._outbox.ask(io, effect)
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
            self._mind_delay(now_ms)
        if self._checkpoints.is_owed(self.metrics.wal_write_bytes):
            self.buffer.hurry(now_ms)
        if self._staged_snapshots.wanted is not None:
            self._install(self._staged_snapshots.wanted)
        if self._full.is_full:
            self._mind_disk(now_ms)

    def _pass_requests(self, now_ms: int) -> None:
        """Make the waiting reads and commands inputs of the engine's next step."""
        if self._has_stepped and (reads := self.node.begin_reads()):
            self._perform(reads, now_ms)
        if (packs := self.proposals).waiting or packs.changes or packs.held:
            self._propose_batch(now_ms)

    def _propose_batch(self, now_ms: int) -> None:
        """Pass the waiting commands to the engine once no sync is in progress.

        Without a leader they wait, until the request timeout.
        """
        packs = self.proposals
        if packs.held:
            self._refuse(packs.late(now_ms), now_ms)
        if packs.patience_ms and not self.engine.role.leader:
            packs.hold(now_ms)
            return
        if packs.held:
            packs.release(now_ms)
        if self._pending_syncs.is_syncing or not (packs.waiting or packs.changes):
            return
        self.metrics.batch_commands.observe(len(packs.waiting) + len(packs.changes))
        self._raft_inputs += packs.make()
        if packs.changes:
            self._raft_inputs += packs.make_changes()

    def _step_engine(self, now_ms: int) -> None:
        """Step the engine until it has no more output at this time."""
        io, outbox = self._io, self._outbox
        while self._raft_inputs:
            inputs = self._raft_inputs
            self._raft_inputs = []
            out = self.engine.step(now_ms, inputs)
            refused = 0
            for persist in out.persist:
                if not self.append_batch(persist, refused):
                    refused = refused or persist.sequence
            for peer, data, after in out.send:
                if not refused or after < refused:
                    outbox.send(io, new(PeerMessage, (peer, RAFT, data)), after)
            if out.install is not None:
                self._install(out.install)
            for outcome in out.resolved:
                self._resolved(outcome, now_ms)
            if (role := out.role) is not None:
                io.has_news = True
                lead: Input = core_inputs.Deposed(role.term, role.leader)
                if role.is_leader:
                    lead = core_inputs.Elected(role.term)
                late = core_inputs.Refused(self.proposals.outdated(), disk_full=False)
                self._perform(chain(self.node.step(late), self.node.step(lead)), now_ms)
            if out.apply:
                self._apply_queue.add(out.apply)
            if self._apply_queue.waiting and not (
                outbox.is_holding and self._pending_syncs.waiting
            ):
                self._apply_some(now_ms)
            for token, index in out.read_ready:
                began_us = self.clock_us()
                effects = self.node.step(new(ReadReady, (token, index)))
                count_reads(self.metrics, effects, self.clock_us() - began_us)
                self._perform(effects, now_ms)
            if out.read_lost:
                self.metrics.read_indexes_failed_total += len(out.read_lost)
                for token in out.read_lost:
                    self._perform(self.node.step(core_inputs.ReadLost(token)), now_ms)
            if out.send_snapshot or out.transferred:
                io.snapshots += out.send_snapshot
                io.transferred += out.transferred
            self._timers.heed(out.next_deadline_ms, out.soon_ms)
            if self._staged_snapshots.staged:
                self._staged_snapshots.judged()

    def append_batch(self, persist: raft.Persist, refused: int) -> bool:
        """Append one batch to the journal, or refuse it.

        After a refused batch all later ones are refused.
        """
        frames: list[Frame] = []
        size_bytes = 0
        if persist.hard_state is not None:
            term, vote, commit = persist.hard_state
            frames.append(HardState(Term(term), MemberId(vote), Index(commit)).frame())
            size_bytes = len(frames[0].payload) + _FRAME_BYTES
        if persist.truncate_from is not None:
            self.journal.truncate_from(Index(persist.truncate_from))
        for entry in persist.append:
            frames.append(Frame(PACK_FRAME, Term(entry.term), Index(entry.index), entry.payload))
            size_bytes += len(entry.payload) + _FRAME_BYTES
        if persist.drop_to is not None:
            self.journal.drop_to(Index(persist.drop_to))
        if not persist.sequence:
            return True
        has_given_up = self._full.has_given_up
        if refused or not self._append(frames):
            durable = self.store.durable_applied() if has_given_up else 0
            self._raft_inputs.append(raft.PersistRefused(persist.sequence, durable))
            self._outbox.withdraw(persist.sequence)
            return False
        self.metrics.wal_write_bytes += size_bytes
        self._pending_syncs.add(persist.sequence, size_bytes=size_bytes)
        return True

    def append_switch(self, generation: int, index: int, then: Callable[[], None]) -> bool:
        """Write the frame that makes another store generation the valid one; False: disk full.

        `then` runs in the turn that learns that the frame is durable.
        """
        if not self._append([StoreSwitch(generation, Index(index)).frame()]):
            return False
        self._pending_syncs.add(0, then)
        return True

    def _append(self, frames: list[Frame]) -> bool:
        """Append one batch to the journal; return False if the disk is full."""
        try:
            began_us = self.clock_us()
            faultpoint("persist.before")
            self.journal.append(frames)
            faultpoint("persist.after")
            self.metrics.wal_write_us.observe(self.clock_us() - began_us)
        except DiskFull:
            self._note_full()
            return False
        self._pending_syncs.appended += 1
        return True

    # A disk that does not keep up.

    def _mind_delay(self, now_ms: int) -> None:
        """Judge the disk by its unfinished writes; tell engine, core and operator."""
        delay = self.disk_delay
        before = delay.state
        state = delay.look(now_ms, self.engine, self.journal.last_index)
        self._timers.skip_no_tick()
        if state is not before or state is not raft.DiskState.KEEPS_UP:
            self._raft_inputs.append(state)
        if state is before:
            return
        self.on_disk_state(state, delay.waited_ms)
        if state.stands_aside != before.stands_aside:
            if state.stands_aside:
                self._refuse(self.proposals.drop_all(), now_ms)
            self._perform(self.node.step(core_inputs.StandsAside(state.stands_aside)), now_ms)

    def _refuse(self, sequences: list[int], now_ms: int) -> None:
        """Tell the core of commands that were dropped before they were proposed."""
        if sequences:
            self._perform(self.node.step(core_inputs.Refused(sequences, disk_full=False)), now_ms)

    # A full disk.

    @property
    def disk_full(self) -> bool:
        """Whether journal or store found no room. The shell clears it once the reserve is whole.

        The shell sets it if the reserve was released in order to start. The space of the reserve
        is used at once if the cluster needs this disk, else it is kept until the cluster does.
        """
        return self._full.is_full

    @disk_full.setter
    def disk_full(self, is_full: bool) -> None:
        if is_full == self._full.is_full:
            return
        if is_full:
            self._begin_full(refuses=not self.engine.needs_disk)
            self._full.is_reserve_gone = True
            return
        self._full.end()
        self.journal.spare_room(False)
        self._untold.append(core_inputs.DiskRoom(has_room=True))
        self._raft_inputs.append(raft.DiskRoom(writes=True, is_free=True))

    @property
    def is_reserve_gone(self) -> bool:
        """Whether the reserve was released: to start, or because the cluster needs this disk."""
        return self._full.is_reserve_gone

    def _begin_full(self, *, refuses: bool) -> None:
        """Tell engine and core that the disk is full, unless they know."""
        if not self._full.begin(refuses=refuses):
            return
        self.journal.spare_room(True)
        self._untold.append(core_inputs.DiskRoom(has_room=False))
        self._raft_inputs.append(raft.DiskRoom(writes=not refuses))
        if not self.engine.needs_disk:
            self.on_standing_aside()

    def _note_full(self) -> None:
        """Handle a full disk: release the reserve if the cluster needs this disk."""
        full = self._full
        self._begin_full(refuses=True)
        if full.has_given_up:
            # Raise the alarm before clients use up the space of the reserve.
            self._untold.append(core_inputs.Refused((), disk_full=True))
        else:
            self._give_up_if_needed()

    def _give_up_if_needed(self) -> None:
        if self._full.is_needed(self.engine):
            self.on_disk_full()
            self._untold.append(core_inputs.Refused((), disk_full=True))

    def _may_store(self) -> bool:
        """Whether the journal holds everything that the store would get: INV-LOG-COVERS-STATE."""
        return self._full.may_store(self.node.state.applied_index, self.engine.durable_index)

    def _mind_disk(self, now_ms: int) -> None:
        """While the disk is full: release the reserve if needed, and retry refused writes."""
        self._give_up_if_needed()
        if (tried := self._full.next_try(now_ms)) is not None:
            self._raft_inputs.append(tried)

    def _sync_done(self, given: Synced) -> None:
        self._made_durable(given.batch)

    def _made_durable(self, batch: int) -> None:
        for sequence, then in self._pending_syncs.done(batch):
            if sequence:
                self._outbox.persisted(self._io, sequence)
                self._raft_inputs.append(new(raft.Persisted, (sequence,)))
            if then is not None:
                then()

    def _finish_write(self, now_ms: int) -> None:
        """If a small batch waits for this disk alone, sync, apply and answer it in this turn.

        A second turn would cost as much as the write. Call it only while no output waits.
        """
        batch = self._pending_syncs.appended
        if self._pending_syncs.is_lone and self._awaits_disk() and self.sync_here(batch):
            self._made_durable(batch)
            self._step_engine(now_ms)
            # No turn for `Synced` follows, which would pass on what an election or a command freed.
            self._pass_requests(now_ms)

    def _awaits_disk(self) -> bool:
        """Whether work can continue right after the sync, without another member's answer."""
        return self._outbox.is_holding or sum(self.engine.members.values()) <= 1

    def _resolved(self, outcome: raft.Outcome, now_ms: int) -> None:
        may_wait = outcome.refused and not self._full.has_given_up
        if may_wait and self.proposals.take_back(outcome.token, now_ms):
            return
        sequences = self.proposals.give_up(outcome.token)
        if sequences:
            refused = core_inputs.Refused(sequences, self._full.has_given_up)
            fate = refused if outcome.refused else core_inputs.Lost(sequences)
            self._perform(self.node.step(fate), now_ms)

    def release(self, batch: int) -> list[PeerMessage]:
        """Return the messages that may leave once the journal is durable up to `batch`.

        `Synced` with that batch must follow.
        """
        if not self._outbox.is_holding:
            return []
        return self._outbox.released(self._pending_syncs.sequence_of(batch))

    def _apply_some(self, now_ms: int) -> None:
        for entry, commands in self._apply_queue.slice(self.proposals):
            self._apply(entry, commands, now_ms)

    def _apply(self, entry: raft.Entry, commands: Sequence[Proposed], now_ms: int) -> None:
        self._scrub_pace.quiet_at_ms = now_ms + QUIET_MS
        began_us = self.clock_us()
        effects = self.node.step(new(Committed, (entry.index, entry.term, commands)))
        count_applied(self.metrics, commands, self.clock_us() - began_us)
        self._perform(effects, now_ms, commands)
        if (change := change_of(entry.payload)) is not None:
            assert fits(self.node.state.members, change), "INV-CHANGE-FITS"
        faultpoint("apply.after")

    # Other members.

    def _link(self, given: PeerUp | PeerDown) -> None:
        peer, up = given.peer, isinstance(given, PeerUp)
        self._raft_inputs.append(raft.LinkUp(peer) if up else raft.LinkDown(peer))
        self._perform(self.node.step(core_inputs.Linked(peer, up)), self.node.now_ms)

    def _hear(self, given: PeerMessage) -> None:
        peer, channel, data = given
        if channel == RAFT:
            # An older member forwards long entries unchecked, and would drop them as a follower.
            if len(data) <= SHORT_ENTRY_BYTES_MAX or self._may_send_long(peer, data):
                self._raft_inputs.append(new(raft.Receive, (peer, data)))
        elif (heard := self._outbox.heard(given)) is not None:
            self._perform(self.node.step(heard), self.node.now_ms)

    def _may_send_long(self, peer: int, data: bytes) -> bool:
        contacts = self.node.membership.contacts
        return not forwards_long_entry(data) or contacts.reads(peer, LONG_ENTRY_KIND)

    def _own_inputs(self) -> Mapping[type, Callable[..., None]]:
        """Return what handles each kind of input that is not the core's."""
        return {
            Synced: self._sync_done,
            JobDone: self._job_done,
            PeerMessage: self._hear,
            PeerUp: self._link,
            PeerDown: self._link,
            SnapshotArrived: self._snapshot_arrived,
            SnapshotGone: self._tell_engine,
            LeadershipTo: self._tell_engine,
            raft.Withhold: self._pass_to_engine,
        }

    def _pass_to_engine(self, given: raft.Withhold) -> None:
        self._raft_inputs.append(given)

    def _tell_engine(self, given: SnapshotGone | LeadershipTo) -> None:
        is_sent = isinstance(given, SnapshotGone)
        self._raft_inputs.append(raft.SnapshotSent(*given) if is_sent else raft.Transfer(*given))

    # Snapshots of other members.

    def _snapshot_arrived(self, given: SnapshotArrived) -> None:
        staged = given.staged
        self._staged_snapshots.add(staged)
        self._raft_inputs.append(raft.SnapshotReceived(given.peer, staged.index, staged.term))

    def _install(self, wanted: tuple[int, int]) -> None:
        """Write the frames that make the received store valid and restart the log after it."""
        staged = self._staged_snapshots.want(wanted)
        index, term = Index(staged.index), Term(staged.term)
        mark = SnapshotMark(index, term, b"").frame()
        switch = StoreSwitch(staged.generation, index).frame()
        if self._append([mark, switch]):
            self._pending_syncs.add(0, lambda: self._switch_to(staged))
            self._staged_snapshots.take(staged)

    def _switch_to(self, staged: Staged) -> None:
        """Replace this member's state by the received one: its frames are durable."""
        faultpoint("install.before")
        # Clients may wait for the answers.
        while self._apply_queue.begin_turn():
            self._apply_some(self.node.now_ms)
        self.store, state, dead = staged.take_over(self.store)
        self.buffer = StoreBuffer(state, self._pace)
        self._io.has_news = True
        if dead:
            now_ms = self.node.now_ms
            self.buffer.erase(dead, scrubbed=state.compact_revision, done=True, now_ms=now_ms)
        self._perform(self.node.step(core_inputs.Installed(state)), 0)
        members = configuration(state.members) or None
        self._raft_inputs.append(raft.SnapshotInstalled(staged.index, members))
        faultpoint("install.after")

    # Housekeeping, in slices.

    def _may_put_off(self) -> bool:
        """Whether a sync follows, and housekeeping can wait for a turn without falling behind."""
        if self._has_put_off or len(self._io.replies) >= self._pace.apply_commands:
            return False
        return bool(self._pending_syncs.waiting)

    def _work(self, now_ms: int) -> int:
        """Do a slice of the core's background work; return when the next one is due."""
        node, state = self.node, self.node.state
        scrub_ms = NEVER_MS if is_scrubbed(state) else self._scrub_due_ms()
        scrubs = now_ms >= scrub_ms
        if not (scrubs or node.has_work(scrubs=False)):
            return scrub_ms
        if scrubs:
            self._scrub_pace.freed(now_ms, state.change_count, self.buffer.put_bytes)
        began_us = self.clock_us()
        effects = node.work(scrubs=scrubs)
        self._compaction_times.worked(effects, began_us, self.clock_us())
        self._perform(effects, now_ms)
        if self._outbox.asked:
            self._outbox.tell(self._io)
        # Commands that the work has proposed need the next turn too.
        self._had_work = node.has_work(scrubs=scrubs) or Propose in map(type, effects)
        if self._had_work:
            return now_ms
        self._had_work = not is_scrubbed(state)
        return scrub_ms if self._had_work else NEVER_MS

    def _scrub_due_ms(self) -> int:
        if self.node.is_scrub_awaited or self._full.is_full:
            return 0
        return self._scrub_pace.due_ms(self.node.state.change_count, self.buffer.put_bytes)

    def _keep_house(self, now_ms: int) -> None:
        self._store_due_ms = None
        must_wait = self._full.was_full and not self._may_store()
        if must_wait or self._hold_flushes or self._checkpoints.is_emptying:
            self.buffer.wait(now_ms)
        elif (due := self.buffer.due_at_ms(self._scrub_pace.quiet_at_ms)) is not None:
            self._store_due_ms = due if now_ms < due else self._flush_some(now_ms)
        if self.journal.wants_preparation and not self._preparing:
            self._preparing = True
            self._io.jobs.append(Job("prepare", self.journal.prepare_next))

    def _flush_some(self, now_ms: int) -> int | None:
        try:
            self.buffer.flush_some(self.store, now_ms)
        except DiskFull:
            self._note_full()
        if (checkpoint := self._checkpoints.begin(self.store)) is not None:
            self._io.jobs.append(checkpoint)
        return None if self._checkpoints.is_emptying else self.buffer.due_at_ms()

    def _job_done(self, done: JobDone) -> None:
        if done.kind == "checkpoint":
            self._checkpoints.end()
            if isinstance(done.result, DiskFull):
                self._note_full()
                return
            assert isinstance(done.result, int), "INV-JOB-RESULT"
            # The store holds everything up to this index durably, so the journal may drop it.
            self._raft_inputs.append(raft.SnapshotTaken(done.result, 0))
        elif done.kind == "prepare":
            self._preparing = False
