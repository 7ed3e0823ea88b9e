"""Which data directory counts: no sound one is given up, one history is kept, the cluster heals.

It plays schedules of `trine sim search` at random, each to the end of its scenario's bound.
"""

from contextlib import suppress

from sim.fuzzers.fuzzer import Actions, Fuzzer, Setting
from sim.search.calm import Calm
from sim.search.checks import BeyondRulesError, BrokenError
from sim.search.moves import Kind, Moves
from sim.search.scenarios import SCENARIOS
from sim.search.wording import step_words


class SchedulesFuzzer(Fuzzer):
    """One scenario. Each step is a whole schedule from its start."""

    STEPS = 6

    def __init__(self, setting: Setting) -> None:
        super().__init__(setting)
        name = self.pick(*(name for name, each in SCENARIOS.items() if each.members <= 3))
        self.note("scenario", name)
        search = SCENARIOS[name].search()
        self._bound, self._start, self._calm = search.bound, search.start, Calm(search.cluster)
        self._moves = Moves(search.cluster, self._calm).of

    def actions(self) -> Actions:
        return {self._play: 1}

    def finish(self) -> None:
        """Each schedule has ended in calm."""

    def _play(self) -> None:
        self.note("from the start")
        world, left = self._start, dict(self._bound.budgets)
        try:
            with suppress(BeyondRulesError):
                for _ in range(self._bound.steps):
                    acts = {kind: list(self._moves[kind](world)) for kind in left if left[kind]}
                    if not (kinds := [kind for kind in acts if acts[kind]]):
                        break
                    kind = self.pick(*kinds)
                    left[kind] -= 1
                    act = self.pick(*acts[kind])
                    self.note("calm" if kind is Kind.CALM else step_words(act, world))
                    world = act(world)
                self._calm.check_healing(world)
        except BrokenError as error:
            raise AssertionError(str(error)) from error
