"""Times in messages about the archive."""

from datetime import UTC, datetime

_RECENT_MS = 30_000
"""Another member takes over the archive within this time."""


def time_text(time_ms: int) -> str:
    """Return a time in this machine's zone, to the second, in a form that commands accept."""
    local = datetime.fromtimestamp(time_ms // 1000, UTC).astimezone()
    text = local.isoformat(" ")
    return f"{text[:19]} {text[19:] if local.utcoffset() else 'UTC'}"


def early_end(end_ms: int, now_ms: int) -> str:
    """Return what to tell of an archive that has not been written for a while; else ""."""
    if now_ms - end_ms <= _RECENT_MS:
        return ""
    return (
        f"this archive ends at {time_text(end_ms)}. If the cluster ran after that, another member "
        "has the later changes: copy the backup directories of all members into one, and use that."
    )
