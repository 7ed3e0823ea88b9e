"""Keeps etcd out of a member's data directory.

etcd that is started there by mistake, as by `kubeadm upgrade` without its patch, would create its
folder `member` and serve an empty store. It cannot while a plain file has that name.
"""

import os
from typing import Final

from net.observe.telemetry import SILENT, Logger

BAR: Final = "member"


def bar_etcd(data_dir: str, log: Logger = SILENT) -> None:
    """Create the file, unless it is there, or the folder of an etcd that was taken over.

    A command that makes a directory needs no `log`: each start of the member tries again.
    """
    path = os.path.join(data_dir, BAR)
    if os.path.lexists(path):
        return
    try:
        os.close(os.open(path, os.O_CREAT | os.O_WRONLY, 0o600))
    except OSError as fault:
        log.warn("cannot create the file that keeps etcd from starting in this directory",
                 path=path, error=fault.strerror or "")  # fmt: skip
