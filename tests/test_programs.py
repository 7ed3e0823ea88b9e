"""`.ci/peers` and the tests agree on the programs, and a missing one never goes unnoticed."""

import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from tests.support.programs import ETCDCTL, SCRIPT
from tests.support.sources import CHECKOUT

TESTS = """
import pytest
from tests.support.programs import PROMTOOL

def test_by_fixture(etcdctl): pass

@pytest.mark.peer
def test_by_marker(): PROMTOOL.path()

def test_unmarked(): PROMTOOL.path()
"""


def summary(directory: Path, *flags: str, **variables: str) -> list[str]:
    """Run TESTS with an empty cache; return the lines after the progress, without the time."""
    (directory / "test_it.py").write_text(TESTS)
    (directory / "pytest.ini").write_text("[pytest]\nmarkers =\n  peer\n  full\n")
    done = subprocess.run(
        [sys.executable, "-m", "pytest", "-q", "--tb=no", "-ptests.support.programs", *flags],
        env={
            "PYTHONPATH": str(CHECKOUT),
            "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1",
            "COLUMNS": "200",
            "TRINE_PEERS": str(directory / "empty"),
            **variables,
        },
        cwd=directory,
        capture_output=True,
        text=True,
    )
    *lines, last = (line for line in done.stdout.splitlines()[1:] if not line.startswith("="))
    return [*lines, last.rpartition(" in ")[0]]


@pytest.mark.full
def test_missing_programs_skip_their_tests_with_one_line(tmp_path: Path) -> None:
    assert summary(tmp_path, "-mfull") == [
        "2 skipped for lack of etcdctl, promtool: run .ci/peers",
        "2 skipped, 1 deselected",
    ]


@pytest.mark.full
def test_a_missing_program_fails_in_ci_and_so_does_a_missing_marker(tmp_path: Path) -> None:
    assert summary(tmp_path, CI="true") == [
        "FAILED test_it.py::test_by_marker - Failed: promtool is missing: run .ci/peers",
        "FAILED test_it.py::test_unmarked - Failed: to run promtool, a test needs the marker peer",
        "ERROR test_it.py::test_by_fixture - Failed: etcdctl is missing: run .ci/peers",
        "2 failed, 1 error",
    ]


def test_a_variable_names_another_program_or_is_an_error(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("TRINE_ETCDCTL", sys.executable)
    assert ETCDCTL.find() == Path(sys.executable)
    monkeypatch.setenv("TRINE_ETCDCTL", "/absent")
    with pytest.raises(FileNotFoundError, match="TRINE_ETCDCTL=/absent is not a program"):
        ETCDCTL.find()


@pytest.mark.peer
def test_the_script_names_each_tool_that_it_lacks_and_leaves_nothing(tmp_path: Path) -> None:
    cache, tools = tmp_path / "cache", tmp_path / "bin"
    (cache / "unfinished" / "of-a-killed-run").mkdir(parents=True)
    tools.mkdir()
    for name in ("realpath", "sort", "mkdir", "flock", "rm", "tail"):
        (tools / name).symlink_to(shutil.which(name))
    environment = {"PATH": str(tools), "TRINE_PEERS": str(cache)}
    done = subprocess.run([SCRIPT], env=environment, capture_output=True, text=True)
    lacking = {line.split()[0] for line in done.stderr.splitlines() if "not on the PATH" in line}
    assert (done.returncode, lacking) == (1, {"go", "micromamba", "apt-get"})
    assert os.listdir(cache) == ["lock"]
