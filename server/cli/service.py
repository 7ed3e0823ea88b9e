"""Finds the systemd service `trine` of this machine, so that commands advise what fits it."""

import os
import pwd
import stat
from pathlib import Path
from typing import Final

import attrs

_UNIT_DIRECTORIES: Final = ("etc", "usr/local/lib", "usr/lib", "lib")
"""In systemd's order of precedence."""


@attrs.frozen
class Service:
    """What the unit says; `data_dir` is "" if it has no StateDirectory=."""

    user: str
    data_dir: str

    def can_read(self, file: str) -> bool:
        """Whether the owner and mode of a file let the service's user read it."""
        try:
            user = pwd.getpwnam(self.user)
        except KeyError:
            return True  # The unit names a number, or a user that systemd makes: no advice.
        found = os.stat(file)
        if user.pw_uid in (0, found.st_uid):
            return True
        is_in_group = found.st_gid in os.getgrouplist(self.user, user.pw_gid)
        return bool(found.st_mode & (stat.S_IRGRP if is_in_group else stat.S_IROTH))

    def serves(self, data_dir: str) -> bool:
        """Whether a directory is the service's."""
        return bool(self.data_dir) and os.path.realpath(data_dir) == os.path.realpath(self.data_dir)


ROOT = Path("/")
"""Where the machine's files are."""


def installed_service() -> Service | None:
    """Return the service; None without its unit, or where systemd does not run, as in the image."""
    units = (ROOT / each / "systemd/system/trine.service" for each in _UNIT_DIRECTORIES)
    unit = next((each for each in units if os.access(each, os.R_OK)), None)
    if unit is None or not (ROOT / "run/systemd/system").is_dir():
        return None
    lines = (line.partition("=") for line in unit.read_text(errors="replace").splitlines())
    settings = {name.strip(): value.strip() for name, _, value in lines}
    state = settings.get("StateDirectory")
    return Service(settings.get("User", "root"), str(ROOT / "var/lib" / state) if state else "")
