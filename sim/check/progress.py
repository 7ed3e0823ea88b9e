"""Checks that a cluster works while a fault lasts that it should tolerate.

A fault "progress_due" of the history marks such a time, and names the members that are excused.
Every other member must then answer puts, linearizable reads and lease renewals. A member that does
not catch up fails its reads.
"""

from collections.abc import Iterator
from typing import Final

from sim.check.guarantees import Found
from sim.check.verdict import Side, seconds
from sim.check.wording import side
from sim.histories.history import Call, Fault, History
from sim.histories.ops import Failed, KeepAlive, Put, Range, Unknown

PROMPT_US: Final = 1_000_000
"""An answer within this time is progress."""
STALL_US: Final = 3_000_000
"""So long a member may make none: an election with a split vote fits into it."""
_CALLS_MIN: Final = 4
_KINDS: Final[dict[type, str]] = {
    Put: "put",
    Range: "linearizable read",
    KeepAlive: "lease renewal",
}


def judge_progress(history: History, found: Found) -> None:
    """Report a member that answered no request of a kind promptly for `STALL_US`."""
    for due, end_us in _spans(history):
        failing: dict[tuple[int, type], list[Call]] = {}
        for call in history.calls:
            is_within = due.time_us <= call.invoked_us <= end_us - PROMPT_US
            if not is_within or call.member in due.members or not _counts(call):
                continue
            calls = failing.setdefault((call.member, type(call.op)), [])
            if _is_prompt(call):
                calls.clear()
                continue
            calls.append(call)
            if len(calls) >= _CALLS_MIN and call.invoked_us - calls[0].invoked_us >= STALL_US:
                _report(due, calls, found)


def _spans(history: History) -> Iterator[tuple[Fault, int]]:
    """Yield each time in which progress is due: its beginning, and its end in µs."""
    faults = [fault for fault in history.faults if fault.what == "progress_due"]
    for place, fault in enumerate(faults):
        if fault.on:
            ends_us = (each.time_us for each in faults[place:] if not each.on)
            yield fault, next(ends_us, history.ended_us)


def _counts(call: Call) -> bool:
    op = call.op
    return type(op) in _KINDS and not (isinstance(op, Range) and op.serializable)


def _is_prompt(call: Call) -> bool:
    is_answer = not isinstance(call.result, Unknown | Failed)
    return is_answer and call.returned_us - call.invoked_us <= PROMPT_US


def _report(due: Fault, calls: list[Call], found: Found) -> None:
    first, last = calls[0], calls[-1]
    excused = ", ".join(f"member {number}" for number in due.members) or "no member"
    lasting = Side(f"the cluster from {seconds(due.time_us)} s", f"a fault stops {excused}")
    why = (
        f"member {first.member} answered no {_KINDS[type(first.op)]} within "
        f"{seconds(PROMPT_US)} s, of {len(calls)} until {seconds(last.invoked_us)} s"
    )
    found.add("liveness/stalled", why, (lasting, side(first), side(last)), last.invoked_us)
