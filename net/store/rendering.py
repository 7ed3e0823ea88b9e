"""Formats rows for `trine sql`, in several output modes. Pure functions from rows to lines.

No line has a control character, except the line feeds and tabs of a value. Only JSON has each text
exactly.
"""

import json
from collections.abc import Iterable, Iterator, Sequence
from typing import Literal, TypeAlias, get_args

from net.store.connection import SqlRow, SqlValue
from net.store.errors import StoreError
from net.store.escaping import escaped, escaped_json, escaped_lines

Mode: TypeAlias = Literal["table", "list", "csv", "json", "line", "plain"]
"""`plain` is for the console's own answers: values only."""


def mode_of(name: str) -> Mode:
    """Return the mode of that name. Raises StoreError."""
    for mode in get_args(Mode):
        if mode == name and mode != "plain":
            chosen: Mode = mode
            return chosen
    raise StoreError(f"unknown mode {name}: use table, list, csv, json or line")


def lines(columns: Sequence[str], rows: Iterable[SqlRow], mode: Mode) -> Iterator[str]:
    """Yield the lines for these rows. Only `table` needs all rows before the first line."""
    names = [escaped(column) for column in columns]
    match mode:
        case "table":
            yield from _table(names, [[text_of(value) for value in row] for row in rows])
        case "list":
            for row in rows:
                yield "|".join(text_of(value) for value in row)
        case "csv":
            yield ",".join(map(_quoted, names))
            for row in rows:
                yield ",".join(_quoted(text_of(value)) for value in row)
        case "json":
            yield from _json(columns, rows)
        case "line":
            yield from _line(names, rows)
        case "plain":
            for row in rows:
                yield text_of(row[0])


def text_of(value: SqlValue) -> str:
    """Return a value for a terminal: as `without_bytes`, with control characters escaped."""
    return "" if value is None else escaped_lines(str(without_bytes(value)))


def without_bytes(value: SqlValue) -> int | float | str | None:
    """Return a blob as text if it is a printable line or lines in UTF-8, else as hex."""
    if not isinstance(value, bytes):
        return value
    try:
        text = value.decode()
    except UnicodeDecodeError:
        return f"x'{value.hex()}'"
    unix = text.replace("\r\n", "\n")
    is_text = text.isprintable() or ("\n" in text and escaped_lines(unix) == unix)
    return text if is_text else f"x'{value.hex()}'"


def _table(columns: Sequence[str], rows: list[list[str]]) -> Iterator[str]:
    if not columns:
        return
    cells = [[escaped(cell) for cell in row] for row in rows]
    widths = [
        max(len(column), *(len(row[place]) for row in cells)) if cells else len(column)
        for place, column in enumerate(columns)
    ]
    rule = "+" + "+".join("-" * (width + 2) for width in widths) + "+"
    yield rule
    yield _bordered(columns, widths)
    yield rule
    for row in cells:
        yield _bordered(row, widths)
    if cells:
        yield rule


def _bordered(cells: Sequence[str], widths: Sequence[int]) -> str:
    return "| " + " | ".join(map(str.ljust, cells, widths)) + " |"


def _quoted(cell: str) -> str:
    if any(mark in cell for mark in ',"\n\r'):
        return '"' + cell.replace('"', '""') + '"'
    return cell


def _json(columns: Sequence[str], rows: Iterable[SqlRow]) -> Iterator[str]:
    opening = "["
    for row in rows:
        fields = dict(zip(columns, map(without_bytes, row), strict=True))
        yield opening + escaped_json(json.dumps(fields, ensure_ascii=False))
        opening = ","
    yield "]" if opening == "," else "[]"


def _line(columns: Sequence[str], rows: Iterable[SqlRow]) -> Iterator[str]:
    width = max(map(len, columns), default=0)
    for row in rows:
        for column, value in zip(columns, row, strict=True):
            yield f"{column:>{width}} = {text_of(value)}"
        yield ""
