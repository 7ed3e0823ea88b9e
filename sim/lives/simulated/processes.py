"""A simulated process: one command line of `trine`, with its output, signals, threads and files."""

import io
import os
import shutil
import signal
import traceback
from collections.abc import Callable, Generator, Sequence
from contextlib import contextmanager, suppress
from contextvars import ContextVar
from functools import partial
from pathlib import Path
from typing import Any, Final

import apsw
import trio

from net.disk import RealFile, RealLock
from server.main import cli
from sim.lives.machines import copy_directory
from sim.lives.simulated.sockets import HOST, Host
from sim.lives.simulated.threads import Bell, block, in_thread

Handle = RealFile | RealLock


class SimProcess:
    """Implements `sim.lives.site.Process`, for `trine serve` and for every other command."""

    def __init__(self, words: Sequence[str], host: Host, handles: list[tuple[int, Handle]]) -> None:
        """`handles` are the open files and locks of all processes, with their descriptors."""
        self.host = host
        self.out, self.err = list[str](), list[str]()
        self.at_change: Callable[[], None] = _nothing
        """Called before each change of a directory through `net.disk`."""
        self._words = list(words)
        self._handles = handles
        self._data = data_directory(words)
        self._code: int | None = None
        self._forced_code: int | None = None
        self._scope = trio.CancelScope()
        self._nursery: trio.Nursery | None = None
        self._signals: trio.MemorySendChannel[int] | None = None
        self._bell = Bell(host.woken)

    # For the operator's thread.

    def code(self) -> int | None:
        """Return its exit code; None while it runs."""
        return self._code

    def output(self) -> str:
        """Return what it has printed to standard error."""
        self.err[:] = ["".join(self.err)]
        return self.err[0]

    def stop(self) -> None:
        """Send SIGTERM. Until a member serves, that ends it at once."""
        if self._signals is None:
            self._end(0)
        else:
            self.host.world.after_us(0, partial(self._signal, self._signals))

    def kill(self) -> None:
        """End it at once."""
        self._end(-signal.SIGKILL)

    def wait(self) -> int:
        """Block until it has ended; return its exit code."""
        self._bell.wait(lambda: self._code is not None, None)
        assert self._code is not None, "it has ended"
        return self._code

    def freeze(self, code: int) -> None:
        """Let it count as ended now: what it still sends, prints or writes will be taken back."""
        if self._forced_code is None:
            self._forced_code = code
            self.host.close()
            if self._data is not None and self._data.exists():
                copy_directory(self._data, self._data.with_name("frozen"))

    # For its own code.

    async def run(self) -> None:
        """Run the command line to its end."""
        PROCESS.set(self)
        HOST.set(self.host)
        code = 0
        async with trio.open_nursery() as self._nursery:
            with self._scope:
                code = await in_thread(self._main)
            self._nursery.cancel_scope.cancel()
        self._nursery = None
        self.host.close()
        if self._data is not None and (self._words[0] == "serve" or self._forced_code is not None):
            close_files(self._data, self._handles)
            if (frozen := self._data.with_name("frozen")).exists():
                shutil.rmtree(self._data)
                frozen.rename(self._data)
        self._code = code if self._forced_code is None else self._forced_code
        self._bell.ring()

    def write(self, stream: list[str], text: str) -> None:
        """Print to `out` or `err`."""
        if self._forced_code is None:
            stream.append(text)

    def spawn(self, call: Callable[[], None]) -> None:
        """Start a thread, which ends with the process."""

        def start() -> None:
            if self._nursery is not None:
                self._nursery.start_soon(self._run_beside, call)
                self.host.woken()

        self.host.world.after_us(0, start)

    @contextmanager
    def receiving_signals(self) -> Generator[trio.MemoryReceiveChannel[int]]:
        """Do as `trio.open_signal_receiver`."""
        self._signals, received = trio.open_memory_channel[int](8)
        try:
            yield received
        finally:
            self._signals = None

    def _main(self) -> int:
        try:
            cli.main(self._words, prog_name="trine")
        except SystemExit as end:
            return end.code if isinstance(end.code, int) else int(end.code is not None)
        except Exception:  # As the interpreter does; the operator takes it for an internal error.
            self.write(self.err, traceback.format_exc())
        return 1

    async def _run_beside(self, call: Callable[[], None]) -> None:
        PROCESS.set(self)
        HOST.set(self.host)
        await in_thread(call)

    def _signal(self, signals: trio.MemorySendChannel[int]) -> None:
        signals.send_nowait(signal.SIGTERM)
        self.host.woken()

    def _end(self, code: int) -> None:
        async def cancel() -> None:
            self._scope.cancel()

        if self._code is None:
            self.freeze(code)
            block(cancel)
            self.wait()


PROCESS: Final = ContextVar[SimProcess]("PROCESS")
"""The process whose task or thread runs."""


class Stream(io.RawIOBase):
    """Standard output or error of whichever process writes to it."""

    def __init__(self, name: str) -> None:
        self._name = name

    def writable(self) -> bool:
        return True

    def write(self, data: Any) -> int:
        process = PROCESS.get()
        process.write(getattr(process, self._name), bytes(data).decode(errors="replace"))
        return len(data)


def data_directory(words: Sequence[str]) -> Path | None:
    """Return the directory that a command line of a life may change."""
    if words[0] == "recover":
        return Path(words[1])
    flags = (each.partition("=") for each in words)
    paths = (path for name, _, path in flags if path and name in ("--data-dir", "--storage-dir"))
    return next(map(Path, paths), None)


def close_files(below: Path, handles: list[tuple[int, Handle]]) -> None:
    """Close the databases, files and locks below a directory, as the end of a process does."""
    for connection in apsw.connections():
        with suppress(apsw.Error):  # It is closed already, or its file is damaged.
            if connection.filename.startswith(f"{below}/"):
                connection.close(force=True)
    handles[:] = [(number, each) for number, each in handles if is_open(each)]
    for number, each in handles:
        if os.readlink(f"/proc/self/fd/{number}").startswith(f"{below}/"):
            each.close() if isinstance(each, RealFile) else each.release()


def is_open(handle: Handle) -> bool:
    """Whether a file or lock still has its descriptor."""
    return handle._descriptor >= 0  # pyright: ignore[reportPrivateUsage]  # A lock has no fileno.


def _nothing() -> None:
    """The default of a callback."""
