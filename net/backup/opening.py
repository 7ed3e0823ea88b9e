"""Opens data that a store can be made of, and tells by its first bytes what it is."""

import os.path
from contextlib import ExitStack, closing
from enum import Enum
from typing import Final

from net.backup.bbolt import MAGIC, MAGIC_OFFSET
from net.backup.dbctl import DbctlBackup, is_unpacked_backup
from net.backup.etcd_source import DATABASE, EtcdDirectory, EtcdFile
from net.backup.kine import Kine, is_kines
from net.backup.source import Source
from net.backup.tar_stream import is_tar
from net.backup.trine_source import TrineFile
from net.disk import Disk, File, RealDisk
from net.file_names import FORMAT, JOURNAL
from net.store import connection, files, schema, seal
from net.store.encrypted_disk import plain_of, require_readable, vfs_for
from net.store.encrypted_file import MAGIC as ENCRYPTED
from net.store.errors import StoreError, disk_errors

_SQLITE: Final = b"SQLite format 3\0"
_BBOLT: Final = MAGIC.to_bytes(4, "little")
_COMPRESSED: Final = {
    b"\x1f\x8b": "gzip",
    b"\x28\xb5\x2f\xfd": "zstd",
    b"\xfd7zXZ\0": "xz",
    b"BZh": "bzip2",
    b"PK\x03\x04": "zip",
}
"""The first bytes of compressed files, as nightly backups often are, and their format."""


class Kind(Enum):
    """Whose data it is."""

    TRINE = "Trine"
    ETCD = "etcd"
    KINE = "kine"
    DBCTL = "microk8s dbctl"


def kind_of(path: str, disk: Disk) -> Kind:
    """Return whose data is at a path; Trine's for a file that is none of the others.

    Raises StoreError for a directory without data, and for a database of another program, and
    KeyMissing for an encrypted file.
    """
    if is_directory(path, disk):
        names = set(disk.list_directory(path))
        # A takeover by 0.2.0 left etcd's files there. They lack all that was written since.
        if FORMAT not in names and disk.exists(os.path.join(path, DATABASE)):
            return Kind.ETCD
        if files.generations(disk, path) or names & {FORMAT, JOURNAL}:
            return Kind.TRINE
        if is_unpacked_backup(path):
            return Kind.DBCTL
        raise StoreError(f"{path} has no data of Trine or etcd")
    with closing(disk.open(path, writable=False)) as file:
        header = file.read(0, 100)
        is_database = header.startswith((ENCRYPTED, _SQLITE)) or _is_etcds(file)
        if not is_database and is_tar(file):
            return Kind.DBCTL
    if header.startswith(ENCRYPTED):
        require_readable(disk, path)
    if header[MAGIC_OFFSET:].startswith(_BBOLT):
        return Kind.ETCD
    # Two distant fields must deny it, so that a damaged store is not taken for another program's.
    reserved, application = header[20:21], int.from_bytes(header[68:72], "big")
    is_ours = reserved == bytes((connection.RESERVE_SIZE,)) or application == schema.APPLICATION_ID
    if is_ours or not header.startswith(_SQLITE):
        return Kind.TRINE
    if is_kines(path):
        return Kind.KINE
    raise StoreError(f"{path} is an SQLite database of another program")


def open_source(
    path: str,
    disk: Disk,
    *,
    is_hashed: bool = True,
    vfs: str | None = None,
    drops_history: bool = False,
) -> Source:
    """Open a snapshot, the data directory of a stopped etcd, kine's database, or dbctl's backup.

    Without `is_hashed` a copied database without a hash is accepted too. Raises StoreError for
    anything else, and for a snapshot whose content does not match its hash. `drops_history` is
    explained at `Source`.
    """
    kind = kind_of(path, disk)
    with disk_errors(path):
        if kind is Kind.KINE:
            return Kine(path, drops_history=drops_history)
        if kind is Kind.DBCTL:
            return DbctlBackup(disk, path)
        if is_directory(path, disk):
            if kind is Kind.ETCD:
                return EtcdDirectory(disk, path, drops_history=drops_history)
            raise StoreError(
                f"{path} is a data directory of Trine: start a member on it, or take a snapshot "
                "with: trine snapshot save"
            )
        with ExitStack() as stack:
            file = disk.open(path, writable=False)
            stack.callback(file.close)
            digest = verified(file) if is_hashed else _unverified(disk, file)
            if kind is Kind.TRINE:
                return TrineFile(disk, path, digest, vfs=vfs_for(disk, path, vfs))
            source = EtcdFile(file, digest, drops_history=drops_history)
            stack.pop_all()
            return source


def is_directory(path: str, disk: Disk) -> bool:
    """Whether a path is a directory. Simulated disks have only files to restore from."""
    return isinstance(plain_of(disk), RealDisk) and os.path.isdir(path)


def has_hash(path: str, disk: Disk) -> bool:
    """Whether a file has the size of a snapshot, which ends in its hash, or in a part of it."""
    with closing(disk.open(path, writable=False)) as file:
        return 0 < file.size_bytes() % seal.SECTOR_SIZE <= seal.TRAILER_SIZE


def verified(file: File) -> bytes:
    """Return the SHA-256 at the end of a snapshot. Raises StoreError unless it is that of the
    content."""
    size = file.size_bytes() - seal.TRAILER_SIZE
    if size <= 0 or size % seal.SECTOR_SIZE:
        raise StoreError(f"{file.path} is not a whole snapshot: {_looks_like(file)}")
    stated = file.read(size, seal.TRAILER_SIZE)
    actual = seal.sha256_of(file, size)
    if stated != actual:
        raise StoreError(
            f"{file.path} is damaged: it states SHA-256 {stated.hex()}, its content has "
            f"{actual.hex()}"
        )
    return actual


def _is_etcds(file: File) -> bool:
    return file.read(MAGIC_OFFSET, len(_BBOLT)) == _BBOLT


def _looks_like(file: File) -> str:
    """Return what a file seems to be whose size is not that of a snapshot."""
    size = file.size_bytes()
    if not size:
        return "it is empty"
    head = file.read(0, min(size, len(_SQLITE)))
    for magic, name in _COMPRESSED.items():
        if head.startswith(magic):
            return f"it is compressed ({name}): unpack it first"
    is_etcds = _is_etcds(file)
    if head != _SQLITE and not is_etcds:
        return "it is another kind of file"
    if size % seal.SECTOR_SIZE == 0:
        example = DATABASE if is_etcds else "state-N.db"
        return (
            f"it is a database without a hash, such as a copied {example}: trine snapshot restore "
            "accepts it with --skip-hash-check"
        )
    return "its end is missing: copy it again"


def _unverified(disk: Disk, file: File) -> bytes:
    """Return the hash of a copied database; refuse one whose WAL has further changes."""
    path = file.path
    if not _is_etcds(file):
        if file.read(0, len(_SQLITE)) != _SQLITE:
            verified(file)
            raise StoreError(f"{path} is not a store of Trine or etcd")
        wal = files.wal_path(disk, path)
        if disk.exists(wal) and disk.size_bytes(wal):
            raise StoreError(f"{wal} holds changes that {path} lacks: start and stop its member "
                             "first, or take a snapshot with: trine snapshot save")  # fmt: skip
    return seal.sha256_of(file, file.size_bytes() // seal.SECTOR_SIZE * seal.SECTOR_SIZE)
