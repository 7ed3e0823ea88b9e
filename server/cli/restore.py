"""`trine restore`: replaces the data of a stopped member; the same line on every member."""

import os
import time
from collections.abc import Iterator, Sequence
from datetime import datetime, timedelta
from functools import partial
from typing import Final

import click
from attrs import evolve
from rich.console import Console

from core.model.members import Member
from server.archive.wording import time_text
from server.cli.backup_options import location_of
from server.cli.times import ms_of, parse_time
from server.configuration.arguments import ArgumentError, ConfigFileError, Setting, read_arguments
from server.configuration.config import Config, ConfigError, data_dir_of
from server.configuration.data_directories import owner_of
from server.configuration.finding import Found, member_settings, names_directory
from server.configuration.memory import size_text
from server.configuration.parsing import Reader
from server.configuration.restoring import LATEST
from server.configuration.settings import ALL_FLAGS, Settings
from server.configuration.urls import UrlError, advertised
from server.destinations.errors import reason_of
from server.directory import layout
from server.doctor.wording import counted, span_text
from server.output import fail, say, tell
from server.process.starting import configured
from server.restore.errors import FAULTS, RestoreError
from server.restore.fetching import Wish
from server.restore.old_data import old_data
from server.restore.plan import Plan, locked, planned
from server.restore.sources import Reporter

_NO_MEMBER: Final = (
    "found no member on this machine: give its --config-file, its --manifest, or the flags of its "
    "trine serve with --data-dir."
)
_LOST_CERTS: Final = (
    f"has lost the folder {layout.CERTS}. Put your copy of it back. Without one, restore a "
    "majority of the members, remove this one, and let it join with a new token. If only a "
    "minority has the folder, name those in --members. If all have lost it, remove the setting "
    "join, and run trine certs init here first."
)


@click.command(context_settings={"ignore_unknown_options": True, "help_option_names": ["--help"]})
@click.argument("words", nargs=-1, type=click.UNPROCESSED, metavar="[SOURCE] [FLAGS]")
@click.option("--at", metavar="TIME", help='The state at a time: "14:03", 2026-12-26T14:03:00Z.')
@click.option("--revision", type=click.IntRange(1), help="The state at a revision.")
@click.option("--timeline", metavar="ID", help="One of trine backup list, if several have that.")
@click.option("--manifest", metavar="FILE", help="The member's static pod, as kubeadm writes it.")
@click.option(
    "--members",
    metavar="NAME=URL,...",
    help="Names and peer URLs of the restored cluster, if they are not those of before.",
)
@click.option("--skip-hash-check", is_flag=True, help="Accept a copied database without a hash.")
@click.option("--dry-run", is_flag=True, help="Make all checks and print the plan, and no more.")
@click.option("--yes", is_flag=True, help="Do not ask.")
def restore(
    words: Sequence[str],
    at: str | None,
    revision: int | None,
    timeline: str | None,
    manifest: str | None,
    members: str | None,
    *,
    skip_hash_check: bool,
    dry_run: bool,
    yes: bool,
) -> None:
    """Replace the data of a stopped member by a backup.

    Stop all members, run the same line on each, and start them. It prints a plan and asks.
    Certificates and your own files stay, and the old data moves into a folder.

    SOURCE is a snapshot file, a name from trine backup list, or the folder of old data that an
    earlier restore left. By default it is the newest state that backups and archive have.

    The member's settings come from /etc/trine/trine.yaml or from kubeadm's manifest. Else give
    FLAGS: its --config-file, or the flags of its trine serve.
    """
    if "-h" in words:
        say(click.get_current_context().get_help())
        return
    sources, flags = _split(words)
    if len(sources) + (at is not None) + (revision is not None) > 1 or "" in sources:
        raise click.UsageError("give at most one of SOURCE, --at and --revision, and not empty.")
    if sources and timeline:
        raise click.UsageError("--timeline chooses within the archive: leave out SOURCE.")
    found, config = _member(flags, manifest)
    read, now = Reader(found.settings), datetime.now()
    wish = Wish(
        source=sources[0] if sources else LATEST, time_ms=_time_ms(at, now), revision=revision,
        timeline=timeline or "", location=location_of(read) if read.text("backup-dir") else None,
        members=_members(members), is_hashed=not skip_hash_check,
        has_all_settings=bool(found.file or read.given("listen-client-urls")),
    )  # fmt: skip
    is_relative = wish.time_ms != _time_ms(at, now + timedelta(milliseconds=1))
    try:
        _restore(found, config, wish, is_relative=is_relative, is_dry=dry_run, is_meant=yes)
    except FAULTS as fault:
        fail("restore", f"{reason_of(fault).rstrip('.')}.")


