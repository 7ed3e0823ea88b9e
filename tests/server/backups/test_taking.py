"""One backup of a real store, in a directory and in moto's S3, and `trine backup` on the result."""

import json
import os
import socket
from contextlib import closing
from pathlib import Path
from random import Random

import pytest
from attrs import evolve

from net.backup import etcd_buckets
from net.disk import DiskFull, RealDisk
from net.encryption.keys import keys_text
from net.store.encrypted_disk import EncryptedDisk
from net.store.store import Store
from server.backups.taking import Order, store_copy, take
from server.configuration.backups import Location, Retention
from server.destinations.destination import Directory, open_destination
from server.destinations.errors import BackupError
from tests.support.buckets import CREDENTIALS, mock_s3
from tests.support.command import Told, trine
from tests.support.encryption import OLD, keyring
from tests.support.grown_stores import GrownStore
from tests.support.stores import IDENTITY, filled


@pytest.fixture
def order(tmp_path):
    with closing(filled(str(tmp_path))) as store:
        yield Order(
            store=store.path,
            scratch=str(tmp_path / "scratch"),
            cluster_id=0xAB,
            taken_s=0,
            location=Location(str(tmp_path / "backups")),
            retention=Retention(count=2),
        )


@pytest.fixture(scope="module")
def s3_endpoint():
    with mock_s3() as endpoint:
        yield endpoint


@pytest.fixture
def bucket(s3_endpoint, tmp_path, monkeypatch):
    monkeypatch.delenv("AWS_PROFILE", raising=False)
    file = tmp_path / "credentials"
    file.write_text(CREDENTIALS)
    prefix = f"{os.urandom(4).hex()}/a b+ü"
    return Location(f"s3://bucket/{prefix}", s3_endpoint, credentials_file=str(file))


def backup(order, *words):
    where = order.location
    flags = [f"--backup-dir={where.path}", f"--backup-s3-endpoint={where.endpoint}"]
    return trine("backup", *words, *flags, f"--backup-s3-credentials-file={where.credentials_file}")


def listed(order):
    return [each["name"] for each in json.loads(backup(order, "list", "-w", "json").out)]


@pytest.mark.full
@pytest.mark.parametrize("is_bucket", [False, True])
def test_backups_are_taken_listed_verified_fetched_and_pruned(order, is_bucket, request, tmp_path):
    if is_bucket:
        order = evolve(order, location=request.getfixturevalue("bucket"))
    destination = open_destination(order.location)
    destination.put(__file__, "notes.db")
    done = [take(evolve(order, taken_s=at)) for at in range(3)]
    assert [(each.failure, each.pruned_count) for each in done] == [("", 0), ("", 0), ("", 1)]
    _, older, newer = (each.name for each in done)
    lines = "".join(f"ok      {name}: restores to revision 21\n" for name in (older, newer))
    assert backup(order, "verify") == Told(0, lines, "")
    file = str(tmp_path / "fetched.db")
    assert backup(order, "fetch", "latest", file).out == f"Fetched {newer} to {file}, revision 21\n"
    assert (trine("check", file).code, backup(order, "fetch", "latest", file).code) == (0, 2)
    assert backup(order, "prune").code == 2
    assert backup(order, "prune", "--backup-retention=1", "--dry-run").code == 0
    assert listed(order) == [older, newer]
    assert backup(order, "prune", "--backup-retention=1h").out == "Keeping 2 of 2 backups\n"
    pruned = backup(order, "prune", "--backup-retention=1")
    assert pruned.out == f"Deleted {older}\nKeeping 1 of 2 backups\n"
    assert sorted(name for name, _ in destination.files()) == ["notes.db", newer]


def test_an_encrypted_backup_is_reported_with_the_size_of_its_file(order, tmp_path):
    disk = EncryptedDisk(RealDisk(), keyring(OLD))
    (data := tmp_path / "encrypted").mkdir()
    with closing(Store.create(disk, str(data), identity=IDENTITY, vfs=disk.vfs.name)) as store:
        done = take(evolve(order, store=store.path, keys=keys_text(disk.keyring)))
    assert open_destination(order.location).files() == [(done.name, done.size_bytes)]


def test_the_name_of_a_backup_is_a_stored_format_and_its_file_is_private(order):
    file = Path(order.location.path, take(order).name)
    assert file.name == "trine-19700101T000000Z-ab-r21-7b24bf8eeb115fb5.db"
    assert [each.stat().st_mode & 0o777 for each in (file.parent, file)] == [0o700, 0o600]


