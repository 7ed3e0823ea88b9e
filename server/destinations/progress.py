"""Tells the caller of a destination that bytes move, so that it can tell slow from dead."""

from collections.abc import Callable
from contextvars import ContextVar
from typing import Final

LISTENER: Final[ContextVar[Callable[[], None] | None]] = ContextVar("listener", default=None)
"""A thread that uses a destination may set it. It is called in that thread, and must not raise."""


def report_progress() -> None:
    """Report that a piece was sent or received, or that a request was answered."""
    if (listener := LISTENER.get()) is not None:
        listener()
