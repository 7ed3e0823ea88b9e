"""Calculates what a member will charge for another server's data, without loading that data.

Trine charges more for a key than etcd does, and kine and k8s-dqlite have no quota at all.

Rule: the result is an upper bound. Memory: the live keys without their values, and 16 bytes for
each other row.
"""

from array import array
from bisect import bisect_left
from collections.abc import Sequence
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
    """Old versions, at their full size. A compaction frees them."""


class Account:
    """The charge for the rows that were seen so far."""

    def __init__(self) -> None:
        self._number = 0
        self._live_bytes = 0
        self._costs: dict[bytes, int] = {}
        self._leases: set[int] = set()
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
            if lease:
                cost += _LEASE_ID_BYTES
                self._leases.add(lease)
            if old := self._costs.pop(key, 0):
                self._live_bytes -= old + KEY_COST_BYTES + len(key)
            if value is None:
                old += cost
            else:
                self._costs[key] = cost
                self._live_bytes += cost + KEY_COST_BYTES + len(key)
            if old:
                self._revisions.append(revision)
                self._sums.append(self._sums[-1] + old)

    def charge(self, compact_revision: int, lease_count: int | None = None) -> Charge:
        """Return the charge. Without `lease_count` all leases count that a row has named."""
        leases = len(self._leases) if lease_count is None else lease_count
        freed_bytes = self._sums[bisect_left(self._revisions, compact_revision)]
        return Charge(self._live_bytes + leases * LEASE_COST_BYTES, self._sums[-1] - freed_bytes)
