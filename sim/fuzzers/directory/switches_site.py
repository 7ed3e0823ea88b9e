"""A machine on which the five procedures that replace a data directory run, as they are shipped."""

from collections.abc import Callable, Mapping, Sequence
from contextlib import closing
from functools import partial
from random import Random
from typing import Final, NamedTuple

from attrs import frozen

from core.events.inputs import CommandReceived
from core.model.crc32c import crc32c
from core.model.operations import Command, Compact, Put
from core.mvcc.raising import awaits_revision
from net.backup.opening import open_source
from net.backup.snapshot import meta_of, write_store
from net.event_loop.founding import to_pack
from net.observe.metrics import Metrics
from net.observe.telemetry import SILENT
from net.pb import storage_pb2
from net.store.batch import Identity
from server.configuration.clustering import Joined
from server.directory import layout, rejoining, switch
from server.directory.disaster_recovery import rebuild
from server.directory.layout import Procedure
from server.directory.opening import Directory, Opened, open_member
from server.directory.origin import Origin
from server.directory.restoring import Founders, stage_restore
from server.directory.settling import settle, settle_at_start
from server.directory.takeover import take_over_in
from server.move.moving_in import Target
from sim.consensus.engines import founders
from sim.environment.manual_loop import ManualLoop
from sim.fuzzers.core_fuzzer import CONFIG

DATA: Final = "/member"
BACKUP: Final = f"{DATA}/backups/monday.db"
OLD_ID, NEW_ID = 5, 6
OLD_KEYS: Final = (b"old/1", b"old/2", b"old/3")
NEW_KEYS: Final = (b"new/1", b"new/2")
RAISED: Final = 1 << 40
_STAMP: Final = layout.stamp_of(0)
_MEMBERS: Final = founders(1)
_OWN: Final = _MEMBERS[0]


class Content(NamedTuple):
    """What a member serves."""

    is_old_cluster: bool
    keys: tuple[bytes, ...]


@frozen
class Site:
    """One life of the machine. Each procedure does what its command does, also when repeated."""

    where: Directory
    chance: Random
    backup: str

    def open(self, where: Directory, cluster_id: int = 0) -> Opened:
        """Start a member; a new one gets this cluster's id."""
        return open_member(
            where, CONFIG, Metrics(), SILENT, identity=Identity(cluster_id, _OWN.id),
            founders=_MEMBERS, bits=self.chance.getrandbits,
        )  # fmt: skip

    def content(self, where: Directory) -> Content:
        """Start a member, and stop it again. A restored one raises its revision."""
        with closing(self.open(where)) as opened:
            state = opened.driver.node.state
            if awaits_revision(state):
                propose(opened, [Compact(RAISED)])
                assert state.revision == RAISED, "a restored member keeps its revision"
            return Content(opened.identity.cluster_id == OLD_ID, tuple(sorted(state.index.live)))

    def run(self, procedure: Procedure) -> None:
        """Run a procedure to its end."""
        steps: Mapping[Procedure, Callable[[], None]] = {
            Procedure.RESTORE: self._restore,
            Procedure.RECOVERY: self._recover,
            Procedure.REJOIN: self._rejoin,
            Procedure.TAKEOVER: self._take_over,
            Procedure.MOVE: self._move,
        }
        steps[procedure]()

    def _restore(self) -> None:
        where, origin = self.where, Origin(restored_s=0, revision=0)
        settle(where)
        with (
            switch.staging(where, Procedure.RESTORE) as stage,
            closing(open_source(self.backup, where.disk, vfs=where.vfs)) as source,
        ):
            stage_restore(where, stage, source, lambda _: Founders(_OWN, _MEMBERS), origin)
            switch.switch_to(where, Procedure.RESTORE, _STAMP)

    def _recover(self) -> None:
        if settle(self.where) is None:
            self.where.disk.make_directory(self.where.journal)
            rebuild(
                self.where, _OWN, cluster_id=NEW_ID, bump_revision=9, mark_compacted=True,
                stamp=_STAMP,
            )  # fmt: skip

    def _rejoin(self) -> None:
        where = self.where
        settle_at_start(where, SILENT)
        if not rejoining.is_rejoining(where):
            rejoining.rejoin(where, rejoining.Rejoin(Joined(NEW_ID, _OWN.id, ())))
        found = rejoining.resume(where)
        if found is not None and found.phase is rejoining.Phase.RECEIVES:
            # In place of the leader's snapshot, which the fuzzer `transfers` sends.
            with closing(self.open(where.for_rejoining(), NEW_ID)) as opened:
                propose(opened, [Put(key, key) for key in NEW_KEYS])
                has_all = opened.driver.node.state.index.key_count == len(NEW_KEYS)
            if has_all:
                rejoining.mark_complete(where, _STAMP)
                rejoining.resume(where)

    def _take_over(self) -> None:
        settle_at_start(self.where, SILENT)
        take_over_in(self.where, SILENT, 0)

    def _move(self) -> None:
        where = self.where
        target = Target(where.data, disk=where.disk, journal=where.journal)
        if target.is_switched:
            settle_at_start(where, SILENT)  # The command says to start the member.
            return
        if where.disk.exists(f"{where.data}/{layout.MOVING}"):
            target.broken_off()[1].release()
            target.take_back(lambda: None)
        _, lock = target.begin(("http://source",))
        with closing(open_source(self.backup, where.disk, vfs=where.vfs)) as source:
            facts = partial(meta_of, source, Identity(NEW_ID, _OWN.id), to_pack(_MEMBERS))
            write_store(source, where.disk, target.stage, facts, vfs=where.vfs)
        target.switch(stamp=_STAMP)
        lock.release()


def propose(opened: Opened, commands: Sequence[Command]) -> None:
    """Have a member that is alone apply commands."""
    driver, loop = opened.driver, ManualLoop(opened.driver)
    loop.settle(driver.node.now_ms + 1)
    loop.settle(driver.node.now_ms + 1, *(CommandReceived("client", e, 10) for e in commands))


def etcds_files(database: bytes, index: int) -> dict[str, bytes]:
    """Return the folder that etcdutl makes of a database that ends at this index."""
    contents = (
        (1, storage_pb2.Metadata(NodeID=_OWN.id, ClusterID=NEW_ID).SerializeToString()),
        (3, storage_pb2.HardState(commit=index).SerializeToString()),
    )
    log, crc = b"", 0
    for kind, data in contents:
        crc = crc32c(data, crc)
        record = storage_pb2.Record(type=kind, crc=crc, data=data).SerializeToString()
        padding = -len(record) % 8
        size = len(record) | ((0x80 | padding) << 56 if padding else 0)
        log += size.to_bytes(8, "little") + record + bytes(padding)
    return {
        f"{DATA}/{layout.ETCD_DATABASE}": database,
        f"{DATA}/{layout.ETCD_SNAPSHOTS}/{1:016x}-{index:016x}.snap": b"",
        f"{DATA}/{layout.ETCD_LOG}/{0:016x}-{0:016x}.wal": log,
    }
