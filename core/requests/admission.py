"""Bounds what an admitted command becomes: the work of applying it, and the rows that it grows.

These limits hold at the member that a client asks, against the state that it has. They cannot hold
in log order, where members of all releases must do the same. So they also count what this member
has proposed and not yet applied, and leave room for what the others have.
"""

from collections import deque
from collections.abc import Callable, Container, Iterable, Sequence
from itertools import repeat
from operator import itemgetter

from core.apply.machine import plain
from core.auth.commands import RoleGrantPermission, UserGrantRole
from core.auth.permissions import refusal
from core.auth.users import escaped_size, user_row
from core.events.inputs import CommandReceived
from core.model.checks import check_member
from core.model.errors import REQUEST_TOO_LARGE, TOO_MANY_REQUESTS, TXN_READS_TOO_MUCH, Failure
from core.model.limits import (
    ALARMS_MAX,
    AUTH_ROW_BYTES_MAX,
    ENCODED_PER_BYTE_MAX,
    KEPT_BYTES_MAX,
    PACK_BYTES_MAX,
)
from core.model.operations import (
    AlarmSet,
    Command,
    DeleteRange,
    LeaseGrant,
    LeaseRevoke,
    MemberAdd,
    MembersChange,
    MemberUpdate,
    Put,
    Txn,
)
from core.mvcc.ranges import PageCounts
from core.mvcc.state import State
from core.mvcc.weight import is_light, is_too_heavy, kept_bytes

_LINE_BYTES = 16
"""What a line of a role or user has beside its names and keys."""
_NEVER_REFUSED = frozenset((DeleteRange, LeaseGrant, LeaseRevoke))
"""Frequent commands to which `Admission` has no objection."""
_command: Callable[[CommandReceived], Command] = itemgetter(1)


def needs_no_look(state: State, received: Sequence[CommandReceived], largest_bytes: int) -> bool:
    """Whether all these commands fit a pack, are permitted, and would pass `Admission`."""
    if largest_bytes * ENCODED_PER_BYTE_MAX >= PACK_BYTES_MAX:
        return False
    commands: Iterable[Command] = map(_command, received)
    if state.auth.enabled:
        if any(map(refusal, repeat(state), commands)):
            return False
        commands = map(plain, map(_command, received))
    return all(map(is_harmless, commands))


def is_harmless(command: Command) -> bool:
    """Whether a command passes `Admission` at any state."""
    if type(command) is Put:
        return not command.ignore_value
    return is_light(command) if type(command) is Txn else type(command) in _NEVER_REFUSED


def change_refusal(command: MembersChange) -> Failure | None:
    """Return why a change of members is too large to be forwarded, logged and stored."""
    if type(command) is MemberAdd:
        return check_member(command.peer_urls + command.client_urls, command.name)
    return check_member(command.peer_urls) if type(command) is MemberUpdate else None


class _UnderWay:
    """The bytes that some of this member's proposals will add once they are applied."""

    __slots__ = ("_added", "_bytes", "_waiting")

    def __init__(self, waiting: Container[int]) -> None:
        self._waiting = waiting
        self._added: deque[tuple[int, int]] = deque()
        """(sequence, bytes), oldest first."""
        self._bytes = 0

    def admit(self, sequence: int, size_bytes: int, room_bytes: int) -> Failure | None:
        """Count a proposal, unless those before it leave too little of the room."""
        added = self._added
        while added and added[0][0] not in self._waiting:
            self._bytes -= added.popleft()[1]
        if added and self._bytes + size_bytes > room_bytes:
            return TOO_MANY_REQUESTS
        added.append((sequence, size_bytes))
        self._bytes += size_bytes
        return None


class Admission:
    """The limits of one member that depend on the state."""

    __slots__ = ("_grants", "_kept", "_put_bytes_max")

    def __init__(self, put_bytes_max: int, waiting: Container[int]) -> None:
        """`waiting`: the sequence numbers of this member's proposals without an outcome."""
        self._put_bytes_max = put_bytes_max
        self._grants = _UnderWay(waiting)
        self._kept = _UnderWay(waiting)

    def admit(
        self, state: State, command: Command, counts: PageCounts, sequence: int
    ) -> Failure | None:
        """Return why a command is refused; None if it may be proposed with this sequence."""
        command = plain(command)
        if type(command) is Txn:
            heavy = self.txn_refusal(state, command, counts)
            return heavy or self._admit_kept(state, command, sequence)
        if type(command) is Put:
            return self._admit_kept(state, command, sequence)
        if type(command) is AlarmSet:
            is_new = command.raised and (command.member, command.kind) not in state.alarms
            return TOO_MANY_REQUESTS if is_new and len(state.alarms) >= ALARMS_MAX else None
        if type(command) is RoleGrantPermission:
            role = state.auth.roles.get(command.name)
            row_bytes = 0 if role is None else len(state.auth.text_of(role).body)
            return self._admit_grant(row_bytes, command.key + command.range_end, sequence)
        if type(command) is UserGrantRole:
            user = state.auth.users.get(command.name)
            row_bytes = 0 if user is None else len(user_row(user)[2])
            return self._admit_grant(row_bytes, command.role.encode(), sequence)
        return None

    def txn_refusal(self, state: State, txn: Txn, counts: PageCounts) -> Failure | None:
        """Return why a transaction is refused, whether it writes or not."""
        if is_light(txn) or not is_too_heavy(state, txn, counts, self._put_bytes_max):
            return None
        return TXN_READS_TOO_MUCH

    def may_read(self, state: State, txn: Txn, counts: PageCounts) -> bool:
        """Whether the reads of an admitted transaction are still within the limits."""
        return not is_too_heavy(state, txn, counts, self._put_bytes_max, compares=False)

    def _admit_kept(self, state: State, write: Put | Txn, sequence: int) -> Failure | None:
        size_bytes = kept_bytes(state, write)
        return self._kept.admit(sequence, size_bytes, KEPT_BYTES_MAX) if size_bytes else None

    def _admit_grant(self, row_bytes: int, names: bytes, sequence: int) -> Failure | None:
        added_bytes, room_bytes = escaped_size(names) + _LINE_BYTES, AUTH_ROW_BYTES_MAX - row_bytes
        if added_bytes > room_bytes:
            return REQUEST_TOO_LARGE
        return self._grants.admit(sequence, added_bytes, room_bytes)
