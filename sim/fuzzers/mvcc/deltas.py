"""Deltas: exactly the old versions that the rule names become deltas, and read as they were."""

from core.model.limits import VERSION_COST_BYTES
from core.model.operations import DeleteRange, Put, Txn
from core.model.records import Version
from core.mvcc import delta, superseded
from core.mvcc.superseded import DeltaCursor, DeltaVersion, Rule, framed_size
from net.native.twins import is_native
from sim.environment.swapping import swapped
from sim.fuzzers.fuzzer import Actions, Setting, same
from sim.fuzzers.state_fuzzer import StateFuzzer

_STEP_BYTES = 10


class DeltasFuzzer(StateFuzzer):
    """Values that are alike or random, under a rule whose fields all differ."""

    def __init__(self, setting: Setting) -> None:
        super().__init__(setting)
        self._rule = Rule(
            recent_changes=self.pick(0, 1, 5), waiting_changes=self.pick(1, 2, 6),
            slice_changes=self.pick(2, 7, 30), slice_bytes=self.pick(600, 900, 1 << 20),
            value_bytes_min=self.pick(200, 300), match_bytes=self.pick(8, 16),
            percent_max=self.pick(25, 45), skipped_slices=self.pick(0, 1, 3),
            saved_percent_min=self.pick(10, 50), burst_changes=self.pick(2, 3, 4),
            burst_bytes=self.pick(5_000, 40_000),
        )  # fmt: skip
        self.cleanup.enter_context(swapped(superseded, "RULE", self._rule))
        self._cursor = DeltaCursor()
        self._text = self.chance.randbytes(400)
        self._bases: dict[int, Version] = {}
        """The base of each delta, by the number of its version."""
        self._done = self._postponed = 0
        self._is_busy = False

    def actions(self) -> Actions:
        return {self._write: 10, self._step: 5, self._tick: 2, self._encode: 1.5}

    def finish(self) -> None:
        self._step()
        kept = (each for older in self.state.index.history.values() for each in older)
        for version in (each for each in kept if type(each) is DeltaVersion):
            whole, other = self.changes[version.number - 1], self.changes[version.number]
            facts = tuple(version), hash(version), repr(version), framed_size(version)
            same("a delta", facts, (tuple(whole), hash(whole), repr(whole), len(whole.framed)))
            found = version == whole, version != whole, version == other, version == 0
            same("its comparisons", found, (True, False, False, False))

    def _value(self) -> bytes:
        size = self.pick(10, 200, 300, 300, 300, 300, 400)
        if self.flag("unlike values", 0.2):
            return self.chance.randbytes(size)
        at = self.chance.randrange(size)
        return (self._text[:at] + self.chance.randbytes(20) + self._text[at + 20 :])[:size]

    def _write(self) -> None:
        keys = self.chance.sample((b"a", b"b", b"c", b"d"), self.pick(1, 1, 2, 4))
        writes = (DeleteRange(key) if self.odds(0.12) else Put(key, self._value()) for key in keys)
        changes, rule = self.apply(Txn((), tuple(writes), ())).changes, self._rule
        self._cursor.applied(list(changes))
        if len(changes) >= rule.burst_changes:
            sizes = [len(each.value) for each in changes[: rule.burst_changes]]
            self._postponed = rule.burst_bytes // (sum(sizes) // len(sizes) + VERSION_COST_BYTES)
            self._is_busy = True
        self._compare_due()

    def _tick(self) -> None:
        self._cursor.tick()
        self._postponed *= self._is_busy
        self._is_busy = False
        self._compare_due()

    def _compare_due(self) -> None:
        lag = self._rule.recent_changes + self._rule.waiting_changes + self._postponed
        same("the change at which a slice is due", self._cursor.due_at, self._done + lag)

    def _step(self) -> None:
        state, rule = self.state, self._rule
        self._cursor.step(state.changes, state.index.history, state.change_count)
        last = max(0, len(self.changes) - rule.recent_changes)
        if due := self.changes[self._done : last][: rule.slice_changes]:
            self._take(due)
        self._compare_due()
        kept = (each for older in state.index.history.values() for each in older)
        for where, versions in (("index", kept), ("log", state.changes.between(0, state.revision))):
            found = sorted(each.number for each in versions if type(each) is DeltaVersion)
            same(f"deltas in the {where}", found, sorted(self._bases))

    def _take(self, changes: list[Version]) -> None:
        rule, size, saved = self._rule, 0, 0
        for change in changes:
            self._done = change.number
            older = [each for each in self.changes[: change.number - 1] if each.key == change.key]
            if older and len(older[-1].value) >= rule.value_bytes_min:
                size += len(older[-1].value)
                saved += len(older[-1].value) * self._shrinks(older, change)
                if size >= rule.slice_bytes:
                    break
        if (
            100 * saved <= rule.saved_percent_min * size
            and self.changes[self._done - 1].version > 1
        ):
            self._done += rule.skipped_slices * (self._done - changes[0].number)

    def _shrinks(self, older: list[Version], successor: Version) -> bool:
        """Whether the last of a key's older versions is a base, or becomes a delta."""
        whole, rule = older[-1], self._rule
        for base in (*(self._bases.get(each.number, each) for each in older[-2:-1]), successor):
            if base is whole:
                return True
            longer = max(0, len(base.framed) - len(whole.framed))
            room = len(whole.framed) * rule.percent_max // 100 - longer
            if base.version and delta.delta_of(whole.framed, base.framed, room, rule.match_bytes):
                self._bases[whole.number] = base
                return True
        return False

    def _encode(self) -> None:
        """Each edit of a few bytes costs one step and four bytes, up to the most steps."""
        count, match_bytes = self.pick(1, 2, 5), self._rule.match_bytes
        parts = [self.chance.randbytes(self.pick(40, 128, 129, 700)) for _ in range(count)]
        target, base = (self.chance.randbytes(self.pick(0, 1, 3)).join(parts) for _ in range(2))
        drawn = self.pick(2, delta.STEPS_MAX)
        steps_max = delta.STEPS_MAX if is_native() else drawn  # The C module has its own constant.
        with swapped(delta, "STEPS_MAX", steps_max):
            made = delta.delta_of(target, base, 1 << 20, match_bytes) or b""
            same(
                "restored",
                (delta.restored(made, base), delta.restored_size(made)),
                (target, len(target)),
            )
            assert made[0] <= steps_max, f"a delta has {made[0]} steps"
            size_max = (_STEP_BYTES + 4) * count - 3
            assert len(made) <= size_max or count > steps_max, f"{count} parts take {len(made)} B"
            same(
                "with just enough room", delta.delta_of(target, base, len(made), match_bytes), made
            )
            same("with less room", delta.delta_of(target, base, len(made) - 1, match_bytes), None)
