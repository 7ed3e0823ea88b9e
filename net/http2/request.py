"""Parses the header block of a request, with a cache per connection.

A client's blocks are mostly equal except for the value of `grpc-timeout`. A block is decoded and
checked once; equal ones cost one lookup. The cache key is the block without its `grpc-timeout`
field. An entry also has the offset of that field, so bytes inside another value that only look
like the field never share an entry.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping, Sequence
from typing import Final, Generic, TypeVar

from hpack.huffman import HuffmanEncoder
from hpack.huffman_constants import REQUEST_CODES, REQUEST_CODES_LENGTH

from net.http2 import huffman
from net.http2.headers import TIMEOUT, Field, HeaderDecoder
from net.http2.limits import HEADER_MEMO_BLOCK_BYTES_MAX, HEADER_MEMO_BYTES_MAX
from net.http2.status import Code, quoted, timeout_ms
from net.http2.stream import Head, Kind, Malformed, Page, Refusal

M = TypeVar("M")

Asked = Head[M] | Page | Refusal | Malformed
"""The result of a header block: a request, or why it is not served."""

NO_TIMEOUT: Final = -1

_coded_name = HuffmanEncoder(REQUEST_CODES, REQUEST_CODES_LENGTH).encode(TIMEOUT)
_MARK_CODED: Final = bytes((0, 0x80 | len(_coded_name))) + _coded_name
_MARK_CODED_BYTES: Final = len(_MARK_CODED)
_MARK_PLAIN: Final = bytes((0, len(TIMEOUT))) + TIMEOUT

_NAME: Final = re.compile(rb"[!#$%&'*+\-.^_`|~0-9a-z]+").fullmatch
_VALUE: Final = re.compile(rb"[^\x00\r\n]*").fullmatch
_PSEUDO: Final = frozenset((b":method", b":scheme", b":path", b":authority"))
_OF_CONNECTION: Final = frozenset(
    (b"connection", b"keep-alive", b"proxy-connection", b"transfer-encoding", b"upgrade")
)


class RequestReader(Generic[M]):
    """Parses the header blocks of one connection."""

    __slots__ = (
        "_cut",
        "_decoder",
        "_first_call",
        "_has_pages",
        "_list_bytes_max",
        "_memo",
        "_memo_bytes",
        "_methods",
    )

    def __init__(
        self,
        methods: Mapping[bytes, tuple[Kind, M]],
        list_bytes_max: int,
        has_pages: bool = False,
        first_call: Callable[[], None] | None = None,
    ) -> None:
        """With `has_pages`, requests that are not gRPC calls are accepted, not refused.

        `first_call` is called once, at the first request for a gRPC method.
        """
        self._methods = methods
        self._has_pages = has_pages
        self._first_call = first_call
        self._decoder = HeaderDecoder(list_bytes_max)
        self._list_bytes_max = list_bytes_max
        self._memo: dict[bytes, tuple[Asked[M], int]] = {}
        self._memo_bytes = 0
        self._cut = 0
        """Offset of `grpc-timeout` in the last block, and most likely in the next one."""

    def settings_acknowledged(self) -> None:
        """Hold the client's further table size updates to the requested size."""
        self._decoder.settings_acknowledged()

    def request(self, block: bytes) -> tuple[Asked[M], int]:
        """Return the request in a block, and its timeout in milliseconds or `NO_TIMEOUT`.

        Raises ConnectionFault if the block cannot be decoded.
        """
        cut, mark = self._cut, _MARK_CODED_BYTES
        if not block.startswith(_MARK_CODED, cut):
            entry = self._memo.get(block)
            if entry is not None:
                return entry[0], NO_TIMEOUT
            cut = block.find(_MARK_CODED)
            if cut < 0:
                cut, mark = block.find(_MARK_PLAIN), len(_MARK_PLAIN)
            if cut < 0:
                return self._read(block, block, cut)
            self._cut = cut
        at = cut + mark
        length = block[at] if at < len(block) else 127
        end = at + 1 + (length & 127)
        key = block[:cut] + block[end:]
        entry = self._memo.get(key)
        if entry is None or entry[1] != cut or length & 127 == 127 or end > len(block):
            return self._read(block, key, cut)
        value = block[at + 1 : end]
        return _timed(entry[0], huffman.decoded(value) if length & 128 else value)

    def trailers(self, block: bytes) -> Malformed | None:
        """Decode the trailers of a request; return what is wrong with them, or None."""
        for name, value in self._decoder.decode(block):
            if name[:1] == b":" or not _NAME(name) or not _VALUE(value):
                return Malformed("malformed trailers")
        return None

    def _read(self, block: bytes, key: bytes, cut: int) -> tuple[Asked[M], int]:
        decoder = self._decoder
        fields = decoder.decode(block)
        if decoder.list_bytes > self._list_bytes_max:
            text = (
                "received header list larger than max "
                f"({decoder.list_bytes} vs. {self._list_bytes_max})"
            )
            return Refusal(Code.RESOURCE_EXHAUSTED, text, 431), NO_TIMEOUT
        asked = _judged(fields, self._methods, self._has_pages)
        if decoder.pure and decoder.timeout_at == cut:
            self._remember(key, asked, cut)
        if self._first_call is not None and isinstance(asked, Head):
            tell, self._first_call = self._first_call, None
            tell()
        timeouts = [value for name, value in fields if name == TIMEOUT]
        return _timed(asked, timeouts[-1]) if timeouts else (asked, NO_TIMEOUT)

    def _remember(self, key: bytes, asked: Asked[M], cut: int) -> None:
        if len(key) > HEADER_MEMO_BLOCK_BYTES_MAX:
            return
        if self._memo_bytes > HEADER_MEMO_BYTES_MAX:
            self._memo.clear()
            self._memo_bytes = 0
        if key not in self._memo:
            self._memo_bytes += len(key)
        self._memo[key] = asked, cut


