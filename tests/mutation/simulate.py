"""Runs seeds of the simulator for the bench, in its copy of the checkout.

    python -m tests.mutation.simulate survey 30         # the default batch, for 30 CPU seconds
    python -m tests.mutation.simulate run 30 1:7 keys:0 # these runs, until one fails
    python -m tests.mutation.simulate serve             # `run` for each line of input

Results are lines of JSON. Most changes are found sooner than the simulator is imported, so `serve`
imports it once, and replaces the changed function in a child process.
"""

import gc
import json
import os
import signal
import sys
import time
import traceback
from collections.abc import Iterator, Sequence
from importlib import import_module
from pathlib import Path
from types import CodeType, FunctionType
from typing import Final

from sim.batches.trial import attempt, batch_plan
from sim.fuzzers.catalogue import fuzz, module_of
from sim.plans.plan import FUZZERS
from tests.mutation.batch import default_runs
from tests.mutation.probes import HITS

ENDLESS_S: Final = 30
"""A run that takes more CPU time ends the process, as it ends a worker of a batch."""
STUCK_S: Final = 300
"""So does one that waits for this long: a change can keep threads from waking each other."""


def failure_of(run: str) -> str:
    """Perform a run of `default_runs`, and return its first verdict; "" if it is clean."""
    kind, seed = run.split(":")
    signal.setitimer(signal.ITIMER_PROF, ENDLESS_S)
    signal.alarm(STUCK_S)
    try:
        if kind in FUZZERS:
            broken = fuzz(kind, int(seed)).broken
            return f"fuzzer/{kind}: {broken}" if broken else ""
        found = attempt(batch_plan(int(seed), {}, tier=int(kind)), tier=int(kind)).found
    except Exception as error:  # A crash is a finding: it would end a real member too.
        return traceback.format_exception_only(error)[-1].strip()
    finally:
        gc.collect(0)
    return f"{found[0].klass}: {found[0].why}" if found else ""


def survey(cpu_s: float) -> None:
    """Print the cost of each run and the probes that it reaches; first those that imports reach."""
    _say(run="", cpu_s=0, hits=HITS, words="")
    for run in default_runs():
        HITS.clear()
        began_s = time.process_time()
        words = failure_of(run)
        took_s = time.process_time() - began_s
        _say(run=run, cpu_s=took_s, hits=HITS, words=words)
        if (cpu_s := cpu_s - took_s) <= 0:
            return


def run_all(cpu_s: float, runs: Sequence[str]) -> None:
    """Print each run's verdict, until one fails or the time is used up."""
    cpu_s += time.process_time()
    for run in runs:
        words = failure_of(run)
        _say(run=run, words=words[:300])
        if words or time.process_time() >= cpu_s:
            return


def serve(functions: Sequence[FunctionType]) -> None:
    """Answer each request with the lines of `run_all`, then with exit code and CPU time."""
    _say(code=0, cpu_s=0)
    for line in sys.stdin:
        path, function, is_imported, cpu_s, runs = json.loads(line)
        child = os.fork()
        if not child:
            if is_imported or not _reload(Path(path), function, functions):
                words = ("-m", "tests.mutation.simulate", "run", str(cpu_s), *runs)
                os.execv(sys.executable, (sys.executable, *words))
            run_all(cpu_s, runs)
            os._exit(0)
        _, status, used = os.wait4(child, 0)
        _say(code=os.waitstatus_to_exitcode(status), cpu_s=used.ru_utime + used.ru_stime)


def _reload(path: Path, name: str, functions: Sequence[FunctionType]) -> bool:
    """Give a function the code that its file has now. False if that takes a new process."""
    new = [
        code
        for code in _codes(compile(path.read_bytes(), str(path), "exec"))
        if code.co_qualname == name
    ]
    old = [
        each
        for each in functions
        if each.__code__.co_filename == str(path)
        and each.__code__.co_qualname.partition(".<locals>")[0] == name
    ]
    if len(new) != 1 or len(old) != 1 or old[0].__code__.co_freevars != new[0].co_freevars:
        return False
    old[0].__code__ = new[0]
    return True


def _codes(code: CodeType) -> Iterator[CodeType]:
    yield code
    for each in code.co_consts:
        if isinstance(each, CodeType):
            yield from _codes(each)


def _say(**fields: object) -> None:
    print(json.dumps(fields), flush=True)


def main(command: str, *words: str) -> None:
    """Run one of the three commands."""
    for name in ("sim.tier_2.tier2", *map(module_of, FUZZERS)):
        import_module(name)
    functions = [each for each in gc.get_objects() if type(each) is FunctionType]
    gc.freeze()
    gc.disable()
    if command == "survey":
        survey(float(words[0]))
    elif command == "run":
        run_all(float(words[0]), words[1:])
    else:
        serve(functions)


if __name__ == "__main__":
    main(*sys.argv[1:])
