"""Reads the pages of a store's file from the device, and checks them, while the store is open.

It also reads free pages, which no query touches and every copy does. A pinned store is read here.
"""

from net.disk import Disk, File, drop_cached
from net.store import pages
from net.store.connection import PAGE_SIZE
from net.store.encrypted_disk import keyring_of, plain_of
from net.store.encrypted_file import EncryptedFile


class Surface:
    """A second descriptor of a database file. No checkpoint may run during a call.

    Close it after the file's last connection: closing any descriptor drops all of a process's
    POSIX locks on a file.
    """

    __slots__ = ("_check", "_keyring", "_stored")

    def __init__(self, disk: Disk, path: str, *, is_encrypted: bool, is_real: bool = True) -> None:
        """`is_real` is False under a simulated VFS, whose pages have no checksums."""
        self._check = pages.PageCheck() if is_real and not is_encrypted else None
        self._keyring = keyring_of(disk) if is_encrypted else None
        self._stored = plain_of(disk).open(path, writable=False)

    def check(self, first: int) -> int | None:
        """Check some pages from the position `first` on; return the next one, None at the end.

        Raises StoreDamaged and OSError.
        """
        if not first:
            drop_cached(self._stored)
        file = self._file()
        count = min(pages.PAGES_AT_ONCE, file.size_bytes() // PAGE_SIZE - first)
        if count <= 0:
            return None
        if self._check is None:
            file.read(first * PAGE_SIZE, count * PAGE_SIZE)  # Reading authenticates.
        else:
            pages.read_checked(file, first * PAGE_SIZE, count * PAGE_SIZE, self._check)
        return first + count

    def read(self, offset: int, size_bytes: int) -> bytes:
        """Return bytes of checked pages, as a snapshot has them. Raises as `check`."""
        return pages.read_checked(self._file(), offset, size_bytes, self._check)

    def close(self) -> None:
        """Close the descriptor."""
        self._stored.close()
        if self._check is not None:
            self._check.close()

    def _file(self) -> File:
        if self._keyring is None:
            return self._stored
        return EncryptedFile.open(self._stored, self._keyring)
