"""The first seeds of `trine sim run` are clean, in both tiers."""

from pathlib import Path

from tests.support.command import trine


def test_a_batch_of_seeds_is_clean(tmp_path: Path) -> None:
    told = trine("sim", "run", "--seeds=7", "--fuzz=30", "-j1", f"--out={tmp_path}")
    assert told.code == 0, told.out + told.err
    lines = told.out.splitlines()
    assert (lines[0].partition(":")[0], lines[-1]) == ("7 seeds from 0, both tiers", "clean")
