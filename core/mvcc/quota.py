"""The bytes that a command can add to the quota's account, and the database sizes to report.

A transaction counts as its heavier branch. Source: etcd server/storage/quota.go (behaviour).
"""

from collections.abc import Sequence
from typing import NamedTuple

from core.model.limits import KEY_COST_BYTES, LEASE_COST_BYTES, VERSION_COST_BYTES
from core.model.operations import (
    AuthenticatedCommand,
    Command,
    LeaseGrant,
    Operation,
    Put,
    Txn,
    WriteSize,
)

EMPTY_BYTES = 20 << 10
"""The size that a member without data reports, as etcd does: clients divide by it."""
_NUMBERS_BYTES_MAX = 64
"""Revisions, version, lease and lengths in a record. They matter only for thousands of writes."""


class Sizes(NamedTuple):
    """The database size as etcd's clients, alerts and dashboards use it."""

    total_bytes: int
    in_use_bytes: int
    """Part of the total; defragmenting frees the rest."""


def sizes(resident_bytes: int, free_bytes: int, quota_bytes: int) -> Sizes:
    """Return the sizes to report, from the account and the free pages of the store's file.

    Writes are refused once the account reaches the quota, so the total must reach it then, and not
    before. Free pages prevent no write, so they count up to nine tenths of the quota only: etcd's
    alert for low space fires at 95 %.
    """
    in_use_bytes = max(resident_bytes, EMPTY_BYTES)
    total_bytes = min(in_use_bytes + free_bytes, quota_bytes * 9 // 10)
    return Sizes(max(total_bytes, in_use_bytes), in_use_bytes)


def cost_of(command: Command) -> int:
    """Return the most bytes that a command can add to the account."""
    match command:
        case Put() | Txn():
            return _cost(command)
        case LeaseGrant():
            return LEASE_COST_BYTES
        case AuthenticatedCommand():
            return cost_of(command.command)
        case _:
            return 0


def cost_of_writes(sizes: Sequence[WriteSize]) -> int:
    """Return the most bytes that the writes of a batch add to the account; 0 if none is a put."""
    if all(size is None for _, size in sizes):
        return 0
    return sum(put_cost(key, size or 0) + _NUMBERS_BYTES_MAX for key, size in sizes)


def put_cost(key: bytes, value_bytes: int) -> int:
    """Return the bytes that a new key adds to the account, without the numbers of its record."""
    return KEY_COST_BYTES + VERSION_COST_BYTES + 2 * len(key) + value_bytes


def _cost(op: Operation) -> int:
    match op:
        case Put():
            return put_cost(op.key, len(op.value))
        case Txn():
            return max(sum(map(_cost, op.success)), sum(map(_cost, op.failure)))
        case _:
            return 0
