"""A store with a value of another type than its column's is reported as damaged, by each reader."""

import shutil
from contextlib import closing
from pathlib import Path

import pytest

from core.events.inputs import CommandReceived
from core.model.incremental import IncrementalJob
from core.model.operations import AlarmSet, LeaseGrant, Put
from net.backup.opening import open_source
from net.disk import RealDisk
from net.store import connection, schema
from net.store.check import check
from net.store.column_types import COLUMNS
from net.store.errors import StoreError
from server.directory import opening
from server.directory.opening import Directory, RefusedToStartError
from server.process.damaged_start import is_damage
from tests.server.directory.test_opening import opened_at, turn
from tests.support.stores import open_store

STORE = "state-1.db"


@pytest.fixture(scope="module")
def sound(tmp_path_factory: pytest.TempPathFactory) -> Path:
    member = opened_at(path := tmp_path_factory.mktemp("sound"))
    turn(member)
    for command in (LeaseGrant(5, 60), Put(b"a", b"1"), Put(b"a", b"2", 5), AlarmSet(6, 1, True)):
        turn(member, CommandReceived("client", command, 10))
    member.close()
    return path


def edited(sound: Path, copy: Path, statement: str) -> None:
    """Copy a directory, and change its store while the tables take any type."""
    shutil.copytree(sound, copy)
    lax = "UPDATE sqlite_schema SET sql = replace(replace(sql, 'STRICT,', ''), 'STRICT', '')"
    lax += " WHERE name <> 'meta'"
    for sql in (f"PRAGMA writable_schema = 1; {lax}", statement):
        with closing(connection.writer(str(copy / STORE), vfs=None)) as database:
            database.run(sql)


@pytest.mark.parametrize(
    ("statement", "fault"),
    [
        ("UPDATE change SET key = 'a'", "change.key has a value of type text, not blob"),
        ("UPDATE change SET value = 7", "change.value has a value of type integer, not blob"),
        ("UPDATE change SET main = 'x'", "change.main has a value of type text, not integer"),
        ("UPDATE change SET sub = 'x'", "change.sub has a value of type text, not integer"),
        ("UPDATE change SET lease = 0.5", "change.lease has a value of type real, not integer"),
        ("UPDATE lease SET ttl_s = 'x'", "lease.ttl_s has a value of type text, not integer"),
        ("UPDATE alarm SET kind = x'01'", "alarm.kind has a value of type blob, not integer"),
        ("INSERT INTO member VALUES(1, 2)", "member.body has a value of type integer, not blob"),
        ("INSERT INTO auth VALUES('a', 'b', 'c')", "auth.body has a value of type text, not blob"),
    ],
)
def test_a_value_of_a_wrong_type_is_damage(sound: Path, tmp_path: Path, statement, fault) -> None:
    edited(sound, copy := tmp_path / "d", statement)
    fault, path = f"column {fault}", str(copy / STORE)
    assert [each.what for each in check(path, state=opening.state_faults)] == [fault]
    with pytest.raises(StoreError, match=f"is damaged: {fault}"):
        open_source(path, RealDisk(), is_hashed=False)
    with closing(open_store(str(copy))) as store, pytest.raises(StoreError, match=fault):
        IncrementalJob(opening.load_received(store)).whole()
    with pytest.raises(RefusedToStartError, match=f"is inconsistent: {fault}") as refused:
        opened_at(copy)
    assert is_damage(refused.value, Directory(RealDisk(), str(copy), str(copy / "journal")))


def test_a_missing_column_is_damage(sound: Path, tmp_path: Path) -> None:
    edited(sound, copy := tmp_path / "d", "ALTER TABLE lease DROP granted")
    with pytest.raises(RefusedToStartError, match="table lease lacks the columns of a store"):
        opened_at(copy)


def test_an_error_of_the_program_is_not_taken_for_damage(sound: Path, monkeypatch) -> None:
    monkeypatch.setattr(opening, "facts_of", None)
    with closing(open_store(str(sound))) as store, pytest.raises(TypeError):
        IncrementalJob(opening.load_received(store)).whole()


def test_the_expected_types_are_those_of_the_schema(sound: Path) -> None:
    with closing(connection.reader(str(sound / STORE))) as database:
        declared = {
            table: dict(database.run(f"SELECT name, lower(type) FROM pragma_table_info('{table}')"))
            for table in schema.TABLES
            if table != "meta"
        }
    assert declared == COLUMNS
