"""`trine backup` on an archive of changes, and the reader behind it."""

import json
import shutil
import subprocess
import time
from contextlib import closing
from random import Random
from types import SimpleNamespace

import pytest
import trio

from core.management.commands import ManagementChange, insert
from core.management.tables import Setting
from core.model.keys import prefix_end
from core.model.operations import Compact, LeaseGrant
from core.mvcc.hashing import hash_step, open_hash
from core.mvcc.loading import load
from net.backup.opening import open_source
from net.disk import RealDisk
from net.encryption.keys import Key, Keyring
from server.archive import worker
from server.archive.reader import Change
from server.archive.segment import Segment, Stored
from server.configuration.backups import Location
from server.destinations.errors import BackupError
from server.history.archived import ArchivedSource
from server.history.changes import Keys
from tests.support.archives import BEGIN_MS, Archived
from tests.support.command import trine

pytestmark = pytest.mark.full

LIMIT = Setting("quota.each-resource", "40%")


@pytest.fixture(autouse=True)
def in_utc(monkeypatch):
    monkeypatch.setenv("TZ", "UTC")
    time.tzset()
    yield
    monkeypatch.undo()
    time.tzset()


def history(directory, keyring=None):
    """Put /k/N in the seconds 10 N + 1, each in a segment; the fourth deletes the others."""
    made = Archived(directory / "backups", keyring)
    made.files = []
    for number in range(4):
        if number == 3:
            made.delete(b"/k/", prefix_end(b"/k/"))
        made.put(b"/k/%d" % number, b"a secret value")
        made.files.append(made.wait(10))
    return made


@pytest.fixture
def made(tmp_path):
    return history(tmp_path)


def backup(made, *words):
    return trine("backup", *words, f"--backup-dir={made.directory}")


def fetch(made, *words):
    """Return the state that `fetch` writes; if it refuses, its words."""
    path = made.directory.parent / "fetched.db"
    path.unlink(missing_ok=True)
    told = backup(made, "fetch", *words, str(path))
    if told.code:
        assert [each.name for each in path.parent.glob("*fetch*")] == []
        return told.err
    with closing(open_source(str(path), made.disk)) as source:
        rows = list(source.rows())
        return load(source.facts(), rows)[0]


def keys(state):
    return sorted(state.index.live)


def hashkv(state):
    job = open_hash(state, None, 0)
    while (answer := hash_step(state, job)) is None:
        pass
    return answer


def test_a_time_gives_the_last_state_before_it_and_is_echoed_with_its_zone(made):
    path = made.directory.parent / "out.db"
    told = backup(made, "fetch", "--at=2026-12-26T01:00:15+01:00", str(path))
    (name,) = (each.name for each in made.directory.glob("*.db"))
    assert told.out.splitlines() == [
        "Looking for the state at 2026-12-26 00:00:15 UTC",
        f"Fetched {name} with its changes to {path}, revision 3 as of 2026-12-26 00:00:15 UTC",
    ]
    assert keys(fetch(made, "--at=2026-12-26 00:00:10")) == [b"/k/0"]
    assert keys(fetch(made, "--at=latest")) == [b"/k/3"]


def test_a_revision_has_the_hash_leases_and_limits_that_the_cluster_had(made):
    made.apply(LeaseGrant(7, 3600))
    made.put(b"event", b"", lease=7)
    made.apply(ManagementChange((insert(LIMIT), insert(Setting("backup.claim", "1 f")))))
    made.apply(Compact(5))
    made.wait(1, cut=False)
    revision, due = made.put(b"/k/3", b"newer"), hashkv(made.state)
    made.delete(b"event")
    made.wait(1)
    state = fetch(made, f"--revision={revision}")
    assert (hashkv(state), state.compact_revision) == (due, 5)
    assert (state.leases[7].ttl_s, state.management.rows(Setting)) == (3600, [LIMIT])


def test_etcd_restores_a_fetched_snapshot_that_has_limits(made, etcdutl, tmp_path):
    made.apply(ManagementChange((insert(LIMIT),)))
    made.wait(1)
    assert fetch(made, "--at=latest").management.rows(Setting) == [LIMIT]
    restore = [
        etcdutl,
        "snapshot",
        "restore",
        tmp_path / "fetched.db",
        f"--data-dir={tmp_path}/etcd",
    ]
    subprocess.run(restore, check=True, capture_output=True)
    hashing = [etcdutl, "hashkv", tmp_path / "etcd/member/snap/db", "-w", "json"]
    told = json.loads(subprocess.run(hashing, check=True, capture_output=True).stdout)
    assert told["hash"] == hashkv(made.state).hash


