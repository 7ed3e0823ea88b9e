"""Chores may fail under faults, and must succeed on the healed cluster."""

import threading
from pathlib import Path
from random import Random

import pytest
from attrs import define, field

from jepsen.chores.routine import Routine, usable_chores
from jepsen.environment.cluster import Cluster, ClusterError, Need
from jepsen.nemesis.admin_requests import wait_until
from jepsen.nemesis.fault import FindingError
from jepsen.nemesis.selection import MissingNeedError
from sim.histories.history import History
from tests.jepsen.nemesis.fake_cluster import FakeCluster


@define
class Scripted:
    """Each turn raises the next of `turns`, or succeeds for None; the last one stops the run."""

    turns: list[Exception | None]
    at_the_end: Exception | None = None
    over: threading.Event = field(factory=threading.Event)
    name = "scripted"
    every_s = 0.0

    def perform(self, cluster: Cluster, chance: Random) -> None:
        error = self.turns.pop(0)
        if not self.turns:
            self.over.set()
        if error is not None:
            raise error

    def finish(self, cluster: Cluster, chance: Random) -> str:
        if self.at_the_end is not None:
            raise self.at_the_end
        return "all is there"


def done(chore: Scripted, path: Path) -> tuple[list[str], list[str]]:
    routine = Routine([chore], FakeCluster(path), 1, lambda: 0, None, over=chore.over)
    routine.begin()
    assert wait_until(lambda: routine.is_over, 60)
    routine.verify(History())
    return [each.why for each in routine.findings], routine.notes


def test_a_turn_that_fails_is_only_counted(tmp_path: Path) -> None:
    assert done(Scripted([None, ClusterError("no leader"), None]), tmp_path) == (
        [],
        ["scripted: 2 turns done, 1 failed, the last with no leader; all is there"],
    )


def test_wrong_behaviour_is_a_finding_at_any_time(tmp_path: Path) -> None:
    assert done(Scripted([FindingError("it lies"), None]), tmp_path)[0] == ["scripted: it lies"]


def test_a_failure_on_the_healed_cluster_is_a_finding(tmp_path: Path) -> None:
    assert done(Scripted([None], ClusterError("no leader")), tmp_path)[0] == ["scripted: no leader"]


@pytest.mark.filterwarnings("ignore::pytest.PytestUnhandledThreadExceptionWarning")
def test_a_run_does_not_pass_if_a_chore_has_crashed(tmp_path: Path) -> None:
    assert done(Scripted([KeyError()]), tmp_path)[0] == [
        "scripted: the harness did not finish this chore"
    ]


def test_a_chore_that_cannot_work_is_left_out_of_all_and_refused_by_name(tmp_path: Path) -> None:
    etcd = FakeCluster(tmp_path, missing=frozenset({Need.KEYS, Need.TOKENS}))
    chores, sentences = usable_chores("all", etcd)
    assert [each.name for each in chores] == ["backups", "defragment", "users", "joins"]
    assert sentences == [f"left out: rotation needs {Need.KEYS.value}"]
    with pytest.raises(MissingNeedError, match="rotation needs members that encrypt"):
        usable_chores("users,rotation", etcd)
