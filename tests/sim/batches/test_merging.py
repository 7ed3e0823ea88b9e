"""Shards divide a batch, and `trine sim merge` gives its report, or says why it cannot."""

import re
from collections import Counter
from pathlib import Path

import pytest
from attrs import evolve

from sim.batches.batch_file import Extent, batch_file
from sim.batches.runner import Batch, Runner, report_words
from sim.batches.shards import Shard, place_of
from sim.batches.task import Found, Outcome, Task
from sim.generation.variety import tier_of
from tests.sim.test_main import Told, trine_sim
from tests.support.command import trine

BATCH = Batch(start=100, seeds=12, commit="1a2b3c", marks=("a", "b"), fuzz_percent=50)


def outcome_of(task: Task) -> Outcome:
    """Return a result that depends on the seed: some clusters and some rounds fail."""
    if task.fuzzers:
        found = (Found("fuzzer", "fuzzer/keys", "words"),) * (task.seed % 5 == 3)
        return Outcome(task.number, task.seed, found=found, took_ms=9, fuzzers=task.fuzzers)
    classes = {102: ("a/x", "b/y"), 105: ("b/y",), 107: ("c/z",)}.get(task.seed, ())
    return Outcome(
        task.number, task.seed, "d", tuple(Found("", each, "") for each in classes), {"a": 1},
        calls=task.seed, took_ms=task.seed, died="killed" * (task.seed == 110),
    )  # fmt: skip


def recorded(path: Path, batch: Batch, *, tasks: int = 1_000) -> str:
    """Write the file of a batch that is stopped after some tasks. Return its path."""
    runner = Runner(batch)
    with batch_file(str(path), batch.parameters()) as file:
        file.begin(Extent(batch.seeds, batch.out, batch.marks))
        while tasks and (task := runner.next_task()):
            runner.take(outcome := outcome_of(task))
            file.add(2.0, task, outcome)
            tasks -= 1
    return str(path)


def shards(folder: Path, batch: Batch = BATCH, total: int = 4) -> list[str]:
    return [recorded(folder / str(n), evolve(batch, shard=Shard(n, total))) for n in range(total)]


def without_times(report: str) -> list[str]:
    lines = re.sub(r"[\d.]+/s|\d+ % of \d+ CPU", "", report).splitlines()
    return [line for line in lines if "slowest seeds" not in line]


def test_four_shards_in_separate_processes_give_the_report_of_one_batch(tmp_path: Path) -> None:
    command = ("sim", "run", "--seeds=4", "--start=7", "-j1", "--unseed=0", f"--out={tmp_path}")
    # Short plans, which fail.
    command += ("--bug=compactions_are_repeated", "--fuzz=5")
    files = [str(tmp_path / f"{place}.batch") for place in range(4)]
    for place, file in enumerate(files):
        shard = trine(*command, f"--shard={place}/4", f"--resume={file}")
        assert f"1 seeds from 7, shard {place}/4, tier 1" in shard.out, shard.err
    whole, merged = trine(*command), trine_sim("merge", *reversed(files))
    assert (merged.code, without_times(merged.out)) == (1, without_times(whole.out))
    assert "4 seeds from 7, tier 1" in merged.out


def test_failures_are_grouped_as_in_one_batch_whatever_ends_first(tmp_path: Path) -> None:
    batch = evolve(BATCH, again_percent=25)
    runner = Runner(batch)
    for task in reversed(list(iter(runner.next_task, None))):
        runner.take(outcome_of(task))
    for task in iter(runner.next_task, None):
        runner.take(outcome_of(task))
    runner.report.put_in_order()
    whole = report_words(batch, runner.report, elapsed_s=2.0)
    assert whole.splitlines()[2:7] == [
        "  a/x: 2 seeds, the first 102",
        "    also as b/y: 2 seeds",
        "  fuzzer/keys: 2 seeds, the first 103",
        "  c/z: 1 seeds, the first 107",
        "  died: 1 seeds, the first 110",
    ]
    page = tmp_path / "batch.html"
    merged = trine_sim("merge", *shards(tmp_path, batch), f"--html={page}")
    assert merged.out.endswith(f"{whole}\nreport: {page}\n")
    assert "5 of 12 seeds failed" in page.read_text()


