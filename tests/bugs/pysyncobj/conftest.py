"""Runs each test with Trine's own Raft rules and with those of pysyncobj behind the engine."""

import pytest

from net.raft import pysyncobj
from net.raft.engine import Make


@pytest.fixture(params=[False, True], ids=["own", "pysyncobj"])
def make(request: pytest.FixtureRequest) -> Make | None:
    """Return the `make` of the engines."""
    return pysyncobj.decisions if request.param else None
