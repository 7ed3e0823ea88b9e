"""`trine acknowledge`: ends the finding and the alert that a repair has left."""

import sys
from typing import Final

import click

from net.disk import RealDisk
from server.cli.directory_options import chosen_directory, directory_options
from server.configuration.data_directories import TRINE, owner_of
from server.directory import repairs
from server.output import say, tell

_EVENTS: Final = {
    repairs.Repair.DIRECTORY: "has replaced an earlier data directory",
    repairs.Repair.FILE: "had a damaged file",
}


@click.command()
@directory_options
def acknowledge(data_dir: str | None, named: str | None) -> None:
    """Confirm that you know why DATA_DIR was repaired or replaced.

    trine doctor and the alert TrineMemberRepaired report a repair until then. First check the disk,
    and that the right volume is mounted. The member may be running. No data is changed.
    """
    directory = chosen_directory(data_dir, named)
    if owner_of(directory) != TRINE:
        tell("acknowledge", f"{directory} is not a data directory of Trine.")
        sys.exit(1)
    found = repairs.acknowledge(RealDisk(), directory)
    for each in found:
        say(f"Acknowledged that {directory} {_EVENTS[each]}.")
    if not found:
        say(f"{directory} has no repair to acknowledge.")
