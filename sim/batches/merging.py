"""`trine sim merge`: one report from the files of a batch's shards. It runs no seed."""

from collections.abc import Callable, Iterable, Iterator, Sequence
from itertools import groupby
from typing import Any, Final, NamedTuple

from attrs import evolve

from sim.batches.batch_file import BatchFileError, Recorded, read_batch
from sim.batches.runner import Batch, Report, Runner
from sim.batches.shards import Shard, place_of, shard_of
from sim.batches.task import Outcome, Task, is_of_type

_RANGES_SHOWN: Final = 12
_PARAMETERS: Final = {
    "commit": str, "--start": int, "--tier": int, "options": dict, "--no": tuple[str, ...],
    "--guided": bool, "--fuzz": int, "--changed": tuple[str, ...], "--shard": str,
}  # fmt: skip
"""The types of `Batch.parameters`."""


class Merged(NamedTuple):
    """The batch that the shards belong to, and its results."""

    batch: Batch
    report: Report
    elapsed_s: float
    """The time of the slowest shard."""
    missing: list[str]
    """Lines that name the shards without a file, and the seeds without a run."""


def merge(paths: Sequence[str], say: Callable[[str], None], *, keep_outcomes: bool) -> Merged:
    """Count the runs in the files as one batch would, and print each failure once.

    Raises BatchFileError if a file cannot be read, or the files are not shards of one batch.
    """
    files = [read_batch(path) for path in paths]
    batches = [_batch_of(file) for file in files]
    _require_one_batch(files, batches)
    by_place = {batch.shard.place: file for batch, file in zip(batches, files, strict=True)}
    batch = evolve(
        batches[0],
        seeds=max(file.extent.seeds for file in files),
        out="/, ".join(sorted({file.extent.out for file in files})),
        shard=Shard(),
        keep_outcomes=keep_outcomes,
        again_percent=100,  # So that the runner keeps the digest of whichever seed was repeated.
    )
    runner = Runner(batch, explain=lambda _: "  the output of its shard shows where")
    runner.take_recorded(_last_runs(files), say)
    runner.report.put_in_order()
    elapsed_s = max((run.elapsed_s for file in files for run in file.runs), default=0.0)
    missing = list(_missing(batch, by_place, batches[0].shard.total))
    return Merged(batch, runner.report, elapsed_s, missing)


def _batch_of(file: Recorded) -> Batch:
    given: dict[str, Any] = file.parameters
    try:
        if odd := [n for n, kind in _PARAMETERS.items() if not is_of_type(given.get(n), kind)]:
            raise ValueError(f"it lacks {odd[0]}")
        shard = shard_of(given["--shard"])
    except ValueError as error:
        raise BatchFileError(
            f"line 1 of {file.path} is damaged, or of an earlier release: {error}"
        ) from error
    return Batch(
        start=given["--start"], tier=given["--tier"], overrides=given["options"],
        off=tuple(given["--no"]), commit=given["commit"], is_guided=given["--guided"],
        fuzz_percent=given["--fuzz"], fuzzers=tuple(given["--changed"]), shard=shard,
        marks=file.extent.marks, plan_digest=str(given.get("--plan") or ""),
    )  # fmt: skip


def _require_one_batch(files: Sequence[Recorded], batches: Sequence[Batch]) -> None:
    def shared(batch: Batch) -> dict[str, object]:
        return {**batch.parameters(), "--shard": f"I/{batch.shard.total}"}

    first, paths = shared(batches[0]), dict[Shard, str]()
    for file, batch in zip(files, batches, strict=True):
        for name, own in shared(batch).items():
            if own != first[name]:
                raise BatchFileError(
                    f"{file.path} has {name} {own!r}, but {files[0].path} has {first[name]!r}: "
                    "they are not shards of one batch"
                )
        if batch.shard in paths:
            raise BatchFileError(
                f"{paths[batch.shard]} and {file.path} both have shard {batch.shard}: "
                "name only one of them"
            )
        paths[batch.shard] = file.path


def _last_runs(files: Iterable[Recorded]) -> list[tuple[Task, Outcome]]:
    """Return the runs in the order of one batch. One that died counts until it was run again."""
    runs = {
        (outcome.seed, outcome.number < 0, not outcome.is_round): (task, outcome)
        for file in files
        for _, task, outcome in file.runs
    }
    return [runs[key] for key in sorted(runs)]


def _missing(batch: Batch, by_place: dict[int, Recorded], total: int) -> Iterator[str]:
    if absent := [place for place in range(total) if place not in by_place]:
        yield f"missing shards of {total}: {_ranges(absent)}"
    done = {(o.number, o.is_round) for file in by_place.values() for _, _, o in file.runs}
    # A shard that ran for a time owes only the seeds below its last one.
    ends = {
        place: batch.seeds or max((outcome.number for _, _, outcome in file.runs), default=0)
        for place, file in by_place.items()
    }
    seeds = [
        batch.start + number
        for number in range(max(ends.values()))
        if number < ends.get(place_of(number, total), batch.seeds)
        and not ((number, False) in done and ((number, True) in done or not batch.round_of(number)))
    ]
    if seeds:
        yield f"missing seeds, {len(seeds)} in all: {_ranges(seeds)}"


def _ranges(numbers: Sequence[int]) -> str:
    """Return ascending numbers as "1, 4-6", cut after some ranges."""
    groups = groupby(enumerate(numbers), key=lambda each: each[1] - each[0])
    rows = [[number for _, number in group] for _, group in groups]
    words = [f"{row[0]}-{row[-1]}" if len(row) > 1 else str(row[0]) for row in rows]
    return ", ".join(words[:_RANGES_SHOWN] + ["..."] * (len(words) > _RANGES_SHOWN))
