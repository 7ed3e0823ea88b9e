"""The log line `recovered` of a real member that was killed."""

import pytest

from tests.support.kv_commands import call
from tests.support.members import running, trine, trine_with_peers
from tests.support.waiting import until

READY = "ready to serve client requests"
LOADED = "loaded the store; the journal's newer entries are applied once there is a leader"


@pytest.mark.full
@pytest.mark.parametrize("make", [trine, trine_with_peers])
def test_it_counts_every_acknowledged_write(tmp_path, make):
    with running(make(tmp_path / "m")) as member:
        until(lambda: member.log_lines(READY), "not ready")
        for number in range(5):
            assert call("put", f"k{number}", "v", f"--endpoints={member.endpoint}").code == 0
        member.kill()
        member.log.unlink()
        member.start()
        until(lambda: member.log_lines(READY), "not ready again")
        (line,) = member.log_lines("recovered")
        pending = [each["pending-entries"] for each in member.log_lines(LOADED)]
    assert (line["revision"], line["keys"]) == (6, 5)
    if make is trine_with_peers:
        assert line["replayed-packs"] == sum(pending)
