"""The state machine: `apply` defines what each command does to the state.

It returns for every command that can be decoded; an error is an answer, equal on all members. The
command carries what it needs from outside (ids, terms).
"""

from collections.abc import Sequence
from typing import NamedTuple, get_args

from core.apply.auth import AuthChanged, TokenIssued, apply_auth_change, log_in
from core.apply.batches import apply_batch, record_batch
from core.apply.management import manage, revoke_removed
from core.apply.membership import publish, reconfigure
from core.apply.txn import check_put_against, delete_range, put, run
from core.auth.commands import AuthChange, Authenticate
from core.auth.permissions import refusal as denial
from core.management.commands import ManagementChange, delete
from core.model.answers import (
    AlarmAnswer,
    Answer,
    CompactAnswer,
    DeleteAnswer,
    Done,
    LeaseGrantAnswer,
    LeaseRevokeAnswer,
    MembersAnswer,
    PutAnswer,
)
from core.model.errors import (
    CORRUPT,
    LEASE_EXISTS,
    LEASE_NOT_FOUND,
    LEASE_TTL_TOO_LARGE,
    NO_SPACE,
    Failure,
)
from core.model.limits import LEASE_TTL_S_MAX, LEASE_TTL_S_MIN
from core.model.members import rows
from core.model.operations import (
    AlarmKind,
    AlarmSet,
    AuthenticatedCommand,
    Command,
    Compact,
    DeleteRange,
    LeaseExpire,
    LeaseGrant,
    LeaseRevoke,
    MemberAdd,
    MemberIdentify,
    MemberPromote,
    MemberPublish,
    MemberRemove,
    MembersChange,
    MemberUpdate,
    Noop,
    Operation,
    Put,
    RoleAssign,
    Txn,
    WriteBatch,
)
from core.model.records import Version
from core.model.tuples import new
from core.mvcc.compaction import compact
from core.mvcc.raising import AWAITED, awaits_revision, raise_revision
from core.mvcc.ranges import PageCounts
from core.mvcc.state import Lease, State, add_lease, drop_lease
from core.mvcc.writes import Writer


class LeaseGranted(NamedTuple):
    """A lease to store."""

    id: int
    ttl_s: int
    generation: int


class LeaseGone(NamedTuple):
    """A lease to delete from the store."""

    id: int


class AlarmsNow(NamedTuple):
    """All alarms, to replace the stored ones."""

    alarms: tuple[tuple[int, int], ...]


class CompactedTo(NamedTuple):
    """The compact revision to store; the freed rows are deleted in slices later."""

    revision: int


class MembersNow(NamedTuple):
    """All members and removed ids, to replace the stored ones."""

    rows: Sequence[tuple[int, bytes]]


Fact = LeaseGranted | LeaseGone | AlarmsNow | CompactedTo | MembersNow | AuthChanged | TokenIssued


class Applied(NamedTuple):
    """The result of one command: its answer, the changed keys, and other facts to store."""

    answer: Answer
    changes: tuple[Version, ...] = ()
    facts: tuple[Fact, ...] = ()


def apply(
    state: State, command: Command, index: int, term: int, counts: PageCounts, reads: bool = True
) -> Applied:
    """Apply one command of the pack at (index, term) to the state.

    Without `reads` the ranges of a transaction return nothing; the state is the same.
    """
    if state.alarms or state.auth.enabled:
        if refused := refusal_in_log(state, command):
            is_batch = type(plain(command)) is WriteBatch
            noted = record_batch(state, index, has_written=False) if is_batch else ()
            return Applied(refused, (), noted)
        command = plain(command)
    # A class pattern costs several times as much (hot path).
    if isinstance(command, Txn):
        return _txn(state, command, counts, reads)
    if isinstance(command, Put):
        return apply_put(state, command)
    match command:
        case DeleteRange():
            return apply_delete_range(state, command)
        case WriteBatch():
            answer, changes = apply_batch(state, command)
            return Applied(answer, changes, record_batch(state, index, has_written=bool(changes)))
        case LeaseGrant():
            return _grant(state, command, index)
        case LeaseRevoke():
            return apply_revoke(state, command.id)
        case LeaseExpire():
            return _expire(state, command, term)
        case Compact():
            return _compact(state, command)
        case AlarmSet():
            return _set_alarm(state, command)
        case Noop():
            return Applied(Done(state.revision))
        case MemberPublish():
            facts = (_members_now(state),) if publish(state, command) else ()
            return Applied(Done(state.revision), (), facts)
        case (
            MemberAdd()
            | MemberRemove()
            | MemberUpdate()
            | MemberPromote()
            | RoleAssign()
            | MemberIdentify()
        ):
            return _reconfigure(state, command, index)
        case AuthenticatedCommand():
            return apply(state, command.command, index, term, counts, reads)
        case Authenticate():
            return Applied(*log_in(state, command, index))
        case ManagementChange():
            return Applied(*manage(state, command.edits))
        case _:
            return Applied(*apply_auth_change(state, command))


def refusal_in_log(state: State, command: Command) -> Failure | None:
    """Return why an alarm or the user's permissions refuse a command now; else None."""
    if state.alarms and (refused := _refused_by_alarm(state, command)):
        return refused
    return denial(state, command) if state.auth.enabled else None


def refusal_of_user(state: State, command: Command) -> Failure | None:
    """Return the error of `apply` if the command's user lacks a permission now; else None."""
    refused = denial(state, command) if state.auth.enabled else None
    return refused and (_refused_by_alarm(state, command) or refused)


