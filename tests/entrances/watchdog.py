"""Ends a batch that takes too long, wherever the fuzzer is: in a wait, or in its own work."""

import signal
import threading
import traceback
from collections.abc import Generator
from contextlib import contextmanager
from types import FrameType

from tests.entrances.findings import FindingError, Verdict


@contextmanager
def limited(seconds: float) -> Generator[None]:
    """Raise FindingError in the block after that time, with the stack. For the main thread."""

    def expire(_: int, frame: FrameType | None) -> None:
        stack = "".join(traceback.format_stack(frame))
        raise FindingError(Verdict.ENDLESS, f"it took more than {seconds:g} s", stack[-3_000:])

    # Not SIGALRM, which pytest's own limit uses.
    before = signal.signal(signal.SIGUSR2, expire)
    timer = threading.Timer(seconds, signal.pthread_kill, (threading.get_ident(), signal.SIGUSR2))
    timer.start()
    try:
        yield
    finally:
        timer.cancel()
        timer.join()
        signal.signal(signal.SIGUSR2, before)
