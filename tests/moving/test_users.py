"""Users, roles and passwords move in both directions, also those that only etcd's log has."""

import shutil
import subprocess
from pathlib import Path

import pytest

from tests.moving.etcds import etcd, release
from tests.moving.test_in import SELDOM
from tests.support.clusters import PATIENT
from tests.support.command import trine
from tests.support.members import Member, running, trine as trine_member
from tests.support.programs import ETCDCTL, Program, etcds, etcdutl_of

CHEAP = "--bcrypt-cost=4"
ROOT, ANN = "--user=root:secret", "--user=ann:open"
USERS = (
    ("user", "add", "root:secret"),
    ("user", "add", "ann:open"),
    ("user", "add", "gone:x"),
    ("role", "add", "reader"),
    ("role", "grant-permission", "reader", "readwrite", "a", "b"),
    ("user", "grant-role", "ann", "reader"),
    ("user", "grant-role", "root", "root"),
    ("auth", "enable"),
    (ROOT, "user", "delete", "gone"),
    (ANN, "put", "a1", "allowed"),
    (ROOT, "put", "z", "root"),
)


def ctl(member: Member, *words: str) -> tuple[int, str]:
    """Run etcdctl; return its exit code and output."""
    command = [ETCDCTL.path(), f"--endpoints={member.endpoint}", *PATIENT, *words]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    return done.returncode, done.stdout + done.stderr


def require_the_same(member: Member) -> None:
    """Check that users have the same rights as before."""
    assert ctl(member, ANN, "get", "a1") == (0, "a1\nallowed\n")
    assert "permission denied" in ctl(member, ANN, "get", "z")[1]
    assert "user name is empty" in ctl(member, "get", "a1")[1]
    assert "invalid user ID or password" in ctl(member, "--user=ann:wrong", "get", "a1")[1]
    assert ctl(member, ROOT, "user", "list") == (0, "ann\nroot\n")


@pytest.mark.peer
@pytest.mark.parametrize("program", etcds(), ids=release)
def test_users_move_in_and_out_again(program: Program, tmp_path: Path) -> None:
    binary = program.path()
    data, restored, saved = tmp_path / "etcd", tmp_path / "trine", tmp_path / "saved.db"
    with running(etcd(binary, data, *SELDOM, CHEAP)) as member:
        for words in USERS:
            assert ctl(member, *words)[0] == 0, words
        require_the_same(member)
    told = trine("snapshot", "restore", str(data), f"--data-dir={restored}")
    assert told.code == 0, told.err
    with running(trine_member(restored)) as member:
        require_the_same(member)
        assert ctl(member, ROOT, "snapshot", "save", str(saved))[0] == 0
    shutil.rmtree(data)
    tool = etcdutl_of(binary)
    subprocess.run([tool, "snapshot", "restore", saved, f"--data-dir={data}"], check=True,
                   capture_output=True)  # fmt: skip
    with running(etcd(binary, data)) as member:
        require_the_same(member)
