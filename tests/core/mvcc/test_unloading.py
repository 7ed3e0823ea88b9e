"""A state gives the rows that load as the same state, and tells wrong rows from right ones."""

from random import Random

import pytest

from core.model.incremental import IncrementalJob
from core.model.operations import Compact, Put
from core.mvcc.compaction import is_scrubbed, scrub_step
from core.mvcc.loading import load
from core.mvcc.state import State
from core.mvcc.superseded import DeltaVersion
from core.mvcc.unloading import differing, hash_of, image_of, in_order, row_chunks
from tests.support.random_states import do, grown, write
from tests.support.rotting import content


def chunks_of(image):
    return list(row_chunks(IncrementalJob(in_order(image)).whole(), image.subs))


def scrubbed(state: State) -> State:
    while not is_scrubbed(state):
        scrub_step(state)
    return state


def test_the_rows_of_an_image_load_as_its_state_also_amid_a_compaction() -> None:
    for seed in range(60):
        chance = Random(seed)
        state = grown(chance, compacted=bool(seed % 4))
        for _ in range(chance.randrange(6)):
            if not is_scrubbed(state):
                scrub_step(state, 3)
        image = image_of(state)
        wanted = content(scrubbed(state))
        do(state, *(write(chance) for _ in range(5)))
        do(state, Compact(state.revision))
        scrubbed(state)
        chunks = chunks_of(image)
        assert content(load(image.facts, chunks)[0]) == wanted, seed
        assert IncrementalJob(hash_of(image.facts, chunks)).whole() == image.state_hash, seed


def test_deltas_become_whole_rows() -> None:
    state, common = State(), Random(1).randbytes(600)
    values = [common + b"%d" % number for number in range(1_400)]
    do(state, *(Put(b"k", value) for value in values))
    state.deltas.step(state.changes, state.index.history, state.change_count)
    assert DeltaVersion in map(type, state.index.history[b"k"])
    rows = [row for chunk in chunks_of(image_of(state)) for row in chunk]
    assert [(row[6], row[9]) for row in rows] == list(enumerate(values))
    assert differing(state, rows, may_be_dead=False) is None


@pytest.mark.parametrize("column", [0, 1, 2, 3, 4, 5, 7, 8, 9])
def test_a_row_with_any_wrong_column_differs(column: int) -> None:
    state = State()
    do(state, Put(b"a", b"1"), Put(b"a", b"2"), Put(b"b", b"3"))
    ((old, *_),) = chunks_of(image_of(state))
    wrong = list(old)
    wrong[column] += b"x" if isinstance(old[column], bytes) else 8
    assert differing(state, [tuple(wrong)], may_be_dead=True) == wrong[0]


def test_a_freed_row_is_right_only_until_the_store_has_deleted_it() -> None:
    state = State()
    do(state, Put(b"a", b"1"), Put(b"a", b"2"))
    (rows,) = chunks_of(image_of(state))
    do(state, Compact(3))
    found = [differing(scrubbed(state), rows, may_be_dead=each) for each in (True, False)]
    assert found == [None, 1]
