"""Runs a fuzzer by its name. The result depends on the arguments alone."""

from collections.abc import Collection, Sequence
from contextlib import ExitStack
from functools import cache
from importlib import import_module
from pathlib import Path
from random import Random
from typing import Final

from attrs import field, frozen

from net.native.twins import chosen, is_native
from sim.audit.raised import Place, places_of, raised_by, words_of
from sim.fuzzers.fuzzer import LAST, Fuzzer, Setting, Step
from sim.fuzzers.wording import shown, without_addresses
from sim.runs.slices import sliced
from sim.runs.small_limits import as_long_packs, lowered_limits, small_limits
from sim.workloads.swarm import Swarm

_LINE_MAX: Final = 400
_FRAMEWORK: Final = ("sim.audit.raised", "sim.fuzzers.catalogue", "sim.fuzzers.fuzzer")


@frozen
class Fuzzed:
    """The result of one run."""

    guarantee: str
    broken: str
    """The rule that broke in the last step; "" if none did."""
    steps: Sequence[tuple[object, ...]]
    name: str = field(default="", kw_only=True)
    seed: int = field(default=0, kw_only=True)
    only: tuple[int, ...] | None = field(default=None, kw_only=True)
    """The numbers of the steps that it was to take; None for all."""
    places: Sequence[Place] = field(default=(), kw_only=True)
    """The calls that led to the broken rule, the outermost first."""
    limits: Sequence[str] = field(default=(), kw_only=True)
    """How the run differed from the shipped product."""
    odds: Sequence[tuple[str, float]] = field(default=(), kw_only=True)
    """The flags that did not have their usual odds."""

    @property
    def taken(self) -> tuple[int, ...]:
        """The numbers of the steps that it began, without the one that ends every run."""
        heads = (each[0] for each in self.steps if each)
        return tuple(each.number for each in heads if type(each) is Step and each.number != LAST)

    def lines(self, last: int = 0) -> list[str]:
        """Return the trace, or its last lines. What a step did is indented below its name."""
        return [_line(each) for each in self.steps[-last:]]


def fuzz(name: str, seed: int, only: Collection[int] | None = None) -> Fuzzed:
    """Run the fuzzer with a name of `sim.plans.plan.FUZZERS`; with `only`, just these steps."""
    # Imported when needed: some take SQLite and the shell.
    module = import_module(module_of(name))
    kind: type[Fuzzer] = getattr(module, f"{name.title()}Fuzzer")
    chance = Random(f"{seed}/fuzzer/{name}")
    swarm = Swarm(chance.getrandbits(62))
    setting = Setting(chance, [], ExitStack(), None if only is None else frozenset(only), swarm)
    # Half of the runs take the Python twins of the native functions.
    native, slices = chance.random() < 0.5 and is_native(), chance.choice((0, 2, 3, 8))
    is_long = seed % 3 == 2
    limits = lowered_limits(seed, slices, has_long_packs=is_long)
    with (
        chosen(native=native), small_limits(seed), sliced(slices), as_long_packs(is_long),
        setting.cleanup,
    ):  # fmt: skip
        error = raised_by(lambda: kind(setting).run())
    places = [] if error is None else places_of(error)
    return Fuzzed(
        (module.__doc__ or "").partition("\n")[0],
        "" if error is None else without_addresses(words_of(error)),
        setting.steps,
        name=name,
        seed=seed,
        only=None if only is None else tuple(sorted(only)),
        places=[each for each in places if each.module not in _FRAMEWORK],
        limits=[*limits, "the native module" if native else "Python twins"],
        odds=sorted(swarm.unusual.items()),
    )


@cache
def module_of(name: str) -> str:
    """Return the path of a fuzzer's module: it has the fuzzer's name, in one of the subpackages."""
    (file,) = Path(__file__).parent.glob(f"*/{name}.py")
    return f"sim.fuzzers.{file.parent.name}.{name}"


def _line(parts: tuple[object, ...]) -> str:
    if parts and type(step := parts[0]) is Step:
        name = step.name.strip("_").replace("_", " ")
        return name if step.number == LAST else f"step {step.number}: {name}"
    words = " ".join(each if isinstance(each, str) else shown(each) for each in parts if each != "")
    return f"  {words}"[:_LINE_MAX]
