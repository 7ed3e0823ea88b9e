"""Fields of an object: reading one whatever the data holds, and finding those that differ.

Rule: pure. No tree makes a function raise.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterator
from enum import Enum
from typing import Final, NamedTuple, TypeAlias

from server.objects.hiding import HIDDEN, without_secrets
from server.objects.nodes import Node, Tree

Path: TypeAlias = tuple[str | int, ...]

_WORD: Final = re.compile(r"[A-Za-z0-9_-]+")
_BOOKKEEPING: Final = (("metadata", "managedFields"), ("metadata", "generation"))


class Absent(Enum):
    """Stands for a field that an object does not have; JSON's null is None."""

    FIELD = "(none)"


class Difference(NamedTuple):
    """One field that differs."""

    path: str
    """As in JSONPath: `spec.ports[0].port`, `metadata.labels["example.com/app"]`."""
    old: Node | Absent
    new: Node | Absent


def node_at(node: Node, *path: str) -> Node:
    """Return a field; None if there is none."""
    for name in path:
        node = node.get(name) if isinstance(node, dict) else None
    return node


def text_at(node: Node, *path: str) -> str:
    """Return a field that is text; else the empty text."""
    found = node_at(node, *path)
    return found if isinstance(found, str) else ""


def list_at(node: Node, *path: str) -> list[Node]:
    """Return a field that is a list; else an empty one."""
    found = node_at(node, *path)
    return found if isinstance(found, list) else []


def differences(old: Tree, new: Tree, *, shows_secrets: bool) -> list[Difference]:
    """Return the fields that differ, without those that change with every write."""
    shown = (old, new) if shows_secrets else (without_secrets(old), without_secrets(new))
    return [
        Difference(_path_text(path), _shown(shown[0], path), _shown(shown[1], path))
        for path in _differing(old, new, ())
    ]


def _differing(old: Node | Absent, new: Node | Absent, path: Path) -> Iterator[Path]:
    if path in _BOOKKEEPING:
        return
    # A map that appears or goes is told by its entries.
    if isinstance(old, dict) and old and new is Absent.FIELD:
        new = {}
    elif isinstance(new, dict) and new and old is Absent.FIELD:
        old = {}
    if isinstance(old, dict) and isinstance(new, dict):
        for name in sorted(old.keys() | new.keys()):
            pair = old.get(name, Absent.FIELD), new.get(name, Absent.FIELD)
            yield from _differing(*pair, (*path, name))
    elif isinstance(old, list) and isinstance(new, list):
        for place in range(max(len(old), len(new))):
            if place < min(len(old), len(new)):
                yield from _differing(old[place], new[place], (*path, place))
            else:
                yield (*path, place)
    elif old != new or isinstance(old, bool) != isinstance(new, bool):
        yield path


def _shown(node: Node, path: Path) -> Node | Absent:
    if not path:
        return node
    step, rest = path[0], path[1:]
    if isinstance(node, dict) and isinstance(step, str) and step in node:
        return _shown(node[step], rest)
    if isinstance(node, list) and isinstance(step, int) and step < len(node):
        return _shown(node[step], rest)
    return HIDDEN if node == HIDDEN else Absent.FIELD


def _path_text(path: Path) -> str:
    steps = (
        f".{step}"
        if isinstance(step, str) and _WORD.fullmatch(step)
        else f"[{json.dumps(step, ensure_ascii=False)}]"
        for step in path
    )
    return "".join(steps).removeprefix(".")
