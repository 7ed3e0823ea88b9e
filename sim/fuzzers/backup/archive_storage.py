"""Destinations in memory that fail, hang and repeat, and backups that are states in memory."""

from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from typing import Final, TypeVar

import trio

from core.model.incremental import IncrementalJob
from core.mvcc import unloading
from core.mvcc.loading import Facts, Row, load
from core.mvcc.state import State
from net.backup.source import NO_NOTES
from server.archive.storage import Storage
from server.destinations.errors import BackupError
from sim.fuzzers.fuzzer import Fuzzer

HANG_S_MAX: Final = 8
T = TypeVar("T")


class Copy:
    """A `net.backup.source.Source` with a state as of now."""

    name, digest, notes, scrubbed = "a state", b"", NO_NOTES, 0

    def __init__(self, state: State) -> None:
        image = unloading.image_of(state)
        ordered = IncrementalJob(unloading.in_order(image)).whole()
        self._facts, self._chunks = image.facts, list(unloading.row_chunks(ordered, image.subs))

    def rows(self) -> Iterator[Sequence[Row]]:
        return iter(self._chunks)

    def facts(self) -> Facts:
        return self._facts

    def close(self) -> None:
        """It has no files."""

    def loaded(self) -> State:
        """Return the state that a start would load."""
        return load(self._facts, self._chunks)[0]


class Files:
    """A `server.destinations.destination.Destination` whose calls fail with the odds `faults`."""

    def __init__(self, fuzzer: Fuzzer) -> None:
        self.contents: dict[str, bytes] = {}
        self.damaged: set[str] = set()
        self.faults = 0.0
        self._fuzzer = fuzzer

    def files(self) -> list[tuple[str, int]]:
        self._may_fail()
        return [(name, len(content)) for name, content in self.contents.items()]

    def put(self, path: str, name: str) -> None:
        raise AssertionError(f"{path} is a real file")

    def write(self, name: str, content: bytes) -> None:
        self._may_fail()
        is_damaged = content and self._is_faulty()
        self._fuzzer.note("writes", name, "with damage" if is_damaged else "")
        self.contents[name] = self._fuzzer.damaged(content) if is_damaged else content
        if is_damaged:
            self.damaged.add(name)
        self._may_fail()  # The caller repeats what has happened.

    def read(self, name: str) -> Iterator[bytes]:
        if name not in self.contents:
            raise FileNotFoundError(name)
        content = self.contents[name]
        for piece in (content[:100], content[100:]):
            self._may_fail()
            yield piece

    def delete(self, name: str) -> None:
        self._may_fail()
        self._fuzzer.note("deletes", name)
        self.contents.pop(name, None)
        self._may_fail()

    def _is_faulty(self) -> bool:
        return bool(self.faults) and self._fuzzer.odds(self.faults)

    def _may_fail(self) -> None:
        if self._is_faulty():
            raise BackupError("the destination fails")


class Site:
    """A destination with backups and their archive, and a `server.archive.worker.Worker` for it."""

    def __init__(self, fuzzer: Fuzzer) -> None:
        self.backups, self.folder = Files(fuzzer), Files(fuzzer)
        self.storage = Storage(self.backups, self.folder)
        self.copies: dict[str, Copy] = {}
        """The backups, by name."""
        self.hangs = False
        self.late: list[Callable[[Storage], object]] = []
        """Work that hung, and may still happen."""

    async def run(self, work: Callable[[Storage], T]) -> T:
        await trio.lowlevel.checkpoint()
        if not self.hangs:
            return work(self.storage)
        self.late.append(work)
        await trio.sleep(HANG_S_MAX)
        raise BackupError("the destination hangs")

    async def add(self, work: Callable[[Storage], T]) -> T:
        return await self.run(work)

    def finish_late(self) -> None:
        """Let the oldest work that hung happen now."""
        if self.late:
            with suppress(BackupError, OSError):  # Its caller has long gone on.
                self.late.pop(0)(self.storage)
