"""`trine move` takes a running etcd's place: clients write on, and nothing acknowledged is lost.

The source is etcd 3.7; where the release of the source matters, also etcd 3.5 and TRINE_ETCD36.
"""

import os
import subprocess
import sys
import time
import urllib.request
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from random import Random
from threading import Event, Thread

import pytest

from jepsen.environment.ports import free_ports
from jepsen.nemesis.admin_requests import wait
from net.pb import kv_pb2, rpc_pb2 as pb
from tests.differential.endpoint import Endpoint
from tests.differential.trace import Refused
from tests.moving.etcds import etcd, release
from tests.moving.everything import at_endpoint, difference
from tests.moving.test_in import write
from tests.support.command import trine as command
from tests.support.members import CHECKOUT, Member, NotReadyError, running, trine
from tests.support.no_room import without_room_for
from tests.support.programs import ETCD, OLD_ETCD, Program, etcds, etcdutl_of

PATIENCE_S = 60.0
CORRUPT = "etcdserver: corrupt cluster"
WAYS = ["move.copied", "move.level", "move.fenced", "move.drained", "move.written"]
KILLED = """
import os, sys
from net import faultpoint
from server.main import cli
faultpoint.install(lambda name: os._exit(9) if name == sys.argv[1] else None)
cli(sys.argv[2:])
"""

pytestmark = pytest.mark.peer
from_each_release = pytest.mark.parametrize("program", etcds(), ids=release)


@pytest.fixture
def program() -> Program:
    return ETCD


@pytest.fixture
def source(program: Program, tmp_path: Path) -> Iterator[Member]:
    """A running etcd with a history, a compaction in it, and leases."""
    with running(etcd(program.path(), tmp_path / "etcd")) as member:
        write(member, Random(8), 300)
        yield member


def moving(source: Member, to: Path, *flags: str, killed_at: str = "") -> subprocess.Popen[str]:
    """Move to a directory or FILE.db; with `killed_at` it ends there as by kill -9."""
    target = f"--to={to}" if to.suffix else f"--data-dir={to}"
    program = ["-c", KILLED, killed_at] if killed_at else ["-m", "server.main"]
    args = ["move", f"--from={source.url}", target, "--fence=corrupt-alarm", *flags]
    return subprocess.Popen(
        [sys.executable, *program, *args],
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        text=True,
        cwd=CHECKOUT,
        env={**os.environ, "PYTHONPATH": str(CHECKOUT)},
    )


def moved(source: Member, data: Path, *flags: str) -> None:
    """Move with flags, until it has ended well."""
    with moving(source, data, "--at-once", "--no-serve", *flags) as process:
        _, told = process.communicate(timeout=PATIENCE_S)
    assert process.returncode == 0, told


def put(endpoint: Endpoint, key: bytes, value: bytes = b"v") -> pb.PutResponse | Refused:
    answer = endpoint.call("Put", pb.PutRequest(key=key, value=value))
    assert isinstance(answer, pb.PutResponse | Refused), answer
    return answer


def takes_writes(member: Member) -> bool:
    """Whether it takes a write; if not, the fence is the reason."""
    endpoint = Endpoint(member.endpoint)
    try:
        answer = put(endpoint, b"probe")
        assert isinstance(answer, pb.PutResponse) or answer.text == CORRUPT
        return isinstance(answer, pb.PutResponse)
    finally:
        endpoint.close()


def compacted(member: Member) -> int:
    endpoint = Endpoint(member.endpoint)
    try:
        answer = endpoint.call("HashKV", pb.HashKVRequest())
        assert isinstance(answer, pb.HashKVResponse), answer
        return answer.compact_revision
    finally:
        endpoint.close()


def assert_same(old: Member, new: Member) -> None:
    """All that clients see: lists, events, leases, and etcd's hash at many revisions."""
    since = compacted(old)
    assert compacted(new) == since
    theirs = at_endpoint(old.endpoint, since)
    assert not difference(theirs, at_endpoint(new.endpoint, since))


