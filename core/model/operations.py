"""The operations of clients: queries, which only read, and commands, which enter the log.

Named tuples, because one is made per request on the hot path. `core.model.checks` validates them.
"""

from collections.abc import Iterable
from enum import IntEnum
from typing import NamedTuple, TypeAlias

from core.auth.commands import AuthChange, Authenticate, AuthQuery
from core.management.commands import ManagementChange
from core.model.members import MemberRole


class SortOrder(IntEnum):
    """How a range is sorted; numbers are etcd's."""

    NONE = 0
    ASCEND = 1
    DESCEND = 2


class SortTarget(IntEnum):
    """What a range is sorted by; numbers are etcd's."""

    KEY = 0
    VERSION = 1
    CREATE = 2
    MOD = 3
    VALUE = 4


class CompareResult(IntEnum):
    """The relation that a compare requires; numbers are etcd's."""

    EQUAL = 0
    GREATER = 1
    LESS = 2
    NOT_EQUAL = 3


class CompareTarget(IntEnum):
    """The field that a compare reads; numbers are etcd's."""

    VERSION = 0
    CREATE = 1
    MOD = 2
    VALUE = 3
    LEASE = 4


COMPARE_UNKNOWN = 255
"""A command has one byte for a compare's result, and one for its target. All numbers without a
name mean the same, so this one stands for those that do not fit."""


class AlarmKind(IntEnum):
    """Kinds of alarm; numbers are etcd's."""

    NONE = 0
    NOSPACE = 1
    CORRUPT = 2


ALARM_KIND_MAX = 255
"""A command has one byte for it. Older releases stored any kind that a client raised."""


def alarm_name(kind: int) -> str:
    """Return the name of a stored kind; of an unknown one the number, as etcd prints it."""
    return next((each.name for each in AlarmKind if each == kind), str(kind))


class Range(NamedTuple):
    """Read the keys of [key, range_end). Bounds of 0 mean none."""

    key: bytes
    range_end: bytes = b""
    limit: int = 0
    revision: int = 0
    sort_order: int = 0
    sort_target: int = 0
    serializable: bool = False
    keys_only: bool = False
    count_only: bool = False
    min_mod: int = 0
    max_mod: int = 0
    min_create: int = 0
    max_create: int = 0


class Put(NamedTuple):
    """Write one key; lease 0 detaches the key from its lease."""

    key: bytes
    value: bytes = b""
    lease: int = 0
    prev_kv: bool = False
    ignore_value: bool = False
    ignore_lease: bool = False


class DeleteRange(NamedTuple):
    """Delete the keys of [key, range_end) in one revision."""

    key: bytes
    range_end: bytes = b""
    prev_kv: bool = False


class Compare(NamedTuple):
    """Compare one field of a key, or of every key of a range, with an operand."""

    result: int
    target: int
    key: bytes
    range_end: bytes
    operand: int | bytes


class Txn(NamedTuple):
    """If all compares succeed, execute `success`, else `failure`; all in one revision."""

    compares: "tuple[Compare, ...]"
    success: "tuple[Operation, ...]"
    failure: "tuple[Operation, ...]"


Operation: TypeAlias = Range | Put | DeleteRange | Txn


class WriteBatch(NamedTuple):
    """If all guards hold, do the writes in order, each in a revision of its own; else do none.

    The guards see the state before the first write. A write names one key, and has no flags.
    """

    guards: tuple[Compare, ...]
    writes: tuple[Put | DeleteRange, ...]
    admitted_revision: int = 0
    """The revision at which its proposer found room for it; 0 if that was not checked."""


class Compact(NamedTuple):
    """Drop the history before a revision; a physical one answers once the rows are deleted."""

    revision: int
    physical: bool = False


class LeaseGrant(NamedTuple):
    """Create a lease; the shell draws an id if the client gave none."""

    id: int
    ttl_s: int


class LeaseRevoke(NamedTuple):
    """End a lease and delete its keys, in one revision."""

    id: int


class LeaseExpire(NamedTuple):
    """End a lease that expired under the leader of `term`.

    Ignored if the log entry has another term, or if the lease with this id was granted at another
    index than `generation`: then the current leader decides about the lease.
    """

    id: int
    term: int
    generation: int


class AlarmSet(NamedTuple):
    """Raise or clear one alarm of a member; kind NONE changes nothing, as in etcd."""

    member: int
    kind: int
    raised: bool


class Noop(NamedTuple):
    """Change nothing. A new leader commits one first."""


