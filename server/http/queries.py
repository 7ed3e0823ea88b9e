"""Runs one query of `/control/sql` in a process of its own, and turns its end into an answer.

Rule: the member itself never runs an operator's SQL. The process has a memory limit, and is killed
at the deadline and when the answer is no longer wanted.
"""

import json
import os
import select
import subprocess
import sys
import time
from collections.abc import Callable
from contextlib import suppress
from http import HTTPStatus
from typing import Final

import attrs

from net.disk import Disk
from net.encryption.keys import keys_text
from net.store.children import python_environment
from net.store.encrypted_disk import keyring_of
from net.store.errors import StoreError
from net.transport.http1 import Http1Response
from server.configuration.documents import JSON, fault
from server.management import sql_process
from server.management.sql_limits import MEMBER_S_MAX, memory_for, too_slow

_LOOK_S: Final = 0.05
_PIECE_BYTES: Final = 1 << 16


@attrs.frozen
class Query:
    """A statement for one database of a data directory, with its limits."""

    directory: str
    statement: str
    database: str
    rows_max: int
    bytes_max: int
    limit_s: float = MEMBER_S_MAX


def answer_to(query: Query, disk: Disk | None, is_wanted: Callable[[], bool]) -> Http1Response:
    """Return the rows or an error; it blocks. `disk` has the keys of an encrypted store."""
    keyring = None if disk is None else keyring_of(disk)
    try:
        order = sql_process.Order(
            query.directory, query.statement, query.database, query.rows_max, query.bytes_max,
            memory_for(query.directory), "" if keyring is None else keys_text(keyring),
        )  # fmt: skip
        code, printed = _run(order, query.limit_s, is_wanted)
    except StoreError as error:
        return fault(str(error), HTTPStatus.BAD_REQUEST)
    except OSError as error:
        return fault(f"cannot run the query: {error}", HTTPStatus.SERVICE_UNAVAILABLE)
    if code == 0:
        return Http1Response(HTTPStatus.OK, printed, JSON)
    if code == sql_process.REFUSED:
        return fault(printed.decode(), HTTPStatus.BAD_REQUEST)
    sentence = (
        f"signal {-code} ended the process of the query: did the memory run out?"
        if code < 0
        else "the process of the query failed; please report what the member's standard error has"
    )
    return fault(sentence, HTTPStatus.INTERNAL_SERVER_ERROR)


def _run(
    order: sql_process.Order, limit_s: float, is_wanted: Callable[[], bool]
) -> tuple[int, bytes]:
    """Return exit code and output of the process. Raises StoreError and OSError."""
    ends_s = time.monotonic() + limit_s
    unsent = memoryview(f"{json.dumps(attrs.asdict(order))}\n".encode())
    pieces: list[bytes] = []
    with subprocess.Popen(
        (sys.executable, "-P", "-m", sql_process.__name__),
        bufsize=0,
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        env=python_environment(),
        # Ctrl-C at a terminal is for the member, which then ends this process.
        start_new_session=True,
    ) as process:
        assert process.stdin is not None, "it is a pipe"
        assert process.stdout is not None, "it is a pipe"
        inlet, outlet = process.stdin.fileno(), process.stdout.fileno()
        os.set_blocking(inlet, False)
        # Not select(): a member's descriptors may be above 1,023.
        pipes = select.poll()
        pipes.register(inlet, select.POLLOUT)
        pipes.register(outlet, select.POLLIN)
        try:
            while not pieces or pieces[-1]:
                if not is_wanted():
                    raise StoreError("the query was cancelled")
                if time.monotonic() >= ends_s:
                    raise StoreError(too_slow(limit_s, "run trine sql --timeout on the files"))
                for ready, _ in pipes.poll(_LOOK_S * 1000):
                    if ready == outlet:
                        pieces.append(os.read(outlet, _PIECE_BYTES))
                        continue
                    with suppress(BrokenPipeError):  # Its exit code says why.
                        unsent = unsent[os.write(inlet, unsent) :]
                    if not unsent:
                        pipes.unregister(inlet)
            return process.wait(), b"".join(pieces)
        finally:
            process.kill()
