"""`trine doctor`, the status page and `trine compact` on real members."""

import os
import re
import signal
from collections.abc import Iterator
from pathlib import Path
from urllib.error import HTTPError

import grpc
import pytest

from jepsen.environment.ports import free_ports
from net.pb import rpc_pb2 as pb, rpc_pb2_grpc
from server.client.calls import CallError
from tests.released.checkout import AbsentError, lay_out
from tests.support import command
from tests.support.browser import Document
from tests.support.certificates import Authority
from tests.support.clusters import Cluster, running
from tests.support.command import Told, trine
from tests.support.examined import PATIENT, doctor, fetched, overgrow, problems
from tests.support.token_clusters import Machine
from tests.support.waiting import until

pytestmark = pytest.mark.full


class Alone:
    """A single member with a metrics listener."""

    def __init__(self, directory: Path, etcdctl: Path, *flags: str) -> None:
        self.page = f"http://127.0.0.1:{free_ports(1)[0]}"
        flags += (f"--listen-metrics-urls={self.page}", "--host-whitelist=127.0.0.1")
        self.cluster = Cluster.of(directory, etcdctl, 1, *flags)
        (self.member,) = self.cluster.members
        self.at = self.member.endpoint

    def ctl(self, *words: str) -> str:
        return self.cluster.ctl(self.member, *words)

    def compact(self, *flags: str) -> Told:
        return trine("compact", f"--endpoints={self.at}", PATIENT, *flags)

    def obey(self, check: str) -> None:
        """Run the commands in the remedy of a finding."""
        (remedy,) = (e["remedy"] for e in doctor(self.at)["findings"] if e["check"] == check)
        for program, words in re.findall(r"`(trine|etcdctl) ([^`]+)`", remedy):
            if program == "etcdctl":
                self.ctl(*words.split())
            else:
                assert trine(*words.split(), f"--endpoints={self.at}", PATIENT).code == 0


@pytest.fixture
def alone(tmp_path: Path, etcdctl: Path) -> Iterator[Alone]:
    made = Alone(tmp_path, etcdctl, "--quota-backend-bytes=1000000000", "--bcrypt-cost=4")
    with running(made.cluster):
        yield made


@pytest.mark.parametrize("per_revision", [100, pytest.param(1, marks=pytest.mark.slow)])
def test_300000_dead_rows_are_named_in_one_line_and_mended(alone: Alone, per_revision: int) -> None:
    overgrow(alone.at, 300_000, per_revision)
    values, lag = alone.ctl("get", "/", "--prefix"), 300_100 // per_revision
    (line,) = problems(alone.at)
    assert re.fullmatch(
        rf"Compaction is {lag:,} revisions behind: 300,000 old versions take 1\d\d\.\d MiB, "
        r"100 % of them in /registry/leases/\.",
        line,
    )
    page, text = fetched(alone.page), trine("doctor", f"--endpoints={alone.at}", PATIENT).out
    assert line in [each.text for each in Document.of(page).all("h3")]
    assert f"WARNING  {line}" in text.splitlines()
    assert re.findall("kube-node-lease|worker-|holder", page + text) == []
    assert alone.member.metrics()["trine_uncompacted_revisions"] == lag
    alone.obey("compaction")
    assert problems(alone.at) == []
    assert "Compaction is" not in fetched(alone.page)
    assert alone.ctl("get", "/", "--prefix") == values
    rows = ("sql", f"--data-dir={alone.member.directory}",
            "SELECT count(*) FROM kine WHERE name LIKE '/%'")  # fmt: skip
    until(lambda: "100" in trine(*rows).out.split(), "the dead rows stay in the store")


def test_a_quota_full_of_history_is_mended_by_what_doctor_says(
    tmp_path: Path, etcdctl: Path
) -> None:
    alone = Alone(tmp_path, etcdctl, f"--quota-backend-bytes={16 << 20}")
    with running(alone.cluster):
        with pytest.raises(CallError, match="database space exceeded"):
            overgrow(alone.at, 100_000)
        until(lambda: "NOSPACE" in alone.ctl("alarm", "list"), "no alarm")
        alone.obey("nospace")
        assert (alone.ctl("put", "k", "v"), problems(alone.at)) == ("OK\n", [])


def test_compaction_for_a_key_goes_no_further_than_it_must(alone: Alone) -> None:
    for line in ("put /a/1 x", "put /a/1 y", "put /a/2 x", "del /a/2", "put /b x", "put /b y"):
        alone.ctl(*line.split())
    assert alone.compact("--key=/a/") == Told(
        1, "", 'trine compact: no key or old version matches "/a/", so nothing was compacted. '
        "For all keys that begin so, add --prefix.\n",
    )  # fmt: skip
    assert alone.compact("--key=/a/", "--prefix", "--dry-run").out == (
        "/a/: 1 key, 3 old versions.\nWould compact all keys up to revision 6 of 7.\n"
    )
    assert "Compacted all keys up to revision 3 of 7." in alone.compact("--key=/a/1").out
    assert "Nothing to compact: the history begins at revision 3" in alone.compact("--key=/a/1").out
    assert "up to revision 4 of 7." in alone.compact("--key=/a/2", "--keep=3").out
    assert alone.ctl("get", "/a/2", "--rev=4") == "/a/2\nx\n"


