"""The replicated state: equal on all members that applied the same log.

Only `core.apply.machine.apply` changes it; `core.mvcc.compaction` frees invisible versions, which
changes no answer, no hash and no account.

Invariants: INV-REV-DENSE (each revision after the compact one has at least one change, and
`number` has no holes), INV-APPLY-ONCE, INV-SAME-INDEX-SAME-HASH, INV-COMPACT-KEEPS-LATEST.
"""

from collections.abc import Iterable

from attrs import define, field

from core.auth.users import Auth, Row, row_hash
from core.management.database import Management
from core.model.limits import KEY_COST_BYTES, LEASE_COST_BYTES, VERSION_COST_BYTES
from core.model.members import Member, member_hash, removed_hash
from core.model.records import Version
from core.mvcc.changelog import ChangeLog
from core.mvcc.index import KeyIndex
from core.mvcc.superseded import DeltaCursor
from core.mvcc.tail import LeaseEvent, Tail

HASH_MASK = (1 << 64) - 1
CHAIN_FACTOR = 0x100000001B3
"""The FNV prime: each change multiplies the chain by it and adds its row hash."""

NOT_COMPACTED = -1


@define
class LeaseChecks:
    """Cached results of permission checks on the keys of a lease, for one auth revision."""

    auth_revision: int
    passed: dict[tuple[str, bool], int] = field(factory=dict[tuple[str, bool], int])
    """By (user, is a write): the lease's `attached_count` when all its keys were last permitted."""
    failed: dict[tuple[str, bool], bytes] = field(factory=dict[tuple[str, bool], bytes])
    """By (user, is a write): a key that was refused."""


@define
class Lease:
    """A granted lease: TTL in seconds, the index of its grant, the keys attached to it."""

    id: int
    ttl_s: int
    generation: int
    keys: dict[bytes, None] = field(factory=dict[bytes, None])
    """In the order in which they were attached."""
    attached_count: int = field(default=0, init=False, eq=False, repr=False)
    """Keys attached since the state was loaded. Differs between members, as does `checks`."""
    checks: LeaseChecks | None = field(default=None, init=False, eq=False, repr=False)


@define
class State:
    """The state at an applied index. A new store is at revision 1."""

    revision: int = 1
    compact_revision: int = NOT_COMPACTED
    scrubbed_revision: int = NOT_COMPACTED
    """Invisible versions up to this revision have been freed. Differs between members."""
    applied_index: int = 0
    applied_term: int = 0
    change_count: int = 0
    """Number of the newest change; numbers start at 1."""
    logged_count: int = 0
    """Number of the newest change in the log; less than `change_count` only inside a command."""
    index: KeyIndex = field(factory=KeyIndex)
    changes: ChangeLog = field(factory=ChangeLog)
    leases: dict[int, Lease] = field(factory=dict[int, Lease])
    alarms: set[tuple[int, int]] = field(factory=set[tuple[int, int]])
    """(member, kind); never iterated unsorted."""
    members: dict[int, Member] = field(factory=dict[int, Member])
    """The members by id; empty if the log adds none, as with a fixed single member."""
    removed: set[int] = field(factory=set[int])
    """Ids of removed members, which are never used again; never iterated unsorted."""
    auth: Auth = field(factory=Auth, kw_only=True)
    """Users and roles."""
    management: Management = field(factory=Management, kw_only=True)
    resident_bytes: int = 0
    """The size that the quota limits: equal on all members."""
    live_hash: int = 0
    chain_hash: int = 0
    subs: dict[int, int] = field(factory=dict[int, int])
    """Change number -> etcd's sub revision, for each stored change where that is not 0.

    Only HashKV needs it.
    """
    raised_to: int = 0
    """The revision to which a restore last raised the store, without a change; 0 for none."""
    scrubbed_change: tuple[int, int] = field(default=(0, 0), init=False, eq=False)
    """Revision and number of the last change freed, if a slice ended in the compact revision."""
    deltas: DeltaCursor = field(factory=DeltaCursor, init=False, eq=False)
    """The progress of turning superseded versions into deltas. Differs between members."""
    tail: Tail | None = field(default=None, init=False, eq=False, repr=False)
    """Set by a member that keeps an archive of changes."""

    def state_hash(self) -> int:
        """Return a 64-bit hash of live rows, leases, members, users, history, and compact revision.

        O(1).
        """
        mixed = (self.live_hash * CHAIN_FACTOR) ^ self.chain_hash ^ (self.compact_revision << 20)
        return (mixed * CHAIN_FACTOR + self.revision) & HASH_MASK


def version_bytes(version: Version) -> int:
    """Return the size of one stored version in the quota's account."""
    return len(version.framed) + VERSION_COST_BYTES


def key_bytes(key: bytes) -> int:
    """Return the size of a key in the quota's account, without its versions."""
    return len(key) + KEY_COST_BYTES


def lease_hash(lease_id: int, ttl_s: int) -> int:
    """Return a lease's share of the live hash."""
    return ((lease_id * CHAIN_FACTOR) ^ (ttl_s * 0x9E3779B97F4A7C15)) & HASH_MASK


def add_lease(state: State, lease: Lease) -> None:
    """Add a lease to the state."""
    state.leases[lease.id] = lease
    state.live_hash = (state.live_hash + lease_hash(lease.id, lease.ttl_s)) & HASH_MASK
    state.resident_bytes += LEASE_COST_BYTES
    _tell_tail(state, lease.id, lease.ttl_s)


def drop_lease(state: State, lease: Lease) -> None:
    """Remove a lease from the state."""
    del state.leases[lease.id]
    state.live_hash = (state.live_hash - lease_hash(lease.id, lease.ttl_s)) & HASH_MASK
    state.resident_bytes -= LEASE_COST_BYTES
    _tell_tail(state, lease.id, 0)


def _tell_tail(state: State, lease_id: int, ttl_s: int) -> None:
    if state.tail is not None:
        event = LeaseEvent(state.applied_index + 1, state.revision, lease_id, ttl_s)
        state.tail.lease_changed(event)


def put_member(state: State, member: Member) -> None:
    """Add a member to the table, or replace it."""
    known = state.members.get(member.id)
    change = member_hash(member) - (0 if known is None else member_hash(known))
    state.members[member.id] = member
    state.live_hash = (state.live_hash + change) & HASH_MASK


def drop_member(state: State, member_id: int) -> None:
    """Remove a member from the table; its id cannot be used again."""
    known = state.members.pop(member_id)
    state.live_hash = (state.live_hash - member_hash(known)) & HASH_MASK
    put_removed(state, member_id)


def put_removed(state: State, member_id: int) -> None:
    """Add an id that cannot be used again."""
    state.removed.add(member_id)
    state.live_hash = (state.live_hash + removed_hash(member_id)) & HASH_MASK


def hash_auth_rows(state: State, new: Iterable[Row], old: Iterable[Row] = ()) -> None:
    """Enter rows of the table `auth` into the live hash, and take out those that they replace."""
    change = sum(map(row_hash, new)) - sum(map(row_hash, old))
    state.live_hash = (state.live_hash + change) & HASH_MASK
