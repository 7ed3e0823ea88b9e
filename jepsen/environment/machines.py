"""The members of a run as real processes, each with its own data directory and addresses.

`Machines` implements `jepsen.environment.cluster.Cluster`. It executes operations on members and
links; nemeses and `jepsen.runs.phases` decide when.
"""

import shutil
import signal
import subprocess
import threading
import time
from collections.abc import Callable, Generator, Mapping, Sequence
from contextlib import AbstractContextManager, contextmanager, suppress
from functools import partial
from pathlib import Path
from typing import Final, Protocol

from attrs import define, field, frozen

from jepsen.clients.endpoint import Member
from jepsen.environment import disk
from jepsen.environment.cluster import ClusterError, Links, Need
from jepsen.environment.custody import Custody
from jepsen.environment.equipment import Equipment, run_tool
from jepsen.environment.faketime import ENVIRONMENT, NO_OFFSET, library
from jepsen.environment.network import CLIENT_PORT, PEER_PORT, Network, has_program
from jepsen.environment.ports import free_ports
from jepsen.environment.process import Process
from jepsen.environment.registry import Registry
from jepsen.environment.roles_page import ANSWER_S as ANSWER_S, VOTER as VOTER, Listed, read_roles
from jepsen.environment.servers import Place, Server, Trine, environment

LOOK_S: Final = 0.05
READY_S: Final = 60.0
"""Time limit until all members answer and follow one leader."""
RESTORED: Final = "restored"
DISK_MIB: Final = 512
XFS_MIB: Final = 1024
EQUIPMENT: Final = frozenset({Need.CERTIFICATES, Need.KEYS, Need.SCHEDULED_BACKUPS, Need.TOKENS})


class Proxies(Links, Protocol):
    """Links that go through a proxy."""

    pid_of: Callable[[int], int | None]
    """Returns the process id of a member."""

    def peer_url(self, number: int) -> str:
        """The URL at which others reach a member's peer port."""
        ...

    def close(self) -> None:
        """Close all connections and stop forwarding."""
        ...


@frozen
class Builds:
    """The builds that members run: at first, and after an upgrade."""

    first: Server
    second: Server | None = None


@define(eq=False)
class Machine:
    """One member: its place, process and client connection."""

    place: Place
    process: Process
    member: Member
    is_second: bool = False
    joining: tuple[tuple[str, str], ...] = ()
    token: str = ""


