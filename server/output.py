"""How commands print: tables for people, JSON for programs, and progress bars.

Rule: results go to standard output and are the same whether or not it is a terminal; everything
else (progress, errors) goes to standard error. JSON is one document with whole numbers as numbers.
Text that others chose is printed with its control characters escaped: by `say`, `tell`, `table` or
`json_text`.
"""

from __future__ import annotations

import json
import sys
from collections.abc import Callable, Generator, Sequence
from contextlib import contextmanager
from io import StringIO
from typing import TYPE_CHECKING, NoReturn

import click
from rich import box
from rich.console import Console
from rich.progress import (
    BarColumn,
    DownloadColumn,
    Progress,
    TaskID,
    TextColumn,
    TimeRemainingColumn,
)
from rich.table import Table

from net.store.escaping import escaped, escaped_json, escaped_lines

if TYPE_CHECKING:
    from google.protobuf.message import Message

# Wide enough for any table: without a terminal rich would truncate cells.
_TABLE_COLUMNS_MAX = 10_000


def table(columns: Sequence[str], rows: Sequence[Sequence[str]]) -> str:
    """Return a table drawn with ASCII lines, as etcdctl draws them."""
    drawn = Table(*columns, box=box.ASCII2, pad_edge=True)
    for row in rows:
        drawn.add_row(*map(escaped, row))
    text = StringIO()
    Console(
        file=text, width=_TABLE_COLUMNS_MAX, color_system=None, markup=False, emoji=False
    ).print(drawn)
    return "\n".join(line.rstrip() for line in text.getvalue().splitlines())


def json_text(value: object) -> str:
    """Return one JSON document on one line."""
    return escaped_json(json.dumps(value, ensure_ascii=False, separators=(",", ":")))


def fields(message: Message) -> dict[str, object]:
    """Return the fields of a message that are set, by their names in the .proto file."""
    return {field.name: _value(value) for field, value in message.ListFields()}


def _value(value: object) -> object:
    if hasattr(value, "ListFields"):
        return fields(value)  # type: ignore[arg-type]  # what has ListFields is a message
    if isinstance(value, bytes):
        return value.decode("utf-8", "backslashreplace")
    if isinstance(value, bool | int | float | str):
        return value
    return [_value(item) for item in value]  # type: ignore[attr-defined]  # what is left is a list


Advance = Callable[[str, int, int], None]


@contextmanager
def progress() -> Generator[Advance]:
    """Show a bar on standard error while the block runs, if that is a terminal.

    Yields a function that takes (what is being done, done, total).
    """
    console = Console(stderr=True)
    bars = Progress(
        TextColumn("{task.description}"),
        BarColumn(),
        DownloadColumn(binary_units=True),
        TimeRemainingColumn(),
        console=console,
        disable=not console.is_terminal,
        transient=True,
    )
    tasks: dict[str, TaskID] = {}

    def advance(what: str, done: int, total: int) -> None:
        if what not in tasks:
            tasks[what] = bars.add_task(what, total=total)
        bars.update(tasks[what], completed=done, total=total)

    with bars:
        yield advance


def say(text: str) -> None:
    """Print lines to standard output. Pass a name through `escaped` first: it may have lines."""
    click.echo(escaped_lines(text))


def tell(command: str, sentence: str) -> None:
    """Print an error to standard error."""
    click.echo(escaped_lines(f"trine {command}: {sentence}"), err=True)


def fail(command: str, sentence: str, code: int = 1) -> NoReturn:
    """Print an error, and end the command."""
    tell(command, sentence)
    sys.exit(code)
