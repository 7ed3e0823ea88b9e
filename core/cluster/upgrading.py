"""Tells when a new data directory waits for an upgrade.

Release 0.1.0 cannot read the entry that replaces a directory, so no leader proposes one until
every member runs a later release.
"""

from typing import NamedTuple

from core.cluster.peer_status import PeerStatus
from core.mvcc.state import State


class HeldBack(NamedTuple):
    """Ids of the members with a new directory, and of the connected ones that run 0.1.0."""

    waiting: tuple[int, ...]
    outdated: tuple[int, ...]


def held_back(state: State, contacts: PeerStatus, now_ms: int) -> HeldBack | None:
    """Return the members that cannot join until others are upgraded; None if there are none."""
    ids = sorted(state.members)
    if any(each.incarnation for each in state.members.values()):
        return None
    waiting = [
        each for each in ids if not contacts.is_linked(each) and contacts.waiting(each, now_ms)
    ]
    outdated = [each for each in ids if contacts.is_linked(each) and not contacts.incarnation(each)]
    return HeldBack(tuple(waiting), tuple(outdated)) if waiting and outdated else None
