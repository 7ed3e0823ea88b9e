"""An operator's statement only reads, also where the check of its text is passed by."""

import json
import os
from contextlib import closing

import apsw
import pytest

from net.store import read_only
from net.store.errors import StoreError
from net.store.sql import ONE_STATEMENT, Console, in_memory, open_newest, query
from server.management.sql import derived
from tests.support.stores import History, new_store

ONLY_QUERIES = "read-only: use SELECT, VALUES, WITH, EXPLAIN, or a PRAGMA that reads"


@pytest.fixture(scope="module")
def directory(tmp_path_factory):
    where, history = str(tmp_path_factory.mktemp("store")), History()
    with closing(new_store(where)) as store:
        pairs = [
            (b"/plain", b'{"a": [1, 2]}'),
            (b"/bin/\xff", b"one\r\n\ttwo"),
            ("/\x1b[2J\x9b\u202e".encode(), b"line\n\x1b]0;title\a"),
        ]
        store.write(history.batch(*(history.put(key, value=value) for key, value in pairs)))
    return where


def asked(directory, statement, database="k8s"):
    return query(directory, statement, rows_max=999, bytes_max=1 << 20, derived=derived(database))


@pytest.mark.parametrize(
    "statement",
    [
        "DELETE FROM t",
        "WITH n AS (SELECT 1) INSERT INTO t SELECT * FROM n",
        "UPDATE t SET a = 2 RETURNING a",
        "CREATE TEMP TABLE u(a)",
        "CREATE VIRTUAL TABLE v USING fts5(a)",
        "ATTACH '{path}' AS other",
        "VACUUM INTO '{path}'",
        "BEGIN",
        "PRAGMA user_version(9)",
        "EXPLAIN PRAGMA soft_heap_limit = 12345678",
        "PRAGMA temp_store = 1",
        "PRAGMA wal_checkpoint",
        "SELECT * FROM pragma_optimize",
        "SELECT fts3_tokenizer('simple')",
        "SELECT 1 WHERE 0; SELECT 2",
    ],
)
def test_a_connection_that_could_write_does_not(statement, tmp_path):
    with closing(in_memory()) as database:
        database.run("CREATE TABLE t(a); INSERT INTO t VALUES(1)")
        text = statement.format(path=tmp_path / "other.db")
        with pytest.raises((apsw.AuthError, apsw.ExecTraceAbort, apsw.SQLError)) as raised:
            list(read_only.rows_of(database, text, is_select=False)[1])
        assert "syntax" not in str(raised.value)
        left = database.run("SELECT a FROM t; PRAGMA user_version; PRAGMA soft_heap_limit")
    assert (left, os.listdir(tmp_path)) == ([(1,), (0,), (0,)], [])


@pytest.mark.parametrize("database", ["k8s", "k8sd"])
@pytest.mark.parametrize(
    ("statement", "sentence"),
    [
        ("SELECT 1; SELECT 2", ONE_STATEMENT),
        ("VALUES(1) /* ; */; PRAGMA query_only = 0", ONE_STATEMENT),
        ("PRAGMA user_version(9)", ONLY_QUERIES),
        ("SELECT '\ud800'", "the statement, or SQLite's answer, is not valid UTF-8"),
        ("SELECT '\0'", 'unrecognized token: "\'"'),
    ],
)
def test_a_refusal_is_a_sentence_in_both_databases(directory, database, statement, sentence):
    with pytest.raises(StoreError) as raised:
        asked(directory, statement, database)
    assert sentence == str(raised.value)


def test_an_error_that_quotes_a_binary_key_is_a_sentence(directory):
    with pytest.raises(StoreError):
        asked(directory, "SELECT json_extract('{}', name) FROM kine WHERE name LIKE '/bin/%'")


