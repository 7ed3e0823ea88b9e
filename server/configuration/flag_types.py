"""What describes a setting of `trine serve`; `server.configuration.flags` has the table."""

from __future__ import annotations

from typing import Literal

import attrs

# text: anything; bool: a bare `--flag` means true; number: a whole number; duration: Go's spelling;
# list: comma separated; urls: comma separated URLs; level: a bare `--metrics` is k8s-dqlite's.
Kind = Literal["text", "bool", "number", "duration", "list", "urls", "level"]


@attrs.frozen
class Flag:
    """One setting; `default` is written as on the command line.

    `other_names` set the same value; `inert` says why the flag has no effect, None if it has one.
    `is_native` marks a name that etcd does not have: its environment variable begins with TRINE_.
    """

    name: str
    kind: Kind
    default: str
    help: str
    choices: tuple[str, ...] = ()
    other_names: tuple[str, ...] = ()
    is_native: bool = False
    inert: str | None = None


@attrs.frozen
class Section:
    """Flags under one heading of the help text."""

    title: str
    flags: tuple[Flag, ...]
