"""Opening a data directory: first start, restart, a lost journal, a newer format."""

import tracemalloc
from contextlib import closing
from pathlib import Path

import pytest

from core.apply.machine import Applied, MembersNow
from core.events.inputs import CommandReceived
from core.model.answers import Done
from core.model.incremental import IncrementalJob
from core.model.members import Member, rows
from core.model.operations import Put
from core.mvcc.state import drop_member
from core.node import NodeConfig
from net.backup.snapshot import restore
from net.disk import DiskFull, DiskLocked, RealDisk
from net.event_loop.founding import to_pack
from net.journal import Journal
from net.observe.metrics import Metrics
from net.observe.telemetry import SILENT
from net.store import scan
from net.store.batch import Identity
from net.store.errors import StoreError
from net.store.store import Store
from server.directory import opening
from server.directory.identity import cluster_id
from server.directory.opening import Directory, Opened, RefusedToStartError, open_member
from sim.environment.manual_loop import ManualLoop
from tests.support.stores import History, new_store

CONFIG = NodeConfig(
    member_id=0,
    origin=1,
    quota_bytes=1 << 30,
    request_bytes_max=1 << 20,
    fragment_bytes=1 << 20,
    progress_interval_ms=600_000,
)


def opened_at(path: Path) -> Opened:
    where = Directory(RealDisk(), str(path), str(path / "journal"), segment_bytes=1 << 20)
    return open_member(where, CONFIG, Metrics(), SILENT, identity=Identity(5, 6))


def turn(member: Opened, *inputs: object) -> list[object]:
    """Take turns until nothing is left to sync; return the answers."""
    replies = ManualLoop(member.driver).settle(member.driver.node.now_ms + 60, *inputs)
    return [reply.answer for reply in replies]


def put(member: Opened, key: bytes) -> None:
    turn(member, CommandReceived("client", Put(key, b"v"), 10))


def test_what_was_written_is_there_after_a_clean_stop(tmp_path: Path) -> None:
    member = opened_at(tmp_path)
    turn(member)
    put(member, b"/a")
    member.close()
    again = opened_at(tmp_path)
    assert list(again.driver.node.state.index.live) == [b"/a"]
    assert again.driver.node.state.revision == 2
    again.close()


def test_a_large_store_gives_the_same_state_at_a_start_and_as_a_snapshot(
    tmp_path: Path, monkeypatch
) -> None:
    monkeypatch.setattr(opening, "SCANNED_BYTES_MIN", 0)
    monkeypatch.setattr(scan, "STRETCH_ROWS", 2)
    member = opened_at(tmp_path)
    for key in (b"/a", b"/b", b"/a", b"/c", b"/b"):
        put(member, key)
    written = member.driver.node.state
    member.close()
    member = opened_at(tmp_path)
    received, _ = IncrementalJob(opening.load_received(member.driver.store)).whole()
    for state in (member.driver.node.state, received):
        assert (state.index.live, state.index.history) == (
            written.index.live,
            written.index.history,
        )
    member.close()


@pytest.mark.parametrize("is_plain", [True, False])
def test_a_load_holds_few_long_values_twice(tmp_path: Path, monkeypatch, is_plain: bool) -> None:
    monkeypatch.setattr(opening, "SCANNED_BYTES_MIN", 0)
    monkeypatch.setattr(Store, "is_plain_file", is_plain)
    history, value = History(), bytes(200_000)
    rows = [history.put(b"/k%d" % n, value=value if n >= 300 else b"v") for n in range(380)]
    with closing(new_store(str(tmp_path))) as store:
        store.write(history.batch(*rows))
        tracemalloc.start()
        try:
            state, _ = IncrementalJob(opening.load_received(store)).whole()
            kept_bytes, peak_bytes = tracemalloc.get_traced_memory()
        finally:
            tracemalloc.stop()
    assert state.index.key_count == len(rows)
    assert peak_bytes - kept_bytes < 40 * len(value)


def test_what_was_synced_is_there_after_an_abrupt_end(tmp_path: Path) -> None:
    member = opened_at(tmp_path)
    turn(member)
    put(member, b"/a")
    put(member, b"/b")
    member.driver.store.close()
    member.driver.journal.close()
    member.lock.release()
    again = opened_at(tmp_path)
    assert sorted(again.driver.node.state.index.live) == [b"/a", b"/b"]
    again.close()


