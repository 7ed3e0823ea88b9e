"""The store: real SQLite, plain or encrypted, holds the state of one index after any fault.

That index is at least the last one that was reported as durable. A start loads every table and
every old version as `sim.fuzzers.storage.store_model` has it, and then replays the rest of the log.
Defragmented copies and backups are whole and durable when they are reported. `trine check` finds no
fault in any of them, and damage is refused. At the end a store is rebuilt from memory, and a member
starts from a restored backup, and sometimes from a move.
"""

from collections.abc import Callable, Sequence
from contextlib import closing, suppress
from hashlib import sha256
from itertools import count
from typing import Final, get_args

import apsw

from core.apply.machine import Applied
from core.auth.commands import AuthChange
from core.events.effects import Erase
from core.events.inputs import Committed
from core.model import codec, operations as ops
from core.model.codec import ProposalId, Proposed
from core.model.incremental import IncrementalJob
from core.node import Node
from net.backup.saving import save_in_process
from net.event_loop.store_buffer import Pace, StoreBuffer
from net.pb import rpc_pb2 as pb
from net.store import pages, seal
from net.store.batch import Identity
from net.store.connection import PAGE_SIZE
from net.store.content import content_findings
from net.store.errors import StoreError
from net.store.store import Store, retire
from server.directory.opening import Directory, load_received, state_faults
from sim.environment.disk import PowerLost, SimDisk
from sim.environment.swapping import swapped
from sim.environment.vfs import SimVfs, deterministic_sqlite
from sim.fuzzers.core_fuzzer import CONFIG, only
from sim.fuzzers.fuzzer import Action, Actions, Setting, same
from sim.fuzzers.storage.commands import Commands, Drawn, cleared
from sim.fuzzers.storage.disk_fuzzer import DiskFuzzer
from sim.fuzzers.storage.restored import start_moved, start_restored
from sim.fuzzers.storage.store_model import LogModel
from sim.fuzzers.storage.unloaded import check_unloading

_DATA: Final = "/member"
_BACKUP: Final = "/member/backup"
_OF_CLIENTS: Final = (
    ops.Put, ops.DeleteRange, ops.Txn, ops.Compact, ops.LeaseGrant, ops.LeaseRevoke,
    *get_args(AuthChange),
)  # fmt: skip
_LOSSES: Final = (
    "DELETE FROM change WHERE number = (SELECT max(number) FROM change)",
    "DELETE FROM change WHERE number = (SELECT max(number) - 1 FROM change)",
    "UPDATE change SET version = version + 1 WHERE number = (SELECT max(number) FROM change)",
    "UPDATE change SET lease = 99 WHERE number = (SELECT max(number) FROM change)",
)


