"""Automatic compaction: it keeps what it was told to, and compacts the rest once in each period."""

from core.mvcc.autocompaction import KeepNewest, KeepPeriod
from sim.fuzzers.fuzzer import Actions, Fuzzer, Setting


class CompactorFuzzer(Fuzzer):
    """Hours of writes and idle times, in which some compactions are lost with their leader."""

    def __init__(self, setting: Setting) -> None:
        super().__init__(setting)
        self._kept_revisions = self.pick(0, 0, 1, 20)
        self._kept_ms = 0 if self._kept_revisions else self.pick(60_000, 3_600_000, 10_800_000)
        self._policy = (
            KeepPeriod(self._kept_ms) if self._kept_ms else KeepNewest(self._kept_revisions)
        )
        self._period_ms = min(self._kept_ms, 3_600_000) or 300_000
        self._look_ms = self._period_ms // 10
        self._head, self._compacted = 1, 0
        self._heads: list[int] = []
        """The newest revision at each look."""
        self._compacted_ms = self._calm_ms = 0

    def actions(self) -> Actions:
        return {self._write: 3, self._look: 10, self.finish: 0.2}

    def finish(self) -> None:
        for _ in range((self._kept_ms + 3 * self._period_ms) // self._look_ms):
            self._look()

    def _write(self) -> None:
        self._head += self.pick(1, 1, 30)

    def _look(self) -> None:
        now_ms = len(self._heads) * self._look_ms
        self._heads.append(self._head)
        old = (now_ms - self._kept_ms) // self._look_ms
        due = self._heads[old] - self._kept_revisions if old >= 0 else 0
        target = self._policy.step(now_ms, self._head)
        self.note(now_ms, "head", self._head, "->", target)
        if target is not None or due <= max(1, self._compacted):
            self._calm_ms = now_ms
        assert now_ms - self._calm_ms < self._period_ms, f"revision {due} is not compacted in time"
        if target is not None:
            assert self._compacted < target == due, f"it compacts {target}, and {due} is due"
            assert now_ms - self._compacted_ms >= self._period_ms, "it compacts twice in a period"
            if self.odds(0.8):
                self._policy.compacted(target)
                self._compacted, self._compacted_ms = target, now_ms
