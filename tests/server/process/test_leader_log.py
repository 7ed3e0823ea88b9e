"""The log tells each change of members, why a leader changed, and campaigns that fail."""

import shutil
from pathlib import Path

import pytest

from core.model.members import Member, MemberRole
from net.raft.causes import Cause
from server.process.leader_log import member_changes
from tests.support.clusters import Cluster, running
from tests.support.waiting import until

VOTER = Member(1, "a", ("http://a:1",), incarnation=7)
JOINING = VOTER._replace(role=MemberRole.JOINING)
REPLACED = "replaced the data directory of a member"
FAILED = "campaign failed: no majority voted for this member"


@pytest.mark.parametrize(
    ("before", "after", "messages"),
    [
        ({}, {1: JOINING}, ["added member"]),
        ({1: VOTER}, {}, ["removed member"]),
        ({1: JOINING}, {1: VOTER}, ["promoted member"]),
        ({1: VOTER}, {1: JOINING._replace(incarnation=8)}, [REPLACED, "demoted member"]),
        ({1: VOTER}, {1: VOTER._replace(peer_urls=("http://b:1",))}, ["updated member"]),
        ({1: VOTER._replace(incarnation=0, name="")}, {1: VOTER}, []),
    ],
)
def test_each_change_of_the_table_has_its_line(before, after, messages) -> None:
    assert [message for message, _ in member_changes(before, after)] == messages


def test_an_incident_can_be_retraced(tmp_path: Path, etcdctl: Path) -> None:
    timing = ("--election-timeout=400", "--heartbeat-interval=50")
    with running(Cluster.of(tmp_path, etcdctl, 3, *timing)) as cluster:
        cluster.ctl(cluster.leader(), "put", "k", "v")
        old, (new, third) = cluster.leader(), cluster.followers()
        cluster.ctl(old, "move-leader", f"{cluster.status(new)['id']:x}")
        changes = old.log_lines("lost leader") + old.log_lines("changed leader")
        assert Cause.TRANSFER in [each["reason"] for each in changes]

        third.kill()
        shutil.rmtree(third.directory)
        promotions = len(new.log_lines("promoted member"))
        third.start()
        until(lambda: len(new.log_lines("promoted member")) > promotions, "no promotion")
        names = sorted(each.directory.name for each in (old, new))
        assert new.log_lines("demoted member")[-1]["voters"] == names
        assert new.log_lines("promoted member")[-1]["voters"] == ["m1", "m2", "m3"]

        last, others = cluster.leader(), cluster.followers()
        failures = len(last.log_lines(FAILED))
        for each in others:
            each.kill()
        until(lambda: len(last.log_lines(FAILED)) > failures, "no failed campaign")
        assert last.log_lines("lost leader")[-1]["reason"] == Cause.NO_QUORUM
        assert last.log_lines(FAILED)[-1]["unreachable"] == [e.directory.name for e in others]
