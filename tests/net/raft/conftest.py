"""Runs the tests of whole clusters with Trine's own Raft rules, and again with pysyncobj's.

The second run belongs to `--slow`. `pysyncobj/test_decisions.py` is its cross-section for CI.
"""

import pytest

from net.raft import pysyncobj
from tests.support.raft_scripting import Stage


@pytest.fixture(params=["own", pytest.param("pysyncobj", marks=pytest.mark.slow)])
def decides(request: pytest.FixtureRequest) -> str:
    """Return the value of `--raft-engine` for this run."""
    return request.param


@pytest.fixture
def stage(decides: str) -> Stage:
    """Return a stage for the commands of the golden scripts."""
    return Stage(pysyncobj.decisions if decides == "pysyncobj" else None)
