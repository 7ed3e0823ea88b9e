"""What all fuzzers do: draw steps from a seed, record them, and compare results."""

from abc import ABC, abstractmethod
from collections.abc import Callable, Mapping
from contextlib import ExitStack
from random import Random
from typing import ClassVar, NamedTuple, NoReturn, TypeVar

T = TypeVar("T")
Actions = Mapping[Callable[[], object], float]


class Setting(NamedTuple):
    """What one run of a fuzzer is given."""

    chance: Random
    steps: list[tuple[object, ...]]
    """The steps taken so far, unformatted: most runs never print them."""
    cleanup: ExitStack


class Fuzzer(ABC):
    """One run. A broken rule raises AssertionError."""

    STEPS: ClassVar[int] = 300

    def __init__(self, setting: Setting) -> None:
        self.chance, self._steps, self.cleanup = setting

    @abstractmethod
    def actions(self) -> Actions:
        """Return the kinds of steps with their usual weights."""

    @abstractmethod
    def finish(self) -> None:
        """End all faults, and check that nothing is left to do."""

    def run(self) -> None:
        """Take all steps. Each run makes some kinds rare and others frequent (swarm testing)."""
        actions = self.actions()
        weights = [weight * self.pick(0.2, 1, 1, 3) for weight in actions.values()]
        for action in self.chance.choices(list(actions), weights, k=self.STEPS):
            self.perform(action)
        self.finish()

    def perform(self, action: Callable[[], object]) -> None:
        """Take one step."""
        action()

    def pick(self, *values: T) -> T:
        """Return one of the values."""
        return values[int(self.chance.random() * len(values))]

    def odds(self, share: float) -> bool:
        """Return True in this share of the calls."""
        return self.chance.random() < share

    def note(self, *parts: object) -> None:
        """Record a line of the trace."""
        self._steps.append(parts)

    def damaged(self, data: bytes) -> bytes:
        """Return bytes with one bit flipped, or cut short."""
        at = self.chance.randrange(len(data))
        if self.odds(0.2):
            return data[:at]
        return data[:at] + bytes([data[at] ^ 1 << self.chance.randrange(8)]) + data[at + 1 :]


def same(what: str, found: object, due: object) -> None:
    """Require that a result is the one that is due."""
    assert found == due, " ".join(f"{what}: {found!r:.400}, not {due!r:.400}".split())


def broken(invariant: str, words: str) -> NoReturn:
    """End a run with the finding of a rule of `sim.audit`."""
    raise AssertionError(f"{invariant}: it {words}")
