"""Power loss and kills at any disk operation lose nothing that a client was told.

Each seed runs several lives on one disk; `world.World.check` says what must hold after each.
`--slow` adds 2,400 seeds; `-rP` shows the sums.
"""

import pytest
from attrs import evolve

from sim.environment.disk import DiskFaults
from tests.crash.planted import Plant, answers_before_sync, drops_early, switches_early
from tests.crash.world import Broken, Counts, World
from tests.support.samples import sample

pytestmark = pytest.mark.full

LIVES = 4


def lived(seeds: range) -> Counts:
    """Run every seed to its end; an error names its seed."""
    total = Counts()
    for seed in seeds:
        world = World(seed)
        try:
            world.run(LIVES)
        except Exception as error:
            error.add_note(f"seed {seed}")
            raise
        finally:
            world.end()
        total.add(world.counts)
    print(f"seeds {seeds.start} to {seeds.stop - 1}: {total}")
    return total


@pytest.mark.parametrize("block", sample(range(3), in_ci=1))
def test_nothing_acknowledged_is_lost(block: int) -> None:
    total = lived(range(block * 50, block * 50 + 50))
    assert total.power_losses >= 100
    assert total.acknowledged >= 1000
    assert min(total.lost_unacknowledged, total.in_recovery, total.kills, total.replayed) > 0
    assert min(total.clean_stops, total.defragments, total.snapshots, total.compactions) > 0


@pytest.mark.slow
@pytest.mark.parametrize("block", range(24))
def test_nothing_acknowledged_is_lost_in_many_worlds(block: int) -> None:
    lived(range(10_000 + block * 100, 10_100 + block * 100))


def reds(
    seeds: range, plant: Plant | None = None, *, lying_sync: bool = False, lives: int = LIVES
) -> list[str]:
    """Return the errors that the tests find in a member with a bug."""
    told: list[str] = []
    for seed in seeds:
        world = World(seed, plant, DiskFaults(lying_sync=lying_sync))
        try:
            world.run(lives)
        except Broken as broken:
            told.append(str(broken))
        finally:
            world.end()
    return told


def test_a_disk_whose_syncs_do_nothing_turns_it_red() -> None:
    told = reds(range(30), lying_sync=True)
    assert any(line.startswith("lost:") for line in told)
    assert len(told) >= 20


def test_an_answer_before_the_sync_turns_it_red() -> None:
    told = reds(range(40), answers_before_sync)
    assert any(line.startswith("lost:") for line in told)
    assert len(told) >= 10


def test_dropping_the_journal_before_the_store_is_durable_turns_it_red() -> None:
    assert any(reds(range(seed, seed + 1), drops_early) for seed in range(60))


def survives_a_switch(seed: int, plant: Plant | None) -> bool:
    """Whether all is there after a loss of power in the turn that switches to a new store."""
    world = World(seed, plant, modes=("subset",))
    world.shape = evolve(world.shape, inline_sync=0.0)
    try:
        member = world.start()
        world.serve(member, 5)
        world.settle(member)
        generation = member.driver.store.generation
        member.maintain("Defragment")
        while member.driver.store.generation == generation:
            world.turn(member)
        world.crash()
        world.start()
    except Broken:
        return False
    finally:
        world.end()
    return True


def test_switching_stores_before_the_journal_says_so_turns_it_red() -> None:
    assert all(survives_a_switch(seed, None) for seed in range(8))
    assert not all(survives_a_switch(seed, switches_early) for seed in range(16))