@contextmanager
def writing(member: Member) -> Iterator[dict[int, bytes]]:
    """Write until the fence, with leases and compactions; yield the keys acknowledged so far."""
    acknowledged: dict[int, bytes] = {}
    is_over = Event()

    def write_on() -> None:
        endpoint = Endpoint(member.endpoint)
        number = 0
        while not is_over.wait(0.002):
            number += 1
            key = b"/registry/live/%d" % number
            answer = put(endpoint, key)
            if isinstance(answer, Refused):
                assert answer.text == CORRUPT
                break
            acknowledged[answer.header.revision] = key
            if number % 20 == 0:
                endpoint.call("LeaseGrant", pb.LeaseGrantRequest(ID=number, TTL=600))
                endpoint.call("Put", pb.PutRequest(key=key, lease=number))
                several = [pb.RequestOp(request_put=pb.PutRequest(key=b"many/%d" % n))
                           for n in range(5)]  # fmt: skip
                endpoint.call("Txn", pb.TxnRequest(success=several))
            if number % 50 == 0:
                revision = answer.header.revision - 100
                endpoint.call("Compact", pb.CompactionRequest(revision=revision))
        endpoint.close()

    thread = Thread(target=write_on)
    thread.start()
    try:
        yield acknowledged
    finally:
        is_over.set()
        thread.join()


@from_each_release
def test_no_acknowledged_write_is_lost_by_a_move_under_writes(
    source: Member, tmp_path: Path
) -> None:
    data = tmp_path / "trine"
    with writing(source) as acknowledged:
        assert wait(lambda: len(acknowledged) > 100, PATIENCE_S)
        moved(source, data)
    assert not takes_writes(source)
    with running(trine(data)) as new:
        assert_same(source, new)
        endpoint = Endpoint(new.endpoint)
        last = max(acknowledged)
        since = compacted(new) + 1
        events: list[kv_pb2.Event] = []
        create = pb.WatchCreateRequest(key=b"/registry/live/", range_end=b"/registry/live0",
                                       start_revision=since)  # fmt: skip
        endpoint.send(1, pb.WatchRequest(create_request=create), lambda r: events.extend(r.events))
        after = put(endpoint, b"/registry/live/after")
        assert isinstance(after, pb.PutResponse), after
        assert after.header.revision > last
        is_seen = lambda: bool(events) and events[-1].kv.key.endswith(b"after")  # noqa: E731
        assert endpoint.wait(is_seen, time.monotonic() + PATIENCE_S)
        seen = {event.kv.mod_revision: event.kv.key for event in events}
        endpoint.close()
    due = {revision: key for revision, key in acknowledged.items() if revision >= since}
    assert due.items() <= seen.items()


@pytest.mark.parametrize("way", WAYS)
def test_a_move_that_was_killed_is_taken_back(way: str, source: Member, tmp_path: Path) -> None:
    data = tmp_path / "trine"
    with moving(source, data, "--at-once", killed_at=way) as process:
        _, told = process.communicate(timeout=PATIENCE_S)
    assert process.returncode == 9, told
    assert takes_writes(source) == (way in ("move.copied", "move.level"))
    with pytest.raises(NotReadyError, match="To take the move back, run trine move --abort"):
        trine(data).start()
    again = command("move", f"--from={source.url}", f"--data-dir={data}", "--fence=corrupt-alarm")
    assert "To take the move back, run trine move --abort" in again.err
    back = command("move", f"--data-dir={data}", "--abort")
    assert (back.code, back.out) == (
        0, f"The move to {data} is taken back; the source takes writes.\n"
    )  # fmt: skip
    assert takes_writes(source)
    assert source.get("/health") == b'{"health":"true","reason":""}'
    if way != WAYS[-1]:
        return
    moved(source, data)
    with running(trine(data)) as new:
        assert_same(source, new)


def three(binary: Path, directory: Path) -> list[Member]:
    """Three etcds of one cluster."""
    peers = [f"http://127.0.0.1:{port}" for port in free_ports(3)]
    cluster = ",".join(f"m{number}={url}" for number, url in enumerate(peers))
    usual = ("--heartbeat-interval=100", "--election-timeout=1000")
    return [
        etcd(binary, directory / f"m{number}", f"--name=m{number}", f"--listen-peer-urls={url}",
             f"--initial-advertise-peer-urls={url}", f"--initial-cluster={cluster}", *usual)
        for number, url in enumerate(peers)
    ]  # fmt: skip


