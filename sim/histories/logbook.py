"""Converts applied packs to the log of a history.

A command that was refused by an alarm, or because its user lacks the right, had no effect, whatever
its client was told: it is recorded as a command that clients cannot see.
"""

from collections.abc import Iterator, Mapping, Sequence
from typing import Final

from core.apply.machine import Applied
from core.events.effects import Effect
from core.events.inputs import Committed
from core.model.codec import ProposalId
from core.model.errors import (
    AUTH_OLD_REVISION,
    CORRUPT,
    LEASE_TTL_TOO_LARGE,
    NO_SPACE,
    PERMISSION_REFUSED,
    USER_EMPTY,
    USER_NOT_FOUND,
    Failure,
)
from core.model.operations import Compact as CompactCommand, LeaseExpire
from sim.histories.history import Expire, Logged
from sim.histories.ops import Auth, Compact, Op

Calls = Mapping[ProposalId, tuple[int, Op]]
"""The call and operation of each proposal."""
_REFUSALS: Final = frozenset(
    (
        NO_SPACE,
        CORRUPT,
        AUTH_OLD_REVISION,
        PERMISSION_REFUSED,
        USER_EMPTY,
        USER_NOT_FOUND,
        LEASE_TTL_TOO_LARGE,
    )
)
"""Answers to commands that were not carried out, whatever the data is."""


def written(
    given: Committed, effects: Sequence[Effect], *, rev: int, calls: Calls, time_us: int
) -> Iterator[Logged]:
    """Yield the commands of a pack. `rev` is the store's revision before it."""
    done = [effect for effect in effects if type(effect) is Applied]
    assert len(done) == len(given.commands), (
        f"INV-SAME-INDEX-SAME-HASH: a pack of {len(given.commands)} commands was applied as "
        f"{len(done)} at index {given.log_index}"
    )
    for position, (proposed, applied) in enumerate(zip(given.commands, done, strict=True)):
        answer = applied.answer
        is_refused = False
        if isinstance(answer, Failure):
            is_refused = answer in _REFUSALS
        else:
            rev = answer.revision
        call: int | None = None
        what: Op | Expire | None = None
        found = calls.get(proposed.id)
        if found is not None:
            call, what = found
        command = proposed.command
        if isinstance(command, LeaseExpire) and applied.facts:
            what = Expire(command.id)
        elif found is None and isinstance(command, CompactCommand) and applied.facts:
            what = Compact(command.revision)  # A member made room.
        if is_refused or (isinstance(what, Auth) and isinstance(answer, Failure)):
            what = None
        yield Logged(given.log_index, position, given.term, call, what, rev, time_us)


def parted(log: Sequence[Logged], index: int) -> tuple[list[Logged], set[int]]:
    """Return the log up to an index, and the numbers of the calls behind it."""
    kept = [logged for logged in log if logged.log_index <= index]
    return kept, {logged.call for logged in log[len(kept) :] if logged.call is not None}
