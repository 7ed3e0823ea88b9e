"""Raft's log: its answers are those of a list, and its writes make the journal equal to it."""

from itertools import count

from net.raft.log import RaftLog
from net.raft.replicator import Entry
from sim.fuzzers.fuzzer import Action, Actions, Fuzzer, Setting, same


class LogFuzzer(Fuzzer):
    """The log beside lists that are never cut. No two entries have the same payload."""

    STEPS = 100

    def __init__(self, setting: Setting) -> None:
        super().__init__(setting)
        self._numbers = count(1)
        self._term = 1
        self._entries: list[Entry] = []
        """From index 1 on."""
        self._grow(self.pick(0, 4))
        self._base = self.pick(0, len(self._entries) // 2)
        self._log = RaftLog((self._base, self._term_at(self._base)), self._entries[self._base :])
        self._journals = {0: list(self._entries)}
        """The journal after each write, by its sequence. The first is durable."""

    def actions(self) -> Actions:
        return {
            self._append: 6, self._overwrite: 3, self._take: 6, self._sync: 3, self._refuse: 1.5,
            self._cut: 1.5, self._restart: 0.3,
        }  # fmt: skip

    def perform(self, action: Action) -> None:
        action()
        log, held, last = self._log, self._entries[self._base :], len(self._entries)
        found = log.base_index, log.base_term, log.last, log.last_index, log.last_term, len(log)
        end = last, self._term_at(last)
        same("ends", found, (self._base, self._term_at(self._base), end, *end, len(held)))
        same("size", log.size_bytes, _size(held))
        same("durable", log.durable, self._shared(min(self._journals)))
        same("it has changed", log.has_changed, self._shared(max(self._journals)) < last)
        self._compare_at(self.chance.randint(max(0, self._base - 2), last + 1))

    def finish(self) -> None:
        self._take()

    def _compare_at(self, index: int) -> None:
        log, base, last = self._log, self._base, len(self._entries)
        term, held = self._term_at(index) if base <= index <= last else 0, self._entries[base:]
        same(f"term at {index}", log.term_at(index), term)
        entry = next((each for each in held if each.index == index), None)
        same(f"entry at {index}", log.entry_at(index), entry)
        asked = self.pick(term, self.chance.randint(1, self._term))
        is_match = index < base or (index <= last and asked == term)
        same(f"term {asked} at {index} matches", log.matches(index, asked), is_match)
        older = [each.index for each in held if each.index <= index and each.term <= asked]
        due = max(older, default=min(index, base))
        same(f"retreat from {index} to term {asked}", log.retreat(index, asked), due)
        size = _size(self._entries[index:]) + self.pick(-1, 0)
        fit = (at for at in range(base, last) if _size(self._entries[at:]) <= size)
        same(f"base within {size} bytes", log.base_within(size), next(fit, last))
        if entry is not None:
            rest = self._entries[index - 1 :]
            same("entries", log.between(index, min(last, index + 2)), rest[:3])
            size = _size(rest[: self.pick(1, 2, 3)]) + self.pick(-1, 0)
            fits = sum(_size(rest[: at + 1]) <= size for at in range(len(rest)))
            same(f"entries within {size} bytes", log.count_within(index, size), max(1, fits))
        if index < last:
            other = [Entry(index + 2, self._term + 1, b"")] * (index + 2 > base)
            fresh = log.fresh_of([self._entries[index], *other])
            same("entries that it lacks", list(fresh), other)

    def _term_at(self, index: int) -> int:
        return self._entries[index - 1].term if index else 0

    def _shared(self, sequence: int) -> int:
        """Return how many of the entries the journal has after a write."""
        pairs = zip(self._journals[sequence], self._entries, strict=False)
        return sum(stored is held for stored, held in pairs)

    def _grow(self, added: int) -> list[Entry]:
        for _ in range(added):
            self._term += self.odds(0.3)
            payload = b"%d" % next(self._numbers) + bytes(self.pick(0, 1, 5))
            self._entries.append(Entry(len(self._entries) + 1, self._term, payload))
        return self._entries[len(self._entries) - added :]

    def _append(self) -> None:
        for entry in self._grow(self.pick(1, 1, 3)):
            self.note(entry)
            self._log.append(entry)

    def _overwrite(self) -> None:
        index = max(self._base + 1, len(self._entries) - self.pick(0, 0, 1, 2, 5))
        if index <= len(self._entries):
            self._log.truncate_from(index)
            del self._entries[index - 1 :]
            self._append()

    def _take(self) -> None:
        sequence, journal = next(self._numbers), self._journals[max(self._journals)]
        truncated, entries = self._log.take(sequence)
        self.note("write", sequence, "truncates from", truncated)
        self._journals[sequence] = journal[: truncated and truncated - 1] + entries
        same("the journal", self._journals[sequence], self._entries)
        for index in range(self._base + 1, len(self._entries) + 1)[-4:]:
            gate = next(each for each in self._journals if self._shared(each) >= index)
            same(f"gate of {index}", self._log.gate_of(index), gate * (gate > min(self._journals)))

    def _sync(self) -> None:
        sequence = self.pick(*self._journals)
        self.note("write", sequence)
        self._log.persisted(sequence)
        self._journals = {at: each for at, each in self._journals.items() if at >= sequence}

    def _refuse(self) -> None:
        if len(self._journals) == 1:
            return
        sequence = self.pick(*list(self._journals)[1:])
        self.note("write", sequence)
        self._journals = {at: each for at, each in self._journals.items() if at < sequence}
        kept = self._shared(max(self._journals))
        if self.odds(0.5):
            same("bytes that it holds", self._log.hold(sequence), _size(self._entries[kept:]))
        else:
            same("the last index that it keeps", self._log.withdraw(sequence), kept)
            del self._entries[kept:]

    def _cut(self) -> None:
        index = self.chance.randint(max(0, self._base - 1), self._shared(min(self._journals)))
        same(f"a cut at {index} drops entries", self._log.cut(index), index > self._base)
        self._base = max(index, self._base)

    def _restart(self) -> None:
        self._grow(self.pick(1, 3))
        self._base = len(self._entries)
        self._log.restart(self._base, self._term)
        self._journals = {next(self._numbers): list(self._entries)}


def _size(entries: list[Entry]) -> int:
    return sum(len(each.payload) for each in entries)
