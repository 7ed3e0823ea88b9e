"""Turns a state back into stored rows, and compares stored rows with it: the inverse of `loading`.

Memory holds every version that the store must hold, so a member whose store is damaged can write
a new one without help. Versions are immutable: an `Image` stays as it is while the state goes on,
and any thread may read it.
"""

from bisect import bisect_left
from collections.abc import Iterable, Iterator, Mapping, Sequence
from itertools import chain
from operator import attrgetter

from attrs import frozen

from core.auth import users
from core.management.database import all_stored
from core.model import members
from core.model.incremental import Steps
from core.model.records import Version, row_hash_of
from core.mvcc.loading import Facts, Row, load, versions_of
from core.mvcc.state import HASH_MASK, State

ROWS_MAX = 1024
BYTES_MAX = 1 << 20
"""A chunk ends at this many rows or bytes, whichever comes first."""
_SLICE = 8192
_GROUP_BITS = 12
"""Versions are sorted in groups of 4,096 numbers: one sort of all would block for a second."""

_number = attrgetter("number")


@frozen
class Image:
    """A state as of one applied index."""

    facts: Facts
    state_hash: int
    scrubbed_revision: int
    versions: Sequence[Version]
    """In no order."""
    subs: Mapping[int, int]


def image_of(state: State) -> Image:
    """Return the state as of now. Cost: one reference for each version; no value is copied."""
    index = state.index
    versions = [*index.live.values(), *chain.from_iterable(index.history.values())]
    return Image(
        facts_of(state), state.state_hash(), state.scrubbed_revision, versions, dict(state.subs)
    )


def facts_of(state: State) -> Facts:
    """Return what is stored beside the change rows. Cost O(leases + users)."""
    return Facts(
        index=state.applied_index,
        term=state.applied_term,
        revision=state.revision,
        compact_revision=state.compact_revision,
        change_count=state.change_count,
        chain_hash=state.chain_hash,
        leases=[(each.id, each.ttl_s, each.generation) for each in state.leases.values()],
        alarms=sorted(state.alarms),
        members=members.rows(state.members, state.removed),
        auth=[*users.rows(state.auth), *all_stored(state.management)],
        raised_to=state.raised_to,
    )


def in_order(image: Image) -> Steps[list[Version]]:
    """Return the versions of an image by number, in slices."""
    groups: dict[int, list[Version]] = {}
    for start in range(0, len(image.versions), _SLICE):
        for version in image.versions[start : start + _SLICE]:
            groups.setdefault(version.number >> _GROUP_BITS, []).append(version)
        yield
    ordered: list[Version] = []
    for group in sorted(groups):
        ordered += sorted(groups.pop(group), key=_number)
        yield
    return ordered


def are_intact(versions: Sequence[Version]) -> Steps[bool]:
    """Whether each put still has the hash that it was made with. A delta keeps none, and passes."""
    for start in range(0, len(versions), ROWS_MAX):
        puts = (each for each in versions[start : start + ROWS_MAX] if each.version)
        if any(row_hash_of(each.framed) != each.row_hash for each in puts):
            return False
        yield
    return True


def row_chunks(ordered: Iterable[Version], subs: Mapping[int, int]) -> Iterator[list[Row]]:
    """Yield the rows of versions that are in order, a bounded chunk at a time."""
    newest: dict[bytes, int] = {}
    rows: list[Row] = []
    size_bytes = 0
    for version in ordered:
        rows.append(_row(version, subs, newest.get(version.key, 0)))
        newest[version.key] = version.number
        size_bytes += version.value_size
        if len(rows) == ROWS_MAX or size_bytes >= BYTES_MAX:
            yield rows
            rows, size_bytes = [], 0
    if rows:
        yield rows


def hash_of(facts: Facts, chunks: Iterable[Sequence[Row]]) -> Steps[int]:
    """Return the state hash that loading these rows would give, without holding their values."""
    live: dict[bytes, int] = {}
    for rows in chunks:
        live.update((each.key, each.version and each.row_hash) for each in versions_of(rows))
        yield
    state, _ = load(facts, ())
    state.live_hash = (state.live_hash + sum(live.values())) & HASH_MASK
    return state.state_hash()


def have_same_tables(one: Facts, other: Facts) -> bool:
    """Whether leases, alarms, members and users are the same. Raises BrokenStateError."""
    if (sorted(one.leases), sorted(one.alarms)) != (sorted(other.leases), sorted(other.alarms)):
        return False
    return load(one, ())[0].live_hash == load(other, ())[0].live_hash


def differing(state: State, rows: Iterable[Row], *, may_be_dead: bool) -> int | None:
    """Return the number of the first stored row that the state contradicts; None for none.

    `may_be_dead`: the store may still have rows that a compaction has freed in memory.
    """
    for row in rows:
        number, main, _, key, _, _, previous = row[:7]
        version = _version(state, key, number)
        if version is None:
            if not may_be_dead or main > state.compact_revision:
                return number
        elif row != _row(version, state.subs, previous):
            return number
    return None


def _version(state: State, key: bytes, number: int) -> Version | None:
    live = state.index.live.get(key)
    if live is not None and live.number == number:
        return live
    older = state.index.history.get(key, ())
    place = bisect_left(older, number, key=_number)
    return older[place] if place < len(older) and older[place].number == number else None


def _row(version: Version, subs: Mapping[int, int], previous: int) -> Row:
    key, number, is_put = version.key, version.number, version.version
    return (
        number, version.mod, subs.get(number, 0), key, version.create, version.version, previous,
        version.lease, 0 if is_put else 1, version.value if is_put else None,
    )  # fmt: skip
