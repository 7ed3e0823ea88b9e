"""One member's process, which can be started any number of times.

A process is known by the id from its start, never searched by name. Every start is noted in the
run's registry, so that a later run can end the processes of one that was killed.
"""

import contextlib
import os
import subprocess
import threading
from collections.abc import Mapping, Sequence
from pathlib import Path
from signal import SIGCONT, SIGKILL, SIGTERM, Signals
from typing import Final

from jepsen.environment.cluster import ClusterError
from jepsen.environment.registry import Registry

STOP_S: Final = 20.0


class Process:
    """A program that is running or not. One thread at a time controls it; any may ask."""

    def __init__(self, name: str, log: Path, registry: Registry) -> None:
        self.name = name
        self.log = log
        self.last_pid: int | None = None
        """The id of the process that was started last, whether it still runs or not.

        For any thread.
        """
        self._registry = registry
        self._process: subprocess.Popen[bytes] | None = None
        self._ended: int | None = None
        self._lock = threading.Lock()

    @property
    def pid(self) -> int:
        """The process id. The process must be up."""
        assert self.last_pid is not None, f"{self.name} was never started"
        return self.last_pid

    def is_up(self) -> bool:
        """Whether the process exists, paused or not."""
        with self._lock:
            if self._process is not None and (code := self._process.poll()) is not None:
                self._process, self._ended = None, code
            return self._process is not None

    def exit_code(self) -> int | None:
        """The exit code, if the process has ended by itself since its last start; else None."""
        self.is_up()
        return self._ended

    def start(
        self, command: Sequence[str], directory: Path, environment: Mapping[str, str]
    ) -> None:
        """Start the process. Raises ClusterError if the program cannot be run."""
        assert not self.is_up(), f"{self.name} is up already"
        self._ended = None
        with self.log.open("ab") as log:
            try:
                process = subprocess.Popen(
                    command, stdin=subprocess.DEVNULL, stdout=log, stderr=log, cwd=directory,
                    env=environment,
                )  # fmt: skip
            except OSError as error:
                raise ClusterError(f"{self.name}: {command[0]} cannot be run: {error}") from error
        self.last_pid, self._process = process.pid, process
        self._registry.record("process", str(self.last_pid))

    def stop(self) -> int:
        """Send SIGTERM, and SIGKILL after 20 s. Return the exit code, or 0 if it was not up."""
        return self._end(SIGTERM)

    def kill(self) -> None:
        """Send SIGKILL and wait; does nothing if the process is not up."""
        self._end(SIGKILL)

    def signal(self, what: Signals) -> None:
        """Send a signal; does nothing if the process is not up."""
        if self.is_up():
            with contextlib.suppress(ProcessLookupError):
                os.kill(self.pid, what)

    def _end(self, how: Signals) -> int:
        if not self.is_up():
            return 0
        with self._lock:
            process, self._process = self._process, None
        if process is None:
            return 0
        process.send_signal(how)
        if how != SIGKILL:
            # A paused process handles SIGTERM only after SIGCONT.
            process.send_signal(SIGCONT)
        try:
            return process.wait(STOP_S)
        except subprocess.TimeoutExpired:
            process.kill()
            return process.wait()
