"""`trine sql`: a query prints its rows in each mode, and nothing else runs.

It reads the newest finished generation of a real store, open or closed, and leaves no file. Each
value, statement and command has its expected answer in a table here.
"""

import csv
import json
import os
from collections.abc import Generator, Sequence
from contextlib import closing, contextmanager
from functools import partial
from pathlib import Path
from typing import Final, NamedTuple

import apsw

from net.disk import RealDisk
from net.store import read_only, sql
from net.store.connection import Database, SqlRow
from net.store.errors import StoreError
from net.store.store import Store
from sim.environment.swapping import swapped
from sim.fuzzers.fuzzer import Action, Actions, Fuzzer, Setting, same
from sim.fuzzers.storage.real_store import IDENTITY, Content, own_directory, refusal_of


class _Value(NamedTuple):
    literal: str
    plain: int | float | str | None
    shown: str


_VALUES: Final = (
    _Value("NULL", None, ""), _Value("-7", -7, "-7"), _Value("1.5", 1.5, "1.5"),
    _Value("'a,b'", "a,b", "a,b"), _Value("'\"é\"'", '"é"', '"é"'),
    _Value("'it''s; -- (no'", "it's; -- (no", "it's; -- (no"),
    _Value("char(97, 10, 98)", "a\nb", "a\nb"), _Value("char(27, 99)", "\x1bc", "\\x1bc"),
    _Value("char(8238)", "\u202e", "\\u202e"), _Value("x'6869'", "hi", "hi"),
    _Value("x'ff00'", "x'ff00'", "x'ff00'"), _Value("x'01'", "x'01'", "x'01'"),
    _Value("x'610d0a62'", "a\r\nb", "a\\r\nb"), _Value("x'610a01'", "x'610a01'", "x'610a01'"),
    _Value("x'6109'", "x'6109'", "x'6109'"), _Value("CAST(x'fe' AS TEXT)", "x'fe'", "x'fe'"),
)  # fmt: skip
_WRITE, _OTHER = "kine is a read-only view", "read-only: use SELECT"
_REFUSED: Final = {
    "DELETE FROM kine WHERE 0 LIMIT 1": _WRITE, "/* SELECT */ update meta SET value = 1": _WRITE,
    "WITH a AS (SELECT 1) DELETE FROM change": _WRITE, "EXPLAIN DROP TABLE lease": _WRITE,
    "EXPLAIN QUERY PLAN INSERT INTO lease VALUES(1, 1, 1)": _WRITE, "VACUUM": _WRITE,
    "PRAGMA user_version = 2": _WRITE, "PRAGMA wal_checkpoint": _WRITE, "PRAGMA": _WRITE,
    "PRAGMA cache_size = page_size": _WRITE, "PRAGMA user_version(2)": _OTHER, "BEGIN": _OTHER,
    "ATTACH ':memory:' AS a": _OTHER, "SELECT nothing_here": "no such column: nothing_here",
    "SELECT '\udcff'": "the statement, or SQLite's answer, is not valid UTF-8",
    "WITH a AS (SELECT 1)": "incomplete input", ".mode plain": "unknown mode plain",
    ".mode list csv": "unknown command", ".schema a b": "unknown command", ".no": "unknown command",
}  # fmt: skip
_ANSWERS: Final = {
    "PRAGMA page_size": ["8192"], "pragma main.USER_VERSION": ["1"], "VALUES(1, 2)": ["1|2"],
    "PRAGMA quick_check(lease)": ["ok"], "SELECT 1; ; SELECT ';' -- ;": ["1", ";"], "/* ; */": [],
    "WITH RECURSIVE n(a) AS (SELECT 1 UNION SELECT a + 1 FROM n WHERE a < 2) SELECT a FROM n": [
        "1", "2",
    ],
    "  .tables": ["alarm", "auth", "change", "kine", "lease", "member", "meta"],
    ".schema member": ["CREATE TABLE member(id INTEGER PRIMARY KEY, body BLOB NOT NULL) STRICT;"],
    ".schema o'clock": [], ".mode": ["list"], ".help": [sql.HELP],
}  # fmt: skip
_ACTIONS: Final = (
    "CREATE TABLE t(a)", "PRAGMA optimize", "PRAGMA cache_size = 5", "ATTACH ':memory:' AS a",
    "SELECT LOAD_EXTENSION('')", "SELECT 1; SELECT 2",
)  # fmt: skip


