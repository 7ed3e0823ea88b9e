"""The first seeds of `trine sim run` are clean, in both tiers."""

from pathlib import Path

import pytest

from tests.support.command import trine


@pytest.mark.parametrize(("tier", "seeds"), [(1, 12), (2, 2)])
def test_a_batch_of_seeds_is_clean(tier: int, seeds: int, tmp_path: Path) -> None:
    told = trine("sim", "run", f"--tier={tier}", f"--seeds={seeds}", "-j1", f"--out={tmp_path}")
    assert told.code == 0, told.out + told.err
    lines = told.out.splitlines()
    assert (lines[0].partition(":")[0], lines[-1]) == (
        f"{seeds} seeds from 0, tier {tier}",
        "clean",
    )