def test_a_watcher_that_is_behind_loses_its_history_only_by_force(alone: Alone) -> None:
    watch = pb.WatchRequest(create_request=pb.WatchCreateRequest(key=b"k", start_revision=2))
    with grpc.insecure_channel(alone.at, [("grpc.http2.bdp_probe", 0)]) as channel:
        unread = rpc_pb2_grpc.WatchStub(channel).Watch(iter([watch]))
        assert next(unread).created
        for _ in range(20):
            rpc_pb2_grpc.KVStub(channel).Put(pb.PutRequest(key=b"k", value=bytes(1 << 20)))
        told = alone.compact("--command-timeout=1s")
        assert (told.code, "watchers of m1 still read the history" in told.err) == (1, True)
        assert "up to revision 21 of 21." in alone.compact("--force").out


def test_with_auth_only_root_sees_anything_of_keys(alone: Alone) -> None:
    for line in ("put /payroll/x 1", "put /payroll/x 2", "user add root:pw", "user add ann:pw"):
        alone.ctl(*line.split())
    assert "/payroll/" in fetched(alone.page)
    alone.ctl("auth", "enable")
    assert "/payroll/" in str(doctor(alone.at, "--user=root:pw"))
    assert re.findall(f"payroll|127.0.0.1|{alone.member.directory}", fetched(alone.page)) == []
    for flags in ((), ("--user=ann:pw",), ("--user=root:wrong",)):
        assert doctor(alone.at, *flags)["facts"]["usage"]["prefixes"] is None
        told = alone.compact("--key=/payroll/x", *flags)
        assert (told.code, told.out, alone.compact(*flags).code) == (1, "", 1)
    assert "Compacted" in alone.compact("--key=/payroll/x", "--user=root:pw").out


def test_the_page_is_on_the_metrics_listener_alone_and_for_known_hosts(alone: Alone) -> None:
    assert "History of m1" in fetched(f"{alone.page}/status?history=day")
    for url, host, status in ((alone.member.url, "127.0.0.1", 404), (alone.page, "other", 421)):
        with pytest.raises(HTTPError) as refused:
            fetched(f"{url}/status", Host=host)
        with refused.value:
            assert refused.value.code == status


def test_one_endpoint_tells_of_all_members_also_without_a_quorum(
    tmp_path: Path, etcdctl: Path
) -> None:
    authority = Authority(tmp_path)
    files = authority.issue("peer", "127.0.0.1")
    tls = (f"--peer-cert-file={files.cert_file}", f"--peer-key-file={files.key_file}",
           f"--peer-trusted-ca-file={authority.ca_file}")  # fmt: skip
    with running(Cluster.of(tmp_path, etcdctl, 3, *tls, scheme="https")) as cluster:
        first, second, third = cluster.members
        at, everywhere = first.endpoint, ",".join(each.endpoint for each in cluster.members[::-1])
        until(lambda: problems(at) == [], "a new cluster is not healthy")
        vitals = doctor(at)["facts"]["members"][0]["vitals"]
        flags = [each["flag"] for each in vitals["certificates"]]
        assert flags == ["--peer-cert-file", "--peer-trusted-ca-file"]
        os.kill(third.pid, signal.SIGSTOP)
        assert re.search(r"m3 [^.]*: no answer within 2 s", " ".join(problems(at)))
        third.kill()
        down = "m3 cannot be reached: connection refused. One more failure stops the cluster."
        until(lambda: problems(everywhere) == [down], "the dead member is not named")
        second.kill()
        lost = "No quorum: m1 reaches 1 of 3 voters, and writes need 2."
        until(lambda: lost in problems(at), "the lost quorum is not named")
        first.kill()
        assert [each["severity"] for each in doctor(at)["findings"]] == ["critical"]


@pytest.mark.slow
def test_a_cluster_with_tokens_is_examined_and_compacted_over_tls(tmp_path: Path) -> None:
    first, second = Machine(tmp_path / "a"), Machine(tmp_path / "b")
    tls = (f"--cacert={tmp_path}/ca.crt", f"--cert={tmp_path}/admin.crt")
    key = tmp_path / "admin.key"
    try:
        first.found()
        first.do("certs", "client", "admin", f"--out={tmp_path}")
        second.start("--join", first.do("token", "create", "b"))
        until(lambda: problems(first.url, *tls, f"--key={key}") == [], "it is not healthy")
        facts = doctor(second.url, *tls, f"--key={key}")["facts"]
        files = [each["flag"] for each in facts["members"][0]["vitals"]["certificates"]]
        assert files == ["member.crt", "ca.crt"]
        assert facts["client_certificate_ends_s"] > facts["clock_s"]
        assert trine("compact", f"--endpoints={first.url}", *tls, f"--cert-key={key}").code == 0
    finally:
        first.kill()
        second.kill()


@pytest.mark.slow
def test_a_member_of_the_first_release_is_only_a_note(tmp_path: Path, etcdctl: Path) -> None:
    cluster = Cluster.of(tmp_path, etcdctl, 3)
    try:
        (tmp_path / "released").mkdir()
        cluster.members[1].checkout = cluster.members[2].checkout = lay_out(tmp_path / "released")
    except AbsentError as error:
        pytest.skip(str(error))
    with running(cluster):
        everywhere = ",".join(each.endpoint for each in cluster.members)
        until(lambda: problems(everywhere) == [], "it is not healthy")
        assert doctor(everywhere)["facts"]["members"][2]["error"] == "it runs an older release"


def test_a_server_without_the_service_is_named(tmp_path: Path) -> None:
    with command.member(tmp_path, status=pb.StatusResponse()) as url:
        assert "this is etcd, or an older release of Trine" in problems(url)[0]


@pytest.mark.parametrize("flag", ["--key=", "--prefix", "--keep=-1", f"--cert={__file__}"])
def test_compact_refuses_unclear_options(tmp_path: Path, flag: str) -> None:
    assert trine("compact", f"--endpoints=unix://{tmp_path}/none", flag).code == 2
