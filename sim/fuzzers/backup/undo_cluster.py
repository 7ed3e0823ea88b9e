"""What an undo runs on in the simulator: a core as its cluster, and a list as its archive."""

from collections.abc import Callable, Iterator, Sequence

from core.model import errors
from core.model.answers import Answer, BatchAnswer, RangeAnswer, TxnAnswer
from core.model.operations import Command, Compare, DeleteRange, Put, Range, Txn, WriteBatch
from core.model.records import Version
from core.mvcc import ranges
from core.node import Node
from server.history.changes import Change, CompactedError, Keys
from server.history.cluster import Page
from server.history.marks import Marks, Period


class CoreCluster:
    """A `Cluster` on a node. `before_request` may let others write, or end the undo."""

    def __init__(
        self,
        node: Node,
        send: Callable[[Command], Answer | None],
        before_request: Callable[[], None] = lambda: None,
    ) -> None:
        """`send` returns the answer to a command; None if it got none."""
        self._node = node
        self._send = send
        self._before_request = before_request

    def read(self, key: bytes, range_end: bytes, limit: int, revision: int = 0) -> Page:
        """Read a range."""
        self._before_request()
        answer = self._range(Range(key, range_end, limit, revision))
        return Page(answer.revision, list(map(change_of, answer.versions)), answer.more)

    def read_each(self, keys: Sequence[bytes], revision: int = 0) -> Page:
        """Read some keys."""
        self._before_request()
        found = (one for key in keys for one in self._range(Range(key, revision=revision)).versions)
        return Page(self._node.state.revision, list(map(change_of, found)))

    def has_lease(self, lease: int) -> bool:
        """Whether a lease exists."""
        self._before_request()
        return lease in self._node.state.leases

    def watch(self, key: bytes, range_end: bytes, after: int, last: int) -> Iterator[Change]:
        """Yield changes; a compaction may overtake it between two slices."""
        keys = Keys(key, range_end)
        for first in range(after + 1, last + 1, 32):
            self._before_request()
            if first < self._node.state.compact_revision:
                raise CompactedError
            for revision in range(first, min(first + 32, last + 1)):
                for each in self._node.state.changes.at(revision):
                    if keys.has(each.key):
                        yield self._whole(each)

    def put_if(self, guards: Sequence[Compare], key: bytes, value: bytes, lease: int) -> int | None:
        """Write a key under guards."""
        self._before_request()
        answer = self._send(Txn(tuple(guards), (Put(key, value, lease),), ()))
        return answer.revision if isinstance(answer, TxnAnswer) and answer.succeeded else None

    def write_batch(self, batch: WriteBatch) -> int | None:
        """Write a batch."""
        self._before_request()
        answer = self._send(batch)
        return (
            answer.revision
            if isinstance(answer, BatchAnswer) and not answer.failed_guards
            else None
        )

    def delete(self, key: bytes) -> None:
        """Delete a key."""
        self._before_request()
        while self._send(DeleteRange(key)) is None:
            continue

    def _whole(self, version: Version) -> Change:
        """The change log may hold an old version as a delta; a read gives its value."""
        if version.is_tombstone:
            return change_of(version)
        return change_of(self._range(Range(version.key, revision=version.mod)).versions[0])

    def _range(self, query: Range) -> RangeAnswer:
        answer = ranges.read(self._node.state, query, self._node.counts)
        if answer == errors.COMPACTED:
            raise CompactedError
        assert isinstance(answer, RangeAnswer), answer
        return answer


class ListedSource:
    """A `Source` with some revisions of a list of all changes."""

    def __init__(self, log: Sequence[Change], first: int, last: int, marks: Marks) -> None:
        self.first = first
        self.last = last
        self._log = log
        self._marks = marks

    def changes(self, keys: Keys, after: int, last: int) -> Iterator[Change]:
        """Yield changes."""
        assert self.first <= after <= last <= self.last, "it reads changes that it does not have"
        return (each for each in self._log if after < each.revision <= last and keys.has(each.key))

    def versions(self, keys: Sequence[bytes], revision: int) -> Iterator[Change]:
        """Yield the versions of some keys."""
        return self.state(Keys(b"\0", b"\0", frozenset(keys).__contains__), revision)

    def state(self, keys: Keys, revision: int) -> Iterator[Change]:
        """Yield the versions of a range."""
        assert self.first <= revision <= self.last, "it reads a state that it does not have"
        newest = {each.key: each for each in self._log if each.revision <= revision}
        return (one for key, one in sorted(newest.items()) if one.create and keys.has(key))

    def revision_at(self, time_ms: int) -> int | None:
        """Return the revision of a time."""
        return self._marks.revision_at(time_ms)

    def period_of(self, revision: int) -> Period:
        """Return the time of a revision."""
        return self._marks.period_of(revision)


def change_of(version: Version) -> Change:
    """Return a version of the core as the commands have it."""
    value = None if version.is_tombstone else version.value
    return Change(version.key, version.mod, version.create, version.lease, value)