def _restore(
    found: Found, config: Config, wish: Wish, *, is_relative: bool, is_dry: bool, is_meant: bool
) -> None:
    read = Reader(found.settings)
    # With only --data-dir it is unknown how the member listens; its start checks that again.
    is_complete = wish.has_all_settings
    with locked(config) as where, Console(stderr=True).status("reading") as status:
        old = old_data(where)
        if old.lacks_journal and not is_complete and not read.given("wal-dir"):
            raise RestoreError(
                f"the member's journal is not in {where.journal}: give its --wal-dir or its "
                f"--config-file. If the journal is lost, give --wal-dir={where.journal}"
            )
        report = Reporter(status.update, partial(tell, "restore"))
        with planned(config, where, old, wish, report) as plan:
            status.stop()
            say("\n".join(_lines(plan, found, config)))
            if is_relative and wish.time_ms and len(plan.staged.founders.members) > 1:
                exact = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(wish.time_ms // 1000))
                raise RestoreError(f"that is another time on each member: give --at {exact} to all")
            if plan.protection_refusal and is_complete:
                raise RestoreError(plan.protection_refusal.problem, plan.protection_refusal.remedy)
            plan.require_others_stopped()
            if is_dry:
                say("\nNothing was changed.")
                return
            if not is_meant and not _is_confirmed():
                raise RestoreError("nothing was changed. To restore, answer y or give --yes")
            say("\n".join(_ending(plan, wish, plan.carry_out())))


def _split(words: Sequence[str]) -> tuple[list[str], dict[str, Setting]]:
    """Return the words that belong to no flag, and the flags of `trine serve`."""
    sources, flags = list[str](), list[str]()
    wants_value = False
    for word in words:
        (flags if wants_value or word.startswith("-") else sources).append(word)
        flag = ALL_FLAGS.get(word.lstrip("-")) if word.startswith("-") and not wants_value else None
        wants_value = flag is not None and flag.kind != "bool"
    try:
        return sources, read_arguments(flags, ALL_FLAGS)
    except ArgumentError as fault:
        raise click.UsageError(str(fault)) from fault


def _member(flags: dict[str, Setting], manifest: str | None) -> tuple[Found, Config]:
    try:
        found = member_settings(flags, os.environ, manifest)
    except ConfigFileError as fault:
        fail("restore", str(fault), 2)
    data = data_dir_of(found.settings)
    if not (found.file or names_directory(found.settings) or owner_of(data)):
        fail("restore", _NO_MEMBER, 2)
    try:
        given = found.settings.given
        # With this setting the checks of a start accept a directory that only a restore mends.
        own = given.get("restore")
        setting = own if own and own.text.strip() else Setting(LATEST, "trine restore")
        config = configured(Settings({**given, "restore": setting}))
    except ConfigError as fault:
        text = "\n".join(fault.sentences)
        if "needs a certificate" in text:
            text += f"\nIn a cluster with tokens this means that {data} {_LOST_CERTS}"
        fail("restore", text, 2)
    if config.join_token is not None:
        fail("restore", f"{data} {_LOST_CERTS}")
    return found, config if setting is own else evolve(config, restore=None)


def _time_ms(at: str | None, now: datetime) -> int | None:
    try:
        return None if at is None or at.strip().lower() == LATEST else ms_of(parse_time(at, now))
    except ValueError as fault:
        raise click.BadParameter(f"{fault}.", param_hint="'--at'") from fault


def _members(text: str | None) -> list[Member]:
    urls: dict[str, list[str]] = {}
    for pair in () if text is None else text.split(","):
        name, _, url = pair.strip().partition("=")
        if not name or not url:
            raise click.UsageError(f'--members: "{pair}" is no pair; write NAME=URL.')
        try:
            urls.setdefault(name, []).append(advertised(url))
        except UrlError as fault:
            raise click.UsageError(f"--members: {fault}.") from fault
    return [Member(0, name, tuple(each)) for name, each in urls.items()]


def _lines(plan: Plan, found: Found, config: Config) -> Iterator[str]:
    staged, fetched, old = plan.staged, plan.fetched, plan.old
    age = span_text(time.time() - fetched.time_ms / 1000)
    yield f"Restore the member {staged.founders.own.name} in {config.data_dir}"
    yield f"  settings   {found.file or 'flags, variables and the old data'}"
    yield f"  source     {fetched.name}"
    yield f"  as of      {time_text(fetched.time_ms)}, {age} ago, revision {staged.revision}"
    yield (
        f"  data       {counted(staged.key_count, 'key')}, up to "
        f"{size_text(staged.charge.total_bytes)} of a quota of {size_text(config.quota_bytes)}"
    )
    yield f"  cluster    {staged.facts.cluster_id:x}, with the members from {plan.members_from}:"
    running = {each.url for each in plan.peers}
    for each in sorted(staged.founders.members, key=lambda one: one.name):
        remarks = " (learner)" * each.is_learner + " (runs)" * bool(running & {*each.peer_urls})
        yield f"             {each.name} at {','.join(each.peer_urls)}{remarks}"
    if old.fault:
        yield f"  old data   is kept, and cannot be read: {old.fault}"
    elif old.revision:
        newer = "; its later writes leave service" if old.revision > staged.revision else ""
        yield f"  old data   is kept. It has revision {old.revision}{newer}"
    if plan.protection_refusal:
        yield "  TLS        the member starts only with the protection that this data had"


def _is_confirmed() -> bool:
    try:
        return click.confirm("Restore?", err=True)
    except click.Abort:
        click.echo(err=True)
        return False


def _ending(plan: Plan, wish: Wish, aside: str) -> Iterator[str]:
    yield f"\nRestored. The old data is in {aside}" if aside else "\nRestored."
    if len(plan.staged.founders.members) > 1:
        if os.path.isdir(wish.source):
            yield f"Copy {wish.source} to the other members: their own folders differ from it."
        if plan.old.cluster_id == plan.staged.facts.cluster_id:
            yield "This data was restored before: start no member that is not restored again."
        yield (
            "Run the same line on the other members; each must show the cluster "
            f"{plan.staged.facts.cluster_id:x}."
        )
        yield "If one shows other members, give all the same --members."
        yield "Then start all members, and restart kube-apiserver and controllers."
    else:
        yield "Start the member, and restart kube-apiserver and controllers."
