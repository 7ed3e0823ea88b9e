"""Commands that are refused without entering the log: for a missing permission, or by NOSPACE.

Clients repeat them, and each would take room in the log of a disk that may be full. A member may
lag behind a grant or a disarm, so it refuses only after a linearizable read.
"""

from core.apply.machine import grows, refusal_of_user
from core.model.errors import NO_SPACE, Failure
from core.model.operations import AlarmKind, Command
from core.mvcc.state import State


def early_refusal(state: State, command: Command) -> Failure | None:
    """Return the error that applying a command to this state would give; else None."""
    return NO_SPACE if lacks_space(state, command) else refusal_of_user(state, command)


def lacks_space(state: State, command: Command) -> bool:
    """Whether NOSPACE is the only kind of alarm, and refuses a command."""
    return {kind for _, kind in state.alarms} == {AlarmKind.NOSPACE} and grows(command)
