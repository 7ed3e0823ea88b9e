"""Applies a pack of several commands: consecutive usual puts in one loop, others one by one.

State and results are those of `core.apply.machine.apply` for each command.
"""

from collections.abc import Iterator, Sequence

from core.apply.machine import Applied
from core.apply.usual_puts import applied_puts, usual_puts
from core.model.codec import Proposed
from core.mvcc.state import State
from core.mvcc.writes import put_each

COMMANDS_MIN = 3
"""Fewer commands cost less one by one."""


def apply_usual(state: State, commands: Sequence[Proposed]) -> Iterator[tuple[int, list[Applied]]]:
    """Apply consecutive usual puts; yield the place of the first, and their results.

    Before it goes on, the caller must apply the command after them, if there is one: it is no usual
    put, or it writes nothing.
    """
    puts = usual_puts(commands)
    state.index.prefetch([put[0] for put in puts if put is not None])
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
