"""Runs the tests of whole clusters with Trine's own Raft rules, and again with pysyncobj's.

The second run belongs to `--slow`, but for the modules in `CROSS_SECTION`.
"""

import pytest

from net.raft import pysyncobj
from tests.support.raft_world import RaftWorld

CROSS_SECTION = {"test_engine", "test_members"}


def pytest_generate_tests(metafunc: pytest.Metafunc) -> None:
    module = metafunc.module
    if module.__name__.endswith("test_library"):
        metafunc.parametrize("decides", ["pysyncobj"], indirect=True)
    elif hasattr(module, "RaftWorld") or "decides" in metafunc.definition._fixtureinfo.argnames:
        is_in_ci = metafunc.definition.path.stem in CROSS_SECTION
        second = pytest.param("pysyncobj", marks=pytest.mark.full if is_in_ci else pytest.mark.slow)
        metafunc.parametrize("decides", ["own", second], indirect=True)


@pytest.fixture(autouse=True)
def decides(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> str:
    """Have the worlds of a test run one of both; return its name."""
    name: str = getattr(request, "param", "own")
    monkeypatch.setattr(RaftWorld, "make", pysyncobj.decisions if name == "pysyncobj" else None)
    return name
