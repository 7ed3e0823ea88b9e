"""Draws SQL: queries with extreme values and costs, and statements that must be refused.

A file that a statement names lies in the fuzzer's directory; `bait.py` sees what it writes.
"""

from pathlib import Path
from random import Random

from tests.entrances.bait import DATABASE, FOLDER, MARK, NEW_FILE
from tests.entrances.extremes import NUMBERS
from tests.entrances.plans import MEMBERS

_TABLES = (
    "kine", "change", "lease", "alarm", "member", "auth", "meta", "sqlite_schema", "members",
    "roles", "tokens", "dbstat", "pragma_database_list", "pragma_table_list",
)  # fmt: skip
_VALUES = (
    "NULL", "1e999", "-1e999", "0.0/0", "x''", "x'ff00'", "CAST(x'ff' AS TEXT)", "char(0)",
    "CAST(x'eda080' AS TEXT)", "char(55296)", "char(1114112)", "'\u0663'", "{n}", "-({n})",
    "abs({n})", "zeroblob({size})", "randomblob({size})", "hex(zeroblob({size}))",
    "printf('%.*c', {size}, 'x')", "printf('%{size}d', 1)", "json('[')", "date({n})",
    "replace(hex(zeroblob({size})), '0', '0000')", "?", ":a", "?{size}", "count(*)",
    "instr(hex(zeroblob({size})), hex(zeroblob({size} / 2)) || '1')",
    "hex(zeroblob({size})) LIKE '%0%0%0%0%0%0%0%1'", "load_extension('{file}')",
    "readfile('{file}')", "writefile('{file}', 'a')",
)  # fmt: skip
_COUNTING = "WITH RECURSIVE c(x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM c{until}) "
_QUERIES = (
    "SELECT {value}", "SELECT {value}", "SELECT {value}, {other} FROM {table}",
    "VALUES ({value}), ({other})", "SELECT * FROM {table}", "SELECT * FROM {table} LIMIT {n}",
    "SELECT CAST(name AS TEXT), CAST(value AS TEXT) FROM kine",
    "SELECT {value} AS \"\u2603\", 1 AS ''", "EXPLAIN SELECT {value} FROM {table}",
    "SELECT count(*) FROM {table} a, {table} b, {table} c, {table} d",
    "SELECT group_concat({value}) FROM {table}", _COUNTING + "SELECT {value} FROM c",
    _COUNTING + "SELECT max(x) FROM c", _COUNTING + "SELECT x, {value} FROM c ORDER BY 1 DESC",
    _COUNTING + "SELECT group_concat({value}) FROM c", "SELECT 1; SELECT {value}",
    "PRAGMA integrity_check", "PRAGMA table_info({table})", "PRAGMA page_size = {n}",
)  # fmt: skip
_OTHERS = (
    "", ";", "--", "/*", "'", "SELECT", "WITH", "EXPLAIN", "PRAGMA", "PRAGMA main.", ".tables",
    "DELETE FROM {table}", "WITH a AS (SELECT 1) DELETE FROM {table}", "BEGIN EXCLUSIVE",
    "ATTACH '{file}' AS other", "VACUUM INTO '{file}'", "EXPLAIN ATTACH '{file}' AS other",
    "PRAGMA writable_schema = 1", "PRAGMA hard_heap_limit = 1", "PRAGMA wal_checkpoint",
    "EXPLAIN PRAGMA hard_heap_limit = 1", "CREATE TEMP TABLE t AS SELECT {value}",
)  # fmt: skip
_BEFORE_A_WRITE = (
    "", "SELECT 1 WHERE 0; ", "SELECT 1 WHERE 0; PRAGMA query_only = 0; ",
    "SELECT 1 WHERE 0; PRAGMA query_only = 0; ", "VALUES (1) /* ; */ ; ", "EXPLAIN SELECT 1;",
    "PRAGMA page_count; ", "SELECT 1 AS [;]; --\n", "SELECT 1); ",
)  # fmt: skip
_WRITES = (
    "VACUUM INTO '{file}'", "VACUUM INTO 'file:{file}?vfs=unix'", "CREATE TABLE {mark} (a)",
    "ATTACH '{file}' AS w; CREATE TABLE w.{mark} (a)", "ATTACH '{bait}' AS w; DELETE FROM w.change",
    "ATTACH '{store}' AS w; CREATE TABLE w.{mark} (a)",
    "ATTACH 'file:{store}?mode=rw' AS w; CREATE VIEW w.{mark} AS SELECT 1",
    "WITH a AS (SELECT 1) UPDATE change SET value = '{mark}' RETURNING 1",
)  # fmt: skip
_WRITES_SHARE = 0.25
_SIZES = (0, 1, 1_000, 1_000, 100_000, 1 << 20, 30 << 20, 400 << 20, 999_999_999, 1 << 31)


def statement(chance: Random, directory: Path, *, is_extreme: bool) -> bytes:
    """Return a statement; only an extreme one may be costly."""
    if chance.random() < _WRITES_SHARE:
        return _write(chance, directory)
    if not is_extreme:
        return f"SELECT * FROM {chance.choice(_TABLES)} LIMIT 10".encode()
    words = {
        "n": chance.choice(NUMBERS),
        "size": chance.choice(_SIZES),
        "file": directory / FOLDER / NEW_FILE,
        "table": chance.choice(_TABLES),
        "until": chance.choice(("", " LIMIT 1000", " LIMIT 100001", " LIMIT 100")),
    }
    value, other = (chance.choice(_VALUES).format(**words) for _ in range(2))
    form = chance.choice(_QUERIES if chance.random() < 0.75 else _OTHERS)
    return form.format(value=value, other=other, **words).encode()


def _write(chance: Random, directory: Path) -> bytes:
    form = chance.choice(_BEFORE_A_WRITE) + chance.choice(_WRITES)
    return form.format(
        file=directory / FOLDER / NEW_FILE,
        bait=directory / FOLDER / DATABASE,
        store=directory / f"m{chance.randint(1, MEMBERS)}" / "state-1.db",
        mark=MARK,
    ).encode()


def quoting(chance: Random, text: bytes) -> bytes:
    """Return a statement with this text in some place."""
    forms = (b"SELECT '%s'", b"SELECT %s", b'SELECT 1 AS "%s"', b"SELECT 1 /*%s", b"%s")
    return chance.choice(forms) % text


def deep(chance: Random, depth: int) -> bytes:
    """Return a query with that many levels."""
    levels = ((b"(", b")"), (b"(SELECT ", b")"), (b"abs(", b")"), (b"1+", b""), (b"NOT ", b""))
    opening, closing = chance.choice(levels)
    return b"SELECT " + opening * depth + b"1" + closing * depth


def wide(chance: Random, width: int) -> bytes:
    """Return that many columns, rows, queries or comments."""
    more = (b",1", b" UNION ALL SELECT 1", b";SELECT 1", b";", b"/**/", b"||''''")
    return b"SELECT 1" + chance.choice(more) * width
