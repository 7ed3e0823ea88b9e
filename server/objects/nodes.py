"""The values that a tree consists of, the limits of a tree, and JSON as a tree.

Rule: a tree is what JSON can hold. Its text is valid Unicode, its numbers are finite, and it is at
most `DEPTH_MAX` deep, so that any code may recurse over it.
"""

import json
import math
import re
from typing import Final, TypeAlias, cast

Node: TypeAlias = "bool | int | float | str | list[Node] | dict[str, Node] | None"
Tree: TypeAlias = dict[str, Node]

DEPTH_MAX: Final = 128
NODES_MAX: Final = 1 << 20
"""More than an object within kube-apiserver's limit of 3 MiB has."""

_BYTES_PER_NODE: Final = 128
_BYTES_PER_ELEMENT: Final = 32
_SURROGATE: Final = re.compile("[\ud800-\udfff]")


class UnreadableError(Exception):
    """A value is damaged, too deep or too large. It never leaves this package."""


class Budget:
    """How many more nodes may be read."""

    def __init__(self, nodes_max: int) -> None:
        self._left = nodes_max

    def spend(self, depth: int = 0, searched_bytes: int = 0) -> None:
        """Count one node at a depth, and bytes that are searched. Raises UnreadableError."""
        self._left -= 1 + searched_bytes // _BYTES_PER_NODE
        if self._left < 0 or depth > DEPTH_MAX:
            raise UnreadableError


def text_of(data: bytes) -> str:
    """Return text as Go's JSON has it: U+FFFD stands for what is not UTF-8."""
    return data.decode("utf-8", "replace")


def from_json(data: bytes, budget: Budget, depth: int) -> Node:
    """Return what JSON holds. Raises UnreadableError."""
    return checked(parsed_json(data, budget), budget, depth)


def parsed_json(data: bytes, budget: Budget) -> object:
    """Return what JSON holds, yet to be `checked`. Raises UnreadableError."""
    budget.spend(searched_bytes=len(data))
    # The parser cannot be stopped, and small elements cost it far more than their bytes.
    budget.spend(searched_bytes=_BYTES_PER_ELEMENT * sum(map(data.count, (b",", b"[", b"{"))))
    try:
        return json.loads(text_of(data))
    except (ValueError, RecursionError) as fault:
        raise UnreadableError from fault


def checked(parsed: object, budget: Budget, depth: int) -> Node:
    """Return parsed JSON as a node. Raises UnreadableError."""
    budget.spend(depth)
    if isinstance(parsed, str):
        return _valid(parsed)
    if isinstance(parsed, dict):
        pairs = cast("dict[str, object]", parsed).items()
        return {_valid(name): checked(each, budget, depth + 1) for name, each in pairs}
    if isinstance(parsed, list):
        return [checked(each, budget, depth + 1) for each in cast("list[object]", parsed)]
    if isinstance(parsed, float):
        return finite(parsed)
    return cast("int | None", parsed)


def finite(number: float) -> float:
    """Return a number that JSON can hold. Raises UnreadableError."""
    if not math.isfinite(number):
        raise UnreadableError
    return number


def _valid(text: str) -> str:
    return text if text.isascii() else _SURROGATE.sub("\ufffd", text)
