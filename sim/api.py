"""The declared interface to the simulator: one run from a seed or a saved plan, and its verdict.

A run replaces parts of the product in this process while it lasts, so only one thread may simulate
at a time. docs/API.md has an example.
"""

from os import PathLike
from pathlib import Path

from attrs import field, frozen

from sim.batches.task import Found
from sim.batches.trial import attempt, batch_plan
from sim.generation.plan_file import read_plan, write_plan
from sim.histories.ops import Json
from sim.plans.plan import RAFT_ENGINES, Plan
from sim.planted import BUGS

__all__ = ["Simulation", "replay", "simulate"]

_ENGINES = ("local", "perfect", *RAFT_ENGINES)


@frozen
class Simulation:
    """The result of one run."""

    findings: tuple[Found, ...]
    """The broken guarantees, each with its `klass`, its `words`, and `why`."""
    digest: str
    """A hash of all that happened: in one build, equal for equal runs."""
    operations: int
    """How many requests the clients sent."""
    _plan: Plan = field(repr=False, alias="plan")

    @property
    def passed(self) -> bool:
        """Whether all guarantees were kept."""
        return not self.findings

    def save(self, path: str | PathLike[str]) -> None:
        """Write the run's plan, for `replay` and for `trine sim replay`. Raises OSError."""
        write_plan(Path(path), self._plan)


def simulate(
    seed: int,
    *,
    tier: int = 1,
    members: int | None = None,
    workload: str | None = None,
    engine: str | None = None,
    bug: str | None = None,
) -> Simulation:
    """Run and check one seed, as `trine sim replay` does; the seed draws what is left None.

    Raises ValueError for an argument that the simulator does not know.
    """
    if bug is not None and bug not in BUGS:
        raise ValueError(f"unknown planted bug {bug!r}; docs/PLANTED.md lists all")
    if engine is not None and engine not in _ENGINES:
        raise ValueError(f"unknown engine {engine!r}; known: {', '.join(_ENGINES)}")
    if engine == "local":
        if members not in (None, 1):
            raise ValueError("the engine local runs a single member")
        members = 1
    given: dict[str, Json] = {
        "members": members,
        "workload": workload,
        "engine": engine,
        "bug": bug,
    }
    overrides = {name: value for name, value in given.items() if value is not None}
    return _run(batch_plan(seed, overrides, tier=_checked(tier)), tier)


def replay(path: str | PathLike[str], *, tier: int = 1) -> Simulation:
    """Run and check a saved plan, in the tier that it was made for. Raises ValueError, OSError."""
    return _run(read_plan(Path(path)), _checked(tier))


def _checked(tier: int) -> int:
    if tier not in (1, 2):
        raise ValueError(f"tier: {tier!r} is neither 1 nor 2")
    return tier


def _run(plan: Plan, tier: int) -> Simulation:
    trial = attempt(plan, tier=tier)
    assert trial.run is not None, "an attempt keeps its run"
    return Simulation(trial.found, trial.run.digest, len(trial.run.history.calls), plan)
