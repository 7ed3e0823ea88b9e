"""What all fuzzers do: draw steps from a seed, record them, and compare results.

Each step has random numbers of its own. So a run stays valid without any of its steps, and the
others draw what they drew before: `sim.fuzzers.shrinking` relies on that.
"""

from abc import ABC, abstractmethod
from bisect import bisect
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import ExitStack
from random import Random
from typing import ClassVar, Final, NamedTuple, NoReturn, TypeVar

from sim.fuzzers.wording import difference
from sim.workloads.swarm import Swarm

T = TypeVar("T")
Action = Callable[[], object]
Actions = Mapping[Action, float]

LAST: Final = 0
"""The number of `Fuzzer.finish`, which every run takes. The other steps count from 1."""


class Setting(NamedTuple):
    """What one run of a fuzzer is given."""

    chance: Random
    steps: list[tuple[object, ...]]
    """The trace so far, unformatted: most runs never print it."""
    cleanup: ExitStack
    only: Collection[int] | None = None
    """The numbers of the steps to take; None for all."""
    swarm: Swarm | None = None


class Step(NamedTuple):
    """The line of a trace with which a step begins."""

    number: int
    name: str


class Fuzzer(ABC):
    """One run. A broken rule raises AssertionError."""

    STEPS: ClassVar[int] = 300

    def __init__(self, setting: Setting) -> None:
        self.chance, self._steps, self.cleanup, self._kept_steps, swarm = setting
        self._run_seed = self.chance.getrandbits(62)
        self._swarm = swarm or Swarm(self._run_seed)

    @abstractmethod
    def actions(self) -> Actions:
        """Return the kinds of steps with their usual weights."""

    def opening(self) -> Sequence[Action]:
        """Return the steps with which every run begins. Shrinking may remove them too."""
        return ()

    @abstractmethod
    def finish(self) -> None:
        """End all faults, and check that nothing is left to do."""

    def run(self) -> None:
        """Take all steps."""
        for action in self.course():
            self.perform(action)
        self.finish()

    def course(self) -> Iterator[Action]:
        """Yield each step when it is due; at the end `finish` is due.

        Each run makes some kinds of steps rare and others frequent (swarm testing).
        """
        actions = self.actions()
        weights = [weight * self.pick(0.2, 1, 1, 3) for weight in actions.values()]
        drawn = *self.opening(), *self.chance.choices(list(actions), weights, k=self.STEPS)
        for number, action in enumerate(drawn, 1):
            if self._kept_steps is None or number in self._kept_steps:
                self._begin_step(number, action.__name__)
                yield action
        self._begin_step(LAST, "finish")

    def perform(self, action: Action) -> None:
        """Take one step."""
        action()

    def pick(self, *values: T) -> T:
        """Return one of the values."""
        return values[int(self.chance.random() * len(values))]

    def odds(self, share: float) -> bool:
        """Return True in this share of the calls."""
        return self.chance.random() < share

    def flag(self, name: str, usual: float) -> bool:
        """Return True with the odds that this run has for a name: `usual`, 0, 5 or 50 %."""
        return self.chance.random() < self._swarm.odds(name, usual)

    def vary(self, name: str, *values: T) -> T:
        """Return one of the values. A run may never get some of them, and mostly get others."""
        weights = self._swarm.weights(name, len(values))
        return values[bisect(weights, self.chance.random() * weights[-1])]

    def note(self, *parts: object) -> None:
        """Record a line of the trace. Its parts are shown as they are at the end of the run."""
        self._steps.append(parts)

    def damaged(self, data: bytes) -> bytes:
        """Return bytes with one bit flipped, or cut short."""
        at = self.chance.randrange(len(data))
        if self.odds(0.2):
            return data[:at]
        return data[:at] + bytes([data[at] ^ 1 << self.chance.randrange(8)]) + data[at + 1 :]

    def _begin_step(self, number: int, name: str) -> None:
        self.chance.seed(self._run_seed + number)
        self._steps.append((Step(number, name),))


def same(what: str, found: object, due: object) -> None:
    """Require that a result is the one that is due. The message names the first difference."""
    assert found == due, difference(what, found, due)


def broken(invariant: str, words: str) -> NoReturn:
    """End a run with the finding of a rule of `sim.audit`."""
    raise AssertionError(f"{invariant}: it {words}")
