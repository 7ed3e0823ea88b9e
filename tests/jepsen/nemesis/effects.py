"""Checks on a real cluster of three that a nemesis has an effect and can be undone.

It is a program of its own, because a process cannot undo its changes of namespace and grpc's
threads: `python -m tests.jepsen.nemesis.effects NAME DIRECTORY [SERVER]`. It exits with 0 if all
checks passed, with 77 and a sentence on stdout if this machine does not support the nemesis,
otherwise with a traceback.
"""

import os
import sys
import threading
import time
from collections.abc import Callable, Generator
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from secrets import token_hex

from attrs import define, frozen

from jepsen.environment import disk
from jepsen.environment.cluster import ClusterError, Need
from jepsen.environment.link_proxy import LinkProxy
from jepsen.environment.machines import Builds, Machines
from jepsen.environment.network import Loopback, Namespaces, Network, why_no_namespaces
from jepsen.environment.registry import Registry
from jepsen.environment.servers import Endpoints, server_of
from jepsen.nemesis.admin_requests import (
    ask,
    contents,
    is_settled,
    leader,
    members,
    status,
    statuses,
    wait_until,
)
from jepsen.nemesis.catalogue import NEMESES, lacks, needs_of
from jepsen.nemesis.fault import Argument, FindingError, InjectedFault, PlannedFault
from net.pb import rpc_pb2 as pb

ABSENT = 77
SIZE = 3
PATIENCE_S = 60.0
QUICK_S = 2.0
KEY, VALUE = b"key", b"value"


class AbsentError(Exception):
    """This machine does not support the nemesis; the text says why."""


@define(eq=False)
class AffectedCluster:
    """One nemesis and the cluster that it affects."""

    name: str
    machines: Machines

    def inject(self, do: str, long_ms: int = 1, **arguments: Argument) -> InjectedFault:
        """Begin one fault on a healthy cluster."""
        self.settle()
        return NEMESES[self.name].begin(
            PlannedFault(0, long_ms, self.name, do, 1, arguments), self.machines
        )

    def settle(self) -> None:
        """Wait until the cluster is healthy."""
        assert wait_until(lambda: is_settled(self.machines), PATIENCE_S), (
            "the cluster does not become healthy"
        )

    def leader(self) -> int:
        """Wait until there is a leader on which all members that answer agree."""
        found: list[int | None] = []

        def is_known() -> bool:
            found.append(leader(self.machines))
            return found[-1] is not None

        assert wait_until(is_known, PATIENCE_S), "there is no leader"
        assert found[-1] is not None
        return found[-1]

    def put(self, number: int, value: bytes = VALUE, timeout_s: float = PATIENCE_S) -> None:
        """Write through a member. Raises ClusterError."""
        request = pb.PutRequest(key=KEY, value=value)
        endpoint = self.machines.client_endpoint(number)
        ask(endpoint, "/etcdserverpb.KV/Put", request, pb.PutResponse, timeout_s)

    def refuses(self, number: int, value: bytes = VALUE) -> bool:
        """Whether a write through a member is not acknowledged in time."""
        try:
            self.put(number, value, QUICK_S)
        except ClusterError:
            return True
        return False

    def assert_others_work_without(self, target: int) -> None:
        """Assert that the other members elect a leader and acknowledge writes."""
        others = [number for number in range(SIZE) if number != target]

        def is_led() -> bool:
            told = statuses(self.machines)
            leaders = {told[n].leader for n in others if n in told}
            ids = {told[n].header.member_id for n in others if n in told}
            return len(leaders) == 1 and leaders <= ids

        assert wait_until(is_led, PATIENCE_S), "the others do not elect one of them"
        self.put(others[0])

    def heal(self, fault: InjectedFault) -> str:
        """Undo the fault, assert that the cluster is healthy, and return its description."""
        return self.healed(fault.release())

    def healed(self, said: str) -> str:
        """Assert that the cluster is healthy after a fault has ended; return `said`."""
        NEMESES[self.name].heal(self.machines)
        self.settle()
        self.put(0)
        return said


def kill(affected: AffectedCluster) -> None:
    target = affected.leader()
    fault = affected.inject("kill", who="leader")
    assert fault.members == (target,)
    assert status(affected.machines.client_endpoint(target)) is None
    affected.assert_others_work_without(target)
    affected.heal(fault)
    fault = affected.inject("loop", who="one")
    assert not affected.machines.is_up(fault.members[0])
    affected.heal(fault)


def pause(affected: AffectedCluster) -> None:
    target = affected.leader()
    fault = affected.inject("pause", who="leader")
    assert fault.members == (target,)
    assert affected.machines.is_up(target)
    assert status(affected.machines.client_endpoint(target)) is None
    affected.assert_others_work_without(target)
    affected.heal(fault)


