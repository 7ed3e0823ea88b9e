"""Where a member's control socket is, for the member and for the commands that ask it.

DIR/control.sock    the socket, unless `--control-socket` names another place
DIR/control-path    that place: so the commands need the data directory alone
"""

import os
import stat
from contextlib import suppress
from typing import Final

from server.configuration.atomic_files import remove_file, replace_file
from server.directory import layout

SOCKET: Final = layout.CONTROL_SOCKET
POINTER: Final = layout.CONTROL_POINTER
UNDER_KUBEADM: Final = f"/run/trine/{SOCKET}"
"""kubeadm fails to copy a data directory that has a socket."""
PATH_MAX: Final = 107
"""The kernel's bound for the name of a socket file."""


def usual_path(data_dir: str) -> str:
    """Return the place of the socket without the flag."""
    return os.path.join(os.path.abspath(data_dir), SOCKET)


def path_of(data_dir: str) -> str:
    """Return where the member of a data directory listens, or last did."""
    try:
        with open(os.path.join(data_dir, POINTER), "rb") as file:
            named = file.read(PATH_MAX + 1).removesuffix(b"\n")
    except OSError:
        # Connecting to the usual place then fails with the cause: no member, or no permission.
        return usual_path(data_dir)
    is_path = named.startswith(b"/") and b"\0" not in named
    return os.fsdecode(named) if is_path else usual_path(data_dir)


def announce(data_dir: str, path: str) -> None:
    """Note where the member listens. Call it with the directory locked. Raises OSError."""
    usual = usual_path(data_dir)
    if path == usual:
        remove_file(data_dir, POINTER)
        return
    if path_of(data_dir) != path:
        replace_file(data_dir, POINTER, f"{path}\n")
    # A member that was killed has left its socket there.
    with suppress(FileNotFoundError):
        if stat.S_ISSOCK(os.lstat(usual).st_mode):
            os.unlink(usual)
