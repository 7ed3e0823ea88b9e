"""An encrypted file that is read and written by position: a store, a snapshot or a backup.

    file := header block*        header := magic(8) cipher(2) crc(4) envelope zeros, 512 bytes
    block := the record of 8192 plain bytes, bound to its number; only the last may be shorter

A block is one page of a store. Writing whole blocks touches no other block, so a power loss tears
only what SQLite was writing. Writing a part of a block rewrites it: that is for files that count
only once they are complete. The content tells whether blocks are missing at the end: a store by its
page count, a snapshot by its SHA-256.
"""

import zlib
from typing import Final

from net.disk import Bytes, File
from net.encryption.cipher import CIPHER, OVERHEAD_BYTES, Cipher
from net.encryption.keys import ENVELOPE_BYTES, Keyring, key_id_of
from net.store.connection import PAGE_SIZE
from net.store.errors import StoreDamaged, StoreError

MAGIC: Final = b"TrineEnc"
HEADER_BYTES: Final = 512
RECORD_BYTES: Final = PAGE_SIZE + OVERHEAD_BYTES
_CIPHER_END: Final = 10
_ENVELOPE_AT: Final = 14


class BlockDamaged(StoreDamaged):
    """A block or the header of an encrypted file is not what was written."""


class EncryptedFile:
    """`File` whose bytes are encrypted in another one. Reading raises BlockDamaged."""

    __slots__ = ("_cipher", "_file", "_whole", "key", "path")

    def __init__(self, file: File, key: bytes, keyring: Keyring) -> None:
        self.path = file.path
        self.key = key
        self._file = file
        self._cipher = Cipher(key, keyring.random)
        self._whole = 0
        """The file has at least so many plain bytes: a write up to there leaves no gap."""

    @classmethod
    def create(cls, file: File, keyring: Keyring) -> "EncryptedFile":
        """Write the header into an empty file, with a new key."""
        key = keyring.new_file_key()
        file.write(0, (_beginning(CIPHER) + keyring.wrap(key)).ljust(HEADER_BYTES, b"\0"))
        return cls(file, key, keyring)

    @classmethod
    def open(cls, file: File, keyring: Keyring) -> "EncryptedFile":
        """Read the header. Raises KeyMissing, BlockDamaged, and StoreError for a newer cipher."""
        key = keyring.unwrap(_envelope(file), file.path)
        if key is None:
            raise BlockDamaged(f"{file.path} is damaged: its header fails authentication")
        return cls(file, key, keyring)

    def read(self, offset: int, size_bytes: int) -> bytes:
        first, skipped = divmod(offset, PAGE_SIZE)
        count = -(-(skipped + size_bytes) // PAGE_SIZE)
        data = self._file.read(HEADER_BYTES + first * RECORD_BYTES, count * RECORD_BYTES)
        blocks: list[bytes] = []
        for number, at in enumerate(range(0, len(data), RECORD_BYTES), first):
            block = self._cipher.decrypt(data[at : at + RECORD_BYTES], b"block %d" % number)
            if block is None:
                raise BlockDamaged(
                    f"{self.path} is damaged or cut short: block {number + 1} fails authentication"
                )
            blocks.append(block)
        return b"".join(blocks)[skipped : skipped + size_bytes]

    def write(self, offset: int, data: Bytes) -> None:
        if offset > self._whole:
            self._fill_to(offset)
        first, kept = divmod(offset, PAGE_SIZE)
        end = offset + len(data)
        if kept or end % PAGE_SIZE:
            after = self.read(end, -end % PAGE_SIZE)
            data = b"".join((self.read(offset - kept, kept), data, after))
        blocks: list[tuple[Bytes, bytes]] = []
        for at in range(0, len(data), PAGE_SIZE):  # Mostly one, for which a comprehension is slow.
            blocks.append((data[at : at + PAGE_SIZE], b"block %d" % (first + at // PAGE_SIZE)))
        self._file.write(HEADER_BYTES + first * RECORD_BYTES, self._cipher.encrypt_all(blocks))
        if end > self._whole:
            self._whole = end

    def size_bytes(self) -> int:
        return plain_bytes(self._file.size_bytes())

    def truncate(self, size_bytes: int) -> None:
        self._fill_to(size_bytes)
        count, kept = divmod(size_bytes, PAGE_SIZE)
        last = self.read(size_bytes - kept, kept) if kept else b""
        self._file.truncate(HEADER_BYTES + count * RECORD_BYTES)
        self._whole = size_bytes - kept
        if last:
            self.write(self._whole, last)

    def datasync(self) -> None:
        self._file.datasync()

    def close(self) -> None:
        self._file.close()

    def _fill_to(self, offset: int) -> None:
        """Write encrypted zeros from the end up to `offset`: a hole would read as damage."""
        self._whole = self.size_bytes()
        if self._whole < offset and (kept := self._whole % PAGE_SIZE):
            try:
                self.read(self._whole - kept, kept)
            except BlockDamaged:
                # A full disk cut the last write short, so nothing of that block counts.
                self._whole -= kept
                self._file.truncate(HEADER_BYTES + self._whole // PAGE_SIZE * RECORD_BYTES)
        while (at := self._whole) < offset:
            self.write(at, bytes(min(offset - at, PAGE_SIZE - at % PAGE_SIZE)))


def is_encrypted(file: File) -> bool:
    """Whether a file, as it is on disk, begins like an encrypted one."""
    return file.read(0, len(MAGIC)) == MAGIC


def needed_key(file: File) -> str | None:
    """Return the id of the key of a file as it is on disk; None if it has no whole envelope."""
    return key_id_of(file.read(_ENVELOPE_AT, ENVELOPE_BYTES)) if is_encrypted(file) else None


def plain_bytes(stored_bytes: int) -> int:
    """Return the size of the content of an encrypted file of this size."""
    count, rest = divmod(max(0, stored_bytes - HEADER_BYTES), RECORD_BYTES)
    return count * PAGE_SIZE + max(0, rest - OVERHEAD_BYTES)


def _beginning(cipher: int) -> bytes:
    named = MAGIC + cipher.to_bytes(2, "little")
    return named + zlib.crc32(named).to_bytes(4, "little")


def _envelope(file: File) -> bytes:
    """Return the envelope in a header; nothing if the header is damaged before it."""
    header = file.read(0, _ENVELOPE_AT + ENVELOPE_BYTES)
    cipher = int.from_bytes(header[len(MAGIC) : _CIPHER_END], "little")
    if not header.startswith(_beginning(cipher)):
        return b""
    if cipher != CIPHER:
        raise StoreError(
            f"{file.path} is encrypted with cipher {cipher}, this program knows {CIPHER}: "
            "run the version of trine that wrote it, or a newer one"
        )
    return header[_ENVELOPE_AT:]
