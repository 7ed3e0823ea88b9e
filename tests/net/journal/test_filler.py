"""INV-TEAR-IS-NO-DAMAGE: in the newest batch any tear is cut, and any other change is refused."""

from contextlib import suppress
from itertools import pairwise, product
from random import Random

import pytest

from net.disk import DiskFull
from net.journal import JournalDamaged, filler, layout
from net.journal.scan import segment_path, survey
from sim.environment.disk import DiskFaults, SimDisk
from sim.fuzzers.storage.journal_model import pack
from tests.support.journals import DIRECTORY, SEGMENT_BYTES, open_journal, prepare_all

PAYLOAD = bytes(1_100)
"""Its sectors equal those of a file of zeros, and those of the batches before it."""


def write(journal, count: int, payload: bytes = PAYLOAD) -> None:
    for _ in range(count):
        journal.append([pack(journal.last_index + 1, payload)])
        journal.sync()
        journal.drop_to(journal.last_index)
        prepare_all(journal)


def used(count: int):
    journal, _ = open_journal(disk := SimDisk(Random(0)))
    write(journal, count)
    return disk, journal


def upgraded(count: int):
    """The files are those of release 0.2.0: zeros, a recycled segment, heads without a flag."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(filler, "WORD", bytes(8))
        patch.setattr(layout, "_FILLER_FOLLOWS", 0)
        disk, journal = used(count)
    newest, spare = disk.paths()[:2]
    disk.damage(spare, 0, disk.image(newest))
    disk.damage(newest, journal.end.offset, b"old batches" * 50)
    journal, _ = open_journal(disk := disk.restart("none"))
    prepare_all(journal)
    return disk, journal


def after_a_tear():
    disk, journal = used(0)
    start = journal.end.offset
    write(journal, 1, b"torn" * 600)
    disk.damage(disk.paths()[0], start, filler.filler(-start % 512))
    disk = disk.restart("none")
    return disk, open_journal(disk)[0]


def after_a_full_disk():
    disk, journal = used(0)
    disk.faults = DiskFaults(capacity_bytes=disk.used_bytes + 2_000, copies_on_write=True)
    with pytest.raises(DiskFull):
        write(journal, 1, b"full" * 600)
    disk.faults = DiskFaults()
    return disk, journal


PLACES = {
    "in a new segment": lambda: used(1),
    "first of a new segment": lambda: used(2),
    "in a recycled segment": lambda: used(9),
    "first of a recycled segment": lambda: used(11),
    "after an upgrade": lambda: upgraded(1),
    "first of a segment after an upgrade": lambda: upgraded(2),
    "over a torn batch": after_a_tear,
    "over a refused batch": after_a_full_disk,
}


class Newest:
    """The newest batch of a journal, with its file before and after the sync."""

    def __init__(self, place: str, payload: bytes = PAYLOAD) -> None:
        disk, journal = PLACES[place]()
        before, self.index = journal.end, journal.last_index + 1
        number, self.end = journal.append([pack(self.index, payload)])
        self.start = before.offset if before.segment == number else 0
        assert place.startswith("first") == (self.start == 0)
        self.path = segment_path(DIRECTORY, number)
        self.files = {path: disk.image(path) for path in disk.paths()}
        self.old, self.new = disk.platter(self.path, 0, 1 << 20), self.files[self.path]
        inner = range(self.start // 512 * 512 + 512, self.end, 512)
        self.sectors = list(pairwise((self.start, *inner, self.end)))

    def found(self, changes) -> str:
        disk = SimDisk(Random(0)).holding(self.files)
        for offset, data in changes:
            disk.damage(self.path, offset, data)
        result = survey(disk, DIRECTORY)
        return "damage" if result.damage else ("whole", "cut")[self.index - result.log.last_index]


@pytest.mark.parametrize("place", PLACES)
def test_every_tear_is_cut(place: str) -> None:
    batch = Newest(place)
    choices = [
        [(at, image[at:end]) for image in (batch.new, batch.old)] for at, end in batch.sectors
    ]
    whole, *torn = map(batch.found, product(*choices))
    assert (whole, set(torn)) == ("whole", {"cut"})


@pytest.mark.parametrize("place", PLACES)
def test_flipped_bits_zeros_and_foreign_bytes_are_damage(place: str) -> None:
    batch = Newest(place)
    changes = [(at, bytes([batch.new[at] ^ 1])) for at in range(batch.start + 1, batch.end, 24)]
    for at, end in [*batch.sectors, (batch.start, SEGMENT_BYTES)]:
        changes.append((at, Random(at).randbytes(end - at)))
        changes += [(at, bytes(end - at))] if any(batch.new[at:end]) else []
    assert {batch.found([change]) for change in changes} == {"damage"}


def test_a_batch_that_is_larger_than_a_segment_lies_on_filler_too() -> None:
    batch = Newest("first of a new segment", b"a" * 3 * SEGMENT_BYTES)
    at, end = batch.sectors[-2]
    found = [batch.found([(at, data)]) for data in (batch.old[at:end], bytes(512))]
    assert found == ["cut", "damage"]


def test_a_torn_batch_does_not_hide_damage_in_the_one_before_it() -> None:
    batch = Newest("in a new segment")
    at, end = batch.sectors[0]
    assert batch.found([(at, batch.old[at:end]), (at - 100, b"?")]) == "damage"


def test_a_journal_whose_only_segment_is_zeroed_is_no_new_one() -> None:
    assert Newest("in a new segment").found([(0, bytes(SEGMENT_BYTES))]) == "damage"


def test_behind_a_seal_even_a_write_that_the_disk_took_back_is_damage() -> None:
    disk, journal = used(1)
    journal.seal()
    disk.damage(disk.paths()[0], 1_024, filler.filler(512))
    with pytest.raises(JournalDamaged, match="had been synced"):
        open_journal(disk.restart("all"))


@pytest.mark.parametrize("seed", range(4))
def test_remains_whose_erasure_met_a_failed_sync_do_not_come_back_as_damage(seed: int) -> None:
    batch = Newest("in a new segment")
    at, end = batch.sectors[-1]
    for operation in range(1, 40):
        disk = SimDisk(Random(seed)).holding(batch.files)
        disk.damage(batch.path, at, batch.old[at:end])
        disk.faults.errors_at = frozenset({operation})
        with suppress(OSError):
            open_journal(disk)
        disk.faults = DiskFaults()
        open_journal(disk := disk.restart("all"))
        assert open_journal(disk.restart("none"))[1].last_index == 1