def partition(affected: AffectedCluster) -> None:
    for how in ("drop", "reset"):
        affected.settle()
        target = affected.leader()
        fault = affected.inject("isolate-leader", how=how)
        affected.assert_others_work_without(target)
        assert wait_until(partial(_has_no_leader, affected, target), PATIENCE_S), (
            "it believes that it leads"
        )
        assert affected.refuses(target)
        affected.heal(fault)


def partition_by_proxy(affected: AffectedCluster) -> None:
    partition(affected)


def loss(affected: AffectedCluster) -> None:
    fault = affected.inject("loss", who="leader", percent=50)
    affected.put((fault.members[0] + 1) % SIZE)
    assert wait_until(lambda: _dropped(affected, fault.members[0]) > 0, PATIENCE_S)
    affected.heal(fault)
    assert _dropped(affected, fault.members[0]) == 0


def lossy(affected: AffectedCluster) -> None:
    how = {"who": "leader", "loss_percent": 20, "delay_ms_max": 0}
    fault = affected.inject("lossy", 600_000, outage_percent=100, **how)
    affected.assert_others_work_without(fault.members[0])
    assert status(affected.machines.client_endpoint(fault.members[0]), PATIENCE_S) is not None
    assert affected.heal(fault).endswith(" packets dropped, 0 passed")
    how = {"who": "all", "loss_percent": 20, "delay_ms_max": 200}
    fault = affected.inject("lossy", outage_percent=0, **how)
    # A write takes two packets, each 100 ms late on average.
    assert _timed(lambda: [affected.refuses(0) for _ in range(20)]) > 2
    dropped, passed = (int(word) for word in affected.heal(fault).split() if word.isdigit())
    assert 0.1 < dropped / (dropped + passed) < 0.3
    assert "NFQUEUE" not in affected.machines.run_in(0, ("iptables", "-t", "mangle", "-S"))


def rate(affected: AffectedCluster) -> None:
    large = bytes(200_000)
    plain_s = min(_timed(lambda: affected.put(affected.leader(), large)) for _ in range(3))
    fault = affected.inject("rate", who="leader", kbit=256)
    # The two followers' copies are 3.2 Mbit. The leader may lose its leadership and the write.
    narrow_s = _timed(lambda: affected.refuses(fault.members[0], large))
    assert narrow_s > plain_s + 1
    affected.heal(fault)


def delay(affected: AffectedCluster) -> None:
    plain_s = min(_timed(lambda: affected.put(affected.leader())) for _ in range(5))
    fault = affected.inject("delay", who="leader", delay_ms=200, jitter_ms=0)
    late_s = _timed(lambda: affected.put(fault.members[0]))
    assert late_s > plain_s + 0.15
    affected.heal(fault)


def clock(affected: AffectedCluster) -> None:
    fault = affected.inject("rate", who="all", percent=150)
    spent_s = _lease_s(affected, ttl_s=6)
    assert 3 < spent_s < 5.5, f"at one and a half times, 6 s are {spent_s:.1f} s"
    affected.heal(fault)
    spent_s = _lease_s(affected, ttl_s=3)
    assert 2.9 < spent_s < 6, f"at the right rate, 3 s are {spent_s:.1f} s"
    fault = affected.inject("jump", who="all", ms=20_000)
    # The jump exceeds all election timeouts at once, so there may be a new election.
    affected.settle()
    spent_s = _lease_s(affected, ttl_s=3)
    assert 2.9 < spent_s < 6, f"after a jump, 3 s are {spent_s:.1f} s"
    affected.heal(fault)


def disk_full(affected: AffectedCluster) -> None:
    fault = affected.inject("full", who="leader", left_bytes=0)
    target = fault.members[0]
    # The journal has preallocated space, so it takes a while until writes fail.
    assert wait_until(lambda: _fills(affected, target), PATIENCE_S), "the disk takes everything"
    affected.assert_others_work_without(target)
    affected.heal(fault)


def disk_eio(affected: AffectedCluster) -> None:
    fault = affected.inject("eio", who="leader", left_bytes=0)
    target = fault.members[0]
    assert disk.is_shut_down(affected.machines.disk_mount(target))
    # A member notices only when it writes.
    assert affected.refuses(target)
    affected.assert_others_work_without(target)
    assert wait_until(lambda: not affected.machines.is_up(target), PATIENCE_S), (
        "it goes on without a disk"
    )
    assert "had ended" in affected.heal(fault)


def disk_power(affected: AffectedCluster) -> None:
    for number in range(20):
        affected.put(0, str(number).encode())
    affected.put(0, b"acknowledged")
    fault = affected.inject("power", who="all", left_bytes=0)
    assert not statuses(affected.machines)
    fault.release()
    affected.settle()
    for number in range(SIZE):
        assert contents(affected.machines.client_endpoint(number))[KEY][0] == b"acknowledged"
    NEMESES[affected.name].heal(affected.machines)


