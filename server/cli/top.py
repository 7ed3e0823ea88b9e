"""`trine top`: what each resource holds, and who writes to it."""

import json
import os
import shutil
import sys
import time
from collections.abc import Iterator
from contextlib import suppress
from threading import Thread
from typing import Any, Final

import attrs
import click

from core.model.errors import PERMISSION_REFUSED, USER_EMPTY
from net.pb import doctor_pb2 as pb
from net.store.escaping import printable
from server.cli.client import DURATION, access_of, access_options
from server.cli.examining import EXAMINING_S
from server.cli.terminal import is_screen, whole_screen
from server.cli.top_screen import KEYS, Line, report, screen, sorted_rows
from server.client.calls import Access, CallError, Connection, call, connected
from server.client.failover import Failover, NoAnswerError
from server.configuration.memory import size_text
from server.doctor.activity import Activity, Row
from server.doctor.facts import Usage, from_json, to_json
from server.output import fail, json_text, table, tell

INTERVAL_S: Final = 2.0
_COUNTING_S: Final = 60.0
_KEYS_S: Final = 0.1


@click.command()
@access_options
@click.option(
    "--sort",
    type=click.Choice(list(KEYS.values())),
    default="writes",
    show_default=True,
    help="The order of the rows.",
)
@click.option("--once", is_flag=True, help="Print all rows once, and end.")
@click.option(
    "--namespaces",
    is_flag=True,
    help="Count all keys once, and print the largest resources by namespace.",
)
@click.option(
    "--interval",
    type=DURATION,
    help="Time between two updates.  [default: 2s in a terminal, else only one output]",
)
@click.option(
    "-w",
    "--write-out",
    type=click.Choice(["table", "json"]),
    default="table",
    show_default=True,
    help="A table, or JSON on one line.",
)
def top(
    sort: str,
    once: bool,
    interval: float | None,
    write_out: str,
    namespaces: bool = False,
    **shared: Any,
) -> None:
    """Show size, writes, watchers and writers by resource of Kubernetes, or by prefix.

    SIZE includes the OLD versions, which a compaction frees. Rates cover the last 5 to 10 s. WATCH
    counts the watchers of all members. LIMIT is the used share of a limit of `trine quota`. WRITER
    is the client that managedFields name. With users enabled it needs root.
    """
    if once and interval is not None:
        raise click.UsageError("--once and --interval exclude each other: choose one.")
    if namespaces:
        if interval is not None:
            raise click.UsageError("--namespaces counts once: leave out --interval.")
        _print_namespaces(_namespaces(access_of(**shared)), write_out)
        return
    answers = _answers(access_of(**shared), interval or INTERVAL_S)
    first = next(answers)
    if isinstance(first, str):
        tell("top", first)
        sys.exit(1)
    with suppress(KeyboardInterrupt, EOFError):
        if write_out == "table" and not once and is_screen():
            _show_live(_Newest(first, answers), sort)
            return
        _print(first, sort, write_out)
        for answer in () if interval is None else answers:
            if write_out == "table":
                click.echo()
            _print(answer, sort, write_out)


def _answers(access: Access, interval_s: float) -> Iterator[Activity | str]:
    """Yield the figures for ever, or why no endpoint gives them.

    A connection is kept while it works: each login costs the cluster a hash and a write.
    """
    patient = attrs.evolve(access, timeout_s=access.timeout_s + EXAMINING_S)
    while True:
        try:
            yield from _activities(patient, interval_s)
        except NoAnswerError as end:
            yield printable("; ".join(_explained(*each) for each in end.faults.items()))
        time.sleep(interval_s)


def _activities(access: Access, interval_s: float) -> Iterator[Activity]:
    """Yield the figures until all endpoints have failed in a row. Raises NoAnswerError."""
    failover = Failover(access.endpoints)
    while True:
        endpoint = failover.next_endpoint()
        try:
            with connected(access, endpoint) as member:
                while True:
                    due_s = time.monotonic() + interval_s
                    yield _activity(member)
                    failover.note_answer()
                    time.sleep(max(0.0, due_s - time.monotonic()))
        except CallError as fault:
            failover.note_failure(endpoint, fault, patience_s=0)


