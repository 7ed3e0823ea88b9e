"""The settings that take effect once for a directory: the file `done-at-start` has a line for each.

A procedure stages the file with its data, so both count at the same moment.
"""

from typing import Final

from net.disk import Disk
from server.configuration.config import Config
from server.directory import layout
from server.directory.records import read_text

FORCED: Final = "force-new-cluster"


def done_in(disk: Disk, data: str) -> list[str]:
    """Return the marks of the settings that have taken effect. Raises OSError."""
    path = f"{data}/{layout.DONE_AT_START}"
    return read_text(disk, path).split() if disk.exists(path) else []


def done_text(disk: Disk, config: Config) -> str:
    """Return the file's content once a member's settings have taken effect. Raises OSError."""
    marks = done_in(disk, config.data_dir)
    marks += [] if config.restore is None else [config.restore.mark]
    marks += [FORCED] if config.forces_new_cluster else []
    return "".join(f"{each}\n" for each in dict.fromkeys(marks))
