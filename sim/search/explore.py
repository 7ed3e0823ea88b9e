"""The breadth-first search: every schedule within a bound, the shortest first.

A state is not expanded again if it, or the same state with other names for the members, was
reached before with at least as much left of every budget.
"""

from collections.abc import Callable, Mapping
from itertools import permutations
from typing import NamedTuple

from sim.search.calm import Calm
from sim.search.checks import BeyondRulesError, BrokenError
from sim.search.cluster import Act, Cluster
from sim.search.moves import Kind, Moves
from sim.search.states import Mirror, World

_BITS = 5
"""Budgets are fields of one integer. The top bit of each is a guard for comparing all at once."""
_FIELD = (1 << _BITS) - 1
_PROGRESS_EVERY = 64


class Bound(NamedTuple):
    """The schedules of a search: so many steps at most, and so many of each kind."""

    steps: int
    budgets: Mapping[Kind, int]


class Trail(NamedTuple):
    """A state, what is left of the budgets, and how the search came to it."""

    world: World
    left: int
    before: "Trail | None" = None
    act: Act | None = None

    def acts(self) -> list[Act]:
        """Return the steps from the start."""
        if self.before is None or self.act is None:
            return []
        return [*self.before.acts(), self.act]


class Failure(NamedTuple):
    """A shortest schedule that breaks a guarantee, in its last step or in the calm after it."""

    error: BrokenError
    start: World
    acts: list[Act]


class Search:
    """One search from one state."""

    def __init__(self, cluster: Cluster, start: World, bound: Bound) -> None:
        self.states = 0
        """How many states it has checked, apart from renamed ones."""
        self.depth = 0
        self.mixed = 0
        """How many schedules ended where Raft mixed two histories, within an exception."""
        self.cluster, self.bound, self.start = cluster, bound, start
        self._calm = Calm(cluster)
        moves = Moves(cluster, self._calm)
        self._units = [(1 << _BITS * at, moves.of[kind]) for at, kind in enumerate(bound.budgets)]
        self._guards = sum(unit << _BITS - 1 for unit, _ in self._units)
        renamings = [(0, *each) for each in permutations(range(1, len(start.nodes) + 1))]
        self._mirrors = [each for each in map(Mirror, renamings[1:]) if each(start) == start]
        self._seen: dict[World, list[int]] = {}

    def run(self, progress: Callable[[], None] = lambda: None) -> Failure | None:
        """Search until the bound or the first failure; `progress` is called now and then."""
        budgets = zip(self._units, self.bound.budgets.values(), strict=True)
        trail = Trail(self.start, sum(unit * count for (unit, _), count in budgets))
        level, acts = [trail], list[Act]()
        try:
            self._admit(trail.world, trail.left)
            while level and self.depth < self.bound.steps:
                self.depth += 1
                trails, level = level, list[Trail]()
                for count, trail in enumerate(trails):
                    if count % _PROGRESS_EVERY == 0:
                        progress()
                    for unit, moves in self._units:
                        for act in moves(trail.world) if trail.left // unit & _FIELD else ():
                            acts[:] = (act,)
                            level += self._step(trail, act, trail.left - unit)
        except BrokenError as error:
            return Failure(error, self.start, trail.acts() + acts)
        return None

    def line(self) -> str:
        """Return how far the search is."""
        return f"step {self.depth} of {self.bound.steps}, {self.states:,} states"

    def _step(self, trail: Trail, act: Act, left: int) -> list[Trail]:
        try:
            world = act(trail.world)
            return [Trail(world, left, trail, act)] if self._admit(world, left) else []
        except BeyondRulesError:
            self.mixed += 1
            return []

    def _admit(self, world: World, left: int) -> bool:
        """Return whether a state must be expanded; check that a new one heals."""
        guards, known = self._guards, self._seen.get(world)
        if known is None:
            self.states += 1
            known = self._seen[world] = []
            self._seen.update((mirror(world), known) for mirror in self._mirrors)
            self._check_healing(world)
        elif any(((each | guards) - left) & guards == guards for each in known):
            return False
        known.append(left)
        return True

    def _check_healing(self, world: World) -> None:
        try:
            self._calm.check_healing(world)
        except BeyondRulesError:
            self.mixed += 1