@pytest.mark.parametrize(
    "statement",
    [
        "SELECT id, id, 1.5, NULL, '', 'a' || char(0) || 'b' FROM kine ORDER BY 1 DESC; -- why",
        "SELECT main FROM change ORDER BY -main LIMIT 2 OFFSET 1 /* not closed",
        "SELECT '7' UNION ALL SELECT lease FROM change UNION ALL SELECT 7.0 ORDER BY 1 DESC",
        "WITH RECURSIVE n(i) AS (VALUES(1) UNION ALL SELECT i + 1 FROM n) SELECT i FROM n LIMIT 3",
        "SELECT row_number() OVER (ORDER BY id DESC), count(*) FROM kine GROUP BY id",
        "SELECT j.value FROM change c, json_each(CAST(c.value AS TEXT), '$.a') j WHERE main = 2",
        "SELECT fullkey FROM json_tree('[[1]]')",
        "SELECT name FROM pragma_table_info('change')",
        "SELECT * FROM pragma_journal_mode, pragma_index_xinfo('meta')",
        "SELECT name, sum(pgsize) FROM dbstat GROUP BY 1",
        "VALUES(1, 'a'), (2, 'b')",
        "PRAGMA main.table_info(change)",
        "PRAGMA integrity_check",
        "PRAGMA quick_check(5)",
        "EXPLAIN QUERY PLAN SELECT * FROM kine",
        "-- nothing",
    ],
)
def test_a_query_has_the_rows_that_sqlite_gives_without_guards(directory, statement):
    with closing(open_newest(directory)) as database:
        columns, rows = database.columns(statement)
        expected = repr((columns, list(rows)))
    assert repr(asked(directory, statement)) == expected


def test_each_value_is_computed_once(directory):
    either = "SELECT iif(random() > 0, 'text', 7) FROM change, change, change, change"
    assert set(asked(directory, either)[1]) == {("text",), (7,)}


ODD = 'SELECT name AS "\x1b", value FROM kine WHERE id > 2'
BINARY, HEX = "x'2f62696e2fff'", "x'6c696e650a1b5d303b7469746c6507'"
ESCAPED = r"/\x1b[2J\x9b\u202e"


@pytest.mark.parametrize(
    ("mode", "lines"),
    [
        ("list", [f"{BINARY}|one\\r\n\ttwo", f"{ESCAPED}|{HEX}"]),
        ("csv", [r"\x1b,value", f'{BINARY},"one\\r\n\ttwo"', f"{ESCAPED},{HEX}"]),
        ("line", [rf" \x1b = {BINARY}", "value = one\\r\n\ttwo", "",
                  rf" \x1b = {ESCAPED}", f"value = {HEX}", ""]),
    ],
)  # fmt: skip
def test_binary_keys_are_hex_and_control_characters_escapes(directory, mode, lines):
    assert list(Console(directory, mode=mode).answer(ODD)) == lines


def test_a_table_has_only_printable_lines_of_one_width(directory):
    lines = list(Console(directory).answer(ODD))
    assert ({each.isprintable() for each in lines}, len(set(map(len, lines)))) == ({True}, 1)
    assert lines[3].split() == ["|", BINARY, "|", r"one\r\n\ttwo", "|"]


def test_json_has_the_exact_text_in_printable_lines(directory):
    text = "".join(Console(directory, mode="json").answer(ODD))
    assert text.isprintable()
    assert json.loads(text) == [
        {"\x1b": BINARY, "value": "one\r\n\ttwo"},
        {"\x1b": "/\x1b[2J\x9b\u202e", "value": HEX},
    ]


def test_a_pager_that_waits_holds_up_no_checkpoint(tmp_path):
    history = History()
    with closing(new_store(str(tmp_path))) as store:
        store.write(history.batch(history.put(b"/a"), history.put(b"/b"), history.put(b"/c")))
        lines = Console(str(tmp_path), mode="list").answer("SELECT key FROM change")
        assert next(lines) == "/a"
        store.write(history.batch(history.put(b"/d")))
        store.checkpoint()
        assert (store.unmoved_bytes(), list(lines)) == (0, ["/b", "/c"])
