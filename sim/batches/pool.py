"""Worker processes for a batch: each runs one task at a time, with a time limit.

A worker that dies or exceeds its limit is killed and replaced, and its task gets an outcome that
says so. The limit counts processor time, so that other work on the machine does not matter; a
worker that only waits is killed after ten times the limit. Workers are also replaced after a number
of tasks, so that leftovers of runs cannot accumulate. This module and the progress display are the
only parts of the simulator that use real time.
"""

import os
import selectors
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from statistics import median
from tempfile import TemporaryFile
from typing import IO, Final

from attrs import define, field, frozen

from sim.batches.task import Outcome, Task, outcome_of

WORKER: Final = (sys.executable, "-m", "sim.batches.worker")
TICK_S: Final = 0.25
_LAST_WORDS_BYTES: Final = 4_000
_WAITING_TIMES: Final = 10
"""A run that uses no processor time may take this many times its limit."""


@frozen
class TimeLimits:
    """The time limit of a run in seconds: `times` the median, but at least `floor_s`."""

    times: float = 10.0
    floor_s: float = 30.0
    first_s: float = 120.0
    """The limit before there is a median."""
    tasks_each: int = 100
    """A worker is replaced after this number of tasks."""


@define(eq=False)
class _Worker:
    """A worker process and its current task."""

    process: "subprocess.Popen[bytes]"
    words: IO[bytes]
    hash_seed: int
    task: Task | None = None
    began: float = 0.0
    began_cpu_s: float = 0.0
    done: int = 0
    buffer: bytearray = field(factory=bytearray)


