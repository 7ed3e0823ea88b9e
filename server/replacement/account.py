"""Calculates what a member will charge for another server's data, without loading that data.

Trine charges more for a key than etcd does, and kine and k8s-dqlite have no quota at all.

Rule: the result is an upper bound. Memory: the live keys without their values, and 16 bytes for
each other row unless history is dropped.
"""

from array import array
from bisect import bisect_left
from collections.abc import Mapping, Sequence
from types import MappingProxyType
from typing import Final, NamedTuple

from core.model.limits import KEY_COST_BYTES, LEASE_COST_BYTES, VERSION_COST_BYTES
from net.store.batch import ChangeRow

_FRAME_BYTES: Final = 32
"""Tags, sizes, revisions and version around a key and its value."""
_LEASE_ID_BYTES: Final = 11


class Charge(NamedTuple):
    """What counts against the quota."""

    live_bytes: int = 0
    """Keys and leases."""
    history_bytes: int = 0
    """Old versions, at their full size. A compaction frees them, and a move can drop them."""
    directories: Mapping[bytes, int] = MappingProxyType({})
    """The live bytes of keys, by what they have before their last slash."""

    @property
    def total_bytes(self) -> int:
        """Live data and history."""
        return self.live_bytes + self.history_bytes


class Account:
    """The charge for the rows that were seen so far."""

    def __init__(self, *, drops_history: bool = False) -> None:
        self._drops_history = drops_history
        self._number = 0
        self._live_bytes = 0
        self._costs: dict[bytes, int] = {}
        self._directories: dict[bytes, int] = {}
        self._leases: dict[bytes, int] = {}
        """The lease of each live key that has one."""
        self._old_leases: set[int] = set()
        self._revisions = array("q")
        """When versions became history."""
        self._sums = array("q", (0,))
        """The cost of all that became history before each of them, and last of all."""

    def add(self, rows: Sequence[ChangeRow]) -> None:
        """Charge the next rows; those of a second pass over a source are not charged again."""
        for number, revision, _, key, _, _, _, lease, _, value in rows:
            if number <= self._number:
                continue
            self._number = number
            cost = VERSION_COST_BYTES + _FRAME_BYTES + len(key) + len(value or b"")
            if (old_lease := self._leases.pop(key, 0)) and not self._drops_history:
                self._old_leases.add(old_lease)
            if lease:
                cost += _LEASE_ID_BYTES
                self._leases[key] = lease
            before_bytes = self._live_bytes
            if old := self._costs.pop(key, 0):
                self._live_bytes -= old + KEY_COST_BYTES + len(key)
            if value is None:
                old += cost
            else:
                self._costs[key] = cost
                self._live_bytes += cost + KEY_COST_BYTES + len(key)
            self._grow(key.rpartition(b"/")[0], self._live_bytes - before_bytes)
            if old and not self._drops_history:
                self._revisions.append(revision)
                self._sums.append(self._sums[-1] + old)

    @property
    def key_count(self) -> int:
        """The number of live keys."""
        return len(self._costs)

    def charge(self, compact_revision: int, lease_count: int | None = None) -> Charge:
        """Return the charge. Without `lease_count` all leases count that a kept row names."""
        if lease_count is None:
            lease_count = len(self._old_leases.union(self._leases.values()))
        freed_bytes = self._sums[bisect_left(self._revisions, compact_revision)]
        live_bytes = self._live_bytes + lease_count * LEASE_COST_BYTES
        return Charge(live_bytes, self._sums[-1] - freed_bytes, dict(self._directories))

    def _grow(self, directory: bytes, grown_bytes: int) -> None:
        if size_bytes := self._directories.pop(directory, 0) + grown_bytes:
            self._directories[directory] = size_bytes
