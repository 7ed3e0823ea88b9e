"""`trine move` takes the place of a running kine or k8s-dqlite, and loses no acknowledged write.

.ci/peers kine && TRINE_K8S_DQLITE=PATH pytest tests/moving/test_live_kine.py --slow
"""

from collections.abc import Iterator
from contextlib import ExitStack, closing
from pathlib import Path
from random import Random

import pytest

from jepsen.nemesis.admin_requests import wait_until
from net.backup.dqlite_directory import Replica
from tests.differential.endpoint import Endpoint
from tests.moving.kines import access_to, creating, flows, k8s_dqlite, kine, listed
from tests.moving.services import supervised, units
from tests.moving.test_kine import Writer
from tests.moving.test_live import PATIENCE_S, moving
from tests.support.command import trine as command
from tests.support.members import Member, running, trine

pytestmark = pytest.mark.slow


@pytest.fixture(params=[kine, k8s_dqlite])
def source(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[Member]:
    with running(request.param(tmp_path / "source")) as member:
        yield member


@pytest.fixture(autouse=True)
def unit(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    return units(tmp_path, monkeypatch) / "source"


def flags_for(source: Member) -> tuple[str, ...]:
    return "--fence=unit:source", f"--source-data={source.directory}", "--no-serve"


@pytest.mark.parametrize("is_killed", [False, True])
def test_all_revisions_move_under_writes(
    source: Member, unit: Path, is_killed: bool, tmp_path: Path
) -> None:
    data, old = tmp_path / "trine", access_to(source.url)
    with (
        supervised(source, unit, is_killed=is_killed),
        creating(old) as acknowledged,
        moving(source, data, *flags_for(source)) as process,
        closing(Endpoint(source.endpoint)) as endpoint,
    ):
        assert any("press Enter" in line for line in process.stderr)
        writer = Writer(endpoint, Random(1))
        # dqlite closes segments and takes a snapshot meanwhile.
        for _ in range(600):
            writer.change()
        _, told = process.communicate("\n", timeout=PATIENCE_S)
        assert process.returncode == 0, told
    assert command("check", str(data)).code == 0
    with running(trine(data)) as member:
        new = access_to(member.url)
        assert acknowledged.items() <= listed(new).items()
        source.start()
        last = max(mod for _, _, mod, _ in listed(new).values())
        for revision in (0, *range(last - 90, last, 10)):
            assert listed(new, revision) == listed(old, revision)


def test_a_killed_move_is_taken_back(source: Member, unit: Path, tmp_path: Path) -> None:
    data, old = tmp_path / "trine", access_to(source.url)
    with supervised(source, unit), creating(old) as acknowledged:
        flags = ("--at-once", *flags_for(source))
        with moving(source, data, *flags, killed_at="move.drained") as process:
            _, told = process.communicate(timeout=PATIENCE_S)
        assert process.returncode == 9, told
        assert command("move", f"--data-dir={data}", "--abort").code == 0
        assert flows(acknowledged)
    assert acknowledged.items() <= listed(old).items()


def test_the_alarm_is_refused_with_what_to_do(source: Member, tmp_path: Path) -> None:
    told = command("move", f"--from={source.url}", f"--data-dir={tmp_path}/t", "--dry-run")
    assert "the source is not etcd. For kine give its SQLite file" in told.err


def test_the_file_of_another_kine_is_refused(tmp_path: Path) -> None:
    with running(kine(tmp_path / "a")) as one, running(kine(tmp_path / "b")) as other:
        for member in (one, other):
            with creating(access_to(member.url), member.directory.name.encode()) as acknowledged:
                assert flows(acknowledged)
        flags = f"--from={one.url}", f"--source-data={other.directory}", "--dry-run"
        told = command("move", f"--data-dir={tmp_path}/trine", *flags)
    assert "must name the same server" in told.err


def test_a_node_of_three_is_stopped_only_when_the_others_are_no_quorum(
    unit: Path, tmp_path: Path
) -> None:
    data = tmp_path / "trine"
    with ExitStack() as stack:
        first = stack.enter_context(running(k8s_dqlite(tmp_path / "a")))
        own, third = (
            stack.enter_context(running(k8s_dqlite(tmp_path / name, joins=first))) for name in "bc"
        )
        stack.enter_context(supervised(own, unit))
        acknowledged = stack.enter_context(creating(access_to(first.url)))
        stack.callback(first.kill)
        assert flows(acknowledged)
        assert wait_until(lambda: voters(first, tmp_path / "copy") == 3, 2 * PATIENCE_S)
        process = stack.enter_context(moving(own, data, "--at-once", *flags_for(own)))
        stack.callback(process.kill)
        assert any("disable k8s-dqlite on 1 of" in line for line in process.stderr)
        assert flows(acknowledged)
        assert own.is_running()
        third.stop()
        _, told = process.communicate(timeout=2 * PATIENCE_S)
        assert process.returncode == 0, told
    with running(trine(data)) as new:
        assert acknowledged.items() <= listed(access_to(new.url)).items()
    assert "others may have newer data" in command("snapshot", "status", str(own.directory)).err


def voters(node: Member, copy: Path) -> int:
    nodes = Replica(str(node.directory), "k8s", str(copy), is_running=True).nodes
    return sum(each.is_voter for each in nodes)
