"""Maintenance: the jobs of whole members overlap and fail, lose nothing, and leave nothing behind.

Defragmentation, backups, hashes, checkpoints, key rotation, repairs and snapshots between members
follow each other within milliseconds, on the shipped loop, journal and SQLite of tier 2. All audits
and checks of that tier apply. Without faults each job succeeds, or names the job that it met. After
the faults each succeeds, no copy is left on a disk, and no file needs an old key.
"""

import re
from collections.abc import Iterator, Sequence
from enum import Enum, auto
from functools import partial
from typing import Final

from attrs import evolve

from core import node
from net.event_loop.driver import Driver
from net.peers import snapshots
from server.directory.layout import WAS_DAMAGED
from sim.check import check
from sim.check.verdict import lines
from sim.consensus import engines
from sim.environment.disk import DiskFaults
from sim.environment.platter import Survival
from sim.environment.swapping import swapped
from sim.environment.world import World
from sim.fuzzers.fuzzer import Actions, Fuzzer, Setting, same
from sim.histories import wording
from sim.histories.history import History
from sim.histories.ops import Admin, Compact, Delete, Failed, Op, Put, Range, Result, Txn, Unknown
from sim.histories.recorder import Recorder
from sim.plans.plan import Options
from sim.tier_2.keys import RELOAD_MS
from sim.tier_2.tier2 import Tier2Cluster, live

_KEYS: Final = tuple(f"k{number}" for number in range(6))
_JOBS: Final = Admin("defragment"), Admin("snapshot"), Admin("hash")
_OVERLAPS: Final = ("defragmenting", "taking over a snapshot", "not received the cluster's data")
_POINTS: Final = (
    "checkpoint", "defragment", "switch", "snapshot", "prepare", "free", "store", "sync", "install",
    "receive",
)  # fmt: skip
_SURVIVALS: Final[tuple[Survival, ...]] = ("none", "none", "prefix", "subset", "all")
_DEADLINE_MS: Final = 8_000
_SETTLE_MS: Final = 30_000
_REST_MS: Final = 15_000
_VERIFY_MS: Final = 600
_MARK_EVERY: Final = 8
_LASTING: Final = re.compile(r"/member/(LOCK|format|peers|reserve|journal/\d+\.seg)")


class _Faults(Enum):
    """What a run does to disks. Damage and crashes together would rightly end a member."""

    NONE = auto()
    CRASHES = auto()
    FULL_DISKS = auto()
    BOTH = auto()
    ROT = auto()


