"""Removes steps from a fuzzer's failing run, as long as the same line finds the failure."""

from typing import Final

from sim.fuzzers.catalogue import Fuzzed, fuzz

RUNS_MAX: Final = 400
"""Runs get shorter as steps go, so all of them together take some seconds."""


def shrunk(failed: Fuzzed, runs_max: int = RUNS_MAX) -> Fuzzed:
    """Return the shortest run found. The result depends on the arguments alone.

    It removes ranges of steps, from half of them down to single ones, each time from the end. The
    bug that was planted for `failed` must still be.
    """
    best, size, runs = failed, max(1, len(failed.taken) // 2), 0
    while True:
        before, end = best, len(best.taken)
        while end > 0 and runs < runs_max:
            taken, begin, runs = best.taken, max(0, end - size), runs + 1
            tried = fuzz(failed.name, failed.seed, taken[:begin] + taken[end:])
            if tried.broken and tried.places[-1:] == failed.places[-1:]:
                best = tried
            end = min(begin, len(best.taken))
        if runs >= runs_max or (size == 1 and best is before):
            return best
        size = max(1, min(size, len(best.taken)) // 2)
