"""A member whose store is damaged goes on, and writes a new one from its memory."""

import gc
import os
from contextlib import suppress
from pathlib import Path
from random import Random

import apsw
import pytest

from core.model.incremental import IncrementalJob
from core.model.operations import Compact, Put
from net.backup.saving import save_in_process, save_in_subprocess
from net.integrity.repair import Phase
from net.store.check import check
from net.store.errors import StoreDamaged
from server.backups.taking import Order, take
from server.configuration.backups import Location, Retention
from server.directory.opening import Directory, state_faults
from sim.environment.disk import PowerLost, SimDisk
from sim.environment.vfs import SimVfs
from tests.support.encryption import OLD, keyring
from tests.support.rotting import MARK, Alone, content, directory, flip


def stores(path: Path) -> list[str]:
    return sorted(each.name for each in path.glob("state-*.db"))


def rotten(path: Path, *, is_encrypted: bool = False) -> Alone:
    member = Alone(directory(path, is_encrypted=is_encrypted)).fill()
    file = member.driver.store.path
    flip(file, os.path.getsize(file) - 100 if is_encrypted else MARK)
    return member


@pytest.mark.parametrize("is_encrypted", [False, True])
def test_writes_and_a_compaction_go_on_during_a_repair(tmp_path: Path, is_encrypted: bool) -> None:
    member = rotten(tmp_path, is_encrypted=is_encrypted)
    metrics = member.driver.metrics
    assert member.verify()
    member.do(Put(b"before", MARK))
    member.turn(500)
    assert (member.maintenance.repair.phase, metrics.damaged_files) == (Phase.WRITING, 1)
    while member.maintenance.repair.phase is Phase.WRITING:
        assert "state-1.db" in stores(tmp_path)
        member.do(Put(b"k3", b"%d" % member.now_ms), Compact(member.state.revision - 3))
        member.job()
        member.turn()
    member.settle(2_000)
    assert (stores(tmp_path), member.verify()) == (["state-2.db"], None)
    assert (metrics.damaged_files, metrics.damage_found_total) == (0, 1)
    member.restarted().close()
    assert check(str(tmp_path), disk=member.where.disk, state=state_faults) == []
    assert (MARK in (tmp_path / "state-2.db").read_bytes()) != is_encrypted


COPIES = {
    "for a follower": lambda store, path: IncrementalJob(store.copying(path)).whole(),
    "in Trine's format": lambda store, path: store.backup(path),
    "in etcd's format": lambda store, path: IncrementalJob(
        save_in_process(store, store.disk, path)
    ).whole(),
    "by a process": lambda store, path: IncrementalJob(
        save_in_subprocess(store, store.disk, path)
    ).whole(),
    "to defragment": lambda store, _: store.vacuum_into(2),
}


@pytest.mark.full
@pytest.mark.parametrize("copy", COPIES)
def test_a_copy_that_meets_damage_fails_and_starts_the_repair(tmp_path: Path, copy: str) -> None:
    member = rotten(tmp_path)
    with pytest.raises(StoreDamaged, match=f"^{tmp_path}/state-1.db is damaged"):
        COPIES[copy](member.driver.store, f"{tmp_path}/snapshot-1.tmp")
    member.settle()
    assert stores(tmp_path) == ["state-2.db"]
    member.restarted().close()


@pytest.mark.full
@pytest.mark.parametrize("use", [*COPIES, "checkpoint", "stop"])
def test_a_bit_that_flipped_in_the_wal_gets_no_further(tmp_path: Path, monkeypatch, use) -> None:
    monkeypatch.setattr("net.store.store.FRESH_WAL_NS", 0)
    member = Alone(directory(tmp_path))
    store = member.driver.store
    for value in (bytes(20_000), MARK, b"newer"):
        member.do(Put(b"k", value))
        member.driver.flush_now(member.now_ms)
        store.check_wal()
        if len(value) > 1_000:
            store.checkpoint()
    flip(store.path + "-wal", MARK)
    if use in COPIES:
        with pytest.raises(StoreDamaged, match=r"state-1\.db-wal is damaged: frame"):
            COPIES[use](store, f"{tmp_path}/snapshot-1.tmp")
    elif use == "checkpoint":
        assert store.checkpoint() == 0
    member.restarted().close()
    assert stores(tmp_path) == ["state-2.db"]


@pytest.mark.full
def test_a_scheduled_backup_of_a_damaged_store_stores_nothing_and_says_why(tmp_path: Path) -> None:
    member = rotten(tmp_path / "d")
    (tmp_path / "b").mkdir()
    order = Order(
        store=member.driver.store.path, scratch=f"{tmp_path}/s", cluster_id=7, taken_s=1,
        location=Location(f"{tmp_path}/b"), retention=Retention(),
    )  # fmt: skip
    assert (take(order).is_store_damaged, os.listdir(tmp_path / "b")) == (True, [])
    member.close()


