"""What `trine token` and `trine certs` share: the request to the member of this machine."""

import os
import sys
import time
from collections.abc import Generator, Sequence
from contextlib import contextmanager
from typing import Final

import click

from net.observe import duration
from server.cli.shell import places_of
from server.cluster.admin_client import ReachError, RefusedError, ask
from server.configuration.documents import Fields
from server.output import json_text, table, tell
from server.trust.errors import TrustError
from server.trust.names import checked_name

ASK_S_MAX: Final = 35.0
START_S_MAX: Final = 10.0
"""How long to wait for a member that a script has just started."""
WAIT_S_MAX: Final = 30.0
"""How long to wait for a leader: the first member of a cluster leads after 10 s."""
RETRY_S: Final = 0.2

data_dir_option = click.option(
    "--data-dir",
    "--storage-dir",
    "data_dir",
    type=click.Path(file_okay=False),
    default="default.trine",
    show_default=True,
    envvar="ETCD_DATA_DIR",
    show_envvar=True,
    help="Data directory of the member on this machine.",
)
write_out_option = click.option(
    "-w",
    "--write-out",
    type=click.Choice(["table", "json"]),
    default="table",
    show_default=True,
    help="Output format.",
)


def name_type(text: str) -> str:
    """Parse a name, for click. Raises ValueError."""
    try:
        return checked_name(text)
    except TrustError as error:
        raise ValueError(f"{error}.") from error


def seconds_type(text: str) -> int:
    """Parse a duration into whole seconds, for click. Raises ValueError."""
    seconds = (duration.parse(text) or 0) // (1000 * duration.MILLISECOND_NS)
    if seconds < 1:
        raise ValueError("give a duration of 1s or more, such as 15m or 720h.")
    return seconds


@contextmanager
def reporting(command: str) -> Generator[None]:
    """Print an error of the block as one sentence, and exit with 1."""
    try:
        yield
    except (TrustError, ReachError) as error:
        tell(command, f"{str(error).removesuffix('.')}.")
        sys.exit(1)


def request(data_dir: str, verb: str, fields: Fields) -> Fields:
    """Return the answer of `server.trust.service`. Raises TrustError and ReachError."""
    if not os.path.isdir(data_dir):
        raise TrustError(f"{data_dir} does not exist: give the --data-dir of a running member")
    began_s, is_told = time.monotonic(), False
    while time.monotonic() < began_s + WAIT_S_MAX:
        (place,) = places_of(None, data_dir, None, is_pinned=False)
        try:
            if ask(place, "GET", "/control/cluster", timeout_s=ASK_S_MAX)["leader"] != "0":
                return ask(place, "POST", f"/control/trust/{verb}", fields, timeout_s=ASK_S_MAX)
        except RefusedError:
            raise
        except ReachError as error:
            may_come = isinstance(error.__cause__, FileNotFoundError | ConnectionRefusedError)
            if not may_come or time.monotonic() >= began_s + START_S_MAX:
                raise TrustError(
                    f"{error} Start the member, and run this as its user or as root"
                ) from error
        if not is_told:
            is_told = True
            click.echo("Waiting for the member to run and to have a leader ...", err=True)
        time.sleep(RETRY_S)
    raise TrustError("the cluster has no leader, and nothing was done: start a majority of it")


def print_rows(columns: Sequence[str], rows: Sequence[Fields], write_out: str) -> None:
    """Print rows as a table of these columns, or as JSON."""
    if write_out == "json":
        click.echo(json_text(rows))
        return
    cells = [[row[column] for column in columns] for row in rows]
    click.echo(table([*map(str.upper, columns)], cells))
