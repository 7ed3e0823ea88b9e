"""A cluster of real processes under load, and the faults that a test causes in it.

A member that was killed, stopped or paused is back before the next fault, and every wait has a
limit. `recorder` records the clients' history, and `judging` checks it.
"""

import os
import signal
import sys
import time
from collections.abc import Callable, Generator, Sequence
from contextlib import contextmanager
from pathlib import Path

from attrs import define, field

from sim.histories.history import History
from sim.histories.ops import Admin, AdminDone, Put, Range, RangeDone
from tests.cluster.blocking_client import BlockingClient
from tests.cluster.clients import Asker, Client, Keeper, Witness
from tests.cluster.shared_recorder import SharedRecorder
from tests.support.clusters import Cluster
from tests.support.members import Member

PATIENCE_S = 60.0
CLIENTS = 8
LOOK_S = 0.02
FLOWS = 20
"""After this many acknowledged writes the cluster counts as working again."""
ASKS_S = 60.0
MEBIBYTE = 1 << 20
NO_ETCDCTL = Path("no etcdctl is needed here")


@define(eq=False)
class Trial:
    """One cluster with its clients and witnesses."""

    cluster: Cluster
    seed: int = 0
    recorder: SharedRecorder = field(factory=SharedRecorder)
    connections: list[BlockingClient] = field(factory=list[BlockingClient])
    witnesses: list[Witness] = field(factory=list[Witness])
    clients: list[Asker] = field(factory=list[Asker])

    # ---- faults

    def kill_leader(self) -> None:
        """SIGKILL the leader; start it again once writes are acknowledged."""
        self._strike([self.leader()])

    def kill_pair(self) -> None:
        """SIGKILL the leader and a follower at the same time."""
        leader = self.leader()
        self._strike([leader, (leader + 1) % len(self.connections)])

    def leave_behind(self, mebibytes: int, behind: int | None = None) -> int:
        """SIGKILL a member, by default a follower; start it again after so many bytes were written.

        Return its number.
        """
        if behind is None:
            behind = (self.leader() + 1) % len(self.connections)
        self._kill(behind)
        self.wait_flow()
        leader = self.leader()
        writer = self.recorder.process()
        for number in range(mebibytes):
            put = Put("big", sys.intern(f"{number}".ljust(MEBIBYTE)))
            asked = self.recorder.invoke(writer, leader, put)
            self.recorder.finish(asked, self.connections[leader].ask(put, ASKS_S))
        self.start(behind)
        self.wait_back(behind)
        return behind

    def _strike(self, struck: Sequence[int]) -> None:
        for number in struck:
            self._kill(number)
        self.wait_flow()
        for number in struck:
            self.start(number)
        for number in struck:
            self.wait_back(number)

    def _kill(self, number: int) -> None:
        self.recorder.fault("kill", number, on=True)
        self.member(number).kill()

    def pause_leader(self, for_s: float) -> None:
        """SIGSTOP the leader for a while."""
        leader = self.leader()
        pid = self.member(leader).pid
        self.recorder.fault("pause", leader, on=True)
        os.kill(pid, signal.SIGSTOP)
        try:
            time.sleep(for_s)
        finally:
            os.kill(pid, signal.SIGCONT)
        self.recorder.fault("pause", leader, on=False)
        self.wait_flow()
        self.wait_back(leader)

    def roll(self) -> None:
        """SIGTERM each member in turn, the leader last as the manual says, and start it again."""
        leader = self.leader()
        for number in [*[n for n in range(len(self.connections)) if n != leader], leader]:
            self.restart(number, self.member(number).checkout)

    def restart(self, number: int, checkout: Path) -> None:
        """SIGTERM a member; start it again with the build of this checkout."""
        self.recorder.fault("stop", number, on=True)
        assert self.member(number).stop() == 0
        self.member(number).checkout = checkout
        self.start(number)
        self.wait_back(number)
        self.wait_flow()

    def start(self, number: int) -> None:
        """Start a member that is down."""
        self.member(number).start(wait=False)
        self.recorder.fault("start", number, on=False)

    # ---- waiting

    def member(self, number: int) -> Member:
        """Return a member by its number from 0."""
        return self.cluster.members[number]

    def leader(self) -> int:
        """Wait for a leader that all answering members follow; return its number."""
        found = -1

        def one_leads() -> bool:
            nonlocal found
            told = [connection.status() for connection in self.connections]
            leaders = {each.leader for each in told if each is not None}
            ids = [None if each is None else each.header.member_id for each in told]
            found = ids.index(*leaders) if len(leaders) == 1 and leaders <= set(ids) else -1
            return found >= 0

        self._wait(one_leads, "there is no leader")
        return found

    def wait_back(self, number: int) -> None:
        """Wait until a member answers and has applied what a leader has by now."""
        self.member(number).wait_ready()
        found: list[int] = []

        def is_told() -> bool:
            told = [each for connection in self.connections if (each := connection.status())]
            found.extend(each.raftAppliedIndex for each in told)
            return bool(found)

        self._wait(is_told, "no member answers")
        wanted = max(found)

        def is_back() -> bool:
            told = self.connections[number].status()
            return told is not None and told.raftAppliedIndex >= wanted

        self._wait(is_back, "it does not catch up")

    def wait_flow(self) -> None:
        """Wait until writes are acknowledged again."""
        wanted = self.recorder.newest + FLOWS
        self._wait(lambda: self.recorder.newest >= wanted, "no writes are acknowledged")

    def _wait(self, holds: Callable[[], bool], what: str) -> None:
        until = time.monotonic() + PATIENCE_S
        while not holds():
            assert time.monotonic() < until, what
            time.sleep(LOOK_S)

    # ---- the end

    def finish(self) -> History:
        """Wait until all is idle, look at all members, and return the history.

        Each member is read, tells its hash, and sends its whole history to a new witness.
        """
        recorder = self.recorder
        recorder.heal()
        self.wait_flow()
        for client in self.clients:
            client.stop()
        for client in self.clients:
            client.join()
        asker = recorder.process()
        for what in (Range("\0", "\0"), Admin("hash")):
            for number, connection in enumerate(self.connections):
                asked = recorder.invoke(asker, number, what)
                told = connection.ask(what, ASKS_S)
                recorder.finish(asked, told)
                assert isinstance(told, RangeDone | AdminDone), f"{what} on {number}: {told}"
        late = [
            Witness(recorder, connection, number)
            for number, connection in enumerate(self.connections)
        ]
        for witness in late:
            witness.start()
        self.witnesses += late
        for witness in self.witnesses:
            witness.finish(recorder.newest, PATIENCE_S)
        for witness in self.witnesses:
            witness.join()
        return recorder.end()

    def close(self) -> None:
        """End all processes that still run."""
        threads: list[Asker | Witness] = [*self.clients, *self.witnesses]
        for client in self.clients:
            client.give_up()
        for witness in self.witnesses:
            witness.stop()
        self.cluster.kill()
        for connection in self.connections:
            connection.close()
        for thread in threads:
            if thread.is_alive():
                thread.join(PATIENCE_S)


