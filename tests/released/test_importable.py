"""Every module and every public name of the earlier releases can still be imported."""

import subprocess
import sys
from importlib import import_module
from typing import Any

import pytest

from core.old_paths import MODULES
from jepsen.workloads.witness import WitnessedRevisions
from tests.released.checkout import COMMITS
from tests.released.names import IMPORTABLE, read


@pytest.mark.parametrize("release", COMMITS)
def test_the_modules_of_a_release_have_their_names(release: str) -> None:
    missing = []
    for path, names in read(release, IMPORTABLE):
        module = import_module(path)
        assert module is import_module(MODULES.get(path, path))
        missing += [f"{path}.{name}" for name in names.split() if not hasattr(module, name)]
    assert missing == []


def test_a_module_that_moved_knows_its_new_path_alone() -> None:
    import_module("core.patience")
    module = import_module("core.requests.timeouts")
    assert module.__name__ == "core.requests.timeouts"
    assert module.__spec__ is not None
    assert module.__spec__.name == "core.requests.timeouts"


@pytest.mark.full
@pytest.mark.parametrize(
    "first", ["core.node", "net.driver", "server.member", "sim.tier1", "jepsen.harm"]
)
def test_an_old_path_can_be_the_first_import_of_a_process(first: str) -> None:
    subprocess.run([sys.executable, "-c", f"import {first}"], check=True)


def test_a_renamed_attribute_keeps_its_old_name() -> None:
    seen = WitnessedRevisions()
    before: Any = seen
    before.saw(1, 4)
    assert (before.whole_rev, before.seen_whole()) == (4, 4)
    before.whole_rev = 7
    assert seen == WitnessedRevisions(complete_rev=7)


def test_an_old_path_runs_as_a_program() -> None:
    subprocess.run([sys.executable, "-m", "sim.runner_worker"], input=b"", check=True)
