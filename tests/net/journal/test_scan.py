"""A segment is read without its unused end, and the result does not depend on that."""

from random import Random

import pytest

from net.journal import scan
from net.journal.filler import filler
from net.journal.layout import HEAD_BYTES, Position
from net.journal.scan import segment_path, survey
from sim.environment.disk import SimDisk
from sim.fuzzers.storage.journal_model import content, pack
from tests.support.journals import DIRECTORY, SEGMENT_BYTES, open_journal

WHOLE = 4 * SEGMENT_BYTES
"""A slice that holds any segment of these tests: all of it is read unless all of it is blank."""


def found(disk: SimDisk, slice_bytes: int, patch: pytest.MonkeyPatch) -> list[object]:
    """Return the whole result of a survey, read in slices of this size."""
    patch.setattr(scan, "_SLICE_BYTES", slice_bytes)
    result = scan.survey(disk, DIRECTORY)
    log = result.log
    places = [log.locate(index) for index in range(log.first_index, log.last_index + 1)]
    facts = [result.accepted, result.end, result.chain, result.synced, result.spare]
    facts += [result.leftover, result.torn, result.torn_bytes, str(result.damage)]
    return [*facts, result.latest, result.reports, places]


def written(seed: int) -> SimDisk:
    """Return a journal of payloads that end as its files do, perhaps cut or damaged."""
    chance = Random(seed)
    disk = SimDisk(chance)
    journal, _ = open_journal(disk)
    for index in range(1, chance.randrange(2, 30)):
        blank = chance.choice((bytes, filler))(chance.choice((0, 0, 60, 300, 5000)))
        journal.append([pack(index, chance.randbytes(chance.randrange(200)) + blank)])
        if chance.random() < 0.7:
            journal.sync()
        if chance.random() < 0.3:
            journal.prepare_next()
    disk = disk.restart("subset")
    for number in scan.segment_numbers(disk, DIRECTORY):
        path = scan.segment_path(DIRECTORY, number)
        if chance.random() < 0.2:
            place = chance.randrange(disk.size_bytes(path))
            disk.damage(path, place, chance.choice((bytes(600), b"\xff" * 8)))
    return disk


@pytest.mark.parametrize("seed", range(60))
def test_a_survey_finds_the_same_in_slices_of_any_size(
    seed: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    disk = written(seed)
    whole = found(disk, WHOLE, monkeypatch)
    assert [found(disk, size, monkeypatch) for size in (64, 504, 4096)] == [whole] * 3


def test_a_payload_of_filler_up_to_the_end_of_a_segment_is_whole(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(scan, "_SLICE_BYTES", 64)
    disk = SimDisk(Random(0))
    journal, _ = open_journal(disk)
    payload = b"even" + filler(3 * SEGMENT_BYTES)
    journal.append([pack(1, payload)])
    journal.close()
    again, recovered = open_journal(disk.restart("none"))
    assert (content(again), recovered.torn_bytes) == ([(1, 1, payload)], 0)


def test_a_blank_header_before_synced_data_is_damage(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """A segment with a blank header may contain data: it is not an unused one."""
    monkeypatch.setattr(scan, "_SLICE_BYTES", 64)
    disk = SimDisk(Random(0))
    journal, _ = open_journal(disk)
    index = 0
    while journal.end.segment < 2 or journal.end.offset < SEGMENT_BYTES // 2:
        index += 1
        journal.append([pack(index, b"x" * 200)])
        journal.sync()
    disk.damage(scan.segment_path(DIRECTORY, 2), 0, bytes(1024))
    result = scan.survey(disk.restart("all"), DIRECTORY)
    assert result.end < Position(2, 0)
    assert "no valid record" in str(result.damage)


def test_a_head_whose_batch_is_blank_is_a_torn_tail(monkeypatch: pytest.MonkeyPatch) -> None:
    """The batch crosses the end of what is read at once."""
    monkeypatch.setattr(scan, "_SLICE_BYTES", 8)
    disk = SimDisk(Random(0))
    journal, _ = open_journal(disk)
    journal.append([pack(1, b"kept")])
    journal.sync()
    torn = journal.end
    journal.append([pack(2, b"lost" * 50)])
    path = scan.segment_path(DIRECTORY, torn.segment)
    disk.damage(path, torn.offset + HEAD_BYTES, filler(SEGMENT_BYTES - torn.offset - HEAD_BYTES))
    result = scan.survey(disk.restart("all"), DIRECTORY)
    assert (result.end, result.torn_bytes) == (torn, journal.end.offset - torn.offset)
    assert result.damage is None


def test_a_damaged_header_is_reported_in_its_own_segment():
    journal, _ = open_journal(disk := SimDisk(Random(0)))
    for index in (1, 2):
        journal.append([pack(index, b"a" * 3_000)])
    journal.close()
    disk.flip_bit(path := segment_path(DIRECTORY, 2), 0, 0)
    found = survey(disk, DIRECTORY)
    assert (found.damage.path, found.damage.offset) == (path, 0)
    assert found.torn_bytes == journal.end.offset
