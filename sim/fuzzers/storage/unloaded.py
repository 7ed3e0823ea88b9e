"""Compares what a member would rebuild its store from with a store that is sound."""

from attrs import evolve

from core.model.incremental import IncrementalJob
from core.mvcc import unloading
from core.mvcc.loading import load
from core.mvcc.state import State
from net.backup.facts import facts_of
from net.store.store import Store
from sim.environment.swapping import swapped
from sim.fuzzers.fuzzer import Fuzzer, same


def check_unloading(fuzzer: Fuzzer, state: State, store: Store) -> State:
    """Require that a state agrees with its flushed store, and with no other.

    Return the state that a store would give which is rebuilt from it.
    """
    stored, facts = [row for rows in store.rows() for row in rows], facts_of(store)
    image, rows_max = unloading.image_of(state), fuzzer.pick(1, 3, 1024)
    with swapped(unloading, "ROWS_MAX", rows_max), swapped(unloading, "_SLICE", fuzzer.pick(2, 99)):
        with swapped(unloading, "_GROUP_BITS", fuzzer.pick(1, 12)):
            ordered = IncrementalJob(unloading.in_order(image)).whole()
        assert IncrementalJob(unloading.are_intact(ordered)).whole(), "sound memory is refused"
        chunks = list(unloading.row_chunks(ordered, image.subs))
    assert all(0 < len(each) <= rows_max for each in chunks), "a chunk of rows has another size"
    rows = [row for chunk in chunks for row in chunk]
    held = {row[0] for row in rows}
    # A stored row may still name a previous one that is compacted.
    due = [(*r[:6], r[6] if r[6] in held else 0, *r[7:]) for r in stored if r[0] in held]
    same("rows from memory", rows, due)
    found = IncrementalJob(unloading.hash_of(facts, [stored])).whole(), image.state_hash
    same("hashes of store and image", found, (state.state_hash(),) * 2)
    assert unloading.have_same_tables(image.facts, facts), "the tables of a sound store differ"
    others = evolve(facts, leases=[*facts.leases, (12_345, 1, 1)]), evolve(facts, alarms=[(99, 1)])
    for other in (*others, *([evolve(facts, auth=[])] if facts.auth else ())):
        assert not unloading.have_same_tables(image.facts, other), "other tables count as equal"
    same("a wrong row", unloading.differing(state, stored, may_be_dead=True), None)
    dead = next((row[0] for row in stored if row[0] not in held), None)
    same("the first dead row", unloading.differing(state, stored, may_be_dead=False), dead)
    row = fuzzer.pick(*rows)
    changed, invented = (*row[:9], b"other"), (10**9, state.revision + 1, *row[2:])
    for wrong in (changed, invented):
        same("a wrong row", unloading.differing(state, [wrong], may_be_dead=True), wrong[0])
    return load(image.facts, chunks)[0]
