"""An encrypted file behaves like a plain one, shows no plain text, and refuses any other bytes."""

from contextlib import closing
from typing import Final

from net.encryption.keys import Key, KeyMissing, Keyring
from net.store import pages
from net.store.connection import PAGE_SIZE
from net.store.encrypted_file import (
    HEADER_BYTES,
    RECORD_BYTES,
    BlockDamaged,
    EncryptedFile,
    is_encrypted,
    needed_key,
)
from sim.environment.disk import SimDisk
from sim.fuzzers.fuzzer import Actions, Fuzzer, Setting, same
from sim.fuzzers.storage.real_store import refusal_of

_PATH: Final = "file"


class BlocksFuzzer(Fuzzer):
    """An encrypted file beside its plain bytes."""

    STEPS = 40

    def __init__(self, setting: Setting) -> None:
        super().__init__(setting)
        self._disk, self._due = SimDisk(self.chance), bytearray()
        self._key = Key(self.chance.randbytes(32))
        self._keyring = Keyring(lambda: (self._key,), self.chance.randbytes)
        self._file = EncryptedFile.create(self._disk.create(_PATH), self._keyring)

    def actions(self) -> Actions:
        return {self._write: 8, self._truncate: 3, self._read: 4, self._reopen: 1, self._damage: 2}

    def finish(self) -> None:
        self._file.datasync()
        self._disk.sync_directory("")
        self._disk = self._disk.restart("none")
        self._file = EncryptedFile.open(self._disk.open(_PATH), self._keyring)
        assert self._file.read(0, 1 << 20) == self._due, "the file differs after a power loss"
        assert b"a" * 16 not in self._disk.image(_PATH), "the file has plain text"
        with closing(self._disk.open(_PATH)) as stored:
            same("its key", (is_encrypted(stored), needed_key(stored)), (True, self._key.id))
            other = Keyring(lambda: (Key(bytes(32)),), self.chance.randbytes)
            assert refusal_of(lambda: EncryptedFile.open(stored, other), KeyMissing), "any key fits"
        self._file.close()
        same("open files", list(self._disk.open_files.values()), [])

    def _offset(self) -> int:
        return max(0, self.pick(0, 1, 2, 3) * PAGE_SIZE + self.pick(0, 0, 1, -1, 100))

    def _write(self) -> None:
        at, data = self._offset(), self.pick(b"a", b"b") * self.pick(1, 100, PAGE_SIZE, 9_000)
        self.note(len(data), "bytes at", at)
        self._file.write(at, data)
        self._due = self._due.ljust(at, b"\0")
        self._due[at : at + len(data)] = data
        same("size", self._file.size_bytes(), len(self._due))

    def _truncate(self) -> None:
        self.note("to", size := self._offset())
        self._file.truncate(size)
        self._due = self._due.ljust(size, b"\0")[:size]
        assert self._file.read(0, size + 1) == self._due, "the file differs after a truncation"

    def _read(self) -> None:
        at, size = self._offset(), self._offset()
        assert self._file.read(at, size) == self._due[at : at + size], (
            f"{size} bytes at {at} differ"
        )

    def _reopen(self) -> None:
        self._file.close()
        self._file = EncryptedFile.open(self._disk.open(_PATH), self._keyring)

    def _damage(self) -> None:
        """Flip a bit of the header or of a block, or cut the last block as a full disk does."""
        image, whole = self._disk.image(_PATH), len(self._due) // PAGE_SIZE
        disk = SimDisk(self.chance).holding({_PATH: image})
        stored = disk.open(_PATH)
        if not whole:
            disk.flip_bit(_PATH, self.pick(0, 8, 10, 50), 0)
            found = refusal_of(lambda: EncryptedFile.open(stored, self._keyring), BlockDamaged)
            assert found, "a damaged header is read"
            return
        block = self.chance.randrange(whole)
        begin, file = HEADER_BYTES + block * RECORD_BYTES, EncryptedFile.open(stored, self._keyring)
        disk.flip_bit(_PATH, begin + self.chance.randrange(RECORD_BYTES), 0)
        same("damaged blocks", list(pages.unauthentic_pages(file, lambda _: None)), [block + 1])
        stored.truncate(begin + 1_000)
        file.write((block + 1) * PAGE_SIZE, b"b")
        due = self._due[: block * PAGE_SIZE] + bytes(PAGE_SIZE) + b"b"
        assert file.read(0, 1 << 20) == due, "a write after a torn block leaves other bytes"
