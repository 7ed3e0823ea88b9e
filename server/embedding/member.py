"""Starts and stops an embedded member, which runs in a child process.

A member takes its whole process: signals, umask, the garbage collector, and the interpreter's lock.
So it gets its own, and `server/embedding/child.py` runs there.
"""

import json
import socket
import subprocess
import sys
import time
from contextlib import suppress
from types import TracebackType
from typing import Any, Final, Self

from net.store.children import python_environment
from server.embedding.configuration import Configuration

_READY_S: Final = 60.0
_STOP_S: Final = 30.0


class MemberError(Exception):
    """A member did not start, or did not stop in order. The text says why."""


class Member:
    """One member, which can be started and stopped any number of times.

    In a `with` block it is ready, and stops at the end. It also stops when this program ends.
    """

    def __init__(self, configuration: Configuration) -> None:
        self.configuration = configuration
        self._child: _Child | None = None

    def __enter__(self) -> Self:
        self.start()
        try:
            self.wait_ready()
        except BaseException:
            self._end()
            raise
        return self

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
        if error is None:
            self.stop()
        else:
            self._end()

    @property
    def is_running(self) -> bool:
        """Whether it was started, and has not ended."""
        return self._child is not None and self._child.process.poll() is None

    @property
    def client_urls(self) -> tuple[str, ...]:
        """Where it listens for clients, once `wait_ready` has returned."""
        return () if self._child is None else self._child.client_urls

    def start(self) -> None:
        """Start it without waiting: the members of a cluster become ready only together."""
        if self.is_running:
            raise MemberError(f"{self.configuration.name} runs already")
        self._end()
        self._child = _Child(self.configuration)

    def wait_ready(self, timeout_s: float = _READY_S) -> None:
        """Wait until it first answers linearizable reads.

        Raises MemberError if it ends, or after the timeout; then it goes on running.
        """
        name, child = self.configuration.name, self._child
        if child is None:
            raise MemberError(f"{name} is not started")
        ends_s = time.monotonic() + timeout_s
        try:
            while not child.client_urls and child.receive(ends_s - time.monotonic()):
                pass
        except (TimeoutError, BlockingIOError):
            raise MemberError(
                f"{name} is not ready after {timeout_s:g} s: a majority of its cluster must run"
            ) from None
        if not child.client_urls or not self.is_running:
            raise MemberError(f"{name} has ended: {self._end() or 'its log says why'}")

    def stop(self, timeout_s: float = _STOP_S) -> None:
        """Stop it in order, as SIGTERM does; kill it after the timeout. Nothing if not started.

        Raises MemberError if it had to be killed, or has failed; then too it no longer runs.
        """
        if failure := self._end(timeout_s):
            raise MemberError(f"{self.configuration.name} has ended: {failure}")

    def _end(self, timeout_s: float = _STOP_S) -> str:
        child, self._child = self._child, None
        return "" if child is None else child.end(timeout_s)


class _Child:
    """The process of one start, and what it has reported."""

    def __init__(self, configuration: Configuration) -> None:
        self.client_urls: tuple[str, ...] = ()
        self._failure = ""
        self._unread = b""
        self._socket, other = socket.socketpair()
        with other:
            self.process = subprocess.Popen(
                [sys.executable, "-P", "-m", "server.embedding.child", str(other.fileno())],
                stdin=subprocess.DEVNULL,
                env=python_environment(),
                pass_fds=(other.fileno(),),
                start_new_session=True,  # Ctrl-C is for the program, which then stops its member.
            )
        # Not on the command line, where other users could read a join token.
        self._socket.sendall(f"{json.dumps(configuration.flags)}\n".encode())

    def receive(self, timeout_s: float) -> bool:
        """Read the next reports; False if no more come. Raises TimeoutError, BlockingIOError."""
        self._socket.settimeout(max(timeout_s, 0))
        try:
            data = self._socket.recv(1 << 16)
        except ConnectionResetError:
            return False  # It ended before it had read its flags.
        *lines, self._unread = (self._unread + data).split(b"\n")
        for line in lines:
            report: dict[str, Any] = json.loads(line)
            self.client_urls = tuple(report.get("ready", self.client_urls))
            self._failure = report.get("failure", self._failure)
        return bool(data)

    def end(self, timeout_s: float) -> str:
        """End the process; return why it failed, or "" if it stopped in order."""
        with self._socket:
            # Not by a signal, which could come before the process has a handler.
            self._socket.shutdown(socket.SHUT_WR)
            try:
                code = self.process.wait(timeout_s)
            except subprocess.TimeoutExpired:
                self.process.kill()
                self.process.wait()
                return f"it did not stop within {timeout_s:g} s, and was killed"
            with suppress(BlockingIOError):  # All that it has sent is there already.
                while self.receive(0):
                    pass
        if not code:
            return ""
        return self._failure or (f"exit code {code}" if code > 0 else f"signal {-code}")
