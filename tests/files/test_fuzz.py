"""A short run of the fuzzer for files finds nothing, and finds each planted bug."""

import os
import subprocess
import sys
from importlib.util import find_spec
from pathlib import Path

import pytest

from tests.files.fuzz import BUGS
from tests.files.targets import TARGETS
from tests.support.sources import CHECKOUT

needs_atheris = pytest.mark.skipif(not find_spec("atheris"), reason="atheris has no wheel here")


def fuzz(out: Path, *arguments: str) -> tuple[int, list[str]]:
    command = [sys.executable, "-m", "tests.files.fuzz", f"--out={out}", *arguments]
    environment = {**os.environ, "PYTHONHASHSEED": "0"}
    done = subprocess.run(
        command, cwd=CHECKOUT, env=environment, stdout=subprocess.PIPE, text=True, check=False
    )
    return done.returncode, done.stdout.splitlines()


@pytest.mark.parametrize("name", TARGETS)
def test_every_seed_is_a_valid_file(name: str, tmp_path: Path) -> None:
    for number, seed in enumerate(TARGETS[name].seeds(tmp_path)):
        (directory := tmp_path / f"seed-{number}").mkdir()
        assert TARGETS[name].read(seed, directory)


@pytest.mark.full
@needs_atheris
def test_no_reader_has_a_finding(tmp_path: Path) -> None:
    code, lines = fuzz(tmp_path, "--runs=100")
    assert [line.partition(",")[0] for line in lines] == [f"{name}: 100 inputs" for name in TARGETS]
    assert code == 0


@pytest.mark.full
@needs_atheris
def test_each_planted_bug_is_found(tmp_path: Path) -> None:
    code, lines = fuzz(tmp_path, "--planted", "--runs=5000", "--limit-s=2")
    found = dict(line.replace(":", "").split()[:2] for line in lines)
    assert (code, list(found)) == (1, list(BUGS))
    assert (found["endless_gaps"], found["trusted_sizes"]) == ("TooSlow", "MemoryError")
    for bug, (target, *_) in BUGS.items():
        (finding,) = (tmp_path / bug).glob("finding-*")
        (directory := tmp_path / f"without-{bug}").mkdir()
        TARGETS[target].read(finding.read_bytes(), directory)  # It raises for a finding.
