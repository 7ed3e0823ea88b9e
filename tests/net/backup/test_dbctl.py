"""Backups of `microk8s dbctl` are sources, and hostile archives are refused without harm."""

import gzip
import json
import tarfile
import tracemalloc
from pathlib import Path
from random import Random

import pytest

from net.backup import snapshot
from net.backup.dbctl import KEY_BYTES_MAX, VALUE_BYTES_MAX
from tests.files.making import dbctl_files, tar
from tests.files.test_damaged_databases import loaded, refusal
from tests.support.command import trine

PAIRS = [(b"/registry/pods/%d" % n, b"k8s\0" + bytes((n,)) * 60 * n) for n in range(12)]
PAIRS += [(b"/empty", b""), (b"\xff\n", b"of etcd")]
FILES = dbctl_files(PAIRS)
TWO = list(dbctl_files(PAIRS[:2]).items())


def written(path: Path, archive: bytes) -> Path:
    path.write_bytes(gzip.compress(archive, 1))
    return path


def unpacked(path: Path) -> Path:
    (path / "backup").mkdir()
    for name, content in FILES.items():
        (path / name).write_bytes(content)
    return path / "backup"


def as_dbctl_packs(path: Path, name: str = "backup-2026-01-02-03-04-05", **options) -> Path:
    with tarfile.open(path / "b", **{"mode": "w:gz", **options}) as archive:
        archive.add(unpacked(path), arcname=name)
    return path / "b"


FORMS = {
    "today": as_dbctl_packs,
    "long name": lambda path: as_dbctl_packs(path, "é" * 99),
    "before Python 3.8": lambda path: as_dbctl_packs(path, "n" * 120, format=tarfile.GNU_FORMAT),
    "unsorted, before Python 3.7": lambda path: written(
        path / "b", tar(Random(1).sample([*FILES.items()], len(FILES)), tarfile.GNU_FORMAT)
    ),
    "gunzipped": lambda path: as_dbctl_packs(path, ".", mode="w"),
    "packed anew on macOS": lambda path: written(
        path / "b", tar([("._backup", b"x"), *FILES.items(), ("backup/._0.key", b"x")])
    ),
    "the migrator's folder": unpacked,
}


def pairs_in(source: Path) -> dict[bytes, bytes]:
    return {key: version.value for key, version in loaded(source).index.live.items()}


@pytest.mark.parametrize("form", FORMS)
def test_each_form_has_all_keys(form: str, tmp_path: Path) -> None:
    assert pairs_in(FORMS[form](tmp_path)) == dict(PAIRS)


@pytest.mark.parametrize("form", ["today", "the migrator's folder"])
def test_the_commands_take_it_and_say_what_it_lacks(form: str, tmp_path: Path) -> None:
    source = str(FORMS[form](tmp_path))
    status = json.loads(trine("snapshot", "status", source, "-w", "json").out)
    assert (status["revision"], status["totalKey"]) == (15, 14)
    assert "a backup of microk8s dbctl: 14 keys" in trine("check", source).out
    told = trine("snapshot", "restore", source, f"--data-dir={tmp_path}/new")
    assert int(told.out.split()[-1]) > snapshot.BUMP_REVISION
    assert "has no revisions and no leases" in told.err
    assert trine("check", f"{tmp_path}/new").code == 0


def test_of_a_key_that_is_there_twice_the_last_value_counts(tmp_path: Path) -> None:
    files = dbctl_files([(b"/a", b"old"), (b"/b", b""), (b"/a", b"new")])
    source = written(tmp_path / "b", tar(reversed(files.items())))
    assert pairs_in(source) == {b"/a": b"new", b"/b": b""}


def header(size: int, kind: bytes = tarfile.REGTYPE) -> bytes:
    entry = tarfile.TarInfo("backup/0.data")
    entry.size, entry.type = size, kind
    return entry.tobuf(tarfile.GNU_FORMAT)


