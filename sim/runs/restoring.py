"""Restores a new cluster from a backup that was taken during a run, and checks what it contains.

The first run is any plan, with its faults; one member's snapshot is downloaded during it. Writes
acknowledged after the backup are lost, as an operator expects. The new cluster must have:

    content     all keys with their values and versions, as of one revision of the first run
    revision    the backup's, raised by the requested number: no client sees a revision twice
    history     compacted: reads and watches below that revision are refused
    members     the same data on every member
"""

from collections.abc import Callable
from random import Random
from typing import Final

from attrs import define, field

from net.backup.snapshot import restore
from net.raft.replicator import Entry
from net.store.batch import Identity, Meta
from server.directory.identity import cluster_id
from sim.check import timeline_of
from sim.check.guarantees import Found
from sim.client_wire.words import MAINTENANCE
from sim.environment.vfs import SimVfs
from sim.environment.world import World
from sim.histories.history import History, Seen, WatchSpec
from sim.histories.ops import Failed, Kv, Op, Put, PutDone, RangeDone, Result
from sim.plans.plan import Options, Plan
from sim.runs.run import Run, course
from sim.tier_2.directories import Download
from sim.tier_2.platform import DATA
from sim.tier_2.tier2 import MEMBER_ID, Tier2Cluster, live
from sim.workloads.verbs import EVERYTHING

COMPACTED: Final = "etcdserver: mvcc: required revision has been compacted"
_BACKUP: Final = "backup"
_LEADER_MS: Final = 4_000
_ANSWER_MS: Final = 5_000


@define
class Restored:
    """What clients of the restored cluster saw.

    `rev` is the backup's revision; `raised` was added to it.

    `reads` has one linearizable and one serializable read of all keys for each member.
    """

    rev: int
    raised: int
    reads: list[Result] = field(factory=list[Result])
    past: list[Result] = field(factory=list[Result])
    """The results of reads at the backup's own revision."""
    watched: list[Seen] = field(factory=list[Seen])
    """Responses to watches that start at the backup's revision."""
    put: Result | None = None


def run_with_backup(plan: Plan, *, at_ms: int, member: int) -> tuple[Run, bytes]:
    """Run a plan, and download a member's snapshot at `at_ms`; b"" if the download failed."""
    world = World(plan.seed)
    download = Download()
    found: list[Run] = []

    async def script(cluster: Tier2Cluster) -> None:
        def begin() -> None:
            cluster.endpoint.call(member, MAINTENANCE + "Snapshot", b"", download)

        world.at(at_ms * 1000, begin)
        steps = course(plan, cluster, tier=2)
        try:
            until_us = next(steps)
            while True:
                await cluster.advance(until_us)
                until_us = next(steps)
        except StopIteration as over:
            found.append(over.value)

    live(world, plan.options, script)
    return found[0], b"".join(download.pieces) if download.whole else b""


def run_restored(backup: bytes, options: Options, *, seed: int, raised: int) -> Restored:
    """Restore each member of a new cluster from a backup, start them, read, watch and write."""
    world = World(seed)
    found: list[Restored] = []

    async def script(cluster: Tier2Cluster) -> None:
        facts = [_restore(cluster, number, backup, raised) for number in range(cluster.size)]
        told = Restored(facts[0].revision - raised, raised)
        # The new log starts behind the backup, so the checks get placeholders for the entries
        # before.
        cluster.truth.entries += [Entry(at, 0, b"") for at in range(1, facts[0].index + 1)]
        cluster.log.hashes += [0] * facts[0].index
        for number in range(cluster.size):
            cluster.start(number)
        await cluster.advance(_LEADER_MS * 1000)
        ask = _asker(cluster)
        for number in range(cluster.size):
            ask(number, EVERYTHING, told.reads.append)
            ask(number, EVERYTHING._replace(serializable=True), told.reads.append)
            ask(number, EVERYTHING._replace(rev=max(1, told.rev)), told.past.append)
            spec = WatchSpec(EVERYTHING.key, EVERYTHING.end, max(1, told.rev))
            cluster.watch(number, spec, told.watched.append)
        await cluster.advance(world.now_us + _ANSWER_MS * 1000)
        puts: list[Result] = []
        ask(0, Put("restored", "yes"), puts.append)
        await cluster.advance(world.now_us + _ANSWER_MS * 1000)
        told.put = puts[0]
        found.append(told)

    live(world, options, script)
    return found[0]


def judge_restore(history: History, told: Restored) -> list[str]:
    """Return each requirement that the restored cluster breaks, in words; empty if it meets all."""
    timeline = timeline_of(history, Found())
    if timeline is None:
        return ["no order of writes fits the first run"]
    wrong: list[str] = []
    if told.rev > timeline.head:
        return [f"the backup has revision {told.rev}; the first run ended at {timeline.head}"]
    due = tuple(timeline.model.at(EVERYTHING.key, EVERYTHING.end, told.rev))
    raised = told.rev + told.raised
    for read in told.reads:
        if not isinstance(read, RangeDone) or _known(read.kvs) != _known(due):
            wrong.append(f"content: expected {len(due)} keys as of revision {told.rev}, got {read}")
        elif read.rev != raised:
            wrong.append(f"revision: expected {raised}, a read returned {read.rev}")
    if told.raised:
        wrong += [f"history: {each}" for each in told.past if each != Failed(COMPACTED)]
        ends = [seen for seen in told.watched if seen.kind != "created"]
        wrong += [
            f"history: a watch from revision {told.rev} got {seen}"
            for seen in ends
            if (seen.kind, seen.compact_rev) != ("canceled", raised)
        ]
        if not ends:
            wrong.append(f"history: a watch from revision {told.rev} got no response")
    if not isinstance(told.put, PutDone) or told.put.rev != raised + 1:
        wrong.append(f"revision: expected {raised + 1} for the first write, got {told.put}")
    return wrong


def _known(kvs: tuple[Kv, ...]) -> list[Kv]:
    """Return the keys without a lease. Leases continue in the new cluster, and may have expired."""
    return [kv for kv in kvs if not kv.lease]


def _asker(cluster: Tier2Cluster) -> Callable[[int, Op, Callable[[Result], None]], None]:
    def ask(member: int, op: Op, then: Callable[[Result], None]) -> None:
        cluster.ask(member, op, _ANSWER_MS - 100, then)

    return ask


def _restore(cluster: Tier2Cluster, number: int, backup: bytes, raised: int) -> Meta:
    """Restore the backup to an empty disk, as `trine snapshot restore` does.

    Return its metadata.
    """
    machine = cluster.machines[number]
    disk = machine.disk
    founders = range(MEMBER_ID, MEMBER_ID + cluster.size)
    machine.traits.identity = Identity(cluster_id(founders), MEMBER_ID + number)
    vfs = SimVfs(f"restore-{number}", disk, Random(number))
    file = disk.create(_BACKUP)
    file.write(0, backup)
    file.datasync()
    try:
        return restore(
            _BACKUP,
            DATA,
            identity=machine.traits.identity,
            bump_revision=raised,
            mark_compacted=bool(raised),
            disk=disk,
            vfs=vfs.vfs_name,
        )
    finally:
        vfs.unregister()
