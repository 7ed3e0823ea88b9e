"""Real members with keys, and the commands on their files."""

import json
import os
import shutil
import subprocess
import sys
from collections.abc import Generator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from pathlib import Path
from threading import Event

import grpc
import pytest

from net.encryption.source import KeySource
from net.pb import rpc_pb2 as pb, rpc_pb2_grpc as rpc
from tests.released.checkout import AbsentError, lay_out
from tests.support.clusters import Cluster
from tests.support.command import trine as command
from tests.support.encryption import NEW, OLD, OTHER, SECRET, exposed, key_flag
from tests.support.members import Member, etcd, running, trine
from tests.support.waiting import until

ROTATED = "finished key rotation"
RELOAD = "--encryption-key-reload-interval=100ms"
UNLIMITED = [("grpc.max_receive_message_length", -1)]


def write(member: Member, count: int, value_bytes: int = 100) -> dict[bytes, bytes]:
    """Put random keys and values that all contain `SECRET`."""
    pairs = [
        (SECRET + os.urandom(8).hex().encode(), SECRET + os.urandom(value_bytes))
        for _ in range(count)
    ]
    puts = [pb.RequestOp(request_put=pb.PutRequest(key=key, value=value)) for key, value in pairs]
    with grpc.insecure_channel(member.endpoint) as channel:
        for at in range(0, count, 100):
            rpc.KVStub(channel).Txn(pb.TxnRequest(success=puts[at : at + 100]), timeout=60)
    return dict(pairs)


def read(member: Member) -> dict[bytes, bytes]:
    with grpc.insecure_channel(member.endpoint, UNLIMITED) as channel:
        found = rpc.KVStub(channel).Range(pb.RangeRequest(key=b"\0", range_end=b"\0"), timeout=60)
    return {each.key: each.value for each in found.kvs}


def done(*words: object) -> str:
    told = command(*map(str, words))
    assert told.code == 0, told
    return told.out


def stored(directory: Path, *flags: str) -> int:
    out = done("sql", "-w", "csv", "--data-dir", directory, *flags, "SELECT count(*) FROM change")
    return int(out.split()[-1])


def stamps(directory: Path) -> dict[Path, int]:
    files = (path for path in directory.rglob("*") if path.is_file() and path.name != "LOCK")
    return {path: path.stat().st_mtime_ns for path in files}


@contextmanager
def keeping(directory: Path, kept: Path) -> Generator[None]:
    """Link every file that appears below a directory into `kept`, so that temporary ones stay."""
    stop = Event()
    kept.mkdir()

    def link() -> None:
        while not stop.wait(0.005):
            for above, _, names in os.walk(directory):
                for name in names:
                    with suppress(FileNotFoundError, FileExistsError):
                        path = Path(above, name)
                        os.link(path, kept / f"{path.stat().st_ino}.{name}")

    with ThreadPoolExecutor(1) as pool:
        linking = pool.submit(link)
        try:
            yield
        finally:
            stop.set()
        linking.result()


@pytest.fixture
def keys(tmp_path: Path) -> str:
    return key_flag(tmp_path / "keys", OLD)


@pytest.fixture(scope="module")
def left(tmp_path_factory: pytest.TempPathFactory) -> Generator[Path]:
    """The `data` of a killed member with 100 keys, and its snapshots `etcd.db` and `trine.db`."""
    place = tmp_path_factory.mktemp("left")
    keys = key_flag(place / "keys", OLD)
    with running(trine(place / "data", keys)) as member:
        write(member, 100)
        for form in ("etcd", "trine"):
            done(
                "snapshot",
                "save",
                place / f"{form}.db",
                "--format",
                form,
                "--endpoints",
                member.url,
                keys,
            )
    (place / "data/control.sock").unlink(missing_ok=True)
    (place / "data/reserve").unlink(missing_ok=True)
    yield place
    shutil.rmtree(place)


