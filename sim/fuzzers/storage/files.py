"""A store in real files: checksums, locks and a second connection work, which no simulated VFS has.

It keeps its rows through checkpoints, copies and conversions between plain and encrypted. Another
program's SQLite cannot harm it while it is open, and pages that one moves after a crash are sealed
again. A flipped bit or a lost end is found by each reader, and never sealed.
"""

import os
import shutil
from collections.abc import Callable, Sequence
from contextlib import closing
from hashlib import sha256
from itertools import count
from pathlib import Path
from typing import Final

from net.disk import Disk, RealDisk
from net.encryption.keys import Key, KeyMissing, Keyring
from net.store import check, conversion, encrypted_disk, freeing, moved, pages, salvage, sql
from net.store.batch import Batch
from net.store.connection import PAGE_SIZE
from net.store.encrypted_disk import EncryptedDisk, vfs_of
from net.store.encrypted_file import HEADER_BYTES, RECORD_BYTES
from net.store.errors import FileHeld, StoreClosed, StoreDamaged, StoreError, StoreHeld
from net.store.store import Store, retire
from sim.environment.swapping import swapped
from sim.fuzzers.fuzzer import Action, Actions, Fuzzer, Setting, same
from sim.fuzzers.storage.real_store import (
    IDENTITY,
    MEMBERS,
    Content,
    opened_by_another,
    own_directory,
    refusal_of,
)

_FRAME_BYTES: Final = 24 + PAGE_SIZE


