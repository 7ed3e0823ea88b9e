"""The revision at which a restored or recovered cluster begins: above all that clients have seen.

No snapshot tells what clients saw after an earlier restore. Two things do:

    DIR.restored    beside the data directory, so that it outlives it: how the last restore or
                    recovery at this place raised the revision
    the clock       100,000 revisions a second, which no cluster outruns

Rule: all members of a cluster must begin at one revision, so the clock is the default only where
one member chooses for all: in `trine restore` the first leader does (`core.mvcc.raising`).
"""

import json
import os
from typing import Final

from attrs import asdict, frozen

from net.backup.source import BUMP_REVISION
from net.store.errors import StoreError
from server.configuration.atomic_files import replace_file

SUFFIX: Final = ".restored"
_EPOCH_MS: Final = 1_767_225_600_000
"""2026-01-01. Revisions keep below 14 digits for 30 years: JSON in Lua writes no more."""
_REVISIONS_A_MS: Final = 100
_NOTE_BYTES_MAX: Final = 1024


@frozen(kw_only=True)
class Raised:
    """A restore or recovery: the revision of its data, and the one that the cluster began at."""

    source: int
    revision: int


NEVER: Final = Raised(source=0, revision=0)


@frozen(kw_only=True)
class Raising:
    """Chooses the revision of a new cluster."""

    earlier: Raised
    is_alone: bool
    """Whether the cluster has one member."""
    to: int | None = None
    """The revision that the operator asks for."""
    now_ms: int | None = None
    """The time, if the operator asks for the clock."""

    def __call__(self, source: int) -> int:
        """Return the revision for data of revision `source`. Raises StoreError."""
        if self.to is not None:
            if self.to <= source:
                raise StoreError(f"--raise-to {self.to} is not above the data's revision, {source}")
            return self.to
        seen = max(source, self.earlier.revision)
        if self.now_ms is not None:
            clock = revision_of_clock(self.now_ms)
            return clock if clock > seen else seen + BUMP_REVISION
        if self.is_repeated(source):
            return self.earlier.revision
        return seen + BUMP_REVISION

    def is_repeated(self, source: int) -> bool:
        """Whether one member of several may be restored once more, while the others are not."""
        return not self.is_alone and self.earlier.source == source < self.earlier.revision

    def advice(self, done: Raised) -> str | None:
        """Return what the operator must know of the revision that was chosen."""
        if self.to is not None:
            return None
        if self.now_ms is None and self.is_repeated(done.source):
            return (
                "This backup was restored here before, and gets the same revision. If clients "
                "have used that cluster, restore again with --raise-to now."
            )
        if self.now_ms is None and self.earlier == NEVER:
            return (
                "If this cluster was restored before, on other machines, the revision may go "
                "back: then restore again with --raise-to now."
            )
        return None if self.is_alone else f"Give the other members --raise-to {done.revision}."


def revision_of_clock(now_ms: int) -> int:
    """Return the revision that stands for a time. Raises StoreError if the clock is not set."""
    if (clock := (now_ms - _EPOCH_MS) * _REVISIONS_A_MS) < BUMP_REVISION:
        raise StoreError(
            "the new revision follows this machine's clock, which is in the past: set it"
        )
    return clock


def above_lost_writes(source: int, earlier: Raised, now_ms: int) -> int:
    """Return the revision of a recovery. It does not pass the clock, which later restores use."""
    seen, clock = max(source, earlier.revision), (now_ms - _EPOCH_MS) * _REVISIONS_A_MS
    return clock if seen < clock < seen + BUMP_REVISION else seen + BUMP_REVISION


def note_of(data_dir: str) -> str:
    """Return the path of the note about a data directory."""
    return os.path.abspath(data_dir) + SUFFIX


def read_note(data_dir: str) -> Raised:
    """Return the last raise at this place. Raises StoreError."""
    path = note_of(data_dir)
    try:
        with open(path, "rb") as file:
            fields = json.loads(file.read(_NOTE_BYTES_MAX))
        return Raised(source=int(fields["source"]), revision=int(fields["revision"]))
    except (FileNotFoundError, NotADirectoryError):
        return NEVER
    except (OSError, ValueError, KeyError, TypeError, OverflowError, RecursionError) as fault:
        why = fault.strerror if isinstance(fault, OSError) else "it is damaged"
        raise StoreError(
            f"cannot read {path}, the revision of an earlier restore ({why}): give "
            "--bump-revision, or delete it"
        ) from fault


def write_note(data_dir: str, raised: Raised) -> str | None:
    """Note a raise, unless a higher one is noted; return a caution for the operator, if any."""
    folder, name = os.path.split(path := note_of(data_dir))
    try:
        earlier = read_note(data_dir)
    except StoreError:
        earlier = NEVER  # Only with --bump-revision, which the refusal offers: it is replaced.
    if raised.revision < earlier.revision:
        return (
            f"An earlier restore here began at revision {earlier.revision}. If clients used it, "
            "their watches will miss changes: restore again with --raise-to now."
        )
    try:
        replace_file(folder, name, f"{json.dumps({'format': 1, **asdict(raised)})}\n")
    except OSError as fault:
        return (
            f"Cannot write {path} ({fault.strerror}). If you restore again, give --raise-to now: "
            "else the revision may go back."
        )
    return None
