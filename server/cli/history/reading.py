"""`trine history` and `trine diff`. They only read, and hide the values of Secrets."""

from collections import deque
from collections.abc import Callable, Iterable
from typing import Any, Final, TypeVar

import click

from server.cli.history.session import fail, scope_options, session
from server.cli.history.wording import absence, entry_document, entry_text
from server.cli.times import time_text
from server.doctor.wording import counted
from server.history.changes import Past
from server.history.names import Layout
from server.history.reports import Action, Entry, Transition, each_change, entry_of, net_changes
from server.history.undoing import Since
from server.output import json_text, say

_WHAT: Final = """\b
WHAT is named as for kubectl, or is a key:
  cm/settings -n shop    configmaps/shop/settings    deploy -n shop    nodes
  /app/colour            /app/ --prefix
Events and Leases are left out unless they are named."""
_COMMAND = TypeVar("_COMMAND", bound=Callable[..., object])


def _output_options(command: _COMMAND) -> _COMMAND:
    secrets = click.option("--show-secrets", is_flag=True, help="Print the values of Secrets.")
    write_out = click.option(
        "-w",
        "--write-out",
        type=click.Choice(["simple", "json"]),
        default="simple",
        show_default=True,
        help="With json, one document a line, and whole values.",
    )
    return secrets(write_out(command))


@click.command(epilog=_WHAT)
@click.option(
    "--limit",
    type=click.IntRange(0, 1_000_000),
    default=100,
    show_default=True,
    metavar="N",
    help="Show only the newest N changes; 0 for all.",
)
@_output_options
@scope_options
def history(limit: int, show_secrets: bool, write_out: str, **options: Any) -> None:
    """Show each change of an object or a key: revision, time, writer and changed fields.

    It reads the member's history, and the archive for what is compacted. The writer is the name
    that a client gave itself in managedFields; deletions and encrypted values name none.
    """
    if not options["words"] and options["namespace"] is None:
        raise click.UsageError("name an object or a key, such as: configmaps/shop/settings")
    with session("history", options) as current:
        scope, since = current.scope().without_fleeting(), current.since()

        def changes(past: Past) -> Iterable[Transition]:
            after = _after(past, since)
            current.warn_of_limits(past, since, after, past.last)
            return each_change(past, scope.keys, after)

        found: Iterable[Transition]
        if limit:
            past, newest = current.read(scope, lambda past: deque(enumerate(changes(past)), limit))
            if newest and (earlier := newest[0][0]):
                current.warn(f"left out {counted(earlier, 'earlier change')}: see --limit.")
            found = (each for _, each in newest)
        else:
            found = changes(past := current.past(scope))
        entries = (entry_of(each, past, is_sum=False, shows_secrets=show_secrets) for each in found)
        if not _print(entries, scope.layout, write_out):
            after = _after(past, since)
            if since is None and past.first > 1:
                current.warn(current.beginning(past))
            fail(
                "history",
                f"{absence(f'change of {scope.label}', past, after)}.{current.hint}",
            )


@click.command(epilog=_WHAT)
@click.option("--show-status", is_flag=True, help="Also show changes of the status of objects.")
@_output_options
@scope_options
def diff(show_secrets: bool, write_out: str, show_status: bool = False, **options: Any) -> None:
    """Show what is not as it was at a time: in a namespace, a resource, a prefix, or all keys.

    Each line has the revision and the time of the last change, and who wrote the spec. What was
    created and deleted again is not shown; trine history has it.
    """
    if options["since"] is None and options["since_revision"] is None:
        raise click.UsageError('say since when, such as: --since "10m ago"')
    with session("diff", options) as current:
        scope, since = current.scope().with_contents().without_fleeting(), current.since()
        past, found = current.read(
            scope, lambda past: net_changes(past, scope.keys, _after(past, since))
        )
        after = _after(past, since)
        current.warn_of_limits(past, since, after, past.last)
        when = "" if since is None or since.time_ms is None else f" for {time_text(since.time_ms)}"
        every = (
            entry_of(each, past, is_sum=True, shows_secrets=show_secrets, shows_status=show_status)
            for each in found
        )
        entries = [
            one
            for one in every
            if show_status or one.differences or one.action is not Action.CHANGED
        ]
        count = counted(len(entries), "difference")
        hint = "" if found else current.hint
        if hidden := len(found) - len(entries):
            hint = f" --show-status shows {hidden:,} more."
        current.warn(
            f"{count} in {scope.label} between revision {after}{when} and {past.last}.{hint}"
        )
        _print(entries, scope.layout, write_out)


def _after(past: Past, since: Since | None) -> int:
    return past.first if since is None else past.readable(since.revision_in(past))


def _print(entries: Iterable[Entry], layout: Layout, write_out: str) -> int:
    """Print entries as they come; return how many there were."""
    count = 0
    for entry in entries:
        count += 1
        is_json = write_out == "json"
        say(json_text(entry_document(entry, layout)) if is_json else entry_text(entry, layout))
    return count
