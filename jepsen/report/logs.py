"""Reads members' logs: their ends for the report, and the internal errors in them."""

from pathlib import Path
from typing import Final

from jepsen.checkers.finding import Finding

TAIL_BYTES: Final = 24_000
LINE_MAX: Final = 600
INTERNAL_ERROR: Final = "internal error: a request failed"
"""How a member's log line about such an error begins."""


def tails(directory: Path) -> dict[str, str]:
    """Return the end of every log in a directory, by file name without suffix."""
    if not directory.is_dir():
        return {}
    return {path.stem: tail(path) for path in sorted(directory.glob("*.log"))}


def internal_errors(directory: Path) -> list[Finding]:
    """Return a finding for each member in whose log a request has failed by a bug."""
    found: list[Finding] = []
    for path in sorted(directory.glob("*.log")):
        with path.open(encoding="utf-8", errors="replace") as lines:
            if first := next((line for line in lines if INTERNAL_ERROR in line), None):
                found.append(Finding.under_fault(path.stem, first.strip()[:LINE_MAX], 0))
    return found


def tail(path: Path) -> str:
    """Return the last lines of a file; long lines are truncated."""
    size = path.stat().st_size
    with path.open("rb") as file:
        file.seek(max(0, size - TAIL_BYTES))
        data = file.read()
    lines = data.decode("utf-8", "replace").splitlines()
    if size > TAIL_BYTES:
        lines = [f"… {size - TAIL_BYTES:,} bytes before", *lines[1:]]
    return "\n".join(line if len(line) <= LINE_MAX else f"{line[:LINE_MAX]}…" for line in lines)
