"""Runs the checkpoints of a busy encrypted store in a process of their own.

The VFS that encrypts is Python. A checkpoint in a thread takes the interpreter's lock from the
member's loop several times for each page. The process runs the same checkpoint through the same
VFS, and SQLite's locks keep it in step with the member's connections, as they do a thread.

It is never needed. Until it is ready, and after it has ended, the caller's own connection does the
work; SQLite repeats a checkpoint that was cut short. The process ends with the member, and never
closes its connection: as the last one, that would write to the files of a member that has ended.

    python -P -m net.store.checkpoint_process STORE

It reads the keys as a line of JSON, and prints `ready` once the store is open. Then it
answers each line with a checkpoint, and prints the result or SQLite's error as a line of JSON.
"""

import atexit
import json
import os
import select
import signal
import subprocess
import sys
import threading
from collections.abc import Callable
from contextlib import suppress
from enum import Enum, auto
from time import monotonic
from typing import Any, Final

import apsw

from net.disk import RealDisk, keep_private
from net.encryption.keys import Keyring, keyring_from, keys_text
from net.store import connection
from net.store.children import python_environment
from net.store.connection import Database
from net.store.encrypted_disk import vfs_of, with_keys
from net.store.files import ENCRYPTED_WAL

BUSY_FRAMES: Final = 256
BUSY_S: Final = 2.0
"""A store is busy if so many frames come within this time. With fewer, checkpoints take about a
hundredth of the loop's time, which is not worth the memory of a process."""
RETRY_S: Final = 60.0
"""After a process has failed, the next one starts no sooner."""
_READY: Final = "ready"
_WATCH_MS: Final = 500
"""How often a wait for an answer looks whether a signal has stopped the process."""


class Stage(Enum):
    """ABSENT -> STARTING once the store is busy -> READY; ABSENT again when the process ends.

    One that ends without an answer is LOST, until the member has made a whole checkpoint. Only that
    syncs the file, and so shows a failed write that the process could not report any more.
    """

    ABSENT = auto()
    STARTING = auto()
    READY = auto()
    LOST = auto()


class CheckpointProcess:
    """The process of one open store on real files. One thread at a time."""

    def __init__(self, path: str, keyring: Keyring, clock: Callable[[], float] = monotonic) -> None:
        """Call it right after the store is opened: it notes which files the names stand for."""
        self.stage = Stage.ABSENT
        self._path = path
        self._keyring = keyring
        self._clock = clock
        self._files = _files_of(path)
        self._child: _Child | None = None
        self._checkpointed_s = self._retry_s = clock()

    @property
    def pid(self) -> int | None:
        """The id of the process, unless it is absent."""
        return None if self._child is None else self._child.process.pid

    def checkpoint(self, own: Database, unmoved_frames: int) -> tuple[int, int]:
        """Run a PASSIVE checkpoint in the process, or else on `own`: see `Database.checkpoint`."""
        if (child := self._ready_child()) is not None:
            child.send("")
            if (answer := child.receive()) is not None:
                return _result(answer)
            self._give_up()
            self.stage = Stage.LOST
        is_busy = unmoved_frames >= BUSY_FRAMES and self._clock() - self._checkpointed_s < BUSY_S
        # Before the start: the kernel reports a failed write to each descriptor that was open then.
        # So `own` learns of it too, if the process is killed before it can tell.
        frames, moved = own.checkpoint(truncate=False)
        if self.stage is Stage.LOST and moved == frames:
            self.stage = Stage.ABSENT
        self._checkpointed_s = self._clock()
        if is_busy and self.stage is Stage.ABSENT and self._checkpointed_s >= self._retry_s:
            self._start()
        return frames, moved

    def close(self) -> None:
        """End the process; harmless twice. Call it before the store's last connection closes."""
        child, self._child, self.stage = self._child, None, Stage.ABSENT
        if child is not None:
            with child.process:
                child.process.kill()

    def _start(self) -> None:
        if not self._has_same_files():
            return
        try:
            self._child = _Child(self._path)
        except OSError:  # No memory, process or descriptor is left for it.
            self._give_up()
        else:
            self.stage = Stage.STARTING
            self._child.send(json.dumps(keys_text(self._keyring)))

    def _ready_child(self) -> "_Child | None":
        if self.stage is Stage.STARTING and self._child is not None and self._child.has_spoken():
            if self._child.receive() == _READY.encode() and self._has_same_files():
                self.stage = Stage.READY
            else:
                self._give_up()
        return self._child if self.stage is Stage.READY else None

    def _has_same_files(self) -> bool:
        """If a file was deleted or replaced, the process would not share the member's locks."""
        return _files_of(self._path) == self._files

    def _give_up(self) -> None:
        self.close()
        self._retry_s = self._clock() + RETRY_S


