"""A member that lost its disk must not hand out its empty store as a backup of the cluster."""

import pytest

from sim.histories.ops import Put
from sim.planted.bug import LEADER_MS, ask, fault, script
from sim.runs.restoring import run_with_backup

PUTS = [ask(100 + 30 * number, Put("key", f"value-{number}")) for number in range(3)]
LOST = fault(1_000, "disk_lost", member=1, down_ms=100, always=True)
ALONE = fault(1_000, "isolate", member=1, ms=5_000)


@pytest.mark.parametrize(
    ("faults", "at_ms", "is_sent"),
    [
        pytest.param([ALONE, LOST], 4_000, False, id="it has met no member"),
        pytest.param([LOST], 4_000, False, id="it waits to be admitted"),
        pytest.param([LOST], 18_000, True, id="it has caught up"),
        pytest.param([ALONE], 5_000, True, id="it has its data, and no leader"),
    ],
)
def test_a_backup_has_the_clusters_data_or_is_refused(faults, at_ms: int, is_sent: bool) -> None:
    plan = script(*PUTS, *faults, engine="raft", end_ms=at_ms + 1_000)()
    _, backup = run_with_backup(plan, at_ms=LEADER_MS + at_ms, member=1)
    assert (bool(backup), b"value-2" in backup) == (is_sent, is_sent)