def test_a_write_that_meets_damage_starts_the_repair(tmp_path: Path) -> None:
    member = Alone(directory(tmp_path)).fill().restarted()
    flip(member.driver.store.path, MARK)
    member.driver.store._database.run("PRAGMA shrink_memory")
    member.do(Put(b"next", b"v"))
    member.settle(2_000)
    member.settle()
    assert stores(tmp_path) == ["state-2.db"]
    member.restarted().close()


@pytest.mark.parametrize("slices", [0, 4])
def test_a_member_that_stops_repairs_first(tmp_path: Path, slices: int) -> None:
    member = rotten(tmp_path)
    member.verify()
    for _ in range(slices):
        member.turn(500)
        member.job()
    member.do(Put(b"last", b"v"))
    member.restarted().close()


def test_a_value_that_changed_in_memory_is_never_stored(tmp_path: Path) -> None:
    member = rotten(tmp_path)
    live = member.state.index.live
    right = live[b"marked"]
    live[b"marked"] = right._replace(framed=right.framed.replace(b"newer", b"never"))
    member.verify()
    member.settle()
    assert (stores(tmp_path), member.maintenance.repair.phase) == (["state-1.db"], Phase.DAMAGED)
    assert "check the machine's memory" in member.lines[-1]
    live[b"marked"] = right
    member.do(Put(b"meanwhile", b"v"))
    member.settle(1_000)
    assert stores(tmp_path) == ["state-2.db"]
    member.restarted().close()


def test_an_old_value_that_changed_in_memory_does_not_replace_the_stored_one(
    tmp_path: Path,
) -> None:
    member = Alone(directory(tmp_path)).fill()
    older = member.state.index.history[b"marked"]
    older[0] = older[0]._replace(framed=older[0].framed.replace(b"finds", b"binds"))
    member.verify()
    member.settle()
    assert (stores(tmp_path), member.maintenance.repair.phase) == (["state-1.db"], Phase.DAMAGED)
    assert "check the machine's memory" in member.lines[-1]
    member.close()
    member = Alone(member.where)
    assert member.state.index.history[b"marked"][0].value == MARK
    member.close()


def simulated(disk: SimDisk, name: str, *, is_encrypted: bool = False) -> tuple[Directory, SimVfs]:
    vfs = SimVfs(name, disk, Random(3))
    where = Directory(disk, "/d", "/d/journal", name, segment_bytes=64 << 10, reserve_bytes=0)
    return where.with_keys(keyring(OLD) if is_encrypted else None), vfs


def test_without_room_for_a_second_store_the_member_goes_on_and_waits() -> None:
    disk = SimDisk(Random(1))
    where, vfs = simulated(disk, "no-room")
    member = Alone(where).fill()
    disk.faults.capacity_bytes = disk.used_bytes + (512 << 10)
    member.driver.store.condemn("as if")
    for number in range(3):
        member.do(Put(b"meanwhile", b"%d" % number))
        member.settle(5_000)
    assert (member.driver.store.generation, member.driver.space.is_full) == (1, False)
    disk.faults.capacity_bytes = None
    member.settle(5_000)
    assert member.driver.store.generation == 2
    member.restarted().close()
    vfs.unregister()


@pytest.mark.full
@pytest.mark.parametrize("is_encrypted", [False, True])
def test_a_power_loss_at_any_step_of_a_repair_loses_nothing(is_encrypted: bool) -> None:
    generations = set()
    for step in range(1, 1_000, 3):
        disk = SimDisk(Random(step), directories="strict")
        where, vfs = simulated(disk, f"repair-{step}-{is_encrypted}", is_encrypted=is_encrypted)
        member = Alone(where)
        member.do(Put(b"stored", bytes(9_000)))
        member.settle(2_000)
        member.driver.store.condemn("as if: the old store must stay until the new one counts")
        member.do(Put(b"in the journal", b"v"))
        wanted = content(member.state)
        disk.faults.power_loss_at = disk.operations + step
        with suppress(PowerLost, OSError, apsw.Error):
            member.settle()
        is_over = not disk.is_dead
        disk.faults.power_loss_at = None
        disk.power_off()
        with suppress(PowerLost, OSError, apsw.Error):
            member.driver.store.close()
        vfs.unregister()
        after = disk.restart(("none", "subset", "all", "prefix")[step % 4])
        where, vfs = simulated(after, f"after-{step}-{is_encrypted}", is_encrypted=is_encrypted)
        again = Alone(where)
        assert content(again.state) == wanted, step
        generations.add(again.driver.store.generation)
        again.close()
        vfs.unregister()
        if is_over:
            break
    del member
    gc.collect()  # Closes what the power loss left open, which would else fail in a later test.
    assert (is_over, generations) == (True, {1, 2})
