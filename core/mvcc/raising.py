"""How the members of a restored cluster agree on a revision above all that clients have seen.

No backup tells what clients saw after it, or after an earlier restore. Only a clock does, and each
member is restored at another time. So all begin with the same state, which has the setting
`AWAITED`, and serve no client. Their first leader proposes a compaction at a revision that it takes
from its clock. In this state, and no other, such a compaction raises the revision.

INV-RAISED-FIRST: no key changes while the revision is awaited.
"""

from typing import Final

from core.management.tables import Setting
from core.mvcc.state import State

AWAITED: Final = Setting("restore.revision", "awaited")


def awaits_revision(state: State) -> bool:
    """Whether a state was restored, and its cluster has not chosen a revision yet."""
    has_no_history = state.changes.first > state.revision
    return has_no_history and state.management.get(Setting, AWAITED.name) == AWAITED


def raise_revision(state: State, revision: int) -> None:
    """Continue a state without history at a higher revision."""
    assert awaits_revision(state), "INV-RAISED-FIRST"
    state.revision = state.compact_revision = state.scrubbed_revision = state.raised_to = revision
    state.changes.restart_at(revision + 1)
