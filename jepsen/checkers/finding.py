"""The result of a check: one broken guarantee, with the workload that it affects."""

from collections.abc import Iterator
from typing import Final

from attrs import frozen

from sim.check.verdict import CHECKS as SIMULATORS, OWN, Side, Verdict, seconds

_SIMULATED: Final = ("raft-safety", "auth")
"""Checks of what only simulated clusters have: all logs, and clients that are several users."""
CHECKS: Final = (
    *(each for each in SIMULATORS if each not in _SIMULATED),
    "order",
    "lock",
    "faults",
    OWN,
)
"""All checks, in the order of the verdict table."""
WORDS: Final = {
    "order/list-append": "List-append: each version of a list is the one before and one element.",
    "lock/lost-update": (
        "Mutual exclusion: each holder of a lock sees what the previous one wrote."
    ),
    "faults/broken": (
        "Under a fault a member recovers or refuses to start, and administrative requests succeed. "
        "No request fails with an internal error."
    ),
    "faults/gave-up-data": "A member whose directory was not harmed keeps its data.",
    "faults/stalled": (
        "While the disk of one member hangs, writes and lease renewals go on through the others."
    ),
    "faults/lease-ended": "A lease that a client keeps renewing does not end when a disk hangs.",
    "faults/wrong-backup": "A backup restores to the state that the cluster had at its revision.",
    "convergence/witnesses": "All members report the same changes at each revision.",
}


@frozen
class Finding:
    """One broken guarantee.

    Two with the same workload and `klass` are the same kind of failure.
    """

    workload: str
    """The workload of the operation or watcher; `owners.CLUSTER` if it belongs to none."""
    check: str
    """One of `CHECKS`."""
    klass: str
    """`check/what`, for example "linear/stale-read"."""
    words: str
    """The guarantee, as it is documented."""
    why: str
    """How this run broke it, in one sentence."""
    conflict: tuple[Side, ...] = ()
    """The conflicting operations or events, causes first, with what each of them saw."""
    time_us: int = 0
    """When it was first visible."""
    is_violation: bool = True
    """True if a guarantee was broken, false if the check was not decided."""

    @classmethod
    def of(cls, workload: str, verdict: Verdict) -> "Finding":
        """Return a checker's verdict as a finding of a workload."""
        return cls(
            workload,
            verdict.check,
            verdict.klass,
            verdict.words,
            verdict.why,
            verdict.conflict,
            verdict.time_us,
            verdict.is_violation,
        )

    @classmethod
    def own(
        cls, workload: str, klass: str, why: str, conflict: tuple[Side, ...], time_us: int
    ) -> "Finding":
        """Return a finding of one of the classes in `WORDS`."""
        return cls(workload, klass.partition("/")[0], klass, WORDS[klass], why, conflict, time_us)

    @classmethod
    def under_fault(cls, what: str, why: str, time_us: int) -> "Finding":
        """Return a finding that a nemesis has observed itself."""
        return cls.own("cluster", "faults/broken", f"{what}: {why}", (), time_us)

    def explain(self) -> str:
        """Return `lines` as one text."""
        return "\n".join(self.lines())

    def lines(self) -> Iterator[str]:
        """Yield the finding for a terminal: guarantee, cause, and what each side saw."""
        kind = "FAIL" if self.is_violation else "OPEN"
        yield f"{kind} {self.klass} ({self.workload}) at {seconds(self.time_us)} s"
        yield f"  guarantee: {self.words}"
        yield f"  {'broken by' if self.is_violation else 'undecided'}: {self.why}"
        for side in self.conflict:
            yield f"  - {side.who}"
            yield f"      saw {side.saw}"
