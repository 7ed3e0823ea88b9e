"""Tells a member's own data directory from that of another member of its cluster."""

from collections.abc import Collection

from core.model.members import Member
from server.directory.refusals import RefusedToStartError
from server.remedies import Action, Step, do


def require_owner(
    data: str, members: Collection[Member], member_id: int, *, name: str, urls: Collection[str]
) -> None:
    """Raise RefusedToStartError if a name and peer URLs are those of another member.

    `members` and `member_id` are what the directory `data` has.
    """
    own = next((each for each in members if each.id == member_id), None)
    if own is None or own.name == name or {*urls} & {*own.peer_urls}:
        return
    for other in members:
        if other.name == name and {*urls} & {*other.peer_urls}:
            raise RefusedToStartError(
                f"{data} is the data directory of the member {own.name}, but name and "
                f"peer URL are those of the member {other.name}",
                do(Step(Action.MOUNT), note="The two may have been exchanged."),
            )
