"""The servers that can be tested: command lines that start a member, and its flags.

This module only makes command lines and starts no member. Members listen on their run's own
addresses.

    trine             this build, by the Python that runs this
    trine:CHECKOUT    another checkout, by its own .venv where it has one
    etcd:PATH         an etcd binary
    endpoints:LIST    an existing empty cluster; it gets requests, but no faults
"""

import os
import subprocess
import sys
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Final, Protocol

from attrs import evolve, frozen

QUOTA: Final = "--quota-backend-bytes=400000000"
HERE: Final = Path(__file__).resolve().parents[2]
"""The directory with this build's packages."""


class ServerError(ValueError):
    """The named server cannot be run; the text says why."""


@frozen
class Place:
    """The name, data directory and URLs of one member."""

    name: str
    data: Path
    client_url: str
    peer_url: str
    """The URL on which it listens for peers; it may advertise a proxy's instead."""
    advertised_peer_url: str
    flags: tuple[str, ...] = ()
    """Further flags of this member."""

    @property
    def has_tokens(self) -> bool:
        """Whether its cluster is one that members join by token: only those have TLS for peers."""
        return self.peer_url.startswith("https:")


class Server(Protocol):
    """One build of a server."""

    @property
    def label(self) -> str:
        """A short name for reports."""
        ...

    @property
    def directory(self) -> Path:
        """The working directory of its processes."""
        ...

    @property
    def is_static(self) -> bool:
        """Whether the program is linked statically, so that no library can be preloaded."""
        ...

    @property
    def returns(self) -> bool:
        """Whether a member that lost its disk rejoins when it is started with the same command."""
        ...

    @property
    def roles_page(self) -> str:
        """The path on the peer port that lists the voters; "" where etcd's API shows them."""
        ...

    def command(
        self, place: Place, cluster: Sequence[tuple[str, str]], *, joins: bool
    ) -> list[str]:
        """Return the command that starts a member of a cluster, given as names and peer URLs."""
        ...

    def restoring(self, snapshot: Path, place: Place) -> list[str]:
        """Return the command that restores a snapshot as a single-member cluster."""
        ...

    def version(self) -> str:
        """Return the first line of the program's version output."""
        ...


@frozen
class Trine:
    """This product; with `planted`, it runs with that bug of `sim.planted`."""

    directory: Path = HERE
    python: str = sys.executable
    planted: str = ""
    is_static: bool = False
    returns: bool = True
    roles_page: str = "/control/cluster"
    flags: tuple[str, ...] = ()

    @property
    def label(self) -> str:
        return f"trine with bug {self.planted}" if self.planted else "trine"

    def command(
        self, place: Place, cluster: Sequence[tuple[str, str]], *, joins: bool
    ) -> list[str]:
        serve = [self.python, "-m", "server.main", "serve"]
        if self.planted:
            serve = [self.python, "-m", "sim.planted.serve", self.planted, "--", "serve"]
        # The run has a network of its own, which no other process can reach.
        return [
            *serve,
            *_flags(place, cluster, joins=joins),
            "--peer-plaintext",
            QUOTA,
            *self.flags,
        ]

    def restoring(self, snapshot: Path, place: Place) -> list[str]:
        restore = [self.python, "-m", "server.main", "snapshot", "restore", str(snapshot)]
        return [*restore, *_restored(place)]

    def version(self) -> str:
        """Return the version, with the commit if it runs from a checkout."""
        output = _said([self.python, "-m", "server.main", "--version"], self.directory)
        commit = _commit(self.directory)
        return f"{output}, commit {commit}" if commit else output


@frozen
class Etcd:
    """An etcd binary; its tools are expected in the same directory."""

    binary: Path
    is_static: bool = True
    returns: bool = False
    roles_page: str = ""
    flags: tuple[str, ...] = ()

    @property
    def label(self) -> str:
        return f"etcd ({self.binary})"

    @property
    def directory(self) -> Path:
        return self.binary.parent

    def command(
        self, place: Place, cluster: Sequence[tuple[str, str]], *, joins: bool
    ) -> list[str]:
        return [str(self.binary), *_flags(place, cluster, joins=joins), QUOTA, *self.flags]

    def restoring(self, snapshot: Path, place: Place) -> list[str]:
        tool = self.binary.with_name("etcdutl")
        if not tool.exists():
            tool = self.binary.with_name("etcdctl")
        return [str(tool), "snapshot", "restore", str(snapshot), *_restored(place)]

    def version(self) -> str:
        return _said([str(self.binary), "--version"], self.directory)


