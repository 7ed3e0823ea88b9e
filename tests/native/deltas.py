"""Compares the native and the Python form of delta encoding, which reads clients' values."""

from random import Random

from core.model.records import Version, put_version, tombstone
from core.mvcc.superseded import Rule, smallest
from net.native import twins
from tests.support.edits import edited, similar_pair


def agreed(name: str, *arguments: object) -> object:
    """Return what both forms of a function return, or the type of what both raise."""
    results = []
    for form in twins.functions()[name]:
        try:
            results.append(form(*arguments))
        except Exception as error:
            results.append(type(error))
    assert results[0] == results[1]
    return results[0]


def compare_deltas(chance: Random, count: int) -> None:
    """Assert that both make and restore the same deltas, also damaged ones."""
    for _ in range(count):
        target, base = similar_pair(chance)
        limit = chance.choice((-1, 1, 30, 300, 1 << 20, 1 << 70))
        delta = agreed("delta_of", target, base, limit, chance.choice((1, 2, 16)))
        if delta is not None:
            assert agreed("restored", delta, base) == target
            agreed("restored", edited(chance, delta), edited(chance, base))


def compare_shrinking(chance: Random, count: int) -> None:
    """Assert that both shrink the same versions of random histories, also for a second time."""
    for _ in range(count):
        changes = _changes(chance)
        rule = Rule(
            value_bytes_min=chance.choice((1, 300)),
            percent_max=chance.choice((10, 25, 400)),
            match_bytes=chance.choice((2, 16)),
        )
        compacted, bytes_max = chance.choice((0, 5)), chance.choice((1, 2_000, 1 << 20))
        results = []
        for form in twins.functions()["shrink_each"]:
            history: dict[bytes, list[Version]] = {}
            for each in changes[compacted:-1]:
                history.setdefault(each.key, []).append(each)
            histories = [history.get(each.key) for each in changes]
            returned = [form(changes, histories, limit, rule) for limit in (bytes_max, 1 << 20)]
            stored = [(type(each), each[:]) for older in history.values() for each in older]
            results.append((returned, stored))
        assert results[0] == results[1]
        _compare_loading(chance, changes, rule)


def _compare_loading(chance: Random, changes: list[Version], rule: Rule) -> None:
    """Assert that both make the same rows deltas, against wholes and deltas, with equal sizes."""
    rows = [
        (v.number, v.mod, 0, v.key, v.create, v.version, 0, v.lease, v.is_tombstone, v.value)
        for v in changes
    ]
    known = [None, *changes, *(smallest(each, chance.choice(changes), rule) for each in changes)]
    earlier = chance.choices(known, k=len(rows))
    made = [form(rows, earlier, rule) for form in twins.functions()["smallest_of"]]
    python, native = ([(type(each), each[:]) for each in versions] for versions in made)
    assert python == native
    assert [each.framed for each in made[1]] == [each.framed for each in changes]
    assert agreed("sizes_of", [None, *made[1]]) == agreed("totals_of", [None, *changes], 0).sizes


def _changes(chance: Random) -> list[Version]:
    """Return puts of values that mostly resemble the last one, and deletes, of three keys."""
    changes, value = [], chance.randbytes(400)
    for number in range(1, chance.randrange(2, 40)):
        key, odds = chance.choice((b"a", b"a", b"b", b"c")), chance.random()
        value = chance.randbytes(chance.choice((9, 400))) if odds > 0.9 else edited(chance, value)
        put = put_version(key, value, number, 1, number, 0, number)
        changes.append(tombstone(key, mod=number, number=number) if odds < 0.1 else put)
    return changes