@contextmanager
def under_load(
    directory: Path,
    size: int,
    *,
    seed: int = 0,
    clients: int = CLIENTS,
    checkouts: Sequence[Path] = (),
) -> Generator[Trial]:
    """Form a cluster and start clients and witnesses; end everything after the body.

    `checkouts` says whose build each member runs; by default all run this one.
    """
    trial = Trial(Cluster.of(directory, NO_ETCDCTL, size), seed)
    for member, checkout in zip(trial.cluster.members, checkouts, strict=False):
        member.checkout = checkout
    for member in trial.cluster.members:
        # Forked members would found the cluster before those of another build have started.
        member.may_fork = not checkouts
    try:
        for member in trial.cluster.members:
            member.start(wait=False)
        for member in trial.cluster.members:
            member.wait_ready()
        trial.cluster.wait_whole()
        trial.connections = [BlockingClient(member.endpoint) for member in trial.cluster.members]
        trial.leader()
        for number, connection in enumerate(trial.connections):
            trial.witnesses.append(Witness(trial.recorder, connection, number))
        trial.clients = [Client(trial.recorder, trial.connections, n, seed) for n in range(clients)]
        for slot in range(clients, clients + clients // 2):
            trial.clients.append(Keeper(trial.recorder, trial.connections, slot, seed))
        for thread in (*trial.witnesses, *trial.clients):
            thread.start()
        trial.wait_flow()
        yield trial
    finally:
        trial.close()
