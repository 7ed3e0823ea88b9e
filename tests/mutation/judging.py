"""Asks the simulator and the tests about changes, on several benches at a time."""

from collections.abc import Callable, Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor, as_completed
from contextlib import ExitStack
from queue import SimpleQueue
from typing import TypeVar

import click
from attrs import evolve, frozen

from tests.mutation.batch import Surveyed, reach_of
from tests.mutation.bench import Bench
from tests.mutation.report import Result
from tests.mutation.rules import Change

_T = TypeVar("_T")


@frozen
class Budget:
    """The command's options of the same names. A judge without CPU time is not asked."""

    tests_s: float
    sim_s: float
    batch_s: float
    each: bool = False
    again: bool = False

    def asks(self, result: Result) -> bool:
        """Whether a judge is left to ask."""
        return self.asks_simulator(result) or self.asks_tests(result)

    def asks_simulator(self, result: Result) -> bool:
        """Whether the simulator is left to ask."""
        return bool(self.sim_s) and self._is_open(result.simulator)

    def asks_tests(self, result: Result) -> bool:
        """Whether the tests are left to ask."""
        is_wanted = self.each or not result.simulator
        return bool(self.tests_s) and is_wanted and self._is_open(result.tests)

    def _is_open(self, found: str | None) -> bool:
        return found is None or (self.again and not found)


def judge_all(due: Mapping[Change, Result], budget: Budget, jobs: int) -> Iterator[Result]:
    """Complete the results of changes, and yield each when it is ready."""
    idle: SimpleQueue[Bench] = SimpleQueue()

    def on_a_bench(work: Callable[..., _T], *arguments: object) -> _T:
        bench = idle.get()
        try:
            return work(bench, *arguments)
        finally:
            idle.put(bench)

    simulated = [change for change, result in due.items() if budget.asks_simulator(result)]
    with ExitStack() as stack:
        for _ in range(jobs if due else 0):
            idle.put(stack.enter_context(Bench()))
        pool = ThreadPoolExecutor(jobs)
        stack.callback(pool.shutdown, cancel_futures=True)
        survey: list[Surveyed] = []
        if simulated:
            click.echo("the default batch without a change ...", err=True, nl=False)
            survey = on_a_bench(Bench.survey, simulated, budget.batch_s)
            click.echo(f" {len(survey) - 1} runs pass, the last {survey[-1].run}", err=True)
        trials = [pool.submit(on_a_bench, _judged, *each, budget, survey) for each in due.items()]
        yield from (trial.result() for trial in as_completed(trials))


def _judged(
    bench: Bench,
    change: Change,
    result: Result,
    budget: Budget,
    survey: list[Surveyed],
) -> Result:
    if budget.asks_simulator(result):
        reach = reach_of(change, survey, budget.batch_s)
        verdict = bench.simulate(change, reach, budget.sim_s)
        result = evolve(
            result,
            simulator=verdict.caught_by,
            cpu_s=round(result.cpu_s + verdict.cpu_s, 1),
            reached=len(reach.runs),
            repeated=verdict.runs,
        )
    if budget.asks_tests(result):
        verdict = bench.test(change, budget.tests_s)
        cpu_s = round(result.cpu_s + verdict.cpu_s, 1)
        result = evolve(result, tests=verdict.caught_by, cpu_s=cpu_s)
    return result
