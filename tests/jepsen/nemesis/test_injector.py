"""Faults run at their times, everything is undone, findings and failures are distinguished."""

from collections.abc import Callable, Sequence
from functools import partial
from pathlib import Path
from random import Random
from typing import ClassVar

from attrs import define, field

from jepsen.environment.cluster import Cluster, ClusterError, Need
from jepsen.nemesis.fault import (
    Arguments,
    FindingError,
    InjectedFault,
    NotApplicableError,
    Options,
    PlannedFault,
)
from jepsen.nemesis.injector import FaultInjector
from tests.jepsen.nemesis.fake_cluster import FakeCluster


@define
class Recorder:
    """Records its actions; raises `says` at the beginning and `ends` at the end."""

    actions: list[str] = field(factory=list[str])
    says: Exception | None = None
    ends: Exception | None = None
    name: ClassVar[str] = "recorder"
    needs: ClassVar[frozenset[Need]] = frozenset()
    is_alone: ClassVar[bool] = False

    def draw(self, chance: Random, options: Options) -> tuple[str, Arguments]:
        return "fault", {}

    def begin(self, fault: PlannedFault, cluster: Cluster) -> InjectedFault:
        if self.says is not None:
            raise self.says
        self.actions.append(f"begin {fault.seed}")
        return InjectedFault((0,), "injected", partial(self._end, fault.seed))

    def heal(self, cluster: Cluster) -> None:
        self.actions.append("heal")

    def _end(self, seed: int) -> str:
        self.actions.append(f"end {seed}")
        if self.ends is not None:
            raise self.ends
        return "undone"


def injector(
    recorder: Recorder, spans: Sequence[tuple[int, int]], path: Path, told: list[tuple[object, ...]]
) -> FaultInjector:
    """Return an injector of these faults, with a clock that advances 5 ms per access."""
    now_ms = iter(range(0, 1_000_000, 5))
    faults = [PlannedFault(a, b, "recorder", "fault", n) for n, (a, b) in enumerate(spans)]

    def tell(what: str, members: tuple[int, ...], on: bool, detail: str) -> None:
        told.append((what, members, on, detail))

    clock: Callable[[], int] = lambda: next(now_ms)  # noqa: E731
    return FaultInjector(FakeCluster(path), faults, clock, tell, nemeses={"recorder": recorder})


def passed(
    recorder: Recorder, path: Path, *spans: tuple[int, int]
) -> tuple[FaultInjector, list[object]]:
    """Run all faults to their end."""
    told: list[tuple[object, ...]] = []
    run = injector(recorder, spans, path, told)
    run.begin()
    run.wait()
    assert run.is_over
    return run, [*told]


def test_faults_begin_and_end_at_their_times_and_then_the_cluster_is_healed(tmp_path: Path) -> None:
    recorder = Recorder()
    run, told = passed(recorder, tmp_path, (0, 60), (20, 40), (90, 95))
    assert recorder.actions == [
        "begin 0", "begin 1", "end 1", "end 0", "begin 2", "end 2", "heal"
    ]  # fmt: skip
    assert told[0] == ("recorder", (0,), True, "injected")
    assert told[-1] == ("recorder", (0,), False, "undone")
    assert (run.counts, run.skipped, run.failures) == ({"recorder fault": 3}, {}, [])


def test_a_fault_that_began_late_ends_before_the_next_of_its_nemesis(tmp_path: Path) -> None:
    recorder = Recorder()
    passed(recorder, tmp_path, (0, 60), (61, 90))
    assert recorder.actions == ["begin 0", "end 0", "begin 1", "end 1", "heal"]


def test_stopping_undoes_the_active_faults(tmp_path: Path) -> None:
    recorder, told = Recorder(), list[tuple[object, ...]]()
    run = injector(recorder, [(0, 900_000_000), (800_000_000, 900_000_000)], tmp_path, told)
    run.begin()
    while not told:
        pass
    run.end()
    assert recorder.actions == ["begin 0", "end 0", "heal"]


def test_a_finding_concerns_the_cluster_and_a_failure_the_harness(tmp_path: Path) -> None:
    found, _ = passed(Recorder(ends=FindingError("it lies")), tmp_path, (0, 10))
    assert [each.text for each in found.findings] == ["it lies"]
    assert found.failures == []
    failed, told = passed(Recorder(says=ClusterError("no such link")), tmp_path, (0, 10))
    assert failed.failures == ["recorder fault: no such link"]
    assert (failed.findings, told) == ([], [])


def test_a_fault_that_is_impossible_now_is_skipped(tmp_path: Path) -> None:
    run, told = passed(Recorder(says=NotApplicableError("there is no leader")), tmp_path, (0, 10))
    assert (run.skipped, run.counts, told) == ({"recorder fault": 1}, {}, [])