class _Child:
    """The process and its pipes. It prints one line for each that it gets."""

    def __init__(self, path: str) -> None:
        # In a group of its own, so that Ctrl-C reaches only the member.
        self.process = subprocess.Popen(
            (sys.executable, "-P", "-m", "net.store.checkpoint_process", path),
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            env=python_environment(),
            process_group=0,
        )
        assert self.process.stdin is not None, "it is a pipe"
        assert self.process.stdout is not None, "it is a pipe"
        self._input, self._output = self.process.stdin.fileno(), self.process.stdout

    def send(self, line: str) -> None:
        """Send a line. If the process has ended, `receive` tells so."""
        data = f"{line}\n".encode()
        with suppress(BrokenPipeError):
            while data:
                data = data[os.write(self._input, data) :]

    def has_spoken(self) -> bool:
        """Whether `receive` would return at once."""
        return self._is_readable(0) or self._is_stopped()

    def receive(self) -> bytes | None:
        """Wait for the next line; return None if the process has ended, or is stopped."""
        while not self._is_stopped():
            if self._is_readable(_WATCH_MS):
                line = self._output.readline()
                return line[:-1] if line.endswith(b"\n") else None
        return None

    def _is_readable(self, wait_ms: int) -> bool:
        poll = select.poll()
        poll.register(self._output, select.POLLIN)
        return bool(poll.poll(wait_ms))

    def _is_stopped(self) -> bool:
        options = os.WSTOPPED | os.WNOHANG | os.WNOWAIT
        try:
            return os.waitid(os.P_PID, self.process.pid, options) is not None
        except ChildProcessError:  # It has ended.
            return False


def _files_of(path: str) -> list[tuple[int, int]]:
    """Return device and inode of each file of a store that has a name."""
    found: list[tuple[int, int]] = []
    for each in (path, path + ENCRYPTED_WAL, path + "-shm"):
        with suppress(FileNotFoundError):
            status = os.stat(each)
            found.append((status.st_dev, status.st_ino))
    return found


def _result(answer: bytes) -> tuple[int, int]:
    """Return what `_answer` has printed, or raise its error."""
    told: dict[str, Any] = json.loads(answer)
    if "error" not in told:
        return told["frames"], told["moved"]
    error: apsw.Error = getattr(apsw, told["error"])(told["text"])
    vars(error)["extendedresult"] = told["code"]
    raise error


def _answer(database: Database) -> str:
    try:
        frames, moved = database.checkpoint(truncate=False)
    except apsw.Error as error:
        code = getattr(error, "extendedresult", 0)
        return json.dumps({"error": type(error).__name__, "text": str(error), "code": code})
    return json.dumps({"frames": frames, "moved": moved})


def _end_with_member() -> None:
    """End this process once the member's end of the pipe closes, also within a checkpoint."""
    poll = select.poll()
    poll.register(sys.stdin, select.POLLHUP)
    poll.poll()
    os._exit(0)


def _serve(path: str) -> None:
    threading.Thread(target=_end_with_member, daemon=True).start()
    signal.signal(signal.SIGPIPE, signal.SIG_DFL)
    keep_private()
    if not (keys := sys.stdin.readline()):
        return
    disk = with_keys(RealDisk(), keyring_from(json.loads(keys)))
    database = connection.checkpointer(path, vfs_of(disk))
    atexit.register(_exit_without_closing, database)
    database.run("SELECT count(*) FROM sqlite_schema")  # Opens the WAL and the -shm.
    _tell(_READY)
    while sys.stdin.readline():
        _tell(_answer(database))


def _tell(line: str) -> None:
    sys.stdout.write(f"{line}\n")
    sys.stdout.flush()


def _exit_without_closing(_database: Database) -> None:
    os._exit(0)


if __name__ == "__main__":
    _serve(*sys.argv[1:])
