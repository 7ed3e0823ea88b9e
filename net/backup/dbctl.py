"""A backup of `microk8s dbctl backup` as a source: a folder, in a tar file or unpacked.

    NAME/0.key, NAME/0.data    a key and its value; the numbers count from 0, without a gap

`k8s-dqlite migrator` and its predecessor go-migrator write this folder, of k8s-dqlite or of etcd.
It has no revisions, versions or leases: each key gets a revision of its own, and version 1.

Rule: an archive is read twice, for its keys and for its values, and never unpacked. Its files may
be in any order. Memory: the keys, and a few values.

Source: microk8s scripts/wrappers/dbctl.py, k8s-dqlite pkg/migrator (behaviour, not code).
"""

import os
import re
import stat
from collections.abc import Callable, Iterator, Sequence
from hashlib import sha256
from typing import Final

from core.mvcc.loading import Facts
from net.backup.source import NO_NOTES
from net.backup.tar_stream import Packed, packed_files
from net.disk import Disk
from net.observe.excerpts import excerpt
from net.store.batch import ChangeRow
from net.store.errors import StoreError

KEY_BYTES_MAX: Final = 16 << 10
VALUE_BYTES_MAX: Final = 16 << 20
"""Ten times what kube-apiserver stores."""
_KEYS_GROWTH_MAX: Final = 16
"""How many bytes of keys a byte of an archive may hold; real ones have less than one."""
_CHUNK_BYTES: Final = 1 << 20
_CHUNK_ROWS: Final = 512
_FILE: Final = re.compile(r"(0|[1-9][0-9]{0,17})\.(key|data)")


def is_unpacked_backup(path: str) -> bool:
    """Whether a path is the folder of such a backup."""
    return os.path.lexists(os.path.join(path, "0.key"))


class DbctlBackup:
    """A backup that does not change. Raises StoreError for anything else, and OSError."""

    name = "a backup of microk8s dbctl"
    notes = NO_NOTES
    scrubbed = 0

    def __init__(self, disk: Disk, path: str) -> None:
        self._disk, self._path = disk, path
        self._is_unpacked = is_unpacked_backup(path)
        self._hashed = sha256()
        self.size_bytes = 0 if self._is_unpacked else disk.size_bytes(path)
        self._keys = self._read_keys()
        """By number. Of a key that is there twice the last counts, as for dbctl restore."""

    @property
    def digest(self) -> bytes:
        """A SHA-256 of the rows, known once `rows` has ended."""
        return self._hashed.digest()

    def rows(self) -> Iterator[Sequence[ChangeRow]]:
        """Yield a put for each key, some at a time."""
        self._hashed = sha256()
        rows: list[ChangeRow] = []
        count = size_bytes = 0
        for number, is_key, file in self._files():
            if is_key or (key := self._keys.get(number)) is None:
                continue
            value = file.read()
            self._hashed.update(b"%d %d %s" % (len(key), len(value), key))
            self._hashed.update(value)
            count += 1
            rows.append((count, count + 1, 0, key, count + 1, 1, 0, 0, 0, value))
            size_bytes += len(value)
            if size_bytes >= _CHUNK_BYTES or len(rows) == _CHUNK_ROWS:
                yield rows
                rows, size_bytes = [], 0
        if count != len(self._keys):
            raise StoreError(f"{self._path} changed while it was read")
        yield rows

    def facts(self) -> Facts:
        """Return the last revision, at which all is compacted: there is no history."""
        count = len(self._keys)
        return Facts(
            index=1,
            term=1,
            revision=count + 1,
            compact_revision=count + 1,
            change_count=count,
            chain_hash=0,
            leases=(),
            alarms=(),
        )

    def close(self) -> None:
        """Do nothing: each pass closes its files."""

    def _read_keys(self) -> dict[int, bytes]:
        keys: dict[int, bytes] = {}
        values: set[int] = set()
        keys_bytes = 0
        for number, is_key, file in self._files():
            if number in (keys if is_key else values):
                raise self._damage(f"it has {excerpt(file.name)} twice")
            self.size_bytes += file.size_bytes * self._is_unpacked
            if not is_key:
                values.add(number)
                continue
            if not file.size_bytes:
                raise self._damage(f"{excerpt(file.name)} is empty")
            keys[number] = file.read()
            keys_bytes += file.size_bytes
            if keys_bytes > _CHUNK_BYTES + _KEYS_GROWTH_MAX * self.size_bytes:
                raise StoreError(f"{self._path} is refused: its keys unpack to too many bytes")
        if not keys and not values:
            raise StoreError(f"{self._path} has no keys")
        for number in range(max(len(keys), len(values))):
            if number not in keys or number not in values:
                raise self._damage(f"{number}.{'data' if number in keys else 'key'} is missing")
        last = {keys[number]: number for number in range(len(keys))}
        return {number: key for key, number in last.items()}

    def _files(self) -> Iterator[tuple[int, bool, Packed]]:
        """Yield each file with its number, and whether it has a key."""
        first_folder = None
        files = _unpacked(self._path) if self._is_unpacked else packed_files(self._disk, self._path)
        for file in files:
            folder, _, name = file.name.rpartition("/")
            if name.startswith("._") or name == ".DS_Store":
                continue  # macOS adds them when it packs a folder anew.
            first_folder = folder if first_folder is None else first_folder
            found = _FILE.fullmatch(name)
            if found is None or folder != first_folder:
                raise StoreError(
                    f"{self._path} is not a backup of microk8s dbctl, since it has "
                    f"{excerpt(file.name)}: unpack an archive of other data, and name the snapshot "
                    "or data directory in it"
                )
            is_key = found[2] == "key"
            if file.size_bytes > (most := KEY_BYTES_MAX if is_key else VALUE_BYTES_MAX):
                raise StoreError(
                    f"{self._path} is refused: {name} has {file.size_bytes} bytes, more than {most}"
                )
            yield int(found[1]), is_key, file

    def _damage(self, what: str) -> StoreError:
        return StoreError(f"{self._path} is damaged: {what}")


def _unpacked(directory: str) -> Iterator[Packed]:
    # Sorted, so that all members that are restored from copies get the same revisions.
    for name in sorted(os.listdir(directory)):
        path = os.path.join(directory, name)
        found = os.lstat(path)
        if not stat.S_ISREG(found.st_mode):
            raise StoreError(f"{directory} is refused: {excerpt(name)} is not a plain file")
        yield Packed(name, found.st_size, _reader(path, found.st_size))


def _reader(path: str, size_bytes: int) -> Callable[[], bytes]:
    def read() -> bytes:
        with open(path, "rb") as file:
            return file.read(size_bytes)

    return read
