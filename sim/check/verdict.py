"""A verdict: which published guarantee a run broke, and the operations in conflict.

A run without verdicts has passed.
"""

from collections.abc import Iterator
from typing import NamedTuple

from attrs import frozen

CHECKS = (
    "raft-safety",
    "linear",
    "serializable",
    "watch",
    "lease",
    "compaction",
    "convergence",
    "durability",
    "liveness",
    "auth",
)
"""All checks, in the order of reports."""

OWN = "workload"
"""The check of a user's workload: `sim.workloads.own`."""

UNDECIDED = "linear/undecided"
"""Not a violation: there is no log or complete watch, and the search for an order hit its limit."""


class Side(NamedTuple):
    """One side of a conflict, and what it saw."""

    who: str
    saw: str
    call: int | None = None
    """The call's number, if this is a client's operation."""
    watcher: int | None = None
    """The watcher's number, if this is a watcher."""
    member: int | None = None
    begun_us: int = -1
    ended_us: int = -1
    """-1: no such time; `sim.histories.history.NEVER_US`: the outcome is unknown."""


@frozen
class Verdict:
    """A broken guarantee. Verdicts with the same `klass` are failures of the same kind."""

    check: str
    """One of `CHECKS`, or `OWN`."""
    klass: str
    """`check/what`, such as "linear/stale-read". Shrinking preserves it."""
    words: str
    """The text of the guarantee, as published."""
    why: str
    """How this run broke it, in one sentence."""
    conflict: tuple[Side, ...] = ()
    """The operations or events in conflict, the earlier one first, with what each saw."""
    time_us: int = 0
    """When it first became visible."""

    def __attrs_post_init__(self) -> None:
        assert self.check in (*CHECKS, OWN), f"unknown check: {self.check}"
        assert self.klass.startswith(f"{self.check}/"), (
            f"{self.klass} does not belong to {self.check}"
        )

    @property
    def is_violation(self) -> bool:
        """Whether a guarantee was broken. Otherwise the check could not decide."""
        return self.klass != UNDECIDED

    @property
    def calls(self) -> tuple[int, ...]:
        """The numbers of the calls in conflict."""
        return tuple(side.call for side in self.conflict if side.call is not None)

    @property
    def watchers(self) -> tuple[int, ...]:
        """The numbers of the watchers in conflict."""
        return tuple(side.watcher for side in self.conflict if side.watcher is not None)


def seconds(time_us: int) -> str:
    """Return a time in seconds: "26.924001"."""
    return f"{time_us // 1_000_000}.{time_us % 1_000_000:06}"


def lines(verdict: Verdict) -> Iterator[str]:
    """Yield the lines of a verdict for a terminal."""
    kind = "FAIL" if verdict.is_violation else "OPEN"
    yield f"{kind} {verdict.klass} at {seconds(verdict.time_us)} s"
    yield f"  guarantee: {verdict.words}"
    yield f"  {'broken by' if verdict.is_violation else 'undecided'}: {verdict.why}"
    for side in verdict.conflict:
        yield f"  - {side.who}"
        yield f"      saw {side.saw}"


def explain(verdict: Verdict) -> str:
    """Return `lines` as one text."""
    return "\n".join(lines(verdict))