def test_a_cluster_is_moved_although_one_of_its_members_stops(tmp_path: Path) -> None:
    data = tmp_path / "trine"
    members = three(ETCD.path(), tmp_path)
    with ExitStack() as ending:
        for member in members:
            ending.callback(member.kill)
            member.start(wait=False)
        for member in members:
            member.wait_ready()
        write(members[0], Random(8), 100)
        urls = ",".join(member.url for member in members)
        with (
            writing(members[1]) as acknowledged,
            moving(members[0], data, f"--from={urls}", "--no-serve") as process,
        ):
            assert process.stderr is not None
            assert any("press Enter" in line for line in process.stderr)
            members[0].kill()
            known = len(acknowledged)
            assert wait(lambda: len(acknowledged) > known + 50, PATIENCE_S)
            _, told = process.communicate("\n", timeout=PATIENCE_S)
            assert process.returncode == 0, told
        assert not takes_writes(members[2])
        with running(trine(data)) as new:
            assert_same(members[2], new)


def test_a_move_is_never_taken_back_after_the_switch(source: Member, tmp_path: Path) -> None:
    data = tmp_path / "trine"
    moved(source, data)
    back = command("move", f"--data-dir={data}", "--abort")
    assert back.code == 1
    assert "the switch has happened" in back.err
    assert not takes_writes(source)


def test_enter_switches_and_the_end_of_input_does_not(source: Member, tmp_path: Path) -> None:
    data = tmp_path / "trine"
    with moving(source, data, "--no-serve") as process:
        _, told = process.communicate("", timeout=PATIENCE_S)
    assert process.returncode == 1
    assert "standard input closed before you pressed Enter" in told
    assert takes_writes(source)
    with moving(source, data, "--no-serve") as process:
        assert process.stderr is not None
        assert any("press Enter" in line for line in process.stderr)
        assert takes_writes(source)
        _, told = process.communicate("\n", timeout=PATIENCE_S)
    assert process.returncode == 0, told
    assert not takes_writes(source)


@pytest.mark.parametrize(
    ("flags", "why"),
    [
        (("--quota-backend-bytes=999",), "new member is 999 B: give --quota-backend-bytes="),
        (("--listen-client-urls=unix://{0}/absent/socket",), "cannot write in {0}/absent"),
        (("--listen-client-urls=https://127.0.0.1:0", "--cert-file={0}/no", "--key-file={0}/no"),
         "cannot use certificate and key"),
    ],
    ids=["quota", "address", "certificate"],
)  # fmt: skip
def test_a_move_and_its_dry_run_refuse_the_same_before_the_fence(
    flags: tuple[str, ...], why: str, source: Member, tmp_path: Path
) -> None:
    (tmp_path / "no").write_text("no certificate")
    served = ("--listen-client-urls=http://127.0.0.1:0", "--advertise-client-urls=http://a:1")
    common = f"--from={source.url}", f"--data-dir={tmp_path}/new/d", "--fence=corrupt-alarm"
    behind = ("--", *served, *(each.format(tmp_path) for each in flags))
    dry = command("move", *common, "--dry-run", *behind)
    assert not (tmp_path / "new").exists()
    # Without --at-once: a move that went on would end at its prompt, not run a member here.
    real = command("move", *common, *behind)
    assert (dry.code, real.code) == (1, 1)
    assert why.format(tmp_path) in real.err.splitlines()[-1]
    assert dry.err.splitlines()[-1] == real.err.splitlines()[-1]
    assert "fenced" not in real.err
    assert takes_writes(source)


def test_a_move_that_is_stopped_takes_itself_back(source: Member, tmp_path: Path) -> None:
    data = tmp_path / "trine"
    with moving(source, data, "--no-serve") as process:
        assert process.stderr is not None
        assert any("press Enter" in line for line in process.stderr)
        process.terminate()
        _, told = process.communicate(timeout=PATIENCE_S)
    assert "taken back: the source takes writes as before" in told
    assert takes_writes(source)
    moved(source, data)


