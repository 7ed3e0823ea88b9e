"""What the fuzzers of real SQLite files share: a directory, and batches with known content."""

import os
from collections.abc import Callable
from tempfile import TemporaryDirectory
from typing import Final

import apsw

from net.store.batch import Batch, ChangeRow, Identity
from net.store.connection import NATIVE_VFS, Database
from sim.fuzzers.fuzzer import Fuzzer

IDENTITY: Final = Identity(cluster_id=2**63 + 5, member_id=7)
MEMBERS: Final = [(7, b"seven"), (2**64 - 1, b"last")]
LEASE: Final = 26
_IN_MEMORY: Final = "/dev/shm"


def own_directory(fuzzer: Fuzzer) -> str:
    """Return an empty directory for one run. If it can be in memory, a sync costs nothing."""
    parent = _IN_MEMORY if os.access(_IN_MEMORY, os.W_OK) else None
    return fuzzer.cleanup.enter_context(TemporaryDirectory(prefix="trine-fuzzer-", dir=parent))


def opened_by_another(path: str) -> Database:
    """Return a connection without checksums that has read the file, as the program `sqlite3`."""
    other = Database(path, apsw.SQLITE_OPEN_READWRITE | apsw.SQLITE_OPEN_CREATE, NATIVE_VFS)
    other.run("SELECT count(*) FROM sqlite_schema")
    return other


def refusal_of(call: Callable[[], object], kind: type[Exception]) -> str:
    """Return the words of the error of this kind that a call raises; "" if it succeeds."""
    try:
        call()
    except kind as error:
        return str(error) or kind.__name__
    return ""


class Content:
    """The rows of a store that was never compacted."""

    def __init__(self, fuzzer: Fuzzer) -> None:
        self._fuzzer = fuzzer
        self.rows: list[ChangeRow] = []
        self.index, self.revision = 0, 1

    def batch(self, *keys: bytes, size_bytes: int = 3, deletes: float = 0.3) -> Batch:
        """Return the next batch: one revision that puts or deletes each of the keys."""
        self.index, self.revision, first = self.index + 1, self.revision + 1, len(self.rows)
        for sub, key in enumerate(keys):
            last = next((row for row in reversed(self.rows) if row[3] == key), None)
            previous, create, version = (0, 0, 0) if last is None else (last[0], last[4], last[5])
            place = len(self.rows) + 1, self.revision, sub, key
            if version and self._fuzzer.odds(deletes):
                self.rows.append((*place, 0, 0, previous, 0, 1, None))
                continue
            value = self._fuzzer.chance.randbytes(size_bytes).hex().encode()[:size_bytes]
            life = create or self.revision, version + 1
            self.rows.append((*place, *life, previous, self._fuzzer.pick(0, LEASE), 0, value))
        return Batch(
            index=self.index, term=1, revision=self.revision, compact_revision=0,
            changes=self.rows[first:], leases_put=[(LEASE, 60, 1)], members=MEMBERS,
        )  # fmt: skip