class StoreFuzzer(DiskFuzzer):
    """A store beside the model of its log."""

    STEPS = 70

    def __init__(self, setting: Setting) -> None:
        super().__init__(setting)
        deterministic_sqlite(self.chance)
        self.cleanup.enter_context(swapped(seal, "READ_SIZE", self.pick(2, 128) * PAGE_SIZE))
        self._keyring = self.keyring_of(self.new_key()) if self.odds(0.4) else None
        self._model, self._names = LogModel(), count()
        self._draw = Commands(self, self._model.history)
        self._foreign = set(apsw.connections())
        self._generation, self._durable = 1, 0
        self._node: Node
        self._buffer: StoreBuffer
        self.disk.make_directory(_DATA)
        where = self._directory(self.disk)
        self._store = Store.create(where.disk, _DATA, identity=Identity(1, 1), vfs=where.vfs)
        self.crash()

    def opening(self) -> Sequence[Action]:
        return *[self._write] * 4, self._change_users, self._manage, self._flush

    def actions(self) -> Actions:
        return {
            self._write: 24, self._compact: 5, self._change_users: 5, self._change_members: 4,
            self._manage: 4, self._alarm: 1, self._work: 10, self._flush: 10, self._flush_some: 10,
            self._checkpoint: 5, self.plan_fault: 4, self.crash: 1, self._restart: 3,
            self.fill_disk: 2, self._defragment: 1.5, self._back_up: 0.7,
        }  # fmt: skip

    def perform(self, action: Callable[[], object]) -> None:
        try:
            super().perform(action)
        except (StoreError, apsw.Error) as error:
            # SQLite may report a fault of the disk as an error of its own.
            if not self.disk.injected:
                raise AssertionError(f"without a fault of the disk: {error}") from error
            self.crash()

    def finish(self) -> None:
        try:
            self.heal()
            for alarm in sorted(self._node.state.alarms):
                self._append(cleared(*alarm))
            self._append(*[Drawn(ops.Put(b"last"), pb.PutRequest(key=b"last"))] * 2)
            self._model.compare(self._node.state)
            self._flush()
            self._model.compare(check_unloading(self, self._node.state, self._store))
            if self.odds(0.3):
                self._move()
            self._check()
            self._back_up()
            with closing(self._store.disk.open(_BACKUP)) as file:
                backup = file.read(0, file.size_bytes())
            self._check_pages(backup[: 2 * PAGE_SIZE])
            self._rot()
            disk = SimDisk(self.chance, directories="strict").holding({"backup": backup})
            start_restored(self, disk, self._directory(disk), self._node.state)
        except StoreError as error:
            raise AssertionError(f"without a fault of the disk: {error}") from error

    def _directory(self, disk: SimDisk) -> Directory:
        vfs = SimVfs(f"fuzzer-{next(self._names)}", disk, self.chance)
        where = Directory(disk, _DATA, f"{_DATA}/journal", vfs.vfs_name, 4_096, 4_096)
        where = where.with_keys(self._keyring)
        self.cleanup.callback(vfs.unregister)
        self.cleanup.callback(self._close_connections, where)
        return where

    def crash(self) -> None:
        super().crash()
        self._close_connections()

    def _close_connections(self, *_: Directory) -> None:
        """Close what ended processes left open, while its VFS is still there."""
        for connection in set(apsw.connections()) - self._foreign:
            with suppress(PowerLost, OSError, apsw.Error):
                connection.close()

    def start(self) -> None:
        where = self._directory(self.disk)
        self._store = Store.open(where.disk, _DATA, generation=self._generation, vfs=where.vfs)
        state, dead = IncrementalJob(load_received(self._store)).whole()
        index = state.applied_index
        assert index >= self._durable, f"it is at index {index}, and {self._durable} was durable"
        self.note("-> it loads index", index, "and deletes the rows", dead)
        self._model.compare(state)
        self._model.compare_rows(index, (row for rows in self._store.rows() for row in rows), dead)
        self._node = Node(state, CONFIG)
        self._buffer = StoreBuffer(
            state, Pace(flush_rows=self.pick(2, 256), erase_rows=self.pick(1, 4))
        )
        if dead:
            self._buffer.erase(dead, scrubbed=state.compact_revision, done=True, now_ms=0)
        same("names that a start leaves unsynced", self.disk.volatile_names(), [])
        for pack in self._model.packs_after(index):
            self._apply(pack)
        self._model.compare_tables(state)

    # The log.

    def _write(self) -> None:
        for alarm in sorted(self._node.state.alarms):
            if self.odds(0.8):
                self._append(cleared(*alarm))
        for _ in range(self.pick(1, 2, 5)):
            self._append(*(each for _ in range(self.pick(1, 1, 4)) for each in self._draw.write()))

    def _compact(self) -> None:
        self._append(self._draw.compaction())

    def _change_users(self) -> None:
        for drawn in self._draw.users():
            self._append(drawn)

    def _change_members(self) -> None:
        self._append(self._draw.members(self._node.state))

    def _manage(self) -> None:
        self._append(self._draw.management(self._node.state))

    def _alarm(self) -> None:
        self._append(self._draw.alarm())

    def _append(self, *drawn: Drawn) -> None:
        state = self._node.state
        commands = [
            ops.AuthenticatedCommand("root", state.auth.revision, command)
            if state.auth.enabled and isinstance(command, _OF_CLIENTS)
            else command
            for command, _ in drawn
        ]
        self.note(f"index {state.applied_index + 1}:", *commands)
        payloads = [codec.encode(ProposalId(9, 1), each) for each in commands]
        pack = codec.decode_pack(codec.encode_pack(payloads))
        same("INV-CODEC-EXACT", [each.command for each in pack], commands)
        self._apply(pack)
        self._model.append(drawn, pack, state)
        if self.flag("prompt background work", 0.7):
            self._work()

    def _apply(self, pack: Sequence[Proposed]) -> None:
        index = self._node.state.applied_index + 1
        for applied in only(Applied, self._node.step(Committed(index, 1 + index // 16, pack))):
            if applied.changes or applied.facts:
                self._buffer.add(applied, 0)

    def _work(self) -> None:
        """Free a slice of a compaction, or turn old versions into deltas."""
        for numbers, scrubbed, done in only(Erase, self._node.work()):
            self.note("-> rows to delete:", numbers)
            self._buffer.erase(numbers, scrubbed=scrubbed, done=done, now_ms=0)

    # The store.

    def _restart(self) -> None:
        """Start from the newest index: a replay would hide what the last batch lacks."""
        self._model.compare(self._node.state)
        self._flush()
        self._durable = max(self._durable, self._store.durable_applied())
        self.crash()

    def _flush(self) -> None:
        before, store = self._store.applied[0], self._store
        found = self._buffer.flush(store, 0), store.applied[0]
        same("a flush", found, (True, self._node.state.applied_index))
        assert store.applied[0] == before or store.wal_used_bytes(), "no checkpoint will be due"

    def _flush_some(self) -> None:
        if self._buffer.due_at_ms() is not None:
            self._buffer.flush_some(self._store, 0)

    def _checkpoint(self) -> None:
        self._make_durable()
        if self.flag("crash after a sync", 0.1):  # The next sync would make a wrong report true.
            self.note("-> index", self._durable, "is durable")
            self.crash()

    def _make_durable(self) -> None:
        store, truncates = self._store, self.odds(0.5)
        if self.odds(0.4):
            self._durable = max(self._durable, store.durable_applied())
            return
        self._durable = store.checkpoint(truncate=truncates)
        same("a checkpoint", (self._durable, store.unmoved_bytes()), (store.applied[0], 0))
        wal = [path for path in self.disk.paths() if path.startswith(f"{store.path}-")]
        same("size of the WAL", store.wal_bytes(), sum(map(self.disk.size_bytes, wal)))
        assert not (truncates and store.wal_bytes()), "the WAL is not truncated"

    def _defragment(self) -> None:
        copy = self._store.vacuum_into(self._generation + 1)
        same("index of the copy", copy.index, self._store.applied[0])
        left = [path for path in self.disk.volatile_paths() if path.startswith(copy.path)]
        same("files of the copy that are not durable", left, [])
        self._generation, self._durable, self.is_running = copy.generation, copy.index, False
        self._store.close()
        retire(self.disk, _DATA, copy.generation - 1)
        self.crash()

    def _back_up(self) -> None:
        store = self._store
        IncrementalJob(store.copying(_BACKUP)).whole()
        with closing(seal.Sealing(store.disk.open(_BACKUP), checks=False)) as sealing:
            # A transfer that broke goes on at any offset.
            size = sealing.size_bytes
            at = self.pick(self.chance.randrange(size), size - self.pick(1, 32, 33))
            last = sealing.read(at, size - at)
            sent = sealing.read(0, at) + last
        same("hash of a snapshot", (len(sent), sent[-32:]), (size, sha256(sent[:-32]).digest()))
        before = list(self.disk.open_files.values())
        backup = store.backup(_BACKUP)
        same("open files", list(self.disk.open_files.values()), before)
        same("a backup", (backup.index, backup.sha256), (store.applied[0], sent[-32:]))
        assert _BACKUP not in self.disk.volatile_paths(), "a backup is not durable"

    def _move(self) -> None:
        """Copy the store in etcd's format, go on writing, and start a member on both."""
        store = self._store
        IncrementalJob(save_in_process(store, store.disk, _BACKUP)).whole()
        with closing(store.disk.open(_BACKUP)) as file:
            disk = SimDisk(self.chance).holding({"copy": file.read(0, file.size_bytes())})
        for _ in range(3):
            self._write()
        self._append(*[Drawn(ops.Put(b"moved"), pb.PutRequest(key=b"moved"))] * 2)
        self._flush()
        rows = [row for some in store.rows() for row in some]
        start_moved(self, self._directory(disk), rows, self._node.state)

    def _check(self) -> None:
        with self._store.querying() as database:
            same("trine check", list(content_findings(database, _silent, state_faults)), [])
            database.run("BEGIN")
            database.run(loss := self.pick(*_LOSSES))
            assert any(content_findings(database, _silent)), f"trine check passes after: {loss}"
            database.run("ROLLBACK")

    def _check_pages(self, data: bytes) -> None:
        """Checksums are those of SQLite, and tell a flipped bit from a page that was replaced."""
        whole = pages.sealed(data)
        disk = SimDisk(self.chance).holding({"pages": whole})
        pages.require_sealed(disk, "pages")
        same("checksum", pages.seal(whole[:PAGE_SIZE]), whole[PAGE_SIZE - 8 : PAGE_SIZE])
        replaced = self.chance.randbytes(PAGE_SIZE - 8) + whole[-8:]
        disk.flip_bit("pages", self.chance.randrange(PAGE_SIZE), self.chance.randrange(8))
        found = list(map(pages.is_one_bit_off, (disk.image("pages")[:PAGE_SIZE], replaced)))
        same("one bit is flipped", found, [True, False])
        with (
            closing(seal.Sealing(disk.open("pages"), checks=True)) as sealing,
            suppress(StoreError),
        ):
            sealing.digest()
            raise AssertionError("a damaged page is sent in a snapshot")

    def _rot(self) -> None:
        """A flipped bit is refused as damage, unless it is in a page that is not read."""
        self._durable = self._store.checkpoint(truncate=True)
        self._store.close()
        path, self.disk = self._store.path, self.disk.restart("all")
        self.disk.flip_bit(path, self.chance.randrange(512, self.disk.size_bytes(path)), 0)
        with suppress(StoreError):
            self.start()


def _silent(_check: str, _done: int, _total: int) -> None:
    """Ignore the progress of a check."""
