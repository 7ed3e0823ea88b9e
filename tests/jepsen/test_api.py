"""`jepsen.api` tells a run that failed from one that has no verdict."""

from pathlib import Path

import pytest

from jepsen.api import HarnessError, run

pytestmark = pytest.mark.full


def test_a_planted_bug_is_a_verdict_and_a_refused_run_does_not_inherit_it(tmp_path: Path) -> None:
    flags = ("--loopback", "--planted=create_revision_moves", "--rate=30")
    verdict = run(tmp_path, members=1, seconds=5, seed=1, flags=flags)
    assert (verdict.passed, verdict.seed, verdict.page.is_file()) == (False, 1, True)
    assert any(each.klass.startswith("linear/") for each in verdict.findings)
    with pytest.raises(HarnessError, match="odd"):
        run(tmp_path, workload="odd", flags=flags)
