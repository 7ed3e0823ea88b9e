"""An encrypted journal: takeover, rotation and the way back through crashes; wrong keys."""

from contextlib import suppress
from random import Random

import pytest

from core.model.ids import Index
from net.disk import DiskFull
from net.encryption.keys import Key, KeyMissing
from net.journal import Journal, JournalDamaged, Recovered, inspect
from net.journal.layout import (
    Batch,
    decode_batch,
    decode_head,
    encode_batch,
)
from net.journal.scan import segment_path
from sim.environment.disk import DiskFaults, PowerLost, SimDisk
from sim.fuzzers.storage.journal_model import Witness, Work, content, pack
from tests.support.encryption import NEW, OLD, OTHER, SECRET, keyring
from tests.support.journals import DIRECTORY, prepare_all


def opened(disk: SimDisk, *keys: Key) -> tuple[Journal, Recovered]:
    ring = keyring(*keys) if keys else None
    return Journal.open(disk, DIRECTORY, segment_bytes=4096, keyring=ring)


def stored(disk: SimDisk) -> bytes:
    return b"".join(map(disk.image, disk.paths()))


@pytest.mark.full
@pytest.mark.parametrize("first_seed", range(0, 300, 100))
def test_no_crash_changes_the_log_or_leaves_plain_text_or_an_old_key(first_seed: int) -> None:
    for seed in range(first_seed, first_seed + 100):
        chance, witness = Random(seed), Witness()
        disk = SimDisk(chance, directories="strict")
        for keys in ((), (OLD,), (OLD,), (OLD,), (NEW, OLD), (NEW, OLD)):
            disk.faults.power_loss_at = chance.randint(15, 120)
            with suppress(PowerLost):
                journal, recovered = opened(disk, *keys)
                witness.check(journal, recovered)
                if chance.random() < 0.2:
                    journal.decrypt()
                Work(journal, witness, chance).run(25)
            disk = disk.restart(chance.choice(("none", "prefix", "subset", "all")))
        disk.faults.power_loss_at = None
        opened(disk, NEW, OLD)
        disk = disk.restart("none")
        left = [
            word for word in (b"a" * 7, b"b" * 7, bytes.fromhex(OLD.id)) if word in stored(disk)
        ]
        assert not left, seed
        witness.check(*opened(disk, NEW))


@pytest.mark.parametrize("fault", ["power loss", "full disk"])
def test_a_decryption_that_failed_leaves_no_plain_text_after_a_start_with_keys(fault: str) -> None:
    failures = 0
    for seed in range(150):
        disk = SimDisk(Random(seed), directories="strict")
        journal, _ = opened(disk, OLD)
        journal.append([pack(1, SECRET * (3_000 // len(SECRET)))])
        journal.sync()
        if fault == "power loss":
            disk.faults.power_loss_at = disk.operations + 1 + seed % 15
        else:
            disk.faults.capacity_bytes = disk.used_bytes + 4_096 + 20 * seed
            disk.faults.copies_on_write = seed % 2 == 0
        try:
            journal.decrypt()
        except (PowerLost, DiskFull):
            failures += 1
        disk = disk.restart("subset" if fault == "power loss" else "all")
        disk.faults = DiskFaults()
        assert opened(disk, OLD)[1].last_index == 1
        assert SECRET not in stored(disk), seed
    assert failures > 50


@pytest.mark.parametrize("keys", [(), (OTHER,)])
def test_a_missing_key_is_named_and_nothing_is_cut(keys: tuple[Key, ...]) -> None:
    disk = SimDisk(Random(1))
    opened(disk, OLD)[0].append([pack(1, SECRET)])
    before = disk.digest()
    with pytest.raises(KeyMissing, match=f"encrypted with key {OLD.id}"):
        opened(disk, *keys)
    assert disk.digest() == before
    assert content(opened(disk, OLD)[0]) == [(1, 1, SECRET)]


def test_no_nonce_repeats_after_truncation_recycling_or_a_directory_put_back() -> None:
    disk = SimDisk(Random(1))
    opened(disk, OLD)[0].close()
    copy = {path: disk.image(path) for path in disk.paths()}
    nonces: set[bytes] = set()
    for _ in range(2):
        disk = disk.holding(copy)
        journal, _ = opened(disk, OLD)
        for index in (Index(1 + step // 2) for step in range(40)):
            journal.truncate_from(index)
            journal.append([pack(index, SECRET * 50)])
            journal.sync()
            segment, offset, _ = journal.locate(index)
            nonces.add(disk.platter(segment_path(DIRECTORY, segment), offset + 28, 24))
            journal.drop_to(Index(index - 1))
            prepare_all(journal)
    assert len(nonces) == 80


def test_a_changed_pack_with_correct_checksums_is_damage_even_at_the_end() -> None:
    disk = SimDisk(Random(1))
    journal, _ = opened(disk, OLD)
    at, path = journal.end, segment_path(DIRECTORY, 1)
    journal.append([pack(1, SECRET)])
    head = decode_head(disk.image(path), *at)
    assert head is not None
    batch = decode_batch(disk.image(path), *at, head.previous)
    assert isinstance(batch, Batch)
    other_term = pack(1, batch.frames[0].frame.payload, term=2)
    disk.damage(path, at.offset, encode_batch([other_term], at, head.previous, head.synced).data)
    assert [each.is_damage for each in inspect(disk, DIRECTORY, keyring(OLD))] == [True]
    with pytest.raises(JournalDamaged, match="pack 1 fails authentication"):
        content(opened(disk, OLD)[0])
