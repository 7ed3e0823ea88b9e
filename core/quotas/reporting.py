"""Reads a table of accounts into a report, in slices: clients decide how large the table is."""

from collections.abc import Iterator
from itertools import count as numbers
from operator import add

from core.model.incremental import Steps
from core.quotas.accounts import Account, Accounts
from core.quotas.limits import UNLIMITED_BYTES, Limit, Limits
from core.quotas.report import Count, LimitUse, Report

SLICE_ROWS = 250
"""Cells of a slice, and accounts without any."""


def report_of(
    accounts: Accounts, limits: Limits, *, is_complete: bool, shared_bytes: int = UNLIMITED_BYTES
) -> Steps[Report]:
    """Return the report. The table may change between slices; new resources are then left out.

    The limits of resources are told as `shared_bytes` lowers them.
    """
    rows, resources, uses = numbers(1), dict[bytes, Count](), list[LimitUse]()
    for prefix in sorted(accounts.resources):
        account = accounts.resources[prefix]
        count = resources[prefix] = yield from _count(account, rows)
        if account.limit is not None:
            uses.append(_use(account, account.limit, count))
    for prefix, limit in limits.by_prefix.items():
        if not limit.is_unlimited:
            account = accounts.prefixes.get(prefix) or Account(prefix, None)
            uses.append(_use(account, limit, (yield from _count(account, rows))))
    if shared_bytes < UNLIMITED_BYTES:
        for at, use in enumerate(uses):
            own = accounts.resources.get(use.prefix)
            if own and limits.is_sharing(own.resource) and shared_bytes <= use.limit_bytes:
                uses[at] = use._replace(limit_bytes=max(1, shared_bytes), is_lowered=True)
            if not next(rows) % SLICE_ROWS:
                yield
    others = yield from _count(accounts.others, rows)
    return Report(is_complete, resources, others, sorted(uses))


def _count(account: Account, rows: Iterator[int]) -> Steps[Count]:
    """Return the sum of an account's cells."""
    count = account.earlier
    for cell in account.cells or (None,):
        if cell is not None:
            count = Count(*map(add, count, cell.count()))
        if not next(rows) % SLICE_ROWS:
            yield
    return count


def _use(account: Account, limit: Limit, count: Count) -> LimitUse:
    return LimitUse(
        account.prefix, limit.size_bytes, count, limit.size, account.resource is not None,
        limit.is_replicated, account.refused,
    )  # fmt: skip
