"""`trine snapshot` reads, checks and restores the files of `etcdctl snapshot save`."""

import json
import subprocess
import sys
from pathlib import Path

import pytest

from tests.etcdctl.conftest import Tools, newest_only
from tests.etcdctl.run import Ctl
from tests.support.members import CHECKOUT, running, trine

pytestmark = newest_only

COMMAND = [sys.executable, "-m", "server.main", "snapshot"]


@pytest.fixture(scope="module")
def saved(tools: Tools, tmp_path_factory: pytest.TempPathFactory) -> tuple[Path, str]:
    """A snapshot after a few puts, a deletion and a compaction; and the keys at that time."""
    directory = tmp_path_factory.mktemp("saved")
    with running(trine(directory / "data")) as member:
        ctl = Ctl(tools.etcdctl, member.endpoint, directory, tools.version, is_trine=True)
        lease = ctl.run("lease", "grant", "600").split()[1]
        for number in range(5):
            ctl.run("put", f"key/{number}", str(number), f"--lease={lease}")
        ctl.run("del", "key/0")
        ctl.run("compaction", "4")
        ctl.run("snapshot", "save", "saved.db")
        keys = ctl.run("get", "key/", "--prefix", "-w", "json")
    assert [step.code for step in ctl.steps] == [0] * len(ctl.steps)
    return directory / "saved.db", keys


def told(*args: str) -> "subprocess.CompletedProcess[str]":
    """Run `trine snapshot` to its end; return its output."""
    return subprocess.run(
        [*COMMAND, *args], capture_output=True, text=True, cwd=CHECKOUT, check=False, timeout=60
    )


def test_a_saved_snapshot_is_what_the_store_was(
    tools: Tools, saved: tuple[Path, str], tmp_path: Path
) -> None:
    path, before = saved
    revision = json.loads(before)["header"]["revision"]
    status = json.loads(told("status", str(path), "-w", "json").stdout)
    assert status["revision"] == revision
    restored = tmp_path / "restored"
    done = told("restore", str(path), f"--data-dir={restored}")
    assert done.returncode == 0, done.stderr
    with running(trine(restored)) as member:
        ctl = Ctl(tools.etcdctl, member.endpoint, tmp_path, tools.version, is_trine=True)
        after = ctl.run("get", "key/", "--prefix", "-w", "json")
        assert json.loads(after)["kvs"] == json.loads(before)["kvs"]
        assert len(ctl.run("lease", "list").split()) == len(["found", "1", "leases", "id"])


def test_a_snapshot_with_a_flipped_bit_is_refused(saved: tuple[Path, str], tmp_path: Path) -> None:
    path, body = tmp_path / "flipped.db", bytearray(saved[0].read_bytes())
    body[len(body) // 2] ^= 1
    path.write_bytes(body)
    restored = tmp_path / "restored"
    done = told("restore", str(path), f"--data-dir={restored}")
    assert (done.returncode, list(restored.iterdir())) == (1, [])
    assert "is damaged: it states SHA-256" in done.stderr
