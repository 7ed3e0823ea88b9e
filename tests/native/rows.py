"""Compares the native and the Python form of the rows of applied packs."""

from random import Random

from core.apply.machine import Applied
from net.native import twins
from tests.native.deltas import agreed
from tests.support.long_packs import commit, new_node, random_pack


def compare_rows(chance: Random, count: int) -> None:
    """Assert that both make the same rows, each of which names the key's change before it."""
    node, newest = new_node(), {}
    with twins.chosen(native=True):
        for _ in range(count):
            effects = commit(node, random_pack(chance, node.state))
            results = [each for each in effects if type(each) is Applied]
            made = agreed("rows_of", results, node.state.index.history)
            for number, _, _, key, _, _, previous, *_ in made.rows:
                assert previous == newest.get(key, 0)
                newest[key] = number
        while node.has_work():
            node.work()
    assert max(newest.values(), default=0) == node.state.change_count
