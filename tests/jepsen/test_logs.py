"""An error that a member's boundary has absorbed fails the run."""

import json
from pathlib import Path

from jepsen.report.logs import internal_errors
from net.transport.boundary import LOG_LINE


def test_an_internal_error_anywhere_in_a_log_is_a_finding(tmp_path: Path) -> None:
    usual = json.dumps({"level": "error", "msg": "the disk is full"}) + "\n"
    absorbed = json.dumps({"level": "error", "msg": LOG_LINE, "error": "KeyError"}) + "\n"
    (tmp_path / "m1.log").write_text(usual)
    (tmp_path / "m2.log").write_text(absorbed * 2 + usual * 1_000)
    (found,) = internal_errors(tmp_path)
    assert (found.klass, found.is_violation) == ("faults/broken", True)
    assert found.why == f"m2: {absorbed.strip()}"
    assert internal_errors(tmp_path / "absent") == []
