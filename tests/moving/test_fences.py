"""A move stops its source by a unit or a manifest, and begins again when it is overtaken.

The source is etcd 3.7. Its log alone has the last writes when it is killed.
"""

from collections.abc import Callable, Iterator
from contextlib import closing
from pathlib import Path
from random import Random

import pytest

from jepsen.nemesis.admin_requests import wait_until
from net import faultpoint
from net.pb import rpc_pb2 as pb
from net.store.batch import Identity
from server.move.live_move import LiveMove
from server.move.moving_in import Target
from server.move.running_etcd import MoveError
from server.move.source_service import Manifest
from server.move.sources.etcd import RunningEtcd
from tests.differential.endpoint import Endpoint
from tests.moving.etcds import etcd
from tests.moving.kines import access_to, answers, creating, flows, listed
from tests.moving.services import supervised, units
from tests.moving.test_in import SELDOM, write
from tests.moving.test_live import PATIENCE_S, assert_same, moved, moving, put, takes_writes
from tests.support.command import trine as command
from tests.support.members import Member, running, trine
from tests.support.programs import ETCD


@pytest.fixture
def source(etcd_binary: Path, tmp_path: Path) -> Iterator[Member]:
    with running(etcd(etcd_binary, tmp_path / "etcd", *SELDOM)) as member:
        write(member, Random(8), 60)
        yield member


