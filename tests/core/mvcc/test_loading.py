"""A state that is stored as rows and loaded again is equal in every field."""

from collections.abc import Iterator
from random import Random

import pytest

from core.apply.machine import Applied, LeaseGone, LeaseGranted
from core.events.effects import Erase
from core.mvcc.compaction import compact, is_scrubbed
from core.mvcc.invariants import check
from core.mvcc.loading import BrokenStateError, Facts, Row, load
from core.mvcc.state import State
from tests.support.scripting import World


class Rows(World):
    """A state whose changes are kept in the form of the store's rows."""

    def __init__(self) -> None:
        self.rows: dict[int, Row] = {}
        self.leases: dict[int, tuple[int, int, int]] = {}
        super().__init__()

    def _perform(self, effect: object) -> None:
        if isinstance(effect, Applied):
            for sub, change in enumerate(effect.changes):
                self.rows[change.number] = (
                    change.number, change.mod, sub, change.key, change.create, change.version,
                    0, change.lease, change.is_tombstone,
                    None if change.is_tombstone else change.value,
                )  # fmt: skip
            for fact in effect.facts:
                if isinstance(fact, LeaseGranted):
                    self.leases[fact.id] = (fact.id, fact.ttl_s, fact.generation)
                elif isinstance(fact, LeaseGone):
                    del self.leases[fact.id]
        elif isinstance(effect, Erase):
            for number in effect.numbers:
                self.rows.pop(number, None)
        super()._perform(effect)  # type: ignore[arg-type]  # the union of effects

    def reload(self, chunk: int = 4) -> tuple[State, list[int]]:
        state = self.node.state
        facts = Facts(
            state.applied_index, state.applied_term, state.revision, state.compact_revision,
            state.change_count, state.chain_hash, list(self.leases.values()),
            sorted(state.alarms),
        )  # fmt: skip
        rows = [self.rows[number] for number in sorted(self.rows)]
        return load(facts, [rows[at : at + chunk] for at in range(0, len(rows), chunk)])


def random_lines(random: Random) -> Iterator[str]:
    key = lambda: f"/{random.choice('abcdef')}"  # noqa: E731  # a verb of this test
    revision = 1
    for _ in range(random.randrange(1, 60)):
        revision += 1
        match random.randrange(10):
            case 0 | 1 | 2 | 3:
                yield f"put {key()} {random.choice(['-', 'x', 'y*50'])}"
            case 4 | 5:
                yield f"delete {key()}"
            case 6:
                # etcd lets a put follow a delete of its key only if that range has no end.
                end = random.choice(["", "\\0"])
                yield f"txn if then delete {key()} {end} ; put {key()} 2 else get /a"
            case 7:
                yield f"grant {random.randrange(1, 4)} 60"
            case 8:
                yield f"put {key()} z lease={random.randrange(1, 4)}"
            case _:
                yield f"compact {random.randrange(1, revision + 2)}"
                if random.random() < 0.5:
                    yield "work"


@pytest.mark.parametrize("seed", range(150))
def test_a_stored_state_loads_as_it_was(seed: int) -> None:
    world = Rows()
    for line in random_lines(Random(seed)):
        world.run(line)
    loaded, dead = world.reload(chunk=1 + seed % 7 if seed % 5 else 100)
    check(loaded)
    for number in dead:
        del world.rows[number]
    world.do_work("")
    state = world.node.state
    assert is_scrubbed(state)
    for name in ("revision", "compact_revision", "change_count", "resident_bytes", "live_hash",
                 "chain_hash", "leases", "alarms"):  # fmt: skip
        assert getattr(loaded, name) == getattr(state, name), name
    assert loaded.index.live == state.index.live
    assert loaded.index.history == state.index.history
    first = max(loaded.changes.first, state.changes.first)
    for revision in range(first, state.revision + 1):
        assert loaded.changes.at(revision) == state.changes.at(revision)
    assert loaded.state_hash() == state.state_hash()
    for each in (loaded, state):
        compact(each, each.revision)
    assert loaded.resident_bytes == state.resident_bytes


def test_a_key_deleted_and_put_at_the_compact_revision_is_not_freed_twice() -> None:
    world = Rows()
    for line in ("put /a 1", r"txn if then delete /a \0 ; put /a 2 else get /a", "put /b 1"):
        world.run(line)
    state = world.node.state
    compact(state, 3)  # The store still has the rows that this frees.
    loaded, dead = world.reload()
    assert dead == [1, 2]
    for each in (loaded, state):
        compact(each, 4)
    assert loaded.resident_bytes == state.resident_bytes


def test_a_missing_revision_is_not_loaded() -> None:
    world = Rows()
    for line in ("put /a 1", "put /a 2", "put /a 3"):
        world.run(line)
    del world.rows[2]
    with pytest.raises(BrokenStateError, match="revision 3 has no change row"):
        world.reload()


@pytest.mark.parametrize("chunk", [1, 3, 9])
@pytest.mark.parametrize(("revisions", "missing"), [((2, 4, 3, 5), 3), ((2, 3, 3, 5, 6), 4)])
def test_revisions_out_of_order_are_not_loaded(revisions, missing, chunk) -> None:
    world = Rows()
    for number, revision in enumerate(revisions, start=1):
        world.run(f"put /{number} 1")
        world.rows[number] = (number, revision, *world.rows[number][2:])
    with pytest.raises(BrokenStateError, match=f"revision {missing} has no change row"):
        world.reload(chunk)


def test_a_missing_tail_is_not_loaded() -> None:
    world = Rows()
    for line in ("put /a 1", "put /a 2"):
        world.run(line)
    del world.rows[2]
    with pytest.raises(BrokenStateError, match="rows end at revision 2, the store says 3"):
        world.reload()