class MemberAdd(NamedTuple):
    """Add a member; the shell draws its id. Refused for a learner beyond `learners_max`.

    A founder of a cluster is a voter from the start; a later voter joins first.
    """

    id: int
    peer_urls: tuple[str, ...]
    role: int = MemberRole.VOTER
    learners_max: int = 1
    name: str = ""
    client_urls: tuple[str, ...] = ()


class MemberRemove(NamedTuple):
    """Remove a member; its id is never used again."""

    id: int


class MemberUpdate(NamedTuple):
    """Change the peer URLs of a member."""

    id: int
    peer_urls: tuple[str, ...]


class MemberPromote(NamedTuple):
    """Make a learner a voter."""

    id: int


class MemberPublish(NamedTuple):
    """The attributes that a member publishes: name, client URLs and failure domain."""

    id: int
    name: str
    client_urls: tuple[str, ...]
    failure_domain: int = 0


class RoleAssign(NamedTuple):
    """Change a member's role, unless that is not `was` any more.

    The leader fills in `was`. Raft's configuration changes only with the vote: a command that was
    delayed while the role changed must not change the table alone.
    """

    id: int
    role: int
    was: int = -1


class MemberIdentify(NamedTuple):
    """Enter the incarnation of a member into the table, if the table still has `was`.

    With `replaces` the member loses its vote, until the new data directory has the log.
    """

    id: int
    incarnation: int
    was: int = 0
    replaces: bool = False


MembersChange: TypeAlias = (
    MemberAdd | MemberRemove | MemberUpdate | MemberPromote | RoleAssign | MemberIdentify
)
"""Commands that the leader proposes one at a time, after a check against the current table."""


class AuthenticatedCommand(NamedTuple):
    """A client's command with the name of its user, as it was known at `auth_revision`.

    With auth enabled, a client's command is applied only in this form.
    """

    user: str
    auth_revision: int
    command: "Command"


Command: TypeAlias = (
    Put
    | DeleteRange
    | Txn
    | Compact
    | LeaseGrant
    | LeaseRevoke
    | LeaseExpire
    | AlarmSet
    | Noop
    | MemberPublish
    | MembersChange
    | AuthChange
    | Authenticate
    | AuthenticatedCommand
    | ManagementChange
    | WriteBatch
)


class LeaseKeepAlive(NamedTuple):
    """Renew a lease."""

    id: int


class LeaseTimeToLive(NamedTuple):
    """Return a lease's remaining and granted TTL, and its keys."""

    id: int
    keys: bool = False


class LeaseLeases(NamedTuple):
    """List the leases."""


class AlarmList(NamedTuple):
    """List the alarms of one kind, or all for NONE."""

    kind: int = 0


class HashKv(NamedTuple):
    """Hash every stored version up to a revision (0: the head)."""

    revision: int = 0


class RangeStream(NamedTuple):
    """Read a range as a stream of chunks."""

    range: Range


class Barrier(NamedTuple):
    """A linearizable read without data."""


WriteSize: TypeAlias = tuple[bytes, int | None]
"""A key, and the bytes of the value that is put; None for a deletion."""


class BatchDryRun(NamedTuple):
    """Ask whether write batches with these writes would be admitted now."""

    sizes: tuple[WriteSize, ...]


PlainQuery: TypeAlias = (
    Range
    | Txn
    | LeaseKeepAlive
    | LeaseTimeToLive
    | LeaseLeases
    | AlarmList
    | HashKv
    | RangeStream
    | Barrier
    | AuthQuery
    | BatchDryRun
)


class AuthenticatedQuery(NamedTuple):
    """A client's query with the name of its user, as it was known at `auth_revision`."""

    user: str
    auth_revision: int
    query: PlainQuery


class Recheck(NamedTuple):
    """After a linearizable read: refuse a command for auth or NOSPACE, or else propose it."""

    command: Command


Query: TypeAlias = PlainQuery | AuthenticatedQuery | Recheck


def is_readonly(txn: Txn) -> bool:
    """Whether both branches contain only ranges; nested transactions count as writes."""
    return all(type(op) is Range for op in txn.success) and all(
        type(op) is Range for op in txn.failure
    )


def is_serializable(txn: Txn) -> bool:
    """Whether a transaction has only serializable ranges; true for an empty one, as in etcd."""
    return all(type(op) is Range and op.serializable for op in txn.success) and all(
        type(op) is Range and op.serializable for op in txn.failure
    )


def sizes_of(writes: Iterable[Put | DeleteRange]) -> tuple[WriteSize, ...]:
    """Return what the quota and the limits need to know of a batch's writes."""
    return tuple((each.key, len(each.value) if isinstance(each, Put) else None) for each in writes)
