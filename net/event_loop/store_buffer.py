"""Buffers applied changes as rows and writes them to the store in batches.

Rows and the applied index are written in one transaction, so the store always holds the state at
one log index. A crash that loses the buffer loses no data: the journal has the entries.

Rows that a compaction made invisible are deleted after the compaction has found all of them, in
the order of the table, so that SQLite writes each page once. Deleting 150,000 rows in the order in
which they were found took three times the CPU of the puts that had replaced them (220 us an update
against 66).
"""

from collections import deque
from collections.abc import Sequence

from attrs import field, frozen

from core.apply.auth import AuthChanged, TokenIssued
from core.apply.machine import AlarmsNow, Applied, CompactedTo, LeaseGone, LeaseGranted, MembersNow
from core.model.codec import Proposed
from core.mvcc.state import State
from net.disk import DiskFull
from net.event_loop.dead_rows import DeadRows
from net.event_loop.rows import rows_of
from net.event_loop.scrub_pace import GAP_MS_MAX
from net.faultpoint import faultpoint
from net.store.batch import AuthRow, Batch, ChangeRow
from net.store.errors import StoreDamaged, StoreHeld
from net.store.meta import RAISED_NOTE, STATE_NOTE
from net.store.store import Store

STAGED_ROWS = 2048
"""A larger batch, as of a DeleteRange of many keys, is written over several turns: 3 ms each."""


@frozen
class Pace:
    """How much a turn applies, when it is written to the store, and when the WAL is emptied."""

    apply_commands: int = 256
    """A turn applies no further pack once it has done the work of this many puts."""
    apply_bytes: int = 1 << 20
    """The same limit, in bytes of commands."""
    flush_rows: int = 256
    """A batch of this size is written at once (measured: 64 to 512 rows cost least per row)."""
    flush_delay_ms: int = 1000
    """The delay of a smaller batch. With a shorter one, few writes would each be a transaction."""
    erase_rows: int = 512
    """How many dead rows each batch deletes."""
    erase_delay_ms: int = 10
    """The delay of a batch while dead rows wait; it replaces `flush_delay_ms`."""
    checkpoint_bytes: int = 4 << 20
    """Bytes of the WAL that are not in the database yet, at which a PASSIVE checkpoint runs."""
    truncate_bytes: int = 64 << 20
    """Above this size the store is not written during a checkpoint, so that the WAL restarts."""
    idle_ms: int = 500
    """The longest time between two ticks when nothing is due. With 50 ms an idle member takes seven
    times the CPU.

    It must be below a second: a longer gap counts as a paused machine, and then no lease expires.
    """
    retry_ms: int = 1000
    """Delay before the next attempt after a full disk, or while another process locks the file."""
    flush_bytes: int = 1 << 20
    """Values of this size are also written at once: the store of a full disk must not lag far."""
    log_bytes: int = field(default=8 << 20, kw_only=True)
    """Growth of the journal after which a checkpoint runs, however little the store has changed."""


