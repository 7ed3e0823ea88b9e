"""Write batches on real members, through the client library. With `-s` it prints its figures."""

import re
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from threading import Event

import pytest
from attrs import evolve

from core.model.answers import BatchAnswer
from core.model.checks import part_bytes
from core.model.limits import BATCH_BYTES_MAX
from core.model.operations import (
    Compare,
    CompareResult,
    CompareTarget,
    DeleteRange,
    Put,
    WriteBatch,
)
from net.pb import rpc_pb2 as pb
from server.client.batches import check_room, write_batch
from server.client.calls import Access, CallError, connected
from tests.released.checkout import AbsentError, lay_out
from tests.support import clusters, members
from tests.support.waiting import until

ACCESS = Access((), None, None, None, 60)


def objects(count):
    return [Put(b"/registry/configmaps/shop/%05d" % n, b"%08d" % n * 512) for n in range(count)]


def creation_of(puts):
    absent = (Compare(CompareResult.EQUAL, CompareTarget.MOD, each.key, b"", 0) for each in puts)
    return WriteBatch(tuple(absent), tuple(puts))


@pytest.mark.full
def test_a_batch_above_the_size_of_a_request_is_written_once_and_outlives_a_kill(tmp_path):
    batch = creation_of(objects(1_200))
    with members.running(members.trine(tmp_path / "d", "--quota-backend-bytes=20000000")) as member:
        with connected(ACCESS, member.endpoint) as link:
            with pytest.raises(CallError, match="has no room"):
                check_room(link, objects(5_000))
            check_room(link, batch.writes)
            assert write_batch(link, batch) == BatchAnswer(1_201)
        member.kill()
        member.start()
        with connected(ACCESS, member.endpoint) as link:
            assert write_batch(link, batch) == BatchAnswer(1_201, tuple(range(1_200)))
            deletion = WriteBatch((), (DeleteRange(batch.writes[0].key),))
            assert write_batch(link, deletion) == BatchAnswer(1_202)


@pytest.mark.full
def test_with_users_only_root_writes_a_batch(tmp_path, etcdctl):
    with clusters.running(clusters.Cluster.of(tmp_path, etcdctl, 1, "--bcrypt-cost=4")) as cluster:
        (member,), batch = cluster.members, creation_of(objects(200))
        for line in ("user add root:pw", "user add ann:pw", "auth enable"):
            cluster.ctl(member, *line.split())
        with (
            connected(evolve(ACCESS, login=("ann", "pw")), member.endpoint) as link,
            pytest.raises(CallError, match="permission denied"),
        ):
            write_batch(link, batch)
        with connected(evolve(ACCESS, login=("root", "pw")), member.endpoint) as link:
            assert write_batch(link, batch) == BatchAnswer(201)


@pytest.mark.slow
def test_batches_are_unimplemented_until_the_last_member_is_upgraded(tmp_path, etcdctl):
    def restart(member, checkout):
        member.stop()
        member.checkout = checkout
        member.start()
        cluster.leader()

    def is_written(member):
        with connected(ACCESS, member.endpoint) as link:
            try:
                return write_batch(link, creation_of(objects(500))) == BatchAnswer(501)
            except CallError as fault:
                if not fault.is_unimplemented:
                    raise
                return False

    cluster = clusters.Cluster.of(tmp_path, etcdctl, 3)
    try:
        released = lay_out(tmp_path / "old", "0.2.0")
    except AbsentError as error:
        pytest.skip(str(error))
    with clusters.running(cluster):
        old, new = cluster.followers()[0], cluster.leader()
        restart(old, released)
        assert (is_written(old), is_written(new)) == (False, False)
        restart(old, members.CHECKOUT)
        until(lambda: is_written(new), "the batch is still refused")
        hashes = cluster.hashes()
        restart(old, released)
        assert (len(hashes), cluster.hashes()) == (1, hashes)

        restart(old, members.CHECKOUT)
        old.stop()
        with connected(ACCESS, new.endpoint) as link:
            write_batch(link, creation_of(objects(1)))  # Its guard fails, but it is in the log.
        old.checkout = released
        old.start(wait=False)
        until(lambda: "needs a newer release" in old.log_text(), "the member is not refused")
        restart(old, members.CHECKOUT)
        assert cluster.hashes() == hashes


def longest_put_s(member, ended):
    longest_s = 0
    with connected(ACCESS, member.endpoint) as link:
        while not ended.wait(0.005):
            began_s = time.monotonic()
            link.ask("KV/Put", pb.PutRequest(key=b"other").SerializeToString(), bytes)
            longest_s = max(longest_s, time.monotonic() - began_s)
    return longest_s


def peak_mib(member):
    return (
        int(re.search(r"VmHWM:\s*(\d+)", Path(f"/proc/{member.pid}/status").read_text())[1]) >> 10
    )


def measured(cluster, count):
    """Write objects through a follower, in full batches; return the seconds, and a member's MiB."""
    puts, ended, leader = objects(count), Event(), cluster.leader()
    most = BATCH_BYTES_MAX // sum(part_bytes(each) for (each,) in creation_of(puts[:1])[:2])
    term, before_mib = cluster.status(leader)["term"], max(map(peak_mib, cluster.members))
    with ThreadPoolExecutor() as pool, connected(ACCESS, cluster.followers()[0].endpoint) as link:
        pause, began_s = pool.submit(longest_put_s, leader, ended), time.monotonic()
        try:
            check_room(link, puts)
            for at in range(0, count, most):
                assert write_batch(link, creation_of(puts[at : at + most])).failed_guards == ()
            took_s = time.monotonic() - began_s
            time.sleep(2)  # The members write their stores.
        finally:
            ended.set()
    grown_mib = max(map(peak_mib, cluster.members)) - before_mib
    print(f"{count} objects: {took_s:.2f} s, {grown_mib} MiB, longest put {pause.result():.2f} s")
    assert (len(cluster.hashes()), cluster.status(leader)["term"]) == (1, term)
    return took_s, grown_mib


@pytest.mark.slow
def test_time_and_memory_grow_with_the_objects_and_there_is_no_election(tmp_path_factory, etcdctl):
    figures = []
    for count in (1_000, 10_000):
        defaults = "--heartbeat-interval=100", "--election-timeout=1000"
        cluster = clusters.Cluster.of(tmp_path_factory.mktemp("batches"), etcdctl, 3, *defaults)
        with clusters.running(cluster):
            figures.append(measured(cluster, count))
    # Twice the ratio of the sizes, since these are single runs.
    assert all(large <= 20 * small for small, large in zip(*figures, strict=True)), figures
