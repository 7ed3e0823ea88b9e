"""Encrypted files, and stores in them."""

import errno
import os
import shutil
import sqlite3
from contextlib import closing
from pathlib import Path
from random import Random

import apsw
import pytest

from net.disk import DiskFull, RealDisk
from net.encryption.keys import KeyMissing
from net.store import connection, pages
from net.store.check import check
from net.store.conversion import convert_store
from net.store.encrypted_disk import EncryptedDisk
from net.store.encrypted_file import HEADER_BYTES, RECORD_BYTES, BlockDamaged, EncryptedFile
from net.store.errors import StoreError
from net.store.seal import Sealing
from net.store.store import Store
from sim.environment.disk import SimDisk
from tests.support.encryption import OLD, OTHER, SECRET, exposed, keyring
from tests.support.stores import IDENTITY, History


@pytest.fixture
def disk() -> EncryptedDisk:
    return EncryptedDisk(RealDisk(), keyring(OLD))


def filled(disk: EncryptedDisk, directory: Path) -> Store:
    directory.mkdir(exist_ok=True)
    store = Store.create(disk, str(directory), identity=IDENTITY, vfs=disk.vfs.name)
    history = History()
    for number in range(20):
        store.write(history.batch(history.put(SECRET * 300 + b"%d" % number)))
    return store


def rows(disk: EncryptedDisk, directory: Path) -> list[object]:
    with closing(Store.open(disk, str(directory), generation=1, vfs=disk.vfs.name)) as store:
        return list(store.rows())


def test_an_encrypted_file_behaves_as_a_plain_one() -> None:
    chance = Random(1)
    below = SimDisk(chance)
    both = below.create("plain"), EncryptedDisk(below, keyring(OLD)).create("encrypted")
    for _ in range(500):
        offset, size = (chance.choice((0, 8192, 16384, chance.randrange(40_000))) for _ in "ab")
        assert both[1].read(offset, size) == both[0].read(offset, size)
        data, cuts = chance.randbytes(size), chance.random() < 0.3
        for file in both:
            file.truncate(offset) if cuts else file.write(offset, data)
        assert both[1].size_bytes() == both[0].size_bytes()


def test_a_block_that_a_full_disk_cut_short_does_not_stop_later_writes() -> None:
    below = SimDisk(Random(1))
    file = EncryptedDisk(below, keyring(OLD)).create("file")
    below.faults.capacity_bytes = 4096
    with pytest.raises(DiskFull):
        file.write(0, b"a" * 8192)
    below.faults.capacity_bytes = None
    file.write(8192, b"b")
    assert file.read(0, 9000) == bytes(8192) + b"b"


def test_a_flipped_bit_in_a_header_is_damage_and_no_missing_key() -> None:
    below = SimDisk(Random(1))
    disk = EncryptedDisk(below, keyring(OLD))
    disk.create("file")
    for offset in range(8, 98):
        below.flip_bit("file", offset, 0)
        with pytest.raises(BlockDamaged):
            disk.open("file")
        below.flip_bit("file", offset, 0)


def test_a_missing_key_is_no_damage(disk: EncryptedDisk, tmp_path: Path) -> None:
    filled(disk, tmp_path).close()
    other = EncryptedDisk(RealDisk(), keyring(OTHER))
    with pytest.raises(KeyMissing):
        Store.is_created(other, str(tmp_path), vfs=other.vfs.name)


def test_a_page_at_another_place_is_damage(disk: EncryptedDisk, tmp_path: Path) -> None:
    filled(disk, tmp_path).close()
    assert check(str(tmp_path), disk=disk) == []
    with closing(RealDisk().open(str(tmp_path / "state-1.db"))) as file:
        file.write(
            HEADER_BYTES + RECORD_BYTES, file.read(HEADER_BYTES + 2 * RECORD_BYTES, RECORD_BYTES)
        )
    assert check(str(tmp_path), disk=disk)[0].what == "page 2 fails its checksum"
    with pytest.raises(StoreError, match=r"is damaged .*page 2 fails authentication"):
        rows(disk, tmp_path)