class MaintenanceFuzzer(Fuzzer):
    """One member or three, and clients that do not wait for each other."""

    STEPS = 70

    def __init__(self, setting: Setting) -> None:
        super().__init__(setting)
        pick, self._faults = self.pick, self.pick(*_Faults)
        self._harmed: set[int] = set()
        """The members whose disk failed or changed a bit: only they may report a repair."""
        members = pick(1, 1, 1, 3)
        self.cleanup.enter_context(swapped(engines, "KEPT_ENTRIES", pick(0, 0, 5)))
        self.cleanup.enter_context(swapped(snapshots, "BACKUP_KEPT_MS", pick(0, 500)))
        if members > 1:  # They compare their state hashes, and must not find a difference.
            self.cleanup.enter_context(swapped(node, "MARK_EVERY", _MARK_EVERY))
        self._options = Options(
            members=members,
            engine="raft" if members > 1 else pick("local", "raft"),
            apply_commands=pick(1, 256),
            slices=pick(0, 2),
            strict_directories=self.odds(0.5),
            segment_bytes=pick(4 << 10, 16 << 10),
            key_rotation_ms=pick(0, 0, 1_000),
            verify_ms=_VERIFY_MS if self._faults is _Faults.ROT else pick(0, 0, _VERIFY_MS),
        )
        self.note(self._options, "faults:", self._faults)
        self._world = World(self.chance.getrandbits(32))
        self._recorder = Recorder(History(), lambda: self._world.now_us)
        self._revision = 1
        self._cluster: Tier2Cluster

    def actions(self) -> Actions:
        crashes = self._faults in (_Faults.CRASHES, _Faults.BOTH)
        return {
            self._write: 22, self._read: 2, self._compact: 4, self._defragment: 7, self._back_up: 7,
            self._hash: 2, self._cut_log: 3, self._slow_down: 3, self._start: 8 * crashes,
            self._leave_behind: 3 * (self._options.members > 1), self._crash: 2 * crashes,
            self._crash_in_job: 3 * crashes, self._fail_disk: crashes, self._stop: crashes,
            self._fill_disk: 6 * (self._faults in (_Faults.FULL_DISKS, _Faults.BOTH)),
            self._rot: 4 * (self._faults is _Faults.ROT),
        }  # fmt: skip

    def run(self) -> None:
        failures: list[AssertionError] = []

        async def script(cluster: Tier2Cluster) -> None:
            self._cluster = cluster
            try:
                await self._play()
            except AssertionError as error:  # The members must end in order first.
                failures.append(error)
                for machine in cluster.machines:
                    logged = [line for line in machine.lines if '"level":"info"' not in line]
                    for line in logged[-3:]:
                        self.note(f"m{machine.number} logged", line[line.find('"msg"') :].strip())

        live(self._world, self._options, script)
        if failures:
            raise failures[0]

    def finish(self) -> None:
        for machine in self._cluster.machines:
            self._cluster.crash_at(machine.number, "", 0, machine.start)
            machine.disk.faults = DiskFaults()
            machine.traits.slow_us = machine.traits.slow_job_us = 0

    async def _play(self) -> None:
        await self._settle()
        for action in self.course():
            self.perform(action)
            await self._pass(self.vary("pause", 0, 0, 1, 3, 10, 40, 250))
        self.finish()
        await self._settle()
        await self._try_all_jobs()
        await self._rest()
        self.note("all members lose power")
        for machine in self._cluster.machines:
            machine.end("none")
        await self._settle()
        await self._finished(Range("k", "l"))
        self._judge()

    # Time.

    async def _pass(self, ms: int) -> None:
        await self._cluster.advance(self._world.now_us + ms * 1000)
        self._require_sound()

    def _require_sound(self) -> None:
        if (error := self._cluster.broken()) is not None:
            raise error
        for name, (_, words) in self._cluster.audit.found.items():
            raise AssertionError(f"{name}: {words}")

    async def _settle(self) -> None:
        end_us = self._world.now_us + _SETTLE_MS * 1000
        while missing := self._cluster.settled():
            assert self._world.now_us < end_us, f"without faults: {missing}"
            self._start()
            await self._pass(50)

    async def _finished(self, *ops: Op) -> None:
        """Require that every member performs each operation, in a few attempts."""
        for op in ops:
            for member in range(self._options.members):
                for _ in range(20):
                    results = self._ask(op, member)
                    while not results:
                        await self._pass(10)
                    if not isinstance(results[0], Failed | Unknown):
                        break
                    self._start()  # It may have been shutting down.
                    await self._pass(500)
                else:
                    raise AssertionError(f"without faults m{member} never performs {op}")

    # After the faults.

    async def _try_all_jobs(self) -> None:
        if self._faults in (_Faults.FULL_DISKS, _Faults.BOTH):
            await self._pass(1_500)  # A member tries its disk once a second.
            await self._finished(*(Admin("disarm", at) for at in range(self._options.members)))
        await self._finished(Put("k0", "last"), *self.chance.sample(_JOBS, self.pick(0, 0, 3)))

    async def _rest(self) -> None:
        """Wait until the members have nothing left to do; then take the old keys away."""
        healed_ms = self._world.now_us // 1000
        # The pass that is under way may be beyond the last flipped bit.
        passes = 2 * (self._faults is _Faults.ROT)
        verified = [each.metrics.verifications_total + passes for each in self._drivers()]
        await self._pass(2 * RELOAD_MS * bool(self._options.key_rotation_ms))
        end_us = self._world.now_us + _REST_MS * 1000
        while left := next(self._left_over(verified), ""):
            assert self._world.now_us < end_us, f"long after the last job {left}"
            await self._pass(100)
        self._cluster.audit_stores()
        for machine in self._cluster.machines:
            machine.traits.keys = evolve(machine.traits.keys, kept_from_ms=healed_ms)

    def _drivers(self) -> Iterator[Driver]:
        for machine in self._cluster.machines:
            assert machine.running is not None, f"m{machine.number} has ended"
            yield machine.running.opened.driver

    def _left_over(self, verified: Sequence[int]) -> Iterator[str]:
        for machine, driver in zip(self._cluster.machines, self._drivers(), strict=True):
            name, disk = f"m{machine.number}", machine.disk
            if driver.metrics.verifications_total < verified[machine.number]:
                yield f"{name} does not verify its files"
            for path in disk.paths():
                is_trace = machine.number in self._harmed and path.endswith(f"/{WAS_DAMAGED}")
                if not (path.startswith(driver.store.path) or _LASTING.fullmatch(path) or is_trace):
                    yield f"{name} keeps {path}"
            for path in disk.open_files.values():
                if path not in disk.paths():
                    yield f"{name} holds the deleted file {path} open"
            if driver.store.meta.revision < driver.node.state.revision:
                yield f"{name} does not write its store"
            if driver.space.is_full:
                yield f"{name} takes its disk for full"
            if driver.metrics.encryption_keys_needed > 1:
                yield f"{name} needs an old key"
            if driver.metrics.damaged_files:
                yield f"{name} does not repair its files"

    def _judge(self) -> None:
        cluster, history = self._cluster, self._recorder.history
        self._recorder.end()
        self._recorder.excuse(cluster.excused)
        history.log = cluster.logged()
        cluster.audit.end(history.log)
        self._require_sound()
        if (error := cluster.contradiction()) is not None:
            raise error
        broken = [" ".join(" ".join(lines(e)).split()) for e in check(history) if e.is_violation]
        same("broken guarantees", broken[:1], [])

    # Clients.

    def _ask(self, op: Op, member: int | None = None, ms: int = _DEADLINE_MS) -> list[Result]:
        """Send an operation. Return a list that gets its result."""
        results: list[Result] = []
        at = self._member() if member is None else member
        number = self._recorder.invoke(len(self._steps), at, op)
        self.note(f"{self._world.now_us // 1000} ms: call {number} to m{at}:", wording.brief(op))

        def answered(result: Result) -> None:
            self.note(f"{self._world.now_us // 1000} ms: call {number} ->", wording.told(result))
            self._recorder.finish(number, result)
            results.append(result)
            if not isinstance(result, Failed | Unknown):
                self._revision = max(self._revision, result.rev)
            elif op in _JOBS[:2] and self._faults is _Faults.NONE and ms == _DEADLINE_MS:
                is_explained = any(each in wording.told(result) for each in _OVERLAPS)
                assert is_explained, f"without a fault of the disk, call {number} fails"

        self._cluster.ask(at, op, ms, answered)
        return results

    def _member(self) -> int:
        """Return a member. In some runs most steps meet at the last one."""
        count = self._options.members
        return count - 1 if self.flag("same member", 0.7) else self.chance.randrange(count)

    def _write(self) -> None:
        for _ in range(self.vary("writes at once", 1, 1, 2, 6)):
            value = f"{len(self._steps)}:" + "x" * self.vary("value size", 0, 50, 600, 5_000)
            one, other = sorted(self.chance.sample(_KEYS, 2))
            both = Txn((), (Put(one, value), Put(other, value)))
            writes: tuple[Op, ...] = Put(one, value), Put(other, value), both, Delete(one, other)
            self._ask(self.pick(*writes), self.chance.randrange(self._options.members))

    def _read(self) -> None:
        self._ask(Range("k", "l", self.pick(0, self.chance.randint(1, self._revision))))

    def _compact(self) -> None:
        self._ask(Compact(max(1, self._revision - self.pick(0, 3)), self.flag("physical", 0.3)))

    def _job(self, op: Op) -> None:
        self._ask(op, ms=self.pick(2, 8, 30) if self.flag("client leaves", 0.2) else _DEADLINE_MS)

    def _defragment(self) -> None:
        self._job(Admin("defragment"))

    def _back_up(self) -> None:
        self._job(Admin("snapshot"))

    def _hash(self) -> None:
        self._job(Admin("hash"))

    # Members.

    def _noted_member(self, *words: object) -> int:
        self.note(f"m{(member := self._member())}", *words)
        return member

    def _cut_log(self) -> None:
        for member in range(self._options.members):
            self._cluster.snapshot(member)

    def _leave_behind(self) -> None:
        """A member misses writes that the others cut from their logs, and so needs a snapshot."""
        member, leader = self._member(), self._cluster.leader()
        if leader is None:
            return
        member = (member + (member == leader)) % self._options.members
        self.note(f"m{member} is cut off")
        self._cluster.network.cut_off(member, self.pick(80, 300))
        for _ in range(3):
            self._ask(Put(self.pick(*_KEYS), f"{len(self._steps)}:"), leader)
        self._world.after(30, self._cut_log)
        self._world.after(60, partial(self._cluster.network.reset, member, leader))

    def _slow_down(self) -> None:
        job_ms, sync_ms = self.pick(0, 5, 30, 100), self.pick(0, 0, 0, 10)
        member = self._noted_member(f"takes {job_ms} ms for a job, and {sync_ms} for a sync")
        self._cluster.jobs_slow(member, job_ms)
        self._cluster.disk_slow(member, sync_ms)

    def _start(self) -> None:
        for machine in self._cluster.machines:
            if not machine.is_up:
                self.note(f"m{machine.number} starts")
                machine.start()

    def _stop(self) -> None:
        self._cluster.stop(self._noted_member("shuts down"))

    def _end(self, member: int, survival: Survival) -> None:
        self.note(f"m{member} ends; unsynced writes that survive:", survival)
        self._cluster.crash(member, survival)

    def _crash(self) -> None:
        self._end(self._member(), self.pick(*_SURVIVALS))

    def _crash_in_job(self) -> None:
        point, hits = f"{self.pick(*_POINTS)}.{self.pick('before', 'after')}", 1
        if self.odds(0.5):
            point, hits = "disk", self.chance.randint(1, 60)
        member = self._noted_member(f"will end at {point}, pass {hits}")
        end = partial(self._end, member, self.pick(*_SURVIVALS))
        self._cluster.crash_at(member, point, hits, end)

    def _fail_disk(self) -> None:
        self._harmed.add(member := self._noted_member("will get an I/O error"))
        disk = self._cluster.machines[member].disk
        disk.faults.error_from = disk.operations + self.chance.randint(1, 60)

    def _fill_disk(self) -> None:
        room = self.pick(None, None, 0, 5_000, 30_000, 60_000)
        words = "has enough room" if room is None else f"has {room} bytes left"
        disk = self._cluster.machines[self._noted_member(words)].disk
        disk.faults.capacity_bytes = None if room is None else disk.used_bytes + room

    def _rot(self) -> None:
        file, place = self.pick("store", "store", "journal"), self.chance.randrange(1_000)
        member = self._noted_member(f"gets a flipped bit in its {file}, at {place} of 1000")
        self._harmed.add(member)
        self._cluster.rot(member, file, at_permille=place, bit=self.chance.randrange(8))
