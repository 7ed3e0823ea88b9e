"""The checkpoint process: a busy encrypted store gets one, and never depends on it.

The process is real. It is killed or stopped at any time, and each checkpoint still puts all writes
into the store's file. None is left when the store closes.
"""

import os
import shutil
import signal
import time
from collections.abc import Sequence
from contextlib import closing
from itertools import chain
from typing import Final

from net.store import checkpoint_process
from net.store.checkpoint_process import CheckpointProcess, Stage
from net.store.connection import PAGE_SIZE
from net.store.encrypted_disk import vfs_of
from net.store.store import Store
from sim.fuzzers.directory.real_member import RealFuzzer
from sim.fuzzers.fuzzer import Action, Actions, Setting, same
from sim.fuzzers.storage.real_store import IDENTITY, Content

_BUSY_FRAMES: Final = 8
_START_S_MAX: Final = 60
_POLL_S: Final = 0.01


class CheckpointsFuzzer(RealFuzzer):
    """One store. Its clock stands still, so a process that has ended is not started again."""

    STEPS = 6

    def __init__(self, setting: Setting) -> None:
        super().__init__(setting, encrypted=1)
        assert self.keyring is not None, "the store is encrypted"
        self.swap(checkpoint_process, "BUSY_FRAMES", _BUSY_FRAMES)
        (data := self.root / "member").mkdir()
        store = Store.create(self.disk, str(data), identity=IDENTITY, vfs=vfs_of(self.disk))
        self._store, self._content = self.cleanup.enter_context(closing(store)), Content(self)
        self._process = CheckpointProcess(store.path, self.keyring, lambda: self.now_s)
        store.checkpoint_process = self._process
        self._pid: int | None = None

    def opening(self) -> Sequence[Action]:
        return self._get_busy, self._write

    def actions(self) -> Actions:
        return {self._write: 4, self._strike: 1}

    def finish(self) -> None:
        self._store.close()
        is_left = self._pid is not None and _is_child(self._pid)
        assert not is_left, "the process outlives its store"

    def _get_busy(self) -> None:
        self._write(2 * _BUSY_FRAMES * PAGE_SIZE)
        self._pid = self._process.pid
        # The only wait in real time. It leaves no trace, so a seed repeats its steps.
        for _ in range(int(_START_S_MAX / _POLL_S)):
            if self._process.stage is not Stage.STARTING:
                break
            time.sleep(_POLL_S)
            self._store.checkpoint()
        same("the process of a busy store", self._process.stage, Stage.READY)

    def _write(self, size_bytes: int = 0) -> None:
        size_bytes, content = size_bytes or self.pick(3, 900, 9_000), self._content
        self.note("writes", size_bytes, "bytes")
        self._store.write(content.batch(self.pick(b"a", b"b"), size_bytes=size_bytes, deletes=0))
        same("the index that a checkpoint made durable", self._store.checkpoint(), content.index)
        (copy := self.new_path("copy")).mkdir()
        shutil.copy(self._store.path, copy)
        with closing(
            Store.open(self.disk, str(copy), generation=1, vfs=vfs_of(self.disk))
        ) as alone:
            same("rows in the file without its WAL", [*chain(*alone.rows())], content.rows)

    def _strike(self) -> None:
        if (pid := self._process.pid) is not None:
            self.note(number := self.pick(signal.SIGKILL, signal.SIGSTOP))
            os.kill(pid, number)
            os.waitid(os.P_PID, pid, os.WEXITED | os.WSTOPPED | os.WNOWAIT)
            self._write()
            assert not _is_child(pid), "a process that does not answer is kept"


def _is_child(pid: int) -> bool:
    try:
        os.waitid(os.P_PID, pid, os.WEXITED | os.WNOHANG | os.WNOWAIT)
    except ChildProcessError:
        return False
    return True