@pytest.mark.full
def test_none_of_10000_key_names_and_values_is_in_any_file(
    tmp_path: Path, keys: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    place, kept = tmp_path / "all", tmp_path / "kept"
    place.mkdir()
    monkeypatch.setenv("TMPDIR", str(place))
    backups = f"--backup-dir={place}/backups"
    member = trine(place / "data", keys, RELOAD, log=tmp_path / "log")
    with keeping(place, kept):
        with running(member):
            written = write(member, 10_000)
            for form in ("etcd", "trine"):
                done(
                    "snapshot",
                    "save",
                    place / form,
                    "--format",
                    form,
                    "--endpoints",
                    member.url,
                    keys,
                )
            assert stored(member.directory, keys) == 10_000
            key_flag(tmp_path / "keys", NEW, OLD)
            until(lambda: ROTATED in member.log_text(), "no rotation")
        done("snapshot", "restore", place / "etcd", "--data-dir", place / "restored", keys)
        done("check", member.directory, keys)
        done("recover", member.directory, "--yes", keys)
        member.start(backups, "--backup-schedule=@daily")
        try:
            assert read(member) == written
            until(lambda: "finished and verified backup" in member.log_text(), "no backup")
        finally:
            member.kill()
        done("backup", "fetch", "latest", place / "fetched", backups, keys)
        assert f"encrypted with key {NEW.id}" in command("backup", "verify", backups).out
    seen = {path.name.partition(".")[2] for path in kept.iterdir()}
    assert {"backup.db", "snapshot-1.tmp", "snapshot.db", "state-1.db-ewal", "state-2.db"} <= seen
    assert exposed(kept.iterdir()) == set()


@pytest.mark.full
def test_a_plain_directory_is_taken_over_and_given_back(tmp_path: Path, keys: str) -> None:
    data, apart = tmp_path / "both/data", f"--wal-dir={tmp_path}/both/journal"
    log = tmp_path / "log"
    with running(trine(data, apart, log=log)) as member:
        written = write(member, 1000)
    assert {"0000000000000001.seg", "state-1.db-wal"} <= exposed(data.parent.rglob("*"))
    with running(
        trine(data, apart, f"--encryption-key-command=cat {tmp_path}/keys", log=log)
    ) as member:
        written |= write(member, 1000)
        assert "a member is running" in command("encryption", "decrypt", str(data), keys).err
    assert exposed(data.parent.rglob("*")) == set()
    assert "give the same here" in command("encryption", "decrypt", str(data), keys).err
    done("encryption", "decrypt", data, apart, keys)
    done("check", data, apart)
    with running(trine(data, apart, log=log)) as member:
        assert read(member) == written


@pytest.mark.full
def test_after_a_rotation_under_writes_the_old_key_is_not_needed(tmp_path: Path, keys: str) -> None:
    with running(trine(tmp_path / "data", keys, RELOAD)) as member:
        written = write(member, 1000)
        key_flag(tmp_path / "keys", OTHER)
        until(lambda: f"the data needs key {OLD.id}" in member.log_text(), "no complaint")
        assert command("encryption", "status", str(member.directory), keys).code == 1
        key_flag(tmp_path / "keys", OLD)
        done("encryption", "add-key", tmp_path / "keys")

        def is_rotated() -> bool:
            written.update(write(member, 100))
            return ROTATED in member.log_text()

        until(is_rotated, "no rotation")
        asked = (
            "--data-dir",
            member.directory,
            "--timeout=60000",
            "k8s",
            "SELECT max(name) FROM kine",
        )
        assert SECRET.decode() in done("shell", *asked)
        assert member.metrics()["trine_encryption_keys_needed"] == 1
        told = json.loads(done("encryption", "status", member.directory, keys, "-w", "json"))
    new, _ = KeySource(str(tmp_path / "keys")).read()
    assert (set(told["files"].values()), told["unneededKeys"]) == ({new.id}, [OLD.id])
    key_flag(tmp_path / "keys", new)
    with running(member):
        assert read(member) == written


@pytest.mark.full
@pytest.mark.parametrize("has_key", [False, True])
def test_every_command_names_the_missing_key_and_changes_nothing(
    left: Path, tmp_path: Path, has_key: bool
) -> None:
    flags = [key_flag(tmp_path / "keys", OTHER)] if has_key else []
    data, snapshot, before = str(left / "data"), str(left / "etcd.db"), stamps(left)
    member = trine(left / "data", *flags, log=tmp_path / "log")
    member.start(wait=False)
    assert member.wait_ended() == 1
    said = [member.log_text()]
    for words in (
        ("check", data),
        ("check", snapshot),
        ("sql", "--data-dir", data, "SELECT 1"),
        ("recover", data, "--yes"),
        ("snapshot", "status", snapshot),
        ("snapshot", "restore", snapshot, f"--data-dir={tmp_path}/new"),
    ):
        told = command(*words, *flags)
        assert told.code, words
        said.append(told.out + told.err)
    assert [text for text in said if f"with key {OLD.id}" not in text or "damage" in text] == []
    assert stamps(left) == before


@pytest.mark.full
def test_the_released_build_refuses_an_encrypted_directory(left: Path, tmp_path: Path) -> None:
    member, before = trine(left / "data", log=tmp_path / "log"), stamps(left)
    try:
        member.checkout = lay_out(tmp_path / "released")
    except AbsentError as error:
        pytest.skip(str(error))
    member.start(wait=False)
    assert member.wait_ended() == 1
    assert "format 1, encrypted" in member.log_text()
    assert stamps(left) == before


@pytest.mark.parametrize("name", ["etcd.db", "trine.db"])
def test_a_snapshot_is_checked_restored_and_converted(
    left: Path, tmp_path: Path, keys: str, name: str
) -> None:
    done("check", left / name, keys)
    done("encryption", "decrypt", left / name, "--to", tmp_path / "plain", keys)
    done("check", tmp_path / "plain")
    done("encryption", "encrypt", tmp_path / "plain", "--to", tmp_path / "again", keys)
    for source in ("plain", "again"):
        done("snapshot", "restore", tmp_path / source, f"--data-dir={tmp_path}/{source}.d", keys)
        assert stored(tmp_path / f"{source}.d", keys) == 100
    assert exposed(tmp_path.rglob("*")) == {"plain"}
    done("encryption", "decrypt", tmp_path / "again.d", keys)
    assert stored(tmp_path / "again.d") == stored(tmp_path / "again.d", keys) == 100


@pytest.mark.parametrize("name", ["etcd.db", "trine.db"])
@pytest.mark.parametrize("size", [50, 600, 512 + 8232, -72, -1])
def test_a_snapshot_that_is_cut_short_is_not_restored(
    left: Path, tmp_path: Path, keys: str, name: str, size: int
) -> None:
    cut = tmp_path / "cut"
    cut.write_bytes((left / name).read_bytes()[:size])
    assert command("snapshot", "restore", str(cut), f"--data-dir={tmp_path}/new", keys).code == 1
    # Without its last block, the hash, it is a whole database.
    assert size == -72 or command("check", str(cut), keys).code == 1


def test_settings_that_protect_nothing_are_refused(tmp_path: Path, keys: str) -> None:
    assert "move the file out" in command("serve", f"--data-dir={tmp_path}", keys).err
    assert "give either" in command("serve", keys, "--encryption-key-command=true").err
    assert "is empty" in command("check", str(tmp_path), "--encryption-key-file=").err


def test_add_key_leaves_a_file_that_has_no_keys(tmp_path: Path) -> None:
    (tmp_path / "notes").write_text("other text")
    assert command("encryption", "add-key", str(tmp_path / "notes")).code == 1
    assert [path.read_text() for path in tmp_path.iterdir()] == ["other text"]


def test_data_of_etcd_moves_and_is_taken_over_encrypted(
    etcd_binary: Path, tmp_path: Path, keys: str
) -> None:
    with running(etcd(etcd_binary, tmp_path / "etcd")) as source:
        written = write(source, 100)
        source.stop()
        shutil.copytree(source.directory, tmp_path / "taken")
        source.start()
        with keeping(tmp_path / "moved", tmp_path / "kept"):
            moving = ("--from", source.url, "--fence=corrupt-alarm", "--at-once", "--no-serve")
            words = ("move", f"--data-dir={tmp_path}/moved", *moving, "--", keys)
            subprocess.run([sys.executable, "-m", "server.main", *words], check=True)
    assert stored(tmp_path / "moved", keys) == 100
    with running(trine(tmp_path / "taken", keys)) as member:
        assert read(member) == written
    assert "this old copy of the data is not encrypted" in member.log_text()
    assert exposed([*member.directory.iterdir(), *(tmp_path / "kept").iterdir()]) == set()


@pytest.mark.slow
def test_members_with_other_keys_or_none_catch_up_from_a_snapshot(
    etcdctl: Path, tmp_path: Path, keys: str
) -> None:
    own = ([keys], [key_flag(tmp_path / "other", OTHER)], [])
    flags = ("--snapshot-catchup-entries=1", "--election-timeout=2000")
    cluster = Cluster.of(tmp_path, etcdctl, 3, *flags, own_flags=own)
    written: dict[bytes, bytes] = {}
    try:
        with keeping(tmp_path / "m1", tmp_path / "kept"):
            cluster.start()
            for member in cluster.members[::-2]:
                member.stop()
                written |= write(cluster.leader(), 5000, 10_000)
                member.start()
                cluster.wait_equal()
                assert (member.directory / "state-2.db").exists()
                assert read(member) == written
    finally:
        for member in cluster.members:
            member.kill()
    assert exposed([*(tmp_path / "kept").iterdir(), *(tmp_path / "m2").rglob("*")]) == set()
    done("check", tmp_path / "m3")
