"""Only damage that lasts makes a member rejoin, and only one that another voter can accept."""

import errno
import os
import shutil
from contextlib import closing
from pathlib import Path

import attrs
import pytest

from core.apply.membership import reconfigure
from core.model.members import MemberRole, rows
from core.model.operations import MemberAdd
from net.disk import RealDisk
from net.journal import HardState, Journal, JournalDamaged
from net.journal.filler import written_bytes
from net.observe.telemetry import SILENT
from net.peers.known_members import KnownMembers
from net.store.batch import Batch
from net.store.connection import writer
from net.store.errors import StoreDamaged
from net.store.installing import install
from net.store.meta import STATE_NOTE
from net.store.store import Store
from server.configuration.clustering import Joined, KnownMember
from server.directory.rejoining import Rejoin, is_rejoining, rejoin, resume
from server.process.damaged_start import DamagedStarts, is_damage
from sim.fuzzers.storage.journal_model import pack
from tests.server.cluster.test_joining import telling
from tests.support.configured import configured
from tests.support.control_endpoint import serving_control
from tests.support.encryption import NEW, keyring
from tests.support.rotting import MARK, Alone, directory, flip

pytestmark = pytest.mark.full

OWN, OTHER = "http://127.0.0.1:9", "http://127.0.0.1:1"
JOINED = Joined(7, 1, (KnownMember(1, "a", (OWN,)), KnownMember(2, "b", (OTHER,))))


def config(other: str = OTHER):
    return configured(
        "--name=a", f"--initial-advertise-peer-urls={OWN}", f"--initial-cluster=a={OWN},b={other}"
    )


def stopped(path: Path, role: MemberRole = MemberRole.VOTER, *, is_encrypted: bool = False):
    """Return the directory of member 1, whose store names member 2 with a role."""
    member = Alone(directory(path, is_encrypted=is_encrypted)).fill()
    state, store = member.state, member.driver.store
    for added in (MemberAdd(1, (OWN,), name="a"), MemberAdd(2, (OTHER,), role, 1, "b")):
        assert reconfigure(state, added) is None
    member.driver.flush_now(0)
    note(store, f"{state.state_hash():016x}", members=rows(state.members, ()))
    member.close()
    return member.where


def note(store: Store, state_hash: str, **more) -> None:
    meta = store.meta
    store.write(
        Batch(index=meta.index, term=meta.term, revision=meta.revision,
              compact_revision=meta.compact_revision, notes={STATE_NOTE: state_hash}, **more)
    )  # fmt: skip


def fault_of(where) -> Exception:
    with pytest.raises(Exception) as failed:  # noqa: PT011  # the tests judge which
        Alone(where)
    return failed.value


def rejoined_as(where, settings=None) -> Joined | None:
    restart = DamagedStarts(SILENT).restart_after(fault_of(where), settings or config(), where)
    if restart is None:
        return None
    restart(where, "")
    return resume(where).joined


def wrong_hash(path: Path) -> None:
    store = Store.open(RealDisk(), str(path), generation=1)
    note(store, "0" * 16)
    store.close()


def used(segment: Path) -> int:
    return written_bytes(segment.read_bytes())


DAMAGE = {
    "a value": lambda path: flip(path / "state-1.db", MARK),
    "the journal": lambda path: flip(min(path.glob("journal/*.seg")), 2_000),
    "the newest batch": lambda path: flip(
        *max((each, end - 9) for each in path.glob("journal/*.seg") if (end := used(each)))
    ),
    "no journal": lambda path: shutil.rmtree(path / "journal"),
    "the format": lambda path: flip(path / "format", 2),
    "the hash": wrong_hash,
    "the end": lambda path: os.truncate(
        path / "state-1.db", os.path.getsize(path / "state-1.db") - 99
    ),
}


@pytest.mark.parametrize("what", DAMAGE)
def test_a_damaged_member_rejoins_with_the_ids_and_members_of_its_store(tmp_path, what) -> None:
    where = stopped(tmp_path)
    DAMAGE[what](tmp_path)
    assert rejoined_as(where) == JOINED
    assert (tmp_path / "state-1.db").exists()


def test_a_received_store_that_still_has_the_id_of_its_sender_gives_no_id(tmp_path: Path) -> None:
    where = stopped(tmp_path)
    shutil.copy(tmp_path / "state-1.db", tmp_path / "received")
    install(RealDisk(), f"{tmp_path}/received", str(tmp_path), generation=2, member_id=2)
    DAMAGE["the journal"](tmp_path)
    assert rejoined_as(where) == JOINED


def test_damage_of_an_encrypted_store_is_told_from_a_wrong_key(tmp_path: Path) -> None:
    where = stopped(tmp_path, is_encrypted=True)
    assert rejoined_as(directory(tmp_path).with_keys(keyring(NEW))) is None
    assert rejoined_as(directory(tmp_path)) is None
    flip(tmp_path / "state-1.db", os.path.getsize(tmp_path / "state-1.db") - 100)
    assert rejoined_as(where) == JOINED