def test_the_list_shows_a_gap_and_a_fetch_into_it_is_refused(made):
    made.put(b"lost", b"")
    made.now_ms += 60_000
    made.begin()
    made.wait(10)
    lines = backup(made, "list", "--changes").out.replace("|", " ").splitlines()
    rows = [" ".join(line.split()) for line in lines]
    assert [row.partition(" ")[2].replace("2026-12-26 ", "") for row in rows if row[0] == "-"] == [
        "00:00:40 UTC 00:01:40 UTC - - no: a gap, revisions 7 to 7 are missing"
    ]
    listed = json.loads(backup(made, "list", "--changes", "-w", "json").out)
    assert [(e["from"][14:], e["to"][14:], e["last_revision"]) for e in listed] == [
        ("00:00Z", "00:40Z", 6), ("01:40Z", "01:50Z", 7),
    ]  # fmt: skip
    assert "lacks 2026-12-26 00:01:00 UTC. It goes from" in fetch(made, "--at=2026-12-26 00:01")
    assert "lacks revision 8" in fetch(made, "--revision=8")


@pytest.mark.parametrize("harm", ["missing", "cut", "flipped", "exchanged"])
def test_a_harmed_segment_refuses_later_revisions_unless_it_was_repeated(made, harm):
    file = made.files[1]
    content = file.read_bytes()
    harmed = {"cut": content[:-1], "flipped": content[:-1] + b"?", "missing": None}
    if (wrong := harmed.get(harm, made.files[2].read_bytes())) is None:
        file.unlink()
        assert "files are missing before revision 4" in backup(made, "verify").out
    else:
        file.write_bytes(wrong)
        told = backup(made, "verify")
        assert (told.code, f"{file.name} is damaged" in told.out) == (1, True)
    assert "the archive lacks" in fetch(made, "--revision=4")
    assert keys(fetch(made, "--revision=2")) == [b"/k/0"]
    for token in ("ffffffff", "eeeeeeee"):
        file.with_name(f"{file.name[:-16]}{token}.changes").write_bytes(content)
    assert keys(fetch(made, "--revision=4")) == [b"/k/0", b"/k/1", b"/k/2"]


def test_an_older_backup_stands_in_for_a_damaged_one(made):
    made.back_up().write_bytes(b"damage")
    assert keys(fetch(made, "--revision=6")) == [b"/k/3"]


def test_two_histories_with_the_same_revisions_are_never_mixed(made):
    other = Archived(made.directory, now_ms=BEGIN_MS + 3_600_000)
    other.put(b"other", b"")
    forged = other.wait(10).read_bytes()
    assert "revision 2 is ambiguous" in fetch(made, "--revision=2")
    assert "is ambiguous" in fetch(made, "--at=latest")
    assert keys(fetch(made, "--revision=2", f"--timeline={other.timeline.id}")) == [b"other"]
    assert keys(fetch(made, "--at=2026-12-26 00:00:05")) == [b"/k/0"]
    made.files[0].write_bytes(forged)
    assert "is damaged" in fetch(made, "--revision=3")


def test_segments_are_encrypted_and_name_the_key_that_they_need(tmp_path):
    key = Key(bytes(32))
    made = history(tmp_path, Keyring(lambda: [key]))
    assert [each for each in made.files if b"secret" in each.read_bytes()] == []
    assert f"encrypted with key {key.id}, but no key was given" in fetch(made, "--revision=2")
    (tmp_path / "keys").write_text(key.line())
    assert keys(fetch(made, "--revision=2", f"--encryption-key-file={tmp_path}/keys")) == [b"/k/0"]
    with pytest.raises(OSError, match="no key was given"):
        open_source(str(tmp_path / "fetched.db"), RealDisk())


def test_a_key_is_needed_until_the_backup_before_its_segments_is_pruned(tmp_path):
    old, between, new = (Key(bytes([number]) * 32) for number in range(3))
    made = history(tmp_path, Keyring(lambda: [old]))
    for key in (between, new):
        made.keyring.replace([key])
        made.put(b"later", b"")
        made.wait(10)
    made.back_up()
    for _ in range(2):
        revision = made.put(b"later", b"")
        made.wait(300)
    made.merge()
    (tmp_path / "keys").write_text(new.line())
    given = f"--encryption-key-file={tmp_path}/keys"
    told = trine("encryption", "status", str(made.directory), given, "-w", "json")
    assert json.loads(told.out)["missingKeys"] == sorted([old.id, between.id])
    assert fetch(made, f"--revision={revision}", given).revision == revision


def test_an_odd_error_of_a_destination_fails_only_that_call(tmp_path):
    threads = worker.Threads(Location(str(tmp_path)), lambda: str(tmp_path))
    with pytest.raises(BackupError, match="unexpected error: KeyError"):
        trio.run(threads.run, lambda _storage: {}["ETag"])


def test_pruning_keeps_the_changes_from_the_oldest_backup_on(made, monkeypatch):
    made.back_up()
    made.put(b"later", b"")
    made.wait(10)
    (made.folder / "notes.txt").touch()
    monkeypatch.setattr(time, "time", lambda: made.now_ms / 1000)
    assert "Deleted 6 files of their changes" in backup(made, "prune", "--backup-retention=1").out
    assert sorted(each.suffix for each in made.folder.iterdir()) == [".base", ".changes", ".txt"]
    assert keys(fetch(made, "--revision=7")) == [b"/k/3", b"later"]
    assert backup(made, "verify").code == 0


