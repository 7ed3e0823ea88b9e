"""The background reading finds every flipped bit of a store, and nothing in a sound one."""

import os
from pathlib import Path
from random import Random

import pytest

from core.model.operations import Compact, DeleteRange, LeaseGrant, Put
from net.integrity import store_pass as module
from net.store.connection import PAGE_SIZE
from tests.support.random_states import write
from tests.support.rotting import MARK, Alone, directory, flip


@pytest.mark.parametrize("is_encrypted", [False, True])
def test_a_flipped_bit_is_found_in_any_page_also_a_free_one(tmp_path: Path, is_encrypted) -> None:
    member = Alone(directory(tmp_path, is_encrypted=is_encrypted)).fill()
    member.do(DeleteRange(b"k", b"l"))
    member.do(Compact(member.state.revision))
    member.settle(2_000)
    store = member.driver.store
    assert (member.verify(), store.in_use_bytes() < store.size_bytes()) == (None, True)
    for offset in range(5_000, os.path.getsize(store.path), PAGE_SIZE):
        flip(store.path, offset)
        assert "is damaged" in (member.verify() or ""), offset
        flip(store.path, offset)
        store.damage = None
    member.close()


@pytest.mark.parametrize(
    ("commands", "flipped", "found"),
    [
        ([Put(b"k", MARK), Put(b"k", b"newer")], MARK, "change 1 differs from the memory"),
        ([LeaseGrant(1, 0x1234567)], b"\x23\x45\x67", "its small tables differ from the memory"),
    ],
)
def test_a_bit_that_flipped_in_the_wal_is_found_although_its_page_gets_a_checksum(
    tmp_path: Path, monkeypatch, commands, flipped: bytes, found: str
) -> None:
    monkeypatch.setattr("net.store.store.FRESH_WAL_NS", 1 << 62)
    member = Alone(directory(tmp_path))
    member.do(*commands)
    member.driver.flush_now(member.now_ms)
    flip(member.driver.store.path + "-wal", flipped)
    assert member.verify() == f"{tmp_path}/state-1.db is damaged: {found}"
    member.restarted().close()


def test_a_deleted_store_is_damage(tmp_path: Path) -> None:
    member = Alone(directory(tmp_path)).fill()
    os.unlink(member.driver.store.path)
    assert member.verify() == f"{tmp_path}/state-1.db was deleted"
    member.settle()
    member.restarted().close()


@pytest.mark.full
def test_writes_and_compactions_during_a_pass_are_no_damage(tmp_path: Path, monkeypatch) -> None:
    monkeypatch.setattr(module, "ROWS_MAX", 3)
    member, chance = Alone(directory(tmp_path)), Random(2)

    def disturb() -> None:
        if chance.random() < 0.15:
            member.do(Compact(chance.randint(member.state.compact_revision, member.state.revision)))
        elif chance.random() < 0.5:
            member.do(write(chance), write(chance))
        member.turn(chance.choice((1, 1, 1_100)))

    member.do(*(write(chance) for _ in range(20)))
    for _ in range(25):
        steps, result = module.store_pass(member.driver), None
        with pytest.raises(StopIteration):  # noqa: PT012  # the end of the pass
            while True:
                work = steps.send(result)
                disturb()
                result = work()
                disturb()
        assert member.driver.store.damage is None
    member.close()
