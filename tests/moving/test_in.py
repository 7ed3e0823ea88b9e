"""Trine reads all acknowledged data from etcd's snapshots, and from its directory after `kill -9`.

    pytest tests/moving        four histories, on etcd 3.5 and 3.7
    TRINE_ETCD36=PATH TRINE_SHAPES=200 pytest tests/moving

etcd commits its database every 100 ms; here every minute, so that its log alone has most writes.
"""

import os
from contextlib import closing
from pathlib import Path
from random import Random

import pytest

from core.mvcc.invariants import check
from core.mvcc.loading import load
from core.mvcc.state import State
from net.backup.opening import open_source
from net.disk import RealDisk
from net.pb import rpc_pb2 as pb
from net.store.errors import StoreError
from tests.differential.endpoint import Endpoint
from tests.moving.etcds import etcd, release
from tests.moving.everything import at_endpoint, difference, in_state
from tests.moving.histories import history
from tests.moving.requests import request_of
from tests.support.command import trine
from tests.support.members import Member, running, trine as trine_member
from tests.support.programs import etcds

pytestmark = pytest.mark.peer

SHAPES = int(os.environ.get("TRINE_SHAPES", "4"))
SELDOM = ("--backend-batch-interval=1m", "--backend-batch-limit=1000000")


def write(member: Member, chance: Random, count: int) -> None:
    """Write a history, with a compaction in it."""
    endpoint = Endpoint(member.endpoint)
    try:
        for command in history(chance, count, chance.choice((10, 3000))):
            name, request = request_of(command)
            answer = endpoint.call(name, request)
            if chance.random() < 0.01:
                revision = getattr(answer, "header", pb.ResponseHeader(revision=1)).revision
                endpoint.call("Compact", pb.CompactionRequest(revision=revision))
    finally:
        endpoint.close()


def save(member: Member, path: Path) -> None:
    """Save a snapshot as etcdctl does."""
    endpoint = Endpoint(member.endpoint)
    try:
        with path.open("wb") as file:
            for part in endpoint.stream("Snapshot", pb.SnapshotRequest()):
                file.write(part.blob)
    finally:
        endpoint.close()


def loaded(path: Path) -> State:
    """Return the data at a path, as a member would load it."""
    with closing(open_source(str(path), RealDisk())) as source:
        rows = list(source.rows())
        state, _ = load(source.facts(), rows)
    check(state)
    return state


@pytest.fixture(params=etcds(), ids=release)
def binary(request: pytest.FixtureRequest) -> Path:
    return request.param.path()


@pytest.mark.parametrize("shape", range(SHAPES))
def test_all_that_a_killed_etcd_acknowledged_is_in_its_directory(
    shape: int, tmp_path: Path
) -> None:
    binary = etcds()[shape % len(etcds())].path()
    chance, data = Random(shape // len(etcds())), tmp_path / "etcd"
    member = etcd(binary, data, *SELDOM)
    with running(member):
        write(member, chance, chance.choice((0, 3, 300)))
        save(member, tmp_path / "saved.db")
        saved = loaded(tmp_path / "saved.db")
        assert not difference(in_state(saved), at_endpoint(member.endpoint, saved.compact_revision))
        write(member, chance, chance.choice((0, 1, 300)))
        with pytest.raises(StoreError, match="Stop that etcd, or take a snapshot of it"):
            open_source(str(data), RealDisk())
        member.kill()
        killed = loaded(data)
        member.start()
        again = at_endpoint(member.endpoint, killed.compact_revision)
    assert not difference(in_state(killed), again)


def test_a_member_is_restored_from_a_directory_with_its_revisions(
    binary: Path, tmp_path: Path
) -> None:
    data, restored = tmp_path / "etcd", tmp_path / "trine"
    member = etcd(binary, data, *SELDOM)
    with running(member):
        write(member, Random(5), 60)
    told = trine("snapshot", "restore", str(data), f"--data-dir={restored}")
    assert told.code == 0, told.err
    compacted = loaded(data).compact_revision
    with running(member), running(trine_member(restored)) as own:
        theirs = at_endpoint(member.endpoint, compacted)
        assert not difference(theirs, at_endpoint(own.endpoint, compacted))


def test_a_directory_without_its_log_is_refused(binary: Path, tmp_path: Path) -> None:
    data = tmp_path / "etcd"
    with running(etcd(binary, data, *SELDOM)) as member:
        write(member, Random(5), 10)
    (log,) = (data / "member" / "wal").glob("*-0000000000000000.wal")
    log.rename(tmp_path / log.name)
    with pytest.raises(StoreError, match="has no write-ahead log"):
        open_source(str(data), RealDisk())
