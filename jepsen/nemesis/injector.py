"""Runs the planned faults of a run at their times, and undoes everything at the end.

One thread does everything to the cluster. A fault that is late begins at once and keeps its
length. It is skipped if too little time is left, or if it needs a healthy cluster and the cluster
does not become healthy. Errors are collected: a finding is a fault of the cluster, a failure is
one of the harness.
"""

import threading
from collections.abc import Callable, Sequence
from functools import partial
from typing import NamedTuple, TypeVar

from attrs import define, field, frozen

from jepsen.environment.cluster import Cluster, ClusterError
from jepsen.nemesis.admin_requests import is_settled, wait_until
from jepsen.nemesis.catalogue import NEMESES
from jepsen.nemesis.fault import (
    FindingError,
    InjectedFault,
    Nemesis,
    NotApplicableError,
    PlannedFault,
)

SETTLE_S = 30.0
LATE_MS = 2000
T = TypeVar("T")

ReportFault = Callable[[str, tuple[int, ...], bool, str], None]
"""Reports a fault like `sim.histories.history.Fault`: name, members, whether it begins, detail."""


@frozen
class Violation:
    """Incorrect behaviour of the cluster under a fault."""

    time_ms: int
    what: str
    text: str


class ActiveFault(NamedTuple):
    """A fault that has not ended yet."""

    until_ms: int
    order: int
    """A unique number, so that sorting never compares the faults."""
    fault: PlannedFault
    injected: InjectedFault


@define(eq=False)
class FaultInjector:
    """The faults of one run. `begin` starts its thread; `stop` ends the faults and heals."""

    cluster: Cluster
    faults: Sequence[PlannedFault]
    now_ms: Callable[[], int]
    """Milliseconds since the beginning of the run."""
    tell: ReportFault
    """Called from the nemesis thread."""
    findings: list[Violation] = field(factory=list[Violation])
    failures: list[str] = field(factory=list[str])
    counts: dict[str, int] = field(factory=dict[str, int])
    """Completed faults, by nemesis and action."""
    skipped: dict[str, int] = field(factory=dict[str, int])
    """Skipped faults: impossible at that time, too late, or the cluster did not become healthy."""
    nemeses: dict[str, Nemesis] = field(factory=lambda: dict(NEMESES))
    late_ms: int = field(default=LATE_MS, kw_only=True)
    """How much later than planned the last fault may end."""
    _active: list[ActiveFault] = field(factory=list[ActiveFault])
    _over: threading.Event = field(factory=threading.Event)
    _thread: threading.Thread | None = None

    def begin(self) -> None:
        """Start the thread that injects the faults."""
        self._thread = threading.Thread(target=self._run, name="nemesis")
        self._thread.start()

    @property
    def is_over(self) -> bool:
        """Whether the last fault has ended, and the cluster is healed."""
        return self._thread is not None and not self._thread.is_alive()

    def stop(self) -> None:
        """Begin no more faults, undo those in force, heal. Returns at once.

        `is_over` shows the end.
        """
        self._over.set()

    def end(self) -> None:
        """Stop, and wait until the cluster is healed."""
        self._over.set()
        self.wait()

    def wait(self) -> None:
        """Wait until the last fault has ended, and the cluster is healed."""
        if self._thread is not None:
            self._thread.join()

    def _run(self) -> None:
        limit_ms = max((fault.until_ms for fault in self.faults), default=0)
        for fault in self.faults:
            self._undo(before_ms=fault.at_ms)
            if self._over.wait(max(0, fault.at_ms - self.now_ms()) / 1000):
                break
            self._inject(fault, limit_ms)
        self._undo(before_ms=limit_ms + self.late_ms + 1)
        for name in dict.fromkeys(fault.nemesis for fault in self.faults):
            self._attempt(f"{name}, healing", partial(self._heal, name))

    def _undo(self, before_ms: int) -> None:
        """Undo the faults that end before `before_ms` at their times, or at once after `stop`."""
        while self._active and min(self._active).until_ms < before_ms:
            first = min(self._active)
            self._over.wait(max(0, first.until_ms - self.now_ms()) / 1000)
            self._end(first)

    def _inject(self, fault: PlannedFault, limit_ms: int) -> None:
        name = f"{fault.nemesis} {fault.do}"
        # A fault that began late ends now, if it had to be alone or is of the same nemesis.
        for each in list(self._active):
            is_overdue = each.fault.nemesis == fault.nemesis and each.fault.until_ms <= fault.at_ms
            if is_overdue or self.nemeses[each.fault.nemesis].is_alone:
                self._end(each)
        if self.nemeses[fault.nemesis].is_alone and not self._is_healthy():
            self._skip(name)
            return
        until_ms = self.now_ms() + fault.until_ms - fault.at_ms
        if until_ms > limit_ms + self.late_ms:
            self._skip(name)
            return
        begin = partial(self.nemeses[fault.nemesis].begin, fault, self.cluster)
        injected = self._attempt(name, begin)
        if injected is None:
            return
        self.counts[name] = self.counts.get(name, 0) + 1
        self._active.append(ActiveFault(until_ms, sum(self.counts.values()), fault, injected))
        self.tell(fault.nemesis, injected.members, True, injected.detail)

    def _is_healthy(self) -> bool:
        """Undo all faults; return whether the cluster then became healthy, false after `stop`."""
        for each in list(self._active):
            self._end(each)
        is_healthy = wait_until(lambda: self._over.is_set() or is_settled(self.cluster), SETTLE_S)
        return is_healthy and not self._over.is_set()

    def _end(self, each: ActiveFault) -> None:
        self._active.remove(each)
        detail = self._attempt(
            f"{each.fault.nemesis} {each.fault.do}, its end", each.injected.release
        )
        self.tell(each.fault.nemesis, each.injected.members, False, detail or "")

    def _heal(self, name: str) -> None:
        self.nemeses[name].heal(self.cluster)

    def _attempt(self, what: str, action: Callable[[], T]) -> T | None:
        """Run `action`. Its errors are recorded by type, and the run continues."""
        try:
            return action()
        except NotApplicableError:
            self._skip(what)
        except FindingError as error:
            self.findings.append(Violation(self.now_ms(), what, str(error)))
        except ClusterError as error:
            self.failures.append(f"{what}: {error}")
        return None

    def _skip(self, name: str) -> None:
        self.skipped[name] = self.skipped.get(name, 0) + 1
