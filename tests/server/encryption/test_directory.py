"""A data directory is encrypted and decrypted, with a power loss at every disk operation."""

from collections.abc import Callable, Generator
from contextlib import contextmanager
from pathlib import Path
from random import Random
from zipfile import ZipFile

import apsw
import pytest

from core.events.inputs import CommandReceived
from core.model.operations import Put
from net.encryption.keys import Key, KeyMissing
from net.observe.metrics import Metrics
from net.observe.telemetry import SILENT
from net.store.batch import Identity
from net.store.encrypted_disk import EncryptedDisk
from server.directory.encryption import decrypt
from server.directory.opening import Directory, Opened, open_member, state_faults
from sim.environment.disk import PowerLost, SimDisk
from sim.environment.vfs import SimVfs
from tests.server.directory.test_opening import CONFIG, turn
from tests.support.encryption import OLD, OTHER, SECRET, keyring

NAMES = [SECRET + b"%d" % number for number in range(6)]


@contextmanager
def directory(disk: SimDisk, *keys: Key) -> Generator[Directory]:
    vfs = SimVfs("directory", disk, Random(1))
    where = Directory(disk, "/m", "/m/journal", vfs.vfs_name, segment_bytes=4096, reserve_bytes=0)
    try:
        yield where.with_keys(keyring(*keys) if keys else None)
    finally:
        vfs.unregister()


def start(where: Directory) -> Opened:
    return open_member(where, CONFIG, Metrics(), SILENT, identity=Identity(5, 6))


def crashed(*keys: Key) -> dict[str, bytes]:
    """Return the files of a member with data in its store, its WAL and its journal."""
    disk = SimDisk(Random(1))
    with directory(disk, *keys) as where:
        member = start(where)
        turn(member)
        for number, name in enumerate(NAMES):
            turn(member, CommandReceived("client", Put(name, SECRET * 100), 10))
            if number < 4:
                member.driver.flush_now(0)
            if number < 2:
                member.driver.store.checkpoint()
        files = {path: disk.image(path) for path in disk.paths()}
        member.close()
    return files


def names(disk: SimDisk, *keys: Key) -> list[bytes]:
    with directory(disk, *keys) as where:
        member = start(where)
        member.close()
    return list(member.driver.node.state.index.live)


def to_encrypted(disk: SimDisk) -> None:
    names(disk, OLD)


def to_plain(disk: SimDisk) -> None:
    with directory(disk, OLD) as where:
        assert isinstance(where.disk, EncryptedDisk)
        decrypt(
            where.disk, where.data, where.journal, state_faults, lambda *_: None, segment_bytes=4096
        )


def interrupted(files: dict[str, bytes], work: Callable[[SimDisk], None]) -> Generator[SimDisk]:
    """Yield the disk after a power loss at each operation of the work."""
    for operation in range(1, 500):
        disk = SimDisk(Random(operation), directories="strict").holding(files)
        disk.faults.power_loss_at = operation
        try:
            work(disk)
        except (PowerLost, OSError, apsw.Error):
            assert disk.is_dead
        if not disk.is_dead:
            assert operation > 50
            return
        yield disk.restart("subset" if operation % 3 else "all")
    pytest.fail("the work does not end")


@pytest.mark.full
def test_an_interrupted_takeover_is_finished_and_leaves_no_plain_text() -> None:
    for disk in interrupted(crashed(), to_encrypted):
        assert names(disk, OLD) == NAMES
        after = disk.restart("none")
        assert [path for path in after.paths() if SECRET in after.image(path)] == []


@pytest.mark.full
def test_an_interrupted_way_back_is_finished() -> None:
    for disk in interrupted(crashed(OLD), to_plain):
        to_plain(disk)
        assert names(disk.restart("none")) == NAMES


@pytest.mark.full
def test_an_interrupted_first_start_is_finished() -> None:
    for disk in interrupted({}, to_encrypted):
        assert names(disk, OLD) == []


def test_a_wrong_key_changes_nothing() -> None:
    disk = SimDisk(Random(1)).holding(crashed(OLD))
    before = disk.digest()
    with pytest.raises(KeyMissing, match=f"key {OLD.id}, but the given keys are {OTHER.id}"):
        names(disk, OTHER)
    assert disk.digest() == before


def test_a_directory_without_room_for_a_copy_stays_plain() -> None:
    disk = SimDisk(Random(1)).holding(crashed())
    disk.faults.capacity_bytes = disk.used_bytes + 50_000
    with pytest.raises(OSError, match="no space left to encrypt"):
        names(disk, OLD)
    assert names(disk) == NAMES


def test_a_directory_of_the_first_build_with_encryption_opens() -> None:
    """The archive has the files of `crashed(OLD)`. Never write it anew."""
    with ZipFile(Path(__file__).with_name("cipher_2.zip")) as archive:
        files = {f"/{name}": archive.read(name) for name in archive.namelist()}
    assert names(SimDisk(Random(1)).holding(files), OLD) == NAMES