class Pool:
    """A number of workers for one batch. Use it in a `with` block, which ends the workers."""

    def __init__(
        self,
        size: int,
        *,
        command: Sequence[str] = WORKER,
        patience: TimeLimits | None = None,
    ) -> None:
        self._size = size
        self._command = tuple(command)
        self._patience = patience or TimeLimits()
        self._selector = selectors.DefaultSelector()
        self._workers: list[_Worker] = []
        self._took: list[float] = []
        self._limit_s = self._patience.first_s

    def __enter__(self) -> "Pool":
        return self

    def __exit__(self, *_: object) -> None:
        for worker in list(self._workers):
            self._bury(worker)
        self._selector.close()

    def outcomes(self, next_task: Callable[[], Task | None]) -> Iterator[Outcome | None]:
        """Yield outcomes as they arrive, and None regularly. Ends when nothing is left to do.

        `next_task` is called whenever a worker is free. If it returns None, it is called again
        after the next outcome.
        """
        while True:
            self._hand_out(next_task)
            if not any(worker.task for worker in self._workers):
                return
            yielded = False
            for outcome in self._wait():
                yielded = True
                yield outcome
            if not yielded:
                yield None

    def _hand_out(self, next_task: Callable[[], Task | None]) -> None:
        idle = [worker for worker in self._workers if worker.task is None]
        for _ in range(self._size - len(self._workers) + len(idle)):
            task = next_task()
            if task is None:
                return
            worker = next((each for each in idle if each.hash_seed == task.hash_seed), None)
            if worker is None:
                if len(self._workers) >= self._size:
                    self._bury(idle.pop())
                worker = self._start(task.hash_seed)
            else:
                idle.remove(worker)
            self._give(worker, task)

    def _give(self, worker: _Worker, task: Task) -> None:
        assert worker.process.stdin is not None
        worker.task = task
        worker.began = time.monotonic()
        worker.began_cpu_s = _cpu_s(worker.process.pid)
        try:
            worker.process.stdin.write(task.line().encode() + b"\n")
            worker.process.stdin.flush()
        except BrokenPipeError:
            # The worker is dead. The end of its output is handled elsewhere, with the reason.
            return

    def _start(self, hash_seed: int) -> _Worker:
        words = TemporaryFile()  # noqa: SIM115  # closed with its worker
        environment = {**os.environ, "PYTHONHASHSEED": str(hash_seed)}
        path = [entry for entry in sys.path if entry and os.path.isdir(entry)]
        environment["PYTHONPATH"] = os.pathsep.join(path)
        process = subprocess.Popen(
            self._command,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=words,
            env=environment,
        )
        assert process.stdout is not None
        os.set_blocking(process.stdout.fileno(), False)
        worker = _Worker(process, words, hash_seed)
        self._selector.register(process.stdout, selectors.EVENT_READ, worker)
        self._workers.append(worker)
        return worker

    def _wait(self) -> Iterator[Outcome]:
        for key, _ in self._selector.select(TICK_S):
            worker: _Worker = key.data
            assert worker.process.stdout is not None
            data = worker.process.stdout.read(1 << 20)
            if not data:
                outcome = self._died(worker)
                if outcome is not None:
                    yield outcome
                continue
            worker.buffer += data
            while (end := worker.buffer.find(b"\n")) >= 0:
                line = bytes(worker.buffer[:end])
                del worker.buffer[: end + 1]
                yield self._told(worker, line)
            if worker.task is None and worker.done >= self._patience.tasks_each:
                self._bury(worker)
        now = time.monotonic()
        for worker in list(self._workers):
            if worker.task is not None and self._is_overdue(worker, now - worker.began):
                task = worker.task
                self._bury(worker)
                why = f"no end after {now - worker.began:.0f} s: the worker was killed"
                yield _without_result(task, why)

    def _is_overdue(self, worker: _Worker, took_s: float) -> bool:
        if took_s <= self._limit_s:
            return False
        used_s = _cpu_s(worker.process.pid) - worker.began_cpu_s
        return used_s > self._limit_s or took_s > _WAITING_TIMES * self._limit_s

    def _told(self, worker: _Worker, line: bytes) -> Outcome:
        outcome = outcome_of(line)
        worker.task = None
        worker.done += 1
        self._took.append(time.monotonic() - worker.began)
        if len(self._took) % 5 == 0:
            patience = self._patience
            self._limit_s = max(patience.floor_s, patience.times * median(self._took[-500:]))
        return outcome

    def _died(self, worker: _Worker) -> Outcome | None:
        code = worker.process.wait()
        task = worker.task
        words = _last_words(worker.words)
        self._bury(worker)
        if task is None:
            return None
        how = f"exit code {code}" if code >= 0 else f"signal {signal.Signals(-code).name}"
        return _without_result(task, f"the worker ended with {how}\n{words}".strip())

    def _bury(self, worker: _Worker) -> None:
        process = worker.process
        assert process.stdin is not None
        assert process.stdout is not None
        self._selector.unregister(process.stdout)
        if worker.task is None:
            process.terminate()
        else:
            process.kill()
        process.wait()
        process.stdout.close()
        with suppress(BrokenPipeError):
            # The process is dead, so unread input does not matter.
            process.stdin.close()
        worker.words.close()
        self._workers.remove(worker)


def _without_result(task: Task, why: str) -> Outcome:
    return Outcome(task.number, task.seed, died=why, fuzzers=task.fuzzers)


def _cpu_s(pid: int) -> float:
    """Return the processor time that a process has used; real time if there is no /proc."""
    try:
        with open(f"/proc/{pid}/stat", encoding="ascii", errors="replace") as file:
            after_name = file.read().rpartition(")")[2].split()
    except OSError:
        return time.monotonic()
    # utime and stime are fields 14 and 15 (man 5 proc). This list begins with field 3, the state.
    return (int(after_name[11]) + int(after_name[12])) / os.sysconf("SC_CLK_TCK")


def _last_words(words: IO[bytes]) -> str:
    size = words.seek(0, os.SEEK_END)
    words.seek(max(0, size - _LAST_WORDS_BYTES))
    return words.read().decode("utf-8", "replace").strip()
