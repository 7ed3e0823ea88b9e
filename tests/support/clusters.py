"""Clusters of real processes on loopback, formed by --initial-cluster and used through etcdctl."""

import json
import subprocess
import time
from collections.abc import Generator, Sequence
from contextlib import ExitStack, contextmanager
from http.client import HTTPException
from pathlib import Path
from urllib.request import urlopen

from attrs import define, field

from jepsen.environment.ports import free_ports
from tests.support.members import CHECKOUT, Member, trine

SERVING = "ready to serve client requests"
PATIENCE_S = 60.0
LOOK_S = 0.05
QUICK = ("--quota-backend-bytes=200000000",)
PATIENT = ("--dial-timeout=30s", "--command-timeout=30s")
"""In place of etcdctl's 2 s and 5 s; the words of a call may say otherwise."""


@define
class Cluster:
    """Members m1 to mn, each with its own directory and log."""

    directory: Path
    etcdctl: Path
    members: list[Member] = field(factory=list[Member])
    peer_ports: list[int] = field(factory=list[int])
    ctl_flags: tuple[str, ...] = ()

    @classmethod
    def of(
        cls,
        directory: Path,
        etcdctl: Path,
        size: int,
        *flags: str,
        scheme: str = "http",
        own_flags: Sequence[Sequence[str]] = (),
    ) -> "Cluster":
        """Return a cluster of `size` members, which are not started yet."""
        ports = free_ports(2 * size)
        urls = [f"{scheme}://127.0.0.1:{port}" for port in ports[size:]]
        initial = ",".join(f"m{number}={url}" for number, url in enumerate(urls, start=1))
        cluster = cls(directory, etcdctl, peer_ports=ports[size:])
        for number, (port, url) in enumerate(zip(ports, urls, strict=False), start=1):
            member = trine(
                directory / f"m{number}",
                f"--name=m{number}",
                f"--listen-peer-urls={url}",
                f"--initial-advertise-peer-urls={url}",
                f"--initial-cluster={initial}",
                *QUICK,
                *flags,
                *(own_flags[number - 1] if own_flags else ()),
                port=port,
            )
            cluster.members.append(member)
        return cluster

    def start(self) -> None:
        """Start all members, and wait for a leader.

        Members of an older release start first: a majority that is founded without them upgrades
        the cluster, and then refuses them.
        """
        older = [member for member in self.members if member.checkout != CHECKOUT]
        served = [len(member.log_lines(SERVING)) for member in older]
        for member in older:
            member.start(wait=False)
        until = time.monotonic() + PATIENCE_S
        for member, before in zip(older, served, strict=True):
            while member.is_running() and len(member.log_lines(SERVING)) == before:
                assert time.monotonic() < until, f"{member.name} does not serve"
                time.sleep(LOOK_S)
        for member in self.members:
            if member not in older:
                member.start(wait=False)
        for member in self.members:
            member.wait_ready()
        self.leader()

    def wait_whole(self) -> None:
        """Wait until all members of a mixed cluster vote and are healthy, and stay so for a second.

        Release 0.1.1 may turn away a founder that comes late, which then joins anew.
        """
        if len({member.checkout for member in self.members}) == 1:
            return
        until, since = time.monotonic() + PATIENCE_S, time.monotonic()
        while time.monotonic() < since + 1:
            assert time.monotonic() < until, "the mixed cluster does not become whole"
            if not self._is_whole():
                since = time.monotonic()
            time.sleep(LOOK_S)

    def _is_whole(self) -> bool:
        try:
            for member, port in zip(self.members, self.peer_ports, strict=True):
                member.get("/health", 5)
                with urlopen(f"http://127.0.0.1:{port}/control/cluster", timeout=5) as page:
                    if any(each.get("isLearner") for each in json.load(page)["members"]):
                        return False
        except (OSError, HTTPException):
            return False
        return True

    def kill(self) -> None:
        """Kill all running members."""
        with ExitStack() as kills:
            for member in self.members:
                kills.callback(member.kill)

    def ctl(
        self, member: Member, *words: str, stdin: bytes | None = None, timeout_s: float = PATIENCE_S
    ) -> str:
        """Run etcdctl on one member; its output. Raises CalledProcessError, TimeoutExpired."""
        command = [str(self.etcdctl), f"--endpoints={member.endpoint}", *PATIENT]
        command += [*self.ctl_flags, *words]
        done = subprocess.run(
            command, capture_output=True, input=stdin, check=True, timeout=timeout_s
        )
        return done.stdout.decode()

    def status(self, member: Member) -> dict[str, int]:
        """Return the numbers of a member's status."""
        (told,) = json.loads(self.ctl(member, "endpoint", "status", "-w", "json"))
        status = told["Status"]
        return {
            "id": status["header"]["member_id"],
            "leader": status.get("leader", 0),
            "term": status.get("raftTerm", 0),
            "applied": status.get("raftAppliedIndex", 0),
            "revision": status["header"]["revision"],
        }

    def leader(self) -> Member:
        """Wait until all running members follow one leader; return it."""
        until = time.monotonic() + PATIENCE_S
        told: list[tuple[Member, dict[str, int]]] = []
        while time.monotonic() < until:
            told = [(one, self.status(one)) for one in self.members if one.is_running()]
            leaders = {status["leader"] for _, status in told}
            if len(leaders) == 1 and leaders != {0}:
                (leader,) = leaders
                found = [one for one, status in told if status["id"] == leader]
                if found:
                    return found[0]
            time.sleep(LOOK_S)
        raise AssertionError(f"there is no leader: {told}")

    def followers(self) -> list[Member]:
        """Return the running members that do not lead."""
        leader = self.leader()
        return [one for one in self.members if one.is_running() and one is not leader]

    def wait_equal(self) -> None:
        """Wait until all running members have applied the same index."""
        until = time.monotonic() + PATIENCE_S
        told: set[int] = set()
        while time.monotonic() < until:
            told = {self.status(one)["applied"] for one in self.members if one.is_running()}
            if len(told) == 1:
                return
            time.sleep(LOOK_S)
        raise AssertionError(f"they differ: {told}")

    def hashes(self) -> set[str]:
        """The different answers of HashKV of all that run, once they have one newest revision.

        A client that still writes, as kube-apiserver does, can come between two answers.
        """
        until = time.monotonic() + PATIENCE_S
        while True:
            self.wait_equal()
            told = [
                json.loads(self.ctl(one, "endpoint", "hashkv", "-w", "json"))[0]["HashKV"]
                for one in self.members
                if one.is_running()
            ]
            if len({each["header"]["revision"] for each in told}) == 1:
                return {str(each["hash"]) for each in told}
            assert time.monotonic() < until, f"their revisions differ: {told}"


@contextmanager
def running(cluster: Cluster) -> Generator[Cluster]:
    """Start a cluster, and end it in any case."""
    try:
        cluster.start()
        yield cluster
    finally:
        cluster.kill()
