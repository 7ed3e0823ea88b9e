"""kine as the source of a move: its SQLite file, read again and again.

Rule: all data comes from the file. kine's watch leaves out revisions without a change, and cannot
tell the last writes before kine ends. The endpoint only says how far the file must reach.
"""

import os.path
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import closing
from typing import Final, TypeAlias

from net.backup.kine import Kine, opened
from net.backup.source import Source
from net.disk import Disk, lock_owner
from net.pb import rpc_pb2 as pb
from net.store.batch import ChangeRow
from net.store.foreign import foreign_errors
from server.client.calls import Access, CallError, call
from server.configuration.memory import size_text
from server.move.running_etcd import MoveError
from server.move.sources.clients import predecessor_at
from server.replacement.checks import Predecessor

Rows: TypeAlias = Iterator[Sequence[ChangeRow]]

_HEALTH: Final = b"/registry/health"
"""A key that kine and k8s-dqlite create when they start."""
_LAST_PUT: Final = (
    "SELECT id, CAST(name AS BLOB), CAST(value AS BLOB) FROM kine"
    " WHERE id <= ? AND NOT deleted AND substr(name, 1, 1) = '/' ORDER BY id DESC LIMIT 1"
)
_LOOK_S: Final = 0.02
_BEHIND_S_MAX: Final = 20.0
"""How long the files may stand still behind the endpoint."""


class RunningKine:
    """See `Running` for the methods."""

    def __init__(self, access: Access, files: str, *, drops_history: bool = False) -> None:
        self._drops_history = drops_history
        self._access = access
        self._files = files
        self._table: Kine | None = None
        self._is_running = True

    @property
    def revision(self) -> int:
        assert self._table is not None, "changes follow a copy"
        return self._table.revision

    def check(self) -> str:
        revision = self.newest()
        if self.writer() is None:
            raise MoveError(
                f"no kine has {self._files} open in WAL mode: give the file of its --endpoint"
            )
        self._compare(self._files)
        return f"kine, revision {revision}, {size_text(os.path.getsize(self._files))}"

    def predecessor(self) -> Predecessor:
        return predecessor_at(self._access)

    def compacted(self) -> int:
        assert self._table is not None, "it follows a copy"
        return self._table.facts().compact_revision

    def newest(self) -> int:
        # Some versions answer the request for a single key with that key's revision.
        request = pb.RangeRequest(key=_HEALTH + b"/", range_end=_HEALTH + b"0", count_only=True)
        return self._range(request).header.revision

    def copy(self, disk: Disk, path: str, later: Callable[[], Rows]) -> Source:
        self._table = _Continued(self._database(path), later, drops_history=self._drops_history)
        return self._table

    def until(self, revision: int) -> Rows:
        advanced_at = time.monotonic()
        while (known := self.revision) < revision:
            yield from self._new()
            if self.revision > known:
                advanced_at = time.monotonic()
            elif time.monotonic() - advanced_at < _BEHIND_S_MAX:
                time.sleep(_LOOK_S)
            else:
                raise MoveError(
                    f"the source is at revision {revision}, but {self._files} stays at {known}: "
                    "give --source-data the files that the source writes"
                )

    def waiting(self, limit_s: float) -> Rows:
        time.sleep(limit_s)
        return self._new()

    def obstacle(self) -> str:
        return ""

    def writer(self) -> str | None:
        return lock_owner(self._files)

    def rest(self) -> Rows:
        self._is_running = False
        return self._new()

    def close(self) -> None:
        """Do nothing: each request has its own connection."""

    def _database(self, path: str) -> str:
        """Return the file with kine's table; `path` is free for a copy."""
        return self._files

    def _new(self) -> Rows:
        assert self._table is not None, "changes follow a copy"
        yield from self._table.later()

    def _compare(self, path: str) -> None:
        """Refuse a database whose last put the endpoint does not have."""
        newest = self.newest()
        with foreign_errors(path), closing(opened(path)) as database:
            found = database.run(_LAST_PUT, (newest,))
        for revision, key, value in found:
            if not isinstance(revision, int):
                raise MoveError(f"{self._files} is damaged: an id is no number")
            assert isinstance(key, bytes), "the query casts it"
            try:
                served = self._range(pb.RangeRequest(key=key, revision=revision)).kvs
            except CallError as fault:
                if "compacted" in str(fault):
                    return  # `until` notices files that stay so far behind.
                raise
            if [(each.mod_revision, each.value) for each in served] != [(revision, value or b"")]:
                raise MoveError(
                    f"{self._files} and the source differ at revision {revision}: --source-data "
                    "and --from must name the same server"
                )

    def _range(self, request: pb.RangeRequest) -> pb.RangeResponse:
        faults: list[str] = []
        # Not `reachable`: to answer Status, kine may read its whole file.
        for endpoint in self._access.endpoints:
            try:
                encoded = request.SerializeToString()
                return call(
                    self._access, endpoint, "KV/Range", encoded, pb.RangeResponse.FromString
                )
            except CallError as fault:
                faults.append(str(fault))
        raise CallError("; ".join(faults))


class _Continued(Kine):
    """kine's rows, and then those of `later`."""

    def __init__(self, path: str, later: Callable[[], Rows], *, drops_history: bool) -> None:
        super().__init__(path, drops_history=drops_history)
        self._continuation = later

    def rows(self) -> Rows:
        with closing(self):
            yield from super().rows()
        yield from self._continuation()
