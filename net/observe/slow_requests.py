"""Warnings about slow requests, with etcd's messages and a rate limit.

Two durations are compared with their limits. A request that took longer than
`--warning-unary-request-duration` from arrival to answer is logged as "request stats"; one whose
execution alone took longer than `--warning-apply-duration` as "apply request took too long". The
fields are etcd's, so that operators' searches find them. Values are never logged, only their size.
At most `LINES_MAX` lines a second are written, because logging would slow down a busy member
further; the next line has the number of suppressed ones.

Requests are passed as path and bytes, and are parsed only if a line is written.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Final

import attrs
from google.protobuf.descriptor import FieldDescriptor
from google.protobuf.message import DecodeError, Message

from net.observe import duration
from net.observe.metrics import Metrics
from net.observe.telemetry import Logger
from net.pb import rpc_pb2

LINES_MAX: Final = 10
WINDOW_MS: Final = 1_000
SUMMARY_CHARS_MAX: Final = 2_048
PARSED_BYTES_MAX: Final = 4 << 20
"""A longer request is not described: parsing it copies its keys and values twice."""
_VALUES: Final = frozenset({"value", "password", "hashedPassword", "blob"})

_REQUESTS: Final[Mapping[str, type[Message]]] = {
    "/etcdserverpb.KV/Range": rpc_pb2.RangeRequest,
    "/etcdserverpb.KV/RangeStream": rpc_pb2.RangeRequest,
    "/etcdserverpb.KV/Put": rpc_pb2.PutRequest,
    "/etcdserverpb.KV/DeleteRange": rpc_pb2.DeleteRangeRequest,
    "/etcdserverpb.KV/Txn": rpc_pb2.TxnRequest,
    "/etcdserverpb.KV/Compact": rpc_pb2.CompactionRequest,
    "/etcdserverpb.Lease/LeaseGrant": rpc_pb2.LeaseGrantRequest,
    "/etcdserverpb.Lease/LeaseRevoke": rpc_pb2.LeaseRevokeRequest,
    "/etcdserverpb.Lease/LeaseTimeToLive": rpc_pb2.LeaseTimeToLiveRequest,
}
_PREFIXES: Final[Mapping[str, str]] = {
    "/etcdserverpb.KV/Range": "read-only range ",
    "/etcdserverpb.KV/RangeStream": "read-only range ",
}


@attrs.define(eq=False, repr=False)
class _Window:
    """Lines written in the second that began at `since_ms`, and lines suppressed since then."""

    since_ms: int
    written: int = 0
    held_back: int = 0

    def admit(self, now_ms: int) -> int | None:
        """Return how many lines were suppressed before this one; None to suppress it as well."""
        if not 0 <= now_ms - self.since_ms < WINDOW_MS:
            self.since_ms, self.written = now_ms, 0
        if self.written >= LINES_MAX:
            self.held_back += 1
            return None
        self.written += 1
        held_back, self.held_back = self.held_back, 0
        return held_back


@attrs.define(eq=False, repr=False)
class SlowLog:
    """Compares durations with the limits and writes the warnings of one member."""

    log: Logger
    metrics: Metrics
    request_ms: int
    apply_ms: int
    _requests: _Window = attrs.field(factory=lambda: _Window(0), init=False)
    _applies: _Window = attrs.field(factory=lambda: _Window(0), init=False)

    def answered(
        self, path: str, request: bytes, *, remote: str, began_ms: int, now_ms: int
    ) -> None:
        """Log and count a request that was answered now, if it took too long."""
        if now_ms - began_ms <= self.request_ms:
            return
        self.metrics.slow_requests_total += 1
        held_back = self._requests.admit(now_ms)
        if held_back is None:
            return
        self.log.warn(
            "request stats",
            **{
                "time spent": _text(now_ms - began_ms),
                "expected-duration": _text(self.request_ms),
                "remote": remote,
                "response type": path,
                "request size": len(request),
                "request content": summary(path, request),
                **_counted(held_back),
            },
        )

    def applied(self, path: str, request: bytes, *, took_ms: int, now_ms: int) -> None:
        """Log and count a request whose execution took too long."""
        if took_ms <= self.apply_ms:
            return
        self.metrics.slow_apply_total += 1
        held_back = self._applies.admit(now_ms)
        if held_back is None:
            return
        self.log.warn(
            "apply request took too long",
            **{
                "took": _text(took_ms),
                "expected-duration": _text(self.apply_ms),
                "prefix": _PREFIXES.get(path, ""),
                "request": summary(path, request),
                "response": "",
                **_counted(held_back),
            },
        )


def summary(path: str, request: bytes) -> str:
    """Return a request as etcd logs it: `key:"a" range_end:"b" limit:500`, values by their size.

    Empty for methods that etcd does not describe either, and for malformed requests.
    """
    kind = _REQUESTS.get(path)
    if kind is None:
        return ""
    if len(request) > PARSED_BYTES_MAX:
        return f"size:{len(request)}"
    message = kind()
    try:
        message.ParseFromString(request)
    except DecodeError:
        return ""
    text = ""
    for piece in _pieces(message):  # Describing all of a large request would take seconds.
        text += piece
        if len(text) > SUMMARY_CHARS_MAX:
            return f"{text[:SUMMARY_CHARS_MAX]}..."
    return text


def described(message: Message) -> str:
    """Return the fields of a message that are set, in the order of their numbers."""
    return "".join(_pieces(message))


def _pieces(message: Message) -> Iterator[str]:
    space = ""
    for field, value in message.ListFields():
        for one in value if field.is_repeated else (value,):
            if isinstance(one, Message):
                yield f"{space}{field.name}:<"
                yield from _pieces(one)
                yield ">"
            else:
                yield space + _field(field, one)
            space = " "


def _field(field: FieldDescriptor, value: object) -> str:
    if field.name in _VALUES and isinstance(value, bytes | str):
        return f"{field.name}_size:{len(value)}"
    if isinstance(value, bytes):
        return f"{field.name}:{_quoted(value[:SUMMARY_CHARS_MAX])}"
    if field.enum_type is not None and isinstance(value, int):
        known = field.enum_type.values_by_number.get(value)
        return f"{field.name}:{known.name if known is not None else value}"
    return f"{field.name}:{str(value).lower() if isinstance(value, bool) else value}"


def _quoted(data: bytes) -> str:
    """Quote bytes as Go's protobuf does, with octal escapes for all but printable ASCII."""
    escaped = (
        f"\\{chr(byte)}" if byte in b'"\\' else chr(byte) if 32 <= byte < 127 else f"\\{byte:03o}"
        for byte in data
    )
    return f'"{"".join(escaped)}"'


def _text(ms: int) -> str:
    return duration.text_of(ms * duration.MILLISECOND_NS)


def _counted(held_back: int) -> dict[str, object]:
    return {"held-back": held_back} if held_back else {}
