"""Turns stored change rows into versions, whole or as deltas, many at a time."""

from collections.abc import Iterable, Iterator, Sequence

from core.model.records import Version, put_version, put_versions, tombstone
from core.mvcc.superseded import Rule, smallest

Row = tuple[int, int, int, bytes, int, int, int, int, int, bytes | None]
"""(number, main, sub, key, create, version, previous number, lease, is tombstone, value)."""


def versions_of(rows: Sequence[Row]) -> list[Version]:
    """Return the version of each row."""
    if not rows:
        return []
    numbers, mains, _, keys, creates, versions, _, leases, buried, values = zip(*rows, strict=True)
    plain = not any(leases) and not any(buried) and all(values)
    if plain and max(versions) < 128 and max(map(len, keys)) < 128:
        return put_versions(keys, values, mains, creates, versions, numbers)
    return [
        tombstone(key, mod=main, number=number)
        if gone
        else put_version(key, value or b"", main, create, version, lease, number)
        for number, main, _, key, create, version, _, lease, gone, value in rows
    ]


def smallest_of(
    rows: Sequence[Row], earlier: Sequence[Version | None], rule: Rule, /
) -> list[Version]:
    """Return the version of each row: a delta, if the earlier version of its key gives a small one.

    It has a native twin.
    """
    pairs = zip(versions_of(rows), earlier, strict=True)
    return [smallest(whole, before, rule) for whole, before in pairs]


def whole_again(puts: Iterable[Version], bytes_max: int) -> Iterator[list[Version]]:
    """Yield the whole version of each put, in groups of about `bytes_max` bytes of values."""
    rows: list[Row] = []
    size = 0
    for v in puts:
        rows.append((v.number, v.mod, 0, v.key, v.create, v.version, 0, v.lease, 0, v.value))
        size += v.value_size
        if size >= bytes_max:
            yield versions_of(rows)
            rows, size = [], 0
    if rows:
        yield versions_of(rows)
