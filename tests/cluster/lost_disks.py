"""Kill and start three members in every order, while one of them has lost its disk.

    python -m tests.cluster.lost_disks                    20 runs of this build, some 40 minutes
    python -m tests.cluster.lost_disks etcd:PATH          the same of an etcd, or trine:CHECKOUT
    python -m tests.cluster.lost_disks --runs 3           three of the 20 runs
    python -m tests.cluster.lost_disks --parallel 3       three runs at a time

The members have all connected to each other before. In an order such as `cbabca` the first
occurrence of a letter is a SIGKILL of that member, the second its start by the unchanged command;
b's disk is emptied while it is down. The runs share all 90 orders. In a run the members take turns
in losing their disk, and the next order begins once all three vote again. Clients write all the
time.

A cluster that does not become whole again in time needs an operator's command. That is counted, and
the member is replaced as the manual says, so that the run can go on.
"""

import sys
import threading
import time
from argparse import ArgumentParser, RawDescriptionHelpFormatter
from collections.abc import Generator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from itertools import permutations
from pathlib import Path
from secrets import token_hex
from statistics import median
from tempfile import TemporaryDirectory

from attrs import define, field, frozen

from jepsen.environment.cluster import ClusterError
from jepsen.environment.machines import Builds, Machines
from jepsen.environment.network import Loopback
from jepsen.environment.registry import Registry
from jepsen.environment.servers import Endpoints, Server, server_of
from jepsen.nemesis.admin_requests import contents, is_settled, statuses, wait_until
from jepsen.nemesis.member import replace_member
from sim.histories.ops import Put, PutDone
from tests.cluster.blocking_client import BlockingClient

SIZE = 3
RUNS = 20
ORDERS = tuple(sorted({"".join(order) for order in permutations("aabbcc")}))
"""Each letter is killed and started once; b starts without its disk."""
LOSER = "b"
STEP_S = 2.5
"""Writes get so long after each step to succeed again; without a quorum they cannot."""
FLOWS = 5
WHOLE_S = 60.0
REFUSALS = 3
"""A member that exits this often while all others are up needs an operator's command."""
ASK_S = 1.0
RATE = 100
"""The most writes a second of each client."""


@define(eq=False)
class Writers:
    """A client for each member, which writes keys that no other client writes."""

    endpoints: Sequence[str]
    prefix: str
    rate: int = RATE
    acknowledged: dict[bytes, bytes] = field(factory=dict[bytes, bytes])
    _over: threading.Event = field(factory=threading.Event)
    _threads: list[threading.Thread] = field(factory=list[threading.Thread])

    def begin(self) -> None:
        """Start to write."""
        for number in range(len(self.endpoints)):
            self._threads.append(threading.Thread(target=self._write, args=(number,)))
            self._threads[-1].start()

    def end(self) -> None:
        """Stop writing, and wait for all answers."""
        self._over.set()
        for thread in self._threads:
            thread.join()

    def flow(self) -> bool:
        """Wait for acknowledged writes until the next step is due; return whether they came."""
        wanted = len(self.acknowledged) + FLOWS
        return wait_until(lambda: len(self.acknowledged) >= wanted, STEP_S)

    def _write(self, member: int) -> None:
        connection, number = BlockingClient(self.endpoints[member]), 0
        try:
            while not self._over.wait(1 / self.rate):
                number += 1
                key, value = f"{self.prefix}/{member}/{number}", token_hex(4)
                if isinstance(connection.ask(Put(key, value), ASK_S), PutDone):
                    self.acknowledged[key.encode()] = value.encode()
        finally:
            connection.close()


@frozen
class Outcome:
    """The result of one order."""

    order: str
    written: int
    lost: int
    """Acknowledged writes that some member lacks in the end."""
    differing: int
    """Keys that differ between two members in the end, and did not before."""
    back_s: float | None
    """Seconds from the last start until all three vote and are equal; None if it took a command."""

    def __str__(self) -> str:
        back = (
            "took a command" if self.back_s is None else f"three voters after {self.back_s:.1f} s"
        )
        told = f"{self.written} written, {self.lost} lost, {self.differing} differ, {back}"
        return f"{self.order}  {told}"


