"""Stops the source of a move so that it stays stopped after a reboot, and undoes that.

Rule: `restore` may be called at any time and any number of times; it leaves the service as
`service_of` found it.
"""

import os
import subprocess
from glob import glob
from typing import Final, TypeAlias

from attrs import frozen

from server.configuration.atomic_files import sync_directory

_UNITS: Final = "/etc/systemd/system"
_SYSTEMCTL_S_MAX: Final = 300.0
"""Well above the 90 s after which systemd kills a service that does not stop."""


class ServiceError(Exception):
    """The service cannot be stopped or started; the text says why."""


@frozen
class Unit:
    """A unit of systemd."""

    name: str
    was_enabled: bool

    @property
    def step(self) -> str:
        """What `disable` does, as a command."""
        return f"systemctl disable --now {self.name}"

    def disable(self) -> None:
        """Stop and disable it. Raises ServiceError."""
        _systemctl("disable", "--", self.name)
        # systemctl does not sync the links that it removes.
        for links in (_UNITS, f"{_UNITS}/*.wants", f"{_UNITS}/*.requires"):
            for directory in glob(links):
                sync_directory(directory)
        _systemctl("stop", "--", self.name)

    def restore(self) -> None:
        """Start it, and enable it if it was enabled. Raises ServiceError."""
        if self.was_enabled:
            _systemctl("enable", "--", self.name)
        _systemctl("start", "--", self.name)


@frozen
class Manifest:
    """The file of a static pod."""

    path: str

    @property
    def hidden(self) -> str:
        """Its path while it is disabled: kubelet ignores names that begin with a dot."""
        directory, name = os.path.split(self.path)
        return os.path.join(directory, f".{name}.fenced")

    @property
    def step(self) -> str:
        """What `disable` does, as a command."""
        return f"mv {self.path} {self.hidden}"

    def disable(self) -> None:
        """Hide it; kubelet then stops the pod. Raises OSError."""
        os.rename(self.path, self.hidden)
        sync_directory(os.path.dirname(self.path))

    def restore(self) -> None:
        """Put it back, unless a file has taken its place. Raises OSError."""
        if not os.path.lexists(self.path):
            os.rename(self.hidden, self.path)
            sync_directory(os.path.dirname(self.path))


Service: TypeAlias = Unit | Manifest


def service_of(kind: str, name: str) -> Service:
    """Return the "unit" or "manifest" of this name, if it can be disabled. Raises ServiceError."""
    return _unit(name) if kind == "unit" else _manifest(name)


def _unit(name: str) -> Unit:
    if set(name) & set("*?["):
        raise ServiceError(f"{name} is a pattern: give the name of one unit")
    lines = _systemctl("show", "--property=ActiveState,UnitFileState", "--", name).splitlines()
    told = {key: value for key, _, value in (line.partition("=") for line in lines)}
    if told.get("ActiveState") != "active":
        raise ServiceError(f"the unit {name} is not active: give the unit that runs the source")
    state = told.get("UnitFileState")
    if state not in ("enabled", "disabled"):
        raise ServiceError(
            f"the unit {name} is {state or 'without a file'}, so systemctl cannot disable it: give "
            "it a file with an [Install] section"
        )
    return Unit(name, was_enabled=state == "enabled")


def _manifest(path: str) -> Manifest:
    manifest = Manifest(os.path.abspath(path))
    if not os.path.isfile(path):
        raise ServiceError(f"{path} is not a file: give the manifest of the source's static pod")
    if os.path.lexists(manifest.hidden):
        raise ServiceError(f"{manifest.hidden} is left from an earlier move: move it away")
    if not os.access(os.path.dirname(manifest.path), os.W_OK):
        raise ServiceError(f"no permission to rename {path}: run the move as root")
    return manifest


def _systemctl(*words: str) -> str:
    name = f"systemctl {words[0]} {words[-1]}"
    try:
        done = subprocess.run(
            ("systemctl", "--no-ask-password", *words),
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            errors="replace",
            timeout=_SYSTEMCTL_S_MAX,
            check=False,
        )
    except OSError as fault:
        raise ServiceError(f"cannot run systemctl: {fault.strerror}") from fault
    except subprocess.TimeoutExpired as fault:
        raise ServiceError(f"{name} did not end within {_SYSTEMCTL_S_MAX:.0f} s") from fault
    if done.returncode:
        raise ServiceError(f"{name} failed: {' '.join(done.stderr.split())}")
    return done.stdout
