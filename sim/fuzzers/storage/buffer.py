"""The store's buffer: every row is written once, in order, when it is due, and a share a turn."""

from collections.abc import Callable
from itertools import count
from typing import NamedTuple, cast

from core.model.operations import DeleteRange, Put, Txn
from net.disk import DiskFull
from net.event_loop import dead_rows, store_buffer
from net.event_loop.store_buffer import Pace, StoreBuffer
from net.store.batch import Batch
from net.store.errors import StoreDamaged, StoreHeld
from net.store.store import Store
from sim.fuzzers.fuzzer import Actions, Setting, same
from sim.fuzzers.state_fuzzer import StateFuzzer


class _Written(NamedTuple):
    """What counts of a batch. Rows are their numbers."""

    applied: int
    rows: list[int]
    dead: list[int]
    scrubbed: int | None


class _Store:
    """Notes what it is given, or raises `error`."""

    def __init__(self) -> None:
        self.applied = (0, 0)
        self.error: Exception | None = None
        self.calls: list[_Written | int] = []
        """Each batch, and the size of each staged part."""
        self.staged = 0

    def stage(self, batch: Batch, rows: int) -> bool:
        if self.error:
            raise self.error
        if len(batch.changes) - self.staged <= rows:
            return False
        self.staged += rows
        self.calls.append(rows)
        return True

    def write(self, batch: Batch) -> None:
        if self.error:
            raise self.error
        self.applied, self.staged = (batch.index, batch.term), 0
        rows = [row[0] for row in batch.changes]
        self.calls.append(_Written(batch.index, rows, list(batch.dead), batch.scrubbed))


