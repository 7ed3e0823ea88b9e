"""Read-only SQL for operators, over the newest generation.

A statement is refused by its kind before SQLite gets it: SQLite would answer a `DELETE ... LIMIT`
with a syntax error, and a `DELETE` without matches with nothing, while the operator must learn
what to do instead. What passes runs under `read_only.py`. The caller limits time and memory.

Every line opens the store again, since the member may start, stop or switch generations.
"""

import re
from collections.abc import Callable, Generator, Iterator
from contextlib import AbstractContextManager, closing, contextmanager, nullcontext
from itertools import chain

import apsw
import attrs

from net.disk import Disk, RealDisk
from net.store import connection, files, meta, moved, read_only, rendering
from net.store.connection import Database, SqlRow
from net.store.encrypted_disk import vfs_of
from net.store.errors import StoreError, disk_errors
from net.store.rendering import Mode
from net.store.schema import READ_ONLY

_TOKEN = re.compile(
    r"(?P<space>\s+|--[^\n]*|/\*.*?(?:\*/|\Z))"
    r"|(?P<quoted>'(?:[^']|'')*(?:'|\Z)|\"(?:[^\"]|\"\")*(?:\"|\Z)|`[^`]*(?:`|\Z)|\[[^\]]*(?:\]|\Z))"
    r"|(?P<word>\w+)"
    r"|(?P<mark>.)",
    re.DOTALL,
)
_QUERIES = frozenset({"SELECT", "VALUES"})
_WRITES = frozenset(
    [
        "INSERT",
        "UPDATE",
        "DELETE",
        "REPLACE",
        "CREATE",
        "DROP",
        "ALTER",
        "VACUUM",
        "REINDEX",
        "ANALYZE",
    ]
)
_ASKING_PRAGMAS = frozenset(
    [
        "table_info",
        "table_xinfo",
        "table_list",
        "index_list",
        "index_info",
        "database_list",
        "compile_options",
        "page_count",
        "page_size",
        "freelist_count",
        "user_version",
        "application_id",
        "schema_version",
        "encoding",
        "integrity_check",
        "quick_check",
        "function_list",
        "pragma_list",
        "collation_list",
    ]
)
_ONLY_QUERIES = "read-only: use SELECT, VALUES, WITH, EXPLAIN, or a PRAGMA that reads"
ONE_STATEMENT = "one statement at a time: send each in a request of its own"
TOO_LONG = "the answer is too long: ask for less, with LIMIT"
_AHEAD_BYTES = 8 << 20
"""Rows that are read before the first is printed, so that a pager keeps no transaction open."""
_VALUE_BYTES = 32
"""About the memory of a value, without its content."""

HELP = """\
.help             show this text
.mode [MODE]      show or set the output format: table, list, csv, json or line
.schema [NAME]    show the CREATE statements of all tables, or of one
.tables           list tables and views
SELECT ...        any query; the view `kine` has the columns of k8s-dqlite's table\
"""


@attrs.frozen
class Derived:
    """A database that `make` builds from the store; `read_only` answers statements that write."""

    make: Callable[[Database], Database]
    read_only: str


class Console:
    """Answers the lines that an operator types. Its only state is the output mode.

    Each query runs inside a block of `limits`, until its last row is read.
    """

    def __init__(
        self,
        directory: str,
        *,
        mode: Mode = "table",
        disk: Disk | None = None,
        derived: Derived | None = None,
        limits: Callable[[], AbstractContextManager[None]] = nullcontext,
    ) -> None:
        self._limits = limits
        self._derived = derived
        self.mode: Mode = mode
        self._directory = directory
        self._disk = RealDisk() if disk is None else disk

    def answer(self, line: str) -> Generator[str]:
        """Yield the lines of output. Raises StoreError, with a sentence for the operator."""
        line = line.strip()
        if line.startswith("."):
            yield from self._command(line)
            return
        for statement in statements(line):
            yield from self._query(statement)

    def _command(self, line: str) -> Iterator[str]:
        name, *arguments = line.split()
        match name, arguments:
            case ".help", []:
                yield HELP
            case ".mode", []:
                yield self.mode
            case ".mode", [mode]:
                self.mode = rendering.mode_of(mode)
            case ".tables", []:
                yield from self._query(
                    "SELECT name FROM sqlite_schema WHERE type IN ('table', 'view')"
                    " AND name NOT LIKE 'sqlite_%' ORDER BY name",
                    mode="plain",
                )
            case ".schema", [] | [_]:
                chosen = f" AND tbl_name = {_literal(arguments[0])}" if arguments else ""
                yield from self._query(
                    "SELECT sql || ';' FROM sqlite_schema WHERE sql IS NOT NULL"
                    f" AND name NOT LIKE 'sqlite_%'{chosen}",
                    mode="plain",
                )
            case _:
                raise StoreError(f"unknown command {line}: see .help")

    def _query(self, statement: str, *, mode: Mode | None = None) -> Iterator[str]:
        mode = mode or self.mode
        with self._limits(), _running(self._directory, statement, self._disk, self._derived) as got:
            columns, rows = got
            ahead, size = list[SqlRow](), 0
            for row in rows:
                ahead.append(row)
                size += _size_of(row) + _VALUE_BYTES * len(row)
                # A table needs all rows anyway.
                if size > _AHEAD_BYTES and mode != "table":
                    yield from rendering.lines(columns, chain(ahead, rows), mode)
                    return
        yield from rendering.lines(columns, ahead, mode)


