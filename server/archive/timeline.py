"""Timelines, and places in them.

A timeline is one history of one cluster. A writer continues it only if its own changes lead from
the timeline's chain hash to that of its state. Else it begins another, as after a gap or a restore.
"""

import re
from collections.abc import Sequence
from typing import Final, NamedTuple

from core.model.records import Version
from core.mvcc import totals

TIMELINE: Final = r"[0-9a-f]{1,16}-[0-9a-f]{1,16}-[0-9a-f]{1,16}"


class Timeline(NamedTuple):
    """The name of a timeline; `number` is random."""

    cluster_id: int
    lineage: int
    number: int

    @property
    def text(self) -> str:
        """As it stands in names."""
        return f"{self.cluster_id:x}-{self.lineage:x}-{self.number:x}"

    @property
    def id(self) -> str:
        """As people see and type it."""
        return f"{self.number:x}"


def parse_timeline(text: str) -> Timeline | None:
    """Return the timeline with this `text`, if it is one."""
    if not re.fullmatch(TIMELINE, text):
        return None
    return Timeline(*(int(each, 16) for each in text.split("-")))


class Mark(NamedTuple):
    """How far a member had applied the log at a time. Later marks sort last."""

    applied: int
    time_ms: int
    revision: int
    compact_revision: int


class Position(NamedTuple):
    """A place by revision, for keys, and by applied index, for leases, users and settings."""

    revision: int
    applied: int

    def reaches(self, other: "Position") -> bool:
        """Whether it is at or beyond another place in both."""
        return self.revision >= other.revision and self.applied >= other.applied

    def joined(self, other: "Position") -> "Position":
        """Return the first place that reaches both."""
        return Position(max(self.revision, other.revision), max(self.applied, other.applied))


class Cut(NamedTuple):
    """Where one segment ends and the next begins."""

    revision: int
    chain: int
    """The state's chain hash at that revision: a hash of all changes so far, in their order."""
    mark: Mark
    """The last mark up to there."""

    @property
    def position(self) -> Position:
        """Its place."""
        return Position(self.revision, self.mark.applied)


class Header(NamedTuple):
    """A segment has the revisions above that of `start`, up to that of `end`."""

    timeline: Timeline
    start: Cut
    end: Cut
    next_ms: int
    """All its changes were applied by this time; the last ones may follow its last mark."""


def chained(chain: int, changes: Sequence[Version]) -> int:
    """Return a chain hash after more changes, none of which is a delta."""
    return totals.totals_of(changes, chain).chain_hash
