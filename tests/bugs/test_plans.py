"""Shrunk plans that failed once, each named after its events: none may fail again.

A plan is a file of its own, which changes of the generator do not affect.

    log_cut_while_stalled       a member that had been paused appended after a log that had been cut
    full_disk_at_a_new_term,    a term that a full disk refused was never written again, so messages
    full_disk_then_...          that waited for it were never sent: the member stayed behind
    restart_forgot_the_commit   a member received the snapshot of what its log held and did not say
                                so: it was sent the snapshot again for ever
    received_dead_rows_...      a received store's dead rows stayed, and one came back at a start
                                once its successor was deleted
    two_snapshots_in_...        two snapshots arrived in one turn; only the newest was kept, and the
                                engine wanted the other
    leader_removes_itself_...   a leader with its own removal in its log, uncommitted, never
                                campaigned again, and its longer log kept the others from a majority
    answer_of_another_life      a leader's late answer to a request from before a member's crash was
                                taken for the answer to a new one with the same number
    offer_of_another_life       a leader answered the first proposal of a restarted member with the
                                result of an old one, and the new one was never proposed
    old_copy_beside_a_restart   a member that had just started, and had applied little of its log,
                                accepted an old copy of another's directory: a write was lost
    removal_beside_a_lost_disk  one of three had lost its disk, another was down: its removal was
                                appended, and the two others could neither commit nor elect
    stalls_that_overlap         the simulator stopped a clock for the sum of overlapping stalls,
                                long after all faults had ended
    range_behind_deleted_keys   a long range without a limit returned no keys, because its first
                                slice held only deleted ones
    hash_of_a_new_cluster       a new cluster answered with the first release's hash until its log
                                named a data directory
    expiry_of_the_leader_...    a leader took its predecessor's ignored expiry for its own, and
                                acknowledged a keepalive just before its own ended the lease
    disarm_beside_a_new_alarm   the simulator took a user's disarm for the outcome of an alarm that
                                the member had proposed
    snapshots_out_of_order      the model of a disk deleted a snapshot that a later one overtook
    old_copy_with_an_...        the simulator took an old copy for restored, and destroyed a second
                                disk of three
    change_written_again        the simulator took a change of members that a full disk had refused
                                for a second one
    two_empty_members_connect   a new member accepted a voter that had lost its disk, and as leader
                                counted its vote and its acknowledgements
    second_snapshot_waits       a member that had acknowledged a snapshot before the end of its
                                transfer waited 10 s for the next one

The two plans with snapshots were shrunk with their bugs put back in: in the first,
`StagedRows.take_over` names no dead rows; in the second, `Driver._snapshot_arrived` first clears
what is staged.
"""

from pathlib import Path

import pytest

from sim.batches.trial import attempt
from sim.generation.plan_file import read_plan

pytestmark = pytest.mark.full

PLANS = sorted((Path(__file__).parent / "plans").glob("*.jsonl"))


@pytest.mark.parametrize("path", PLANS, ids=lambda path: path.stem)
def test_a_plan_that_failed_once_does_not_fail_again(path: Path) -> None:
    found = attempt(read_plan(path)).found
    assert not found, [(each.klass, each.lines) for each in found]
