"""kine's table is converted to the history that its clients saw."""

import shutil
import sqlite3
from collections.abc import Sequence
from contextlib import closing
from itertools import chain
from pathlib import Path

import pytest

from core.mvcc.invariants import check
from core.mvcc.loading import load
from core.mvcc.state import State
from net.backup.kine import Kine
from net.backup.opening import open_source
from net.backup.source import OvertakenError
from net.disk import RealDisk
from net.store.errors import StoreError

TABLE = (
    "CREATE TABLE kine(id INTEGER PRIMARY KEY AUTOINCREMENT, name TEXT, created INTEGER,"
    " deleted INTEGER, create_revision INTEGER, prev_revision INTEGER, lease INTEGER, value BLOB,"
    " old_value BLOB)"
)
Row = tuple[int, str, int, int, int | None, int, int, bytes | None]
"""id, name, created, deleted, create_revision, prev_revision, lease, value."""
ROWS: Sequence[Row] = (
    (1, "compact_rev_key", 1, 0, 0, 0, 0, b""),
    (2, "/a", 1, 0, 0, 0, 0, b"1"),
    (3, "/a", 0, 0, 2, 2, 3660, b"2"),
    (5, "gap-5", 0, 1, 0, 0, 0, None),
    (6, "/b", 1, 0, None, 0, 0, None),
    (7, "/a", 0, 1, 2, 3, 0, b"2"),
    (8, "/a", 1, 0, 0, 7, 0, b"3"),
    (9, "compact_rev_key_apiserver", 1, 0, 0, 0, 0, b"4|77"),
)


def written(path: Path, rows: Sequence[Row], *, wal: bool = False) -> sqlite3.Connection:
    database = sqlite3.connect(path)
    if wal:
        database.execute("PRAGMA journal_mode = wal")
    database.execute(TABLE)
    database.executemany("INSERT INTO kine VALUES(?,?,?,?,?,?,?,?,x'')", rows)
    database.commit()
    return database


def loaded(path: Path) -> State:
    with closing(open_source(str(path), RealDisk())) as source:
        rows = list(source.rows())
        state, _ = load(source.facts(), rows)
    check(state)
    return state


def shown(state: State, revision: int) -> dict[bytes, tuple[bytes, int, int, int, int]]:
    """By key: value, create, mod, version, lease."""
    found = state.index.scan_at(b"", None, revision)
    return {v.key: (v.value, v.create, v.mod, v.version, v.lease) for v in found}


def test_keys_revisions_and_leases_are_kept(tmp_path: Path) -> None:
    written(tmp_path / "state.db", ROWS).close()
    state = loaded(tmp_path / "state.db")
    assert state.revision == 9
    assert shown(state, 2) == {b"/a": (b"1", 2, 2, 1, 0)}
    assert shown(state, 6) == {b"/a": (b"2", 2, 3, 2, 3660), b"/b": (b"", 6, 6, 1, 0)}
    assert shown(state, 7) == {b"/b": (b"", 6, 6, 1, 0)}
    assert shown(state, 9) == {
        b"/a": (b"3", 8, 8, 1, 0),
        b"/b": (b"", 6, 6, 1, 0),
        b"compact_rev_key": (b"77", 9, 9, 4, 0),
    }
    assert {lease.id: lease.ttl_s for lease in state.leases.values()} == {3660: 3660}


def test_a_compacted_history_begins_where_kine_has_it(tmp_path: Path) -> None:
    left = [(1, "compact_rev_key", 1, 0, 0, 6, 0, b""), *ROWS[2:3], *ROWS[4:]]
    written(tmp_path / "state.db", left).close()
    state = loaded(tmp_path / "state.db")
    assert (state.compact_revision, state.revision) == (6, 9)
    assert shown(state, 6) == {b"/a": (b"2", 2, 3, 2, 3660), b"/b": (b"", 6, 6, 1, 0)}


def test_it_is_read_while_kine_has_it_open(tmp_path: Path) -> None:
    with closing(written(tmp_path / "state.db", ROWS, wal=True)) as database:
        assert (tmp_path / "state.db-wal").stat().st_size > 0
        assert loaded(tmp_path / "state.db").revision == 9
        database.execute("INSERT INTO kine VALUES(10,'/c',1,0,0,0,0,x'',x'')")
        database.commit()
        assert loaded(tmp_path / "state.db").revision == 10


@pytest.mark.parametrize("known", range(1, len(ROWS) + 1))
def test_later_rows_continue_the_first_as_if_all_were_read_at_once(
    tmp_path: Path, known: int
) -> None:
    path = tmp_path / "state.db"
    with closing(written(path, ROWS[:known], wal=True)) as database:
        followed = Kine(str(path))
        rows = list(chain(*followed.rows()))
        database.executemany("INSERT INTO kine VALUES(?,?,?,?,?,?,?,?,x'')", ROWS[known:])
        database.commit()
    rows += chain(*followed.later())
    with closing(Kine(str(path))) as whole:
        assert rows == list(chain(*whole.rows()))
        assert (followed.facts(), followed.digest) == (whole.facts(), whole.digest)


def test_a_compaction_of_rows_that_were_not_read_overtakes(tmp_path: Path) -> None:
    path = tmp_path / "state.db"
    with closing(written(path, ROWS[:3], wal=True)) as database:
        followed = Kine(str(path))
        list(followed.rows())
        database.executemany("INSERT INTO kine VALUES(?,?,?,?,?,?,?,?,x'')", ROWS[3:])
        database.execute("UPDATE kine SET prev_revision = 4 WHERE id = 1")
        database.commit()
    with pytest.raises(OvertakenError, match="compacted at revision 4, before its changes since 4"):
        list(followed.later())


def test_a_rollback_journal_is_never_passed_over(tmp_path: Path) -> None:
    (tmp_path / "killed").mkdir()
    with closing(written(tmp_path / "state.db", ROWS)) as database:
        database.execute("PRAGMA cache_size = 1")
        database.execute("UPDATE kine SET value = zeroblob(20000)")
        for name in ("state.db", "state.db-journal"):
            shutil.copy(tmp_path / name, tmp_path / "killed")
    with pytest.raises(StoreError, match="db-journal has a transaction that was cut off"):
        loaded(tmp_path / "killed/state.db")
    with closing(sqlite3.connect(tmp_path / "killed/state.db")) as database:
        database.execute("SELECT 1 FROM kine")
    assert shown(loaded(tmp_path / "killed/state.db"), 9) == shown(loaded(tmp_path / "state.db"), 9)
