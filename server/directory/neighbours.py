"""Protects a member's data directory from the programs that take it for etcd's.

    member            a plain file: etcd cannot create its folder, and so serves no empty store

With `--under-kubeadm` also:

    proxy             if `member` is a folder, such as a mount point: etcd refuses a directory that
                      has both names
    00-no-rollback    a link to a file that anyone can read, and not even root can write

After a failed upgrade kubeadm writes its copy of the directory over the files. It took that copy
while they changed. It copies in the order of the names, and gives up at the first that it cannot
write: the link lets it take its copy, and ends the rollback before it reaches any data.
"""

import os
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from typing import Final

from net.disk import Disk, RealDisk
from net.observe.telemetry import SILENT, Logger
from server.directory import layout
from server.directory.records import give_to_owner

BAR: Final = layout.ETCD_FOLDER
SECOND_BAR: Final = layout.ETCD_PROXY
NO_ROLLBACK: Final = layout.NO_ROLLBACK
_UNWRITABLE: Final = "/proc/sys/kernel/ostype"


def bar_etcd(data_dir: str, log: Logger = SILENT, *, disk: Disk | None = None) -> str:
    """Create the file, unless it is there, or a folder of that name.

    Return "", or for a command without a log the sentence that says why it failed.
    """
    path = os.path.join(data_dir, BAR)
    why = _keep(
        path, partial(_create, disk or RealDisk()), "etcd from starting in this directory", log
    )
    return why and (
        f"cannot create {path}: {why}. Without that file an etcd that is started there by mistake "
        "serves an empty store. The member tries again at each start."
    )


def guard_against_kubeadm(data_dir: str, log: Logger) -> None:
    """Keep kubeadm from overwriting the data, and from starting etcd on the data of before."""
    if os.path.isdir(os.path.join(data_dir, BAR)):
        create = partial(_create, RealDisk())
        _keep(os.path.join(data_dir, SECOND_BAR), create, "etcd from starting", log)
    _keep(os.path.join(data_dir, NO_ROLLBACK), _link, "kubeadm from overwriting the data", log)


def _keep(path: str, make: Callable[[str], None], what: str, log: Logger) -> str:
    """Return why the file cannot be made; "" if it is there."""
    try:
        make(path)
    except OSError as fault:
        log.warn(f"cannot create the file that keeps {what}", path=path, error=fault.strerror or "")
        return os.strerror(fault.errno) if fault.errno else str(fault)
    return ""


def _create(disk: Disk, path: str) -> None:
    if not disk.exists(path):
        disk.create(path).close()
        give_to_owner(disk, os.path.dirname(path), path)


def _link(path: str) -> None:
    """Create the link. In a copy of the directory it has become a plain file."""
    if not os.path.islink(path):
        with suppress(FileNotFoundError):
            os.unlink(path)
        os.symlink(_UNWRITABLE, path)
