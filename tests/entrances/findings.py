"""What the fuzzer can find, and how a finding is named by its cause."""

import json
import re
from enum import Enum

_FRAME = re.compile(r'File ".*?/((?:core|net|server)/[\w/]+)\.py", line \d+, in (\S+)')
_RAISED = re.compile(r"^[ |]*([\w.]+(?:Error|Exception|Failed|Iteration)\b|struct\.error)", re.M)
_FRAMES = 2


class Verdict(Enum):
    """A promise that was broken."""

    ENDED = "a member ended"
    INTERNAL_ERROR = "an internal error was counted"
    SLOW_WRITE = "a write waited too long"
    LOST_WRITE = "an acknowledged write was lost"
    DIFFERENT = "members have different data"
    MEMORY = "memory ran away"
    NOT_STOPPED = "a member did not stop on SIGTERM"
    CHORE_FAILED = "an operator's task failed"
    SQL_WROTE = "SQL wrote"
    ENDLESS = "a batch did not end"


class FindingError(Exception):
    """A finding. Those with one verdict and cause are shown together."""

    def __init__(self, verdict: Verdict, cause: str, detail: str = "") -> None:
        super().__init__(f"{verdict.value}: {cause}")
        self.verdict = verdict
        self.cause = cause
        self.detail = detail


def last_trace(log: str) -> str:
    """Return the last stack trace in a log; "" without one."""
    for line in reversed(log.splitlines()):
        if line.startswith("{") and "Traceback" in line and line.endswith("}"):
            return next(str(each) for each in json.loads(line).values() if "Traceback" in str(each))
    _, mark, rest = log.rpartition("Traceback (most recent call last)")
    return mark + rest if mark else ""


def cause_of(log: str) -> str:
    """Return the exception and the last frames of a log's last trace; else its last line."""
    trace = last_trace(log)
    if not trace:
        fatal = [line for line in log.splitlines() if '"level":"fatal"' in line]
        return without_numbers((fatal or log.splitlines() or [""])[-1])
    frames = [f"{module}.{function}" for module, function in _FRAME.findall(trace)]
    raised = _RAISED.findall(trace) or ["exception"]
    return named(raised[-1], frames)


def named(exception: str, frames: list[str]) -> str:
    """Return a cause: the exception and its last frames, the innermost first."""
    return f"{exception} in {' < '.join(reversed(frames[-_FRAMES:]))}"


def without_numbers(text: str) -> str:
    """Return the beginning of a text, without what differs from run to run."""
    return re.sub(r"/tmp/\S+|\b[0-9a-f]*[0-9][0-9a-fTZ:.-]*", "N", text.strip())[:240]
