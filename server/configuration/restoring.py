"""The setting `restore`: SOURCE, or SOURCE#LABEL to restore the same source once more."""

import re
from datetime import datetime
from hashlib import sha256
from typing import Final

from attrs import frozen

from server.configuration.backups import Location, read_location
from server.configuration.parsing import Reader

LATEST: Final = "latest"
_TIME: Final = re.compile(r"\d{4}-\d\d-\d\d[T ]\d\d:[\d:.]+ ?(Z|[+-][\d:]+)?")


@frozen
class RestoreSetting:
    """What a member restores before it starts."""

    text: str
    source: str
    """A path, a backup's name, or `LATEST`."""
    time_ms: int | None
    location: Location | None

    @property
    def mark(self) -> str:
        """A word that stands for the setting's value, in a file and towards other members."""
        return f"restore-{sha256(self.text.encode(errors='replace')).hexdigest()[:32]}"


def restore_setting(read: Reader) -> RestoreSetting | None:
    """Return the setting; None without one. Errors go to `read`."""
    text = read.text("restore").strip()
    if not text:
        return None
    source, time_ms = text.rpartition("#")[0] or text, None
    if _TIME.fullmatch(source):
        source, time_ms = LATEST, _time_ms(source)
        if time_ms is None:
            read.wrong("restore", "write a time with its zone, such as 2026-12-26T14:03:00Z")
    # With a schedule, the settings of backups have reported the faults of the location.
    reader = Reader(read.settings) if read.text("backup-schedule") else read
    location = read_location(reader) if read.text("backup-dir") else None
    return RestoreSetting(text, source, time_ms, location)


def _time_ms(text: str) -> int | None:
    try:
        when = datetime.fromisoformat(text)
    except ValueError:
        return None
    return None if when.tzinfo is None else int(1000 * when.timestamp())
