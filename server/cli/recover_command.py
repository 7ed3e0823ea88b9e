"""`trine recover`: creates a new cluster of one member from one member's data of a lost cluster.

Rule: without `--yes` it only reports what would happen and what would be lost. It refuses while a
member runs on the directory. The old files are kept.
"""

from __future__ import annotations

import os
import time
from collections.abc import Iterator
from secrets import randbits

import click
from click.core import ParameterSource

from core.model.members import Member
from net.disk import DiskLocked, RealDisk
from net.encryption.keys import KeyMissing
from net.journal import JournalDamaged, JournalUnreadable
from net.store.errors import StoreError
from server.cli.directory_options import chosen_directory, directory_options
from server.cli.keys import given_disk, key_options
from server.cli.snapshots import anew_options
from server.configuration.data_directories import TRINE, around, owner_of
from server.configuration.memory import size_text
from server.configuration.urls import UrlError, advertised
from server.directory import layout
from server.directory.disaster_recovery import (
    BACKUP,
    Holding,
    Places,
    RebuildError,
    finish,
    holding,
    is_interrupted,
    rebuild,
    survivor,
)
from server.directory.neighbours import bar_etcd
from server.directory.opening import RefusedToStartError
from server.directory.raising import (
    NEVER,
    Raised,
    above_lost_writes,
    note_of,
    read_note,
    write_note,
)
from server.directory.records import lock_directory
from server.directory.settling import settle
from server.directory.switch import committed
from server.output import fail, say, tell


@click.command()
@directory_options
@click.option(
    "--wal-dir",
    type=click.Path(exists=True, file_okay=False),
    help="Directory of the journal, if the member runs with --wal-dir.",
)
@click.option(
    "--peer-urls", help="URLs at which other members will reach this one. [default: unchanged]"
)
@anew_options
@click.option(
    "--yes",
    is_flag=True,
    help="Create the cluster. Without this flag, only show what would be done.",
)
@key_options
def recover(
    data_dir: str | None,
    named: str | None,
    wal_dir: str | None,
    peer_urls: str | None,
    *,
    bump_revision: int,
    mark_compacted: bool,
    yes: bool,
) -> None:
    """Create a new cluster of one member from DATA_DIR, after a permanent quorum loss.

    Stop all members first. Run this command without --yes on each surviving data directory, and
    choose the one with the highest term, then the highest index: it has the newest data.

    Afterwards add the other members as new ones, with empty data directories.
    """
    directory = chosen_directory(data_dir, named)
    places = Places(directory, wal_dir or os.path.join(directory, layout.JOURNAL), given_disk())
    if not is_interrupted(directory):
        _require_own(directory)
    try:
        lock = lock_directory(RealDisk(), directory)
    except DiskLocked as fault:
        fail("recover", f"a member is running on {directory} ({fault.strerror}): stop it first.", 2)
    try:
        _recover(places, peer_urls, bump_revision=bump_revision, mark_compacted=mark_compacted,
                 is_meant=yes)  # fmt: skip
    except (RebuildError, StoreError, RefusedToStartError, JournalDamaged,
            JournalUnreadable, KeyMissing) as fault:  # fmt: skip
        fail("recover", f"{fault}.")
    except OSError as fault:
        fail(
            "recover",
            f"{fault.filename or directory}: {fault.strerror}; no data is lost: try again.",
        )
    finally:
        lock.release()


def _require_own(directory: str) -> None:
    """Refuse a directory that is not a data directory of Trine, before it is locked."""
    owner = owner_of(directory)
    if owner == TRINE:
        return
    if owner is not None:
        fail("recover", f"{directory} holds data of {owner}, not of Trine.")
    found = around(directory)
    if found is not None:
        fail(
            "recover",
            f"{directory} is not a data directory; that of {found.owner} is {found.path}.",
        )


