"""Prints rows and documents like dqlite's shell.

Rule: pure. Columns are aligned at tab stops: each is padded with tabs to the next multiple of eight
beyond its longest cell, the last one too. JSON is indented by tabs. Control characters are escaped.
"""

from __future__ import annotations

import json
from collections.abc import Sequence
from typing import Final

from net.store.escaping import escaped_json, escaped_lines

_TAB: Final = 8
_ALIGNED_MAX: Final = 1024
"""Other rows are not padded to a longer cell: the text would grow as rows times its length."""


def tabular(columns: Sequence[str], rows: Sequence[Sequence[object]]) -> str:
    """Return a head and rows as lines."""
    lines = [[_cell(cell) for cell in line] for line in (columns, *rows)]
    widths = [_stop(min(max(map(len, cells)), _ALIGNED_MAX)) for cells in zip(*lines, strict=True)]
    return "\n".join("".join(map(_padded, line, widths)) for line in lines)


def indented(document: object) -> str:
    """Return JSON over several lines."""
    return escaped_json(json.dumps(document, ensure_ascii=False, indent="\t"))


def _cell(value: object) -> str:
    return "" if value is None else escaped_lines(str(value))


def _stop(length: int) -> int:
    return (length // _TAB + 1) * _TAB


def _padded(cell: str, width: int) -> str:
    return cell + "\t" * max(1, -(-(width - len(cell)) // _TAB))
