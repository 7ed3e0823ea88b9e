"""The checkers: which published guarantee a history breaks.

They use only `sim.histories.ops`, `sim.histories.history` and a model of etcd of their own, and
nothing of the product. The simulator and the harness over real processes share them.

    check(history) -> the verdicts, earliest first; none means that the run passed
    judge(history, found)    the same, and returns the order of all revisions
"""

import gc

from sim.check.by_key import by_key
from sim.check.by_log import by_log
from sim.check.by_watch import by_watch, witness
from sim.check.compacting import judge_compaction
from sim.check.guarantees import Found
from sim.check.holes import by_holes
from sim.check.leasing import judge_leases
from sim.check.permitting import judge_rights
from sim.check.progress import judge_progress
from sim.check.promises import (
    judge_answers,
    judge_caches,
    judge_hashes,
    judge_shapes,
    judge_space,
    judge_strength,
)
from sim.check.settings import Bounds, bounds_of
from sim.check.streams import judge_streams
from sim.check.timeline import Timeline
from sim.check.verdict import UNDECIDED, Verdict, explain
from sim.check.watching import judge_watches
from sim.histories.history import History

__all__ = ["Found", "Verdict", "check", "explain", "judge", "timeline_of"]


def check(history: History) -> list[Verdict]:
    """Run all checks that apply to a history, and return the verdicts, earliest first.

    Only the first verdict of each class is returned. Raises ValueError for invalid bounds.
    """
    found = Found()
    judge(history, found)
    return found.verdicts()


def judge(history: History, found: Found) -> Timeline | None:
    """Run all checks that apply to a history. Returns its timeline; None if no order fits.

    Verdicts are added to `found`. Raises ValueError for invalid bounds.
    """
    bounds = bounds_of(history)
    # The checks create no reference cycles, and each collection would traverse the whole history.
    is_collecting = gc.isenabled()
    gc.disable()
    try:
        return _judge(history, bounds, found)
    finally:
        if is_collecting:
            gc.enable()


def _judge(history: History, bounds: Bounds, found: Found) -> Timeline | None:
    judge_answers(history, bounds, found)
    judge_strength(history, bounds, found)
    judge_progress(history, found)
    judge_space(history, found)
    judge_shapes(history, found)
    judge_hashes(history, found)
    judge_rights(history, found)
    judge_streams(history, bounds, found)
    if not history.beginning.doubt:
        return _judge_in_order(history, bounds, found)
    timeline = _judge_in_order(history, bounds, guessed := Found())
    if not guessed.verdicts():
        return timeline
    if not by_key(history, found):
        first, (rev, _, doubt) = guessed.verdicts()[0], history.beginning
        why = (
            f"the history does not show {doubt} at its first revision, {rev}, and a guess does not "
            f"fit ({first.why}); begin it with a read of all keys that it uses"
        )
        found.add(UNDECIDED, why, first.conflict, first.time_us)
    return None


def _judge_in_order(history: History, bounds: Bounds, found: Found) -> Timeline | None:
    timeline = timeline_of(history, found)
    if timeline is not None:
        judge_watches(history, timeline, bounds, found)
        judge_compaction(history, timeline, found)
        judge_leases(history, timeline, bounds, found)
        judge_caches(history, timeline, bounds, found)
    return timeline


def timeline_of(history: History, found: Found) -> Timeline | None:
    """Check linearizability by the best evidence there is: the log, a complete watch, or results.

    Returns the timeline of the run; None if no order of the writes fits.
    """
    if history.log is not None:
        return by_log(history, found)
    witnessed = witness(history) if history.beginning.rev == 1 else None
    if witnessed is not None:
        return by_watch(history, witnessed, found)
    return by_holes(history, found)
