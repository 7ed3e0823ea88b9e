"""A data directory under kubeadm's copy and rollback, and under an etcd that kubeadm starts."""

import os
import shutil
import stat
import subprocess
import tempfile
import time
from collections.abc import Generator
from pathlib import Path
from random import Random

import pytest

from tests.moving.etcds import etcd
from tests.moving.test_in import binary as binary, write
from tests.released.observing import hash_of
from tests.support.command import trine as command
from tests.support.members import NotReadyError, running, trine

pytestmark = pytest.mark.peer


@pytest.fixture
def socket() -> Generator[Path]:
    """A short path for a socket, in a folder that does not exist yet."""
    with tempfile.TemporaryDirectory() as folder:
        yield Path(folder, "run", "control.sock")


def copy_like_kubeadm(source: Path, target: Path) -> None:
    """Copy in the order of the names, following links, and give up at the first error."""
    target.mkdir(exist_ok=True)
    for each in sorted(source.iterdir()):
        if stat.S_ISDIR(each.lstat().st_mode):
            copy_like_kubeadm(each, target / each.name)
        elif each.name != "reserve":
            (target / each.name).write_bytes(each.read_bytes())


def roll_back_like_kubeadm(copy: Path, data: Path) -> None:
    assert (copy / "member").exists()
    subprocess.run(["rm", "-r", data / "member"], check=True)
    copy_like_kubeadm(copy, data)


def wait_for_spare_segment(data: Path) -> None:
    """A new member renames its second segment once that is filled, which would fail a copy."""
    until = time.monotonic() + 60
    while len(list(data.glob("journal/*.seg"))) < 2 or any(data.glob("journal/*.new")):
        assert time.monotonic() < until
        time.sleep(0.05)


def asks(data: Path) -> int:
    return command("shell", "--data-dir", str(data), ".leader").code


@pytest.mark.parametrize("is_taken_over", [False, True])
def test_kubeadm_gets_its_copy_and_its_rollback_overwrites_nothing(
    is_taken_over: bool, binary: Path, socket: Path, tmp_path: Path
) -> None:
    data, copy = tmp_path / "data", tmp_path / "copy"
    old = etcd(binary, data)
    if is_taken_over:
        with running(old):
            write(old, Random(1), 5)
    member = trine(data, "--under-kubeadm", f"--control-socket={socket}")
    with running(member):
        write(member, Random(2), 5)
        wait_for_spare_segment(data)
        copy_like_kubeadm(data, copy)
        write(member, Random(3), 5)
        hashed = hash_of(member.endpoint)
    with pytest.raises(NotReadyError, match="not a directory"):
        old.start()
    with pytest.raises(OSError, match="00-no-rollback"):
        roll_back_like_kubeadm(copy, data)
    with running(member):
        assert hash_of(member.endpoint) == hashed
    assert (data / "member").is_file()
    assert command("encryption", "status", str(data)).code == 0
    assert command("recover", str(data), "--yes").code == 0


def test_a_directory_that_was_copied_by_hand_gets_its_guard_again(
    socket: Path, tmp_path: Path
) -> None:
    data = tmp_path / "data"
    data.mkdir()
    with running(trine(data)):
        pass
    (data / "00-no-rollback").write_text("Linux\n")
    with running(trine(data, "--under-kubeadm", f"--control-socket={socket}")):
        assert (data / "00-no-rollback").is_symlink()


def test_the_commands_find_the_socket_wherever_it_moves(socket: Path, tmp_path: Path) -> None:
    data = socket.parent.parent / "data"
    with running(trine(data)):
        assert asks(data) == 0
        os.link(data / "control.sock", data / "left")
    # As a killed member leaves it.
    shutil.move(data / "left", data / "control.sock")
    with running(trine(data, f"--control-socket={socket}")):
        assert asks(data) == 0
        assert stat.S_IMODE(socket.stat().st_mode) == 0o600
        assert not (data / "control.sock").exists()
        second = trine(tmp_path / "second", f"--control-socket={socket}")
        with running(second):
            assert second.log_lines("no control socket; give trine shell the option -s")
            assert not (tmp_path / "second/control-path").exists()
    with running(trine(data)):
        assert asks(data) == 0


@pytest.mark.parametrize(
    ("path", "why"), [("/" + "a" * 107, "has at most 107 bytes"), ("/a\nb", "printable text")]
)
def test_a_path_that_no_socket_can_have_is_refused(path: str, why: str, tmp_path: Path) -> None:
    told = command("serve", f"--data-dir={tmp_path}", f"--control-socket={path}")
    assert (told.code, why in told.err) == (2, True)
