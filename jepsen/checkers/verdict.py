"""The verdict on a run of real processes: one row for each workload and check that applies to it.

It collects the findings of the simulator's checkers and of `jepsen.checkers`, and counts what they
checked: a row that checked nothing is marked as empty, not as passed. The verdict does not depend
on which servers ran.

    judge(history, workloads=["register", "watch"]) -> Judgement
        .passed     no guarantee was broken, and every check was decided
        .rows       workload, check, how much was checked, findings
        .findings   broken guarantees and undecided checks, earliest first
"""

from collections.abc import Iterable, Mapping, Sequence
from typing import Final

from attrs import evolve, field, frozen

from jepsen.checkers.expiries import judge_expiries
from jepsen.checkers.finding import CHECKS, Finding
from jepsen.checkers.lists import judge_lists
from jepsen.checkers.owners import CLUSTER, Owners
from jepsen.checkers.tally import Tally, tally_of
from jepsen.checkers.witnesses import judge_witnesses
from sim.check import Found, judge as judge_by_checkers
from sim.check.guarantees import WORDS
from sim.check.settings import bounds_of
from sim.check.verdict import Side, Verdict
from sim.histories.history import History
from sim.histories.ops import Json, Range
from sim.workloads.own import is_file, own_verdicts

PASS: Final = "pass"
FAIL: Final = "fail"
OPEN: Final = "open"
EMPTY: Final = "empty"


@frozen
class Row:
    """The result of one check for one workload."""

    workload: str
    check: str
    count: int
    """How much was checked."""
    unit: str
    """The unit of `count`: "reads and writes", "watch messages"."""
    findings: tuple[Finding, ...] = ()

    @property
    def outcome(self) -> str:
        """One of PASS, FAIL, OPEN (undecided) and EMPTY (there was nothing to check)."""
        if any(each.is_violation for each in self.findings):
            return FAIL
        if self.findings:
            return OPEN
        return PASS if self.count else EMPTY


@frozen
class Judgement:
    """The verdict on a run."""

    rows: tuple[Row, ...]
    tally: Tally
    """Counts of what the run did."""
    findings: tuple[Finding, ...] = field(default=())

    @property
    def passed(self) -> bool:
        """Whether every guarantee was kept and every check was decided."""
        return not self.findings

    @property
    def violations(self) -> tuple[Finding, ...]:
        """Broken guarantees, earliest first."""
        return tuple(each for each in self.findings if each.is_violation)

    def of(self, workload: str) -> tuple[Row, ...]:
        """Return one workload's rows."""
        return tuple(row for row in self.rows if row.workload == workload)

    def as_json(self) -> dict[str, Json]:
        """Return the verdict in the form of `results.json`."""
        return {
            "passed": self.passed,
            "rows": [
                {
                    "workload": row.workload,
                    "check": row.check,
                    "outcome": row.outcome,
                    "count": row.count,
                    "unit": row.unit,
                    "classes": [each.klass for each in row.findings],
                }
                for row in self.rows
            ],
            "findings": [_finding_json(each) for each in self.findings],
            "tally": self.tally.as_json(),
        }

    def table(self) -> list[str]:
        """Return the rows as lines for a terminal."""
        cells = [
            (
                row.workload,
                row.check,
                row.outcome if row.outcome != FAIL else "FAIL",
                f"{row.count:,} {row.unit}",
                " ".join(dict.fromkeys(each.klass for each in row.findings)),
            )
            for row in self.rows
        ]
        heads = ("workload", "check", "verdict", "judged", "")
        widths = [max(len(cell[n]) for cell in (heads, *cells)) for n in range(5)]
        return [
            "  ".join(f"{text:<{width}}" for text, width in zip(cell, widths, strict=True)).rstrip()
            for cell in (heads, *cells)
        ]


class ByWorkload(Found):
    """Verdicts of the simulator's checkers: the earliest of each class and workload."""

    def __init__(self, owners: Owners) -> None:
        super().__init__()
        self._owners = owners
        self._of: dict[tuple[str, str], Verdict] = {}

    def add(self, klass: str, why: str, sides: tuple[Side, ...], time_us: int) -> None:
        """Report a broken guarantee."""
        super().add(klass, why, sides, time_us)
        place = (self._owners.of_conflict(sides), klass)
        known = self._of.get(place)
        if known is None or time_us < known.time_us:
            check = klass.partition("/")[0]
            self._of[place] = Verdict(check, klass, WORDS[klass], why, sides, time_us)

    def findings(self) -> list[Finding]:
        """Return all verdicts as findings."""
        return [Finding.of(workload, verdict) for (workload, _), verdict in self._of.items()]


def judge(
    history: History,
    workloads: Iterable[str],
    *,
    as_linear: bool = False,
    seen: Iterable[Finding] = (),
) -> Judgement:
    """Judge a run of these workloads with all checks.

    `seen` has the observations of nemeses (`Finding.under_fault`), which are reported too.
    `as_linear` treats serializable reads as linearizable. They are not, so this control must fail.
    Raises ValueError for malformed bounds in the history's facts.
    """
    if as_linear:
        history = linearized(history)
    names = tuple(dict.fromkeys(workloads))
    owners = Owners.of(history, names)
    by_checkers = ByWorkload(owners)
    timeline = judge_by_checkers(history, by_checkers)
    witnessed, counted = judge_witnesses(history, owners)
    listed, versions = judge_lists(history)
    found = [*seen, *by_checkers.findings(), *witnessed, *listed]
    found += [Finding.of(name, each) for name in names for each in own_verdicts(name, history)]
    ends: Mapping[str, int] = {}
    if timeline is not None:
        early, ends = judge_expiries(history, timeline, bounds_of(history), owners)
        known = {(each.workload, each.klass) for each in found}
        found += [each for each in early if (each.workload, each.klass) not in known]
    found.sort(key=lambda each: (each.time_us, each.klass))
    tally = tally_of(
        history,
        owners,
        workloads=names,
        members=counted["members"],
        revisions=counted["revisions"],
        versions=versions,
        ends=ends,
    )
    return Judgement(_rows(names, tally, found), tally, tuple(found))


def linearized(history: History) -> History:
    """Return a history in which every serializable read claims to be linearizable."""
    calls = [
        call._replace(op=call.op._replace(serializable=False))
        if isinstance(call.op, Range)
        else call
        for call in history.calls
    ]
    return evolve(history, calls=calls)


def _rows(workloads: Sequence[str], tally: Tally, found: Sequence[Finding]) -> tuple[Row, ...]:
    """Return a row for each workload and check that applies, and for each with a finding."""
    rows: list[Row] = []
    if all(map(is_file, workloads)):  # A user's keys can have the prefix of any workload.
        workloads = [*workloads, *(workload for workload, _ in tally.judged)]
    places = dict.fromkeys([*workloads, CLUSTER, *(each.workload for each in found)])
    for workload in places:
        for check in CHECKS:
            findings = tuple(
                each for each in found if (each.workload, each.check) == (workload, check)
            )
            counted = tally.judged.get((workload, check))
            if counted is None and not findings:
                continue
            count, unit = counted or (0, "")
            rows.append(Row(workload, check, count, unit, findings))
    return tuple(rows)


def _finding_json(finding: Finding) -> dict[str, Json]:
    return {
        "workload": finding.workload,
        "class": finding.klass,
        "guarantee": finding.words,
        "why": finding.why,
        "time_us": finding.time_us,
        "is_violation": finding.is_violation,
        "conflict": [
            {"who": side.who, "saw": side.saw, "call": side.call, "watcher": side.watcher}
            for side in finding.conflict
        ],
    }
