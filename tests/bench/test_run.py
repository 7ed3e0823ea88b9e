"""The bench runs to its end, and leaves its results."""

import shutil
import subprocess
import sys
from pathlib import Path

import pytest

pytestmark = pytest.mark.full

CHECKOUT = Path(__file__).parents[2]


@pytest.mark.peer
@pytest.mark.skipif(shutil.which("g++") is None, reason="the generator needs a C++ compiler")
def test_a_short_run_measures_a_cell(tmp_path: Path) -> None:
    command = [sys.executable, "-m", "tests.bench.run", "--only=trine", "--cells=put/512/1x1"]
    command += ["--seconds=0.3", "--warmup=0.1", "--keys=100", "--cold=", "--idle-streams=0"]
    done = subprocess.run(
        [*command, f"--out={tmp_path}"], cwd=CHECKOUT, capture_output=True, text=True, check=False
    )
    assert done.returncode == 0, done.stderr
    assert "put/512/1x1" in (tmp_path / "results.txt").read_text()


@pytest.mark.slow
@pytest.mark.peer
@pytest.mark.skipif(shutil.which("g++") is None, reason="the generator needs a C++ compiler")
def test_a_short_run_compares_users_and_keys(tmp_path: Path, etcd_binary) -> None:
    command = [sys.executable, "-m", "tests.bench.protected", "--cells=update/2048/16x16"]
    command += ["--seconds=0.3", "--warmup=0.1", "--keys=1000", f"--etcd={etcd_binary}"]
    done = subprocess.run(
        [*command, f"--out={tmp_path}"], cwd=CHECKOUT, capture_output=True, text=True, check=False
    )
    assert done.returncode == 0, done.stderr
    assert [line.split(maxsplit=1)[1].split(":")[0] for line in done.stdout.split("\n")[-5:-2]] == [
        "trine / etcd",
        "trine+users / etcd+users",
        "trine+keys / trine",
    ]