def test_a_second_member_on_the_directory_is_refused(tmp_path: Path) -> None:
    member = opened_at(tmp_path)
    with pytest.raises(DiskLocked):
        opened_at(tmp_path)
    member.close()


def test_a_deleted_journal_is_not_taken_for_a_new_one(tmp_path: Path) -> None:
    member = opened_at(tmp_path)
    turn(member)
    put(member, b"/a")
    member.close()
    for segment in (tmp_path / "journal").iterdir():
        segment.unlink()
    with pytest.raises(RefusedToStartError, match="INV-LOG-COVERS-STATE"):
        opened_at(tmp_path)


def test_a_restored_store_that_is_damaged_is_not_taken_for_an_unfinished_one(
    tmp_path: Path,
) -> None:
    member = opened_at(tmp_path / "old")
    turn(member)
    put(member, b"/a")
    member.driver.flush_now(0)
    member.driver.store.backup(str(tmp_path / "snap"))
    member.close()
    new = tmp_path / "new"
    restore(str(tmp_path / "snap"), str(new), identity=Identity(7, 8))
    store = new / "state-1.db"
    damaged = b"\0" * 4096 + store.read_bytes()[4096:]
    store.write_bytes(damaged)
    with pytest.raises(StoreError):
        opened_at(new)
    assert store.read_bytes() == damaged


def test_a_restored_directory_begins_its_journal_once(tmp_path: Path) -> None:
    member = opened_at(tmp_path / "old")
    turn(member)
    put(member, b"/a")
    member.driver.flush_now(0)
    member.driver.store.backup(str(tmp_path / "snap"))
    member.close()
    restore(str(tmp_path / "snap"), str(tmp_path / "new"), identity=Identity(7, 8))
    restored = opened_at(tmp_path / "new")
    turn(restored)
    put(restored, b"/b")
    assert restored.driver.node.state.revision == 1_000_000_003
    restored.close()
    for segment in (tmp_path / "new" / "journal").iterdir():
        segment.unlink()
    with pytest.raises(RefusedToStartError, match="the journal was deleted"):
        opened_at(tmp_path / "new")


def test_a_newer_format_is_refused_by_name(tmp_path: Path) -> None:
    (tmp_path / "format").write_text("trine data directory, format 2\n")
    with pytest.raises(RefusedToStartError, match="this build reads format 1"):
        opened_at(tmp_path)


# Members.

ME = Member(6, "me", ("http://127.0.0.1:2380",), ("http://127.0.0.1:2379",))
OTHER = Member(9, "other", ("http://127.0.0.2:2380",))


def founded_at(path: Path, *founders: Member) -> Opened:
    where = Directory(RealDisk(), str(path), str(path / "journal"), segment_bytes=1 << 20)
    identity = Identity(5, 6)
    return open_member(where, CONFIG, Metrics(), SILENT, identity=identity, founders=founders)


def members_of(member: Opened) -> list[Member]:
    return sorted(member.driver.node.state.members.values())


def test_a_founder_knows_its_cluster_from_its_log_and_later_from_its_store(tmp_path: Path) -> None:
    for _ in range(3):
        member = founded_at(tmp_path, OTHER, ME)
        assert members_of(member) == [ME, OTHER]
        turn(member)
        member.close()
    again = founded_at(tmp_path, ME._replace(name="renamed"))
    assert members_of(again) == [ME, OTHER]
    again.close()


def test_a_directory_from_before_members_were_stored_is_a_cluster_of_one(tmp_path: Path) -> None:
    member = opened_at(tmp_path)
    turn(member)
    put(member, b"/a")
    assert members_of(member) == []
    member.close()
    for _ in range(2):
        again = founded_at(tmp_path, ME, OTHER)
        assert members_of(again) == [ME]
        assert list(again.driver.node.state.index.live) == [b"/a"]
        turn(again)
        again.close()


