"""The `Disk` of a process that has keys: every file that it creates is encrypted.

It opens encrypted and plain files alike. Its VFS gives SQLite the same view of encrypted files, so
code that is given a disk and a VFS need not know about keys. The journal encrypts its own frames,
and files without data (format, reserve, peers, join) stay readable: both use `plain_of`.
"""

from collections.abc import Callable
from contextlib import closing, suppress

from net.disk import Disk, File, Lock
from net.encryption.keys import Keyring, require_key
from net.store import files
from net.store.encrypted_file import EncryptedFile, is_encrypted, needed_key
from net.store.encrypted_vfs import EncryptedVfs


class EncryptedDisk:
    """`Disk` over another one. `size_bytes` is the space that a file takes there."""

    def __init__(self, plain: Disk, keyring: Keyring, plain_vfs: str | None = None) -> None:
        """`plain_vfs` is the VFS of `plain`; None for real files."""
        self.plain = plain
        self.plain_vfs = plain_vfs
        self.keyring = keyring
        self.vfs = EncryptedVfs(keyring, plain_vfs)

    def open(self, path: str, *, writable: bool = True) -> File:
        """Open a file, encrypted or not. Raises KeyMissing and StoreError too."""
        return self._view(self.plain.open(path, writable=writable), _as_it_is)

    def create(self, path: str) -> File:
        return self._view(self.plain.create(path), EncryptedFile.create)

    def make_directory(self, path: str) -> None:
        self.plain.make_directory(path)

    def rename(self, old: str, new: str) -> None:
        self.plain.rename(old, new)

    def unlink(self, path: str) -> None:
        self.plain.unlink(path)

    def remove_directory(self, path: str) -> None:
        self.plain.remove_directory(path)

    def list_directory(self, path: str) -> list[str]:
        return self.plain.list_directory(path)

    def exists(self, path: str) -> bool:
        return self.plain.exists(path)

    def size_bytes(self, path: str) -> int:
        return self.plain.size_bytes(path)

    def sync_directory(self, path: str) -> None:
        self.plain.sync_directory(path)

    def free_bytes(self, path: str) -> int:
        return self.plain.free_bytes(path)

    def lock(self, path: str) -> Lock:
        return self.plain.lock(path)

    def _view(self, file: File, make: Callable[[File, Keyring], File]) -> File:
        try:
            return make(file, self.keyring)
        except BaseException:
            file.close()
            raise


def with_keys(disk: Disk, keyring: Keyring | None) -> Disk:
    """Return a real disk that encrypts with these keys; without keys the disk itself."""
    return disk if keyring is None else EncryptedDisk(disk, keyring)


def plain_of(disk: Disk) -> Disk:
    """Return the disk on which files are read and written as they are stored."""
    return disk.plain if isinstance(disk, EncryptedDisk) else disk


def keyring_of(disk: Disk) -> Keyring | None:
    """Return the keys of a disk, if it has any."""
    return disk.keyring if isinstance(disk, EncryptedDisk) else None


def vfs_of(disk: Disk, otherwise: str | None = None) -> str | None:
    """Return the VFS that creates databases on a disk with keys, else `otherwise`."""
    return disk.vfs.name if isinstance(disk, EncryptedDisk) else otherwise


def vfs_for(disk: Disk, path: str, otherwise: str | None = None) -> str | None:
    """Return the VFS that reads an existing database; `otherwise` on a disk without keys.

    On a disk with keys it opens the file, so no connection of this process may have it open.
    """
    if not isinstance(disk, EncryptedDisk):
        return otherwise
    with closing(disk.plain.open(path, writable=False)) as file:
        return disk.vfs.name if is_encrypted(file) else disk.plain_vfs


def require_readable(disk: Disk, path: str) -> None:
    """Raise KeyMissing if a file needs a key that the disk lacks. It opens the file."""
    with closing(plain_of(disk).open(path, writable=False)) as file:
        if (needed := needed_key(file)) is not None:
            require_key(keyring_of(disk), needed, path)


def require_store_keys(disk: Disk, directory: str) -> None:
    """Raise KeyMissing if a store in a directory needs a key that the disk lacks. It opens them."""
    for path in _stores(disk, directory):
        with suppress(FileNotFoundError):  # A running member has switched generations.
            require_readable(disk, path)


def store_disk(disk: Disk, directory: str) -> Disk:
    """Return the disk for the store of another process: without keys if that store is plain.

    Raises KeyMissing.
    """
    require_store_keys(disk, directory)
    has_encrypted = any(vfs_for(disk, path) == vfs_of(disk) for path in _stores(disk, directory))
    return disk if has_encrypted else plain_of(disk)


def _stores(disk: Disk, directory: str) -> list[str]:
    paths = (files.state_path(directory, each) for each in files.generations(disk, directory))
    return [path for path in paths if disk.exists(path)]


def _as_it_is(file: File, keyring: Keyring) -> File:
    return EncryptedFile.open(file, keyring) if is_encrypted(file) else file
