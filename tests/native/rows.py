"""Compares the native and the Python form of the rows of applied packs."""

from random import Random

from core.apply.machine import Applied
from core.model.codec import ProposalId, Proposed
from net.native import twins
from tests.native.deltas import agreed
from tests.support.long_packs import commit, new_node, random_pack


def compare_rows(chance: Random, count: int) -> None:
    """Assert that both make the same rows, each of which names the key's change before it."""
    node, newest = new_node(), {}
    with twins.chosen(native=True):
        for _ in range(count):
            commands = random_pack(chance, node.state)
            results = [each for each in commit(node, commands) if type(each) is Applied]
            proposed = [Proposed(ProposalId(1, 1), each) for each in commands]
            others = chance.sample(proposed, chance.randrange(len(proposed) + 1))
            made = agreed("rows_of", results, node.state.index.history, proposed)
            assert agreed("rows_of", results, node.state.index.history, others) == made
            changes = [each for applied in results for each in applied.changes]
            agreed("totals_of", [None, *changes], chance.getrandbits(64))
            for each in changes:
                agreed("next_version", each, chance.randbytes(3), each.mod + 1, 7, each.number + 1)
            for number, _, _, key, _, _, previous, *_ in made.rows:
                assert previous == newest.get(key, 0)
                newest[key] = number
        while node.has_work():
            node.work()
    assert max(newest.values(), default=0) == node.state.change_count
