"""What the commands need from a running cluster, and the history that its member has.

The command line reaches it by gRPC, and the simulator by calls of the core.
"""

from collections.abc import Iterator, Sequence
from typing import Final, NamedTuple, Protocol

from core.model.operations import Compare
from server.history.changes import Change, Keys
from server.history.marks import Marks, Period

PAGE_KEYS: Final = 100
"""Below etcd's limit of 128 operations in a transaction."""


class Page(NamedTuple):
    """The answer to a read."""

    revision: int
    """The cluster's newest."""
    versions: Sequence[Change]
    has_more: bool = False


class Reader(Protocol):
    """Linearizable reads. Revision 0 is the newest; a compacted one raises CompactedError."""

    def read(self, key: bytes, range_end: bytes, limit: int, revision: int = 0) -> Page:
        """Return the first keys of a range."""
        ...

    def read_each(self, keys: Sequence[bytes], revision: int = 0) -> Page:
        """Return those of at most `PAGE_KEYS` keys that exist."""
        ...

    def has_lease(self, lease: int) -> bool:
        """Whether a lease is granted and has not ended."""
        ...


class Cluster(Reader, Protocol):
    """Reads, the member's history, and writes."""

    def watch(self, key: bytes, range_end: bytes, after: int, last: int) -> Iterator[Change]:
        """Yield the changes after `after` up to `last`, in order. Raises CompactedError."""
        ...

    def put_if(self, guards: Sequence[Compare], key: bytes, value: bytes, lease: int) -> int | None:
        """Write one key in one transaction, and return its revision.

        Returns None if a guard failed, the lease has ended, or the outcome is unknown.
        """
        ...

    def delete(self, key: bytes) -> None:
        """Delete one key."""
        ...


def listed(reader: Reader, keys: Keys, revision: int = 0) -> Iterator[Change]:
    """Yield the versions of some keys, read in pages."""
    start = keys.key
    while True:
        page = reader.read(start, keys.range_end, PAGE_KEYS, revision)
        yield from (each for each in page.versions if keys.is_wanted(each.key))
        if not page.has_more:
            return
        start = page.versions[-1].key + b"\0"


def looked_up(reader: Reader, keys: Sequence[bytes], revision: int = 0) -> Iterator[Change]:
    """Yield the versions of those of any number of keys that exist."""
    for start in range(0, len(keys), PAGE_KEYS):
        yield from reader.read_each(keys[start : start + PAGE_KEYS], revision).versions


class MemberSource:
    """The history of a member since its last compaction, as a `Source`."""

    def __init__(self, cluster: Cluster, first: int, last: int, marks: Marks) -> None:
        self.first = first
        self.last = last
        self._cluster = cluster
        self._marks = marks

    def changes(self, keys: Keys, after: int, last: int) -> Iterator[Change]:
        """Yield changes, by a watch. Raises CompactedError."""
        watched = self._cluster.watch(keys.key, keys.range_end, after, last)
        return (change for change in watched if keys.is_wanted(change.key))

    def versions(self, keys: Sequence[bytes], revision: int) -> Iterator[Change]:
        """Yield the versions of some keys at a revision. Raises CompactedError."""
        return looked_up(self._cluster, keys, revision)

    def state(self, keys: Keys, revision: int) -> Iterator[Change]:
        """Yield the versions of a range at a revision. Raises CompactedError."""
        return listed(self._cluster, keys, revision)

    def revision_at(self, time_ms: int) -> int | None:
        """Return the revision of a time; None before the member's start."""
        return self._marks.revision_at(time_ms)

    def period_of(self, revision: int) -> Period:
        """Return when a revision was written."""
        return self._marks.period_of(revision)