def test_the_new_member_serves_on_the_same_url_once_etcd_has_stopped(
    source: Member, tmp_path: Path
) -> None:
    flags = ("--", f"--listen-client-urls={source.url}", f"--advertise-client-urls={source.url}")
    since = compacted(source)
    with moving(source, tmp_path / "trine", "--at-once", *flags) as process:
        try:
            assert process.stderr is not None
            assert any("waiting until" in line for line in process.stderr)
            before = at_endpoint(source.endpoint, since)
            source.kill()
            new = Member("trine", (), tmp_path / "trine", source.url)
            assert wait(lambda: is_there(new), PATIENCE_S)
            assert not difference(before, at_endpoint(new.endpoint, since))
            assert takes_writes(new)
        finally:
            process.kill()


def is_there(member: Member) -> bool:
    try:
        return b"not_decided" not in member.get("/version")
    except OSError:
        return False


@from_each_release
def test_the_way_back_is_a_snapshot_that_etcd_goes_on_from(
    program: Program, source: Member, tmp_path: Path
) -> None:
    data, file, back = (tmp_path / name for name in ("trine", "back.db", "back"))
    moved(source, data)
    tool = etcdutl_of(program.path())
    with running(trine(data)) as new:
        with writing(new) as acknowledged:
            assert wait(lambda: len(acknowledged) > 100, PATIENCE_S)
            with moving(new, file, "--at-once") as process:
                _, told = process.communicate(timeout=PATIENCE_S)
            assert process.returncode == 0, told
        assert not takes_writes(new)
        assert not Path(f"{file}.moving").exists()
        restore = [tool, "snapshot", "restore", file, f"--data-dir={back}"]
        subprocess.run(restore, capture_output=True, check=True)
        with running(etcd(program.path(), back)) as last:
            assert_same(new, last)
            assert takes_writes(last)


@from_each_release
def test_a_snapshot_under_way_is_taken_back(source: Member, tmp_path: Path) -> None:
    file = tmp_path / "back.db"
    with moving(source, file, "--at-once", killed_at="move.written") as process:
        process.communicate(timeout=PATIENCE_S)
    assert not takes_writes(source)
    assert command("move", f"--to={file}", "--abort").code == 0
    assert takes_writes(source)
    assert not list(tmp_path.glob("back.db*"))


def test_a_dry_run_tells_the_steps_and_changes_nothing(source: Member, tmp_path: Path) -> None:
    data = tmp_path / "trine"
    told = command("move", f"--from={source.url}", f"--data-dir={data}", "--dry-run", "--no-serve")
    assert told.code == 0, told.err
    assert f"warning: the new member does not serve {source.url}, but" in told.err
    assert "the dry run found no fault: the data takes up to" in told.err
    lines = told.out.splitlines()
    assert [line.split()[1] for line in lines[1:-1]] == [
        "copy", "follow", "wait", "fence", "drain", "switch", "serve",
    ]  # fmt: skip
    assert not data.exists()
    assert takes_writes(source)
    data.mkdir()
    (data / "file").touch()
    told = command("move", f"--from={source.url}", f"--data-dir={data}", "--dry-run")
    assert (told.code, [each.name for each in data.iterdir()]) == (1, ["file"])
    assert "is not empty (file)" in told.err
    assert command("move", f"--from={source.url}", f"--to={tmp_path}/a.db", "--dry-run").code == 0
    assert not list(tmp_path.glob("a.db*"))


def test_a_move_names_v2_keys_and_a_failure_to_keep_etcd_out(tmp_path: Path, monkeypatch) -> None:
    with running(etcd(OLD_ETCD.path(), tmp_path / "etcd", "--enable-v2")) as old:
        flags = ("move", f"--from={old.url}", f"--data-dir={tmp_path}/d", "--no-serve")
        assert "v2" not in command(*flags, "--dry-run").err.replace(str(tmp_path), "")
        request = urllib.request.Request(f"{old.url}/v2/keys/a", b"value=x", method="PUT")
        urllib.request.urlopen(request).close()
        without_room_for("member", monkeypatch)
        told = command(*flags, "--at-once", "--fence=corrupt-alarm")
    assert told.code == 0, told.err
    assert told.err.count("warning: clients have used etcd's v2 API") == 1
    assert f"cannot create {tmp_path}/d/member: No space left on device" in told.err