def _timed(asked: Asked[M], value: bytes) -> tuple[Asked[M], int]:
    """Return a request with its timeout, or a refusal if the timeout is malformed."""
    try:
        return asked, timeout_ms(value)
    except ValueError as error:
        if not isinstance(asked, Head):
            return asked, NO_TIMEOUT
        return Refusal(Code.INTERNAL, f"malformed grpc-timeout: {error}", 400), NO_TIMEOUT


def _judged(
    fields: Sequence[Field], methods: Mapping[bytes, tuple[Kind, M]], has_pages: bool
) -> Asked[M]:
    """Check a request's fields in the same order as grpc-go's server."""
    malformed = _malformed(fields)
    if malformed is not None:
        return malformed
    headers = {name: value for name, value in reversed(fields) if name != TIMEOUT}
    if has_pages and b"application/grpc" not in headers.get(b"content-type", b""):
        target = headers[b":path"].decode("ascii", "replace")
        regular = tuple(field for field in fields if field[0][:1] != b":")
        return Page(headers[b":method"].decode("ascii", "replace"), target, regular)
    refusal = _unacceptable(fields, headers)
    if refusal is not None:
        return refusal
    path = headers[b":path"]
    found = methods.get(path)
    if found is None:
        return Refusal(Code.UNIMPLEMENTED, _unknown(path, methods))
    return Head(path, found[0], found[1], headers)


def _malformed(fields: Sequence[Field]) -> Malformed | None:
    """Return why RFC 9113 section 8 forbids these fields, or None.

    As in grpc-go, a gRPC call needs no scheme, and may have HTTP/1.1's fields about the connection,
    except `connection` itself: a proxy or a client's metadata can bring them.
    """
    content_type = next((value for name, value in fields if name == b"content-type"), b"")
    is_call = content_type.startswith(b"application/grpc")
    pseudo: set[bytes] = set()
    regular = False
    for name, value in fields:
        if name[:1] == b":":
            if regular or name in pseudo or name not in _PSEUDO:
                return Malformed("pseudo header late, repeated or unknown")
            pseudo.add(name)
        elif not _NAME(name):
            return Malformed("header name")
        else:
            regular = True
        if not _VALUE(value):
            return Malformed("header value")
        is_of_connection = name in _OF_CONNECTION or (name == b"te" and value != b"trailers")
        if name == b"connection" or (is_of_connection and not is_call):
            return Malformed("header of the connection")
    if not {b":method", b":path"} <= pseudo or not (is_call or b":scheme" in pseudo):
        return Malformed("pseudo header missing")
    return None


def _unacceptable(fields: Sequence[Field], headers: Mapping[bytes, bytes]) -> Refusal | None:
    """Return why a well-formed HTTP request is not a valid gRPC call, with grpc-go's texts."""
    hosts = sum(name == b"host" for name, _ in fields)
    authorities = sum(name == b":authority" for name, _ in fields)
    if hosts > 1:
        text = (
            f"num values of :authority: {authorities}, num values of host: {hosts}, "
            "both must only have 1 value as per HTTP/2 spec"
        )
        return Refusal(Code.INTERNAL, text, 400)
    content_type = headers.get(b"content-type", b"")
    rest = content_type.removeprefix(b"application/grpc")
    if rest == content_type or rest[:1] not in (b"", b"+", b";"):
        text = f"invalid gRPC request content-type {quoted(content_type)}"
        return Refusal(Code.INVALID_ARGUMENT, text, 415)
    if not hosts + authorities:
        return Refusal(Code.INTERNAL, "no host or :authority header present", 400)
    if headers[b":method"] != b"POST":
        method = quoted(headers[b":method"])
        text = f"Received a HEADERS frame with :method {method} which should be POST"
        return Refusal(Code.INTERNAL, text, 405)
    return None


def _unknown(path: bytes, methods: Mapping[bytes, tuple[Kind, M]]) -> str:
    """Return grpc-go's text for an unknown service or method."""
    service, slash, method = path[1:].rpartition(b"/")
    if path[:1] != b"/" or not slash:
        return f"malformed method name: {quoted(path)}"
    text = service.decode("utf-8", "replace")
    if any(known.startswith(b"/" + service + b"/") for known in methods):
        return f"unknown method {method.decode('utf-8', 'replace')} for service {text}"
    return f"unknown service {text}"
