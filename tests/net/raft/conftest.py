"""Runs the tests of whole clusters with Trine's own Raft rules, and in CI also with pysyncobj's."""

import pytest

from net.raft.factory import decisions_of
from tests.support.raft_world import RaftWorld

ENGINES = ["own", pytest.param("pysyncobj", marks=pytest.mark.full)]
WITHOUT_WORLD = {
    "test_alone", "test_changes", "test_follower", "test_local", "test_log", "test_progress",
    "test_read_index",
}  # fmt: skip
"""These modules build their parts themselves: a second run would repeat the first."""


def pytest_generate_tests(metafunc: pytest.Metafunc) -> None:
    if metafunc.definition.path.stem not in WITHOUT_WORLD:
        metafunc.parametrize("decides", ENGINES, indirect=True)


@pytest.fixture(autouse=True)
def decides(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> str:
    """Have the worlds of a test run one of both; return its name."""
    name: str = getattr(request, "param", "own")
    make = decisions_of(has_library_decide=name == "pysyncobj")
    monkeypatch.setattr(RaftWorld, "make", staticmethod(make))
    return name
