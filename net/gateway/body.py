"""The request messages in the body of one exchange, which arrives in pieces.

Each byte is looked at a fixed number of times, however the body is cut into pieces.
"""

from __future__ import annotations

import re
from sys import maxsize
from typing import Final

from google.protobuf.message import Message

from net.gateway.requests import WrongJsonError, next_message
from net.gateway.syntax import TooManyValuesError

VALUES_MAX: Final = 2_000
"""A body with more values than this is long: converting it takes the loop more than 5 ms.

It is also the limit for one message of a stream, which needs a dozen.
"""
ESCAPES_PER_VALUE: Final = 16
"""So many escapes in a string take as long as one value."""

_next_sign: Final = re.compile(rb'["{}\[\],]').search
_after_text: Final = re.compile(rb'(?:[^"\\]+|\\.){0,%d}' % (2 * ESCAPES_PER_VALUE), re.S).match


class Body:
    """Collects the JSON of one request message, or of a stream of them."""

    def __init__(self, kind: type[Message], values_max: int = maxsize) -> None:
        """`values_max` limits the message of `only`."""
        self._kind = kind
        self._values_max = values_max
        self._data = bytearray()
        self._end = _MessageEnd()
        self._is_wrong = False
        """Whether a stream had a wrong message. Nothing behind it is read."""
        self.held_bytes = 0

    def take(self, piece: bytes) -> None:
        """Add a piece."""
        self._data += piece
        self.held_bytes += len(piece)

    def drop(self) -> None:
        """Drop everything."""
        self._data, self._end, self.held_bytes = bytearray(), _MessageEnd(), 0

    @property
    def is_long(self) -> bool:
        """Whether `only` takes long."""
        count = self._data.count
        values = count(b",") + count(b"[") + count(b"{")
        return values + count(b"\\") // ESCAPES_PER_VALUE > VALUES_MAX

    def only(self) -> bytes | WrongJsonError | TooManyValuesError:
        """Return the one message, encoded; callable in any thread, once the body has ended.

        As in etcd, no text stands for a message without fields, and more text is ignored.
        """
        text = self._data.decode("utf-8", "replace")
        try:
            found = next_message(text, 0, self._kind, self._values_max)
        except (WrongJsonError, TooManyValuesError) as error:
            return error.with_traceback(None)
        return b"" if found is None else found[0].SerializeToString()

    def next(self) -> bytes | None:
        """Return the next message of a stream, encoded; None if it is not complete or not valid.

        Raises TooManyValuesError.
        """
        if self._is_wrong or not (end := self._end.find(self._data)):
            return None
        text = self._data[:end].decode("utf-8", "replace")
        del self._data[:end]
        self._end, self.held_bytes = _MessageEnd(), len(self._data)
        try:
            found = next_message(text, 0, self._kind)
        except WrongJsonError:
            found = None
        self._is_wrong = found is None
        return None if found is None else found[0].SerializeToString()


class _MessageEnd:
    """Follows brackets and strings to the end of a stream's message, as its pieces arrive."""

    def __init__(self) -> None:
        self._at = self._depth = self._values = 0
        self._is_in_string = False

    def find(self, data: bytearray) -> int:
        """Return the end; 0 if it has not arrived. Raises TooManyValuesError."""
        while self._values <= VALUES_MAX:
            if self._is_in_string:
                if not self._pass_text(data):
                    return 0
                continue
            found = _next_sign(data, self._at)
            if found is None:
                self._at = len(data)
                return 0
            sign, self._at = found[0], found.end()
            self._values += sign in b',{["'  # Keys count too: wrong JSON may have only strings.
            self._is_in_string = sign == b'"'
            self._depth += (sign in b"{[") - (sign in b"}]")
            if self._depth <= 0:
                return self._at
        raise TooManyValuesError(VALUES_MAX)

    def _pass_text(self, data: bytearray) -> bool:
        """Pass over a part of a string; return whether there may be more to read."""
        found = _after_text(data, self._at)
        begin, self._at = self._at, self._at if found is None else found.end()
        if data.startswith(b'"', self._at):
            self._at += 1
            self._is_in_string = False
            return True
        # A part that only ends with its piece is no value.
        self._values += self._at + 1 < len(data)
        return self._at > begin