def _recover(
    places: Places, peer_urls: str | None, *, bump_revision: int, mark_compacted: bool,
    is_meant: bool,
) -> None:  # fmt: skip
    begun = committed(places.directory)
    if is_interrupted(places.data) and (begun is None or begun.by is layout.Procedure.RECOVERY):
        if not is_meant:
            fail(
                "recover", "a recovery of this directory was interrupted: give --yes to finish it."
            )
        click.echo(f"Finished. The old files are in {finish(places)}")
        _tell_if_unbarred(places)
        return
    settle(places.directory)
    held = holding(places)
    own = _member(held, peer_urls)
    if _is_default("bump_revision") and bump_revision:
        raised = above_lost_writes(held.revision, _earlier(places.data), int(1000 * time.time()))
        bump_revision = raised - held.revision
    for line in told(places, held, own, bump_revision):
        say(line)
    if not is_meant:
        click.echo(f"\nNothing was changed. To continue: trine recover {places.data} --yes")
        return
    stamp = layout.stamp_of(time.time())
    facts = rebuild(
        places,
        # After a kill the store may lack this member, or its new address.
        None if peer_urls is None else own,
        cluster_id=randbits(64),
        bump_revision=bump_revision,
        mark_compacted=mark_compacted,
        stamp=stamp,
    )
    done = Raised(source=facts.revision - bump_revision, revision=facts.revision)
    if bump_revision and (problem := write_note(places.data, done)):
        tell("recover", problem)
    click.echo(
        f"\nDone: a cluster of one member at revision {facts.revision}. The old files are in "
        f"{os.path.join(places.data, BACKUP + stamp)}: delete them once the new cluster works.\n"
        "Start the member as before. Then add the others as new members, with empty data\n"
        "directories."
    )
    _tell_if_unbarred(places)


def _tell_if_unbarred(places: Places) -> None:
    if problem := bar_etcd(places.data):
        tell("recover", problem)


def _earlier(directory: str) -> Raised:
    """Return the last raise at this place. Root may have noted it, and this is another user."""
    try:
        return read_note(directory)
    except StoreError:
        tell(
            "recover",
            f"Cannot read {note_of(directory)}. If this directory is a copy from before the last "
            "restore or recovery, give a larger --bump-revision: else the revision may go back.",
        )
        return NEVER


def _is_default(option: str) -> bool:
    context = click.get_current_context(silent=True)
    return context is not None and context.get_parameter_source(option) is ParameterSource.DEFAULT


def told(places: Places, held: Holding, own: Member, bump_revision: int) -> Iterator[str]:
    """Yield the lines of the report: what would be done, and what would be lost."""
    yield f"{places.data}: member {held.member_id:x} of cluster {held.cluster_id:x}"
    known = [
        f"{each.id:x} {each.name or '(never started)'} at {','.join(each.peer_urls)}"
        for each in held.members
    ] or ["(none: the list is in its journal)"]
    yield f"  known members      {known[0]}"
    for each in known[1:]:
        yield f"                     {each}"
    yield f"  store              index {held.applied_index}, revision {held.revision}"
    yield f"  journal            up to term {held.last_term}, index {held.last_index}"
    yield ""
    yield "It will be replaced by a new cluster with a new ID and this one member:"
    at = f"{own.name} at {','.join(own.peer_urls)}" if own.peer_urls else "as its journal has it"
    yield f"  member             {own.id:x} {at}"
    yield f"  data               the whole journal is applied, up to index {held.last_index}"
    if bump_revision:
        yield f"  revision           raised by {bump_revision}: clients list and watch again"
    yield f"  temporary space    {size_text(3 * held.size_bytes)} in {places.data}"
    yield ""
    yield "What is lost for good:"
    yield "  - Writes that other members committed and this one has not received. To lose as few as"
    yield "    possible, run this command without --yes on every surviving data directory. Choose"
    yield "    the one with the highest term, then the highest index."
    yield "  - The data of all other members. If a majority of them still works, do not continue:"
    yield "    remove the failed members from the cluster instead."


def _member(held: Holding, peer_urls: str | None) -> Member:
    """Return the member of the new cluster, as far as the store and the option tell."""
    own = held.own or Member(held.member_id, "", ())
    urls = own.peer_urls
    if peer_urls is not None:
        try:
            urls = tuple(advertised(url) for url in peer_urls.split(",") if url.strip())
        except UrlError as fault:
            raise click.UsageError(f"--peer-urls: {fault}.") from fault
        if not urls:
            raise click.UsageError("--peer-urls: give at least one URL.")
    return survivor(held, urls)
