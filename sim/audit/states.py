"""Checks the invariants of one member's state, and names the member that breaks one."""

from core.mvcc import invariants
from core.mvcc.state import State


def require_consistent(member: int, state: State) -> None:
    """Raise the AssertionError of `core.mvcc.invariants`, with the machine and its index added."""
    try:
        invariants.check(state)
    except AssertionError as error:
        error.args = (f"{error}, on m{member} at index {state.applied_index}",)
        raise
