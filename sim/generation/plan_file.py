"""Plan files: one line of JSON for the run, and one for each item.

Reading returns exactly what was written, or raises ValueError with the number of the invalid line.
A plan file is all that is needed to repeat a run, even after the generator has changed.

    {"plan": 1, "seed": 103, "options": {"members": 3, ...}}
    [1200, "client", 3, "register.put", {"key": "r/1", "n": 17, "member": 2}]
    [1450, "fault", 0, "isolate_leader", {"ms": 900}]
"""

import json
from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import Final, cast

from attrs import asdict, fields_dict

from sim.histories.history_file import operation_of
from sim.histories.ops import Json
from sim.plans.fault_kinds import wrong
from sim.plans.plan import EXTRAS, FUZZERS, RAFT_ENGINES, Item, Options, Plan
from sim.workloads import own
from sim.workloads.catalogue import CLIENT_INTENTS, WATCHER_INTENTS, named

_FORMAT: Final = 1
_HEAD: Final = '{"plan":1,"seed":0,"options":{}}'
_ENGINES: Final = ("local", "perfect", *RAFT_ENGINES)
_SHAPE: Final = (int, str, int, str, dict)
"""The types of an item's fields, in order."""


def write_plan(path: Path, plan: Plan) -> None:
    """Write a plan. An existing file is replaced."""
    path.write_text("".join(f"{line}\n" for line in lines_of(plan)), encoding="utf-8")


def read_plan(path: Path) -> Plan:
    """Read a plan. Raises ValueError with the file's name and the line's number."""
    with path.open(encoding="utf-8") as file:
        return plan_of(file, name=str(path))


def misplaced_item(path: Path, last_items_ms: int) -> str:
    """Name the first line of a valid plan file that cannot run at its time; "" if there is none.

    Clients go on for `last_items_ms` after the faults. Drawn and shrunk plans can have such lines,
    so reading accepts them.
    """
    plan, lines = read_plan(path), path.read_text(encoding="utf-8").split("\n")
    numbers = [number for number, line in enumerate(lines, 1) if line.strip()]
    for number, item in zip(numbers[1:], plan.items, strict=True):
        end_ms = plan.options.duration_ms + (0 if item.who == "fault" else last_items_ms)
        if item.time_ms >= end_ms:
            return (
                f"{path}:{number}: {item.do} at {item.time_ms} ms is after the end: "
                f"choose a time below {end_ms}, or raise the option duration_ms"
            )
    return ""


def lines_of(plan: Plan) -> Iterable[str]:
    """Yield the lines of a plan file, without line ends."""
    head = {"plan": _FORMAT, "seed": plan.seed, "options": asdict(plan.options)}
    yield json.dumps(head, separators=(",", ":"))
    for item in plan.items:
        yield json.dumps(list(item), separators=(",", ":"))


def plan_of(lines: Iterable[str], *, name: str = "plan") -> Plan:
    """Parse the lines of a plan file. Raises ValueError with the line's number."""
    head: tuple[int, Options] | None = None
    items: list[Item] = []
    for number, line in enumerate(lines, 1):
        if not line.strip():
            continue
        try:
            value: object = json.loads(line)
            if head is None:
                head = _head(value)
            else:
                items.append(_item(value))
                if items[-1].do == own.INTENT.name and not own.is_file(head[1].workload):
                    raise ValueError(f"{own.INTENT.name} needs a Python file as option workload")
        except (ValueError, KeyError) as error:
            raise ValueError(f"{name}:{number}: {error}") from error
    if head is None:
        raise ValueError(f"{name}:1: the file is empty")
    return Plan(head[0], head[1], tuple(items))


def options_of(values: Mapping[str, object], start: Options) -> Options:
    """Return `start` with some options changed. Raises ValueError for an invalid name or value."""
    now: dict[str, object] = asdict(start)
    for name, value in values.items():
        if name not in now:
            raise ValueError(f"unknown option {name!r}; known: {', '.join(now)}")
        old = now[name]
        given = tuple(cast(list[object], value)) if isinstance(value, list | tuple) else value
        if isinstance(old, float) and isinstance(given, int) and not isinstance(given, bool):
            given = float(given)
        if type(given) is not type(old):
            raise ValueError(f"{name}: {value!r} is not of type {type(old).__name__}")
        now[name] = given
    made = Options(**now)  # type: ignore[arg-type]  # each value has its field's type: just checked
    named(made.workload)
    if not 1 <= made.members <= 7:
        raise ValueError(f"members: {made.members} is not between 1 and 7")
    if odd := [name for name in made.extras if name not in EXTRAS]:
        raise ValueError(f"extras: {odd[0]!r} is not one of {', '.join(EXTRAS)}")
    if odd := [name for name in made.fuzzers if name not in FUZZERS]:
        raise ValueError(f"fuzzers: {odd[0]!r} is not one of {', '.join(FUZZERS)}")
    if made.slices < 0:
        raise ValueError(f"slices: {made.slices} is negative")
    return made


def _head(value: object) -> tuple[int, Options]:
    head = cast(dict[str, object], value) if isinstance(value, dict) else {}
    seed, options = head.get("seed"), head.get("options")
    if head.get("plan") != _FORMAT or type(seed) is not int or not isinstance(options, dict):
        raise ValueError(f"the first line must have plan, seed and options, as in {_HEAD}")
    made = options_of(cast(dict[str, object], options), Options())
    if made.engine not in _ENGINES:
        raise ValueError(f"unknown engine {made.engine!r}; known: {', '.join(_ENGINES)}")
    return seed, made


def _item(value: object) -> Item:
    parts = cast(list[object], value) if isinstance(value, list) else []
    if len(parts) != len(_SHAPE):
        raise ValueError(f"an item has {len(_SHAPE)} fields: {value!r:.200}")
    for part, kind in zip(parts, _SHAPE, strict=True):
        if type(part) is not kind:
            raise ValueError(f"invalid item: {part!r:.80} is not of type {kind.__name__}")
    item = Item(*cast(tuple[int, str, int, str, dict[str, Json]], parts))
    if item.time_ms < 0:
        raise ValueError(f"the time {item.time_ms} is negative")
    match item.who:
        case "fault":
            if complaint := wrong(item.do, item.args):
                raise ValueError(complaint)
        case "client" | "watcher":
            table = CLIENT_INTENTS if item.who == "client" else WATCHER_INTENTS
            intent = table.get(item.do)
            if intent is None:
                known = ", ".join(sorted(table))
                raise ValueError(f"unknown operation of a {item.who}: {item.do!r}; known: {known}")
            if missing := sorted(set(intent.arguments) - set(item.args)):
                raise ValueError(f"{item.do}: missing arguments: {', '.join(missing)}")
            _check_arguments(item)
        case _:
            raise ValueError(f"{item.who!r} is not client, watcher or fault")
    return item


def _check_arguments(item: Item) -> None:
    if type(item.args.get("member", 0)) is not int:
        raise ValueError(f"{item.do}: member must be a number")
    if item.do == "script.ask":
        operation_of(item.args.get("op"))
    if item.do == "script.watch" and "key" not in item.args:
        raise ValueError(f"{item.do}: missing arguments: key")


OPTION_NAMES: Final = tuple(fields_dict(Options))
"""The names of all options, in order."""
