"""A busy encrypted store is checkpointed by a process, and never depends on it."""

import os
import resource
import select
import signal
import subprocess
import sys
from collections.abc import Callable, Iterator
from contextlib import closing
from pathlib import Path

import pytest

from net.disk import RealDisk
from net.store.check import check
from net.store.checkpoint_process import BUSY_FRAMES, BUSY_S, RETRY_S, CheckpointProcess, Stage
from net.store.children import python_environment
from net.store.connection import PAGE_SIZE, Database
from net.store.encrypted_disk import EncryptedDisk
from net.store.store import Store
from tests.support.encryption import OLD, SECRET, exposed, keyring
from tests.support.stores import IDENTITY, History

pytestmark = pytest.mark.full
LARGE = BUSY_FRAMES * PAGE_SIZE
MEMBER = """
import sys
from pathlib import Path
from tests.net.store.test_checkpoint_process import LARGE, Owner
owner = Owner(Path(sys.argv[1]))
owner.make_ready()
while True:
    owner.write(LARGE)
    print(owner.process.pid, owner.store.checkpoint(), flush=True)
"""


class Owner:
    """An encrypted store whose process has a clock that stands still."""

    def __init__(self, directory: Path) -> None:
        self.disk = disk = EncryptedDisk(RealDisk(), keyring(OLD))
        self.store = Store.create(disk, str(directory), identity=IDENTITY, vfs=disk.vfs.name)
        assert self.store.checkpoint_process is not None
        self.now_s = 0.0
        self.process = CheckpointProcess(self.store.path, disk.keyring, lambda: self.now_s)
        self.store.checkpoint_process = self.process
        self.history = History()

    def write(self, size_bytes: int = 100) -> None:
        value = SECRET.ljust(size_bytes)
        self.store.write(self.history.batch(self.history.put(b"key", value=value)))

    def move(self, size_bytes: int = 100) -> Stage:
        """Write and checkpoint, which must move everything."""
        self.write(size_bytes)
        assert (self.store.checkpoint(), self.store.unmoved_bytes()) == (self.history.index, 0)
        return self.process.stage

    def await_start(self) -> None:
        assert self.move(LARGE) is Stage.STARTING
        assert select.select([self.process._child.process.stdout], [], [], 100)[0]

    def make_ready(self) -> None:
        self.await_start()
        assert self.move() is Stage.READY


@pytest.fixture
def owner(tmp_path: Path) -> Iterator[Owner]:
    made = Owner(tmp_path)
    with closing(made.store):
        yield made


def ending(pid: int) -> Callable[[], bool]:
    """Return a function that waits until a process has ended."""
    descriptor = os.pidfd_open(pid)

    def wait() -> bool:
        with open(descriptor, "rb") as ended:
            return bool(select.select([ended], [], [], 100)[0])

    return wait


def test_few_or_slow_writes_start_no_process(owner: Owner) -> None:
    assert owner.move() is Stage.ABSENT
    owner.now_s += BUSY_S
    assert owner.move(LARGE) is Stage.ABSENT


