"""The odds of one run's flags and values (swarm testing).

With fixed odds every run resembles every other, and three rare fields never meet. Here a run leaves
some out and makes others frequent. The odds of a name depend on the seed and that name alone, so
they stay as they are when steps are removed.
"""

from itertools import accumulate
from random import Random
from typing import Final

_ODDS: Final = (0.0, 0.05, 0.5)
_USUAL_SHARE: Final = 0.4
"""Share of the runs in which a name keeps its usual odds or weights."""
_WEIGHTS: Final = (0, 0, 1, 1, 6)


class Swarm:
    """Draws the odds of each name at its first use."""

    def __init__(self, seed: int | str) -> None:
        self._seed = seed
        self._odds: dict[str, float] = {}
        self._weights: dict[tuple[str, int], list[int]] = {}
        self.unusual: dict[str, float] = {}
        """The flags that were used, and do not have their usual odds."""

    def odds(self, name: str, usual: float) -> float:
        """Return the odds of a flag: the usual ones, or 0, 5 or 50 %."""
        if name not in self._odds:
            chance = Random(f"{self._seed}/{name}")
            self._odds[name] = usual if chance.random() < _USUAL_SHARE else chance.choice(_ODDS)
            if self._odds[name] != usual:
                self.unusual[name] = self._odds[name]
        return self._odds[name]

    def weights(self, name: str, count: int) -> list[int]:
        """Return cumulative weights for `count` values: equal ones, or some 0 and some large."""
        if (name, count) not in self._weights:
            chance = Random(f"{self._seed}/{name}")
            drawn = chance.choices(_WEIGHTS, k=count)
            is_usual = chance.random() < _USUAL_SHARE or not any(drawn)
            self._weights[name, count] = list(accumulate([1] * count if is_usual else drawn))
        return self._weights[name, count]
