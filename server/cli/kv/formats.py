"""The output formats of etcdctl: simple, json and fields; and yaml, which it lacks.

Rule: pure. A format yields the bytes that etcdctl prints, in pieces no larger than one key and its
value need, so a large range is never held twice.
"""

from __future__ import annotations

import json
from base64 import b64encode
from collections.abc import Iterable, Iterator
from typing import TYPE_CHECKING, Final, TypeAlias

import attrs

from net.pb import kv_pb2, rpc_pb2 as pb
from server.cli.kv.literals import in_hex, quoted

if TYPE_CHECKING:
    from google.protobuf.message import Message

Response: TypeAlias = pb.PutResponse | pb.RangeResponse | pb.DeleteRangeResponse | pb.WatchResponse
FORMATS: Final = ("simple", "json", "fields")
YAML: Final = "yaml"
"""Only for the commands that read."""


class Key(bytes):
    """A piece of output that is a stored key: a newline in it is no end of a line."""


@attrs.frozen
class Format:
    """What the flags say about the output."""

    name: str
    is_hex: bool = False
    is_value_only: bool = False
    is_count_only: bool = False
    shows_secrets: bool = attrs.field(default=False, kw_only=True)

    def pieces(self, response: Response) -> Iterator[bytes]:
        """Yield the output for one response."""
        if isinstance(response, pb.WatchResponse) and _is_progress(response):
            comment = b"# " if self.name == YAML else b""
            yield b"%sprogress notify: %d\n" % (comment, response.header.revision)
        if self.name == YAML and isinstance(response, pb.RangeResponse | pb.WatchResponse):
            from server.cli.kv.documents import documents  # Only this format pays for PyYAML.

            has_keys = not self.is_value_only
            yield from documents(response, has_keys=has_keys, shows_secrets=self.shows_secrets)
        elif self.name == "simple":
            yield from self._simple(response)
        elif self.name == "fields":
            yield from self._fields(response)
        elif isinstance(response, pb.WatchResponse):
            yield from _json_of_watch(response)
        else:
            yield from _json(response)
            yield b"\n"

    def _simple(self, response: Response) -> Iterator[bytes]:
        match response:
            case pb.PutResponse():
                yield b"OK\n"
                yield from self._pairs(_previous(response))
            case pb.RangeResponse() if self.is_count_only:
                yield b"%d\n" % response.count
            case pb.RangeResponse():
                yield from self._pairs(response.kvs)
            case pb.DeleteRangeResponse():
                yield b"%d\n" % response.deleted
                yield from self._pairs(response.prev_kvs)
            case pb.WatchResponse():
                for event in response.events:
                    yield _type_of(event) + b"\n"
                    yield from self._pairs([*_previous(event), event.kv])

    def _pairs(self, pairs: Iterable[kv_pb2.KeyValue]) -> Iterator[bytes]:
        for pair in pairs:
            if not self.is_value_only:
                yield in_hex(pair.key) if self.is_hex else Key(pair.key)
                yield b"\n"
            yield in_hex(pair.value) if self.is_hex else pair.value
            yield b"\n"

    def _fields(self, response: Response) -> Iterator[bytes]:
        header, number = response.header, b"%x" if self.is_hex else b"%d"
        yield _field(b"ClusterID", number % header.cluster_id)
        yield _field(b"MemberID", number % header.member_id)
        if header.revision > 0:
            yield _field(b"Revision", header.revision)
        yield _field(b"RaftTerm", header.raft_term)
        match response:
            case pb.PutResponse():
                yield from self._records(b"Prev", _previous(response))
            case pb.RangeResponse():
                yield from self._records(b"", response.kvs)
                yield _field(b"More", _truth(response.more))
                yield _field(b"Count", response.count)
            case pb.DeleteRangeResponse():
                yield _field(b"Deleted", response.deleted)
                yield from self._records(b"Prev", response.prev_kvs)
            case pb.WatchResponse():
                for event in response.events:
                    yield _field(b"Type", _type_of(event))
                    yield from self._records(b"Prev", _previous(event))
                    yield from self._records(b"", [event.kv])

    def _records(self, prefix: bytes, pairs: Iterable[kv_pb2.KeyValue]) -> Iterator[bytes]:
        for pair in pairs:
            yield _field(prefix + b"Key", quoted(pair.key))
            yield _field(prefix + b"CreateRevision", pair.create_revision)
            yield _field(prefix + b"ModRevision", pair.mod_revision)
            yield _field(prefix + b"Version", pair.version)
            yield _field(prefix + b"Value", quoted(pair.value))
            yield _field(prefix + b"Lease", (b"%016x" if self.is_hex else b"%d") % pair.lease)


def _is_progress(response: pb.WatchResponse) -> bool:
    return not (response.events or response.canceled or response.compact_revision)


def _previous(change: pb.PutResponse | kv_pb2.Event) -> list[kv_pb2.KeyValue]:
    return [change.prev_kv] if change.HasField("prev_kv") else []


def _type_of(event: kv_pb2.Event) -> bytes:
    return b"DELETE" if event.type == kv_pb2.Event.DELETE else b"PUT"


def _field(name: bytes, value: bytes | int) -> bytes:
    return b'"%s" : %s\n' % (name, value if isinstance(value, bytes) else b"%d" % value)


def _truth(value: bool) -> bytes:
    return b"true" if value else b"false"


def _json(message: Message) -> Iterator[bytes]:
    """Yield a message as Go's encoding/json writes it: set fields only, bytes in base64."""
    yield b"{"
    for place, (field, value) in enumerate(message.ListFields()):
        yield b'%s"%s":' % (b"," if place else b"", field.name.encode())
        if isinstance(value, bytes):
            yield b'"%s"' % b64encode(value)
        elif isinstance(value, int):
            yield _truth(value) if isinstance(value, bool) else b"%d" % value
        else:
            yield from _json(value) if hasattr(value, "ListFields") else _json_list(value)
    yield b"}"


def _json_list(messages: Iterable[Message]) -> Iterator[bytes]:
    yield b"["
    for place, message in enumerate(messages):
        yield (b"," if place else b"") + b"".join(_json(message))
    yield b"]"


def _json_of_watch(response: pb.WatchResponse) -> Iterator[bytes]:
    """Yield the structure of etcd's client, which etcdctl prints in place of the message."""
    yield b'{"Header":%s,"Events":' % b"".join(_json(response.header))
    yield from _json_list(response.events) if response.events else [b"null"]
    yield b',"CompactRevision":%d,"Canceled":%s,"Created":false,"CancelReason":%s}\n' % (
        response.compact_revision,
        _truth(response.canceled),
        json.dumps(response.cancel_reason).encode(),
    )