@pytest.fixture(autouse=True)
def unit(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """The file of the unit etcd, which also serves as a manifest."""
    return units(tmp_path, monkeypatch) / "etcd"


def fenced(kind: str, unit: Path, source: Member) -> tuple[str, str]:
    name = unit.name if kind == "unit" else unit
    return f"--fence={kind}:{name}", f"--source-data={source.directory}"


@pytest.mark.full
@pytest.mark.parametrize("kind", ["unit", "manifest"])
def test_the_last_writes_come_from_the_files_of_the_stopped_source(
    kind: str, source: Member, unit: Path, tmp_path: Path
) -> None:
    with supervised(source, unit, is_killed=True), creating(access_to(source.url)) as acknowledged:
        assert flows(acknowledged)
        moved(source, tmp_path / "trine", *fenced(kind, unit, source))
    assert not source.is_running()
    assert not (Path(f"{unit}.enabled") if kind == "unit" else unit).exists()
    with running(trine(tmp_path / "trine")) as new:
        assert acknowledged.items() <= listed(access_to(new.url)).items()
        source.start()
        assert_same(source, new)


@pytest.mark.full
@pytest.mark.parametrize(("kind", "is_enabled"), [("unit", 1), ("unit", 0), ("manifest", 1)])
def test_abort_leaves_the_service_as_it_was(
    kind: str, is_enabled: int, source: Member, unit: Path, tmp_path: Path
) -> None:
    data, flags = tmp_path / "trine", fenced(kind, unit, source)
    with supervised(source, unit):
        if not is_enabled:
            Path(f"{unit}.enabled").unlink()
        before = sorted(unit.parent.iterdir())
        with moving(source, data, "--at-once", *flags, killed_at="move.written") as process:
            _, told = process.communicate(timeout=PATIENCE_S)
        assert process.returncode == 9, told
        assert not unit.exists()
        (data / "snapshot-moved.tmp.part").touch()
        back = command("move", f"--data-dir={data}", "--abort")
        assert back.code == 0, back.err
        assert takes_writes(source)
        assert sorted(unit.parent.iterdir()) == before
    assert [each.name for each in data.iterdir()] == ["LOCK"]


@pytest.mark.full
def test_a_unit_that_does_not_run_the_source_is_started_again(
    source: Member, unit: Path, tmp_path: Path
) -> None:
    unit.touch()
    with moving(source, tmp_path / "trine", "--at-once", *fenced("unit", unit, source)) as process:
        _, told = process.communicate(timeout=PATIENCE_S)
    assert process.returncode == 1
    assert "does --fence name what runs the source?" in told
    assert unit.exists()
    assert takes_writes(source)


def test_a_fence_that_cannot_hold_is_refused_before_anything_begins(
    source: Member, unit: Path, tmp_path: Path
) -> None:
    data, files = tmp_path / "trine", f"--source-data={source.directory}"
    (tmp_path / "old" / "member" / "wal").mkdir(parents=True)
    unit.touch()
    refusals = {
        ("--fence=stop",): "'stop' is not a fence",
        ("--fence=unit:etcd",): "name them with --source-data",
        ("--fence=corrupt-alarm", files): "--source-data needs --fence=unit:NAME",
        ("--fence=unit:other", files): "the unit other is not active",
        ("--fence=unit:e*", files): "is a pattern",
        (f"--fence=manifest:{tmp_path}", files): "is not a file",
        ("--fence=unit:etcd", f"--source-data={tmp_path}"): "is not etcd's data directory",
        ("--fence=unit:etcd", f"--source-data={tmp_path}/old"): "no etcd runs on",
    }
    for flags, sentence in refusals.items():
        told = command("move", f"--from={source.url}", f"--data-dir={data}", *flags)
        assert told.code != 0
        assert sentence in told.err
    assert unit.exists()
    assert not data.exists()


def test_the_directory_of_another_etcd_is_refused_before_the_fence(
    source: Member, etcd_binary: Path, unit: Path, tmp_path: Path
) -> None:
    unit.touch()
    with running(etcd(etcd_binary, tmp_path / "other")) as other:
        flags = f"--from={source.url}", f"--data-dir={tmp_path}/d", *fenced("unit", unit, other)
        assert "must name the same server" in command("move", *flags, "--dry-run").err


@pytest.mark.full
def test_a_member_that_is_added_meanwhile_is_found_before_the_fence(
    source: Member, unit: Path, tmp_path: Path
) -> None:
    def disturb() -> None:
        with closing(Endpoint(source.endpoint)) as endpoint:
            learner = pb.MemberAddRequest(peerURLs=["http://127.0.0.9:1"], isLearner=True)
            endpoint.call("MemberAdd", learner)

    unit.touch()
    with pytest.raises(MoveError, match="the source has 2 members"):
        move_with("move.level", disturb, source, tmp_path / "trine", unit)
    assert takes_writes(source)


def overtake(address: str) -> None:
    """Write, and compact all of it."""
    endpoint = Endpoint(address)
    puts = [put(endpoint, b"overtaking") for _ in range(3)]
    endpoint.call("Compact", pb.CompactionRequest(revision=puts[-1].header.revision))
    endpoint.close()


def move_with(
    step: str, disturb: Callable[[], None], source: Member, data: Path, file: Path | None
) -> None:
    """Move in this process, disturbed the first time that it has done a step."""
    access, target, due = access_to(source.url), Target(str(data)), [disturb]
    followed = RunningEtcd(access, str(source.directory) if file else "")
    followed.check()
    move, lock = target.begin(access.endpoints, file and Manifest(str(file)))
    faultpoint.install(lambda name: due.pop()() if name == step and due else None)
    try:
        LiveMove(access, followed, target, is_at_once=True).run(move, Identity(1, 1), b"")
    finally:
        faultpoint.install(None)
        lock.release()


def overtake_unseen(source: Member) -> None:
    """Run the stopped source for a moment on an address that the move does not know."""
    with running(etcd(ETCD.path(), source.directory)) as hidden:
        overtake(hidden.endpoint)


@pytest.mark.full
def test_a_move_begins_again_when_the_source_has_compacted_past_it(
    source: Member, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    def disturb() -> None:
        source.kill()
        overtake_unseen(source)
        source.start()

    move_with("move.level", disturb, source, tmp_path / "trine", None)
    assert "were read: beginning again" in capsys.readouterr().err
    with running(trine(tmp_path / "trine")) as new:
        assert_same(source, new)


@pytest.mark.full
def test_files_that_were_compacted_past_the_move_are_copied_whole(
    source: Member, unit: Path, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    with supervised(source, unit):
        move_with("move.fenced", lambda: overtake_unseen(source), source, tmp_path / "trine", unit)
    assert "beginning again" in capsys.readouterr().err
    with running(trine(tmp_path / "trine")) as new:
        source.start()
        assert_same(source, new)


def test_a_source_that_is_started_behind_the_fence_prevents_the_switch(
    source: Member, unit: Path, tmp_path: Path
) -> None:
    def disturb() -> None:
        unit.touch()
        assert wait_until(lambda: answers(access_to(source.url)), PATIENCE_S)

    with supervised(source, unit), pytest.raises(MoveError, match="started behind the fence"):
        move_with("move.drained", disturb, source, tmp_path / "trine", unit)
    assert not (tmp_path / "trine" / "format").exists()
