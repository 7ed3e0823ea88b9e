"""The port between an operator and the machines: it starts `trine` processes, and little else.

The operator is blocking code. It uses files, `http.client` and the module `time` directly. The
harness gives it real processes; the simulator (`sim.lives.simulated`) runs the same command lines
in one process, and replaces sockets, threads and clocks below both.
"""

from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import NamedTuple, Protocol


class Address(NamedTuple):
    """Where a member listens. The host is an IP address."""

    host: str
    client_port: int
    peer_port: int


class Ran(NamedTuple):
    """What a command did."""

    code: int
    """Its exit code; negative if it was killed."""
    out: str
    err: str


class Process(Protocol):
    """One `trine serve`."""

    def code(self) -> int | None:
        """Return its exit code, negative after a kill; None while it runs."""
        ...

    def output(self) -> str:
        """Return all that it has printed so far, with its log."""
        ...

    def stop(self) -> None:
        """Send SIGTERM."""
        ...

    def kill(self) -> None:
        """Send SIGKILL, and return once it has ended."""
        ...


class Site(Protocol):
    """The machines of one life. It ends all their processes afterwards."""

    @property
    def root(self) -> Path:
        """An empty directory with a short absolute path, for all files of all machines."""
        ...

    @property
    def flags(self) -> Mapping[str, str]:
        """Flags that every member gets here, such as timeouts; names are without dashes."""
        ...

    @property
    def patience(self) -> float:
        """The factor for the operator's time limits; more than 1 on a real, busy machine."""
        ...

    def address(self, slot: int) -> Address:
        """Return an address that no other slot has. Slots count from 0; a life takes up to 30."""
        ...

    def serve(self, at: Address, words: Sequence[str], *, is_old: bool = False) -> Process:
        """Start `trine serve WORDS`. `is_old` asks for the last release, if the site has it."""
        ...

    def run(self, words: Sequence[str], *, killed_at: float | None = None) -> Ran:
        """Run `trine WORDS` without input, and wait for its end.

        With `killed_at`, from 0 to 1, kill it at about that share of its work.
        """
        ...

    def restore_as_etcd(self, snapshot: Path, data: Path, flags: Mapping[str, str]) -> bool:
        """Do as `etcdutl snapshot restore` into the new directory `data`; False if it cannot.

        `flags` are its name, initial-cluster and initial-advertise-peer-urls.
        """
        ...
