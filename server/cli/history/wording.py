"""Times, values and entries as the commands print them. All text from the data is escaped here."""

from __future__ import annotations

import json
from datetime import UTC, datetime
from typing import Final

from net.store.escaping import escaped
from server.cli.times import time_text
from server.history.changes import Past
from server.history.fields import Absent, Difference
from server.history.marks import Period
from server.history.names import Layout, bytes_of
from server.history.reports import Entry
from server.objects.hiding import HIDDEN
from server.objects.nodes import Node

VALUE_CHARS_MAX: Final = 160
_CONTEXT_CHARS: Final = 30


def safe(text: str) -> str:
    """Return a name or a sentence as one line that any terminal shows."""
    return escaped(bytes_of(escaped(text)))


def period_text(period: Period) -> str:
    """Return a time, or as much as is known of it."""
    after_ms, by_ms = period
    if by_ms is None:
        return "time unknown" if after_ms is None else f"after {time_text(after_ms)}"
    if after_ms is None:
        return f"before {time_text(by_ms + 999)}"
    if period.is_exact:
        return time_text(by_ms)
    return f"between {time_text(after_ms)} and {time_text(by_ms + 999)}"


def absence(what: str, past: Past, after: int) -> str:
    """Return that nothing was found after a revision, without denying what a gap may hide."""
    if gaps := past.gaps(after, past.last):
        ranges = ", ".join(f"{gap.after + 1} to {gap.last}" for gap in gaps)
        return f"no {what} is known here, but one may lie in the revisions {ranges}"
    return f"there is no {what} after revision {after}"


def entry_text(entry: Entry, layout: Layout) -> str:
    """Return a line for an entry, and one for each of its fields."""
    writer = "" if entry.writer is None else f"  by {entry.writer}"
    head = (
        f"{entry.revision}  {period_text(entry.period)}  {entry.action.value}  "
        f"{layout.label_of(entry.key)}{writer}"
    )
    return "\n".join(map(safe, [head, *(f"    {_line(each)}" for each in entry.differences)]))


def entry_document(entry: Entry, layout: Layout) -> dict[str, object]:
    """Return an entry for JSON. A field lacks `old` or `new` if that version lacks the field."""
    name = layout.name_of(entry.key)
    return {
        "revision": entry.revision,
        "after": _rfc_3339(entry.period.after_ms),
        "by": _rfc_3339(entry.period.by_ms),
        "action": entry.action.value,
        "key": entry.key.decode("utf-8", "backslashreplace"),
        "object": None if name is None else bytes_of(str(name)).decode("utf-8", "backslashreplace"),
        "writer": entry.writer,
        "fields": [
            {name: value for name, value in each._asdict().items() if value is not Absent.FIELD}
            for each in entry.differences
        ],
    }


def _line(difference: Difference) -> str:
    old, new = _value_text(difference.old), _value_text(difference.new)
    same = next(
        (at for at, pair in enumerate(zip(old, new, strict=False)) if len(set(pair)) > 1),
        min(len(old), len(new)),
    )
    # Of long values, the part in which they begin to differ.
    start = max(same - _CONTEXT_CHARS, 0) if max(len(old), len(new)) > VALUE_CHARS_MAX else 0
    return f"{difference.path or 'value'}: {_cut(old, start)} -> {_cut(new, start)}"


def _value_text(node: Node | Absent) -> str:
    if isinstance(node, Absent):
        return node.value
    return HIDDEN if node == HIDDEN else json.dumps(node, ensure_ascii=False)


def _cut(text: str, start: int) -> str:
    end = start + VALUE_CHARS_MAX
    return f"{'...' if start else ''}{text[start:end]}{'...' if len(text) > end else ''}"


def _rfc_3339(time_ms: int | None) -> str | None:
    if time_ms is None:
        return None
    moment = datetime.fromtimestamp(time_ms / 1000, UTC)
    return moment.isoformat(timespec="milliseconds").replace("+00:00", "Z")
