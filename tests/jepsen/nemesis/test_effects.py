"""Each nemesis has an effect on a real cluster of three, and leaves nothing behind."""

import subprocess
import sys
from pathlib import Path

import pytest

from tests.jepsen.nemesis.effects import ABSENT, CHECKS

pytestmark = pytest.mark.full

CHECKOUT = Path(__file__).parents[3]
PATIENCE_S = 600.0
QUICK = {"pause", "partition"}
"""Run with the normal suite; the others need --slow."""


@pytest.mark.parametrize(
    "name",
    [
        pytest.param(name, marks=[] if name in QUICK else [pytest.mark.slow])
        for name in CHECKS
    ],
)  # fmt: skip
def test_a_nemesis_has_an_effect_and_can_be_undone(name: str, tmp_path: Path) -> None:
    check(name, tmp_path, "trine")


@pytest.mark.slow
@pytest.mark.parametrize("name", ["lossy", "hang", "rot"])
def test_a_nemesis_has_an_effect_on_etcd(name: str, tmp_path: Path, etcd_binary: Path) -> None:
    check(name, tmp_path, f"etcd:{etcd_binary}")


def check(name: str, directory: Path, server: str) -> None:
    done = subprocess.run(
        [sys.executable, "-m", "tests.jepsen.nemesis.effects", name, str(directory), server],
        cwd=CHECKOUT, capture_output=True, text=True, timeout=PATIENCE_S, check=False,
    )  # fmt: skip
    if done.returncode == ABSENT:
        pytest.skip(done.stdout.strip())
    assert done.returncode == 0, done.stderr[-3000:]
