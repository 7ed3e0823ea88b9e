"""The archive under real faults. Each prints its figures: run them with -s."""

import json
import shutil
import socket
import subprocess
import sys
import threading
import time
from contextlib import closing, suppress
from datetime import UTC, datetime
from random import Random

import grpc
import pytest

from core.mvcc.hashing import hash_step, open_hash
from core.mvcc.loading import load
from net.backup.facts import facts_of
from net.backup.opening import open_source
from net.disk import RealDisk
from net.encryption.keys import Key
from net.pb import rpc_pb2 as pb
from net.pb.rpc_pb2_grpc import KVStub
from net.store import files
from net.store.store import Store
from sim.histories.history_file import read_history
from tests.server.archive.test_members import END, GAPS, IS_WRITER, archived, archiving, fetched
from tests.server.backups.test_taking import s3_endpoint as s3_endpoint
from tests.support import command
from tests.support.clusters import Cluster, running as running_cluster
from tests.support.members import CHECKOUT, running, trine
from tests.support.waiting import until

pytestmark = pytest.mark.slow


def stretches(*flags):
    return json.loads(command.trine("backup", "list", "--changes", "-w", "json", *flags).out)


def hashkv(state, revision):
    job = open_hash(state, None, revision)
    job.may_be_mixed = False  # The members in a snapshot name no incarnations, like those of 0.1.0.
    while (answer := hash_step(state, job)) is None:
        pass
    return answer.hash


def test_random_revisions_of_a_jepsen_run_restore_to_the_clusters_hash(tmp_path):
    backups, out = tmp_path / "backups", tmp_path / "run"
    flags = ("schedule=*/30 * * * * *", f"dir={backups}", "retention=0", "changes=2s")
    run = [sys.executable, "-m", "server.main", "jepsen", "run", "--nemesis=kill,partition"]
    # No workload that compacts: the cluster must still know each hash at the end.
    run += ["--workload=register,txn,lease,set", "--time=100", "--fault-interval=25", "--rate=300"]
    run += ["--watchers=0", "--loopback", "--keep-data", "--seed=1", f"--out={out}"]
    subprocess.run(
        [*run, *(f"--server-flag=--backup-{e}" for e in flags)], cwd=CHECKOUT, check=True
    )
    faults = {each.what for each in read_history(out / "history.jsonl").faults}
    assert faults >= {"kill", "partition"}
    directory = str(out / "data" / "m1")
    (generation,) = files.generations(RealDisk(), directory)
    with closing(Store.open(RealDisk(), directory, generation=generation)) as store:
        cluster = load(facts_of(store), store.rows())[0]
    (whole,) = stretches(f"--backup-dir={backups}")
    offered = range(whole["first_revision"], min(whole["last_revision"], cluster.revision) + 1)
    for revision in Random(1).sample(offered, 100):
        path = tmp_path / f"{revision}.db"
        fetched(backups, path, f"--revision={revision}")
        with closing(open_source(str(path), RealDisk())) as source:
            rows = list(source.rows())
            state = load(source.facts(), rows)[0]
        assert (state.revision, hashkv(state, 0)) == (revision, hashkv(cluster, revision))
        # The control: one revision off must not pass.
        assert hashkv(state, 0) != hashkv(cluster, revision + 1 - 2 * (revision > offered[0]))
    logs = "".join(path.read_text() for path in (out / "members").glob("*.log"))
    print(f"100 of {offered} restored; {logs.count('continues the archive')} changes of the writer")


