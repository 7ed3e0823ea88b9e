"""A member alone, run turn by turn with its jobs in line, whose files the test damages."""

import gc
import json
from collections import deque
from pathlib import Path
from random import Random

from core.events.inputs import CommandReceived
from core.model.operations import Command, Compact, DeleteRange, LeaseGrant, Put
from core.mvcc.state import State
from core.mvcc.unloading import image_of
from net.disk import RealDisk
from net.etcd.cluster import Cluster
from net.etcd.encode import Encoder
from net.etcd.maintenance import Maintenance
from net.integrity.store_pass import store_pass
from net.observe.metrics import Metrics
from net.observe.telemetry import Logger, Sink
from net.store.batch import Identity
from server.directory.opening import Directory, open_member
from server.process.verifier import attempt
from sim.environment.manual_loop import ManualLoop
from tests.support.driver_world import CONFIG
from tests.support.encryption import OLD, keyring

MARK = b"a value that the test finds in the file"


def directory(path: Path, *, is_encrypted: bool = False) -> Directory:
    """Return a real directory with small segments."""
    where = Directory(
        RealDisk(), str(path), f"{path}/journal", segment_bytes=64 << 10, reserve_bytes=0
    )
    return where.with_keys(keyring(OLD) if is_encrypted else None)


def flip(path: str | Path, at: int | bytes) -> None:
    """Flip a bit at an offset, or in the last occurrence of some bytes."""
    with open(path, "r+b") as file:
        offset = at if isinstance(at, int) else file.read().rindex(at)
        file.seek(offset)
        byte = file.read(1)[0]
        file.seek(offset)
        file.write(bytes([byte ^ 1]))


def content(state: State) -> tuple[object, ...]:
    """Return all that a state holds, in a form to compare."""
    image = image_of(state)
    versions = sorted(image.versions, key=lambda each: each.number)
    return image.state_hash, versions, image.subs, sorted(image.facts.leases), state.resident_bytes


class Alone:
    """The driver and the maintenance of a member without peers."""

    def __init__(self, where: Directory) -> None:
        self.where = where
        self.lines: list[str] = []
        log = Logger(Sink(self.lines.append, lambda: 0))
        self.opened = open_member(where, CONFIG, Metrics(), log, identity=Identity(7, 1))
        gc.unfreeze()
        self.driver = driver = self.opened.driver
        encoder = Encoder(cluster_id=7, member_id=1)
        cluster = Cluster(driver.node, lambda: b"", lambda _urls: 2, driver.metrics)
        self.maintenance = Maintenance(
            driver, cluster, encoder, log, disk=where.disk, directory=where.data, vfs=where.vfs
        )
        self.now_ms = 0
        self.loop = ManualLoop(driver, maintenance=self.maintenance)
        self.jobs = deque()
        self.settle()

    @property
    def state(self) -> State:
        return self.driver.node.state

    def said(self) -> list[str]:
        """Return the log's messages."""
        return [json.loads(line)["msg"] for line in self.lines]

    def turn(self, after_ms: int = 1) -> bool:
        """Take a turn; the jobs of the maintenance wait. Return whether work is left."""
        self.now_ms += after_ms
        io, host = self.loop.turn(self.now_ms), self.loop.host
        of_driver = [each.kind for each in io.jobs]
        self.jobs += [each for each in host.jobs if each[0].kind not in of_driver]
        host.jobs = deque(each for each in host.jobs if each[0].kind in of_driver)
        host.finish_all()
        return bool(host.has_results or io.busy or self.driver.node.proposals_waiting)

    def job(self) -> None:
        """Do the next job of the maintenance."""
        job, done = self.jobs.popleft()
        done(job.run())
        self.turn(0)

    def settle(self, after_ms: int = 500) -> None:
        """Let time pass, and do all work."""
        is_busy = self.turn(after_ms)
        while is_busy or self.jobs:
            if self.jobs:
                self.job()
            is_busy = self.turn()

    def do(self, *commands: Command) -> None:
        """Have commands applied; the jobs of the maintenance wait."""
        self.loop.inbox.inputs.extend([CommandReceived("client", each, 100) for each in commands])
        while self.turn():
            pass

    def fill(self) -> "Alone":
        """Write history, a lease, tombstones and a compaction, and move it all into the file."""
        chance = Random(1)
        self.do(LeaseGrant(5, 600), Put(b"leased", b"", 5))
        for turn in range(3):
            self.do(*(Put(b"k%d" % n, chance.randbytes(1000)) for n in range(20)))
            self.do(DeleteRange(b"k1", b"k2"))
            if not turn:
                self.do(Compact(self.state.revision))
        self.do(Put(b"marked", MARK), Put(b"marked", b"newer"))
        self.settle(2_000)
        self.driver.flush_now(self.now_ms)
        self.driver.store.checkpoint(truncate=True)
        return self

    def perform(self, steps):
        """Run a pass to its end, as the verifier does; return its result."""
        result = None
        while True:
            try:
                work = steps.throw(result) if isinstance(result, Exception) else steps.send(result)
            except StopIteration as end:
                return end.value
            result = attempt(work)

    def verify(self) -> str | None:
        """Read the store; return its damage."""
        self.perform(store_pass(self.driver))
        return self.driver.store.damage

    def restarted(self) -> "Alone":
        """Stop in order, start again, and check that the data is the same."""
        before = content(self.state)
        self.close()
        again = Alone(self.where)
        assert content(again.state) == before
        return again

    def close(self) -> None:
        """Stop as a member does."""
        self.maintenance.close()
        self.maintenance.repair_store()
        self.opened.close()