@pytest.mark.parametrize("total", [4, 7, 23])
def test_shards_get_equal_parts_of_the_seeds_and_of_tier_2(total: int) -> None:
    seeds = range(total * 1_000)
    assert set(Counter(place_of(seed, total) for seed in seeds).values()) == {1_000}
    whole = Counter(place_of(seed, total) for seed in seeds if tier_of(seed, {}) == 2)
    assert max(whole.values()) < 1.2 * min(whole[place] for place in range(total))


def test_missing_shards_and_seeds_are_named(tmp_path: Path) -> None:
    batch = evolve(BATCH, start=204, seeds=8, fuzz_percent=0)
    files = [
        recorded(tmp_path / "0", evolve(batch, shard=Shard(0, 4))),
        recorded(tmp_path / "3", evolve(batch, shard=Shard(3, 4)), tasks=1),
    ]
    told = trine_sim("merge", *files)
    assert (told.code, told.out.splitlines()[-3:]) == (2, [
        "  missing shards of 4: 1-2",
        "  missing seeds, 5 in all: 205-206, 208-210",
        "not clean: incomplete",
    ])  # fmt: skip


def test_shards_that_ran_for_a_time_owe_no_further_seeds(tmp_path: Path) -> None:
    batch = evolve(BATCH, start=200, seeds=0, fuzz_percent=0)
    files = [
        recorded(tmp_path / str(n), evolve(batch, shard=Shard(n, 2)), tasks=n + 2) for n in (0, 1)
    ]
    told = trine_sim("merge", *files)
    assert (told.code, told.out[:16]) == (0, "5 seeds from 200")


@pytest.mark.parametrize(
    ("other", "words"),
    [
        ({"commit": "ffffff"}, "commit 'ffffff', but {} has '1a2b3c'"),
        ({"overrides": {"members": 3}}, "options {{'members': 3}}, but {} has {{}}"),
        ({"fuzz_percent": 10}, "--fuzz 10, but {} has 50"),
        ({"shard": Shard(1, 3)}, "--shard 'I/3', but {} has 'I/2'"),
    ],
)
def test_shards_of_different_batches_are_refused(tmp_path: Path, other: dict, words: str) -> None:
    one = recorded(tmp_path / "0", evolve(BATCH, shard=Shard(0, 2)))
    two = recorded(tmp_path / "1", evolve(BATCH, **{"shard": Shard(1, 2), **other}))
    sentence = f"{two} has {words.format(one)}: they are not shards of one batch"
    assert trine_sim("merge", one, two) == Told(2, "", f"trine sim merge: {sentence}\n")


def test_a_bad_file_gets_a_sentence_and_stays_as_it_is(tmp_path: Path) -> None:
    one, two = shards(tmp_path, total=2)
    sound = Path(two).read_bytes()
    for content, words in (
        (b"", "is not the file of a batch"),
        (b"[" * 10_000, "is not the file of a batch"),
        (b'{"batch": 1}\n', "is damaged, or of an earlier release: it lacks commit"),
        (sound.replace(b'"1/2"', b'"2/2"'), "'2/2' is not I/N"),
        (sound.replace(b'"seeds": 12', b'"seeds": "12"'), "line 2 of"),
        (sound.replace(b'"took_ms":9', b'"took_ms":null'), "line 3 of"),
        (sound.replace(b'{"a":1}', b'{"a":"1"}'), "line 4 of"),
        (Path(one).read_bytes(), "both have shard 0/2: name only one of them"),
    ):
        Path(two).write_bytes(content)
        told = trine_sim("merge", one, two)
        assert (told.code, told.out, told.err.count("\n")) == (2, "", 1)
        assert words in told.err
        assert Path(two).read_bytes() == content
    assert trine_sim("merge", str(tmp_path)).err.endswith(f"read {tmp_path}: Is a directory\n")
    Path(two).write_bytes(sound + b"3.0\t{")
    assert "12 seeds from 100" in trine_sim("merge", one, two).out


@pytest.mark.parametrize("shard", ["4/4", "1", "-1/4", "0/0", "$(JOB_COMPLETION_INDEX)/4"])
def test_a_shard_that_does_not_exist_is_refused(shard: str) -> None:
    sentence = f"trine sim run: --shard {shard!r} is not I/N with I from 0 to N-1, such as 0/4\n"
    assert trine_sim("run", f"--shard={shard}") == Told(2, "", sentence)
