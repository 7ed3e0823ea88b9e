"""Superseded versions become deltas, and nothing but the memory shows it."""

import tracemalloc
from random import Random

import pytest

from core.events.inputs import Ticked
from core.model.limits import VERSION_COST_BYTES
from core.model.operations import Compact, DeleteRange, Put, Txn
from core.mvcc import loading, superseded
from core.mvcc.compaction import is_scrubbed, scrub_step
from core.mvcc.delta import delta_of, restored
from core.mvcc.invariants import check
from core.mvcc.loading import Facts, load
from core.mvcc.row_versions import smallest_of
from core.mvcc.state import State
from core.mvcc.superseded import DeltaVersion, Rule
from tests.support.edits import edited, similar_pair
from tests.support.long_packs import commit, new_node
from tests.support.random_states import do


def catch_up(state: State) -> None:
    while state.change_count >= state.deltas.due_at:
        state.deltas.step(state.changes, state.index.history, state.change_count)


def delta_count(state: State) -> int:
    return sum(type(v) is DeltaVersion for older in state.index.history.values() for v in older)


def updated(count: int) -> State:
    """Return a state with `count` puts of 20 keys of 4 KiB, each of which changes a few bytes."""
    state, noise = State(), Random(0).randbytes(4096)
    for n in range(count):
        do(state, Put(b"%d" % (n % 20), b"%b%d%b" % (noise[:3000], n, noise[3000:])))
        catch_up(state)
    return state


def test_a_delta_restores_its_target_and_keeps_its_limit() -> None:
    chance, made = Random(1), 0
    for _ in range(2000):
        target, base = similar_pair(chance)
        limit = chance.choice((-1, 0, 30, 300, 1 << 20))
        delta = delta_of(target, base, limit, chance.choice((1, 4, 16)))
        if delta is not None:
            made += 1
            assert restored(delta, base) == target
            assert len(delta) <= limit
    assert made > 500


def test_inserted_and_removed_stretches_leave_a_delta_small() -> None:
    base = Random(1).randbytes(1 << 20)
    target = base[:1000] + bytes(100) + base[1000:500_000] + base[501_000:]
    assert len(delta_of(target, base, 400, 16) or base) < 400


