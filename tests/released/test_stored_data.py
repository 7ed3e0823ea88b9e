"""This build opens data of every kind that the released build stored, without a loss.

`python -m tests.released.make` wrote the data, and recorded what the released build itself reads
there. A build may convert the files to newer formats.
"""

import fcntl
import json
import tempfile
from collections.abc import Generator
from pathlib import Path

import pytest

from jepsen.nemesis.corrupt import used_bytes
from tests.released.checkout import FIRST, AbsentError, lay_out
from tests.released.kinds import BEHIND, KINDS, SNAPSHOT, STOPPED, Kind
from tests.released.make import EXPECTED, HERE, make, opened
from tests.released.observing import Observed
from tests.released.packing import unpack
from tests.support.command import trine
from tests.support.members import CHECKOUT

DATA = HERE / FIRST
HASHES = {3929374080: 3971385215, 3816185805: 1769253653}
"""HashKV of the released build, and etcd's for the same data, which Trine answers now."""


@pytest.fixture(autouse=True)
def _alone() -> Generator[None]:
    """Let one test run at a time on this machine, since the data contains peer addresses."""
    with (Path(tempfile.gettempdir()) / "trine-released.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        yield


def expected(data: Path, name: str) -> Observed:
    """Return what the build that wrote the data reads there, with etcd's hash."""
    told: dict[str, Observed] = json.loads((data / EXPECTED).read_text(encoding="utf-8"))
    hashed = told[name]["hash"]
    assert isinstance(hashed, int)
    return {**told[name], "hash": HASHES[hashed]}


def laid_down(kind: Kind, directory: Path, data: Path = DATA) -> Path:
    """Return a copy of the data that the test may change."""
    unpack(data / f"{kind.name}.tar.xz", directory)
    return directory


@pytest.mark.full
@pytest.mark.parametrize("kind", KINDS, ids=lambda kind: kind.name)
def test_data_of_the_released_build_open_whole_at_the_first_start_and_the_next(
    kind: Kind, tmp_path: Path
) -> None:
    directory = laid_down(kind, tmp_path)
    whole = expected(DATA, kind.name)
    for _ in range(2):
        assert opened(kind, directory, CHECKOUT, whole["hash"]) == whole


@pytest.mark.parametrize("kind", KINDS, ids=lambda kind: kind.name)
def test_trine_check_finds_no_damage_in_data_of_the_released_build(
    kind: Kind, tmp_path: Path
) -> None:
    directory = laid_down(kind, tmp_path)
    for name in kind.members:
        told = trine("check", str(directory / name))
        assert told.code == 0, told.out + told.err


@pytest.mark.full
def test_a_snapshot_of_the_released_build_begins_a_member(tmp_path: Path) -> None:
    unpack(DATA / "snapshot.tar.xz", tmp_path)
    (name,) = STOPPED.members
    told = trine("snapshot", "restore", str(tmp_path / SNAPSHOT), f"--data-dir={tmp_path / name}")
    assert told.code == 0, told.err
    assert opened(STOPPED, tmp_path, CHECKOUT) == expected(DATA, SNAPSHOT)


@pytest.mark.full
def test_a_journal_that_lost_its_last_write_is_told_apart(tmp_path: Path) -> None:
    directory = laid_down(BEHIND, tmp_path)
    journal = max((directory / "default" / "journal").glob("*.seg"), key=used_bytes)
    with journal.open("r+b") as file:
        file.seek(used_bytes(journal) - 1)
        file.write(b"\0")
    told, whole = opened(BEHIND, directory, CHECKOUT), expected(DATA, BEHIND.name)
    assert {name for name in whole if told[name] != whole[name]} >= {"keys", "revision", "hash"}


@pytest.mark.slow
def test_data_that_the_released_build_writes_now_open_whole(tmp_path: Path) -> None:
    try:
        checkout = lay_out(tmp_path / "released")
    except AbsentError as error:
        pytest.skip(str(error))
    data = tmp_path / "data"
    make(checkout, data)
    for kind in KINDS:
        directory = laid_down(kind, tmp_path / kind.name, data)
        whole = expected(data, kind.name)
        assert opened(kind, directory, CHECKOUT, whole["hash"]) == whole
