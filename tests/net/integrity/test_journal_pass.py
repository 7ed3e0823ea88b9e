"""Damage in the journal of a running member is found, and repaired before the next start."""

from contextlib import suppress
from pathlib import Path
from random import Random

import pytest

from core.model.ids import Index, Term
from core.model.operations import Put
from net.disk import RealDisk
from net.integrity.journal_pass import journal_pass, journal_repair
from net.journal import PACK, Frame
from net.journal.scan import survey
from sim.environment.disk import PowerLost, SimDisk
from tests.support.journals import DIRECTORY, open_journal
from tests.support.rotting import Alone, directory, flip


def filled(disk: SimDisk):
    journal, _ = open_journal(disk)
    for index in range(1, 13):
        journal.append([Frame(PACK, Term(1), Index(index), bytes([index]) * 901)])
    journal.sync()
    return journal


def damage_of(journal, disk) -> str | None:
    return Alone.perform(None, journal_pass(journal, disk))


def test_a_pass_finds_each_flipped_bit_that_a_start_would_refuse() -> None:
    disk = SimDisk(Random(1))
    journal = filled(disk)
    assert (len(journal.segment_paths), damage_of(journal, disk)) == (4, None)
    for path in journal.segment_paths.values():
        for offset in range(0, 4096, 97):
            disk.flip_bit(path, offset, 2)
            if survey(disk, DIRECTORY).log.last_index != 12:
                assert path in (damage_of(journal, disk) or ""), offset
            disk.flip_bit(path, offset, 2)


def test_a_segment_that_is_dropped_during_a_pass_is_no_damage() -> None:
    disk = SimDisk(Random(1))
    journal = filled(disk)

    def dropping():
        steps, result = journal_pass(journal, disk), None
        for _ in range(3):
            result = yield steps.send(result)
        work = steps.send(result)
        journal.drop_to(Index(12))
        while journal.prepare_next():
            pass
        with pytest.raises(FileNotFoundError) as gone:
            work()
        with pytest.raises(StopIteration) as end:
            steps.throw(gone.value)
        return end.value.value

    assert Alone.perform(None, dropping()) is None


@pytest.mark.parametrize("is_encrypted", [False, True])
@pytest.mark.parametrize("segment", [min, max])
def test_a_member_starts_again_after_the_repair(tmp_path: Path, segment, is_encrypted) -> None:
    member = Alone(directory(tmp_path, is_encrypted=is_encrypted)).fill().fill()
    journal = member.driver.journal
    assert len(journal.segment_paths) > 1
    flip(journal.segment_paths[segment(journal.segment_paths)], 600)
    assert "is damaged at offset" in damage_of(journal, RealDisk())
    member.do(Put(b"before", b"v"))
    assert member.perform(journal_repair(member.driver)) is None
    member.do(Put(b"after", b"v"))
    assert damage_of(journal, RealDisk()) is None
    member.restarted().close()


def test_the_journal_stays_while_the_store_is_damaged_too(tmp_path: Path) -> None:
    member = Alone(directory(tmp_path)).fill()
    member.driver.store.condemn("as if")
    assert member.perform(journal_repair(member.driver)) == "the store is not durable yet"
    assert member.driver.journal.first_index == 1
    member.close()


def test_a_power_loss_while_the_journal_is_renewed_keeps_the_newer_entries() -> None:
    for step in range(1, 40):
        disk = SimDisk(Random(step), directories="strict")
        journal = filled(disk)
        disk.faults.power_loss_at = disk.operations + step
        with suppress(PowerLost):
            journal.renew(Index(9))
        is_over, disk.faults.power_loss_at = not disk.is_dead, None
        disk.power_off()
        again, _ = open_journal(disk.restart("subset"))
        found = [data for _, _, data in again.read(Index(10), again.last_index)]
        assert found == [bytes([index]) * 901 for index in (10, 11, 12)]
    assert (is_over, again.first_index) == (True, 10)
