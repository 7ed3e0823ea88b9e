"""The real site of a life: `trine` processes on loopback, with their files in one directory.

Each machine has a loopback address of its own, so a new address needs a new certificate, and no
other program's port is ever dialled. Every process is in the run's registry, and ends by its id.
"""

import os
import random
import shlex
import shutil
import signal
import subprocess
import sys
import tempfile
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import closing, suppress
from itertools import count
from pathlib import Path
from typing import Final

from attrs import frozen

from jepsen.environment.cluster import ClusterError
from jepsen.environment.ports import free_ports
from jepsen.environment.process import Process
from jepsen.environment.registry import Registry, end, started
from jepsen.environment.servers import HERE, environment
from sim.lives.life import Life
from sim.lives.playing import Played, play
from sim.lives.site import Address, Ran
from sim.lives.verdicts import BrokenPromise, Promise

COMMAND_S_MAX: Final = 120.0
_CHANGES_MAX: Final = 25
"""About as many changes of directories as a restore or a recovery makes."""


@frozen(kw_only=True)
class Setup:
    """What all lives of a run have in common."""

    out: Path
    """Gets the files of each life that breaks a promise."""
    last_release: Path | None = None
    """The program `trine` of the last release."""
    etcdutl: Path | None = None
    planted: str = ""
    """A bug of `sim.planted` for this release's members and commands."""
    patience: float = 1.0
    """The factor for the operator's time limits and the members' election timeout."""

    def trine(self, *, is_old: bool = False) -> list[str]:
        """Return the words that stand for `trine`."""
        if is_old:
            return [str(self.last_release)]
        if self.planted:
            return [sys.executable, "-m", "sim.planted.serve", self.planted, "--"]
        return [sys.executable, "-m", "server.main"]

    def check(self) -> None:
        """Raise ClusterError for a program that does not run: a life would blame the product."""
        programs = [[*self.trine(), "--version"]] if self.planted else []
        programs += [[*self.trine(is_old=True), "serve", "--help"]] if self.last_release else []
        programs += [[str(self.etcdutl), "snapshot", "restore", "--help"]] if self.etcdutl else []
        for words in programs:
            done = subprocess.run(
                words, cwd=HERE, env=environment({}), stdin=subprocess.DEVNULL,
                capture_output=True, text=True, errors="replace", check=False,
            )  # fmt: skip
            if done.returncode:
                raise ClusterError(f"{shlex.join(words)} fails: {done.stderr.strip()}")


def play_for_real(setup: Setup, life: Life, tell: Callable[[str], None]) -> Played:
    """Play a life on real processes. Raises ClusterError and OSError if the harness fails."""
    if life.founding.old_release and setup.last_release is None:
        raise ClusterError("this life begins on the last release: name it with --last-release")
    with tempfile.TemporaryDirectory(prefix="life-") as name:
        root = Path(name).resolve()
        with closing(RealSite(setup, root, begins_old=life.founding.old_release)) as site:
            played = play(life, site, tell)
        if played.broken is None:
            return played
        (root / "life").write_text(str(life))
        (root / "trace").write_text("".join(f"{each}\n" for each in (*played.lines, played.seen)))
        places = (setup.out / f"seed-{life.seed}.{number}" for number in count(1))
        kept = next(each for each in places if not each.exists())
        shutil.copytree(root, kept, symlinks=True, ignore=_sockets)
        return played._replace(seen=f"{played.seen}\n  its logs and files are in {kept}")


