"""Range streams: a range in chunks, all at one revision.

The first chunk has ten keys; the size then doubles or halves towards 1.5 MiB. Only the last chunk
has revision, count and more. Source: etcd 3.7 v3_server.go rangeStream (behaviour).

With another sort target than the key, and no order, a stream has the order of the unary answer:
that answer is read at once, then sent in chunks. etcd sorts each chunk separately and can skip
keys.
"""

from collections.abc import Sequence

from attrs import define

from core.model.answers import RangeAnswer, RangeChunk
from core.model.checks import KeySpan
from core.model.errors import COMPACTED, Failure
from core.model.keys import span_end
from core.model.limits import STREAM_CHUNK_BYTES, STREAM_FIRST_CHUNK_KEYS
from core.model.operations import Range
from core.model.records import Version
from core.mvcc.ranges import PageCounts, count_at, read
from core.mvcc.state import State

_SCAN_KEYS_MIN = 64
"""A chunk that lacks few keys still scans this many: deleted keys may precede the live ones."""


@define(eq=False)
class RangeCursor:
    """The progress of one range stream."""

    token: object
    query: Range
    revision: int
    """The revision that is read, fixed when the stream began."""
    head: int
    """The head when the stream began, for the last chunk's header."""
    key: bytes
    limit: int = STREAM_FIRST_CHUNK_KEYS
    sent: int = 0
    blocked: bool = False
    answer: RangeAnswer | None = None
    """The whole answer, if it is not in key order."""


def open_cursor(state: State, token: object, query: Range) -> RangeCursor:
    """Start a stream at the head, or at the query's revision."""
    revision = query.revision if query.revision > 0 else state.revision
    return RangeCursor(token, query, revision, state.revision, query.key)


def next_chunk(state: State, cursor: RangeCursor, counts: PageCounts) -> RangeChunk | Failure:
    """Return the next chunk and advance; a failure or a last chunk ends the stream."""
    query = cursor.query
    if query.count_only:
        answer = read(state, query, counts)
        if isinstance(answer, Failure):
            return answer
        return RangeChunk((), False, True, answer.revision, answer.total)
    if cursor.answer is not None:
        return _next_part(cursor, cursor.answer)
    if cursor.revision < state.compact_revision:
        return COMPACTED
    left = query.limit - cursor.sent if query.limit > 0 else cursor.limit
    limit = min(cursor.limit, left)
    end = span_end(query.key, query.range_end)
    found = _fetch(state, (cursor.key, end or b""), cursor.revision, limit + 1)
    more = len(found) > limit
    versions = found[:limit]
    cursor.sent += len(versions)
    if not more or cursor.sent == query.limit:
        total = cursor.sent
        if more:
            rest = _rest_of(query, versions[-1].key)
            total += count_at(state, rest.key, rest.range_end, cursor.revision)
        return RangeChunk(versions, query.keys_only, True, cursor.head, total, more)
    cursor.key = versions[-1].key + b"\x00"
    cursor.limit = _next_limit(limit, versions)
    return RangeChunk(versions, query.keys_only, False)


def _next_part(cursor: RangeCursor, answer: RangeAnswer) -> RangeChunk:
    versions = answer.versions[cursor.sent : cursor.sent + cursor.limit]
    cursor.sent += len(versions)
    if cursor.sent == len(answer.versions):
        return RangeChunk(versions, answer.keys_only, True, cursor.head, answer.total, answer.more)
    cursor.limit = _next_limit(cursor.limit, versions)
    return RangeChunk(versions, answer.keys_only, False)


def _fetch(state: State, span: KeySpan, revision: int, count: int) -> list[Version]:
    key, end = span[0], span[1] or None
    if revision == state.revision:
        low, high = state.index.positions(key, end)
        return state.index.versions_between(low, min(high, low + count))
    found: list[Version] = []
    rest: bytes | None = key
    while rest is not None and len(found) < count:
        wanted = max(count - len(found), _SCAN_KEYS_MIN)
        versions, rest = state.index.slice_at(rest, end, revision, wanted)
        found += versions
    return found[:count]


def _rest_of(query: Range, last_key: bytes) -> Range:
    return query._replace(key=last_key + b"\x00")


def _next_limit(limit: int, versions: Sequence[Version]) -> int:
    size = sum(len(version.framed) for version in versions)
    if size < STREAM_CHUNK_BYTES // 2:
        return limit * 2
    if size > STREAM_CHUNK_BYTES * 2:
        return max(1, limit // 2)
    return limit