def test_the_process_checkpoints_and_ends_with_the_store(
    owner: Owner, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    owner.make_ready()
    with monkeypatch.context() as patched:
        patched.delattr(Database, "checkpoint")
        assert [owner.move(LARGE), owner.move()] == [Stage.READY] * 2
    assert owner.store.wal_used_bytes() < LARGE, "the WAL has restarted"
    assert exposed(tmp_path.iterdir()) == set()
    has_ended = ending(owner.process.pid)
    owner.store.close()
    assert has_ended()
    assert os.listdir(tmp_path) == ["state-1.db"]
    assert check(str(tmp_path), disk=owner.disk) == []


def test_the_process_passes_no_reader_of_the_member(owner: Owner) -> None:
    owner.make_ready()
    with owner.store.querying() as reader, reader.reading():
        owner.write(LARGE)
        owner.store.checkpoint()
        assert owner.store.unmoved_bytes() >= LARGE
        assert reader.number("SELECT count(*) FROM change") == 2
    assert owner.move() is Stage.READY


def test_no_process_follows_a_lost_one_before_the_member_has_synced_the_file(owner: Owner) -> None:
    """A failed sync that the lost one could not report shows only on the member's descriptor."""
    owner.make_ready()
    os.kill(owner.process.pid, signal.SIGKILL)
    with owner.store.querying() as reader, reader.reading():
        for passed_s in (0, RETRY_S, 0):
            owner.now_s += passed_s
            owner.write(LARGE)
            owner.store.checkpoint()
            assert owner.process.pid is None
    assert owner.move(LARGE) is Stage.STARTING


def test_a_checkpoint_that_was_cut_short_is_repeated_and_a_later_one_starts_a_process(
    owner: Owner, tmp_path: Path
) -> None:
    owner.make_ready()
    owner.write(LARGE)
    # The limit stops it within a page.
    limit_bytes = os.path.getsize(owner.store.path) + LARGE // 2
    resource.prlimit(owner.process.pid, resource.RLIMIT_FSIZE, (limit_bytes, limit_bytes))
    with pytest.raises(OSError, match="SQLite"):
        owner.store.checkpoint()
    assert os.path.getsize(owner.store.path) == limit_bytes
    os.kill(owner.process.pid, signal.SIGKILL)
    assert [owner.move(), owner.move(LARGE)] == [Stage.ABSENT] * 2
    owner.now_s += RETRY_S
    assert [owner.move(), owner.move(LARGE)] == [Stage.ABSENT, Stage.STARTING]
    owner.store.close()
    assert check(str(tmp_path), disk=owner.disk) == []


def test_a_stopped_process_is_ended_and_holds_up_no_checkpoint(owner: Owner) -> None:
    owner.make_ready()
    pid = owner.process.pid
    has_ended = ending(pid)
    os.kill(pid, signal.SIGSTOP)
    os.waitid(os.P_PID, pid, os.WSTOPPED | os.WNOWAIT)
    assert owner.move(LARGE) is Stage.ABSENT
    assert has_ended()


def test_a_process_that_prints_something_else_is_not_used(
    owner: Owner, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "sitecustomize.py").write_text("print(flush=True)")
    monkeypatch.setenv("PYTHONPATH", str(tmp_path))
    owner.await_start()
    assert owner.move() is Stage.ABSENT


def test_damage_that_the_process_finds_condemns_the_store(owner: Owner) -> None:
    owner.make_ready()
    owner.write(LARGE)
    with open(owner.store.path + "-ewal", "r+b") as wal:
        wal.seek(LARGE // 2)
        wal.write(bytes(100))
    assert (owner.store.checkpoint(), owner.process.stage) == (0, Stage.READY)
    assert "a frame of its WAL fails authentication" in owner.store.damage


def test_a_process_that_may_have_other_files_than_the_member_is_not_used(owner: Owner) -> None:
    owner.await_start()
    os.unlink(owner.store.path + "-shm")
    assert owner.move() is Stage.ABSENT
    owner.now_s += RETRY_S
    assert [owner.move(), owner.move(LARGE)] == [Stage.ABSENT] * 2


def test_the_process_ends_with_a_killed_member_whose_store_is_whole(tmp_path: Path) -> None:
    command = (sys.executable, "-c", MEMBER, tmp_path)
    with subprocess.Popen(command, stdout=subprocess.PIPE, env=python_environment()) as member:
        try:
            pid, durable = map(int, member.stdout.readline().split())
            has_ended = ending(pid)
        finally:
            member.kill()
    assert has_ended()
    disk = EncryptedDisk(RealDisk(), keyring(OLD))
    with closing(Store.open(disk, str(tmp_path), generation=1, vfs=disk.vfs.name)) as store:
        assert store.applied[0] >= durable
    assert check(str(tmp_path), disk=disk) == []