def _activity(member: Connection) -> Activity:
    """Raises CallError."""
    answer = member.ask("/trinepb.Doctor/Top", b"", pb.TopResponse.FromString)
    try:
        return from_json(Activity, json.loads(answer.activity))
    except (TypeError, ValueError) as fault:
        raise CallError(f"{member.endpoint}: cannot read its answer: {fault}") from fault


def _namespaces(access: Access) -> Usage:
    """Return the count of the first member that makes one; else end the command."""
    patient = attrs.evolve(access, timeout_s=access.timeout_s + _COUNTING_S)
    request, faults = pb.TopRequest(namespaces=True).SerializeToString(), list[str]()
    for endpoint in access.endpoints:
        try:
            answer = call(
                patient, endpoint, "/trinepb.Doctor/Top", request, pb.TopResponse.FromString
            )
            if answer.namespaces:
                return from_json(Usage, json.loads(answer.namespaces))
            faults.append(f"{endpoint}: --namespaces needs a member of 0.3.0 or later")
        except CallError as fault:
            faults.append(_explained(endpoint, fault))
        except (TypeError, ValueError) as fault:
            faults.append(f"{endpoint}: cannot read its answer: {fault}")
    fail("top", printable("; ".join(faults)))


def _print_namespaces(usage: Usage, write_out: str) -> None:
    if write_out == "json":
        click.echo(json_text(to_json(usage)))
        return
    rows = [
        (each.prefix, size_text(each.size_bytes), f"{each.keys:,}", f"{each.old_versions:,}")
        for each in usage.prefixes or ()
    ]
    click.echo(table(("RESOURCE AND NAMESPACE", "SIZE", "KEYS", "OLD"), rows))


def _explained(endpoint: str, fault: CallError) -> str:
    if fault.is_unimplemented:
        return f"{endpoint}: this is etcd, or a release of Trine before 0.2.0"
    if fault.details in (USER_EMPTY.text, PERMISSION_REFUSED.text):
        return f"{endpoint}: users are enabled, and only root sees prefixes: give --user root"
    return str(fault)


class _Newest:
    """The last answer. A thread waits for the next, so that keys work while a member hangs."""

    def __init__(self, first: Activity, answers: Iterator[Activity | str]) -> None:
        self.activity = first
        self.trouble = ""
        Thread(target=self._follow, args=(answers,), daemon=True).start()

    def _follow(self, answers: Iterator[Activity | str]) -> None:
        since = time.strftime("%H:%M:%S")
        for answer in answers:
            if isinstance(answer, str):
                self.trouble = f"No answer since {since}: {answer}"
            else:
                self.activity, self.trouble, since = answer, "", time.strftime("%H:%M:%S")


def _show_live(newest: _Newest, order: str) -> None:
    drawn = None
    with whole_screen() as terminal:
        while True:
            size = terminal.size
            if drawn != (due := (newest.activity, order, size.columns, size.lines, newest.trouble)):
                drawn = due
                terminal.draw([_styled(each) for each in screen(*due)])
            for key in terminal.keys(_KEYS_S).lower():
                if key == "q":
                    return
                order = KEYS.get(key, order)


def _styled(line: Line) -> str:
    if line.is_warning:
        return click.style(line.text, bold=True, fg=None if os.environ.get("NO_COLOR") else "red")
    return click.style(line.text, reverse=True) if line.is_title else line.text


def _print(answer: Activity | str, order: str, write_out: str) -> None:
    if isinstance(answer, str):
        tell("top", answer)
    elif write_out == "json":
        click.echo(json_text(_document(answer, order)))
    else:
        width = shutil.get_terminal_size().columns if sys.stdout.isatty() else None
        click.echo("\n".join(line.text for line in report(answer, order, width)))


def _document(activity: Activity, order: str) -> dict[str, object]:
    def with_rates(row: Row) -> dict[str, object]:
        return {
            **row._asdict(),
            "writes_per_s": round(activity.per_s(row.writes), 2),
            "bytes_per_s": round(activity.per_s(row.written_bytes)),
        }

    return {name: to_json(value) for name, value in activity._asdict().items()} | {
        "total": with_rates(activity.total),
        "rows": list(map(with_rates, sorted_rows(activity, order))),
    }
