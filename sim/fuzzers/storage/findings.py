"""`trine check` names each wrong row and fact of a store, and finds nothing in a sound one.

A store of another schema is migrated step by step, or refused. The file of another program is read
without running anything in it.
"""

from collections.abc import Callable, Generator, Sequence
from contextlib import closing, contextmanager
from functools import partial
from pathlib import Path
from typing import Final

import apsw

from net.store import connection, content, meta, schema
from net.store.batch import ChangeRow
from net.store.batch_rows import write_rows
from net.store.errors import StoreError
from net.store.foreign import ForeignDatabase, columns_of, foreign_errors
from sim.fuzzers.fuzzer import Action, Actions, Fuzzer, Setting, same
from sim.fuzzers.storage.real_store import (
    IDENTITY,
    LEASE,
    Content,
    opened_by_another,
    own_directory,
    refusal_of,
)

_KEYS: Final = (b"a", b"b", b"c")
_FOREIGN: Final = """
CREATE TABLE t(id integer PRIMARY KEY, n INTEGER, twice AS (2 * n));
CREATE TABLE named(name TEXT PRIMARY KEY);
CREATE VIEW v AS SELECT 1;
INSERT INTO t VALUES(1, 2);
INSERT INTO named VALUES(CAST(x'ff' AS TEXT));
"""


