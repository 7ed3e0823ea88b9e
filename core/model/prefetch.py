"""Asks the processor to load objects before a loop reads them.

With many keys, most of a write's time is spent waiting for memory: for a version, then for each of
its fields. The native twin starts all loads of one level together. It changes no result.
"""

from collections.abc import Sequence


def prefetch(objects: Sequence[object], levels: int, /) -> None:
    """Load the objects, and what lies up to `levels` pointers behind them.

    A tuple's items are one pointer away, a list's two. Python has no instruction for it, so this
    form does nothing.
    """
