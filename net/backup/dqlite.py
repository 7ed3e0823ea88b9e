"""Asks a running dqlite node for a copy of a database, in dqlite's own protocol.

    request   words u32 (of 8 bytes, in the body), kind u8, schema u8, unused u16, body
    text      its bytes, a zero, and zeros up to a multiple of 8
    leader    request 0, answer 1: node id u64, address
    dump      request 15 with the name of a database, answer 9: number of files u64, and for each
              its name, size u64 and content. They are the database file and its WAL

All numbers are little-endian. Source: dqlite v1.16 src/protocol.h, src/gateway.c (behaviour, not
code).
"""

import os
import socket
from struct import Struct
from typing import Final

from net.observe.excerpts import excerpt
from net.store.errors import StoreError

_VERSION: Final = (1).to_bytes(8, "little")
_HEADER: Final = Struct("<IBBH")
_NUMBER: Final = Struct("<Q")
_WORD_BYTES: Final = 8
_LEADER, _DUMP = 0, 15
_FAILURE, _NODE, _FILES = 0, 1, 9
_TEXT_BYTES_MAX: Final = 4096
_PIECE_BYTES: Final = 1 << 20


class DqliteNode:
    """One connection to a node; `link` may have TLS. Errors: OSError, StoreError."""

    def __init__(self, link: socket.socket, name: str) -> None:
        """`name` is for messages."""
        self._link = link
        self._name = name
        link.sendall(_VERSION)

    def leader(self) -> tuple[int, str]:
        """Return id and address of the leader; 0 and "" if this node knows none."""
        self._ask(_LEADER, bytes(_WORD_BYTES), _NODE)
        return self._number(), self._text()

    def dump(self, database: str, path: str) -> None:
        """Write a database to a new file, and its WAL beside it."""
        self._ask(_DUMP, _padded(database), _FILES)
        due = {"", "-wal"}
        for _ in range(self._number()):
            suffix = self._text().removeprefix(database)
            if suffix not in due:
                raise StoreError(f"{self._name} sent an unknown file: {excerpt(database + suffix)}")
            due.remove(suffix)
            size = self._number()
            with open(path + suffix, "xb") as file:
                for at in range(0, size, _PIECE_BYTES):
                    file.write(self._take(min(_PIECE_BYTES, size - at)))
        if not os.path.exists(path) or not os.path.getsize(path):
            raise StoreError(f"{self._name} has no database {database}")

    def _ask(self, kind: int, body: bytes, expected: int) -> None:
        """Send a request, and read the answer up to its body."""
        self._link.sendall(_HEADER.pack(len(body) // _WORD_BYTES, kind, 0, 0) + body)
        _, answered, _, _ = _HEADER.unpack(self._take(_HEADER.size))
        if answered == _FAILURE:
            self._number()
            raise StoreError(f"{self._name} refused the request: {excerpt(self._text(), 400)}")
        if answered != expected:
            raise StoreError(f"{self._name} does not answer as dqlite does")

    def _number(self) -> int:
        number: int = _NUMBER.unpack(self._take(_NUMBER.size))[0]
        return number

    def _text(self) -> str:
        found = b""
        while b"\0" not in found:
            if len(found) > _TEXT_BYTES_MAX:
                raise StoreError(f"{self._name} does not answer as dqlite does")
            found += self._take(_WORD_BYTES)
        return found.partition(b"\0")[0].decode(errors="replace")

    def _take(self, size: int) -> bytes:
        parts: list[bytes] = []
        while size:
            part = self._link.recv(size)
            if not part:
                raise StoreError(f"{self._name} closed the connection too early")
            parts.append(part)
            size -= len(part)
        return b"".join(parts)


def _padded(text: str) -> bytes:
    data = text.encode() + b"\0"
    return data + bytes(-len(data) % _WORD_BYTES)