class FindingsFuzzer(Fuzzer):
    """A store in memory. Each fault is made in a transaction that is rolled back."""

    STEPS = 40

    def __init__(self, setting: Setting) -> None:
        super().__init__(setting)
        self._database = self.cleanup.enter_context(closing(connection.memory()))
        self._content, self._facts = Content(self), meta.fresh(IDENTITY)
        schema.lay_out(self._database)
        meta.write(self._database, self._facts, before=None)
        same("findings in an empty store", self._findings(), [])
        for _ in range(5):
            self._write()

    def opening(self) -> Sequence[Action]:
        return self._migrate, self._read_foreign

    def actions(self) -> Actions:
        return {
            self._write: 1, self._change_row: 16, self._lose_row: 3, self._change_fact: 8,
            self._lose_fact: 1, self._compact: 2, self._limit: 0.5,
        }  # fmt: skip

    def finish(self) -> None:
        same("findings in a sound store", self._findings(), [])
        same("facts", meta.read(self._database), self._facts)

    def _findings(self) -> list[str]:
        found = content.content_findings(self._database, lambda _check, _done, _total: None)
        return [each.what for each in found]

    @contextmanager
    def _after(self, change: str) -> Generator[None]:
        self.note(change)
        self._database.run(f"BEGIN; {change}")
        yield
        self._database.run("ROLLBACK")

    def _require(self, change: str, words: str) -> None:
        with self._after(change):
            found = self._findings()
            assert any(words in each for each in found), f"no finding says '{words}': {found}"

    def _write(self) -> None:
        batch = self._content.batch(*self.chance.sample(_KEYS, self.pick(1, 2, 3)))
        before, self._facts = self._facts, meta.after(self._facts, batch)
        write_rows(self._database, batch)
        meta.write(self._database, self._facts, before=before)

    def _change_row(self) -> None:
        rows = self._content.rows
        number, main, sub, key, create, version, previous, _, is_gone, _ = row = self.pick(*rows)
        neither, top = "is neither a put nor a tombstone", self._facts.revision
        faults = {
            "tombstone = 2": neither, "tombstone = 1 - tombstone": neither,
            f"prev = {number}": f"follows change {number} of its key",
            f"main = {top + 1}": f"is of revision {top + 1}, above {top}",
        }  # fmt: skip
        if number > 1:
            _, last_main, last_sub = rows[number - 2][:3]
            place = f"{last_main}.{last_sub}"
            faults[f"main = {last_main}, sub = {last_sub}"] = f"is revision {place}, after {place}"
        if previous:
            faults["prev = 0"] = f"follows change 0 of its key, not {previous}"
        if is_gone:
            for column in ("version", "lease", "create_revision"):
                faults[f"{column} = 1"] = "is a tombstone with a version or a lease"
        else:
            faults |= _put_faults(row, after_put=bool(previous and rows[previous - 1][5]))
        choices = [(each, f"change {number} {words}") for each, words in faults.items()]
        choices.append((f"sub = {sub + 1}", f"and {main}.{sub + 1} are missing"))
        if number == 1:
            choices.append(("number = 0", "change 0 has no place"))
        if version and all(later[3] != key for later in rows[number:]):
            choices.append((f"lease = {LEASE + create}", f"hangs on lease {LEASE + create:x},"))
        change, words = self.pick(*choices)
        self._require(f"UPDATE change SET {change} WHERE number = {number}", words)

    def _lose_row(self) -> None:
        last = len(self._content.rows)
        number = self.pick(1, last, self.chance.randrange(2, last))
        words = {1: "revisions between 0 and", last: f"the last change is {last - 1}, not {last}"}
        due = words.get(number, f"changes between {number - 1} and {number + 1} are missing")
        self._require(f"DELETE FROM change WHERE number = {number}", due)

    def _change_fact(self) -> None:
        top, last = self._facts.revision, self._facts.last_number
        name, value, words = self.pick(
            ("applied_index", 0, f"{last} changes were stored but no applied index"),
            ("applied_term", 0, "was applied in term 0"),
            ("revision", 0, "revision 0 is below 1"),
            ("revision", top + 1, f"the last change is of revision {top}, not {top + 1}"),
            ("compact_revision", top + 1, f"compact revision {top + 1} is above revision {top}"),
            ("scrubbed", 1, "scrubbed up to 1, above compact revision 0"),
            ("last_number", last - 1, f"change {last} is above the last number {last - 1}"),
        )
        self._require(f"UPDATE meta SET value = {value} WHERE name = '{name}'", words)

    def _lose_fact(self) -> None:
        for name, value in (("chain_hash", 1), ("revision", "'1'"), ("member_id", "'07'")):
            with self._after(f"UPDATE meta SET value = {value} WHERE name = '{name}'"):
                found = refusal_of(lambda: meta.read(self._database), StoreError)
                assert f"has no {name} in" in found, f"a wrong {name} is read"

    def _compact(self) -> None:
        """A compaction that has deleted all, or only the oldest, of its rows is no fault."""
        rows, at = self._content.rows, self.chance.randint(2, self._facts.revision)
        newest = {row[3]: row[0] for row in rows if row[1] <= at}
        dead = [r[0] for r in rows if r[1] <= at and (newest[r[3]] != r[0] or (r[8] and r[1] < at))]
        gone = ", ".join(map(str, dead[: self.pick(len(dead), len(dead) // 2)]))
        with self._after(
            f"UPDATE meta SET value = {at} WHERE name IN ('compact_revision', 'scrubbed');"
            f" DELETE FROM change WHERE number IN ({gone})"
        ):
            same("findings after a compaction", self._findings(), [])

    def _limit(self) -> None:
        count = self.pick(20, 21, 25)
        found = [each.what for each in content.limited("any", iter("x" * count))]
        same("findings", found, ["x"] * 20 + [f"and {count - 20} more of this kind"] * (count > 20))

    def _migrate(self) -> None:
        self._require("PRAGMA user_version = 2", "schema 2 is not the one")
        steps = {
            1: ["CREATE TABLE two(a)"],
            2: ["INSERT INTO two VALUES(3)"],
            3: ["DROP VIEW kine"],
        }
        steps[3].append("SELECT nothing_here")
        with closing(connection.memory()) as database:

            def refusal(
                newest: int, kind: type[Exception] = StoreError, *, known: bool = True
            ) -> str:
                chosen = steps if known else {}
                return refusal_of(
                    lambda: schema.migrate(database, known=chosen, newest=newest), kind
                )

            assert "is not a store" in refusal(1), "another file is taken for a store"
            schema.lay_out(database)
            assert "cannot migrate" in refusal(2, known=False), "a step of a migration is left out"
            same("steps", schema.migrate(database, known=steps, newest=3), 2)
            assert "knows up to 2" in refusal(2), "a newer schema is opened"
            assert refusal(4, apsw.SQLError), "a migration passes an error"
            found = schema.schema_version(database), len(database.run("SELECT a FROM two, kine"))
            same("after a step that failed", (found, database.in_transaction), ((3, 0), False))

    def _read_foreign(self) -> None:
        directory, mode = Path(own_directory(self)), self.pick("wal", "delete")
        path, is_open = str(directory / "other.db"), self.odds(0.5)
        other = self.cleanup.enter_context(closing(opened_by_another(path)))
        other.run(f"PRAGMA journal_mode = {mode}; {_FOREIGN}")
        if not is_open:
            other.close()
        sizes = {each.name: each.stat().st_size for each in directory.iterdir()}

        def refusal(call: Callable[[], object]) -> str:
            def translated() -> None:
                with foreign_errors(path):
                    call()

            return refusal_of(translated, StoreError).partition(" is damaged: ")[2]

        with closing(ForeignDatabase(path)) as database:
            same("rows", database.run("SELECT n FROM t"), [(2,)])
            same("size", database.size_bytes(), sizes["other.db"] + sizes.get("other.db-wal", 0))
            found = [columns_of(database, each) for each in ("T", "named", "v")]
            same("columns", found, [{"id": True, "n": False}, {"name": False}, {}])
            for query, words in (
                ("SELECT * FROM v", 'access to view "v" prohibited'),
                ("SELECT * FROM dbstat", "no such table: dbstat"),
                ("SELECT * FROM named", "it has text that is not UTF-8"),
            ):
                same(query, refusal(partial(database.run, query)), words)
            same("files", sorted(each.name for each in directory.iterdir()), sorted(sizes))


def _put_faults(row: ChangeRow, *, after_put: bool) -> dict[str, str]:
    """Return wrong values for the row of a put, and what a finding says of each."""
    main, (create, version, previous) = row[1], row[4:7]
    faults = {
        "version = 0": f"has version 0, created at {create} of {main}",
        "create_revision = 0": f"has version {version}, created at 0 of {main}",
        f"create_revision = {main + 1}": f"has version {version}, created at {main + 1} of {main}",
    }
    if after_put:
        faults["version = version + 1"] = f"has version {version + 1} after version {version - 1}"
        faults["create_revision = 1"] = f"has version {version} after version {version - 1}"
    elif previous:
        faults["version = 2"] = "has version 2 right after a tombstone"
    else:
        faults["version = 2"] = f"has version 2, created at {main} of {main}"
    return faults
