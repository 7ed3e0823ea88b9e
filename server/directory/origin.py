"""Where the data of a restored or recovered directory came from: the file `restored-from`."""

import json
from typing import Final

from attrs import asdict, frozen

from net.disk import Disk
from server.directory import layout
from server.directory.records import read_text, write_text

_IDS: Final = 1 << 64


@frozen(kw_only=True)
class Origin:
    """The source of a restore or recovery."""

    restored_s: int
    revision: int
    size_bytes: int = 0
    sha256: str = ""
    """Size and hash find the backup among others, if its file does not name its cluster."""
    predecessor: int = 0
    """The id of the cluster that had this data; 0 if that is not known."""
    replaced: int = 0
    """The id of the cluster whose data was in the directory before."""
    seen: int = 0
    """The highest revision that clients are known to have seen."""


def write_origin(disk: Disk, directory: str, origin: Origin) -> None:
    """Write the file. Raises OSError."""
    write_text(disk, directory, layout.ORIGIN, f"{json.dumps({'format': 1, **asdict(origin)})}\n")


def origin_in(disk: Disk, directory: str) -> Origin | None:
    """Return the file's content; None without one. Raises ValueError if it is damaged."""
    path = f"{directory}/{layout.ORIGIN}"
    if not disk.exists(path):
        return None
    try:
        fields = json.loads(read_text(disk, path))
        numbers = {each: int(fields[each]) for each in ("restored_s", "revision", "size_bytes")}
        numbers |= {e: int(fields.get(e, 0)) % _IDS for e in ("predecessor", "replaced", "seen")}
        return Origin(sha256=str(fields["sha256"]), **numbers)
    except (ValueError, KeyError, TypeError, OverflowError, RecursionError) as fault:
        raise ValueError(f"{path} is damaged: delete it") from fault