@pytest.mark.parametrize(
    ("words", "said"),
    [
        ((), "give one of NAME, --at and --revision"),
        (("latest", "--revision=2"), "give one of NAME, --at and --revision"),
        (("--at=soon",), "'soon' is no time"),
        (("latest", "--timeline=1"), "--timeline needs --at or --revision"),
    ],
)
def test_a_fetch_needs_one_target(made, words, said):
    assert said in fetch(made, *words)


def test_a_reader_goes_on_when_the_writer_merges_its_files(made):
    for _ in range(2):
        made.wait(300)
    archive = made.reader()
    changes = archive.changes(b"/k/1", b"", 1, 6)
    first = next(changes)
    made.merge()
    assert len(made.storage.listing().files) == 2
    assert [first, *changes] == [
        Change(b"/k/1", 3, 3, 1, 0, b"a secret value", BEGIN_MS + 11_000, BEGIN_MS + 10_000),
        Change(b"/k/1", 5, 0, 0, 0, None, BEGIN_MS + 31_000, BEGIN_MS + 30_000),
    ]
    found = archive.state(b"/", b"\0", 4, wanted=lambda key: key != b"/k/1")
    assert ([each.key for each in found], archive.point_of(4).time_ms) == (
        [b"/k/0", b"/k/2"],
        BEGIN_MS + 21_000,
    )


def test_the_archive_leaves_room_on_the_disk_of_the_members_data(tmp_path, monkeypatch):
    (tmp_path / "store").write_bytes(bytes(1 << 20))
    usage = SimpleNamespace(total=1 << 30, free=516 << 20)
    monkeypatch.setattr(shutil, "disk_usage", lambda _: usage)
    worker.require_room(f"{tmp_path}/new/backups", f"{tmp_path}/store")
    usage.free -= 1
    with pytest.raises(BackupError, match="is on the disk of the member's data"):
        worker.require_room(f"{tmp_path}/new/backups", f"{tmp_path}/store")


def test_the_archive_leaves_room_for_a_backup_on_another_disk(tmp_path, monkeypatch):
    usage = SimpleNamespace(total=1 << 30, free=512 << 20)
    monkeypatch.setattr(shutil, "disk_usage", lambda _: usage)
    elsewhere = "/proc/version"  # It has no bytes.
    worker.require_room(str(tmp_path), elsewhere)
    usage.free -= 1
    with pytest.raises(BackupError, match="free some space"):
        worker.require_room(str(tmp_path), elsewhere)
    usage.total = usage.free = 0  # Some network file systems tell no size.
    worker.require_room(str(tmp_path), elsewhere)


def test_a_time_that_the_clock_showed_twice_is_refused(made):
    made.now_ms -= 25_000
    for _ in range(4):
        made.put(b"later", b"")
        made.wait(10)
    said = fetch(made, "--at=2026-12-26 00:00:28")
    assert "was set back: choose --revision 4 or --revision 8" in said
    assert fetch(made, "--at=2026-12-26 00:00:05").revision == 2
    assert fetch(made, "--at=2026-12-26 00:00:50").revision == 10


def test_a_time_that_two_restores_of_one_backup_have_is_refused(made):
    other = Archived(made.directory, now_ms=BEGIN_MS + 20_000)
    other.put(b"other", b"")
    other.wait(10)
    at = "--at=2026-12-26 00:00:25"
    assert "is ambiguous: choose among the timelines" in fetch(made, at)
    assert keys(fetch(made, at, f"--timeline={other.timeline.id}")) == [b"other"]


def test_times_are_not_made_up_for_changes_whose_marks_a_restart_took(made):
    revision, stopped_ms = made.delete(b"/k/3"), made.now_ms
    made.now_ms += 3_600_000
    made.wait(10)
    archive = made.reader()
    source = ArchivedSource(archive, archive.stretches()[0], pytest.fail)
    (change,) = source.changes(Keys(b"/k/3"), revision - 1, revision)
    assert change.period == source.period_of(revision) == (stopped_ms, stopped_ms + 3_601_000)
    told = backup(made, "fetch", "--at=2026-12-26 00:30", str(made.directory.parent / "out.db"))
    assert "no times between 2026-12-26 00:00:40 UTC and then" in told.err


@pytest.mark.parametrize("random_share", [0, 0.5, 1])
def test_a_large_segment_is_whole_and_compressed_as_far_as_its_values_allow(tmp_path, random_share):
    made, chance = Archived(tmp_path), Random(1)
    values = [
        chance.randbytes(1000) if at < 500 * random_share else b"%d is a number; " % at * 60
        for at in range(500)
    ]
    for each in values:
        made.put(b"key", each)
    content = made.cut().read_bytes()
    assert [each.value for each in Segment(Stored(content), None, "").versions()] == values
    assert len(content) < (random_share + 0.1) * 500_000


def test_the_latest_state_of_a_former_writer_comes_with_the_place_of_the_rest(made, monkeypatch):
    for age_s, is_told in ((5, False), (60, True)):
        monkeypatch.setattr(time, "time", lambda age_s=age_s: made.now_ms / 1000 + age_s)
        told = backup(made, "fetch", "--at=latest", str(made.directory.parent / f"{age_s}.db"))
        assert (told.code, "another member has the later changes" in told.err) == (0, is_told)
