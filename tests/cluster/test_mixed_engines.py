"""Real members with different `--raft-engine` form one cluster, and each says which it runs."""

import json
from functools import partial
from pathlib import Path

import pytest

from tests.cluster.trial import NO_ETCDCTL
from tests.support.clusters import Cluster
from tests.support.command import trine
from tests.support.members import Member
from tests.support.waiting import until

pytestmark = pytest.mark.full

ENGINES = ("own", "pysyncobj", "pysyncobj")


def succeeds(*words: str) -> bool:
    return trine(*words).code == 0


def write_on_each(members: list[Member], value: str) -> None:
    """Put a key through each member, and read it through the next."""
    for writer, reader in zip(members, [*members[1:], members[0]], strict=True):
        put = ("put", "k", f"{value} {writer.endpoint}", f"--endpoints={writer.endpoint}")
        until(partial(succeeds, *put), "a put fails")
        assert trine("get", "k", f"--endpoints={reader.endpoint}").out == f"k\n{put[2]}\n"


def test_members_of_both_engines_lead_and_follow_each_other(tmp_path: Path) -> None:
    flags = [[f"--raft-engine={each}"] for each in ENGINES]
    cluster = Cluster.of(tmp_path, NO_ETCDCTL, 3, own_flags=flags)
    members = cluster.members
    endpoints = f"--endpoints={','.join(each.endpoint for each in members)}"
    try:
        for member in members:
            member.start(wait=False)
        for member, engine in zip(members, ENGINES, strict=True):
            member.wait_ready()
            assert [each["raft-engine"] for each in member.log_lines("starting trine")] == [engine]
            assert member.metrics()[f'trine_raft_engine{{engine="{engine}"}}'] == 1
        write_on_each(members, "founded")
        until(lambda: trine("doctor", endpoints).out.count(" pysyncobj") == 2, "no engine is named")
        seen = json.loads(trine("doctor", endpoints, "-wjson").out)["facts"]["members"]
        ids = {each["name"]: each["id"] for each in seen}
        for name, member in zip(("m1", "m2"), members, strict=False):
            until(partial(succeeds, "move-leader", ids[name], endpoints), f"{name} does not lead")
            assert member.metrics()["etcd_server_is_leader"] == 1
            write_on_each(members, f"under {name}")
        members[1].kill()
        write_on_each([members[0], members[2]], "after an election")
    finally:
        cluster.kill()
