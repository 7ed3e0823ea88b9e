"""The table of `trine top` as lines of text, for a width and a height.

Rule: pure. No line has a control character, or is wider than it may be.
"""

from collections.abc import Iterator, Sequence
from typing import Final, NamedTuple

from rich.cells import cell_len, set_cell_size

from net.store.escaping import printable
from server.configuration.memory import size_text
from server.doctor.activity import ORDERS, Activity, Limit, Row
from server.doctor.diagnosis import QUOTA_WARNING_PERCENT
from server.doctor.tables import NOTHING, limit_text, resource_text, watchers_caption
from server.doctor.wording import counted, percent, rate_text

NAME: Final = "name"
KEYS: Final = {
    "n": NAME, "s": "size", "k": "keys", "o": "old", "w": "writes", "b": "bytes", "a": "watchers",
    "l": "limit",
}  # fmt: skip
"""The order that each key chooses."""

_WRITER: Final = "writer"
_TITLES: Final = {
    NAME: "RESOURCE", "size": "SIZE", "keys": "KEYS", "old": "OLD", "writes": "WRITES/S",
    "bytes": "BYTES/S", "watchers": "WATCH", "limit": "LIMIT", _WRITER: "WRITER",
}  # fmt: skip
_FIRST_TO_GO: Final = ("watchers", "old", "keys", "bytes", "limit", "size", "writes")
_TEXT_CELLS_MIN: Final = {NAME: 19, _WRITER: 14}
_LIMIT_LINES_MAX: Final = 3
_HELP: Final = "Sort: n name  s size  k keys  o old  w writes  b bytes  a watch  l limit  q quit"


class Line(NamedTuple):
    """One line, and how a terminal marks it."""

    text: str
    is_title: bool = False
    is_warning: bool = False


def sorted_rows(activity: Activity, order: str) -> list[Row]:
    """Return the rows by name, or the largest first; equal ones by size."""
    if order == NAME:
        return sorted(activity.rows, key=resource_text)
    return sorted(activity.rows, key=lambda row: (-ORDERS[order](row), -row.size_bytes))


def report(activity: Activity, order: str, width: int | None) -> list[Line]:
    """Return all that is known; without a width nothing is cut."""
    head = [*_head(activity), *_limits(activity), Line("")]
    table = _table(activity, sorted_rows(activity, order), order, width)
    return _cut([*head, *table, *_more(activity, len(activity.rows))], width)


def screen(activity: Activity, order: str, width: int, height: int, trouble: str) -> list[Line]:
    """Return exactly one screen. `trouble` says why the figures are out of date, if they are."""
    head = [Line(trouble, is_warning=True)] * bool(trouble)
    head += [*_head(activity), *list(_limits(activity))[:_LIMIT_LINES_MAX], Line("")]
    head = head[: max(bool(trouble), height - 5)]
    room = max(1, height - len(head) - 2)
    rows = sorted_rows(activity, order)[: room - (activity.resources > room > 1)]
    lines = [*head, *_table(activity, rows, order, width), *_more(activity, len(rows))]
    lines = (lines + [Line("")] * height)[: max(0, height - 1)]
    return _cut([*lines, Line(_HELP)], width)


def _head(activity: Activity) -> Iterator[Line]:
    total, share = activity.total, percent(activity.used_bytes, activity.quota_bytes)
    yield Line(
        f"{activity.member} at revision {activity.revision:,}: {counted(total.keys, 'key')}, "
        f"{size_text(activity.used_bytes)} of {size_text(activity.quota_bytes)} ({share} %)",
        is_warning=share >= QUOTA_WARNING_PERCENT,
    )
    yield Line(
        f"{rate_text(activity.per_s(total.writes))} writes/s and "
        f"{size_text(round(activity.per_s(total.written_bytes)))}/s in the last "
        f"{activity.window_ms / 1000:.0f} s; {watchers_caption(activity)}"
    )
    if not activity.is_complete:
        yield Line("The member is still counting its keys: sizes may be too low.", is_warning=True)


