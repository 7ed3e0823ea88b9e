"""Functions of earlier releases that the core no longer uses. `core.old_paths` leads here."""

from collections.abc import Iterator, Sequence

from core.apply.machine import Applied
from core.apply.usual_puts import applied_puts, usual_puts
from core.model.codec import Proposed
from core.model.records import Version
from core.mvcc.state import State
from core.mvcc.writes import put_each


def put_one(state: State, key: bytes, value: bytes, lease: int) -> tuple[Version, Version | None]:
    """Write one key as a revision of its own; return the new version and the one it replaces."""
    previous = state.index.live.get(key)
    (version,) = put_each(state, iter([(key, value, lease, None)]))
    return version, previous


def apply_usual(state: State, commands: Sequence[Proposed]) -> Iterator[tuple[int, list[Applied]]]:
    """Apply consecutive usual puts; yield the place of the first, and their results.

    Before it goes on, the caller must apply the command after them, if there is one.
    """
    puts = usual_puts(commands)
    waiting, at = iter(puts), 0
    while at < len(puts):
        if puts[at] is None or state.alarms or state.auth.enabled:
            next(waiting, None)
            yield at, []
        else:
            versions = put_each(state, waiting)
            yield at, applied_puts(puts[at : at + len(versions)], versions)
            at += len(versions)
        at += 1
