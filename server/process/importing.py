"""Keeps the garbage collector away from imported code, which lives as long as the process."""

import gc
from collections.abc import Generator
from contextlib import contextmanager


@contextmanager
def importing() -> Generator[None]:
    """Collect nothing during the `with` block, and never what exists at its end.

    Else the collector walks all classes and functions again and again while they are made, and
    several times when the process exits. The few cycles that imports leave behind stay.
    """
    was_enabled = gc.isenabled()
    gc.disable()
    try:
        yield
    finally:
        gc.freeze()
        if was_enabled:
            gc.enable()