def _limits(activity: Activity) -> Iterator[Line]:
    """Yield the limits that are nearly reached, and those that no row shows."""
    shown = {row.prefix for row in activity.rows}
    for limit in activity.limits:
        if _is_near(limit) or (limit.prefix not in shown and limit.used_bytes):
            refused = f", {limit.refused:,} refused" if limit.refused else ""
            yield Line(
                f"Limit of {limit.prefix}: {percent(limit.used_bytes, limit.limit_bytes)} % of "
                f"{size_text(limit.limit_bytes)}{refused}",
                is_warning=_is_near(limit),
            )


def _is_near(limit: Limit) -> bool:
    return percent(limit.used_bytes, limit.limit_bytes) >= QUOTA_WARNING_PERCENT


def _more(activity: Activity, shown: int) -> list[Line]:
    more = activity.resources - shown
    return [Line(f"and {more:,} more")] if more > 0 else []


def _table(activity: Activity, rows: Sequence[Row], order: str, width: int | None) -> list[Line]:
    titles = {name: title + "*" * (name == order) for name, title in _TITLES.items()}
    if not activity.limits:
        del titles["limit"]
    cells = [titles, *(_cells(activity, row) for row in rows)]
    wanted = {name: max(cell_len(each[name]) for each in cells) for name in titles}
    widths, gap = (wanted, 2) if width is None else _fitted(wanted, order, width)
    head, *texts = (
        (" " * gap).join(_aligned(name, each[name], size) for name, size in widths.items())
        for each in cells
    )
    near = (_is_near(Limit(row.prefix, row.live_bytes, row.limit_bytes)) for row in rows)
    body = (Line(text, is_warning=is_near) for text, is_near in zip(texts, near, strict=True))
    return [Line(head, is_title=True), *body]


def _cells(activity: Activity, row: Row) -> dict[str, str]:
    return {
        NAME: printable(resource_text(row)),
        "size": _short(row.size_bytes, 1024, "BKMGT"),
        "keys": _count(row.keys),
        "old": _count(row.old_versions),
        "writes": rate_text(activity.per_s(row.writes)),
        "bytes": _short(activity.per_s(row.written_bytes), 1024, "BKMGT") if row.writes else "0",
        "watchers": _count(row.watchers),
        "limit": limit_text(row).replace(" ", ""),
        _WRITER: printable(", ".join(row.writers)) or NOTHING,
    }


def _count(number: int) -> str:
    return str(number) if number < 100_000 else _short(number, 1000, " kMGT")


def _short(number: float, step: int, units: str) -> str:
    """Return a number in at most four characters and a unit, as `du -h` does."""
    while number >= 999.5 and len(units) > 1:
        number, units = number / step, units[1:]
    return f"{number:.{int(number < 99.95 and units[0] != 'B')}f}{units[0]}"


def _fitted(wanted: dict[str, int], order: str, width: int) -> tuple[dict[str, int], int]:
    """Return the columns that fit, and the gap between them. Names are cut before a column goes."""
    if sum(wanted.values()) + 2 * (len(wanted) - 1) <= width:
        return wanted, 2
    widths = {name: min(size, _TEXT_CELLS_MIN.get(name, size)) for name, size in wanted.items()}

    def spare() -> int:
        return width - sum(widths.values()) - (len(widths) - 1)

    for name in _FIRST_TO_GO:
        if spare() < 0 and name != order:
            widths.pop(name, None)
    while spare() > 0 and (cut := [name for name in widths if widths[name] < wanted[name]]):
        widths[min(cut, key=lambda name: widths[name] / _TEXT_CELLS_MIN[name])] += 1
    return widths, 1


def _aligned(column: str, text: str, cells: int) -> str:
    if column not in _TEXT_CELLS_MIN:
        return text.rjust(cells)
    if cell_len(text) > cells:
        return set_cell_size(text, cells - 1) + "~"
    return set_cell_size(text, cells)


def _cut(lines: Sequence[Line], width: int | None) -> list[Line]:
    texts = (printable(line.text) for line in lines)
    return [
        line._replace(text=(text if width is None else set_cell_size(text, width)).rstrip())
        for line, text in zip(lines, texts, strict=True)
    ]
