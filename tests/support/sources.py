"""The product's source files as text, for the tests of architecture and documents.

Each file is read once; generated files are left out.
"""

import ast
from functools import cache, cached_property
from pathlib import Path

from attrs import frozen

CHECKOUT = Path(__file__).resolve().parents[2]
FLOORS = ("core", "net", "server", "sim", "jepsen")
GENERATED = "net/pb/"


@frozen
class Source:
    """One module: where it is below the checkout, and what is in it."""

    path: str
    text: str

    @cached_property
    def tree(self) -> ast.Module:
        """Its syntax tree."""
        return ast.parse(self.text, self.path)

    @cached_property
    def nodes(self) -> tuple[ast.AST, ...]:
        """All nodes of its tree."""
        return tuple(ast.walk(self.tree))

    @property
    def floor(self) -> str:
        """The package it belongs to."""
        return self.path.split("/")[0]

    @property
    def module(self) -> str:
        """Its name to Python, as `net.store.store`."""
        return self.path.removesuffix(".py").removesuffix("/__init__").replace("/", ".")

    @property
    def folder(self) -> str:
        """The folder it lies in, as `net/store`."""
        return self.path.rsplit("/", 1)[0]


@cache
def sources(only: str | None = None) -> tuple[Source, ...]:
    """Return every hand-written module of all floors or one, in order of path."""
    if only is None:
        return tuple(source for floor in FLOORS for source in sources(floor))
    found: list[Source] = []
    for file in sorted((CHECKOUT / only).rglob("*.py")):
        path = file.relative_to(CHECKOUT).as_posix()
        if not path.startswith(GENERATED):
            found.append(Source(path, file.read_text(encoding="utf-8")))
    return tuple(found)
