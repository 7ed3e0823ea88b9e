"""The file from which a batch resumes: its parameters, then a line for each finished run.

    {"batch": 1, "commit": "1a2b3c", "tier": 1, ...}
    {"seeds": 1000, "out": "sim-failures", "marks": [...]}        at each start
    seconds since the batch began <tab> task <tab> outcome

A run takes about 2 KB. A last line that a stop left unfinished is removed.
"""

import fcntl
import json
import math
from collections.abc import Generator, Iterator, Mapping
from contextlib import contextmanager
from typing import IO, Final, NamedTuple, cast

from sim.batches.task import Outcome, Task, is_of_type, outcome_of, task_of

_FORMAT: Final = 1
_HEAD_BYTES_MAX: Final = 1 << 16


class BatchFileError(Exception):
    """The batch cannot use this file. The message says why, and what to do."""


class Extent(NamedTuple):
    """What a merge needs of a batch, beside its parameters. Each start may change it."""

    seeds: int = 0
    out: str = ""
    marks: tuple[str, ...] = ()


class Finished(NamedTuple):
    """A recorded run."""

    elapsed_s: float
    task: Task
    outcome: Outcome


class Recorded(NamedTuple):
    """All that a file has."""

    path: str
    parameters: dict[str, object]
    extent: Extent
    runs: list[Finished]


class BatchFile:
    """An open file, behind its first line."""

    def __init__(self, path: str, file: IO[bytes]) -> None:
        self._path = path
        self._file = file

    def finished(self) -> Iterator[tuple[float, Task, Outcome]]:
        """Yield the recorded runs. Raises BatchFileError for a damaged line."""
        for number, line in enumerate(self._file, 2):
            if not line.endswith(b"\n"):
                self._file.truncate(self._file.tell() - len(line))
                return
            if isinstance(parsed := _parsed(self._path, number, line), Finished):
                yield parsed

    def begin(self, extent: Extent) -> None:
        """Record a start. Call it after `finished`, which removes an unfinished line."""
        self._file.write(f"{json.dumps(extent._asdict())}\n".encode())
        self._file.flush()

    def add(self, elapsed_s: float, task: Task, outcome: Outcome) -> None:
        """Record a run."""
        self._file.write(f"{elapsed_s:.1f}\t{task.line()}\t{outcome.line()}\n".encode())
        self._file.flush()


@contextmanager
def batch_file(path: str, parameters: Mapping[str, object]) -> Generator[BatchFile]:
    """Open or create the file of a batch. Raises BatchFileError if it is not this batch's."""
    head = json.dumps({"batch": _FORMAT, **parameters})
    try:
        file = open(path, "a+b")  # noqa: SIM115  # closed below; only this call's error is caught
    except OSError as error:
        raise BatchFileError(f"cannot open {path}: {error.strerror}") from error
    with file:
        try:
            fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError as error:
            raise BatchFileError(f"another batch is writing {path}: name another file") from error
        file.seek(0)
        if first := file.readline(_HEAD_BYTES_MAX):
            _require_same(path, first, json.loads(head))
        else:
            file.write(f"{head}\n".encode())
            file.flush()
        yield BatchFile(path, file)


def read_batch(path: str) -> Recorded:
    """Read the file of a batch, which may still run, and leave it as it is.

    Raises BatchFileError.
    """
    try:
        with open(path, "rb") as file:
            parameters = _parameters(path, file.readline(_HEAD_BYTES_MAX))
            whole = (line for line in file if line.endswith(b"\n"))
            lines = [_parsed(path, number, line) for number, line in enumerate(whole, 2)]
    except OSError as error:
        raise BatchFileError(f"cannot read {path}: {error.strerror}") from error
    extents = [Extent(), *(each for each in lines if isinstance(each, Extent))]
    runs = [each for each in lines if isinstance(each, Finished)]
    return Recorded(path, parameters, extents[-1], runs)


def _parsed(path: str, number: int, line: bytes) -> Extent | Finished:
    try:
        if line.startswith(b"{"):
            extent = Extent(**json.loads(line))
            if not all(map(is_of_type, extent, Extent.__annotations__.values())):
                raise ValueError("a field of a wrong type")
            return extent._replace(marks=tuple(extent.marks))
        elapsed_s, task, outcome = line.split(b"\t")
        if not math.isfinite(float(elapsed_s)):
            raise ValueError("no time")
        return Finished(float(elapsed_s), task_of(task), outcome_of(outcome))
    except (ValueError, TypeError, RecursionError) as error:
        raise BatchFileError(
            f"line {number} of {path} is damaged: delete it, and its seed runs again"
        ) from error


def _parameters(path: str, first: bytes) -> dict[str, object]:
    try:
        value: object = json.loads(first)
    except (ValueError, RecursionError):
        value = None
    found = cast(dict[str, object], value) if isinstance(value, dict) else {}
    if found.get("batch") != _FORMAT:
        raise BatchFileError(f"{path} is not the file of a batch: name another file")
    return found


def _require_same(path: str, first: bytes, wanted: dict[str, object]) -> None:
    found = _parameters(path, first)
    for name, own in wanted.items():
        if found.get(name) != own:
            raise BatchFileError(
                f"{path} has a batch with {name} {found.get(name)!r}, not {own!r}: resume it as it "
                "began, or name another file"
            )
