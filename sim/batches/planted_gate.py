"""`trine sim bugs`: each planted bug must be found by its check, in directed and random plans.

It also fails for a check or a class of verdict without a bug.

    directed   only the directed plan
    quick      also at most three budgets of seeds from one start
    whole      the same from several starts; the budgets are derived from these results

Any change of the product moves the timing of a run. So a directed plan that shows nothing is tried
again with other seeds, which change its timing and keep its items.
"""

from collections.abc import Callable, Iterator, Sequence
from statistics import median
from typing import Final

from attrs import define, field

from server.output import table
from sim.batches.pool import Pool, TimeLimits
from sim.batches.runner import Worth
from sim.batches.task import Outcome, Task
from sim.check.verdict import CHECKS
from sim.planted import BUGS
from sim.planted.bug import Bug
from sim.planted.classes import unearned

STARTS: Final = (0, 1_000, 2_000, 3_000, 4_000)
TIMES_BUDGET: Final = 3
DIRECTED_SEEDS: Final = 8
FUZZER_SEEDS: Final = 200
"""The same for a fuzzer's bug, whose steps are all drawn."""
_COLUMNS: Final = ("bug", "tier", "check", "directed", "seeds", "budget", "CPU s", "seen as", "")


@define
class Hunt:
    """The search for one bug from one starting seed, or with its directed plan."""

    bug: Bug
    start: int
    limit: int
    directed: bool = False
    tried: int = 0
    caught: bool = False
    under_way: bool = False
    seen: dict[str, int] = field(factory=dict[str, int])
    died: str = ""
    spent_ms: int = 0

    @property
    def is_over(self) -> bool:
        """Whether the bug was found, or the limit of seeds is reached."""
        return self.caught or self.tried >= self.limit

    def task(self, number: int) -> Task:
        """Return the next run."""
        return Task(
            number,
            self.start + self.tried,
            tier=self.bug.tier,
            overrides={**self.bug.options, "bug": self.bug.name},
            off=self.bug.off,
            directed=self.directed,
            reseeded=self.tried if self.directed else 0,
        )

    def take(self, outcome: Outcome) -> None:
        """Record the result of a run."""
        self.under_way = False
        self.tried += 1
        self.spent_ms += outcome.took_ms
        self.died = outcome.died or self.died
        for found in outcome.found:
            self.seen[found.klass] = self.seen.get(found.klass, 0) + 1
        bug = self.bug
        self.caught = any(
            found.check == bug.check and bug.klass in ("", found.klass) for found in outcome.found
        )


def hunts_of(bugs: Sequence[Bug], *, quick: bool, directed_only: bool = False) -> list[Hunt]:
    """Return all searches for these bugs."""
    hunts = [
        Hunt(bug, 1, FUZZER_SEEDS if bug.check == "fuzzer" else DIRECTED_SEEDS, directed=True)
        for bug in bugs
        if bug.directed is not None
    ]
    for start in () if directed_only else STARTS[:1] if quick else STARTS:
        hunts += (Hunt(bug, start, bug.budget * TIMES_BUDGET) for bug in bugs if bug.budget)
    return hunts


def run_gate(
    names: Sequence[str],
    *,
    quick: bool,
    jobs: int,
    say: Callable[[str], None],
    pool_of: Callable[[int], Pool] = lambda size: Pool(size, patience=TimeLimits(tasks_each=200)),
    directed_only: bool = False,
) -> Worth:
    """Search for all bugs, or for those named. Prints a table and the errors."""
    bugs = [BUGS[name] for name in names] if names else list(BUGS.values())
    hunts = hunts_of(bugs, quick=quick, directed_only=directed_only)
    with pool_of(jobs) as pool:
        hunt(pool, hunts)
    seen = {klass for each in hunts for klass in each.seen}
    faults = [] if names else [*unexercised(bugs), *unearned(seen)]
    rows: list[Sequence[str]] = []
    for bug in bugs:
        row, fault = row_of(bug, [each for each in hunts if each.bug is bug])
        rows.append(row)
        faults += [fault] if fault else []
    say(table(_COLUMNS, rows))
    for fault in faults:
        say(fault)
    spent = f"{sum(each.spent_ms for each in hunts) / 1000:.0f} CPU seconds"
    say(f"{len(bugs)} planted bugs, {spent}: {f'{len(faults)} errors' if faults else 'all found'}")
    if any(each.died and not each.caught for each in hunts):
        return Worth.HARNESS
    return Worth.VERDICT if faults else Worth.CLEAN


def hunt(pool: Pool, hunts: list[Hunt]) -> None:
    """Run all searches to their end, each one seed at a time."""

    def next_task() -> Task | None:
        for number, each in enumerate(hunts):
            if not each.is_over and not each.under_way:
                each.under_way = True
                return each.task(number)
        return None

    for outcome in pool.outcomes(next_task):
        if outcome is not None:
            hunts[outcome.number].take(outcome)


def row_of(bug: Bug, hunts: Sequence[Hunt]) -> tuple[Sequence[str], str]:
    """Return a bug's row of the table, and its error; "" if there is none."""
    directed = next((each for each in hunts if each.directed), None)
    drawn = [each for each in hunts if not each.directed]
    missed = [each for each in drawn if not each.caught]
    # A bug may break the simulator itself. It only has to be found by its check as well.
    died = next((each.died for each in hunts if each.died and not each.caught), "")
    seen = list(dict.fromkeys(klass for each in hunts for klass in each.seen))
    fault = ""
    if died:
        fault = f"{bug.name}: the run ended with an error: {died.splitlines()[-1]}"
    elif directed is None:
        fault = f"{bug.name}: it has no directed plan"
    elif not directed.caught:
        told = ", ".join(directed.seen) or "nothing"
        fault = f"{bug.name}: its directed plan causes {told}, not {bug.check}"
    elif missed:
        others = ", ".join(seen) or "nothing"
        fault = (
            f"{bug.name}: not found by {bug.check} within {missed[0].limit} seeds from "
            f"{missed[0].start}; seen: {others}"
        )
    tries = [str(each.tried) if each.caught else f">{each.tried}" for each in drawn]
    if len(drawn) > 1 and not missed:
        tries.append(f"median {median(each.tried for each in drawn):g}")
    row = (
        bug.name,
        str(bug.tier),
        bug.check,
        "no" if directed is None or not directed.caught else _directed_words(directed.tried),
        " ".join(tries),
        str(bug.budget),
        f"{sum(each.spent_ms for each in hunts) / 1000:.1f}",
        " ".join(seen[:3]),
        "MISSED" if fault else "ok",
    )
    return row, fault


def _directed_words(tried: int) -> str:
    return "yes" if tried == 1 else f"try {tried}"


def unexercised(bugs: Sequence[Bug]) -> Iterator[str]:
    """Yield an error for each check that no bug belongs to."""
    named = {bug.check for bug in bugs}
    for check in CHECKS:
        if check not in named:
            yield f"no planted bug belongs to the check {check}"