@pytest.mark.parametrize("seed", range(20))
def test_a_state_with_deltas_equals_one_without(seed: int, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(superseded, "RULE", Rule(seed % 3, 1, 1 + seed % 4, skipped_slices=0))
    chance, state, plain, most = Random(seed), State(), State(), 0
    value = chance.randbytes(1000)
    for _ in range(80):
        value = edited(chance, value)
        puts = tuple(Put(key, value) for key in chance.sample((b"a", b"b", b"c"), 2))
        again = Txn((), (DeleteRange(b"a", b"\0"), *puts), ())
        rare = (DeleteRange(b"a", b"c"), again, Compact(chance.randint(1, state.revision)))
        command = chance.choice((*puts, Txn((), puts, ()), chance.choice(rare)))
        for each in (state, plain):
            do(each, command)
            if not is_scrubbed(each):
                scrub_step(each, 3)
        catch_up(state)
        check(state)
        most = max(most, delta_count(state))
        assert state.index.history == plain.index.history
        assert list(state.changes.between(0, 99)) == list(plain.changes.between(0, 99))
        assert state.resident_bytes == plain.resident_bytes
    assert most


def test_a_history_of_small_changes_takes_a_fraction_of_its_account(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(superseded, "RULE", Rule(10, 10))
    tracemalloc.start()
    try:
        state = updated(2000)
        taken, _ = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
    assert taken < state.resident_bytes // 6


def reloaded(state: State, chunk_rows: int) -> State:
    rows = [
        (v.number, v.mod, 0, v.key, v.create, v.version, 0, 0, 0, v.value)
        for v in state.changes.between(0, state.revision)
    ]
    facts = Facts(1, 1, state.revision, -1, state.change_count, state.chain_hash, (), ())
    loaded, _ = load(facts, [rows[at : at + chunk_rows] for at in range(0, len(rows), chunk_rows)])
    check(loaded)
    assert (loaded.index.live, loaded.index.history) == (state.index.live, state.index.history)
    assert (loaded.resident_bytes, loaded.live_hash) == (state.resident_bytes, state.live_hash)
    assert DeltaVersion not in map(type, loaded.index.live.values())
    return loaded


def whole_count(state: State) -> int:
    """Return the number of whole wire forms that the history holds, as versions or as bases."""
    kept = (v for older in state.index.history.values() for v in older)
    return len({id(v[8] if type(v) is DeltaVersion else v.framed) for v in kept})


def test_a_start_makes_deltas_while_it_reads_the_rows(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(superseded, "RULE", Rule(loaded_bytes=1 << 20))
    loaded = reloaded(updated(3000), 500)
    assert (whole_count(loaded), delta_count(loaded)) == (500, 2480)
    catch_up(loaded)
    check(loaded)
    # Each key keeps the base of the versions that were loaded whole, and that of the others.
    assert (whole_count(loaded), delta_count(loaded)) == (40, 2940)


def test_a_start_keeps_no_second_whole_copy_of_keys_with_one_old_version(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(superseded, "RULE", Rule(loaded_bytes=0))
    loaded = reloaded(updated(40), 1)
    # The first old version is read before there is a history.
    bases = [older[0][8] for older in loaded.index.history.values()][1:]
    assert list(map(id, bases)) == [id(each.framed) for each in loaded.index.live.values()][1:]


def test_a_start_seldom_tries_deltas_of_unrelated_values(monkeypatch: pytest.MonkeyPatch) -> None:
    chance, state, tried = Random(1), State(), []
    for n in range(400):
        do(state, Put(b"%d" % (n % 10), chance.randbytes(300) if n < 300 else bytes(300)))

    def noted(rows, earlier, rule):
        tried.append(rows[0][0] // 10)
        return smallest_of(rows, earlier, rule)

    monkeypatch.setattr(superseded, "RULE", Rule(loaded_bytes=0))
    monkeypatch.setattr(loading, "smallest_of", noted)
    reloaded(state, 10)
    assert tried == [2, 18, 34, 35, 36, 37, 38, 39]


def test_unrelated_values_stay_whole_and_are_tried_seldom() -> None:
    chance, state, slices = Random(1), State(), 0
    for n in range(6000):
        do(state, Put(b"%d" % (n % 20), chance.randbytes(300)))
        slices += state.change_count >= state.deltas.due_at
        catch_up(state)
    assert (delta_count(state), slices) == (0, 2)


@pytest.mark.parametrize(
    ("limits", "taken"), [({}, 4), ({"recent_changes": 3}, 3), ({"slice_bytes": 2_000}, 2)]
)
def test_a_slice_passes_over_small_and_new_keys_up_to_its_limits(monkeypatch, limits, taken):
    monkeypatch.setattr(superseded, "RULE", superseded.Rule(recent_changes=0)._replace(**limits))
    state, text = State(), Random(1).randbytes(1_000)
    for ending in (b"1", b"2"):
        for key in (b"a", b"b", b"c", b"d"):
            for put in (Put(key + ending), Put(b"small", ending), Put(key, text + ending)):
                do(state, put)
    state.deltas.step(state.changes, state.index.history, state.change_count)
    kinds = [type(older[0]) for older in state.index.history.values()]
    assert kinds.count(superseded.DeltaVersion) == taken


def test_a_few_similar_values_do_not_make_all_unrelated_ones_be_tried() -> None:
    state, chance = State(), Random(0)
    for n in range(12_000):
        do(state, Put(b"%d" % (n % 50), chance.randbytes(500) if n % 50 else bytes(500)))
        catch_up(state)
    assert 0 < delta_count(state) < 12_000 // 50 // 8


def test_a_burst_postpones_deltas_up_to_its_limit_and_until_it_is_over(monkeypatch) -> None:
    rule = Rule(0, 1, slice_changes=1, burst_bytes=100 * (1000 + VERSION_COST_BYTES))
    monkeypatch.setattr(superseded, "RULE", rule)
    node, keys = new_node(), [b"%d" % n for n in range(160)]
    commit(node, [Put(key, bytes(1000)) for key in keys])
    commit(node, [Put(key, bytes(1000)) for key in keys])
    counts = []
    for now_ms in (500, 1000, 1500):
        while node.has_work():
            node.work()
        counts.append(delta_count(node.state))
        node.step(Ticked(now_ms))
    assert counts == [60, 60, 160]
