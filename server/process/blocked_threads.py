"""Detects threads that a hanging disk blocks, in the cases that no journal sync reveals.

The loop itself writes to the page cache and syncs small batches; the thread for jobs checkpoints
the store, which may lie on another disk than the journal. A blocked thread cannot report itself, so
one more thread looks at both through /proc. It only logs, and sets `is_blocked`.
"""

import threading
from collections.abc import Iterator
from pathlib import Path
from typing import Final

from net.observe.telemetry import Logger

LOOK_S: Final = 2.0
_WHAT_STOPS: Final = {
    "MainThread": "this member answers nothing, and the other members continue without it",
    "trine-jobs-0": "checkpoints and snapshots wait, and journal and memory grow",
}


class BlockedThreads:
    """Watches the loop and the thread for jobs, from `start` to `close`."""

    def __init__(self, log: Logger, tasks: Path = Path("/proc/self/task")) -> None:
        self._log = log
        self._tasks = tasks
        self._closed = threading.Event()
        self._asleep: dict[str, str] = {}
        """The threads that waited for I/O at the last look, each with its count of such waits."""
        self._blocked: set[str] = set()

    @property
    def is_blocked(self) -> bool:
        """Whether a thread has not run between the last two looks, because it waits for I/O."""
        return bool(self._blocked)

    def start(self) -> None:
        """Start the thread that checks every `LOOK_S`."""
        threading.Thread(target=self._run, name="trine-watchdog", daemon=True).start()

    def close(self) -> None:
        """Stop that thread."""
        self._closed.set()

    def look(self) -> None:
        """Check once: log each newly blocked thread, and the recovery of the last one."""
        asleep = dict(self._waiting_for_io())
        blocked = {name for name, count in asleep.items() if self._asleep.get(name) == count}
        for name in sorted(blocked - self._blocked):
            self._log.error("the disk does not answer a read or write: check the disk; the member "
                            "resumes by itself", meanwhile=_WHAT_STOPS[name])  # fmt: skip
        if self._blocked and not blocked:
            self._log.info("the disk answers again")
        self._asleep, self._blocked = asleep, blocked

    def _run(self) -> None:
        while not self._closed.wait(LOOK_S):
            self.look()

    def _waiting_for_io(self) -> Iterator[tuple[str, str]]:
        for thread in threading.enumerate():
            if thread.name not in _WHAT_STOPS:
                continue
            try:
                text = (self._tasks / str(thread.native_id) / "status").read_text(errors="replace")
            except OSError:
                continue  # It has ended, no descriptor is free, or there is no /proc.
            rows = (line.partition(":\t") for line in text.splitlines())
            status = {name: value for name, _, value in rows}
            if status.get("State", "").startswith("D"):
                yield thread.name, status.get("voluntary_ctxt_switches", "")
