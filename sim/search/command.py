"""What `trine sim search` does: runs scenarios, and says bounds, states, time and failures."""

import gc
from collections.abc import Callable, Generator, Sequence
from contextlib import contextmanager
from time import process_time

from sim.batches.progress import Progress
from sim.search.checks import BrokenError
from sim.search.clauses import Clause, Decisions, clauses
from sim.search.explore import Bound
from sim.search.first_rules import FirstShell
from sim.search.scenarios import SCENARIOS
from sim.search.second_rules import SecondShell
from sim.search.shell import Shell
from sim.search.wording import failure_lines

Say = Callable[[str], None]


def run_scenarios(
    names: Sequence[str], *, is_quick: bool, first_rules: bool, say: Say, second_rules: bool = False
) -> bool:
    """Search scenarios; return whether all guarantees held."""
    states, failures, began_s = 0, 0, process_time()
    shell = FirstShell if first_rules else SecondShell if second_rules else Shell
    for name in names:
        scenario, since_s = SCENARIOS[name], process_time()
        search = scenario.search(shell, is_quick=is_quick)
        start = f"{scenario.members} {scenario.start.__name__}"
        say(f"{name}: from {start}, {_bound_words(search.bound)}")
        with _no_collections(), Progress(search.line) as progress:
            failure = search.run(progress.show)
        mixed = f"; {search.mixed:,} left to the state hashes" if search.mixed else ""
        say(f"    {search.states:,} states in {process_time() - since_s:.1f} s{mixed}")
        if failure is not None:
            say("\n".join(failure_lines(search.cluster, failure)))
        states += search.states
        failures += failure is not None
    outcome = f"{failures} failed" if failures else "all guarantees hold"
    say(f"{len(names)} scenarios, {states:,} states, {process_time() - began_s:.0f} s: {outcome}")
    return not failures


def run_clauses(names: Sequence[str], *, is_quick: bool, say: Say) -> bool:
    """Remove each clause of the rules in turn, and say which scenario fails first without it.

    Returns False if a scenario fails with the whole rules.
    """
    left, deciding = clauses(), set[Clause]()
    total = len(left)
    for name in names:
        decisions = Decisions()
        with _no_collections(), decisions.recording():
            words = _failure_words(name, is_quick=is_quick)
        if words is not None:
            say(f"{name} fails with all clauses: {words}")
            return False
        say(f"{name} needs:")
        for clause in tuple(left):
            with clause.removed(), _no_collections():
                try:
                    if decisions.differ():
                        deciding.add(clause)
                        words = _failure_words(name, is_quick=is_quick)
                    else:
                        words = None
                except (AttributeError, IndexError) as error:
                    words = f"the rules raise {type(error).__name__}"
            if words is not None:
                left.remove(clause)
                say(f"    {clause.name}\n        {words}")
    for title, decides in (("decide, but break no guarantee", True), ("decide nothing", False)):
        say(f"clauses that {title} in these scenarios:")
        say("\n".join(f"    {each.name}" for each in left if (each in deciding) == decides))
    say(f"{total - len(left)} of {total} clauses are needed")
    return True


def _failure_words(name: str, *, is_quick: bool) -> str | None:
    try:
        failure = SCENARIOS[name].search(is_quick=is_quick).run()
    except BrokenError as error:
        return f"before the start: {error}"
    return failure and f"after {len(failure.acts)} steps: {failure.error}"


def _bound_words(bound: Bound) -> str:
    kinds = ", ".join(f"{kind.value} {count}" for kind, count in bound.budgets.items())
    return f"up to {bound.steps} steps ({kinds})"


@contextmanager
def _no_collections() -> Generator[None]:
    """A search only keeps what it makes, and collections would take a third of its time."""
    gc.disable()
    try:
        yield
    finally:
        gc.enable()
