"""The names and types of the fields of Kubernetes' built-in kinds, from `fields.txt`.

The script `generate` beside this file writes that table, and describes its format.

Rule: the table is read when a message is first asked for, and only that message is parsed.
"""

from collections.abc import Mapping
from enum import Enum
from functools import cache
from importlib.resources import files
from typing import NamedTuple


class Shape(Enum):
    """How many values a field has."""

    ONE = "="
    LIST = "*"
    MAP = "%"


class Empty(Enum):
    """What Go's JSON does with a field that has no value."""

    KEPT = "."
    """A zero is shown, and an absent field is left out."""
    OMITTED = "?"
    """A zero is left out too."""
    NULL = "!"
    """An absent field is shown as null."""


class Field(NamedTuple):
    """One field of a message. Without a name, its own fields stand in those of the message."""

    name: str
    shape: Shape
    empty: Empty
    type: str
    """A scalar such as `int`, or a message such as `apps/v1.DeploymentSpec`."""


def message_named(name: str) -> Mapping[int, Field] | None:
    """Return the fields of a message by number; a kind is named `apps/v1.Deployment`."""
    return _parsed(name) if name in _lines() else None


@cache
def _lines() -> dict[str, str]:
    lines = files("server.objects").joinpath("fields.txt").read_text("ascii").splitlines()
    parts = (line.partition(" ") for line in lines if not line.startswith("#"))
    return {name: fields for name, _, fields in parts}


@cache
def _parsed(name: str) -> dict[int, Field]:
    package = name.rpartition(".")[0]
    fields: dict[int, Field] = {}
    for word in _lines()[name].split():
        number, json_name, marks, kind = word.split(":")
        kind = package + kind if kind.startswith(".") else kind
        fields[int(number)] = Field(json_name, Shape(marks[0]), Empty(marks[1]), kind)
    return fields
