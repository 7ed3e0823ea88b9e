"""Times in messages about the archive."""

from datetime import UTC, datetime


def time_text(time_ms: int) -> str:
    """Return a time in this machine's zone, to the second, in a form that commands accept."""
    local = datetime.fromtimestamp(time_ms // 1000, UTC).astimezone()
    text = local.isoformat(" ")
    return f"{text[:19]} {text[19:] if local.utcoffset() else 'UTC'}"
