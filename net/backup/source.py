"""The interface to data from which a store can be made: Trine's own, etcd's or kine's."""

from collections.abc import Iterator, Mapping, Sequence
from types import MappingProxyType
from typing import Final, Protocol

from core.model.members import BrokenMemberError, Member, Table, from_rows
from core.mvcc.loading import Facts
from net.store.batch import ChangeRow, Note
from net.store.errors import StoreError

NO_NOTES: Mapping[str, Note] = MappingProxyType({})
BUMP_REVISION: Final = 1_000_000_000
"""By default a restore raises the revision of its source by so much."""
COUNTER_MAX: Final = 1 << 62
"""A revision, version, index or term above this is damage. Each must go on counting in an int64."""


class OvertakenError(StoreError):
    """A source no longer has the changes that continue a copy of it. A new copy helps."""


class Source(Protocol):
    """Data at a path, open for reading. Raises StoreError where it is damaged.

    A source that is opened with `drops_history` yields the same rows, but forgets deleted keys, so
    that its memory depends on live data alone. A row that creates such a key again then names no
    previous row, which only a store without history allows.
    """

    @property
    def name(self) -> str:
        """What it is, for people: "a snapshot of etcd"."""
        ...

    @property
    def digest(self) -> bytes:
        """A SHA-256 that is the same for all who read the same data."""
        ...

    @property
    def notes(self) -> Mapping[str, Note]:
        """Notes of Trine's store that a restored store keeps."""
        ...

    @property
    def scrubbed(self) -> int:
        """The revision up to which compacted rows are deleted."""
        ...

    def rows(self) -> Iterator[Sequence[ChangeRow]]:
        """Yield the change rows in order, some at a time. May be called again."""
        ...

    def facts(self) -> Facts:
        """Return what there is besides the rows. Call it once `rows` has ended."""
        ...

    def close(self) -> None:
        """Close the files."""
        ...


def listed_members(table: Table) -> list[Member]:
    """Return the members that a source lists; none if that list is damaged.

    A restore makes a new list, so such damage must not keep the keys from coming back.
    """
    try:
        return list(from_rows(table)[0].values())
    except BrokenMemberError:
        return []
