"""`trine sql`: queries the store with SQL, interactively or with one statement.

Rule: read-only, and only what is stored: the newest changes of a running member may be missing
until the next flush (1 s). `net/store/sql.py` decides which statements are allowed. With `-s` a
running member is asked, like `trine shell` does; otherwise the files are read.
"""

from __future__ import annotations

import os
import readline
import sys
from collections.abc import Generator, Sequence
from contextlib import closing, contextmanager
from functools import partial
from typing import Final, get_args

import click

from net.store.encrypted_disk import store_disk
from net.store.errors import StoreError
from net.store.rendering import Mode, lines, mode_of
from net.store.sql import Console, statements
from server.cli.keys import given_disk, key_options
from server.cli.shell import (
    DATABASE,
    DATABASES,
    QUERY_S,
    Shell,
    ShellError,
    pair_of,
    places_of,
    server_options,
)
from server.cluster.admin_client import Place, ReachError
from server.management.sql import derived
from server.management.sql_limits import memory_for, memory_limited, time_limited
from server.output import tell

_MODES: Final = get_args(Mode)
REMOTE_S: Final = 30.0
TIMEOUT_S: Final = 120


@click.command()
@click.argument("statement", required=False)
@server_options
@click.option(
    "--data-dir",
    "--storage-dir",
    "--state-dir",
    "data_dir",
    type=click.Path(file_okay=False),
    default="default.trine",
    show_default=True,
    envvar="ETCD_DATA_DIR",
    show_envvar=True,
    help="Data directory of the member, which may be running.",
)
@click.option(
    "-w",
    "-f",
    "--write-out",
    "--format",
    "write_out",
    type=click.Choice([*_MODES, "tabular"]),
    default="table",
    show_default=True,
    help="Output format; tabular, dqlite's word, is the same as table.",
)
@key_options
@click.option(
    "--database",
    type=click.Choice(DATABASES),
    default=DATABASE,
    show_default=True,
    help="k8s has the keys; k8sd has members, roles, tokens, trust store, settings and backups.",
)
@click.option(
    "--timeout",
    type=click.IntRange(0, 1 << 31),
    default=TIMEOUT_S,
    show_default=True,
    metavar="SECONDS",
    help="Time that a query on the files may take; 0: no limit. Meanwhile the WAL of a running "
    "member grows.",
)
@click.option(
    "--max-memory-bytes",
    type=click.IntRange(1, 1 << 60),
    metavar="BYTES",
    help="Memory that a query on the files may take. [default: 256 MiB and four times the store, "
    "at most half of what is free]",
)
def sql(
    statement: str | None,
    data_dir: str,
    write_out: str,
    servers: str | None,
    cert: str | None,
    key: str | None,
    cacert: str | None,
    database: str = DATABASE,
    timeout: int = TIMEOUT_S,
    max_memory_bytes: int | None = None,
) -> None:
    """Run the SQL query STATEMENT, or read queries from the terminal if there is none.

    The view `kine` has the columns of the table in k8s-dqlite and kine.
    """
    try:
        mode = mode_of("table" if write_out == "tabular" else write_out)
    except StoreError as fault:
        raise click.UsageError(f"{fault}.") from fault
    if servers is not None:
        tls = pair_of(cert, key, cacert)
        places = places_of(servers, data_dir, tls, is_pinned=cacert is None)
        if statement is None:
            raise click.UsageError("with -s give a STATEMENT, or use: trine shell.")
        each = statements(statement) or [statement]
        sys.exit(0 if all(_print_remote(places, one, mode, database) for one in each) else 1)
    if not os.path.isdir(data_dir):
        raise click.UsageError(f"Directory '{data_dir}' does not exist: give --data-dir, or -s.")
    console = Console(
        data_dir,
        mode=mode,
        disk=store_disk(given_disk(), data_dir),
        derived=derived(database),
        limits=partial(_limits, data_dir, timeout, max_memory_bytes),
    )
    if statement is not None:
        sys.exit(0 if _print(console, statement) else 1)
    if sys.stdin.isatty():
        _shell(console)
        return
    failed = [line for line in sys.stdin if line.strip() and not _print(console, line)]
    sys.exit(1 if failed else 0)


@contextmanager
def _limits(data_dir: str, timeout_s: int, memory_bytes: int | None) -> Generator[None]:
    with (
        memory_limited(memory_bytes or memory_for(data_dir), "raise --max-memory-bytes"),
        time_limited(timeout_s, "raise --timeout"),
    ):
        yield


def _shell(console: Console) -> None:
    """Answer lines until the end of input; a statement may take several, up to its semicolon."""
    history = os.path.expanduser("~/.trine_sql_history")
    if os.path.exists(history):
        readline.read_history_file(history)
    click.echo("End a query with a semicolon; .help lists the commands; Ctrl-D exits.")
    pending = ""
    try:
        while True:
            line = input("   ...> " if pending else "trine> ")
            pending = f"{pending}\n{line}" if pending else line
            is_whole = pending.lstrip().startswith(".") or pending.rstrip().endswith(";")
            if is_whole or not pending.strip():
                _print(console, pending)
                pending = ""
    except (EOFError, KeyboardInterrupt):
        click.echo()
    try:
        readline.write_history_file(history)
    except OSError as fault:
        tell("sql", f"cannot write {history}: {fault.strerror}.")


def _print(console: Console, statement: str) -> bool:
    try:
        with closing(console.answer(statement)) as answer:
            for line in answer:
                click.echo(line)
    except StoreError as fault:
        tell("sql", str(fault))
        return False
    return True


def _print_remote(places: Sequence[Place], statement: str, mode: Mode, database: str) -> bool:
    asked = Shell(
        places,
        "json",
        REMOTE_S,
        lambda sentence: tell("sql", sentence),
        database=database,
        query_s=QUERY_S,
    )
    try:
        columns, rows = asked.rows(statement)
    except (ShellError, ReachError) as fault:
        tell("sql", str(fault))
        return False
    for line in lines(columns, rows, mode):
        click.echo(line)
    return True