class FilesFuzzer(Fuzzer):
    """An open store, and copies of its files that meet faults."""

    STEPS = 9

    def __init__(self, setting: Setting) -> None:
        super().__init__(setting)
        self._root, self._names, self._content = own_directory(self), count(), Content(self)
        key = Key(self.chance.randbytes(32))
        self._keyed = EncryptedDisk(RealDisk(), Keyring(lambda: (key,), self.chance.randbytes))
        self.cleanup.callback(self._keyed.vfs.unregister)
        self._disk: Disk = self._keyed if self.odds(0.25) else RealDisk()
        self._directory = self._new_directory()
        self._store = Store.create(
            self._disk, self._directory, identity=IDENTITY, vfs=vfs_of(self._disk)
        )
        self.cleanup.callback(self._close)
        self._write()

    def opening(self) -> Sequence[Action]:
        return *[self._move_after_crash] * 2, self._rot, self._checkpoint, self._rot_wal

    def actions(self) -> Actions:
        return {
            self._write: 2, self._checkpoint: 3, self._intrude: 2, self._back_up: 1, self._rot: 2,
            self._defragment: 1, self._convert: 1.5, self._move_after_crash: 3, self._rot_wal: 2,
            self._cut: 1, self._crash: 1.5, self._free: 0.5,
        }  # fmt: skip

    def finish(self) -> None:
        self._compare(self._store)
        same("bytes in use", self._store.in_use_bytes(), self._store.size_bytes())
        self._close()
        same("checkpoint of a closed store", self._store.checkpoint(), 0)
        assert refusal_of(lambda: self._store.check_pages(0), StoreClosed), "it reads a closed file"
        self._require_sound(self._directory)
        store = self._store
        same("files after a stop", os.listdir(self._directory), [os.path.basename(store.path)])
        found = refusal_of(
            lambda: Store.create(
                self._disk, self._directory, identity=IDENTITY, generation=store.generation,
                vfs=vfs_of(self._disk),
            ),
            StoreError,
        )  # fmt: skip
        assert "not overwriting it" in found, "a store with data is created again"
        same("open descriptors", self._descriptors(), [])

    @property
    def _is_plain(self) -> bool:
        return self._disk is not self._keyed

    def _descriptors(self) -> list[str]:
        links = (os.path.realpath(each) for each in Path("/proc/self/fd").glob("*"))
        return [os.path.basename(link) for link in links if link.startswith(self._root)]

    def _new_directory(self) -> str:
        os.mkdir(directory := f"{self._root}/{next(self._names)}")
        return directory

    def _open(self, directory: str) -> Store:
        generation = self._store.generation
        return Store.open(self._disk, directory, generation=generation, vfs=vfs_of(self._disk))

    def _close(self) -> None:
        self._store.close()

    def _image(self, *suffixes: str) -> tuple[str, str]:
        """Return directory and path of a copy of the store's files, as a kill would leave them."""
        directory = self._new_directory()
        path = f"{directory}/{os.path.basename(self._store.path)}"
        for suffix in ("", *suffixes):
            if os.path.exists(self._store.path + suffix):
                shutil.copyfile(self._store.path + suffix, path + suffix)
        return directory, path

    def _compare(self, store: Store) -> None:
        same("rows", [row for some in store.rows() for row in some], self._content.rows)
        same(
            "index and members", (store.applied[0], store.members()), (self._content.index, MEMBERS)
        )

    def _findings(self, path: str, note: Callable[[str], None] = lambda _: None) -> list[str]:
        return [
            f"{each.check}: {each.what}" for each in check.check(path, disk=self._disk, note=note)
        ]

    def _require_sound(self, directory: str) -> None:
        notes: list[str] = []
        same("trine check", self._findings(directory, notes.append) + notes, [])
        self._count_rows(directory)

    def _count_rows(self, directory: str) -> None:
        disk = encrypted_disk.store_disk(self._keyed, directory)
        text = "SELECT count(*) FROM change"
        _, found = sql.query(directory, text, rows_max=1, bytes_max=0, disk=disk)
        same("rows in trine sql", found, [(len(self._content.rows),)])

    def _flip(self, path: str, at: int) -> None:
        data = bytearray(Path(path).read_bytes())
        data[at] ^= 1 << self.chance.randrange(8)
        Path(path).write_bytes(data)

    def _write(self) -> None:
        keys = self.chance.sample((b"a", b"b", b"c", b"d"), self.pick(1, 3))
        batch = self._content.batch(*keys, size_bytes=self.pick(3, 3, 9_000))
        if self.odds(0.5):
            staged = [self._store.stage(batch, 1) for _ in keys]
            same("rows that are staged", staged, [True] * (len(keys) - 1) + [False])
        self._store.write(batch)

    def _checkpoint(self) -> None:
        store, truncates = self._store, self.odds(0.4)
        was_empty = not store.wal_bytes()
        self._write()
        assert store.unmoved_bytes() <= store.wal_used_bytes() < store.wal_bytes(), "WAL sizes"
        if was_empty:
            same("bytes to checkpoint", store.unmoved_bytes(), store.wal_used_bytes())
        store.check_wal()
        found = store.checkpoint(truncate=truncates), store.unmoved_bytes(), not store.wal_bytes()
        same("a checkpoint", found, (self._content.index, 0, truncates))
        same("next page to check", store.check_pages(0), store.size_bytes() // PAGE_SIZE)
        same("page after the last", store.check_pages(store.size_bytes() // PAGE_SIZE), None)
        self._require_sound(self._image()[0])

    def _intrude(self) -> None:
        """Another program checkpoints, and begins a write."""
        if not self._is_plain:
            return
        self._write()
        with closing(opened_by_another(self._store.path)) as other:
            other.run("PRAGMA wal_checkpoint")
            other.run("BEGIN IMMEDIATE")
            batch = self._content.batch(b"held")
            assert refusal_of(lambda: self._store.write(batch), StoreHeld), "two programs write"
        self._store.write(batch)
        assert not salvage.has_bad_page(self._disk, self._image()[1]), "another program moves pages"

    def _back_up(self) -> None:
        backup = self._store.backup(path := f"{self._new_directory()}/backup")
        with closing(self._disk.open(path)) as file:
            data = file.read(0, file.size_bytes())
        digest = sha256(data[:-32]).digest()
        same("a backup", (backup.index, backup.sha256), (self._content.index, digest))
        same("end of a backup", data[-32:], digest)
        with self._store.querying() as database:
            same("rows beside writes", database.run("SELECT * FROM change"), self._content.rows)

    def _defragment(self) -> None:
        copy = self._store.vacuum_into(self._store.generation + 1)
        self._close()
        self._store = Store.open(
            self._disk, self._directory, generation=copy.generation, vfs=vfs_of(self._disk),
            alone=False,
        )  # fmt: skip
        retire(self._disk, self._directory, copy.generation - 1)
        self._compare(self._store)

    def _convert(self) -> None:
        target, reports = self._keyed if self._is_plain else RealDisk(), list[tuple[int, int]]()
        size_bytes = self._store.size_bytes()
        self._close()
        if self._is_plain and self.odds(0.5):
            with closing(opened_by_another(self._store.path)):
                found = refusal_of(lambda: self._converted(self._directory, target, []), FileHeld)
            assert found, "a store that another program reads is converted"
        self._converted(self._directory, target, reports)
        same("progress of a conversion", reports[0], (0, size_bytes))
        self._disk = target
        found = refusal_of(
            lambda: encrypted_disk.require_store_keys(RealDisk(), self._directory), KeyMissing
        )
        same("it needs a key", bool(found), not self._is_plain)
        self._require_sound(self._directory)
        self._store = self._open(self._directory)
        self._compare(self._store)

    def _converted(self, directory: str, target: Disk, reports: list[tuple[int, int]]) -> None:
        conversion.convert_store(
            self._disk, target, directory, generation=self._store.generation,
            vfs=vfs_of(self._disk), state=lambda _: (),
            report=lambda done, of: reports.append((done, of)),
        )  # fmt: skip

    def _crash(self) -> None:
        self._write()
        directory, path = self._image("-wal", "-ewal")
        same("trine check after a crash", self._findings(path), [])
        self._count_rows(directory)
        same("owner", salvage.owner_of(self._disk, path, vfs_of(self._disk)), (IDENTITY, MEMBERS))
        with closing(self._open(directory)) as store:
            self._compare(store)
            same("a start", (store.sealed_pages, store.wal_bytes()), (0, 0))

    def _move_after_crash(self) -> None:
        """Another program opens the files after a crash, and moves the WAL as it closes them."""
        if not self._is_plain:
            return
        self._write()
        is_kept = self.odds(0.5)
        fault = self.pick("", "", "bit", "" if is_kept else "row")
        self.note("the WAL has its second name:", is_kept, "fault:", fault)
        directory, path = self._image("-wal", *["-kept"] * is_kept)
        with closing(opened_by_another(path)) as other:
            if fault == "row":
                other.run("UPDATE change SET version = 9 WHERE number = 1")
        whole = pages.sealed(data := Path(path).read_bytes())
        ends = range(PAGE_SIZE, len(data) + 1, PAGE_SIZE)
        unsealed = [end for end in ends if data[end - 8 : end] != whole[end - 8 : end]]
        if fault == "bit":
            # The table of alarms is never written, so its page has its seal.
            self._flip(path, 3 * PAGE_SIZE + self.chance.randrange(100, PAGE_SIZE))
        notes: list[str] = []
        findings = self._findings(path, notes.append)
        if fault:
            assert any(each.startswith("pages: ") for each in findings), "trine check passes damage"
            sealed = moved.seal_again(self._disk, path)
            same("sealed pages beside damage", sealed, len(unsealed) if is_kept else 0)
            assert salvage.has_bad_page(self._disk, path), "a damaged page is sealed"
            return
        same(
            "trine check",
            (findings, [each.split()[0] for each in notes]),
            (list[str](), [str(len(unsealed))]),
        )
        self._count_rows(directory)
        with closing(self._open(directory)) as store:
            same("sealed pages", store.sealed_pages, len(unsealed))
            self._compare(store)
        same("files after a stop", os.listdir(directory), [os.path.basename(path)])
        assert Path(path).read_bytes() == whole, "the repair changes more or less than the seals"

    def _rot(self) -> None:
        self._store.checkpoint(truncate=True)
        directory, path = self._image()
        assert not salvage.has_bad_page(self._disk, path), "a sound store has a bad page"
        page = self.chance.randrange(1, self._store.size_bytes() // PAGE_SIZE)
        at = page * PAGE_SIZE if self._is_plain else HEADER_BYTES + page * RECORD_BYTES
        self.note("a bit flips in page", page + 1)
        self._flip(path, at + self.chance.randrange(PAGE_SIZE))
        found = [each for each in self._findings(path) if each.startswith("pages: ")]
        same("trine check", found, [f"pages: page {page + 1} fails its checksum"])
        assert salvage.has_bad_page(self._disk, path), "a damaged page is not found"
        owner = salvage.owner_of(self._disk, path, vfs_of(self._disk))
        assert owner in (None, (IDENTITY, MEMBERS)), f"a damaged store belongs to {owner}"
        target = self._keyed if self._is_plain else RealDisk()
        refusal = refusal_of(lambda: self._converted(directory, target, []), StoreError)
        assert "damaged" in refusal, "a damaged store is converted"
        assert conversion.UNFINISHED not in os.listdir(directory), "a part of a copy is left"

    def _rot_wal(self) -> None:
        """Damage to a WAL in use condemns the store; a start ends an encrypted WAL before it."""
        self._store.checkpoint(truncate=True)
        directory, path = self._image()
        batch = Batch(
            index=self._content.index + 1, term=1, revision=1, compact_revision=0, members=()
        )
        with closing(self._open(directory)) as store:
            store.write(batch)
            frames = store.wal_used_bytes() // PAGE_SIZE
            if self._is_plain:
                frame = self.chance.randrange(frames)
                self._flip(path + "-wal", 32 + frame * _FRAME_BYTES + self.pick(0, 7, 24, 8215))
                found = refusal_of(store.check_wal, StoreDamaged).partition(": ")[2]
                same("a damaged WAL", found, f"frame {frame + 1} fails its checksum")
                same("durable index of a damaged store", store.checkpoint(), 0)
                assert refusal_of(lambda: store.write(batch), StoreDamaged), "it is written to"
                return
            later = shutil.copytree(directory, self._new_directory(), dirs_exist_ok=True)
        wal = f"{later}/{os.path.basename(path)}-ewal"
        self._flip(wal, self.pick(5, 70, os.path.getsize(wal) - 1))
        with closing(self._open(later)) as store:
            self._compare(store)

    def _cut(self) -> None:
        self._store.checkpoint(truncate=True)
        directory, path = self._image()
        os.truncate(path, os.path.getsize(path) - self.pick(1, 100))
        found = refusal_of(lambda: self._open(directory).close(), StoreError)
        assert found, "a store that is cut short is opened"
        os.unlink(path)
        same("trine check", self._findings(path), [f"file: {path} is missing"])
        assert "is missing" in refusal_of(lambda: self._open(directory), StoreError), "no store"
        empty = self._new_directory()
        same("trine check", self._findings(empty), [f"file: {empty} holds no store"])

    def _free(self) -> None:
        """A file is emptied as it is closed only if nothing else can read it."""
        path = self._image()[1]
        data, is_named = Path(path).read_bytes(), self.odds(0.5)
        file = RealDisk().open(path)
        with (
            swapped(freeing, "PIECE_BYTES", len(data) // 2),
            closing(RealDisk().open(path)) as reader,
        ):
            if is_named:
                reader.close()
            else:
                os.unlink(path)
            freeing.close_in_pieces(file)
            left = Path(path).read_bytes() if is_named else reader.read(0, len(data))
        assert left == data, "a file that can still be read is emptied"
        same("it is closed", [each for each in self._descriptors() if "deleted" in each], [])
