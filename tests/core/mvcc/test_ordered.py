"""Keys that are added through the sublists of sortedcontainers."""

from random import Random

from core.mvcc.ordered import add_each, ordered


def test_added_keys_are_in_order_and_have_their_positions_while_sublists_split():
    chance, keys, expected = Random(1), ordered(), []
    keys._reset(4)
    fresh = [b"%03d" % number for number in range(300)]
    chance.shuffle(fresh)
    while fresh:
        added = [fresh.pop() for _ in range(min(len(fresh), chance.randint(1, 5)))]
        add_each(keys, added)
        expected = sorted(expected + added)
        if chance.random() < 0.5:  # This builds the index of positions, which must then be kept.
            assert keys.bisect_left(added[0]) == expected.index(added[0])
        keys._check()
    assert list(keys) == expected
