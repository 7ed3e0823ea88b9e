"""Reads CBOR (RFC 8949) as Kubernetes writes it.

Kubernetes writes text as byte strings, and marks binary data with tag 22. Other tags, and keys that
are not text, are refused: JSON has no such values.

Rule: pure, and linear in the input.
"""

import struct
from base64 import b64encode
from collections.abc import Iterator
from typing import Final

from server.objects.nodes import Budget, Node, Tree, UnreadableError, finite, text_of

_UNSIGNED, _NEGATIVE, _BYTES, _TEXT, _ARRAY, _MAP, _TAG, _SIMPLE = range(8)
_INDEFINITE: Final = 31
_BREAK: Final = b"\xff"
_AS_BASE64: Final = 22
_SELF_DESCRIBED: Final = 55799
_CONSTANTS: Final = {20: False, 21: True, 22: None}
_FLOATS: Final = {25: struct.Struct(">e"), 26: struct.Struct(">f"), 27: struct.Struct(">d")}


def from_cbor(data: bytes, budget: Budget, depth: int) -> Node:
    """Return the one item that the data consists of. Raises UnreadableError."""
    reader = _Reader(data, budget)
    node = reader.item(depth)
    if reader.at != len(data):
        raise UnreadableError
    return node


class _Reader:
    def __init__(self, data: bytes, budget: Budget) -> None:
        self.at = 0
        self._data = data
        self._budget = budget

    def item(self, depth: int) -> Node:
        self._budget.spend(depth)
        major, extra = divmod(self._take(1)[0], 32)
        if major in (_BYTES, _TEXT):
            return text_of(self._string(major, extra))
        if major == _ARRAY:
            return [self.item(depth + 1) for _ in self._rounds(extra)]
        if major == _MAP:
            return self._map(extra, depth)
        if major == _TAG:
            return self._tagged(self._argument(extra), depth)
        if major == _SIMPLE:
            return self._simple(extra)
        return self._argument(extra) if major == _UNSIGNED else -1 - self._argument(extra)

    def _map(self, extra: int, depth: int) -> Tree:
        tree: Tree = {}
        for _ in self._rounds(extra):
            name = self.item(depth + 1)
            if not isinstance(name, str):
                raise UnreadableError
            tree[name] = self.item(depth + 1)
        return tree

    def _tagged(self, tag: int, depth: int) -> Node:
        if tag == _SELF_DESCRIBED:
            return self.item(depth + 1)
        major, extra = divmod(self._take(1)[0], 32)
        if (tag, major) != (_AS_BASE64, _BYTES):
            raise UnreadableError
        return b64encode(self._string(major, extra)).decode()

    def _simple(self, extra: int) -> Node:
        if extra in _FLOATS:
            return finite(_FLOATS[extra].unpack(self._take(_FLOATS[extra].size))[0])
        if extra not in _CONSTANTS:
            raise UnreadableError
        return _CONSTANTS[extra]

    def _string(self, major: int, extra: int) -> bytes:
        if extra != _INDEFINITE:
            return self._take(self._argument(extra))
        chunks: list[bytes] = []
        for _ in self._rounds(extra):
            self._budget.spend()
            of_chunk, size = divmod(self._take(1)[0], 32)
            if of_chunk != major:
                raise UnreadableError
            chunks.append(self._take(self._argument(size)))
        return b"".join(chunks)

    def _rounds(self, extra: int) -> Iterator[object]:
        """Yield once before each element of a container."""
        if extra != _INDEFINITE:
            yield from range(self._argument(extra))
            return
        while not self._data.startswith(_BREAK, self.at):
            yield None
        self.at += 1

    def _argument(self, extra: int) -> int:
        if extra > 27:
            raise UnreadableError
        return extra if extra < 24 else int.from_bytes(self._take(1 << (extra - 24)))

    def _take(self, size: int) -> bytes:
        start, self.at = self.at, self.at + size
        if self.at > len(self._data):
            raise UnreadableError
        return self._data[start : self.at]
