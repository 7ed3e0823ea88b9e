"""Saves the snapshot that a member sends.

Rule: a file under the requested name is complete. It is written to another name, checked against
the SHA-256 that the member sent, synced and renamed; a save that fails leaves nothing behind.
"""

from __future__ import annotations

import hashlib
import os
from collections.abc import Iterable
from contextlib import closing, suppress
from typing import Final

from net.disk import Disk, File, RealDisk
from net.pb import rpc_pb2
from server.output import Advance

TRAILER_BYTES: Final = 32
FORMAT: Final = "trine-snapshot-format", "trine"
"""The metadata that asks a member for Trine's own format: see `net.etcd.maintenance`."""


class SnapshotBroken(Exception):
    """A member sent an incomplete snapshot; the text says what is wrong."""


def write_snapshot(
    path: str, parts: Iterable[rpc_pb2.SnapshotResponse], advance: Advance, disk: Disk | None = None
) -> int:
    """Write the parts to `path`, completely or not at all; return the size in bytes.

    Raises SnapshotBroken, OSError, and what `parts` raises; then nothing is left behind.
    """
    unfinished = f"{path}.part"
    # A file from an earlier attempt would keep its permissions.
    with suppress(FileNotFoundError):
        os.unlink(unfinished)
    try:
        with closing((disk or RealDisk()).create(unfinished)) as file:
            size = _receive(file, parts, advance)
            file.datasync()
        os.rename(unfinished, path)
    finally:
        if os.path.exists(unfinished):
            os.unlink(unfinished)
    directory = os.open(os.path.dirname(path) or ".", os.O_RDONLY | os.O_DIRECTORY)
    try:
        os.fsync(directory)
    finally:
        os.close(directory)
    return size


def _receive(file: File, parts: Iterable[rpc_pb2.SnapshotResponse], advance: Advance) -> int:
    digest, tail, size = hashlib.sha256(), b"", 0
    for part in parts:
        file.write(size, part.blob)
        size += len(part.blob)
        # The last 32 bytes are the digest of all before them, so they are held back from it.
        data = tail + part.blob
        digest.update(data[:-TRAILER_BYTES])
        tail = data[-TRAILER_BYTES:]
        advance("saving", size, size + part.remaining_bytes)
    if size <= TRAILER_BYTES:
        raise SnapshotBroken("the member sent no snapshot.")
    if tail != digest.digest():
        raise SnapshotBroken("the data does not match its SHA-256; try again.")
    return size