def query(
    directory: str,
    statement: str,
    *,
    rows_max: int,
    bytes_max: int,
    disk: Disk | None = None,
    derived: Derived | None = None,
) -> tuple[list[str], list[SqlRow]]:
    """Return column names and rows of one query over the newest generation; blobs as text.

    Raises StoreError for a statement that is refused, and for an answer beyond `rows_max` or
    `bytes_max`. Text that is not UTF-8 counts as a blob.
    """
    rows: list[SqlRow] = []
    size = 0
    with _running(directory, statement, disk, derived) as (columns, found):
        for row in found:
            size += _size_of(row)
            if len(rows) >= rows_max or size > bytes_max:
                raise StoreError(TOO_LONG)
            rows.append(tuple(map(rendering.without_bytes, row)))
    return columns, rows


def in_memory() -> Database:
    """Return an empty database without a file."""
    return Database(connection.MEMORY, apsw.SQLITE_OPEN_READWRITE, None)


def open_newest(directory: str, *, disk: Disk | None = None) -> Database:
    """Open the newest finished generation for reading. Raises StoreError if there is none.

    `disk` has keys if, and only if, the store is encrypted.
    """
    disk = RealDisk() if disk is None else disk
    reason = f"{directory} holds no store"
    for generation in reversed(files.generations(disk, directory)):
        path = files.state_path(directory, generation)
        try:
            with disk_errors(path):
                database = _open_reader(disk, path)
                try:
                    if database.vfs is None:
                        moved.read_unsealed(disk, path, database)
                    meta.read(database)
                except BaseException:
                    database.close()
                    raise
        except (apsw.Error, StoreError, OSError) as error:
            # A real fault, or a generation that is being written, or left incomplete by a crash.
            what = error.strerror if isinstance(error, OSError) else error
            reason = f"{path} cannot be read ({what})"
            continue
        return database
    raise StoreError(reason)


def refusal(statement: str) -> str | None:
    """Return why a statement may not run, or None for a query."""
    words = _outer_words(statement)
    while words and words[0] in ("EXPLAIN", "QUERY", "PLAN"):
        words = words[1:]
    if not words:
        return None
    kind = words[0]
    if kind == "WITH":
        kind = next((word for word in words if word in _QUERIES | _WRITES), "SELECT")
    if kind in _QUERIES:
        return None
    if kind in _WRITES:
        return READ_ONLY
    if kind == "PRAGMA":
        return None if _asks(statement, words) else READ_ONLY
    return _ONLY_QUERIES


def statements(text: str) -> list[str]:
    """Split at the semicolons that end statements, not at those in quotes and comments."""
    found: list[str] = []
    start = 0
    for token in _TOKEN.finditer(text):
        if token["mark"] == ";":
            found.append(text[start : token.start()])
            start = token.end()
    found.append(text[start:])
    return [statement.strip() for statement in found if _outer_words(statement)]


@contextmanager
def _running(
    directory: str, text: str, disk: Disk | None, derived: Derived | None
) -> Generator[tuple[list[str], Iterator[SqlRow]]]:
    """Yield column names and rows of the one statement in a text. Raises StoreError."""
    found = statements(text) or [text]
    if len(found) > 1:
        raise StoreError(ONE_STATEMENT)
    statement = _without_last_comment(found[0])
    if reason := _refusal(statement, derived):
        raise StoreError(reason)
    is_select = not {"SELECT", "VALUES", "WITH"}.isdisjoint(_outer_words(statement)[:1])
    with closing(_chosen(open_newest(directory, disk=disk), derived)) as database:
        try:
            yield read_only.rows_of(database, statement, is_select=is_select)
        except apsw.AuthError as error:
            raise StoreError(_ONLY_QUERIES) from error
        except apsw.NoMemError as error:
            raise MemoryError from error  # As Python's own: the caller knows its limit.
        except apsw.ExecTraceAbort as error:
            raise StoreError(ONE_STATEMENT) from error
        except UnicodeError as error:
            raise StoreError("the statement, or SQLite's answer, is not valid UTF-8") from error
        except (apsw.Error, ValueError) as error:  # ValueError: a NUL in the statement.
            raise StoreError(str(error)) from error


def _without_last_comment(statement: str) -> str:
    ends = (token.end() for token in _TOKEN.finditer(statement) if token["space"] is None)
    return statement[: max(ends, default=0)]


def _size_of(row: SqlRow) -> int:
    return sum(len(value) for value in row if isinstance(value, str | bytes))


def _refusal(statement: str, derived: Derived | None) -> str | None:
    reason = refusal(statement)
    return derived.read_only if derived is not None and reason == READ_ONLY else reason


def _chosen(store: Database, derived: Derived | None) -> Database:
    """Return the store, or close it and return the database derived from it."""
    if derived is None:
        return store
    with closing(store):
        try:
            return derived.make(store)
        except apsw.Error as error:
            raise StoreError(str(error)) from error


def _outer_words(statement: str) -> list[str]:
    """Return the words outside parentheses, quotes and comments, in upper case."""
    words: list[str] = []
    depth = 0
    for token in _TOKEN.finditer(statement):
        mark = token["mark"]
        if mark == "(":
            depth += 1
        elif mark == ")":
            depth -= 1
        elif depth == 0 and token["space"] is None:
            words.append((token["word"] or token[0]).upper())
    return words


def _asks(statement: str, words: list[str]) -> bool:
    return "=" not in statement and len(words) > 1 and words[-1].lower() in _ASKING_PRAGMAS


def _literal(name: str) -> str:
    return "'" + name.replace("'", "''") + "'"


def _open_reader(disk: Disk, path: str) -> Database:
    """Open for reading; create no file if no member runs and the WAL is empty."""
    wal, vfs = files.wal_path(disk, path), vfs_of(disk)
    pending = disk.exists(wal) and disk.size_bytes(wal) > 0
    database = connection.reader(path, vfs) if pending or disk.exists(path + "-shm") else None
    if database is None:
        database = connection.still(path, vfs=vfs)
    database.pragma("query_only", 1)
    return database