class StoreBuffer:
    """Gathers the effects of applied commands and writes them to the store."""

    def __init__(self, state: State, pace: Pace) -> None:
        self._state = state
        self._pace = pace
        self._changes: list[ChangeRow] = []
        self._value_bytes = 0
        """Bytes of the values in `_changes`."""
        self._dead = DeadRows()
        """Dead rows of the compaction that is being freed."""
        self._deletable: deque[tuple[DeadRows, int]] = deque()
        """For each compaction that is freed in memory: its dead rows, and its revision."""
        self._leases: dict[int, tuple[int, int] | None] = {}
        self._alarms: tuple[tuple[int, int], ...] | None = None
        self._members: Sequence[tuple[int, bytes]] | None = None
        self._auth: dict[tuple[str, str], AuthRow | None] = {}
        self._sealed: deque[Batch] = deque()
        self._since_ms: int | None = None
        self._not_before_ms = 0
        self.put_bytes = 0
        """Bytes of keys and values in all puts since the start."""
        self.put_count = self.delete_count = 0
        """Keys put, and commands that deleted a key, since the metrics were last updated."""

    def add(self, applied: Applied, now_ms: int) -> None:
        """Gather the changes and facts of one applied command."""
        self.add_changes((applied,), now_ms)
        for fact in applied.facts:
            match fact:
                case LeaseGranted(lease_id, ttl_s, generation):
                    self._leases[lease_id] = (ttl_s, generation)
                case LeaseGone(lease_id):
                    self._leases[lease_id] = None
                case AlarmsNow(alarms):
                    self._alarms = alarms
                case MembersNow(rows):
                    self._members = rows
                case AuthChanged(rows, gone):
                    self._auth.update(dict.fromkeys(gone))
                    self._auth.update((row[:2], row) for row in rows)
                case CompactedTo() | TokenIssued():
                    pass  # Every batch has the compact revision; no token is stored.

    def add_changes(
        self, results: Sequence[Applied], now_ms: int, commands: Sequence[Proposed] = ()
    ) -> None:
        """Gather the changes of commands that were just applied, without their facts."""
        if self._since_ms is None:
            self._since_ms = now_ms
        history = self._state.index.history
        rows, puts, key_bytes, value_bytes, deletes = rows_of(results, history, commands)
        self._changes += rows
        self._value_bytes += value_bytes
        self.put_bytes += key_bytes + value_bytes
        self.put_count += puts
        self.delete_count += deletes

    def erase(self, numbers: list[int], *, scrubbed: int, done: bool, now_ms: int) -> None:
        """Gather rows that a compaction made invisible.

        They are deleted once `done` was passed.
        """
        self._dead.add(numbers)
        if done:
            self._deletable.append((self._dead, scrubbed))
            self._dead = DeadRows()
            if self._since_ms is None:
                self._since_ms = now_ms

    @property
    def has_dead_rows(self) -> bool:
        """Whether the store may have rows that a compaction has freed in memory."""
        return bool(self._dead or self._deletable) or any(each.dead for each in self._sealed)

    def forget(self) -> None:
        """Drop all that is gathered: the next store is written from the state as it is now."""
        self._seal(0)
        self._sealed.clear()
        self._deletable.clear()
        self._dead = DeadRows()
        self._since_ms = None

    def hurry(self, now_ms: int) -> None:
        """Make a batch due now, even without rows: it moves the store's applied index."""
        self._since_ms = now_ms - self._pace.flush_delay_ms

    def is_due(self, now_ms: int) -> bool:
        """Whether to write now: enough rows are gathered, or the oldest has waited long enough."""
        due = self.due_at_ms()
        return due is not None and now_ms >= due

    def due_at_ms(self, quiet_at_ms: int = 0) -> int | None:
        """Return the time from which `is_due` is true without further rows; None for never.

        A batch that is only due for its dead rows waits for `quiet_at_ms`, `GAP_MS_MAX` at most.
        """
        since_ms = self._since_ms
        if self._sealed or (since_ms is not None and self._is_full()):
            return self._not_before_ms
        if since_ms is None:
            return None
        due = since_ms + self._pace.flush_delay_ms
        if self._deletable:
            gap_ms = min(quiet_at_ms, since_ms + GAP_MS_MAX, due)
            due = max(since_ms + self._pace.erase_delay_ms, gap_ms)
        return due if due > self._not_before_ms else self._not_before_ms

    def wait(self, now_ms: int) -> None:
        """Seal the current batch if it is full. Call it in a turn that must not write the store.

        Each later turn then writes a batch of the usual size instead of everything at once.
        """
        if self._is_full():
            self._seal(now_ms)

    def flush(self, store: Store, now_ms: int) -> bool:
        """Write all gathered changes; False if another process locks the file, or it is damaged.

        Dead rows may be left: they are deleted later, or found again at the next start. Raises
        DiskFull. In both failure cases all changes stay gathered and are due again after
        `retry_ms`.
        """
        if self._since_ms is not None or self._newest_index(store) != self._state.applied_index:
            self._seal(now_ms)
        while self._sealed:
            if not self._write_oldest(store, now_ms):
                return False
        return True

    def flush_some(self, store: Store, now_ms: int) -> bool:
        """Write about as much as one turn gathers, or a part of a long batch. Fails as `flush`."""
        rows = max(self._pace.flush_rows, len(self._changes))
        # With a backlog, write at least as many rows as this turn has added.
        part = max(STAGED_ROWS, len(self._changes)) if self._sealed else STAGED_ROWS
        if self._is_full() or not self._sealed:
            self._seal(now_ms)
        while self._sealed and rows > 0:
            count = len(self._sealed[0].changes)
            rows -= rows if count > part else max(count, 1)
            if not self._write_oldest(store, now_ms, part if count > part else 0):
                return False
        return True

    def _is_full(self) -> bool:
        pace = self._pace
        return len(self._changes) >= pace.flush_rows or self._value_bytes >= pace.flush_bytes

    def _next_deletable(self) -> tuple[list[int], int | None]:
        """Take one batch's dead rows, ascending; with the last ones, their compact revision."""
        if not self._deletable:
            return [], None
        waiting, scrubbed = self._deletable[0]
        dead = waiting.take(self._pace.erase_rows)
        if waiting:
            return dead, None
        self._deletable.popleft()
        return dead, scrubbed

    def _newest_index(self, store: Store) -> int:
        return self._sealed[-1].index if self._sealed else store.applied[0]

    def _seal(self, now_ms: int) -> None:
        """Close the current batch: the gathered changes and the state's facts as of now."""
        state = self._state
        dead, scrubbed = self._next_deletable()
        batch = Batch(
            index=state.applied_index,
            term=state.applied_term,
            revision=state.revision,
            compact_revision=state.compact_revision,
            changes=self._changes,
            dead=dead,
            leases_put=[(lease_id, *found) for lease_id, found in self._leases.items() if found],
            leases_gone=[lease_id for lease_id, found in self._leases.items() if not found],
            alarms=self._alarms,
            members=self._members,
            auth_put=[row for row in self._auth.values() if row],
            auth_gone=[name for name, row in self._auth.items() if not row],
            scrubbed=scrubbed,
            chain_hash=state.chain_hash.to_bytes(8, "big"),
            notes={
                STATE_NOTE: f"{state.state_hash():016x}",
                **({RAISED_NOTE: state.raised_to} if state.raised_to else {}),
            },
        )
        self._sealed.append(batch)
        self._changes = []
        self._value_bytes = 0
        self._leases = {}
        self._alarms = None
        self._members = None
        self._auth = {}
        self._since_ms = now_ms if self._deletable else None

    def _write_oldest(self, store: Store, now_ms: int, part: int = 0) -> bool:
        """Write the oldest batch; with `part`, only so many rows of it if more are left."""
        try:
            faultpoint("store.before")
            if part and store.stage(self._sealed[0], part):
                return True
            store.write(self._sealed[0])
            faultpoint("store.after")
        except (StoreHeld, StoreDamaged):
            self._not_before_ms = now_ms + self._pace.retry_ms
            return False
        except DiskFull:
            self._not_before_ms = now_ms + self._pace.retry_ms
            raise
        self._sealed.popleft()
        return True
