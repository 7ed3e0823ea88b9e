"""A flipped bit in a real file is found, or it is in a byte without meaning."""

import random
import shutil
from contextlib import closing
from pathlib import Path

import apsw
import pytest

from net.store.batch import ChangeRow
from net.store.errors import StoreError
from tests.support.stores import History, new_store, open_store, rows_of

pytestmark = pytest.mark.full

Outcome = tuple[int, list[ChangeRow]]


def _crashed(directory: Path) -> dict[int, list[ChangeRow]]:
    """Leave a store behind as a kill does, half of it in the WAL; return its rows by index."""
    history = History()
    states: dict[int, list[ChangeRow]] = {0: []}
    live, dead = directory / "live", directory / "dead"
    live.mkdir()
    dead.mkdir()
    with closing(new_store(str(live))) as store:
        for number in range(160):
            batch = history.batch(history.put(b"/k/%d" % (number % 9), value=bytes(900)))
            store.write(batch)
            states[batch.index] = rows_of(store)
            if number == 100:
                store.checkpoint(truncate=True)
        for name in ("state-1.db", "state-1.db-wal"):
            shutil.copy(live / name, dead / name)
    return states


def _outcome(directory: Path) -> Outcome | None:
    """Open and read everything; None if that fails with an error."""
    try:
        with closing(open_store(str(directory))) as store:
            return store.meta.index, rows_of(store)
    except (StoreError, apsw.Error):
        return None


def _flipped(whole: bytes, chance: random.Random) -> bytes:
    place = chance.randrange(len(whole) * 8)
    data = bytearray(whole)
    data[place // 8] ^= 1 << place % 8
    return bytes(data)


@pytest.mark.parametrize("seed", [1, 2])
def test_no_flipped_bit_of_the_database_is_read_as_data(tmp_path: Path, seed: int) -> None:
    states = _crashed(tmp_path)
    source, place = tmp_path / "live", tmp_path / "flipped"
    whole = (source / "state-1.db").read_bytes()
    chance = random.Random(seed)
    silent = 0
    stopped = 0
    for _ in range(60):
        shutil.copytree(source, place)
        (place / "state-1.db").write_bytes(_flipped(whole, chance))
        outcome = _outcome(place)
        shutil.rmtree(place)
        stopped += outcome is None
        # Pages of tables that are empty are not read at a start; trine check reads them.
        silent += outcome is not None and outcome != (160, states[160])
    assert (silent, stopped > 40) == (0, True)


def test_a_flipped_bit_of_the_wal_removes_only_batches_at_its_end(tmp_path: Path) -> None:
    """SQLite stops recovering at the first damaged frame.

    The applied index goes back with the rows. Other tests check that the journal still covers it.
    """
    states = _crashed(tmp_path)
    source, place = tmp_path / "dead", tmp_path / "flipped"
    whole = (source / "state-1.db-wal").read_bytes()
    chance = random.Random(3)
    indexes: set[int] = set()
    for _ in range(60):
        shutil.copytree(source, place)
        (place / "state-1.db-wal").write_bytes(_flipped(whole, chance))
        outcome = _outcome(place)
        shutil.rmtree(place)
        assert outcome is not None
        index, rows = outcome
        assert rows == states[index]
        indexes.add(index)
    assert min(indexes) >= 101
    assert len(indexes) > 5