class BufferFuzzer(StateFuzzer):
    """The buffer beside lists, at a pace whose fields all differ."""

    STEPS = 120

    def __init__(self, setting: Setting) -> None:
        super().__init__(setting)
        self._pace = Pace(
            flush_rows=self.pick(2, 4, 9), flush_bytes=self.pick(30, 60), retry_ms=17,
            flush_delay_ms=self.pick(14, 40), erase_delay_ms=self.pick(5, 8),
            erase_rows=self.pick(1, 3),
        )  # fmt: skip
        self._part_rows = self.limit(store_buffer, "STAGED_ROWS", 2, 5)
        self._gap_ms = self.limit(store_buffer, "GAP_MS_MAX", 11, 25)
        self.limit(dead_rows, "_GROUP_SHIFT", 1, 12)
        self._buffer = StoreBuffer(self.state, self._pace)
        self._store = _Store()
        self._revisions = count(1)
        self._rows: list[int] = []
        self._found: list[int] = []
        self._deletable: list[tuple[list[int], int]] = []
        self._sealed: list[_Written] = []
        self._since_ms: int | None = None
        self._now_ms = self._retry_ms = self._deletes = 0

    def actions(self) -> Actions:
        return {
            self._add: 8, self._erase: 2, self._wait: 3, self._flush_some: 5, self._flush: 1,
            self._hurry: 0.5, self._forget: 0.3,
        }  # fmt: skip

    def perform(self, action: Callable[[], object]) -> None:
        self._now_ms += self.pick(0, 1, 3, 10)
        action()
        quiet_ms = self._now_ms + self.pick(-30, 0, 6, 100)
        same("when a batch is due", self._buffer.due_at_ms(quiet_ms), self._due_ms(quiet_ms))
        due_ms = self._due_ms(0)
        found = [self._buffer.is_due((due_ms or 0) + late) for late in (-1, 0)]
        same("it is due before and then", found, [False, due_ms is not None])
        has_dead = bool(self._found or self._deletable or any(each.dead for each in self._sealed))
        same("it has dead rows", self._buffer.has_dead_rows, has_dead)

    def finish(self) -> None:
        puts, buffer = [each for each in self.changes if each.version], self._buffer
        due = len(puts), sum(len(each.key + each.value) for each in puts), self._deletes
        same("counts", (buffer.put_count, buffer.put_bytes, buffer.delete_count), due)

    def _add(self) -> None:
        keys = range(self.pick(0, 1, 1, 2, 3, 7))
        puts = tuple(Put(b"%d" % key, bytes(self.pick(0, 10, 30))) for key in keys)
        applied = self.apply(Txn((), puts, ()) if self.odds(0.9) else DeleteRange(b"0", b"\0"))
        self._buffer.add(applied, self._now_ms)
        self._rows += [each.number for each in applied.changes]
        self._deletes += any(each.is_tombstone for each in applied.changes)
        self._begin()

    def _erase(self) -> None:
        numbers, revision = self.chance.sample(range(40), self.pick(0, 2, 3)), next(self._revisions)
        is_done = self.odds(0.6)
        self.note(numbers, "and no more" if is_done else "")
        self._buffer.erase(list(numbers), scrubbed=revision, done=is_done, now_ms=self._now_ms)
        self._found += numbers
        if is_done:
            self._deletable.append((sorted(self._found), revision))
            self._found = []
            self._begin()

    def _hurry(self) -> None:
        self._buffer.hurry(self._now_ms)
        self._since_ms = self._now_ms - self._pace.flush_delay_ms

    def _forget(self) -> None:
        self._buffer.forget()
        self._rows, self._found, self._deletable, self._sealed = [], [], [], []
        self._since_ms, self._store.staged = None, 0

    def _wait(self) -> None:
        self._buffer.wait(self._now_ms)
        if self._is_full():
            self._seal()

    def _flush(self) -> None:
        newest = self._sealed[-1].applied if self._sealed else self._store.applied[0]
        if self._since_ms is not None or newest != self.state.applied_index:
            self._seal()
        self._write(self._buffer.flush, list(self._sealed))

    def _flush_some(self) -> None:
        """A turn writes as many rows as it has added, or one part of a long batch."""
        rows = max(self._pace.flush_rows, len(self._rows))
        part = max(self._part_rows, len(self._rows) if self._sealed else 0)
        if self._is_full() or not self._sealed:
            self._seal()
        due: list[_Written | int] = []
        staged = self._store.staged
        for batch in self._sealed:
            due.append(part if len(batch.rows) - staged > part else batch)
            rows, staged = rows - max(1, len(batch.rows)), 0
            if rows <= 0 or len(batch.rows) > part:
                break
        self._write(self._buffer.flush_some, due)

    def _write(self, flush: Callable[[Store, int], bool], due: list[_Written | int]) -> None:
        store = self._store
        errors = DiskFull("full"), StoreHeld("held"), StoreDamaged("damaged")
        store.error = error = self.pick(*errors) if due and self.odds(0.2) else None
        store.calls = []
        self.note(error or "")
        try:
            outcome: object = flush(cast(Store, store), self._now_ms)
        except DiskFull as raised:
            outcome = raised
        same("outcome", outcome, error if error is errors[0] else error is None)
        same("writes", store.calls, [] if error else due)
        del self._sealed[: sum(isinstance(each, _Written) for each in store.calls)]
        if error:
            self._retry_ms = self._now_ms + self._pace.retry_ms

    def _begin(self) -> None:
        if self._since_ms is None:
            self._since_ms = self._now_ms

    def _is_full(self) -> bool:
        size = sum(len(self.changes[number - 1].value) for number in self._rows)
        return len(self._rows) >= self._pace.flush_rows or size >= self._pace.flush_bytes

    def _seal(self) -> None:
        dead: list[int] = []
        scrubbed = None
        if self._deletable:
            waiting = self._deletable[0][0]
            dead, waiting[:] = waiting[: self._pace.erase_rows], waiting[self._pace.erase_rows :]
            scrubbed = None if waiting else self._deletable.pop(0)[1]
        self._sealed.append(_Written(self.state.applied_index, self._rows, dead, scrubbed))
        self._rows, self._since_ms = [], self._now_ms if self._deletable else None

    def _due_ms(self, quiet_ms: int) -> int | None:
        if self._sealed or self._is_full():
            return self._retry_ms
        if self._since_ms is None:
            return None
        delay_ms = self._pace.flush_delay_ms
        if self._deletable:
            delays_ms = delay_ms, self._gap_ms, quiet_ms - self._since_ms
            delay_ms = max(self._pace.erase_delay_ms, min(delays_ms))
        return max(self._since_ms + delay_ms, self._retry_ms)
