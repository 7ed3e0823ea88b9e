"""The core's answers, which the client port encodes as protobuf.

Each carries the header's revision. Keys and values stay in the stored `Version`s.
"""

from collections import deque
from collections.abc import Sequence
from typing import NamedTuple, TypeAlias

from core.auth.rights import Permission
from core.model.errors import Failure
from core.model.members import Member
from core.model.records import Version


class RangeAnswer(NamedTuple):
    """Versions in answer order; `total` (etcd's count) ignores the limit."""

    revision: int
    versions: Sequence[Version]
    total: int
    more: bool
    keys_only: bool


class RangeParts(NamedTuple):
    """A long range in encoded form: records with their tags, `size_bytes` in total.

    The receiver owns `parts` and may consume the deque while it sends.
    """

    revision: int
    parts: deque[bytes | memoryview]
    size_bytes: int
    total: int
    more: bool


class PutAnswer(NamedTuple):
    """`previous`: only if requested, and if the key existed."""

    revision: int
    previous: Version | None


class DeleteAnswer(NamedTuple):
    """The number of deleted keys, and their last versions if requested."""

    revision: int
    deleted: int
    previous: Sequence[Version]


class TxnAnswer(NamedTuple):
    """The branch taken and one answer per operation; a nested one has revision 0."""

    revision: int
    succeeded: bool
    answers: "tuple[OperationAnswer, ...]"


OperationAnswer: TypeAlias = RangeAnswer | PutAnswer | DeleteAnswer | TxnAnswer


class CompactAnswer(NamedTuple):
    """The revision of the store, not of the compaction."""

    revision: int


class LeaseGrantAnswer(NamedTuple):
    """The id and the TTL in seconds as granted."""

    revision: int
    id: int
    ttl_s: int


class LeaseRevokeAnswer(NamedTuple):
    """The revision after the keys are gone."""

    revision: int


class LeaseKeepAliveAnswer(NamedTuple):
    """TTL in seconds; 0 if the lease does not exist."""

    revision: int
    id: int
    ttl_s: int


class LeaseTimeToLiveAnswer(NamedTuple):
    """Remaining and granted TTL in seconds (-1 and 0 for an unknown lease), keys if requested."""

    revision: int
    id: int
    ttl_s: int
    granted_ttl_s: int
    keys: Sequence[bytes]


class EncodedIds(list[int]):
    """Many lease ids with their wire form, which was encoded in slices over several turns."""

    def __init__(self) -> None:
        super().__init__()
        self.parts: list[bytes] = []
        """Field 2 of a LeaseLeasesResponse, in pieces."""


class LeaseLeasesAnswer(NamedTuple):
    """Lease ids, by remaining time and then by id."""

    revision: int
    ids: Sequence[int]


class AlarmAnswer(NamedTuple):
    """(member, kind) pairs."""

    revision: int
    alarms: Sequence[tuple[int, int]]


class HashKvAnswer(NamedTuple):
    """A 32-bit hash over the versions up to `hash_revision` that the compaction left."""

    revision: int
    hash: int
    compact_revision: int
    hash_revision: int


class RangeChunk(NamedTuple):
    """One message of a range stream; the last one carries revision, total and more."""

    versions: Sequence[Version]
    keys_only: bool
    last: bool
    revision: int = 0
    total: int = 0
    more: bool = False


class MembersAnswer(NamedTuple):
    """The member table after the change at `log_index`."""

    revision: int
    log_index: int
    members: Sequence[Member]


class BatchAnswer(NamedTuple):
    """Without failed guards the batch is written, and its last write has this revision."""

    revision: int
    failed_guards: tuple[int, ...] = ()
    """Their positions in the batch."""


class Done(NamedTuple):
    """The answer with only a header: barriers, expiries, no-ops, changes of users and roles."""

    revision: int


class AuthStatusAnswer(NamedTuple):
    """Whether requests are checked, and the auth revision."""

    revision: int
    enabled: bool
    auth_revision: int


class TokenAnswer(NamedTuple):
    """A login's token."""

    revision: int
    token: str


class NamesAnswer(NamedTuple):
    """Names of users, or of roles, ascending."""

    revision: int
    names: Sequence[str]


class RoleAnswer(NamedTuple):
    """The permissions of a role."""

    revision: int
    permissions: Sequence[Permission]


Answer: TypeAlias = (
    RangeAnswer
    | RangeParts
    | PutAnswer
    | DeleteAnswer
    | TxnAnswer
    | CompactAnswer
    | LeaseGrantAnswer
    | LeaseRevokeAnswer
    | LeaseKeepAliveAnswer
    | LeaseTimeToLiveAnswer
    | LeaseLeasesAnswer
    | AlarmAnswer
    | HashKvAnswer
    | RangeChunk
    | MembersAnswer
    | BatchAnswer
    | Done
    | AuthStatusAnswer
    | TokenAnswer
    | NamesAnswer
    | RoleAnswer
    | Failure
)