class ConsoleFuzzer(Fuzzer):
    """A console on the directory of a store."""

    STEPS = 25

    def __init__(self, setting: Setting) -> None:
        super().__init__(setting)
        self._directory, self._content = own_directory(self), Content(self)
        self._streams = self.odds(0.5)
        if self._streams:
            self.cleanup.enter_context(swapped(sql, "_AHEAD_BYTES", 0))
        self._is_limited = False
        self._console = sql.Console(self._directory, limits=self._limits)
        same("no store", self._refusal("SELECT 1"), f"{self._directory} holds no store")
        self._store = Store.create(RealDisk(), self._directory, identity=IDENTITY, generation=2)
        self.cleanup.callback(self._close)
        self._write()

    def opening(self) -> Sequence[Action]:
        return self._refuse, self._ask, self._derive, self._bypass

    def actions(self) -> Actions:
        return {self._print: 14, self._write: 2, self._kine: 2, self._limit: 2, self._close: 0.5}

    def finish(self) -> None:
        self._close()
        directory, whole = Path(self._directory), Path(self._store.path).read_bytes()
        (directory / "state-3.db").write_bytes(whole[: self.pick(0, 100)])
        (directory / "state-1.db").write_bytes(b"")
        self._kine()
        same("files", sorted(os.listdir(directory)), ["state-1.db", "state-2.db", "state-3.db"])
        os.unlink(self._store.path)
        assert "cannot be read" in self._refusal("SELECT 1"), "an unfinished store is read"

    @contextmanager
    def _limits(self) -> Generator[None]:
        self._is_limited = True
        try:
            yield
        finally:
            self._is_limited = False

    def _refusal(self, line: str) -> str:
        return refusal_of(lambda: list(self._console.answer(line)), StoreError)

    def _query(self, text: str, rows_max: int = 99, bytes_max: int = 9_999) -> list[SqlRow]:
        return sql.query(self._directory, text, rows_max=rows_max, bytes_max=bytes_max)[1]

    def _close(self) -> None:
        self._store.close()

    def _write(self) -> None:
        if not self._store.is_closed:
            self._store.write(self._content.batch(*self.chance.sample((b"a", b"b", b"c"), 2)))

    def _kine(self) -> None:
        rows = self._content.rows
        texts = [None, *(None if row[9] is None else row[9].decode() for row in rows)]
        mains = [0, *(row[1] for row in rows)]
        due = [
            (main, key.decode(), count == 1, gone, create, mains[was], lease, texts[at], texts[was])
            for at, main, _, key, create, count, was, lease, gone, _ in rows
        ]  # fmt: skip
        first = (1, "compact_rev_key", 1, 0, 0, 0, 0, "", "")
        same("the view kine", self._query("SELECT * FROM kine"), [first, *due])

    def _refuse(self) -> None:
        for line, due in _REFUSED.items():
            same(f"refusal of {line!a}", self._refusal(line)[: len(due)], due)
        found = refusal_of(lambda: self._query("SELECT 1; SELECT 2"), StoreError)
        same("two statements in a request", found, sql.ONE_STATEMENT)

    def _ask(self) -> None:
        same("a change of mode", list(self._console.answer(".mode list")), [])
        for line, due in _ANSWERS.items():
            same(f"answer to {line!r}", list(self._console.answer(line)), due)
        same("statements of the schema", len(list(self._console.answer(".schema"))), 10)
        plan = self._query("EXPLAIN QUERY PLAN SELECT * FROM lease")
        same("a plan", [row[-1] for row in plan], ["SCAN lease"])

    def _limit(self) -> None:
        rows_max, bytes_max = self.pick((2, 5), (1, 5), (2, 4))
        text = "VALUES('ab', 1), (x'616263', NULL)"
        found = refusal_of(lambda: self._query(text, rows_max, bytes_max), StoreError)
        same("limits", found, "" if (rows_max, bytes_max) == (2, 5) else sql.TOO_LONG)

    def _derive(self) -> None:
        def make(store: Database) -> Database:
            derived = sql.in_memory()
            derived.run(
                "CREATE TABLE n AS SELECT ?", (store.number("SELECT count(*) FROM member"),)
            )
            return derived

        console = sql.Console(self._directory, mode="list", derived=sql.Derived(make, "derived"))
        same("a derived table", list(console.answer("SELECT * FROM n")), ["2"])
        for line, due in (("DELETE FROM n", "derived"), ("BEGIN", _OTHER)):
            found = refusal_of(partial(next, console.answer(line)), StoreError)
            same(f"refusal of {line}", found[: len(due)], due)

    def _bypass(self) -> None:
        """The connection itself refuses what the console would."""
        for text in _ACTIONS:
            with closing(sql.in_memory()) as database:
                try:
                    list(read_only.rows_of(database, text, is_select=False)[1])
                except (apsw.AuthError, apsw.ExecTraceAbort):
                    continue
                except apsw.SQLError as error:
                    if "not authorized to use" in str(error):
                        continue
                    raise
            raise AssertionError(f"a connection that only reads runs {text}")

    def _print(self) -> None:
        names = ["a", "long,name", "c\x07"][: self.pick(1, 2, 3)]
        rows = [self.chance.choices(_VALUES, k=len(names)) for _ in range(self.pick(0, 1, 2, 3))]
        selects = (
            ", ".join(
                f'{value.literal} AS "{name}"' for value, name in zip(row, names, strict=True)
            )
            for row in rows or [list(_VALUES[: len(names)])]
        )
        text = "SELECT " + " UNION ALL SELECT ".join(selects) + ("" if rows else " WHERE 0")
        text += self.pick("", ";", " -- the end", " /* the end")
        mode = self.pick("table", "list", "csv", "json", "line")
        self.note(mode, ascii(text))
        list(self._console.answer(f".mode {mode}"))
        printed = [(line, self._is_limited) for line in self._console.answer(text)]
        lines, streams = [line for line, _ in printed], self._streams and mode != "table"
        if rows:
            same("it prints while the query is open", printed[0][1], streams)
        if mode == "json":
            due = [{n: value.plain for n, value in zip(names, row, strict=True)} for row in rows]
            same("JSON", json.loads("".join(lines)), due)
            assert all(map(str.isprintable, lines)), "JSON has a control character"
            return
        heads = [name.replace("\x07", "\\x07") for name in names]
        cells = [[value.shown for value in row] for row in rows]
        if mode == "csv":
            same("CSV", [row or [""] for row in csv.reader(lines, strict=True)], [heads, *cells])
            same("first name in CSV", lines[0][0], "a")
        else:
            same(mode, lines, _lines(mode, heads, cells))


def _lines(mode: str, heads: list[str], cells: list[list[str]]) -> list[str]:
    if mode == "list":
        return ["|".join(row) for row in cells]
    if mode == "line":
        labels = [f"{head.rjust(max(map(len, heads)))} = " for head in heads]
        return [line for row in cells for line in (*map(str.__add__, labels, row), "")]
    grid = [[cell.replace("\n", "\\n") for cell in row] for row in (heads, *cells)]
    widths = [max(map(len, column)) for column in zip(*grid, strict=True)]
    rule = "".join(f"+-{'-' * width}-" for width in widths) + "+"
    head, *body = (
        "".join(f"| {cell:{width}} " for cell, width in zip(row, widths, strict=True)) + "|"
        for row in grid
    )
    return [rule, head, rule, *body, *([rule] if body else [])]
