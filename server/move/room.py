"""Checks that moved data fits into the new member's quota, while the move can be taken back.

Trine charges more for a key than etcd does, and kine and k8s-dqlite have no quota at all.
"""

from collections.abc import Sequence

from attrs import define, field

from core.model.limits import KEY_COST_BYTES, VERSION_COST_BYTES
from net.store.batch import ChangeRow
from server.configuration.memory import needed_bytes, size_text
from server.move.running_etcd import MoveError

_MIB = 1 << 20


@define(eq=False)
class Account:
    """What a member will charge for the rows that were copied so far."""

    live_bytes: int = 0
    history_bytes: int = 0
    """An upper bound: a member keeps most old versions as deltas, and a compaction frees them."""
    _costs: dict[bytes, int] = field(factory=dict[bytes, int])

    def add(self, rows: Sequence[ChangeRow]) -> None:
        """Charge the next rows."""
        for row in rows:
            key, value = row[3], row[9]
            cost = VERSION_COST_BYTES + len(key) + len(value or b"")
            if (before := self._costs.pop(key, None)) is not None:
                self.live_bytes -= before + KEY_COST_BYTES
                self.history_bytes += before
            if value is None:
                self.history_bytes += cost
            else:
                self._costs[key] = cost
                self.live_bytes += cost + KEY_COST_BYTES

    def check(self, quota_bytes: int) -> str:
        """Return a warning if the history may not fit. Raises MoveError if the keys do not."""
        total_bytes = self.live_bytes + self.history_bytes
        if total_bytes < quota_bytes:
            return ""
        advised = (total_bytes * 3 // 2 // _MIB + 1) * _MIB
        advice = (
            f"give --quota-backend-bytes={advised} behind --, which needs "
            f"{size_text(needed_bytes(advised))} of memory"
        )
        limit = f"the quota of the new member is {size_text(quota_bytes)}"
        if self.live_bytes >= quota_bytes:
            raise MoveError(f"the keys take {size_text(self.live_bytes)}, and {limit}: {advice}")
        return (
            f"keys and history take up to {size_text(total_bytes)}, and {limit}, so it may refuse "
            f"writes until a compaction: compact the source, or {advice}"
        )
