"""Real members lose their volumes one after the other, each as soon as the last passes /readyz."""

import json
import shutil
import threading
import time
from base64 import b64encode
from concurrent.futures import ThreadPoolExecutor
from http.client import HTTPException
from itertools import count
from pathlib import Path
from urllib.request import urlopen

import pytest

from tests.support.clusters import PATIENCE_S, Cluster
from tests.support.command import trine
from tests.support.members import Member
from tests.support.waiting import until

PROBE_S = 0.05
TIMING = ("--election-timeout=300", "--heartbeat-interval=50")
"""A directory is replaced after ten election timeouts."""


def wait_for_readyz(member: Member) -> None:
    ends_s = time.monotonic() + PATIENCE_S
    while True:
        try:
            member.get("/readyz")
        except (OSError, HTTPException):
            assert time.monotonic() < ends_s, member.log_text()[-3000:]
            time.sleep(PROBE_S)
        else:
            return


def write(cluster: Cluster, is_over: threading.Event) -> set[str]:
    """Put new keys through all members in turn; return those that were acknowledged."""
    acknowledged = set()
    for number in count():
        if is_over.wait(0.02):
            break
        key, url = f"k{number}", f"{cluster.members[number % 3].url}/v3/kv/put"
        body = json.dumps({"key": b64encode(key.encode()).decode()}).encode()
        try:
            urlopen(url, body, timeout=0.3).close()
        except (OSError, HTTPException):
            continue  # That member is being replaced, or there is an election.
        acknowledged.add(key)
    return acknowledged


def peer_urls(cluster: Cluster) -> dict[str, str]:
    return {f"m{n}": f"http://127.0.0.1:{port}" for n, port in enumerate(cluster.peer_ports, 1)}


def first_members(cluster: Cluster, size: int) -> str:
    listed = [f"{name}={url}" for name, url in peer_urls(cluster).items()]
    return f"--initial-cluster={','.join(listed[:size])}"


def founded(cluster: Cluster) -> None:
    cluster.start()
    cluster.ctl(cluster.members[0], "put", "k", "")


def restored(cluster: Cluster) -> None:
    """The restore gets another token, so the members' flags do not give the cluster's ids."""
    founded(cluster)
    snapshot = str(cluster.directory / "snapshot.db")
    cluster.ctl(cluster.members[0], "snapshot", "save", snapshot)
    cluster.kill()
    for member, (name, url) in zip(cluster.members, peer_urls(cluster).items(), strict=True):
        shutil.rmtree(member.directory)
        done = trine(
            "snapshot", "restore", snapshot, f"--data-dir={member.directory}", f"--name={name}",
            f"--initial-advertise-peer-urls={url}", first_members(cluster, 3),
            "--initial-cluster-token=restored",
        )  # fmt: skip
        assert done.code == 0, done
    cluster.start()


def grown(cluster: Cluster) -> None:
    first = cluster.members[0]
    first.start(first_members(cluster, 1))
    cluster.ctl(first, "put", "k", "")
    for size in (2, 3):
        name, new = f"m{size}", cluster.members[size - 1]
        add = (name, f"--peer-urls={peer_urls(cluster)[name]}", f"--endpoints={first.endpoint}")
        until(lambda add=add: trine("member", "add", *add).code == 0, f"{name} is not added")
        new.start(first_members(cluster, size), "--initial-cluster-state=existing")
        wait_for_readyz(new)


@pytest.mark.slow
@pytest.mark.parametrize("begin", [founded, restored, grown])
def test_thirty_lost_volumes_in_a_row_cost_no_quorum_and_no_write(
    begin, tmp_path: Path, etcdctl: Path
) -> None:
    cluster, is_over = Cluster.of(tmp_path, etcdctl, 3, *TIMING), threading.Event()
    with ThreadPoolExecutor(1) as pool:
        try:
            begin(cluster)
            for member in cluster.members:
                wait_for_readyz(member)
            writing = pool.submit(write, cluster, is_over)
            for member in cluster.members * 10:
                member.kill()
                shutil.rmtree(member.directory)
                member.start(wait=False)
                wait_for_readyz(member)
            is_over.set()
            acknowledged = writing.result() | {"k"}
            print(f"{len(acknowledged)} puts were acknowledged")
            assert len(acknowledged) > 100
            for member in cluster.members:
                kept = cluster.ctl(member, "get", "k", "--prefix", "--keys-only").split()
                assert acknowledged - set(kept) == set()
            assert len(cluster.hashes()) == 1
        finally:
            is_over.set()
            cluster.kill()
