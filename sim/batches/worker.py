"""A worker process: reads tasks from standard input, runs them, and writes the outcomes.

A broken invariant of the product is a verdict. Any other error is one of the simulator and ends the
process; the pool reports its traceback. Prints go to standard error, so that they cannot mix with
the outcomes.
"""

import gc
import os
import sys
import time
from collections.abc import Callable
from typing import IO

from sim.batches import trial
from sim.batches.findings import (
    INVARIANT as INVARIANT,
    TAIL_LINES as TAIL_LINES,
    broken as broken,
    tail_before as tail_before,
)
from sim.batches.task import Outcome, Task, task_of


def serve(perform: Callable[[Task], Outcome], lines: IO[bytes], out: IO[bytes]) -> None:
    """Perform one task for each line, until there are no more."""
    for line in lines:
        outcome = perform(task_of(line))
        out.write(outcome.line().encode() + b"\n")
        out.flush()
        # The garbage collector is off during runs, where it would take a fifth of the time. So all
        # that a run has left is in the youngest generation.
        gc.collect(0)


def serve_standard(perform: Callable[[Task], Outcome]) -> None:
    """Serve on standard input and output."""
    out = os.fdopen(os.dup(1), "wb")
    os.dup2(2, 1)
    with out:
        serve(perform, sys.stdin.buffer, out)


def main() -> None:
    """Run as a worker until standard input ends."""
    gc.collect()
    gc.freeze()
    gc.disable()
    serve_standard(trial.perform)


def milliseconds_of(clock: Callable[[], float] = time.process_time) -> int:
    """Return this process's processor time in milliseconds."""
    return int(clock() * 1000)


if __name__ == "__main__":
    main()
