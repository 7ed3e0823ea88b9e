"""Seeds of the crash tests that failed once, grouped by their cause."""

import pytest

from tests.crash.test_disk_faults import failing_run, full_run
from tests.crash.test_power_loss import LIVES
from tests.crash.world import World


@pytest.mark.parametrize("seed", [53, 67, 78, 233, 265, 326, 164, 218])
def test_a_full_disk_does_not_end_a_member(seed: int) -> None:
    """A flush, a checkpoint and the closing of a defragmented store had found no space."""
    full_run(seed)


@pytest.mark.full
@pytest.mark.parametrize("seed", [1, 3, 4, 6, 17, 21, 32, 100, 294, 20061, 20142, 20240])
def test_an_error_of_the_disk_is_reported_as_one(seed: int) -> None:
    """SQLite's errors were passed on unchanged, or made a store look unfinished."""
    failing_run(seed)


@pytest.mark.parametrize("seed", [14, 22, 23, 28, 31, 91])
def test_a_snapshot_that_is_interrupted_leaves_no_file(seed: int) -> None:
    """Copies made for clients were never deleted."""
    world = World(seed)
    try:
        world.run(LIVES)
    finally:
        world.end()