OTHER = "is not a backup of microk8s dbctl, since it has"
REFUSALS = {
    "is refused: ../0.key lies outside of it": lambda: tar([("../0.key", b"k")]),
    "is refused: /0.key lies outside of it": lambda: tar([("/0.key", b"k")]),
    "is refused: a/../../0.key lies": lambda: tar(TWO, pax_headers={"path": "a/../../0.key"}),
    "is refused: s is a link": lambda: tar([("s", b"")], type=tarfile.SYMTYPE, linkname="t"),
    "is refused: h is a link": lambda: tar([("h", b"")], type=tarfile.LNKTYPE, linkname="t"),
    "is refused: f is a link or a special file": lambda: tar([("f", b"")], type=tarfile.FIFOTYPE),
    "is refused: it has a sparse": lambda: tar(TWO, pax_headers={"GNU.sparse.major": "1"}),
    "is refused: it has a header of 1099511627776": lambda: header(1 << 40, tarfile.XHDTYPE),
    f"is refused: 0.data has {VALUE_BYTES_MAX + 1} bytes": lambda: header(VALUE_BYTES_MAX + 1),
    "is refused: 0.key has 16385 bytes": lambda: tar([("0.key", bytes(KEY_BYTES_MAX + 1))]),
    "is refused: its keys unpack to too many": lambda: tar(
        dbctl_files([(bytes(KEY_BYTES_MAX), b"")] * 100).items()
    ),
    "is damaged: a file has a negative size": lambda: header(-512),
    "is damaged: its end is missing": lambda: tar(TWO)[:4096],
    "is damaged: bad checksum": lambda: tar(TWO).replace(b"1.key", b"7.key"),
    "is damaged: it goes on behind": lambda: tar(TWO) + tar(TWO),
    "is damaged: 1.data is missing": lambda: tar(TWO[:3]),
    "is damaged: 0.key is missing": lambda: tar(TWO[2:]),
    "is damaged: it has backup/0.key twice": lambda: tar([*TWO, TWO[0]]),
    "is damaged: 0.key is empty": lambda: tar([("0.key", b"")]),
    "has no keys": lambda: tar([("backup", b"")], type=tarfile.DIRTYPE),
    f"{OTHER} other/2.key": lambda: tar([*TWO, ("other/2.key", b"k")]),
    f"{OTHER} etcd/member/snap/db: unpack": lambda: tar([("etcd/member/snap/db", b"")]),
    f"{OTHER} \\x1b[2J": lambda: tar([("\x1b[2J", b"")]),
}


@pytest.mark.parametrize("why", REFUSALS, ids=lambda why: why[:40])
def test_a_wrong_archive_is_refused_with_its_fault(why: str, tmp_path: Path) -> None:
    assert refusal(written(tmp_path / "b", REFUSALS[why]())).startswith(f"FILE {why}")
    assert sorted(each.name for each in tmp_path.rglob("*")) == ["b", "restored"]


@pytest.mark.parametrize("at", [-1, -6, -40])
def test_a_changed_or_missing_byte_of_gzip_is_noticed(at: int, tmp_path: Path) -> None:
    whole = bytearray(gzip.compress(tar(FILES.items())))
    (tmp_path / "b").write_bytes(whole[:at])
    assert refusal(tmp_path / "b").startswith("FILE is damaged")
    whole[at] ^= 1
    (tmp_path / "b").write_bytes(whole)
    assert refusal(tmp_path / "b").startswith("FILE is damaged")


def test_a_bomb_is_refused_in_little_memory(tmp_path: Path) -> None:
    zeros = gzip.compress(bytes(1 << 20))
    (tmp_path / "b").write_bytes(gzip.compress(tar(TWO)) + zeros * 100)
    tracemalloc.start()
    try:
        assert refusal(tmp_path / "b").endswith("it unpacks to more than 250 times its size")
        assert tracemalloc.get_traced_memory()[1] < 2 << 20
    finally:
        tracemalloc.stop()


def test_a_link_in_the_folder_is_not_followed(tmp_path: Path) -> None:
    folder = unpacked(tmp_path)
    (folder / "3.data").unlink()
    (folder / "3.data").symlink_to("2.data")
    assert refusal(folder) == "FILE is refused: 3.data is not a plain file"
