"""The process in which a member runs one SQL query.

    python -P -m server.management.sql_process

It reads an `Order` as one line of JSON from standard input, and prints the body of the answer; or,
with the exit code `REFUSED`, a sentence. It ends when standard input is closed, so with its member.
"""

import fcntl
import json
import os
import select
import signal
import sys
from contextlib import suppress
from typing import Final

import attrs

from net.disk import RealDisk, keep_private
from net.encryption.keys import keyring_from
from net.store.encrypted_disk import with_keys
from net.store.errors import StoreError
from net.store.sql import TOO_LONG, query
from server.management.sql import derived
from server.management.sql_limits import memory_limited

REFUSED: Final = 3
BODY_BYTES_MAX: Final = 64 << 20
"""What `trine shell` reads of an answer. Hex and JSON's escapes make values longer."""


@attrs.frozen
class Order:
    """A query with its limits. `keys` is the text of a key file; "" for a plain store."""

    directory: str
    statement: str
    database: str
    rows_max: int
    bytes_max: int
    memory_bytes: int
    keys: str = attrs.field(repr=False)


def body_for(order: Order) -> bytearray:
    """Return columns and rows as JSON. It limits this process meanwhile. Raises StoreError."""
    disk = with_keys(RealDisk(), keyring_from(order.keys))
    encode = json.JSONEncoder(ensure_ascii=False, separators=(",", ":")).encode
    with memory_limited(order.memory_bytes, "run trine sql --max-memory-bytes on the files"):
        columns, rows = query(
            order.directory,
            order.statement,
            rows_max=order.rows_max,
            bytes_max=order.bytes_max,
            disk=disk,
            derived=derived(order.database),
        )
        body = bytearray(f'{{"columns":{encode(columns)},"rows":['.encode())
        for place, row in enumerate(rows):
            body += f"{',' if place else ''}{encode(row)}".encode()
            if len(body) + len(b"]}") > BODY_BYTES_MAX:
                raise StoreError(TOO_LONG)
        body += b"]}"
    return body


def main() -> int:
    """Answer the order on standard input; return the exit code."""
    line = sys.stdin.buffer.readline()
    if not _end_with_member():
        return 1
    keep_private()
    # If memory runs out all the same, the kernel kills this process before the member.
    with suppress(OSError), open("/proc/self/oom_score_adj", "w", encoding="ascii") as file:
        file.write("1000")
    try:
        sys.stdout.buffer.write(body_for(Order(**json.loads(line))))
    except (StoreError, OSError) as error:
        sys.stdout.buffer.write(str(error).encode(errors="backslashreplace"))
        return REFUSED
    return 0


def _end_with_member() -> bool:
    """Have the kernel end this process when standard input is closed; False if it is already."""
    signal.signal(signal.SIGIO, signal.SIG_DFL)
    fcntl.fcntl(sys.stdin, fcntl.F_SETOWN, os.getpid())
    fcntl.fcntl(sys.stdin, fcntl.F_SETFL, os.O_ASYNC)
    return not select.select([sys.stdin], [], [], 0)[0]


if __name__ == "__main__":
    sys.exit(main())