def puts_anything(ops: tuple[Operation, ...]) -> bool:
    """Whether a branch contains a put, at any depth: the NOSPACE alarm refuses those."""
    return any(
        type(op) is Put
        or (type(op) is Txn and (puts_anything(op.success) or puts_anything(op.failure)))
        for op in ops
    )


def plain(command: Command) -> Command:
    """Return a command without its user."""
    return command.command if type(command) is AuthenticatedCommand else command


def grows(command: Command) -> bool:
    """Whether a command may add data; a transaction may if either branch puts."""
    command = plain(command)
    if type(command) is Txn:
        return puts_anything(command.success) or puts_anything(command.failure)
    if type(command) is WriteBatch:
        return puts_anything(command.writes)
    return type(command) in (Put, LeaseGrant)


_BEYOND_ALARMS = frozenset(
    (
        AlarmSet, Noop, LeaseExpire,
        MemberPublish, MemberAdd, MemberRemove, MemberUpdate, MemberPromote, RoleAssign,
        MemberIdentify, ManagementChange, Authenticate, *get_args(AuthChange),
    )
)  # fmt: skip
"""Commands that a cluster with a CORRUPT alarm still applies.

Membership changes are among them: Raft has changed its configuration already.
"""


def _refused_by_alarm(state: State, command: Command) -> Failure | None:
    command = plain(command)
    kinds = {kind for _, kind in state.alarms}
    if AlarmKind.CORRUPT in kinds and type(command) not in _BEYOND_ALARMS:
        return CORRUPT
    if AlarmKind.NOSPACE in kinds and grows(command):
        return NO_SPACE
    return None


def apply_put(state: State, command: Put) -> Applied:
    if failure := check_put_against(state, command):
        return Applied(failure)
    writer = Writer(state)
    previous = put(command, writer)
    return new(Applied, (new(PutAnswer, (writer.main, previous)), writer.commit(), ()))


def apply_delete_range(state: State, command: DeleteRange) -> Applied:
    writer = Writer(state)
    deleted, gone = delete_range(command, writer)
    changes = writer.commit()
    return Applied(DeleteAnswer(state.revision, deleted, gone), changes)


def _txn(state: State, command: Txn, counts: PageCounts, reads: bool) -> Applied:
    writer = Writer(state)
    ran = run(state, command, writer, counts, reads)
    return Applied(ran, writer.commit())


def _grant(state: State, command: LeaseGrant, index: int) -> Applied:
    if not command.id:
        return Applied(LEASE_NOT_FOUND)
    if command.ttl_s > LEASE_TTL_S_MAX:
        return Applied(LEASE_TTL_TOO_LARGE)
    if command.id in state.leases:
        return Applied(LEASE_EXISTS)
    lease = Lease(command.id, max(command.ttl_s, LEASE_TTL_S_MIN), index)
    add_lease(state, lease)
    return Applied(
        LeaseGrantAnswer(state.revision, lease.id, lease.ttl_s),
        (),
        (LeaseGranted(lease.id, lease.ttl_s, index),),
    )


def apply_revoke(state: State, lease_id: int) -> Applied:
    lease = state.leases.get(lease_id)
    if lease is None:
        return Applied(LEASE_NOT_FOUND)
    writer = Writer(state)
    writer.delete_all(sorted(lease.keys))
    changes = writer.commit()
    assert not lease.keys, "INV-LEASE-KEYS"
    drop_lease(state, lease)
    return Applied(LeaseRevokeAnswer(state.revision), changes, (LeaseGone(lease_id),))


def _expire(state: State, command: LeaseExpire, term: int) -> Applied:
    lease = state.leases.get(command.id)
    if lease is None or command.term != term or lease.generation != command.generation:
        return Applied(Done(state.revision))
    if awaits_revision(state):  # INV-RAISED-FIRST; the lessor proposes it again.
        return Applied(Done(state.revision))
    return apply_revoke(state, command.id)


def _compact(state: State, command: Compact) -> Applied:
    if command.revision > state.revision and awaits_revision(state):
        raise_revision(state, command.revision)
        facts: tuple[Fact, ...]
        facts = CompactedTo(command.revision), *manage(state, [delete(AWAITED)])[2]
        return Applied(CompactAnswer(state.revision), (), facts)
    failure = compact(state, command.revision)
    if failure is not None:
        return Applied(failure)
    return Applied(CompactAnswer(state.revision), (), (CompactedTo(command.revision),))


def _set_alarm(state: State, command: AlarmSet) -> Applied:
    alarm = (command.member, command.kind)
    changed: tuple[tuple[int, int], ...] = ()
    if command.raised and command.kind != AlarmKind.NONE:
        state.alarms.add(alarm)
        changed = (alarm,)
    elif not command.raised and alarm in state.alarms:
        state.alarms.discard(alarm)
        changed = (alarm,)
    if not changed:
        return Applied(AlarmAnswer(state.revision, ()))
    return Applied(
        AlarmAnswer(state.revision, changed), (), (AlarmsNow(tuple(sorted(state.alarms))),)
    )


def _reconfigure(state: State, command: MembersChange, index: int) -> Applied:
    failure = reconfigure(state, command, index)
    if failure is not None:
        return Applied(failure)
    members = [member for _, member in sorted(state.members.items())]
    facts: tuple[Fact, ...] = (_members_now(state), *revoke_removed(state))
    return Applied(MembersAnswer(state.revision, index, members), (), facts)


def _members_now(state: State) -> MembersNow:
    return MembersNow(rows(state.members, state.removed))
