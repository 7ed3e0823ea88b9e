"""Ends answers that their clients do not read, because they hold memory outside the quota.

A long answer refers to stored versions until it is sent. Once a compaction has freed those, the
quota no longer counts them; it never counts copies, as in a keys-only list. Overdue answers may
hold a tenth of the quota together. Beyond that the largest are ended.

Time is counted in calls of `look`, one a second, so that a paused member ends no answer early.
"""

from collections.abc import Iterable
from typing import Protocol, runtime_checkable
from weakref import WeakKeyDictionary

from attrs import define

from core.node import Node
from net.observe.metrics import Metrics
from net.observe.telemetry import Logger

LOOK_MS = 1000
STALLED_LOOKS = 10
"""An answer is overdue if its client has read nothing for this many checks."""
STALLED_LOOKS_COMPACTED = 3
"""The same limit for an answer that was made before a compaction."""
COMPACTED_LOOKS = 60
"""This many checks after that compaction it is overdue, however fast its client reads."""
QUOTA_SHARE = 10


@runtime_checkable
class Holder(Protocol):
    """A gRPC connection, or a request of the JSON gateway."""

    owner: object

    def unread(self) -> Iterable[tuple[int, int, int]]:
        """Return (id, bytes held, position) of complete, unsent answers. Reads move `position`."""
        ...

    def drop_unread(self, answer_id: int, /) -> None:
        """End such an answer with an error."""
        ...


@define
class _Answer:
    compact_revision: int
    """The compact revision at the last check before the answer was made."""
    size_bytes: int = 0
    position: int = -1
    stalled_looks: int = 0
    compacted_looks: int = 0

    def look(self, size_bytes: int, position: int, compact_revision: int) -> None:
        self.stalled_looks = self.stalled_looks + 1 if position == self.position else 0
        self.compacted_looks += compact_revision != self.compact_revision
        self.size_bytes, self.position = size_bytes, position

    @property
    def is_overdue(self) -> bool:
        looks_max = STALLED_LOOKS_COMPACTED if self.compacted_looks else STALLED_LOOKS
        return self.stalled_looks >= looks_max or self.compacted_looks >= COMPACTED_LOOKS


class UnreadAnswers:
    """Watches the answers that wait in all client connections. Owned by the client port."""

    def __init__(self, node: Node, metrics: Metrics, log: Logger) -> None:
        self.due_ms = 0
        self._node = node
        self._metrics = metrics
        self._log = log
        self._holders = WeakKeyDictionary[Holder, None]()
        self._answers: dict[tuple[Holder, int], _Answer] = {}
        self._compact_revision = node.state.compact_revision

    def follow(self, holder: Holder) -> None:
        """Look at a holder's answers for as long as it exists."""
        self._holders[holder] = None

    def look(self, now_ms: int) -> None:
        """Count unread answers, and end overdue ones. Cost O(connections)."""
        self.due_ms = now_ms + LOOK_MS
        before, self._compact_revision = self._compact_revision, self._node.state.compact_revision
        known, self._answers = self._answers, {}
        for holder in self._holders:
            for answer_id, size_bytes, position in holder.unread():
                answer = known.get((holder, answer_id)) or _Answer(before)
                answer.look(size_bytes, position, self._compact_revision)
                self._answers[holder, answer_id] = answer
        self._end_overdue()
        self._metrics.unread_bytes = sum(each.size_bytes for each in self._answers.values())

    def _end_overdue(self) -> None:
        sizes = {key: each.size_bytes for key, each in self._answers.items() if each.is_overdue}
        excess = sum(sizes.values()) - self._node.config.quota_bytes // QUOTA_SHARE
        for key in sorted(sizes, key=sizes.__getitem__, reverse=True):
            if excess <= 0:
                return
            holder, answer_id = key
            holder.drop_unread(answer_id)
            del self._answers[key]
            excess -= sizes[key]
            self._metrics.unread_ended_total += 1
            self._log.warn_every(
                LOOK_MS,
                "ended an answer that its client did not read in time: it held memory outside the "
                "quota; check that client, or let it list in pages",
                remote_addr=str(holder.owner),
                size_bytes=sizes[key],
            )
