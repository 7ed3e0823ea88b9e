"""A batch resumes from its file, and refuses any other."""

from pathlib import Path

import pytest
from attrs import evolve

from sim.batches.batch_file import BatchFileError, batch_file
from sim.batches.progress import Progress
from sim.batches.runner import Batch, Runner, Worth
from sim.batches.task import Outcome, Task
from tests.sim.batches.test_runner import fake_pool

BATCH = Batch(start=105, seeds=3, again_percent=0, commit="1a2b3c")


def resumed(path: Path, batch: Batch) -> Runner:
    runner, said = Runner(batch), list[str]()
    with batch_file(str(path), batch.parameters()) as file, fake_pool(1) as pool:
        runner.resume(file, said.append)
        runner.run(pool, Progress(runner.line, said.append, every_s=1e9))
    return runner


@pytest.mark.full
def test_a_batch_runs_only_the_seeds_that_a_stop_left_without_a_result(tmp_path: Path) -> None:
    path = tmp_path / "batch"
    with batch_file(str(path), BATCH.parameters()) as file:
        file.add(900.0, Task(0, 106), Outcome(1, 106, calls=1))
        file.add(901.0, Task(0, 105), Outcome(0, 105, died="the worker ended with signal SIGINT"))
    path.write_bytes(path.read_bytes() + b'902.0\t{"numb')
    for _ in range(2):
        runner = resumed(path, BATCH)
        report = runner.report
        assert (report.totals.done, report.totals.calls, report.worth) == (3, 21, Worth.VERDICT)
        assert runner.elapsed_s >= 901
        assert len(path.read_bytes().splitlines()) == 5


def test_a_repetition_that_was_done_is_not_owed_again(tmp_path: Path) -> None:
    batch, path = evolve(BATCH, seeds=2, again_percent=100), str(tmp_path / "batch")
    with batch_file(path, batch.parameters()) as file:
        for number, seed in ((0, 105), (1, 106), (-1, 106)):
            file.add(1.0, Task(0, seed), Outcome(number, seed, digest="d"))
    runner = Runner(batch)
    with batch_file(path, batch.parameters()) as file:
        runner.resume(file, pytest.fail)
    assert [runner.next_task(), runner.next_task()] == [Task(-1, 105, hash_seed=2), None]


def test_a_file_of_another_batch_or_program_is_refused_and_left_as_it_is(tmp_path: Path) -> None:
    path = tmp_path / "batch"
    with batch_file(str(path), BATCH.parameters()), pytest.raises(BatchFileError, match="writing"):
        resumed(path, BATCH)
    head = path.read_bytes()
    for content, batch, words in (
        (head, evolve(BATCH, commit="ffffff"), "commit '1a2b3c', not 'ffffff'"),
        (head, evolve(BATCH, tier=2), "--tier 1, not 2"),
        (head + b"1\t{}\t{}\n", BATCH, "line 2 of .* is damaged"),
        (b"\xff notes", BATCH, "is not the file of a batch"),
    ):
        path.write_bytes(content)
        with pytest.raises(BatchFileError, match=words):
            resumed(path, batch)
        assert path.read_bytes() == content
