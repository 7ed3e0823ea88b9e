"""The definition of a planted bug, and functions to write directed plans.

A bug replaces a function of the product, in either tier, and restores it at the end of its context.
It names the check that must find it; verdicts of other checks do not count.
"""

from collections.abc import Callable, Generator, Mapping
from contextlib import AbstractContextManager, contextmanager
from typing import Final

from attrs import field, frozen

from sim.generation.generate import make_plan
from sim.histories.ops import Json, Op, to_json
from sim.plans.plan import Item, Options, Plan

Planter = Callable[[], Generator[None]]
Plant = Callable[[], AbstractContextManager[None]]


@frozen
class Bug:
    """A planted bug of the catalogue."""

    name: str
    row: int
    """Kept for programs that read it: a number in the first list of bugs, 0 for later ones."""
    words: str
    check: str
    """The check that must find the bug."""
    plant: Plant
    budget: int
    """Number of seeds that it usually takes to find the bug. Three times as many are allowed. 0:
    random plans hardly ever find it, so only the directed plan is run."""
    options: Mapping[str, Json] = field(factory=dict[str, Json])
    """Options that make it likely to be found."""
    directed: Callable[[], Plan] | None = None
    """A plan that is known to show the bug."""
    tier: int = 1
    off: tuple[str, ...] = ()
    klass: str = ""
    """The class of verdict that the bug must cause; "": any class of the check."""


class Catalogue:
    """Bugs by name, in order. Each module of this package fills one."""

    def __init__(self) -> None:
        self.bugs: dict[str, Bug] = {}

    def bug(
        self,
        check: str,
        *,
        row: int = 0,
        budget: int = 3,
        tier: int = 1,
        off: tuple[str, ...] = (),
        klass: str = "",
        directed: Callable[[], Plan] | None = None,
        **options: Json,
    ) -> Callable[[Planter], Planter]:
        """Add a bug. The decorated generator plants it, yields, and removes it.

        Its name and docstring become those of the bug. Unless it names an engine or a scenario, its
        plans have three members on Raft.
        """
        if not {"engine", "scenario"} & options.keys():
            options = {"engine": "raft", "members": 3, "spares": 0, **options}

        def enter(plant: Planter) -> Planter:
            name = getattr(plant, "__name__", "")
            words = (plant.__doc__ or "").strip()
            assert name not in self.bugs, f"duplicate planted bug {name}"
            self.bugs[name] = Bug(
                name, row, words, check, contextmanager(plant), budget, options, directed, tier,
                off, klass,
            )  # fmt: skip
            return plant

        return enter


LEADER_MS: Final = 2_500
"""The cluster has a leader by then. The times of a script are counted from here."""


def script(
    *items: Item, end_ms: int = 3_000, seed: int = 1, **options: object
) -> Callable[[], Plan]:
    """Return a function that creates a plan with exactly these items."""
    shape = {
        "members": 3,
        "engine": "raft",
        "workload": "register",
        "clients": 4,
        "watchers": 4,
        "duration_ms": end_ms + LEADER_MS,
        "snapshot_entries": 0,
        **options,
    }

    def make() -> Plan:
        later = (item._replace(time_ms=item.time_ms + LEADER_MS) for item in items)
        ordered = tuple(sorted(later, key=lambda item: item.time_ms))
        return Plan(seed, Options(**shape), ordered)  # type: ignore[arg-type]  # names of Options

    return make


def drawn(scenario: str, seed: int, *, tier: int = 1, **options: Json) -> Callable[[], Plan]:
    """Return a function that creates the plan that a seed draws for a scenario."""
    return lambda: make_plan(seed, {"scenario": scenario, **options}, tier=tier)


def ask(time_ms: int, op: Op, *, client: int = 0, member: int = 0) -> Item:
    """Return an item with which a client sends an operation to a member."""
    return Item(time_ms, "client", client, "script.ask", {"op": to_json(op), "member": member})


def watch(time_ms: int, key: str, end: str = "", *, member: int = 0, **spec: Json) -> Item:
    """Return an item with which a watcher opens a watch, and reads to the end of the run."""
    args: dict[str, Json] = {"key": key, "end": end, "member": member, **spec}
    number = spec.pop("watcher", 0)
    args.pop("watcher", None)
    assert isinstance(number, int), "watcher must be a number"
    return Item(time_ms, "watcher", number, "script.watch", args)


def fault(time_ms: int, name: str, **args: Json) -> Item:
    """Return a fault item."""
    return Item(time_ms, "fault", 0, name, args)


def clog(time_ms: int, source: int, target: int, ms: int) -> Item:
    """Return a fault that holds back what one member sends to another."""
    return fault(time_ms, "clog", **{"from": source, "to": target, "ms": ms})


def unaware_leader(time_ms: int) -> tuple[Item, ...]:
    """Let member 1 take over from member 0, which leads on for two election timeouts."""
    return (
        fault(time_ms - 600, "transfer", member=0),
        *(clog(time_ms, other, 0, 2_800) for other in (1, 2)),
        fault(time_ms + 1, "transfer", member=1),
    )