def test_after_a_new_writer_and_the_loss_of_all_disks_a_restore_lacks_15_s_at_most(
    tmp_path, etcdctl
):
    backups = tmp_path / "backups"
    cluster = Cluster.of(tmp_path, etcdctl, 3, *archiving(backups), "--backup-changes=10s")
    acknowledged = {}

    def write(member, seconds):
        with grpc.insecure_channel(member.endpoint) as channel:
            ends = time.monotonic() + seconds
            while time.monotonic() < ends:
                key = b"%d" % time.time_ns()
                with suppress(grpc.RpcError):  # During the election.
                    put = KVStub(channel).Put(pb.PutRequest(key=key, value=key), timeout=5)
                    acknowledged[key] = time.monotonic(), put.header.revision
                time.sleep(0.02)

    with running_cluster(cluster):
        for each in cluster.members:
            archived(each)
        (first,) = (each for each in cluster.members if each.metrics()[IS_WRITER])
        others = [each for each in cluster.members if each is not first]
        write(others[0], 3)
        first.kill()
        write(others[0], 5)
        cluster.ctl(others[0], "compact", "--physical", str(max(acknowledged.values())[1]))
        write(others[0], 37)
        gaps, lost_s = sum(each.metrics()[GAPS] for each in others), time.monotonic()
        cluster.kill()
    for each in cluster.members:
        shutil.rmtree(each.directory)
    keys, _ = fetched(backups, tmp_path / "last.db", "--at=latest")
    lost = [lost_s - at_s for key, (at_s, _) in acknowledged.items() if keys.get(key) != key]
    print(f"{len(acknowledged)} writes; those of the last {max(lost, default=0):.1f} s are lost")
    assert (gaps, len(stretches(f"--backup-dir={backups}"))) == (0, 1)
    assert max(lost, default=0) < 15


class Valve:
    """Passes connections on to a port on loopback; while it is shut, their bytes wait."""

    def __init__(self, port):
        self.is_open, self._port = threading.Event(), port
        self.is_open.set()
        self.listener = socket.create_server(("127.0.0.1", 0))
        threading.Thread(target=self._accept, daemon=True).start()

    def _accept(self):
        with suppress(OSError):
            while True:
                pair = (
                    self.listener.accept()[0],
                    socket.create_connection(("127.0.0.1", self._port)),
                )
                for ends in (pair, pair[::-1]):
                    threading.Thread(target=self._copy, args=ends, daemon=True).start()

    def _copy(self, source, target):
        with suppress(OSError), source:
            while data := source.recv(1 << 16):
                self.is_open.wait()
                target.sendall(data)
            target.shutdown(socket.SHUT_WR)


def test_a_bucket_that_hangs_delays_no_write_and_leaves_a_gap_that_is_told(tmp_path, s3_endpoint):
    valve = Valve(int(s3_endpoint.rpartition(":")[2]))
    (tmp_path / "s3").write_text("[default]\naws_access_key_id = a\naws_secret_access_key = b\n")
    (tmp_path / "keys").touch(0o600)
    (tmp_path / "keys").write_text(Key(bytes(32)).line())
    bucket = (
        "--backup-dir=s3://bucket/hanging", f"--backup-s3-credentials-file={tmp_path}/s3",
        f"--backup-s3-endpoint=http://127.0.0.1:{valve.listener.getsockname()[1]}",
    )  # fmt: skip
    keys = f"--encryption-key-file={tmp_path}/keys"
    own = trine(tmp_path / "d", "--backup-schedule=@yearly", "--backup-changes=1s", keys, *bucket)
    with closing(valve.listener), running(own), grpc.insecure_channel(own.endpoint) as channel:
        kv = KVStub(channel)

        def put(value):
            began = time.monotonic()
            revision = kv.Put(pb.PutRequest(key=b"k", value=value), timeout=30).header.revision
            return time.monotonic() - began, revision

        usual = sorted(put(b"before") for _ in range(200))
        archived(own)
        valve.is_open.clear()
        until(lambda: own.metrics()[END] < time.time() - 3, "the archive goes on")
        hanging = sorted(put(b"meanwhile") for _ in range(200))
        inside = datetime.now(UTC).isoformat()
        for _ in range(100):
            revision = put(bytes(1 << 20))[1]
        kv.Compact(pb.CompactionRequest(revision=revision, physical=True), timeout=30)
        until(lambda: own.metrics()[GAPS] == 1, "no gap is counted")
        valve.is_open.set()
        until(lambda: [e["restorable"] for e in stretches(*bucket)] == [True] * 2, "no new backup")
        listed = command.trine("backup", "list", *bucket).out
        told = [
            command.trine("backup", "fetch", keys, *bucket, target, str(tmp_path / f"{at}.db"))
            for at, target in enumerate(("--revision=201", "--revision=450", f"--at={inside}"))
        ]
    print(listed, told[2].err, sep="\n")
    print(
        f"median put: {usual[100][0] * 1e3:.1f} ms, while it hangs {hanging[100][0] * 1e3:.1f} ms"
    )
    assert "no: a gap, revisions" in listed
    assert [(e.code, "the archive lacks" in e.err) for e in told] == [(0, 0), (1, 1), (1, 1)]