@pytest.mark.full
@pytest.mark.parametrize("seed", range(12))
def test_any_history_verifies_compacted_or_not(order, seed, tmp_path):
    (tmp_path / "grown").mkdir()
    grown = GrownStore(str(tmp_path / "grown"))
    with closing(grown.store):
        grown.grow(Random(seed))
        done = take(evolve(order, store=grown.store.path))
    assert (done.failure, done.revision) == ("", grown.state.revision)


@pytest.mark.parametrize(
    ("planted", "words"),
    [
        (lambda rows: [(*row[:9], b"other") for row in rows], "other data than the member had"),
        (lambda rows: [row for row in rows if row[0] != 7], "revision 8 has no change"),
        (
            lambda rows: [(*row[:5], row[5] * 2 - 1 + (row[0] == 7), *row[6:]) for row in rows],
            "an inconsistent store",
        ),
    ],
)
def test_a_wrong_snapshot_is_not_stored_and_prunes_nothing(order, planted, words, monkeypatch):
    good, pairs = take(order).name, etcd_buckets._key_pairs
    monkeypatch.setattr(etcd_buckets, "_key_pairs", lambda rows, *more: pairs(planted(rows), *more))
    assert words in take(evolve(order, taken_s=1, retention=Retention(count=1))).failure
    assert os.listdir(order.location.path) == [good]


@pytest.mark.parametrize("change", [lambda old: old[:10], lambda old: old + b"\0", bytes.upper])
def test_a_copy_that_comes_back_changed_is_deleted(tmp_path, change):
    class Changing(Directory):
        def put(self, path, name):
            super().put(path, name)
            (tmp_path / name).write_bytes(change((tmp_path / name).read_bytes()))

    with pytest.raises(BackupError, match="came back changed"):
        store_copy(Changing(str(tmp_path)), __file__, "copy")
    assert os.listdir(tmp_path) == []


def refuse(monkeypatch, *methods):
    def refused(*_):
        raise BackupError("AccessDenied")

    for each in methods:
        monkeypatch.setattr(Directory, each, refused)


@pytest.mark.parametrize("refused", [("read",), ("read", "delete")])
def test_a_copy_that_was_not_read_back_is_no_backup_and_goes_later(order, refused, monkeypatch):
    good = take(order).name
    with monkeypatch.context() as patch:
        refuse(patch, *refused)
        assert {take(evolve(order, taken_s=at)).failure for at in (1, 2)} == {"AccessDenied"}
    assert listed(order) == [good]
    newer = take(evolve(order, taken_s=3)).name
    assert sorted(os.listdir(order.location.path)) == [good, newer]


def test_a_destination_that_allows_no_deletion_gets_backups(order, monkeypatch):
    refuse(monkeypatch, "delete")
    done = [take(evolve(order, taken_s=at)) for at in range(3)]
    assert [(each.failure, each.prune_failure) for each in done] == [
        ("", ""), ("", ""), ("", "AccessDenied"),
    ]  # fmt: skip
    assert listed(order) == [each.name for each in done]


def test_one_backup_under_a_wrong_clock_deletes_only_the_two_oldest(order):
    order = evolve(order, retention=Retention(age_s=100))
    names = [take(evolve(order, taken_s=at)).name for at in (0, 1, 2, 3, 4, 10**9)]
    assert listed(order) == names[2:]


def restored(order, name, tmp_path, monkeypatch, at_s):
    """Restore a backup at a given time; return the order for backups of the new cluster."""
    directory = tmp_path / f"restored-{at_s}"
    with monkeypatch.context() as patch:
        patch.setattr("server.restore.new_directory.time.time", lambda: at_s)
        told = trine(
            "snapshot", "restore", f"{order.location.path}/{name}", f"--data-dir={directory}"
        )
    assert told.code == 0
    return evolve(order, store=str(directory / "state-1.db"), cluster_id=order.cluster_id + 1)


def test_restored_clusters_continue_the_backups_that_they_came_from(order, tmp_path, monkeypatch):
    order = evolve(order, retention=Retention(count=3))
    stranger = take(evolve(order, cluster_id=1)).name
    os.truncate(Path(order.location.path, stranger), 100)
    names = [take(evolve(order, taken_s=at)).name for at in (1, 2)]
    for at_s in (10, 20):
        order = restored(order, names[-1], tmp_path, monkeypatch, at_s)
        names.append(take(evolve(order, taken_s=at_s + 1)).name)
    assert listed(order) == [stranger, *names[1:]]
    os.remove(Path(order.location.path, stranger))
    assert backup(order, "verify", "latest").out.startswith(f"ok      {names[-1]}")
    assert backup(order, "prune", "--backup-retention=1").out.endswith("Keeping 1 of 3 backups\n")


