"""The rounds of fuzzers in a batch, and the fuzzers of changed files."""

import subprocess
from collections import Counter
from pathlib import Path

import pytest

from sim.batches.commits import CheckoutError, changed_files
from sim.batches.rounds import PARTS, PERCENT, fuzzers_of, round_of, runs_of
from sim.batches.runner import Batch, Runner, failure_words
from sim.batches.task import Outcome, Task
from sim.batches.trial import batch_plan, perform
from sim.plans.plan import FUZZERS
from tests.support.sources import CHECKOUT


def test_every_fuzzer_has_its_row_and_its_files_exist() -> None:
    assert set(PARTS) == set(FUZZERS)
    named = {path for part in PARTS.values() for path in part.paths}
    assert [each for each in named if not any(CHECKOUT.glob(f"{each}*"))] == []


def test_any_ten_rounds_have_every_fuzzer() -> None:
    for start in range(0, 200, 10):
        drawn = {name for seed in range(start, start + 10) for name in round_of(seed, PERCENT)}
        assert drawn == set(FUZZERS)


def test_no_run_is_in_two_rounds() -> None:
    runs = Counter(run for seed in range(4) for run in runs_of(seed, round_of(seed, 95, ["alone"])))
    assert set(runs.values()) == {1}
    assert {name for name, _ in runs} == {"alone"}


def test_a_seed_has_a_round_and_then_a_cluster_without_fuzzers() -> None:
    runner = Runner(Batch(start=5, seeds=1, fuzz_percent=PERCENT, out=""))
    tasks = [runner.next_task() for _ in range(3)]
    assert tasks == [Task(0, 5, fuzzers=round_of(5, PERCENT)), Task(0, 5), None]
    assert batch_plan(4, {}).options.fuzzers == ()
    assert Batch(out="").tasks_of(0) == [Task(0, 0)]


def test_a_failed_round_names_the_run_of_its_fuzzer_and_no_cluster() -> None:
    bug = "compactions_are_repeated"
    outcome = perform(Task(0, 2, overrides={"bug": bug}, fuzzers={"compactor": 20}))
    text = failure_words(Batch(), outcome)
    assert text.startswith("FAIL seed 2 fuzzer/compactor  ")
    assert "trine sim fuzz compactor --start 200" in text
    assert "trine sim replay" not in text


def test_a_round_without_a_result_names_a_command_that_has_its_runs() -> None:
    told = Runner(Batch()).take(Outcome(1, 1, died="no end", fuzzers={"raft": 2, "keys": 3}))
    assert told == "DIED seed 1  no end\n  replay: trine sim fuzz raft keys --start 10007 --seeds 3"


@pytest.mark.full
def test_changed_files_choose_their_fuzzers(tmp_path: Path) -> None:
    git = ("git", "-C", str(tmp_path), "-c", "user.name=t", "-c", "user.email=t@t")
    for path in ("core/lease/lessor.py", "core/auth/users.py", "README.md"):
        (tmp_path / path).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / path).write_text("old")
    for words in (("init", "-q"), ("add", "."), ("commit", "-qm", "one")):
        subprocess.run((*git, *words), check=True)
    for path in ("core/lease/lessor.py", "core/lease/new.py", "README.md"):
        (tmp_path / path).write_text("new")
    changed = changed_files("HEAD", tmp_path)
    assert changed == ["README.md", "core/lease/lessor.py", "core/lease/new.py"]
    assert "leases" in fuzzers_of(changed)
    assert "users" not in fuzzers_of(changed)
    assert fuzzers_of(["README.md"]) == ()
    with pytest.raises(CheckoutError, match="nosuch: fatal: bad revision"):
        changed_files("nosuch", tmp_path)
