"""Reads the pages of a store's file from the device, and checks them, while the store is open.

It also reads free pages, which no query touches and every copy does.
"""

from contextlib import closing

from net.disk import Disk, File, drop_cached
from net.store import pages
from net.store.connection import PAGE_SIZE
from net.store.encrypted_disk import keyring_of, plain_of
from net.store.encrypted_file import EncryptedFile
from net.store.errors import StoreDamaged


class Surface:
    """A second descriptor of a real database file. No checkpoint may run during a call.

    Close it after the file's last connection: closing any descriptor drops all of a process's
    POSIX locks on a file.
    """

    __slots__ = ("_keyring", "_stored")

    def __init__(self, disk: Disk, path: str, *, is_encrypted: bool) -> None:
        self._keyring = keyring_of(disk) if is_encrypted else None
        self._stored = plain_of(disk).open(path, writable=False)

    def check(self, first: int) -> int | None:
        """Check some pages from the position `first` on; return the next one, None at the end.

        Raises StoreDamaged and OSError.
        """
        if not first:
            drop_cached(self._stored)
        file: File = self._stored
        if self._keyring is not None:
            file = EncryptedFile.open(file, self._keyring)
        count = min(pages.PAGES_AT_ONCE, file.size_bytes() // PAGE_SIZE - first)
        if count <= 0:
            return None
        data = file.read(first * PAGE_SIZE, count * PAGE_SIZE)  # If encrypted, this authenticates.
        if self._keyring is None:
            with closing(pages.PageCheck()) as check:
                if bad := check.bad(data):
                    page = first + bad[0] + 1
                    raise StoreDamaged(f"{file.path} is damaged: page {page} fails its checksum")
        return first + count

    def close(self) -> None:
        """Close the descriptor."""
        self._stored.close()
