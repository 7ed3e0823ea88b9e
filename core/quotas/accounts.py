"""The table of counts: an account for each resource and each limited prefix, in bounded number.

Each key is counted once, in a `Cell`: the keys with the same resource and the same limited
prefixes. An `Account` is a sum of cells. `core.quotas.counts` fills them.
"""

from array import array
from bisect import bisect_right
from struct import Struct

from core.quotas.limits import UNLIMITED_BYTES, Limit, Limits
from core.quotas.report import Count
from core.quotas.resources import Resource, resource_of

RESOURCES_MAX = 10_000
"""Resources of Kubernetes that are counted apart: 100 tenants with 100 each."""
OTHER_PREFIXES_MAX = 500
"""Likewise for other keys, so that they cannot crowd out resources."""
DIRECTORIES_MAX = 32_768
"""Directories whose cell is remembered, if they are no longer than `DIRECTORY_BYTES_MAX`."""
DIRECTORY_BYTES_MAX = 256

_NUMBER = Struct("q")


class OldVersions:
    """Sizes of old versions, by the ascending compact revisions that free them.

    Both are packed numbers of 64 bits, to which the native module can append.
    """

    __slots__ = ("_summed", "_summed_bytes", "revisions", "sizes")

    def __init__(self) -> None:
        self.revisions = bytearray()
        self.sizes = bytearray()
        self._summed = self._summed_bytes = 0
        """Up to this offset the sizes have this sum."""

    def __len__(self) -> int:
        return len(self.sizes) // _NUMBER.size

    def add(self, revision: int, size_bytes: int) -> None:
        """Add a version that a compaction at `revision` frees."""
        self.revisions += _NUMBER.pack(revision)
        self.sizes += _NUMBER.pack(size_bytes)

    def size_bytes(self) -> int:
        """Return the sum. Cost O(versions added since the last call)."""
        if self._summed < len(self.sizes):
            self._summed_bytes += sum(array("q", self.sizes[self._summed :]))
            self._summed = len(self.sizes)
        return self._summed_bytes

    def compact(self, revision: int) -> None:
        """Drop what a compaction at this revision frees."""
        if not self.sizes:
            return
        with memoryview(self.revisions).cast("q") as revisions:
            end = bisect_right(revisions, revision) * _NUMBER.size
        self._summed_bytes -= sum(array("q", self.sizes[: min(end, self._summed)]))
        self._summed = max(0, self._summed - end)
        del self.revisions[:end], self.sizes[:end]


class Account:
    """The keys of one resource, or below one prefix, and the limit on them."""

    __slots__ = (
        "cells", "earlier", "limit", "limit_bytes", "prefix", "refused", "resource", "room_bytes",
    )  # fmt: skip

    def __init__(self, prefix: bytes, resource: Resource | None) -> None:
        self.prefix = prefix
        self.resource = resource
        """None for a limited prefix."""
        self.cells: list[Cell] = []
        self.limit: Limit | None = None
        self.limit_bytes = self.room_bytes = UNLIMITED_BYTES
        self.refused = 0
        self.earlier = Count()
        """The writes from before these counts began."""

    @property
    def live_bytes(self) -> int:
        """The live keys with their newest versions."""
        return self.limit_bytes - self.room_bytes

    def set_limit(self, limit: Limit | None) -> None:
        """Replace the limit."""
        live_bytes = self.live_bytes
        self.limit_bytes = UNLIMITED_BYTES if limit is None else limit.size_bytes
        self.room_bytes = self.limit_bytes - live_bytes
        self.limit = None if limit is None or limit.is_unlimited else limit

    def written(self) -> Count:
        """Return only its writes and their bytes."""
        writes, written_bytes = self.earlier.writes, self.earlier.written_bytes
        for cell in self.cells:
            writes, written_bytes = writes + cell.sums[2], written_bytes + cell.sums[3]
        return Count(writes=writes, written_bytes=written_bytes)