def hang(affected: AffectedCluster) -> None:
    target = affected.leader()
    fault = affected.inject("hang", who="leader")
    assert fault.members == (target,)
    with (affected.machines.disk_mount(target) / disk.PROBE).open("wb", buffering=0) as file:
        file.write(VALUE)
        syncing = threading.Thread(target=os.fsync, args=(file.fileno(),))
        syncing.start()
        try:
            # A member notices only when it writes.
            affected.refuses((target + 1) % SIZE, bytes(5_000))
            affected.assert_others_work_without(target)
            assert syncing.is_alive()
        finally:
            said = fault.release()
            syncing.join()
    assert affected.healed(said) == ""


def rot(affected: AffectedCluster) -> None:
    machines = affected.machines
    for number in range(50):
        affected.put(0, str(number).encode() * 100)
    for do, part in (("snapshot", "store"), ("restart", "journal")):
        fault = affected.inject(do, part=part, who="leader", bits=16)
        (target,) = fault.members
        assert machines.is_up(target)
        try:
            said = fault.release()
        except FindingError as error:
            # etcd's store has no checksums, so it may serve the damage.
            if not machines.lacks(Need.RETURNING):
                raise
            said = str(error)
        print(f"{fault.detail}: {affected.healed(said)}")
        if part == "journal":
            log = machines.log_text(target).lower()
            assert any(word in log for word in ("damaged", "crc mismatch", "wal: ")), said


def corrupt(affected: AffectedCluster) -> None:
    for number in range(50):
        affected.put(0, str(number).encode() * 100)
    for do, part in (("flip", "journal"), ("cut", "journal"), ("flip", "store"), ("cut", "store")):
        fault = affected.inject(do, part=part, who="one")
        assert not affected.machines.is_up(fault.members[0])
        said = affected.heal(fault)
        assert said.startswith(("it refused, with exit code 1: cannot start: ", "it came back")), (
            said
        )


def member(affected: AffectedCluster) -> None:
    machines = affected.machines
    for who, kind in (("leader", "voter"), ("follower", "learner")):
        fault = affected.inject("replace", who=who, **{"as": kind})
        target = fault.members[0]
        left = machines.client_endpoint((target + 1) % SIZE)
        assert len(members(left)) == SIZE - 1
        assert not any(machines.data_directory(target).iterdir())
        assert affected.heal(fault) == "added again"
        assert len(members(left)) == SIZE
    fault = affected.inject("grow", **{"as": "learner"})
    assert len(members(machines.client_endpoint(0))) == SIZE + 1
    affected.heal(fault)
    assert len(members(machines.client_endpoint(0))) == SIZE


def wipe(affected: AffectedCluster) -> None:
    loses_data(affected, "alone", "leader")
    loses_data(affected, "behind", "follower")


def rollback(affected: AffectedCluster) -> None:
    wipe(affected)


def loses_data(affected: AffectedCluster, do: str, who: str) -> None:
    """One member loses its data; writes acknowledged without the lagging members must survive."""
    fault = affected.inject(do, who=who)
    up = next(number for number in range(SIZE) if affected.machines.is_up(number))
    affected.put(up, do.encode())
    assert fault.release().startswith("all members vote again")
    for number in range(SIZE):
        assert contents(affected.machines.client_endpoint(number))[KEY][0] == do.encode()


def admin(affected: AffectedCluster) -> None:
    affected.put(0)
    before = affected.leader()
    assert affected.heal(affected.inject("move-leader")).startswith(
        f"leadership moved from m{before} to "
    )
    assert affected.leader() != before
    assert "restored as of revision" in affected.heal(affected.inject("snapshot"))
    assert affected.heal(affected.inject("defragment")) == "all defragmented"
    assert "exit codes [0, 0, 0]" in affected.heal(affected.inject("restart"))


def upgrade(affected: AffectedCluster) -> None:
    fault = affected.inject("mix")
    assert len(fault.members) == SIZE - 1
    assert all(affected.machines.runs_second_build(number) for number in fault.members)
    affected.heal(fault)
    assert not any(machine.is_second for machine in affected.machines.machines)
    before = [affected.machines.pid(number) for number in range(SIZE)]
    assert "exit codes [0, 0, 0]" in affected.heal(affected.inject("roll"))
    assert not set(before) & {affected.machines.pid(number) for number in range(SIZE)}
    assert all(machine.is_second for machine in affected.machines.machines)
    # From then on no member returns to the first build.
    affected.heal(affected.inject("mix"))
    assert all(machine.is_second for machine in affected.machines.machines)


def _has_no_leader(affected: AffectedCluster, number: int) -> bool:
    told = status(affected.machines.client_endpoint(number))
    return told is not None and not told.leader