def test_a_crash_before_the_first_flush_founds_nothing_twice(tmp_path: Path) -> None:
    member = founded_at(tmp_path, ME, OTHER)
    index = member.driver.journal.last_index
    # Nothing is flushed: what is known of members is in the journal alone.
    member.driver.store.close()
    member.driver.journal.close()
    member.lock.release()
    again = founded_at(tmp_path, ME, OTHER)
    assert members_of(again) == [ME, OTHER]
    assert again.driver.journal.last_index == index
    again.close()


THIRD = Member(11, "third", ("http://127.0.0.3:2380",))


def restored_at(path: Path, identity: Identity, founders: bytes = b"") -> None:
    """Write a directory for this member out of a snapshot of a cluster of two."""
    member = founded_at(path.parent / "old", ME, OTHER)
    turn(member)
    put(member, b"/a")
    member.driver.flush_now(0)
    member.driver.store.backup(str(path.parent / "snapshot"))
    member.close()
    restore(str(path.parent / "snapshot"), str(path), identity=identity, founders=founders)


def test_a_restored_snapshot_is_founded_anew(tmp_path: Path) -> None:
    restored_at(tmp_path / "new", Identity(cluster_id([ME.id, THIRD.id]), ME.id))
    again = founded_at(tmp_path / "new", ME, THIRD)
    assert members_of(again) == [ME, THIRD]
    assert again.driver.node.state.removed == set()
    again.close()


def test_a_snapshot_restored_for_one_member_is_alone_whatever_flags_list(tmp_path: Path) -> None:
    restored_at(tmp_path / "new", Identity(cluster_id([ME.id]), ME.id))
    again = founded_at(tmp_path / "new", ME, THIRD)
    assert members_of(again) == [ME]
    again.close()


@pytest.mark.parametrize("listed", [(), (ME,), (ME, OTHER)])
def test_a_snapshot_restored_for_several_is_their_cluster_whatever_flags_list(
    tmp_path: Path, listed: tuple[Member, ...]
) -> None:
    both = Identity(cluster_id([ME.id, THIRD.id]), ME.id)
    restored_at(tmp_path / "new", both, to_pack([ME, THIRD]))
    again = founded_at(tmp_path / "new", *listed)
    assert members_of(again) == [ME, THIRD]
    again.close()


@pytest.mark.parametrize("others", [(), (OTHER,)])
def test_a_member_restored_alone_takes_its_newer_urls_from_its_flags(
    tmp_path: Path, others: tuple[Member, ...]
) -> None:
    moved = ME._replace(id=77, peer_urls=("http://127.0.0.9:2380",))
    restored_at(tmp_path / "new", Identity(cluster_id([ME.id]), ME.id), to_pack([ME]))
    again = founded_at(tmp_path / "new", *others, moved)
    assert members_of(again) == [moved._replace(id=ME.id)]
    again.close()


def test_founders_of_another_start_are_this_member_alone(tmp_path: Path) -> None:
    """A crash came between writing identity and founders, and the next start chose another id."""
    opened_at(tmp_path).close()
    again = founded_at(tmp_path, ME._replace(id=77))
    assert members_of(again) == [ME]
    again.close()


def test_a_member_that_was_removed_does_not_start(tmp_path: Path) -> None:
    member = founded_at(tmp_path, ME, OTHER)
    turn(member)
    drop_member(member.driver.node.state, ME.id)
    applied = Applied(Done(1), (), (MembersNow(rows(member.driver.node.state.members, {ME.id})),))
    member.driver.buffer.add(applied, 0)
    member.close()
    with pytest.raises(RefusedToStartError, match="permanently removed from the cluster"):
        founded_at(tmp_path, ME)


def test_a_start_on_a_full_disk_deletes_the_reserve_and_knows_that_the_disk_is_full(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    member = opened_at(tmp_path)
    turn(member)
    put(member, b"/a")
    member.close()
    reserve, open_journal = tmp_path / "reserve", Journal.open
    reserve.write_bytes(b"r" * 4096)

    def open_if_there_is_space(*arguments, **options):
        if reserve.exists():
            raise DiskFull(str(tmp_path))
        return open_journal(*arguments, **options)

    monkeypatch.setattr(Journal, "open", open_if_there_is_space)
    again = opened_at(tmp_path)
    assert again.driver.space.is_full
    assert list(again.driver.node.state.index.live) == [b"/a"]
    again.close()