class Cell:
    """The keys that belong to the same accounts."""

    __slots__ = ("accounts", "buried", "guards", "replaced", "sums")

    def __init__(self, accounts: tuple[Account, ...], guards: tuple[Account, ...]) -> None:
        self.accounts = accounts
        self.guards = guards
        """The accounts whose limits may refuse a write to these keys, narrowest first."""
        self.sums = array("q", (0, 0, 0, 0))
        """Keys, live bytes, writes and written bytes."""
        self.replaced = OldVersions()
        self.buried = OldVersions()
        """Tombstones, which go a revision later than what they replace."""

    def wrote(self, size_bytes: int) -> None:
        """Count a write."""
        self.sums[2] += 1
        self.sums[3] += size_bytes

    def grow(self, keys: int, grown_bytes: int) -> int:
        """Add live keys and bytes, or take some away; return the least room of its accounts."""
        self.sums[0] += keys
        self.sums[1] += grown_bytes
        least_bytes = UNLIMITED_BYTES
        for account in self.accounts:
            account.room_bytes -= grown_bytes
            if account.room_bytes < least_bytes:
                least_bytes = account.room_bytes
        return least_bytes

    def count(self) -> Count:
        """Return its count."""
        keys, live_bytes, writes, written_bytes = self.sums
        old_versions = len(self.replaced) + len(self.buried)
        old_bytes = self.replaced.size_bytes() + self.buried.size_bytes()
        return Count(keys, live_bytes, old_versions, old_bytes, writes, written_bytes)


class Accounts:
    """A bounded table of accounts, and the cell of each key. A key never changes its cell."""

    def __init__(self, limits: Limits) -> None:
        self.prefixes = {prefix: Account(prefix, None) for prefix in sorted(limits.by_prefix)}
        self.resources: dict[bytes, Account] = {}
        self.others = Account(b"", None)
        """The resources for which the table had no room."""
        self.cells: dict[tuple[Account, Account | None, tuple[Account, ...]], Cell] = {}
        self.by_directory: dict[bytes | None, Cell] = {}
        """A cache for `cell_of`: by `directory_of`."""
        self._rows_left = {True: RESOURCES_MAX, False: OTHER_PREFIXES_MAX}
        self._lengths = sorted({len(prefix) for prefix in self.prefixes}, reverse=True)
        self._divided = {directory_of(each) for each in self.prefixes if not each.endswith(b"/")}
        """Directories of which only some keys are below a limited prefix."""
        self._limits = limits
        self.set_limits(limits)

    def set_limits(self, limits: Limits) -> None:
        """Give each account its limit. A prefix that has no account stays without one."""
        self._limits = limits
        for account in self.all():
            self._set_limit(account)

    def all(self) -> list[Account]:
        """Return the accounts of limited prefixes and of resources."""
        return [*self.prefixes.values(), *self.resources.values()]

    def cell_of(self, key: bytes) -> Cell:
        """Return the cell of a key."""
        directory = directory_of(key)
        if (cell := self.by_directory.get(directory)) is not None:
            return cell
        cell = self._find_cell(key)
        if directory not in self._divided and len(directory or b"") <= DIRECTORY_BYTES_MAX:
            if len(self.by_directory) >= DIRECTORIES_MAX:
                self.by_directory.clear()
            self.by_directory[directory] = cell
        return cell

    def of_resource(self, resource: Resource) -> Account:
        """Return the account of a resource; `others` if the table is full."""
        if (account := self.resources.get(resource.prefix)) is not None:
            return account
        if not self._rows_left[bool(resource.name)]:
            return self.others
        self._rows_left[bool(resource.name)] -= 1
        account = self.resources[resource.prefix] = Account(resource.prefix, resource)
        self._set_limit(account)
        return account

    def _set_limit(self, account: Account) -> None:
        if account.resource is None:
            account.set_limit(self._limits.by_prefix.get(account.prefix))
        else:
            account.set_limit(self._limits.of_resource(account.resource))

    def _find_cell(self, key: bytes) -> Cell:
        resource = resource_of(key)
        own = self.of_resource(resource)
        heads = (key[:length] for length in self._lengths if length <= len(key))
        above = [self.prefixes[head] for head in heads if head in self.prefixes]
        spared = resource.spared_by(key)
        guards = [each for each in above if len(each.prefix) not in spared]
        if not spared:
            guards.insert(0, own)
        place = own, above[0] if above else None, tuple(guards)
        if (cell := self.cells.get(place)) is None:
            guards = sorted(guards, key=lambda each: -len(each.prefix))
            cell = self.cells[place] = Cell((own, *above), tuple(guards))
            for account in cell.accounts:
                account.cells.append(cell)
        return cell


def directory_of(key: bytes) -> bytes | None:
    """Return a key before its last slash; None if it has no slash."""
    head, slash, _ = key.rpartition(b"/")
    return head if slash else None