@frozen
class Endpoints:
    """An existing cluster, given as host and port of each member."""

    endpoints: tuple[str, ...]


def server_of(words: str, *, planted: str = "", flags: tuple[str, ...] = ()) -> Server | Endpoints:
    """Parse the option --server. Raises ServerError, with the valid forms."""
    kind, _, rest = words.partition(":")
    if planted and kind != "trine":
        raise ServerError("--planted is for --server trine: other servers have no planted bugs")
    match kind:
        case "trine":
            return evolve(_trine(rest, planted), flags=flags)
        case "etcd":
            return Etcd(_program(rest), flags=flags)
        case "endpoints":
            if flags:
                raise ServerError("--server-flag is for members that the run starts")
            endpoints = tuple(each.strip() for each in rest.split(",") if each.strip())
            odd = [each for each in endpoints if not each.rpartition(":")[2].isdigit()]
            if odd or not endpoints:
                raise ServerError("endpoints: a list of HOST:PORT, with commas between them")
            return Endpoints(tuple(each.removeprefix("http://") for each in endpoints))
        case _:
            raise ServerError(
                f"no server is called {words!r}: trine, trine:CHECKOUT, etcd:PATH, endpoints:LIST"
            )


def _trine(checkout: str, planted: str) -> Trine:
    if not checkout:
        return Trine(planted=planted)
    directory = Path(checkout).resolve()
    if not (directory / "server" / "main.py").is_file():
        raise ServerError(f"{directory} is no checkout of trine: it has no server/main.py")
    python = directory / ".venv" / "bin" / "python"
    return Trine(directory, str(python) if python.exists() else sys.executable, planted)


def _program(path: str) -> Path:
    if not path:
        raise ServerError("etcd needs a path: etcd:/path/to/etcd")
    # The path may be relative, and members have another working directory.
    binary = Path(path).absolute()
    if binary.is_dir():
        binary /= "etcd"
    if not binary.is_file():
        raise ServerError(f"there is no file {binary}")
    if not os.access(binary, os.X_OK):
        raise ServerError(f"{binary} is not a program: it may not be executed")
    return binary


def _flags(place: Place, cluster: Sequence[tuple[str, str]], *, joins: bool) -> list[str]:
    own = [
        f"--name={place.name}",
        f"--data-dir={place.data}",
        f"--listen-client-urls={place.client_url}",
        f"--advertise-client-urls={place.client_url}",
        f"--listen-peer-urls={place.peer_url}",
        f"--initial-advertise-peer-urls={place.advertised_peer_url}",
        *place.flags,
    ]
    if place.has_tokens:
        return own
    return [
        *own,
        f"--initial-cluster={','.join(f'{name}={url}' for name, url in cluster)}",
        f"--initial-cluster-state={'existing' if joins else 'new'}",
        "--initial-cluster-token=trine-jepsen",
    ]


def _restored(place: Place) -> list[str]:
    return [
        f"--name={place.name}",
        f"--data-dir={place.data}",
        f"--initial-cluster={place.name}={place.advertised_peer_url}",
        f"--initial-advertise-peer-urls={place.advertised_peer_url}",
        "--initial-cluster-token=trine-jepsen-restored",
    ]


def environment(more: Mapping[str, str]) -> dict[str, str]:
    """Return a member's environment: that of this process, without proxies and server settings."""
    ours = {name: value for name, value in os.environ.items() if not _is_odd(name)}
    return {**ours, **more}


def _is_odd(name: str) -> bool:
    return name.lower().endswith("_proxy") or name.startswith(("ETCD_", "TRINE_"))


def _commit(checkout: Path) -> str:
    """Return the commit of a checkout; "" if it cannot be determined."""
    if not (checkout / ".git").exists():
        return ""
    try:
        done = subprocess.run(
            ["git", "-C", str(checkout), "describe", "--always", "--dirty"],
            capture_output=True, check=False, text=True, timeout=60,
        )  # fmt: skip
    except (OSError, subprocess.SubprocessError):
        return ""
    return done.stdout.strip()


def _said(command: Sequence[str], directory: Path) -> str:
    try:
        done = subprocess.run(
            command, cwd=directory, capture_output=True, check=True, text=True, timeout=60
        )
    except (OSError, subprocess.SubprocessError) as error:
        raise ServerError(f"{' '.join(command)} does not run: {error}") from error
    return (done.stdout or done.stderr).strip().splitlines()[0]
