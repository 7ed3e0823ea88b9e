"""`trine rejoin`: allows the cluster to replace one data directory that it does not accept.

Rule: it moves and deletes nothing. It only records the operator's consent (`net.peers.consent`).
"""

import sys

import click

from net.disk import RealDisk
from net.peers.consent import Consent
from server.cli.directory_options import chosen_directory, directory_options
from server.configuration.data_directories import TRINE, around, owner_of
from server.output import say, tell


@click.command()
@directory_options
@click.option("--cancel", is_flag=True, help="Take the consent back, if it was not yet used.")
@click.option(
    "--accept-copies",
    is_flag=True,
    help="Keep this directory instead, and let members on older copies elect it.",
)
def rejoin(
    data_dir: str | None, named: str | None, *, cancel: bool, accept_copies: bool = False
) -> None:
    """Give up the data in DATA_DIR, so that its member gets the data of the cluster's leader.

    Use it where trine doctor or the member's log names it: for a directory with another history,
    or with --replace-data-directories=false. The member may be running. It keeps its files until
    it has the leader's data, and then moves them to DATA_DIR/before-join-TIME. Nothing happens to
    a directory that the leader accepts.

    If copies of all members were put back and elect no leader, use --accept-copies on the one that
    trine doctor names. Writes that this member lacks are lost.
    """
    directory = chosen_directory(data_dir, named)
    if owner_of(directory) != TRINE:
        found = around(directory)
        hint = "" if found is None else f"; that of {found.owner} is {found.path}"
        tell("rejoin", f"{directory} is not a data directory of Trine{hint}.")
        sys.exit(1)
    consent = Consent(RealDisk(), directory)
    if cancel:
        consent.withdraw()
        consent.to_copies.withdraw()
        say(f"The cluster may no longer replace {directory} on this consent.")
        return
    if accept_copies:
        consent.withdraw()
        consent.to_copies.give()
        say(
            f"Members on older copies may now elect the member of {directory}. Once a majority "
            "runs, that takes a few seconds; trine doctor shows the result."
        )
        return
    consent.to_copies.withdraw()
    consent.give()
    say(
        f"The cluster may now replace {directory}. Once its member runs and reaches a leader, that "
        "takes about 10 election timeouts and a snapshot; trine doctor shows the result."
    )
