"""`trine sim detect`: how soon the plans of a batch find planted bugs that they know nothing of.

A bug gives no options here, and any verdict counts. Plain and guided search get the same seeds and
the same processor time; a run that ends beyond that time does not count.
"""

from collections.abc import Sequence

from attrs import define

from server.output import table
from sim.batches.guide import Guide
from sim.batches.pool import Pool
from sim.batches.progress import Progress
from sim.batches.rounds import PERCENT, round_of
from sim.batches.task import Outcome, Task
from sim.generation.variety import tier_of
from sim.planted.bug import Bug


@define
class Search:
    """The search for one bug."""

    bug: Bug
    start: int
    budget_ms: int
    guide: Guide | None = None
    tried: int = 0
    spent_ms: int = 0
    is_found: bool = False
    died: str = ""
    under_way: Task | None = None
    has_fuzzed: bool = False
    """Whether the next seed's round of fuzzers has run."""

    @property
    def is_over(self) -> bool:
        """Whether the bug was found, the time is used up, or a run had no result."""
        return self.is_found or self.spent_ms >= self.budget_ms or bool(self.died)

    def task(self, number: int) -> Task:
        """Begin the next run."""
        self.tried += not self.has_fuzzed
        seed, bug = self.start + self.tried - 1, self.bug
        if not self.has_fuzzed:
            self.under_way = Task(
                number, seed, hidden_bug=bug.name, fuzzers=round_of(seed, PERCENT)
            )
            return self.under_way
        # A scenario runs in the tier that the default batch gives it.
        tier = tier_of(seed, {}) if "scenario" in bug.options else bug.tier
        task = Task(number, seed, tier=tier, hidden_bug=bug.name)
        self.under_way = task if self.guide is None else self.guide.steer(task)
        return self.under_way

    def take(self, outcome: Outcome) -> None:
        """Record the result of that run."""
        task, self.under_way = self.under_way, None
        assert task is not None, "an outcome without a task"
        self.has_fuzzed = bool(task.fuzzers)
        self.spent_ms += max(1, outcome.took_ms)
        self.died = outcome.died
        self.is_found = bool(outcome.found) and self.spent_ms <= self.budget_ms
        if self.guide is not None and not task.fuzzers:
            self.guide.take(task, outcome)


def run_searches(pool: Pool, searches: Sequence[Search]) -> None:
    """Run all searches to their end, each one seed at a time."""

    def next_task() -> Task | None:
        for number, each in enumerate(searches):
            if not each.is_over and each.under_way is None:
                return each.task(number)
        return None

    def line() -> str:
        over, found = sum(s.is_over for s in searches), sum(s.is_found for s in searches)
        return f"searches {over}/{len(searches)}  found {found}"

    with Progress(line) as progress:
        for outcome in pool.outcomes(next_task):
            if outcome is not None:
                searches[outcome.number].take(outcome)
            progress.show()


def detection_words(ways: dict[str, list[Search]]) -> str:
    """Return a table with a row for each bug and a column for each way to search, and the sums."""
    rows = [(row[0].bug.name, *map(_cell, row)) for row in zip(*ways.values(), strict=True)]
    lines = [table(("bug", *ways), rows)]
    for way, searches in ways.items():
        found = sum(each.is_found for each in searches)
        spent_s = sum(min(each.spent_ms, each.budget_ms) for each in searches) / 1000
        lines.append(f"{way}: found {found} of {len(searches)} in {spent_s:.0f} CPU seconds")
    return "\n".join(lines)


def _cell(search: Search) -> str:
    if search.died:
        return f"run {search.tried} died: {search.died.splitlines()[-1]:.60}"
    if search.is_found:
        return f"run {search.tried}, {search.spent_ms / 1000:.1f} s"
    return f"missed in {search.tried} runs"