@define(eq=False)
class Stage:
    """One cluster whose members are killed and started."""

    machines: Machines
    rate: int = RATE
    is_usable: bool = True
    """Whether another order can run: all three members vote."""
    _up: set[int] = field(factory=lambda: set(range(SIZE)))
    _kept: dict[bytes, bytes] = field(factory=dict[bytes, bytes])
    """What was acknowledged so far, without the writes already counted as lost."""
    _differing: set[bytes] = field(factory=set[bytes])
    _played: int = 0

    def play(self, order: str) -> Outcome:
        """Run one order on a cluster that is whole."""
        loser = self._played % SIZE
        self._played += 1
        members = {LOSER: loser, "a": (loser + 1) % SIZE, "c": (loser + 2) % SIZE}
        endpoints = [self.machines.client_endpoint(number) for number in range(SIZE)]
        writers = Writers(endpoints, f"{self._played}", self.rate)
        writers.begin()
        try:
            writers.flow()
            for letter in order:
                self._step(members[letter], loses=letter == LOSER)
                writers.flow()
            back_s = self._whole_after_s()
        finally:
            writers.end()
        if back_s is None:
            self._replace(loser)
        self._kept |= writers.acknowledged
        lost, differing = self._compare()
        return Outcome(order, len(writers.acknowledged), lost, differing, back_s)

    def _step(self, number: int, *, loses: bool) -> None:
        """Kill a member, or start it."""
        if number in self._up:
            self._up.remove(number)
            self.machines.kill(number)
            if loses:
                self.machines.wipe(number)
        else:
            self._up.add(number)
        self._supervise()

    def _supervise(self) -> int:
        """Start each member that should be up and is not, as systemd would; return how many."""
        ended = [number for number in self._up if not self.machines.is_up(number)]
        for number in ended:
            self.machines.start(number)
        return len(ended)

    def _whole_after_s(self) -> float | None:
        """Wait until all vote and are equal; None if that does not happen without a command."""
        began_s, refusals = time.monotonic(), 0
        while not wait_until(lambda: is_settled(self.machines), 1.0):
            refusals += self._supervise()
            if refusals >= REFUSALS or time.monotonic() > began_s + WHOLE_S:
                return None
        return time.monotonic() - began_s

    def _replace(self, number: int) -> None:
        """Remove the member that lost its disk, and add it again, empty."""
        try:
            replace_member(self.machines, number)
        except ClusterError:
            self.is_usable = False

    def _compare(self) -> tuple[int, int]:
        """Return how many acknowledged writes some member lacks, and how many keys newly differ."""
        # Compare at one revision: a write without an answer may be committed between two reads.
        endpoints = [self.machines.client_endpoint(number) for number in range(SIZE)]
        revision = max(
            (each.header.revision for each in statuses(self.machines).values()), default=0
        )
        held = []
        # After a split some members do not have that revision: then their newest one counts.
        for endpoint in endpoints:
            with suppress(ClusterError):
                try:
                    held.append(contents(endpoint, revision))
                except ClusterError:
                    held.append(contents(endpoint))
        if not held:
            self.is_usable = False
            return len(self._kept), 0
        lost = [
            key
            for key, value in self._kept.items()
            if any(key not in each or each[key][0] != value for each in held)
        ]
        for key in lost:
            del self._kept[key]
        keys = {key for each in held for key in each} - self._differing
        differing = {key for key in keys if len({each.get(key) for each in held}) > 1}
        self._differing |= differing
        return len(lost), len(differing)


@contextmanager
def formed(server: Server, directory: Path, rate: int = RATE) -> Generator[Stage]:
    """Form a cluster whose members have all connected to each other; end it after the body."""
    registry = Registry(token_hex(3), directory / "registry")
    network = Loopback(SIZE)
    machines = Machines(SIZE, SIZE, directory, Builds(server), network, registry)
    try:
        machines.lay_out()
        machines.form()
        if not wait_until(lambda: is_settled(machines), WHOLE_S):
            raise ClusterError("the cluster does not form")
        yield Stage(machines, rate)
    finally:
        machines.close()
        registry.close()


def run(server: Server, orders: Sequence[str], rate: int = RATE) -> Generator[Outcome]:
    """Run orders one after another on one cluster; start a new one where that cannot go on."""
    left = list(orders)
    while left:
        place = TemporaryDirectory(prefix="lost-disks-")
        with place as directory, formed(server, Path(directory), rate) as stage:
            while left and stage.is_usable:
                yield stage.play(left.pop(0))


def share(number: int) -> tuple[str, ...]:
    """Return the orders of one of the runs."""
    return ORDERS[number::RUNS]


def summary(outcomes: Sequence[Outcome]) -> str:
    """Return all figures of some orders in a few lines."""
    back_s = [each.back_s for each in outcomes if each.back_s is not None]
    spread = f"median {median(back_s):.1f} s, longest {max(back_s):.1f} s" if back_s else "never"
    return (
        f"{len(outcomes)} orders, {sum(each.written for each in outcomes)} acknowledged writes\n"
        f"acknowledged writes lost: {sum(each.lost for each in outcomes)}, "
        f"in {sum(each.lost > 0 for each in outcomes)} orders\n"
        f"keys that members hold differently: {sum(each.differing for each in outcomes)}, "
        f"in {sum(each.differing > 0 for each in outcomes)} orders\n"
        f"three voters without a command: {len(back_s)} of {len(outcomes)} orders; {spread}"
    )


def main() -> int:
    """Run and print; return 0 only if no write was lost and all became whole without a command."""
    words = ArgumentParser(description=__doc__, formatter_class=RawDescriptionHelpFormatter)
    words.add_argument("server", nargs="?", default="trine", help="trine, etcd:PATH")
    words.add_argument("--runs", type=int, default=RUNS, help=f"how many of the {RUNS} runs")
    words.add_argument("--parallel", type=int, default=1, help="runs at the same time")
    words.add_argument("--rate", type=int, default=RATE, help="writes a second of each client")
    asked = words.parse_args()
    server = server_of(asked.server)
    assert not isinstance(server, Endpoints), "members are killed: name a server to be started"
    outcomes: list[Outcome] = []
    is_interrupted = threading.Event()

    def play(number: int) -> None:
        for outcome in run(server, share(number), asked.rate):
            outcomes.append(outcome)
            print(f"{number + 1:3}  {outcome}", flush=True)
            if is_interrupted.is_set():
                return

    with ThreadPoolExecutor(asked.parallel) as pool:
        try:
            list(pool.map(play, range(asked.runs)))
        finally:
            is_interrupted.set()  # After an error or Ctrl-C, each run ends with its order.
    print(summary(outcomes))
    return int(any(each.lost or each.differing or each.back_s is None for each in outcomes))


if __name__ == "__main__":
    sys.exit(main())
