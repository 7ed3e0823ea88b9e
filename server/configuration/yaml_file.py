"""The one YAML loader: returns a document as nodes, within bounds.

Rule: every scalar stays the text in the file, and tags have no effect. The bounds count an alias as
a copy of what it names, so a caller may walk the nodes as a tree, recursively.
"""

from __future__ import annotations

import re
from typing import Any, Final, NamedTuple, NoReturn

import yaml

from server.configuration.text_file import TEXT_BYTES_MAX, TextFileError, not_yaml

DEPTH_MAX: Final = 16
VALUES_MAX: Final = 10_000
"""Scalars, lists and mappings. A cluster.yaml has seven for each member."""
_NO_TEXT: Final = re.compile(r"[\0\ud800-\udfff]")
"""Escapes can produce these, and no path, name or address has them."""


class _Extent(NamedTuple):
    """The size of a node with its aliases expanded."""

    values: int
    characters: int
    depth: int


def document(text: str, path: str) -> yaml.Node | None:
    """Return the root of a file's only document; None if it is empty. Raises TextFileError."""
    try:
        return _Loader(text, path).get_single_node()
    except yaml.YAMLError as fault:
        raise TextFileError(not_yaml(path, text, fault)) from fault


def plain(node: yaml.Node | None) -> object:
    """Return a node as text, lists, and mappings by text; a key that is no text becomes "?"."""
    if isinstance(node, yaml.SequenceNode):
        return [plain(item) for item in node.value]
    if isinstance(node, yaml.MappingNode):
        return {
            key.value if isinstance(key, yaml.ScalarNode) else "?": plain(value)
            for key, value in node.value
        }
    return None if node is None else node.value


class _Loader(yaml.BaseLoader):
    """Stops at the first node beyond a bound, before it reads the rest."""

    def __init__(self, text: str, path: str) -> None:
        super().__init__(text)
        self._path = path
        self._values = self._characters = self._depth = self._deepest = 0
        self._extents: dict[yaml.Node | None, _Extent] = {}
        """Of the nodes that have ended."""

    def fetch_more_tokens(self) -> None:
        scanner: Any = super()  # Any: the stubs have no types for it.
        try:
            scanner.fetch_more_tokens()
        except (ValueError, OverflowError):
            # PyYAML converts the digits of "\U" and of %YAML without checking their range.
            self._refuse(self.line, "is not YAML: a number in an escape or directive is too large")
        # The scanner runs ahead of `compose_node`, at a cost that grows with the depth.
        self._require_shallow(self.line, self.flow_level)

    def compose_node(self, parent: yaml.Node | None, index: int) -> yaml.Node | None:
        parser: Any = self  # Any: as above.
        event: yaml.NodeEvent = parser.peek_event()
        line = event.start_mark.line if event.start_mark else 0
        if isinstance(event, yaml.AliasEvent):
            node = super().compose_node(parent, index)
            if node not in self._extents:
                self._refuse(line, "has an alias inside the value that it names")
            self._count(line, self._extents[node])
            return node
        scalar = event.value if isinstance(event, yaml.ScalarEvent) else ""
        if _NO_TEXT.search(scalar):
            self._refuse(line, "has an escape for a zero or a surrogate, which is no text")
        values, characters, deepest = self._values, self._characters, self._deepest
        self._deepest = 0
        self._count(line, _Extent(1, len(scalar), 1))
        self._depth += 1
        node = super().compose_node(parent, index)
        self._depth -= 1
        self._extents[node] = _Extent(
            self._values - values, self._characters - characters, self._deepest - self._depth
        )
        self._deepest = max(self._deepest, deepest)
        return node

    def _count(self, line: int, extent: _Extent) -> None:
        self._values += extent.values
        self._characters += extent.characters
        self._deepest = max(self._deepest, self._depth + extent.depth)
        self._require_shallow(line, self._deepest)
        if self._values > VALUES_MAX or self._characters > TEXT_BYTES_MAX:
            self._refuse(
                line,
                f"takes the file beyond {VALUES_MAX} values or {TEXT_BYTES_MAX >> 20} MiB; an "
                "alias counts as a copy",
            )

    def _require_shallow(self, line: int, depth: int) -> None:
        if depth > DEPTH_MAX:
            self._refuse(line, f"is nested more than {DEPTH_MAX} levels deep")

    def _refuse(self, line: int, what: str) -> NoReturn:
        raise TextFileError(f"{self._path} line {line + 1} {what}.")
