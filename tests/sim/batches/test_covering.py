"""`trine sim coverage` names what a batch did not take."""

import runpy
from pathlib import Path
from threading import Thread

import pytest
from coverage import Coverage

from sim.batches.commits import ROOT
from sim.batches.covered_worker import PACKAGES
from sim.batches.covering import (
    GROUPS,
    PATHS,
    Share,
    gap_lines,
    groups_table,
    line_of,
    module_of,
    parts_table,
    percent_of,
    share_of,
)
from tests.sim.test_main import Told, trine_sim

STEPS = """\
def step(at):
    if at > 7:
        at = 0
        return at
    if at > 0:
        at += 1
    return at


step(1)
"""


def test_lines_and_branches_that_never_ran_are_listed(tmp_path: Path) -> None:
    (tmp_path / "core").mkdir()
    (tmp_path / "core/steps.py").write_text(STEPS)
    (tmp_path / "core/unused.py").write_text("ONE = 1\n")
    measured = Coverage(data_file=None, branch=True, config_file=False, include=[f"{tmp_path}/*"])
    with measured.collect():
        runpy.run_path(str(tmp_path / "core/steps.py"))
    modules = [module_of(measured, f"core/{name}.py", tmp_path) for name in ("steps", "unused")]
    assert list(gap_lines(modules)) == [
        "core/steps.py: 2 of 8 lines",
        "    lines 3-4",
        "    branches 5->7",
        "core/unused.py: 1 of 1 lines",
        "    lines 1",
    ]
    assert percent_of(modules, "core") == 66.6
    assert "core 9 66.6 % 4 50.0 %" in " ".join(parts_table(modules).replace("|", "").split())


def test_a_group_counts_statements_in_functions_also_those_of_threads(tmp_path: Path) -> None:
    (tmp_path / "server/directory").mkdir(parents=True)
    (file := tmp_path / "server/directory/steps.py").write_text(STEPS)
    measured = Coverage(data_file=None, branch=True, config_file=False, include=[f"{tmp_path}/*"])
    with measured.collect():
        (thread := Thread(target=runpy.run_path, args=(str(file),))).start()
        thread.join()
    modules = [module_of(measured, "server/directory/steps.py", tmp_path)]
    assert share_of(modules, "the data directory") == Share(ran=4, statements=6)
    assert "the data directory 6 66.6 %" in " ".join(groups_table(modules).replace("|", "").split())


def test_each_path_of_a_group_exists_and_is_measured() -> None:
    paths = [path for paths in GROUPS.values() for path in paths]
    assert [e for e in paths if not ((ROOT / e).exists() and e.startswith(PACKAGES))] == []


def test_the_functions_on_the_paths_of_production_exist() -> None:
    assert all(line_of(place) for places in PATHS.values() for place in places)


def test_a_measurement_of_other_code_is_refused(tmp_path: Path) -> None:
    (tmp_path / "code.sha256").write_text("0")
    sentence = f"{tmp_path} has a measurement of other code: name another directory"
    assert trine_sim("coverage", f"--data={tmp_path}") == Told(
        2, "", f"trine sim coverage: {sentence}\n"
    )


@pytest.mark.slow
def test_a_default_batch_takes_the_paths_of_production_and_nine_lines_in_ten() -> None:
    told = trine_sim("coverage", "--at-least=90")
    assert told.code == 0, told.out[-3_000:]
    assert told.out.splitlines()[-len(PATHS) :] == [f"{name}: taken" for name in PATHS]
