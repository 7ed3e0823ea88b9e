"""A worker process without a simulator, whose results depend on the seed alone.

Seeds whose last digit is 7 fail, those with 9 end the process; seed 26 hangs, and seed 20 differs
with PYTHONHASHSEED. The round of fuzzers fails for seeds whose last digit is 3.
"""

import os
import signal
import time
from pathlib import Path

from sim.batches.task import Found, Outcome, Task
from sim.batches.worker import serve_standard


def perform(task: Task) -> Outcome:
    """Return a result that depends on the seed."""
    seed = task.seed
    if task.fuzzers:
        found = (Found("fuzzer", "fuzzer/keys", "keys are etcd's", "a key differs"),)
        return Outcome(task.number, seed, found=found * (seed % 10 == 3), fuzzers=task.fuzzers)
    if seed == 26:
        time.sleep(3600)
    if seed % 10 == 9:
        os.kill(os.getpid(), signal.SIGKILL)
    if seed == 8:
        raise LookupError("a fault of the harness")
    print("said by mistake")
    hashed = os.environ["PYTHONHASHSEED"] if seed == 20 else "same"
    if task.trace_file:
        Path(task.trace_file).write_text(f"0 m0 start life=1\n1 m0 turn term={hashed}\n")
    found = ()
    if seed % 10 == 7:
        found = (Found("linear", "linear/stale-read", "reads are linearizable", "get k1 was old"),)
    return Outcome(
        task.number, seed, digest=f"{seed}-{hashed}", found=found, marks={"a mark": 1},
        calls=10, oks=9, infos=1, simulated_ms=60_000,
    )  # fmt: skip


if __name__ == "__main__":
    serve_standard(perform)
