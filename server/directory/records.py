"""Small files and folders, through a `Disk`. Every function raises OSError as its disk does.

Rule: a file is written under another name, synced and renamed, so after a crash it has its old
content or the new one. These files hold no data of clients: pass the disk without keys.
"""

import os
from contextlib import closing, suppress
from typing import Final

from net.disk import Disk, Lock, RealDisk, is_folder
from server.directory import layout

_TEXT_BYTES_MAX: Final = 16 << 20
_PIECE_BYTES: Final = 1 << 20


def read_text(disk: Disk, path: str) -> str:
    """Return the content of a small file."""
    with closing(disk.open(path, writable=False)) as file:
        return file.read(0, min(file.size_bytes(), _TEXT_BYTES_MAX)).decode("utf-8", "replace")


def write_text(disk: Disk, directory: str, name: str, text: str, *, home: str = "") -> None:
    """Replace a small file atomically and durably. It gets the owner of the directory `home`."""
    path = os.path.join(directory, name)
    new = path + layout.UNFINISHED
    if disk.exists(new):
        disk.unlink(new)
    with closing(disk.create(new)) as file:
        if home:
            give_to_owner(disk, home, new)
        file.write(0, text.encode())
        file.datasync()
    disk.rename(new, path)
    disk.sync_directory(directory)


def copy_file(disk: Disk, source: str, target: str) -> None:
    """Copy a file to a new name. The copy is not durable."""
    with closing(disk.open(source, writable=False)) as old, closing(disk.create(target)) as new:
        for offset in range(0, old.size_bytes(), _PIECE_BYTES):
            new.write(offset, old.read(offset, _PIECE_BYTES))


def names_in(disk: Disk, directory: str) -> list[str]:
    """Return the names in a directory; none if there is no such directory."""
    return disk.list_directory(directory) if is_folder(disk, directory) else []


def remove(disk: Disk, path: str) -> None:
    """Delete a file, or a folder with its content, durably, if it exists. It follows no link."""
    is_link = isinstance(disk, RealDisk) and os.path.islink(path)
    if not is_link and not disk.exists(path):
        return
    if is_link or not is_folder(disk, path):
        disk.unlink(path)
    else:
        for name in disk.list_directory(path):
            remove(disk, f"{path}/{name}")
        disk.sync_directory(path)
        disk.remove_directory(path)
    disk.sync_directory(os.path.dirname(path) or ".")


def lock_directory(disk: Disk, data: str) -> Lock:
    """Take the lock that a running member holds. Raises DiskLocked."""
    path = os.path.join(data, layout.LOCK)
    is_new = not disk.exists(path)
    lock = disk.lock(path)
    if is_new:
        give_to_owner(disk, data, path)
    return lock


def give_to_owner(disk: Disk, data: str, path: str) -> None:
    """Give what root has created to the user whose member runs in the directory `data`."""
    if not isinstance(disk, RealDisk) or os.geteuid():
        return
    # A pod's volume belongs to root, and only the files in it to the member.
    mark = os.path.join(data, layout.FORMAT)
    owner = os.stat(mark if os.path.exists(mark) else data)
    # Root without CAP_CHOWN is the member itself, as under kubeadm: the file is right as it is.
    with suppress(PermissionError):
        os.lchown(path, owner.st_uid, owner.st_gid)
