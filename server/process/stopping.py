"""The signals that stop a member, from process start to exit.

    before it serves      the process exits at once: nothing was acknowledged, and the next start
                          recovers as after a crash
    while it serves       `server/process/platform.py` receives them and shuts down in order
    while it closes       the process exits at once, too

Process 1 of a container only gets signals that it has a handler for, so there is one at any time.
SIGPWR and SIGQUIT act like SIGTERM: container managers send SIGPWR when their machine shuts down,
and k8s-dqlite accepts both. SIGHUP never stops a member: one that serves
reloads (`server/process/reloading.py`).
"""

from __future__ import annotations

import faulthandler
import os
import signal
from types import FrameType
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    # This file is loaded before `server/guards.py` has checked the package `net`.
    from net.observe.telemetry import Logger

STOP_SIGNALS: Final = (signal.SIGTERM, signal.SIGINT, signal.SIGQUIT, signal.SIGPWR)


def end_at_signals(log: Logger | None = None) -> None:
    """From now on a stop signal ends the process at once, with exit code 0."""

    def end(number: int, _frame: FrameType | None) -> None:
        if log is not None:
            log.info("stopping immediately: this member is not serving clients",
                     signal=signal.Signals(number).name)  # fmt: skip
        os._exit(0)

    def go_on(_number: int, _frame: FrameType | None) -> None:
        if log is not None:
            log.warn("ignoring SIGHUP: this member starts or stops; send it again once it is ready")

    for each in STOP_SIGNALS:
        signal.signal(each, end)
    # Not SIG_IGN, which the processes that a member starts would inherit.
    signal.signal(signal.SIGHUP, go_on)


def dump_stacks_at_faults() -> None:
    """Write all threads' stacks to standard error at a crash, or at a watchdog's SIGABRT."""
    faulthandler.enable(2)