@define(eq=False)
class Machines:
    """Implements `Cluster`, where its methods are described.

    One thread at a time may control a member.
    """

    size: int
    slots: int
    directory: Path
    """The run's output directory: `members/` has the logs, `data/` the data."""
    builds: Builds
    network: Network
    registry: Registry
    uses: frozenset[Need] = frozenset()
    """What the nemeses of this run need. Fake clocks and disks are set up only if needed."""
    proxies: Proxies | None = None
    witnessed_rev: Callable[[], int] = lambda: 1
    """Returns the revision up to which witnesses have seen every event."""
    machines: list[Machine] = field(init=False, factory=list[Machine])
    equipment: Equipment = field(init=False)
    custody: Custody = field(init=False)
    _is_over: bool = False
    _starting: threading.Lock = field(factory=threading.Lock)
    """Held while a process starts, so that none starts after the end of the run."""

    def __attrs_post_init__(self) -> None:
        for folder in ("members", "data", "files"):
            (self.directory / folder).mkdir(parents=True, exist_ok=True)
        provided = frozenset(need for need in self.uses & EQUIPMENT if not self.lacks(need))
        self.equipment = Equipment(self.directory / "files", provided)
        self.equipment.make({f"m{n}": self.network.address(n) for n in range(self.slots)})
        self.custody = Custody(self.data_directory, self._incarnation)
        self.machines = [self._machine(number) for number in range(self.slots)]
        if self.proxies is not None:
            self.proxies.pid_of = self._last_pid

    def _machine(self, number: int) -> Machine:
        name, network, equipment = f"m{number}", self.network, self.equipment
        host = network.address(number)
        client = f"{host}:{network.client_port(number)}"
        peer = f"http://{host}:{network.peer_port(number)}"
        advertised = peer if self.proxies is None else self.proxies.peer_url(number)
        place = Place(
            name,
            self._data(number),
            equipment.client_url(client),
            equipment.peer_url(peer),
            equipment.peer_url(advertised),
            (*equipment.serving_flags(name), *equipment.backup_flags()),
        )
        log = self.directory / "members" / f"{name}.log"
        process = Process(name, log, self.registry)
        return Machine(place, process, Member(equipment.endpoint(client)))

    # ---- the cluster as a whole

    def lay_out(self) -> None:
        """Make the data directories, on separate file systems if a nemesis needs them."""
        for number, machine in enumerate(self.machines):
            if self._has_disks():
                self._make_disk(number)
            machine.place.data.mkdir(parents=True, exist_ok=True)
            machine.place.data.chmod(0o700)

    def _make_disk(self, number: int) -> None:
        mount, below = self.disk_mount(number), self.disk_below(number)
        if self._can_hang():
            self.registry.record("freeze", str(below))
            self.registry.record("mount", str(below))
            disk.make(self.directory / "files" / f"{below.name}.img", below, 2 * XFS_MIB)
        self.registry.record("mount", str(mount))
        if Need.DISKS in self.uses:  # Its faults are those of ext4.
            disk.make(self._image(number), mount, DISK_MIB)
        else:
            disk.make_xfs(self._image(number), mount, XFS_MIB)

    def form(self) -> None:
        """Start all founding members and wait until they follow one leader.

        Raises ClusterError, with the end of the log of a member that does not answer.
        """
        if Need.TOKENS in self.equipment.provided:
            self._grow_by_tokens()
        for number in range(self.size):
            self.start(number)
        self._wait_until(self.leads, self.size)

    def _grow_by_tokens(self) -> None:
        first = self.machines[0].place
        own = (f"--name={first.name}", f"--address={self.address(0)}", f"--data-dir={first.data}")
        self.run_tool("certs", "init", *own, *self.equipment.key_flags())
        self.start(0)
        self._wait_until(lambda: self._leader_of(0) != 0, 1)
        for number in range(1, self.size):
            self.start_by_token(number, 0)
            self._wait_until(partial(self.votes, number), number + 1)

    def _wait_until(self, holds: Callable[[], bool], started: int) -> None:
        """Wait while the cluster forms, of which so many members were started."""
        until = time.monotonic() + READY_S
        while not holds():
            for number in range(started):
                if not self.is_up(number):
                    raise ClusterError(f"{self.name(number)} ended:\n{self._end_of_log(number)}")
            if time.monotonic() > until:
                silent = [n for n in range(started) if self.machines[n].member.status() is None]
                tail = self._end_of_log(silent[0] if silent else 0)
                raise ClusterError(f"no leader after {READY_S:.0f} s:\n{tail}")
            time.sleep(LOOK_S)

    def leads(self) -> bool:
        """Whether all founding members answer and follow the same leader."""
        leaders = {self._leader_of(number) for number in range(self.size)}
        return len(leaders) == 1 and 0 not in leaders

    def _leader_of(self, number: int) -> int:
        reported = self.machines[number].member.status()
        return 0 if reported is None else reported.leader

    def close(self) -> None:
        """Kill all processes and close all connections."""
        with self._starting:
            self._is_over = True
        for number, machine in enumerate(self.machines):
            disk.thaw(self.disk_below(number))
            machine.process.kill()
            machine.member.close()
        if self.proxies is not None:
            self.proxies.close()
        if self._has_disks():
            for number in range(self.slots):
                disk.unmount(self.disk_mount(number))
                disk.unmount(self.disk_below(number))

    def run_tool(self, *words: str) -> str:
        return run_tool(self.builds.first, *words)

    def lacks(self, need: Need) -> str:
        match need:
            case Need.PROCESSES | Need.CERTIFICATES | Need.NEWCOMER:
                return ""
            case Need.NAMESPACES:
                return "" if self.network.has_namespaces else "there are none in this run"
            case Need.IPTABLES:
                return self._tried("iptables", "-w", "-L", "-n")
            case Need.TBF:
                return self._lacks_tbf()
            case Need.LINKS:
                return "" if self.proxies is not None else "members connect to each other directly"
            case Need.FAKETIME:
                if self.builds.first.is_static:
                    return f"{self.builds.first.label} is linked statically"
                return "" if library() else "libfaketime is not installed"
            case Need.DISKS:
                return disk.why_no_disks()
            case Need.SPARE:
                return "" if self.slots > self.size else "all machines are taken"
            case Need.SECOND_BUILD:
                return "" if self.builds.second is not None else "--upgrade-to was not given"
            case Need.RETURNING:
                first = self.builds.first
                if Need.TOKENS in self.uses and not self.lacks(Need.TOKENS):
                    return "a member with an empty disk needs a new token"
                return "" if first.returns else f"{first.label} leaves that to its operator"
            case Need.PACKET_QUEUES:
                rule = ("FORWARD", "-w", "-t", "mangle", "-j", "NFQUEUE", "--queue-bypass")
                return self._tried("iptables", "-A", *rule) or self._tried("iptables", "-D", *rule)
            case Need.HANGING_DISKS:
                return disk.why_no_hanging_disks()
            case Need.KEYS | Need.SCHEDULED_BACKUPS | Need.TOKENS:
                first = self.builds.first
                return "" if isinstance(first, Trine) else f"{first.label} cannot"

    def _lacks_tbf(self) -> str:
        device = self.network.device(0)
        bucket = ("tbf", "rate", "10gbit", "burst", "1mb", "latency", "300ms")
        why = self._tried("tc", "qdisc", "replace", "dev", device, "root", *bucket)
        return why or self._tried("tc", "qdisc", "del", "dev", device, "root")

    def _tried(self, *command: str) -> str:
        """Return why a command cannot be run in a member's namespace; "" if it can."""
        if not self.network.has_namespaces:
            return "there are no namespaces in this run"
        if not has_program(command[0]):
            return f"the program {command[0]} is not installed"
        try:
            self.run_in(0, command)
        except ClusterError as error:
            return str(error)
        return ""

    # ---- processes

    def is_up(self, number: int) -> bool:
        return self.machines[number].process.is_up()

    def start(self, number: int, joining: Sequence[tuple[str, str]] = ()) -> None:
        machine = self.machines[number]
        if machine.process.is_up():
            return
        machine.joining = tuple(joining) or machine.joining
        founders = [(self.name(n), self.peer_url(n)) for n in range(self.size)]
        build = self._build(machine)
        command = build.command(
            machine.place, machine.joining or founders, joins=bool(machine.joining)
        )
        command = [*self.network.entering(number), *command]
        command += [f"--join={machine.token}"] if machine.token else []
        self._start(machine.process, command, build.directory, self._clock(number))

    def start_by_token(self, number: int, through: int) -> None:
        asked = f"--data-dir={self.data_directory(through)}"
        token = self.run_tool("token", "create", self.name(number), asked)
        self.machines[number].token = token.strip()
        self.start(number)

    def _start(
        self, process: Process, command: Sequence[str], directory: Path, more: Mapping[str, str]
    ) -> None:
        """Start a process.

        Raises ClusterError after the end of the run, when a nemesis may still heal.
        """
        with self._starting:
            if self._is_over:
                raise ClusterError("the run is over")
            process.start(command, directory, environment(more))

    def wait_ready(self, number: int, patience_s: float) -> bool:
        until = time.monotonic() + patience_s
        while time.monotonic() < until:
            if not self.is_up(number):
                return False
            if self.machines[number].member.status() is not None:
                return True
            time.sleep(LOOK_S)
        return False

    def stop(self, number: int) -> int:
        return self.machines[number].process.stop()

    def kill(self, number: int) -> None:
        self.machines[number].process.kill()

    def pid(self, number: int) -> int | None:
        return self.machines[number].process.pid if self.is_up(number) else None

    def _last_pid(self, number: int) -> int | None:
        return self.machines[number].process.last_pid

    def pause(self, number: int) -> None:
        self.machines[number].process.signal(signal.SIGSTOP)

    def resume(self, number: int) -> None:
        self.machines[number].process.signal(signal.SIGCONT)

    def exit_code(self, number: int) -> int | None:
        return self.machines[number].process.exit_code()

    def log_text(self, number: int) -> str:
        log = self.machines[number].process.log
        return log.read_text(encoding="utf-8", errors="replace") if log.exists() else ""

    def data_directory(self, number: int) -> Path:
        return self.machines[number].place.data

    def wipe(self, number: int) -> None:
        assert not self.is_up(number), "only the data of a member that is down are deleted"
        self.harm(number)
        for path in self.data_directory(number).iterdir():
            if path.is_dir() and not path.is_symlink():
                shutil.rmtree(path)
            else:
                path.unlink()

    def harm(self, number: int) -> None:
        self.custody.harm(number)

    def trust(self, number: int) -> None:
        self.custody.trust(number)

    def _incarnation(self, number: int) -> str:
        """Return the incarnation that most members name for one; "" if none does."""
        pages = (self._roles(each) for each in range(self.size) if self.is_up(each))
        url = self.peer_url(number)
        named = [page[url].incarnation for page in pages if url in page and page[url].incarnation]
        return max(named, key=named.count, default="")

    def use_second_build(self, number: int, *, second: bool) -> None:
        assert self.builds.second is not None or not second, "there is no second build"
        self.machines[number].is_second = second

    def runs_second_build(self, number: int) -> bool:
        return self.machines[number].is_second

    # ---- names and addresses

    def name(self, number: int) -> str:
        return self.machines[number].place.name

    def client_endpoint(self, number: int) -> str:
        return self.machines[number].member.endpoint

    def peer_url(self, number: int) -> str:
        return self.machines[number].place.advertised_peer_url

    def votes(self, number: int) -> bool:
        if not self._build(self.machines[number]).roles_page:
            return True
        listed = self._roles(number).get(self.peer_url(number))
        return listed is not None and listed.votes

    def _roles(self, number: int) -> Mapping[str, Listed]:
        machine = self.machines[number]
        page = self._build(machine).roles_page
        return read_roles(machine.place, page) if page else {}

    @contextmanager
    def restored(self, snapshot: Path) -> Generator[str]:
        """The restored cluster runs in the clients' namespace, not in a member's."""
        data = self.directory / "data" / RESTORED
        shutil.rmtree(data, ignore_errors=True)
        client, peer = self._spare_addresses()
        build, equipment = self.builds.first, self.equipment
        # Each member's certificate is valid for the loopback address too.
        flags = equipment.serving_flags(self.name(0))
        place = Place(RESTORED, data, equipment.client_url(client), peer, peer, flags)
        restoring = [*build.restoring(snapshot, place), *equipment.key_flags()]
        made = subprocess.run(restoring, cwd=build.directory, capture_output=True, check=False)
        if made.returncode:
            raise ClusterError(f"{snapshot} is not restored: {made.stderr.decode().strip()}")
        process = Process(RESTORED, self.directory / "members" / f"{RESTORED}.log", self.registry)
        command = build.command(place, [(RESTORED, peer)], joins=False)
        self._start(process, command, build.directory, {})
        member = Member(equipment.endpoint(client))
        try:
            _wait_alone(member, process)
            yield member.endpoint
        finally:
            process.kill()
            member.close()
            shutil.rmtree(data, ignore_errors=True)

    def witnessed(self) -> int:
        return self.witnessed_rev()

    # ---- links

    def address(self, number: int) -> str:
        return self.network.address(number)

    def device(self, number: int) -> str:
        return self.network.device(number)

    def run_in(self, number: int, command: Sequence[str]) -> str:
        whole = [*self.network.entering(number), *command]
        try:
            done = subprocess.run(whole, capture_output=True, check=False, text=True)
        except OSError as error:
            raise ClusterError(f"{' '.join(command)}: {error}") from error
        if done.returncode:
            raise ClusterError(f"{' '.join(command)}: {(done.stderr or done.stdout).strip()}")
        return done.stdout

    def within(self, number: int) -> AbstractContextManager[None]:
        return self.network.within(number)

    @property
    def links(self) -> Links:
        assert self.proxies is not None, "these links do not go through a proxy"
        return self.proxies

    # ---- clocks and disks

    def clock_file(self, number: int) -> Path:
        return self.directory / "files" / f"clock-{self.name(number)}"

    def disk_mount(self, number: int) -> Path:
        return self.directory / "disks" / f"m{number}"

    def disk_remount(self, number: int) -> None:
        mount = self.disk_mount(number)
        disk.unmount(mount)
        disk.attach(self._image(number), mount)

    def disk_below(self, number: int) -> Path:
        return self.directory / "disks" / f"below-m{number}"

    def _has_disks(self) -> bool:
        return self._can_hang() or (Need.DISKS in self.uses and not disk.why_no_disks())

    def _can_hang(self) -> bool:
        return Need.HANGING_DISKS in self.uses and not disk.why_no_hanging_disks()

    def _image(self, number: int) -> Path:
        folder = self.disk_below(number) if self._can_hang() else self.directory / "files"
        return folder / f"m{number}.img"

    def _data(self, number: int) -> Path:
        if self._has_disks():
            return self.disk_mount(number) / "data"
        return self.directory / "data" / f"m{number}"

    def _clock(self, number: int) -> Mapping[str, str]:
        """Return the environment variables that let a nemesis change a member's clock."""
        preloaded = library()
        if Need.FAKETIME not in self.uses or preloaded is None:
            return {}
        self.clock_file(number).write_text(NO_OFFSET, encoding="ascii")
        return {
            **ENVIRONMENT,
            "LD_PRELOAD": str(preloaded),
            "FAKETIME_TIMESTAMP_FILE": str(self.clock_file(number)),
        }

    def _build(self, machine: Machine) -> Server:
        second = self.builds.second
        return second if machine.is_second and second is not None else self.builds.first

    def _spare_addresses(self) -> tuple[str, str]:
        """Return an endpoint for clients and a peer URL, which no member uses."""
        if self.network.has_namespaces:
            return f"127.0.0.1:{CLIENT_PORT}", f"http://127.0.0.1:{PEER_PORT}"
        client, peer = free_ports(2)
        return f"127.0.0.1:{client}", f"http://127.0.0.1:{peer}"

    def _end_of_log(self, number: int) -> str:
        with suppress(OSError):
            return self.log_text(number)[-2000:]
        return "no log"


def _wait_alone(member: Member, process: Process) -> None:
    """Wait until a single-member cluster has a leader."""
    until = time.monotonic() + READY_S
    while (answer := member.status()) is None or not answer.leader:
        if not process.is_up() or time.monotonic() > until:
            raise ClusterError(f"the restored cluster does not run: see {process.log}")
        time.sleep(LOOK_S)