class RealSite:
    """Implements `sim.lives.site.Site`.

    With `begins_old` the operator's commands are those of the last release too, until the first
    member of this release starts.
    """

    def __init__(self, setup: Setup, root: Path, *, begins_old: bool = False) -> None:
        self.root = root
        self.patience = setup.patience
        self.flags: Mapping[str, str] = {
            "heartbeat-interval": str(round(100 * setup.patience)),
            "election-timeout": str(round(1000 * setup.patience)),
        }
        self._setup = setup
        self._has_old_commands = begins_old
        self._logs = root / "logs"
        self._logs.mkdir()
        self._registry = Registry(f"{root.name}-{os.getpid()}")
        self._members: list[_Member] = []
        self._addresses: dict[int, Address] = {}
        chance = random.SystemRandom()
        self._network = f"127.{chance.randrange(1, 255)}.{chance.randrange(256)}"

    def address(self, slot: int) -> Address:
        """Return the address of a slot."""
        if slot not in self._addresses:
            self._addresses[slot] = Address(f"{self._network}.{slot + 1}", *free_ports(2))
        return self._addresses[slot]

    def serve(self, at: Address, words: Sequence[str], *, is_old: bool = False) -> "_Member":
        """Start a member. Each start has a log of its own, numbered in their order."""
        self._has_old_commands &= is_old
        names = (each.partition("=")[2] for each in words if each.startswith("--name="))
        name = f"{len(self._members):03}-{next(names, at.host)}"
        process = Process(name, self._logs / f"{name}.log", self._registry)
        self._members.append(_Member(process))
        process.start([*self._setup.trine(is_old=is_old), "serve", *words], HERE, environment({}))
        return self._members[-1]

    def run(self, words: Sequence[str], *, killed_at: float | None = None) -> Ran:
        """Run a command. A kill comes before one of its changes of a directory."""
        if killed_at is None:
            return self._run(self._setup.trine(is_old=self._has_old_commands), words)
        changes = str(int(killed_at * _CHANGES_MAX))
        program = [sys.executable, "-m", "jepsen.lives.interrupted", changes, str(self.root)]
        return self._run(program, words)

    def restore_as_etcd(self, snapshot: Path, data: Path, flags: Mapping[str, str]) -> bool:
        """Run etcdutl; False if there is none. It must accept the snapshot."""
        if self._setup.etcdutl is None:
            return False
        options = (f"--{name}={value}" for name, value in {**flags, "data-dir": data}.items())
        ran = self._run(
            [str(self._setup.etcdutl)], ["snapshot", "restore", str(snapshot), *options]
        )
        if ran.code:
            raise BrokenPromise(Promise.WORKS, f"etcdutl refuses the snapshot: {ran.err}")
        return True

    def close(self) -> None:
        """Kill what still runs. Raises ClusterError if something stays."""
        for member in self._members:
            member.kill()
        if left := self._registry.close():
            raise ClusterError("; ".join(left))

    def _run(self, program: Sequence[str], words: Sequence[str]) -> Ran:
        with subprocess.Popen(
            [*program, *words], cwd=HERE, env=environment({}), stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True, errors="replace",
        ) as process:  # fmt: skip
            try:
                self._registry.record("process", str(process.pid))
                out, err = process.communicate(timeout=COMMAND_S_MAX * self.patience)
            except subprocess.TimeoutExpired:
                raise BrokenPromise(Promise.WORKS, f"{' '.join(words)} does not end") from None
            finally:
                process.kill()
        with (self._logs / "commands.log").open("a", encoding="utf-8") as log:
            log.write(f"$ {' '.join(words)}\n{out}{err}exit code {process.returncode}\n\n")
        return Ran(process.returncode, out, err)


class _Member:
    """Implements `sim.lives.site.Process`."""

    def __init__(self, process: Process) -> None:
        self._process = process

    def code(self) -> int | None:
        if self._process.is_up():
            return None
        code = self._process.exit_code()
        return -signal.SIGKILL if code is None else code

    def output(self) -> str:
        return self._process.log.read_text(encoding="utf-8", errors="replace")

    def stop(self) -> None:
        self._process.signal(signal.SIGTERM)

    def kill(self) -> None:
        """Kill its children too, as systemd does: one that saves a backup would go on writing."""
        if not self._process.is_up():
            return
        self._process.signal(signal.SIGSTOP)
        children = {each: started(each) for each in _children_of(self._process.pid)}
        self._process.kill()
        for pid, began in children.items():
            if why := end(pid, began):
                raise ClusterError(why)


def _children_of(pid: int) -> Iterator[int]:
    for name in filter(str.isdigit, os.listdir("/proc")):
        with suppress(OSError):  # That process has ended meanwhile.
            if f"\nPPid:\t{pid}\n" in Path("/proc", name, "status").read_text(encoding="latin-1"):
                yield int(name)


def _sockets(folder: str, names: list[str]) -> list[str]:
    return [name for name in names if Path(folder, name).is_socket()]
