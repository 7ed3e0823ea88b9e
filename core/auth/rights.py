"""The keys that a user may read and write: the permissions of all its roles, merged into spans.

Adjacent permissions act as one, so a range may be covered by several. Source: etcd
server/auth/range_perm_cache.go (behaviour, not code).
"""

from bisect import bisect_right
from collections.abc import Iterable, Sequence
from typing import NamedTuple

from core.auth.commands import PermissionKind
from core.model.keys import EVERYTHING_ABOVE, span_end


class Permission(NamedTuple):
    """What a role may do with a key, or with the keys of [key, range_end)."""

    kind: int
    key: bytes
    range_end: bytes = b""


def is_valid_range(key: bytes, range_end: bytes) -> bool:
    """Whether a permission may name these keys."""
    return bool(key) and (not range_end or key < range_end or range_end == EVERYTHING_ABOVE)


class Spans:
    """Disjoint spans of keys, ascending; the last one may have no end."""

    __slots__ = ("_begins", "_ends")

    def __init__(self, ranges: Iterable[tuple[bytes, bytes]]) -> None:
        """Merge ranges of (key, range_end)."""
        self._begins: list[bytes] = []
        self._ends: list[bytes | None] = []
        for begin, end in sorted((key, span_end(key, end) or b"") for key, end in ranges):
            if self._ends and (self._ends[-1] is None or begin <= self._ends[-1]):
                last = self._ends[-1]
                self._ends[-1] = None if last is None or not end else max(last, end)
            else:
                self._begins.append(begin)
                self._ends.append(end or None)

    def __bool__(self) -> bool:
        return bool(self._begins)

    def cover(self, key: bytes, range_end: bytes) -> bool:
        """Whether a key, or every key of [key, range_end), is in one span.

        An empty range counts as its key, as in etcd.
        """
        at = bisect_right(self._begins, key) - 1
        if at < 0:
            return False
        end = self._ends[at]
        if end is None:
            return True
        return key < end and (not range_end or EVERYTHING_ABOVE != range_end <= end)


class Rights(NamedTuple):
    """What one user may read and write."""

    readable: Spans
    writable: Spans

    def may_read(self, key: bytes, range_end: bytes = b"") -> bool:
        """Whether the user may read these keys."""
        return self.readable.cover(key, range_end)

    def may_write(self, key: bytes, range_end: bytes = b"") -> bool:
        """Whether the user may write or delete these keys."""
        return self.writable.cover(key, range_end)


def rights_of(permissions: Sequence[Permission]) -> Rights:
    """Return what these permissions allow together."""
    reads = (PermissionKind.READ, PermissionKind.READWRITE)
    writes = (PermissionKind.WRITE, PermissionKind.READWRITE)
    return Rights(
        Spans((each.key, each.range_end) for each in permissions if each.kind in reads),
        Spans((each.key, each.range_end) for each in permissions if each.kind in writes),
    )
