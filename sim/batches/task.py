"""The tasks and outcomes of workers, each as one line of JSON.

An invalid line raises ValueError.
"""

import json
from collections.abc import Mapping
from types import UnionType
from typing import cast, get_args, get_origin

from attrs import asdict, field, fields_dict, frozen, has

from sim.histories.ops import Json


@frozen
class Task:
    """One run. `overrides` are fields of `sim.plans.plan.Options`."""

    number: int
    seed: int
    tier: int = 1
    overrides: Mapping[str, Json] = field(factory=dict[str, Json])
    off: tuple[str, ...] = ()
    """Fault groups to leave out."""
    plan_file: str = ""
    """A plan file to run instead of the seed's plan."""
    directed: bool = False
    """Run the directed plan of the planted bug instead of the seed's plan."""
    hash_seed: int = 1
    """The PYTHONHASHSEED of the process that must run it."""
    keep: str = ""
    """The folder for plans and histories of failures; "": do not save them."""
    trace_file: str = ""
    """The file for the trace; "": none."""
    origin: tuple[int, int] | None = None
    """For a guided run: the seeds that draw its options and its items, in place of `seed`."""
    forks: tuple[tuple[int, int], ...] = ()
    """For a guided run: times in ms, each with the seed that draws the faults from then on."""
    hidden_bug: str = ""
    """A planted bug to enable after the plan was drawn."""
    fuzzers: Mapping[str, int] = field(factory=dict[str, int])
    """For the seed's round of fuzzers, in place of a plan: how often each one runs."""
    reseeded: int = 0
    """Added to the seed of a directed plan: the same items then meet other timing."""
    varies_plan: bool = False
    """Whether `plan_file` runs with the task's seed, overrides and fault groups."""

    def line(self) -> str:
        """Return the task as one line."""
        # Workers of older commits refuse the fields that they do not know.
        values = asdict(self, filter=lambda each, value: value not in (each.default, {}))
        return json.dumps(values, separators=(",", ":"))


@frozen
class Found:
    """A verdict as text: the guarantee, how it was broken, and the operations in conflict."""

    check: str
    klass: str
    words: str
    why: str = ""
    lines: tuple[str, ...] = ()
    time_us: int = 0
    limits: str = ""
    """The limits of the product that the run had lowered; in its first verdict only."""


@frozen
class Outcome:
    """The result of a run. `died`: why there is none."""

    number: int
    seed: int
    digest: str = ""
    found: tuple[Found, ...] = ()
    marks: Mapping[str, int] = field(factory=dict[str, int])
    calls: int = 0
    oks: int = 0
    infos: int = 0
    faults: int = 0
    items: int = 0
    simulated_ms: int = 0
    took_ms: int = 0
    tail: tuple[str, ...] = ()
    """The last trace lines before the first error."""
    kept: str = ""
    """The plan file of a failure."""
    died: str = ""
    states: Mapping[str, int] = field(factory=dict[str, int])
    """When a member was first in each state, in ms, while faults could still begin."""
    fuzzers: Mapping[str, int] = field(factory=dict[str, int])
    """Those of its task."""

    @property
    def is_round(self) -> bool:
        """Whether fuzzers ran, and no cluster."""
        return bool(self.fuzzers)

    def line(self) -> str:
        """Return the outcome as one line."""
        return json.dumps(asdict(self), separators=(",", ":"))


def task_of(line: str | bytes) -> Task:
    """Parse the line of a task."""
    values = _object(line, Task)
    values["off"] = tuple(cast(list[str], values.get("off", ())))
    values["origin"] = tuple(cast(list[int], values.get("origin") or ())) or None
    values["forks"] = tuple(map(tuple, cast(list[list[int]], values.get("forks", ()))))
    return Task(**values)  # type: ignore[arg-type]  # our own line, read back


def outcome_of(line: str | bytes) -> Outcome:
    """Parse the line of an outcome."""
    values = _object(line, Outcome)
    found = cast(list[dict[str, object]], values.get("found", ()))
    values["found"] = tuple(_found(each) for each in found)
    values["tail"] = tuple(cast(list[str], values.get("tail", ())))
    return Outcome(**values)  # type: ignore[arg-type]  # our own line, read back


def is_of_type(value: object, kind: object) -> bool:
    """Whether a value of JSON fits a type of this module's fields. Lists stand for tuples."""
    if isinstance(kind, type) and has(kind):
        return _has_fields(value, kind)
    origin, parts = get_origin(kind), get_args(kind)
    if origin is UnionType:
        return any(is_of_type(value, part) for part in parts)
    if origin is tuple:
        items = cast(list[object], value)
        return type(value) is list and all(is_of_type(each, parts[0]) for each in items)
    if origin is Mapping:
        values = cast(dict[str, object], value)
        return type(value) is dict and (
            parts[1] is not int or all(type(each) is int for each in values.values())
        )
    return type(value) is kind


def _found(values: dict[str, object]) -> Found:
    values["lines"] = tuple(cast(list[str], values.get("lines", ())))
    return Found(**values)  # type: ignore[arg-type]  # our own line, read back


def _object(line: str | bytes, kind: type) -> dict[str, object]:
    value: object = json.loads(line)
    if not _has_fields(value, kind):
        raise ValueError(f"not a valid {kind.__name__.lower()}: {line!r:.200}")
    return cast(dict[str, object], value)


def _has_fields(value: object, kind: type) -> bool:
    fields = fields_dict(kind)
    return isinstance(value, dict) and all(
        name in fields and is_of_type(each, fields[name].type)
        for name, each in cast(dict[str, object], value).items()
    )
