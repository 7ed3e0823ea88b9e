"""Hashes and sizes of many changes at once. Both functions have a native twin."""

from collections.abc import Sequence
from operator import attrgetter
from typing import NamedTuple

from core.model.limits import VERSION_COST_BYTES
from core.model.records import Version
from core.mvcc.state import CHAIN_FACTOR, HASH_MASK
from core.mvcc.superseded import framed_size

_row_hash = attrgetter("row_hash")


class Totals(NamedTuple):
    """Sums over versions. Sizes are those of `core.mvcc.state.version_bytes`."""

    hash_sum: int
    """Of their row hashes, modulo 2^64."""
    chain_hash: int
    """The state's chain hash after these changes, in their order."""
    sizes: list[int]


def totals_of(versions: Sequence[Version | None], chain_hash: int, /) -> Totals:
    """Return the totals of whole versions, not deltas. None adds to no hash, and has size 0."""
    hashes = list(map(_row_hash, filter(None, versions)))
    for row_hash in hashes:
        chain_hash = (chain_hash * CHAIN_FACTOR + row_hash) & HASH_MASK
    return Totals(sum(hashes) & HASH_MASK, chain_hash, sizes_of(versions))


def sizes_of(versions: Sequence[Version | None], /) -> list[int]:
    """Return the size of each version in the account, also of deltas; 0 for None."""
    return [0 if each is None else framed_size(each) + VERSION_COST_BYTES for each in versions]
