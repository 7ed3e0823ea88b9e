"""Limits the cost of a command: the work of applying it, and the size of the rows that it grows.

The member that a client asks checks these limits against its own state. They cannot be checked when
the command is applied, because members of all releases must apply the log alike. So the checks also
count this member's pending proposals, and leave room for those of the others.
"""

from collections import deque
from collections.abc import Callable, Container, Sequence
from itertools import repeat
from operator import itemgetter

from core.apply.machine import plain
from core.apply.usual_puts import usual_puts, usual_puts_of
from core.auth.commands import RoleGrantPermission, UserGrantRole
from core.auth.users import escaped_size, user_row
from core.events.effects import Reply
from core.events.inputs import CommandReceived, QueryReceived
from core.model.checks import check_member
from core.model.codec import Proposed
from core.model.errors import REQUEST_TOO_LARGE, TOO_MANY_REQUESTS, TXN_READS_TOO_MUCH, Failure
from core.model.limits import (
    ALARMS_MAX,
    AUTH_ROW_BYTES_MAX,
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
from core.model.tuples import new
from core.mvcc.ranges import PageCounts
from core.mvcc.state import State
from core.mvcc.weight import is_light, is_too_heavy, work_of
from core.requests.pacing import Pacer

_LINE_BYTES = 16
"""The bytes of one line in a role's or user's row, without its names and keys."""
_NEVER_REFUSED = frozenset((DeleteRange, LeaseGrant, LeaseRevoke))
"""Frequent commands that `Admission` never refuses."""
_command: Callable[[CommandReceived], Command] = itemgetter(1)


def are_harmless(received: Sequence[CommandReceived]) -> bool:
    """Whether `is_harmless` holds for all these commands."""
    # Usual puts are harmless, and the native module recognises them at a fraction of the cost.
    unnamed = tuple(map(new, repeat(Proposed), zip(repeat(None), map(_command, received))))
    return (
        all(usual_puts(unnamed))
        or all(usual_puts_of(map(_command, received)))
        or all(is_harmless(plain(each.command)) for each in received)
    )


def is_harmless(command: Command) -> bool:
    """Whether a command passes `Admission` at any state, and is too cheap to be paced."""
    if type(command) is Put:
        return not command.ignore_value
    if type(command) is not Txn:
        return type(command) in _NEVER_REFUSED
    if usual_puts((new(Proposed, (None, command)),))[0]:  # At half the cost of the rest (hot path).
        return True
    compares, success, failure = command
    if len(compares) > 1 or len(success) > 1 or len(failure) > 1:
        return False
    for part in compares + success + failure:
        if isinstance(part, Put):
            if part.ignore_value:
                return False
        elif isinstance(part, Txn) or part.range_end:
            return False
    return True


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
        """Count a proposal if it fits `room_bytes` with the others; return whether it does."""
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

    __slots__ = ("_grants", "_put_bytes_max", "reads", "writes")

    def __init__(self, put_bytes_max: int, waiting: Container[int]) -> None:
        """`waiting`: the sequence numbers of this member's proposals without an outcome."""
        self._put_bytes_max = put_bytes_max
        self._grants = _UnderWay(waiting)
        self.writes = Pacer[CommandReceived](waiting)
        self.reads = Pacer[QueryReceived]()
        """A separate queue: a member without a quorum still answers serializable reads."""

    def postpones_write(self, token: object, command: Command, now_ms: int) -> bool:
        """Whether a command that is not harmless has to wait for `writes` to release it."""
        write = plain(command)
        # With the largest size, the quota is looked at again when it is released.
        again = CommandReceived(token, command, self._put_bytes_max)
        return isinstance(write, Put | Txn) and not self.writes.lets_in(again, write, now_ms)

    def postpones_read(self, state: State, asked: QueryReceived, txn: Txn, now_ms: int) -> bool:
        """Whether a transaction that only reads has to wait for `reads` to release it."""
        if is_harmless(txn):
            return False
        if not self.reads.lets_in(asked, txn, now_ms):
            return True
        self.reads.count(work_of(state, txn, self._put_bytes_max))
        return False

    def has_work(self) -> bool:
        """Whether a postponed request is due."""
        if not (self.writes.line or self.reads.line):  # hot path
            return False
        return self.writes.is_due() or self.reads.is_due()

    def needs_ticks(self) -> bool:
        """Whether a queue counts ticks, so that the member must skip none."""
        return self.writes.needs_ticks() or self.reads.needs_ticks()

    def tick(self, now_ms: int) -> list[Reply]:
        """Count one tick of each queue's pause after a long request; return the `refusals`."""
        self.writes.tick()
        self.reads.tick()
        return self.refusals(now_ms)

    def refusals(self, now_ms: int) -> list[Reply]:
        """Answer the postponed requests that may not wait any longer."""
        return [*self.writes.refusals(now_ms), *self.reads.refusals(now_ms)]

    def admit(
        self, state: State, command: Command, counts: PageCounts, sequence: int
    ) -> Failure | None:
        """Return why a command is refused; None if it may be proposed with this sequence."""
        command = plain(command)
        if isinstance(command, Put | Txn):
            heavy = self.txn_refusal(state, command, counts) if type(command) is Txn else None
            work = work_of(state, command, self._put_bytes_max)
            self.writes.count(work, None if heavy else sequence)
            return heavy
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

    def may_read(self, state: State, write: Txn, counts: PageCounts) -> bool:
        """Whether the reads of an admitted write are still within the limits."""
        if is_light(write):
            return True
        return not is_too_heavy(state, write, counts, self._put_bytes_max, compares=False)

    def _admit_grant(self, row_bytes: int, names: bytes, sequence: int) -> Failure | None:
        added_bytes, room_bytes = escaped_size(names) + _LINE_BYTES, AUTH_ROW_BYTES_MAX - row_bytes
        if added_bytes > room_bytes:
            return REQUEST_TOO_LARGE
        return self._grants.admit(sequence, added_bytes, room_bytes)
