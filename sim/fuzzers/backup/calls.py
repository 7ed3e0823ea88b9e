"""The archive's calls to its destination: each ends in time, with a result or a `BackupError`.

They run in real threads, and hang, fail, or raise what no caller expects. After a failure and after
some minutes the destination is opened anew, so that new credentials count.
"""

import threading
from contextlib import suppress
from types import SimpleNamespace
from typing import Final

import trio
from trio.testing import MockClock

from server.archive import worker
from server.archive.storage import Storage, open_storage
from server.archive.worker import Threads
from server.configuration.backups import Location
from server.destinations.errors import BackupError
from sim.fuzzers.directory.real_member import RealFuzzer
from sim.fuzzers.fuzzer import Actions, Setting, same

_CALL_S: Final = 61
_CREDENTIALS_S: Final = 301
_STUCK_S: Final = 20
"""Real time after which a hanging call ends: its caller should have gone on at once."""


class CallsFuzzer(RealFuzzer):
    """One worker of a member. Each step notes what its call does."""

    STEPS = 10

    def __init__(self, setting: Setting) -> None:
        super().__init__(setting, encrypted=0)
        (store := self.root / "state-1.db").write_bytes(b"x")
        self._worker = Threads(Location(str(self.root / "backups")), lambda: str(store))
        self._clock, self._free_bytes, self._opened = MockClock(), 0, 0
        self._how, self._is_stale = "", True
        self.swap(worker, "shutil", SimpleNamespace(disk_usage=self._usage))
        self.swap(worker, "open_storage", self._open)

    def actions(self) -> Actions:
        return {self._call: 5, self._wait: 1}

    def run(self) -> None:
        trio.run(self._play, clock=self._clock)

    def finish(self) -> None:
        """Each step has checked its own result."""

    async def _play(self) -> None:
        for action in self.course():
            self._how = ""
            action()
            if self._how:
                await self._check(self._how)

    def _call(self) -> None:
        self._how = self.pick("works", "works", "works", "hangs", "fails", "raises", "lacks room")
        self.note(self._how)

    def _wait(self) -> None:
        self._clock.jump(_CREDENTIALS_S)
        self._is_stale = True

    async def _check(self, how: str) -> None:
        released, opened, token = (
            threading.Event(),
            self._opened,
            trio.lowlevel.current_trio_token(),
        )
        answered: list[bool] = []

        def work(storage: Storage) -> int:
            if how == "hangs":
                token.run_sync_soon(self._clock.jump, _CALL_S)
                answered.append(released.wait(_STUCK_S))
            if how in ("fails", "raises"):
                raise BackupError(how) if how == "fails" else KeyError(how)
            return len(storage.listing().files)

        self._free_bytes = self.pick(0, 100 << 20) if how == "lacks room" else 1 << 40
        is_adding, result = how == "lacks room" or self.odds(0.5), None
        with suppress(BackupError):
            result = await (self._worker.add if is_adding else self._worker.run)(work)
        assert not answered, "the member waits for a call that hangs"
        released.set()
        same(f"result of a call that {how}", result, 0 if how == "works" else None)
        same("openings of the destination", self._opened - opened, int(self._is_stale))
        self._is_stale = how != "works"
        if how == "hangs":  # So that no later call lies on the edge of the credentials' time.
            self._wait()

    def _open(self, location: Location) -> Storage:
        self._opened += 1
        return open_storage(location)

    def _usage(self, _path: str) -> SimpleNamespace:
        return SimpleNamespace(total=1 << 40, free=self._free_bytes)
