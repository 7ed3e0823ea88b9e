"""A member's machine as its operator knows it: flags, volume, process, and what it printed."""

import json
import shutil
from collections.abc import Iterator
from enum import Enum, auto
from pathlib import Path
from typing import Any, Final, cast

from attrs import define, field

from sim.lives.site import Address, Process

Json = dict[str, Any]
NOTES: Final = "operator-notes.txt"
"""A file of the operator's own in each data directory."""


class Volume(Enum):
    """What lies at a machine's data directory, as far as its operator knows."""

    OWN = auto()
    LOST = auto()
    """The member's data is gone for good, and it has not been seen serving since."""
    WRONG = auto()
    """Something else; the member's own directory is at `Machine.aside`."""


@define(eq=False)
class Machine:
    """One machine."""

    name: str
    at: Address
    home: Path
    flags: dict[str, str] = field(factory=dict[str, str])
    usual_flags: dict[str, str] = field(factory=dict[str, str])
    """The flags with which it was last seen serving."""
    process: Process | None = None
    """The process that was started last, unless the operator has stopped it."""
    volume: Volume = Volume.OWN
    held: frozenset[str] = frozenset()
    """The keys that it was last seen serving from its own volume."""
    has_notes: bool = False
    is_old: bool = False
    """Whether it runs the last release."""
    is_gone: bool = False
    _read: int = 0

    @property
    def data(self) -> Path:
        """Its data directory."""
        return self.home / "data"

    @property
    def aside(self) -> Path:
        """Where its own directory is while `volume` is WRONG."""
        return self.home / "own"

    @property
    def runs(self) -> bool:
        """Whether its process runs."""
        return self.process is not None and self.process.code() is None

    @property
    def has_ended(self) -> bool:
        """Whether its process has ended without the operator."""
        return self.process is not None and self.process.code() is not None

    @property
    def words(self) -> list[str]:
        """Its flags as a command line."""
        return [f"--{name}={value}" for name, value in self.flags.items()]

    def began(self, process: Process) -> None:
        """Note a new process."""
        self.process, self._read = process, 0

    def new_output(self) -> str:
        """Return the whole lines that its process has printed since the last call."""
        output = "" if self.process is None else self.process.output()
        begin, self._read = self._read, max(self._read, output.rfind("\n") + 1)
        return output[begin : self._read]

    def empty(self, *, keeps: tuple[str, ...] = ()) -> None:
        """Give it a new volume, as a file system leaves it, with copies of the files `keeps`."""
        old = self.home / "emptied"
        self.data.rename(old)
        (self.data / "lost+found").mkdir(parents=True)
        self.data.chmod(0o700)
        for name in keeps:
            if (old / name).exists():
                (old / name).rename(self.data / name)
        shutil.rmtree(old)
        self.has_notes = False


def log_lines(output: str) -> Iterator[Json]:
    """Yield the lines of an output that are JSON objects."""
    return (cast("Json", json.loads(line)) for line in output.splitlines() if line[:2] == '{"')


def copy_directory(source: Path, target: Path) -> None:
    """Replace `target` by a copy of a directory, without its sockets."""

    def sockets(folder: str, names: list[str]) -> list[str]:
        return [name for name in names if Path(folder, name).is_socket()]

    if target.exists():
        shutil.rmtree(target)
    shutil.copytree(source, target, symlinks=True, ignore=sockets)


def stores_of(data: Path) -> list[Path]:
    """Return the store files in a data directory."""
    return sorted(data.glob("state-*.db"))