def test_a_copy_of_a_cluster_that_goes_on_prunes_none_of_its_backups(order, tmp_path, monkeypatch):
    names = [take(evolve(order, taken_s=at)).name for at in (1, 11)]
    copy = restored(order, names[0], tmp_path, monkeypatch, 10)
    names.append(take(evolve(copy, taken_s=12, retention=Retention(count=1))).name)
    assert listed(order) == names
    assert '"latest" is ambiguous' in backup(order, "verify", "latest").err


def test_a_trial_restore_leaves_the_original_its_newest_backup(order, tmp_path, monkeypatch):
    names = [take(evolve(order, taken_s=at)).name for at in (1, 2)]
    trial = evolve(
        restored(order, names[1], tmp_path, monkeypatch, 10), retention=Retention(count=1)
    )
    names += [take(evolve(trial, taken_s=at)).name for at in (11, 12)]
    assert listed(order) == [names[1], names[3]]


def test_verify_names_a_damaged_backup_and_goes_on(order, tmp_path):
    names = [take(evolve(order, taken_s=at)).name for at in range(2)]
    file = Path(order.location.path, names[0])
    file.write_bytes(file.read_bytes().replace(b"v19", b"v91"))
    told = backup(order, "verify")
    assert (told.code, [line.split(": ")[:2] for line in told.out.splitlines()]) == (1, [
        [f"FAILED  {names[0]}", "the file is damaged"],
        [f"ok      {names[1]}", "restores to revision 21"],
    ])  # fmt: skip
    fetched = backup(order, "fetch", names[0], str(tmp_path / "fetched.db"))
    assert (fetched.code, list(tmp_path.glob("*fetch*"))) == (1, [])


@pytest.mark.parametrize("lack", ["No such file or directory", "is full"])
def test_verify_blames_no_backup_for_its_temporary_directory(order, tmp_path, monkeypatch, lack):
    def fill(descriptor):
        raise DiskFull("the copy")

    name = take(order).name
    if lack == "is full":
        monkeypatch.setattr("os.fsync", fill)
    else:
        monkeypatch.setattr("tempfile.tempdir", str(tmp_path / "absent"))
    told = backup(order, "verify")
    assert (told.code, told.out.partition(" (")[0]) == (1, f"SKIPPED {name}: not checked")
    assert f"{lack}): set TMPDIR to a writable directory" in told.out


def test_latest_is_refused_among_backups_of_two_clusters(order):
    take(order)
    take(evolve(order, cluster_id=2))
    assert '"latest" is ambiguous' in backup(order, "verify", "latest").err


def test_the_copy_of_a_killed_member_goes_and_one_under_way_stays(order):
    name = take(order).name
    names = (name, name.replace("-ab-", "-cd-"), "notes")
    parts = [Path(order.location.path, f"{each}.part") for each in names]
    for part, times in zip(parts, ((0, 0), None, (0, 0)), strict=True):
        part.touch()
        os.utime(part, times)
    take(evolve(order, taken_s=1))
    assert [part.exists() for part in parts] == [False, True, True]


def test_a_large_file_goes_to_a_bucket_in_parts(bucket, tmp_path):
    (tmp_path / "large").write_bytes(Random(1).randbytes(11 << 20))
    store_copy(open_destination(bucket), str(tmp_path / "large"), "large")
    assert open_destination(bucket).files() == [("large", 11 << 20)]


@pytest.mark.full
def test_trouble_with_a_bucket_is_told_with_what_to_do_and_without_secrets(order, bucket):
    def failure(**changed):
        return take(evolve(order, location=evolve(bucket, **changed))).failure

    assert failure(path="s3://missing").endswith("; create the bucket")
    with socket.socket() as deaf:
        deaf.bind(("127.0.0.1", 0))
        refused = failure(endpoint=f"http://127.0.0.1:{deaf.getsockname()[1]}")
    assert refused.endswith("Connection refused; check the store and --backup-s3-endpoint")
    Path(bucket.credentials_file).write_text("aws_secret_access_key = made-up\n")
    assert failure() == (
        f"{bucket.credentials_file} needs a section [default] with aws_access_key_id and "
        "aws_secret_access_key"
    )