def _dropped(affected: AffectedCluster, number: int) -> int:
    """Return how many packets the DROP rules in a member's namespace have matched."""
    table = affected.machines.run_in(number, ("iptables", "-w", "-L", "INPUT", "-v", "-n", "-x"))
    return sum(int(line.split()[0]) for line in table.splitlines() if " DROP " in line)


def _timed(action: Callable[[], object]) -> float:
    began_s = time.monotonic()
    action()
    return time.monotonic() - began_s


def _lease_s(affected: AffectedCluster, ttl_s: int) -> float:
    """Return how long a lease exists, by this process's clock."""
    began_s, endpoint = time.monotonic(), affected.machines.client_endpoint(affected.leader())
    path = "/etcdserverpb.Lease/Lease"
    grant = pb.LeaseGrantRequest(TTL=ttl_s)
    lease = ask(endpoint, f"{path}Grant", grant, pb.LeaseGrantResponse).ID
    left = pb.LeaseTimeToLiveRequest(ID=lease)

    def is_gone() -> bool:
        told = ask(endpoint, f"{path}TimeToLive", left, pb.LeaseTimeToLiveResponse)
        return told.TTL == -1

    assert wait_until(is_gone, PATIENCE_S), "it never ends"
    return time.monotonic() - began_s


def _fills(affected: AffectedCluster, target: int) -> bool:
    """Write 1 MB through another member; return whether this one reports a full disk."""
    affected.put((target + 1) % SIZE, os.urandom(1_000_000))
    told = statuses(affected.machines).get(target)
    return told is not None and any("disk" in error for error in told.errors)


@frozen
class EffectCheck:
    """The function that checks a nemesis, and what its cluster needs."""

    nemesis: str
    run: Callable[[AffectedCluster], None]
    is_loopback: bool = False


CHECKS = {
    "kill": EffectCheck("kill", kill),
    "pause": EffectCheck("pause", pause),
    "partition": EffectCheck("partition", partition),
    "partition-by-proxy": EffectCheck("partition", partition_by_proxy, is_loopback=True),
    "loss": EffectCheck("loss", loss),
    "lossy": EffectCheck("lossy", lossy),
    "rate": EffectCheck("rate", rate),
    "delay": EffectCheck("delay", delay),
    "delay-on-loopback": EffectCheck("delay", delay, is_loopback=True),
    "clock": EffectCheck("clock", clock),
    "disk-full": EffectCheck("disk", disk_full),
    "disk-eio": EffectCheck("disk", disk_eio),
    "disk-power": EffectCheck("disk", disk_power),
    "hang": EffectCheck("hang", hang),
    "rot": EffectCheck("rot", rot),
    "corrupt": EffectCheck("corrupt", corrupt),
    "wipe": EffectCheck("wipe", wipe),
    "rollback": EffectCheck("rollback", rollback),
    "member": EffectCheck("member", member),
    "admin": EffectCheck("admin", admin),
    "upgrade": EffectCheck("upgrade", upgrade),
}


@contextmanager
def cluster(check: EffectCheck, directory: Path, server: str = "trine") -> Generator[Machines]:
    """Form a cluster with everything that the check needs. Raises AbsentError."""
    why_not = "" if check.is_loopback else why_no_namespaces()
    if why_not:
        raise AbsentError(why_not)
    registry, uses = Registry(token_hex(2), directory / "registry"), needs_of([check.nemesis])
    slots = SIZE + (Need.SPARE in uses)
    try:
        network: Network = Loopback(slots) if check.is_loopback else Namespaces(registry, slots)
        network.enter()
        proxied = check.is_loopback or Need.LINKS in uses
        proxies = LinkProxy(network, slots) if proxied else None
        build = server_of(server)
        assert not isinstance(build, Endpoints), "name a server to be started"
        builds = Builds(build, build)
        machines = Machines(SIZE, slots, directory, builds, network, registry, uses, proxies)
        try:
            why_not = lacks(check.nemesis, machines)
            if why_not:
                raise AbsentError(why_not)
            machines.lay_out()
            machines.form()
            assert wait_until(lambda: is_settled(machines), PATIENCE_S)
            for number in range(SIZE):
                machines.trust(number)
            yield machines
            assert machines.custody.close() == []
        finally:
            machines.close()
            network.leave()
    finally:
        left = registry.close()
        assert not left, left


def main(name: str, directory: Path, server: str = "trine") -> int:
    """Run one check."""
    check = CHECKS[name]
    try:
        with cluster(check, directory, server) as machines:
            check.run(AffectedCluster(check.nemesis, machines))
    except AbsentError as error:
        print(error)
        return ABSENT
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1], Path(sys.argv[2]), *sys.argv[3:]))
