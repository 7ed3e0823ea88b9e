"""Blocking code in simulated time.

Each blocking call runs in a real thread, but only one thread runs at any moment: trio's, or the one
that a task has resumed and waits for. A thread that blocks hands a coroutine to that task, which
awaits it and resumes the thread with the result. So the order of events is trio's seeded one.
"""

import threading
from collections.abc import Awaitable, Callable
from contextvars import copy_context
from functools import partial
from typing import Any, TypeVar

import outcome
import trio

T = TypeVar("T")

_own = threading.local()


class Ended(BaseException):
    """Raised in a thread whose task was cancelled, so that it frees what it holds."""


class _Thread:
    def __init__(self, call: Callable[[], object]) -> None:
        self.wanted: Callable[[], Awaitable[Any]] | None = None
        """What it blocks on; None once it has returned."""
        self.result: outcome.Maybe[Any] = outcome.Value(None)
        """What it is resumed with, and in the end what it returned."""
        self._may_run, self._has_paused = threading.Lock(), threading.Lock()
        self._may_run.acquire()
        self._has_paused.acquire()
        run = partial(self._run, call)
        threading.Thread(target=copy_context().run, args=(run,), daemon=True).start()

    def resume(self, result: outcome.Maybe[Any]) -> None:
        """Let the thread run until it blocks again or returns."""
        self.result, self.wanted = result, None
        self._may_run.release()
        self._has_paused.acquire()

    def block(self, wanted: Callable[[], Awaitable[T]]) -> T:
        self.wanted = wanted
        self._has_paused.release()
        self._may_run.acquire()
        value: T = self.result.unwrap()
        return value

    def _run(self, call: Callable[[], object]) -> None:
        _own.thread = self
        self._may_run.acquire()
        self.result = outcome.capture(call)
        self._has_paused.release()


async def in_thread(call: Callable[[], T]) -> T:
    """Return the result of a call that may use `block`."""
    thread = _Thread(call)
    thread.resume(outcome.Value(None))
    while thread.wanted is not None:
        result = await outcome.acapture(thread.wanted)
        error = getattr(result, "error", None)
        if error is not None and not isinstance(error, Exception):
            while thread.wanted is not None:
                thread.resume(outcome.Error(Ended()))
            result.unwrap()
        thread.resume(result)
    value: T = thread.result.unwrap()
    return value


def may_block() -> bool:
    """Whether the caller runs in a thread of `in_thread`."""
    return hasattr(_own, "thread")


def block(wanted: Callable[..., Awaitable[T]], *arguments: object) -> T:
    """Await a coroutine function in the simulation, and return its result."""
    assert may_block(), "the event loop of a member blocks"
    thread: _Thread = _own.thread
    return thread.block(partial(wanted, *arguments))


class Bell:
    """Wakes the threads that wait for something. `woken` tells the simulation so."""

    def __init__(self, woken: Callable[[], None]) -> None:
        self._woken = woken
        self._waiting: list[trio.Event] = []

    def ring(self) -> None:
        """Have the waiting threads look again. Call it in trio's thread."""
        while self._waiting:
            self._waiting.pop().set()
            self._woken()

    def wait(self, condition: Callable[[], bool], timeout_s: float | None) -> bool:
        """Block until a condition holds or the time is up; return whether it holds."""
        if not condition():
            block(self._until, condition, timeout_s)
        return condition()

    async def _until(self, condition: Callable[[], bool], timeout_s: float | None) -> None:
        with trio.move_on_after(float("inf") if timeout_s is None else max(0.0, timeout_s)):
            while not condition():
                self._waiting.append(rung := trio.Event())
                await rung.wait()
