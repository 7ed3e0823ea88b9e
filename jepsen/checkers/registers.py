"""Linearizability of Jepsen's register histories: read, write and cas, without revisions.

The order of the lines is the order of time. A register begins as nil. Values are compared as EDN
text. The search is exponential in the number of concurrent calls; at its limit it is undecided.
"""

import re
from collections.abc import Iterable, Mapping, Sequence
from typing import Final, NamedTuple

from jepsen.export.edn_syntax import Edn, read_foreign, written

STEPS_MAX: Final = 2_000_000
_NEMESIS: Final = re.compile(r":process[\s,]+:nemesis\b")


class RegisterCall(NamedTuple):
    """A call that took effect, or may have."""

    key: str
    needs: str | None
    """The value that it found; None for a write."""
    leaves: str
    invoked_line: int
    returned_line: int = 0
    """0 if the outcome is unknown."""


def registers_of(lines: Iterable[str]) -> list[list[RegisterCall]]:
    """Return the calls of each register. Raises ValueError with the number of an invalid line."""
    calls: list[RegisterCall] = []
    waiting: dict[str, RegisterCall] = {}
    for number, text in enumerate(lines, 1):
        try:
            if not _NEMESIS.search(text) and (line := read_foreign(text)) is not None:
                calls += _take(line, number, waiting)
        except ValueError as error:
            raise ValueError(f"line {number}: {error}") from error
    if not any(call.returned_line for call in calls):
        raise ValueError("no operation has the type :ok, so there is nothing to check")
    by_key: dict[str, list[RegisterCall]] = {}
    for call in (*calls, *waiting.values()):
        if call.returned_line or call.needs != call.leaves:
            by_key.setdefault(call.key, []).append(call)
    return list(by_key.values())


def judge_register(calls: Sequence[RegisterCall], steps_max: int = STEPS_MAX) -> str:
    """Return the verdict on one register; "" if it is linearizable."""
    events = {call.invoked_line: call for call in calls}
    events |= {call.returned_line: call for call in calls if call.returned_line}
    waiting: set[RegisterCall] = set()
    # A state is a value, and the waiting calls that have taken effect.
    states = {("nil", frozenset[RegisterCall]())}
    for line, call in sorted(events.items()):
        if line == call.invoked_line:
            waiting.add(call)
            continue
        due, steps = list(states), 0
        while due:
            value, done = due.pop()
            if call in done:
                continue
            if (steps := steps + len(waiting)) > steps_max:
                return f"OPEN linear/undecided at line {line}: too many calls are concurrent"
            new = {(c.leaves, done | {c}) for c in waiting - done if c.needs in (None, value)}
            due += new - states
            states |= new
        if not any(call in done for _, done in states):
            values = " or ".join(sorted({value for value, _ in states}))
            return f"FAIL linear at line {line}: found {call.needs}, but the register held {values}"
        states = {(value, done - {call}) for value, done in states if call in done}
        waiting.remove(call)
    return ""


def _take(line: Edn, number: int, waiting: dict[str, RegisterCall]) -> list[RegisterCall]:
    """Open or complete the call of a process. Returns it if it is complete and did not fail."""
    if not isinstance(line, Mapping) or "process" not in line:
        raise ValueError("a line must be one map with :type, :process, :f and :value")
    kind, process = line.get("type"), written(line["process"])
    if kind not in ("invoke", "ok", "fail", "info"):
        raise ValueError(f"unknown :type {written(kind)}; known: :invoke, :ok, :fail, :info")
    if (process in waiting) == (kind == "invoke"):
        raise ValueError(f"process {process} has {'an' if kind == 'invoke' else 'no'} open call")
    if kind == "invoke":
        waiting[process] = _call(line, number)
        return []
    asked = waiting.pop(process)
    if kind == "ok":
        return [_call(line, asked.invoked_line)._replace(returned_line=number)]
    return [asked] if kind == "info" else []


def _call(line: Mapping[Edn, Edn], number: int) -> RegisterCall:
    name, value, key = line.get("f"), line.get("value"), ""
    if name not in ("read", "write", "cas"):
        raise ValueError(f"unknown :f {written(name)}; known: :read, :write, :cas")
    parts = _parts(value)
    if len(parts) == 2 and (name != "cas" or _parts(parts[1])):
        key, value = written(parts[0]), parts[1]
    pair = _parts(value) if name == "cas" else (value, value)
    if len(pair) != 2 or any(map(_parts, pair)):
        shape = "[old new]" if name == "cas" else "value"
        raise ValueError(f":{written(name)[1:]} takes {shape}, or [key {shape}]")
    needs = None if name == "write" else written(pair[0])
    return RegisterCall(key, needs, written(pair[1]), number)


def _parts(value: Edn) -> Sequence[Edn]:
    return value if isinstance(value, Sequence) and not isinstance(value, str) else ()