@pytest.mark.parametrize("is_encrypted", [False, True])
def test_a_store_with_zeros_or_without_its_end_is_damage_wherever_that_is(tmp_path, is_encrypted):
    where, store = stopped(tmp_path, is_encrypted=is_encrypted), tmp_path / "state-1.db"
    whole = store.read_bytes()
    for at in (0, 100, 4_096, 8_192, len(whole) // 8_192 * 4_096, len(whole) - 8_192):
        for content in (whole[:at], (whole[:at] + bytes(65_536) + whole[at + 65_536 :])):
            store.write_bytes(content[: len(whole)])
            assert is_damage(fault := fault_of(where), where), (at, len(content), fault)
    store.unlink()
    assert is_damage(fault_of(where), where)


def test_a_sector_that_stays_unreadable_is_damage(tmp_path: Path, monkeypatch) -> None:
    where, pread = stopped(tmp_path), os.pread
    bad = min(tmp_path.glob("journal/*.seg")).stat()

    def failing(descriptor: int, size_bytes: int, offset: int) -> bytes:
        if os.path.samestat(os.fstat(descriptor), bad) and offset <= 600 < offset + size_bytes:
            raise OSError(errno.EIO, "Input/output error")
        return pread(descriptor, size_bytes, offset)

    monkeypatch.setattr(os, "pread", failing)
    assert rejoined_as(where) == JOINED


def newer_schema(path: Path) -> None:
    with closing(writer(str(path / "state-1.db"), vfs=None)) as database:
        database.run("PRAGMA user_version = 99")


@pytest.mark.parametrize(
    "upgrade",
    [
        lambda path: (path / "format").write_text("trine 99\n"),
        lambda path: (path / "format").write_text("trine data directory, format 12\n"),
        lambda path: (path / "format").write_text("trine data directory, format 1, compressed\n"),
        newer_schema,
    ],
)
def test_a_newer_format_is_no_damage(tmp_path: Path, upgrade) -> None:
    where = stopped(tmp_path)
    upgrade(tmp_path)
    assert rejoined_as(where) is None


def test_an_error_that_a_second_reading_does_not_confirm_is_no_damage(tmp_path: Path) -> None:
    where = stopped(tmp_path)
    faults = (
        StoreDamaged(f"{tmp_path}/state-1.db is damaged (database disk image is malformed)"),
        JournalDamaged(where.journal, 512, "no valid record"),
        OSError(errno.EIO, "Input/output error"),
        PermissionError(errno.EACCES, "permission denied"),
    )
    assert [is_damage(each, where) for each in faults] == [False] * 4


def test_the_only_voter_refuses_and_so_does_a_member_that_must_not_be_replaced(tmp_path) -> None:
    only, manual = stopped(tmp_path / "a", MemberRole.STAND_BY), stopped(tmp_path / "b")
    for each in (only, manual):
        flip(f"{each.data}/state-1.db", MARK)
    assert rejoined_as(only) is None
    assert rejoined_as(manual, attrs.evolve(config(), replaces_directories=False)) is None


def test_a_member_whose_store_hides_its_id_asks_the_others(tmp_path: Path) -> None:
    where = stopped(tmp_path)
    flip(tmp_path / "state-1.db", 5_000)
    assert rejoined_as(where) is None
    with serving_control(telling(*JOINED.members)) as at:
        assert rejoined_as(where, config(at.url)) == attrs.evolve(JOINED, cluster_id=0xCC)


def test_a_process_rejoins_for_damage_only_once(tmp_path: Path) -> None:
    where, starts = stopped(tmp_path), DamagedStarts(SILENT)
    flip(tmp_path / "state-1.db", MARK)
    found = [starts.restart_after(fault_of(where), config(), where) for _ in range(2)]
    assert [each is None for each in found] == [False, True]


@pytest.mark.parametrize(
    "learned", ["nothing", "successor", "consent", "admission", "vote", "entry"]
)
def test_the_old_files_are_tried_again_until_the_new_ones_count(tmp_path: Path, learned) -> None:
    where = directory(tmp_path)
    rejoin(
        where,
        Rejoin(JOINED, successor=5 * (learned == "successor"), has_consent=learned == "consent"),
    )
    resume(where)
    new, frames = (
        where.for_rejoining(),
        {"vote": [HardState(2, 2, 0).frame()], "entry": [pack(1, b"")]},
    )
    new.disk.make_directory(new.data)
    with closing(Journal.open(new.disk, new.journal, segment_bytes=4_096)[0]) as journal:
        journal.append(frames.get(learned, []))
    with closing(KnownMembers(new.disk, new.data)) as known:
        known.admit(9 * (learned == "admission"))
    DamagedStarts(SILENT).reconsider(where)
    assert is_rejoining(where) == os.path.exists(new.data) == (learned != "nothing")


def test_files_that_are_still_damaged_need_no_second_answer_of_the_others(tmp_path: Path) -> None:
    where, starts = stopped(tmp_path), DamagedStarts(SILENT)
    flip(tmp_path / "state-1.db", 5_000)
    rejoin(where, Rejoin(JOINED))
    starts.reconsider(where)
    starts.restart_after(fault_of(where), config(), where)(where, "")
    assert resume(where).joined == JOINED
