"""A member whose disk holds another history than the one that a majority has committed."""

from net.raft.replicator import Entry
from net.raft.roles.follower import CONTRADICTED_ELECTIONS
from sim.fuzzers.consensus.raft_conduct import TIMING
from tests.support.raft_scripting import Stage

LONG_MS = (CONTRADICTED_ELECTIONS + 2) * TIMING.election_ms


def forge(stage: Stage, *, term: int) -> None:
    """Restart member 3 with another last entry, of this term, that it has applied."""
    stage.run("checkpoint 3", "crash 3")
    disk = stage.cluster.disks[3]
    disk.log.entries[-1] = Entry(disk.log.last_index, term, b"other")
    stage.run("start 3")


def test_a_contradicted_member_says_so_after_a_while_and_follows_no_leader(stage: Stage) -> None:
    stage.run("cluster 3 led unchecked", "transfer 1 2", "propose 2 a")
    forge(stage, term=2)
    stage.run(f"wait {2 * TIMING.election_ms}")
    assert not stage.engine(3).is_contradicted  # One message could be anything.
    stage.run(f"wait {LONG_MS}")
    assert [stage.engine(each).is_contradicted for each in (1, 2, 3)] == [False, False, True]
    assert [stage.engine(each).role.leader for each in (1, 2, 3)] == [2, 2, 0]


def test_a_contradicted_member_stops_while_the_leader_goes_on_writing(stage: Stage) -> None:
    """It does not respond, so the leader's messages begin further and further behind its log."""
    stage.run("cluster 3 led unchecked", "transfer 1 2", "propose 2 a")
    forge(stage, term=2)
    for number in range(LONG_MS // 30):
        stage.run(f"propose 2 w{number}", "wait 25")
    assert stage.engine(3).is_contradicted
    assert [stage.engine(each).commit_index for each in (1, 2, 3)] == [56, 56, 6]


def test_a_leader_that_soon_gives_way_to_another_contradicts_no_member(stage: Stage) -> None:
    stage.run("cluster 3 led unchecked", "propose 1 a")
    forge(stage, term=3)
    stage.run("crash 1", "start 1", f"wait {4 * LONG_MS}")
    assert [stage.engine(each).is_contradicted for each in (1, 2)] == [False, False]


def test_a_leader_that_is_refused_and_elected_again_without_end_is_a_contradiction(
    stage: Stage,
) -> None:
    stage.run("cluster 3 led unchecked", "propose 1 a", "crash 2")
    forge(stage, term=3)
    stage.run(f"wait {4 * LONG_MS}")
    assert (stage.engine(1).is_contradicted, stage.engine(1).rival) == (True, 3)