def test_the_key_of_a_store_is_known_while_another_connection_opens(
    disk: EncryptedDisk, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    read_header, told = EncryptedFile.open, []

    def ask_first(*given):
        told.append(disk.vfs.key_id_of(store.path))
        return read_header(*given)

    with closing(filled(disk, tmp_path)) as store, monkeypatch.context() as patch:
        patch.setattr(EncryptedFile, "open", ask_first)
        with store.querying():
            assert told == [disk.keyring.current_id]


def test_another_sqlite_leaves_the_wal_of_a_crashed_store(
    disk: EncryptedDisk, tmp_path: Path
) -> None:
    with closing(filled(disk, tmp_path / "live")) as store:
        written = list(store.rows())
        crashed = shutil.copytree(tmp_path / "live", tmp_path / "crashed")
    assert exposed(crashed.iterdir()) == set()
    with (
        closing(sqlite3.connect(crashed / "state-1.db")) as other,
        pytest.raises(sqlite3.DatabaseError, match="not a database"),
    ):
        other.execute("SELECT * FROM kine")
    assert rows(disk, crashed) == written


def test_a_snapshot_for_a_member_is_a_plain_store(disk: EncryptedDisk, tmp_path: Path) -> None:
    with closing(filled(disk, tmp_path)) as store:
        list(store.copying(str(tmp_path / "copy")))
    assert exposed(tmp_path.iterdir()) == set()
    with closing(Sealing(disk.open(str(tmp_path / "copy")), checks=False)) as sealing:
        sent = sealing.read(0, sealing.size_bytes)
        assert sealing.read(8000, 9000) == sent[8000:17000]
    (tmp_path / "received.db").write_bytes(sent[:-32])
    assert check(str(tmp_path / "received.db")) == []


def test_pages_that_are_sealed_at_once_get_the_checksum_of_each() -> None:
    some = [Random(1).randbytes(8192), b"\xff" * 8192, bytes(8192)]
    assert pages.sealed(b"".join(some)) == b"".join(page[:-8] + pages.seal(page) for page in some)


@pytest.mark.slow
def test_a_store_grows_past_the_page_at_1_gib_that_sqlite_never_writes(
    disk: EncryptedDisk, tmp_path: Path
) -> None:
    history, directory, vfs = History(), str(tmp_path), disk.vfs.name
    with closing(Store.create(disk, directory, identity=IDENTITY, vfs=vfs)) as store:
        for number in range(65):
            store.write(history.batch(history.put(b"%d" % number, value=bytes(16 << 20))))
            store.checkpoint()
    convert_store(
        disk,
        disk.plain,
        directory,
        generation=1,
        vfs=vfs,
        state=lambda _: (),
        report=lambda *_: None,
    )
    pages.require_sealed(disk.plain, store.path)
    assert disk.size_bytes(store.path) > 1 << 30


def test_a_commit_that_wrote_its_pages_twice_survives_a_crash(
    disk: EncryptedDisk, tmp_path: Path
) -> None:
    """SQLite then writes the headers of its frames anew, without their pages."""
    (tmp_path / "running").mkdir()
    store = Store.create(disk, str(tmp_path / "running"), identity=IDENTITY, vfs=disk.vfs.name)
    with closing(store):
        history = History()
        batch = history.batch(*(history.put(b"%d" % each, value=SECRET * 9) for each in range(300)))
        while store.stage(batch, 20):
            pass
        store.write(batch)
        shutil.copytree(tmp_path / "running", tmp_path / "crashed")
    assert rows(disk, tmp_path / "crashed") == [batch.changes]


def test_a_checkpoint_syncs_outside_sqlite_and_tells_a_failure(
    disk: EncryptedDisk, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def failing(_descriptor: int) -> None:
        raise OSError(errno.EIO, "Input/output error")

    path = str(tmp_path / "state-1.db")
    with closing(connection.writer(path, vfs=disk.vfs.name, create=True)) as database:
        for name in "ab":
            database.checkpoint(truncate=False)
            database.run(f"CREATE TABLE {name}(a)")
        with monkeypatch.context() as patched:
            patched.setattr(os, "fdatasync", failing)
            with pytest.raises(apsw.IOError, match="cannot sync"):
                database.checkpoint(truncate=False)


def test_the_descriptors_for_syncs_leave_the_locks_and_end_with_the_store(
    disk: EncryptedDisk, tmp_path: Path
) -> None:
    def descriptors() -> list[Path]:
        opened = (each.resolve() for each in Path("/proc/self/fd").iterdir())
        return [each for each in opened if each.parent == tmp_path]

    with closing(filled(disk, tmp_path)) as store:
        with closing(connection.checkpointer(store.path, disk.vfs.name)) as side:
            side.checkpoint(truncate=False)
        lock = f":{os.stat(store.path).st_ino} "
        assert any(lock in each for each in Path("/proc/locks").read_text().splitlines())
    assert descriptors() == []


def test_a_database_syncs_its_own_files_when_others_have_taken_their_names(
    disk: EncryptedDisk, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    synced: set[Path] = set()
    (directory := tmp_path / "data").mkdir()
    path = str(directory / "state-1.db")
    connection.writer(path, vfs=disk.vfs.name, create=True).close()
    with closing(connection.writer(path, vfs=disk.vfs.name)) as database:
        database.run("CREATE TABLE a(a)")
        shutil.copytree(directory.rename(tmp_path / "aside"), directory)
        monkeypatch.setattr(
            os, "fdatasync", lambda each: synced.add(Path(f"/proc/self/fd/{each}").resolve().parent)
        )
        for name in "bc":
            database.checkpoint(truncate=False)
            database.run(f"CREATE TABLE {name}(a)")
    assert synced == {tmp_path / "aside"}


def test_connections_beside_an_open_store_leave_no_descriptors_behind(
    disk: EncryptedDisk, tmp_path: Path
) -> None:
    """Each defragmentation opens one, also one that then finds no room."""
    counts: set[int] = set()
    with closing(filled(disk, tmp_path)) as store:
        for _ in range(3):
            connection.checkpointer(store.path, disk.vfs.name).close()
            opened = (each.resolve() for each in Path("/proc/self/fd").iterdir())
            counts.add(sum(each == Path(store.path) for each in opened))
    assert len(counts) == 1


def test_a_store_whose_wal_was_found_damaged_can_be_closed(
    disk: EncryptedDisk, tmp_path: Path
) -> None:
    """Its repair closes it. SQLite then tries a last checkpoint."""
    store = filled(disk, tmp_path)
    with open(store.path + "-ewal", "r+b") as wal:
        wal.seek(-100, os.SEEK_END)
        wal.write(bytes(50))
    assert (store.checkpoint(), store.damage is None) == (0, False)
    store.close()
    assert tmp_path not in {each.resolve().parent for each in Path("/proc/self/fd").iterdir()}
