"""What `trine backup` does with the archive of changes: shows, verifies, and fetches from it."""

from collections.abc import Iterator, Sequence
from datetime import UTC, datetime
from functools import partial

from rich.console import Console

from server.archive.catalogue import FOLDER, Stretch
from server.archive.reader import Archive, Point
from server.archive.restoring import checked_versions
from server.archive.segment import Segment
from server.archive.timeline import Position
from server.archive.wording import time_text
from server.configuration.memory import size_text
from server.destinations.errors import BackupError, reason_of
from server.output import table, tell
from server.restore.sources import Reporter, fetch_point


def stretches_table(stretches: Sequence[Stretch]) -> str:
    """Return from when to when a restore is possible, and the gaps between, as a table."""
    rows: list[tuple[str, ...]] = []
    for before, each in zip((None, *stretches), stretches, strict=False):
        if before is not None and (gap := _gap(before, each)) is not None:
            rows.append(("-", time_text(before.to_ms), time_text(each.from_ms), "-", "-", gap))
        first_ms, first = _beginning(each)
        size = size_text(sum(file.size_bytes for file in each.files))
        rows.append((
            each.timeline.id, time_text(first_ms), time_text(max(first_ms, each.to_ms)),
            f"{first} to {each.last}", size, "yes" if each.bases else "no: it has no backup",
        ))  # fmt: skip
    return table(("TIMELINE", "FROM", "TO", "REVISIONS", "SIZE", "RESTORABLE"), rows)


def stretch_document(stretch: Stretch) -> dict[str, object]:
    """Return a stretch for programs."""
    first_ms, first = _beginning(stretch)
    return {
        "timeline": stretch.timeline.id,
        "cluster": f"{stretch.timeline.cluster_id:x}",
        "restorable": bool(stretch.bases),
        "from": _utc(first_ms),
        "to": _utc(max(first_ms, stretch.to_ms)),
        "first_revision": first,
        "last_revision": stretch.last,
        "files": len(stretch.files),
        "size": sum(each.size_bytes for each in stretch.files),
    }


def verify_changes(archive: Archive) -> Iterator[tuple[bool, str]]:
    """Read every segment, and follow the chain hashes from the oldest backup of its stretch.

    Yield for each stretch whether it is sound, and a line about it.
    """

    def read(start: Position, segment: Segment, _known: int) -> None:
        if not start.reaches(segment.header.end.position):
            checked_versions(segment)
            segment.facts()

    stretches = archive.stretches()
    for each in stretches:
        name = f"{FOLDER} of timeline {each.timeline.id}"
        start, chain = each.start, None
        if each.bases:
            start, chain = each.bases[0].position, each.bases[0].chain
        own = [other for other in stretches if other.timeline == each.timeline]
        if not each.bases and each is own[-1] and any(other.bases for other in own):
            yield False, f"{name}: files are missing before revision {each.after + 1}"
            continue
        end = Position(each.last, 0)
        try:
            with Console(stderr=True).status(f"verifying the {name}"):
                for _ in archive.walk(each.timeline, start, chain, end, partial(read, start)):
                    pass
        except (BackupError, OSError) as fault:
            yield False, f"{name}: {reason_of(fault)}"
        else:
            yield True, f"{name}: whole from revision {start.revision} to {each.last}"
    yield from ((False, str(each)) for each in archive.damage)


def fetched_point(archive: Archive, point: Point, scratch: str) -> tuple[str, str]:
    """Write the state at a point into a directory and verify it; return its path, and its backup.

    Raises BackupError and OSError.
    """
    with Console(stderr=True).status("reading a backup") as status:
        report = Reporter(status.update, partial(tell, "backup fetch"))
        return fetch_point(archive, point, scratch, report)


def _beginning(stretch: Stretch) -> tuple[int, int]:
    """Return the first time, a whole second, and the first revision that a stretch can restore."""
    if not stretch.bases:
        return stretch.from_ms, stretch.after
    base = stretch.bases[0]
    return -(-base.saved_ms // 1000) * 1000, base.position.revision


def _gap(before: Stretch, after: Stretch) -> str | None:
    if before.timeline[:2] != after.timeline[:2]:
        return "no: a restore, or another cluster"
    if before.last < after.after:
        return f"no: a gap, revisions {before.last + 1} to {after.after} are missing"
    return "no: a gap" if before.to_ms < after.from_ms else None


def _utc(time_ms: int) -> str:
    return datetime.fromtimestamp(time_ms // 1000, UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
