"""A store written as an etcd database is read back equal, by Trine and by etcd's own tool."""

import json
import subprocess
from contextlib import closing
from pathlib import Path
from random import Random

import pytest

from core.auth.rights import Permission
from core.auth.users import Auth, Role, User, rows as auth_rows
from core.model.limits import LEASE_TTL_S_MAX
from core.model.members import Member, MemberRole, rows
from core.model.operations import Compact, Put
from core.mvcc.invariants import check
from core.mvcc.loading import Facts, load
from core.mvcc.state import State
from net.backup import etcd_buckets, etcd_snapshot
from net.backup.etcd_buckets import Database
from net.disk import RealDisk
from net.store import connection
from net.store.batch import ChangeRow
from net.store.errors import StoreError
from tests.core.mvcc.test_hashing import hashed
from tests.support.grown_stores import GrownStore

AUTH = Auth(
    enabled=True,
    revision=9,
    users={"root": User("root", b"$2a$10$hash", roles=("root",)), "é": User("é", b"", True)},
    roles={
        "r": Role("r", (Permission(0, b"a", b"b"), Permission(2, b"\xff", b"\0"))),
        "q": Role("q"),
    },
)


def saved(grown: GrownStore, path: Path) -> None:
    with closing(connection.reader(grown.store.path)) as database:
        etcd_snapshot.save(database, RealDisk(), str(path))


def read(path: Path) -> tuple[list[ChangeRow], Facts]:
    with closing(RealDisk().open(str(path), writable=False)) as file:
        database = Database(file)
        return [row for chunk in database.rows() for row in chunk], database.facts()


def written(path: Path, facts: Facts, changes: list[ChangeRow], scrubbed: int = 0) -> Path:
    with closing(RealDisk().create(str(path))) as file:
        etcd_buckets.write(file, facts, changes, scrubbed=scrubbed)
    return path


def shown(state: State) -> list[object]:
    """Return a state as clients see it, at every revision."""
    first = max(state.compact_revision, 1)
    every = range(first, state.revision + 1)
    listed = [[v.framed for v in state.index.scan_at(b"", None, at)] for at in every]
    changes = [[v.framed for v in state.changes.at(at)] for at in every]
    leases = {lease.id: (lease.ttl_s, sorted(lease.keys)) for lease in state.leases.values()}
    hashes = [hashed(state, at).hash for at in every]
    return [state.revision, state.compact_revision, listed, changes, leases, hashes]


@pytest.mark.full
@pytest.mark.parametrize("seed", range(60))
def test_a_store_comes_back_as_the_state_that_it_was(seed: int, tmp_path: Path) -> None:
    grown = GrownStore(str(tmp_path))
    grown.grow(Random(seed))
    saved(grown, tmp_path / "saved.db")
    grown.store.close()
    changes, facts = read(tmp_path / "saved.db")
    loaded, _ = load(facts, [changes])
    check(loaded)
    assert shown(loaded) == shown(grown.state)
    assert (facts.index, facts.term) == (grown.state.applied_index, 1)


@pytest.mark.parametrize("seed", range(8))
def test_its_status_is_what_etcdutl_prints(seed: int, etcdutl: Path, tmp_path: Path) -> None:
    grown = GrownStore(str(tmp_path))
    grown.grow(Random(seed))
    path = tmp_path / "saved.db"
    saved(grown, path)
    grown.store.close()
    command = [etcdutl, "snapshot", "status", path, "-w", "json"]
    told = json.loads(subprocess.run(command, capture_output=True, check=True).stdout)
    with closing(RealDisk().open(str(path), writable=False)) as file:
        found = etcd_snapshot.summary(Database(file))
    expected = {"hash": found.hash, "revision": found.revision, "totalSize": found.size_bytes}
    if "version" in told:
        expected |= {"version": found.version, "totalKey": found.total_keys}
    else:
        del told["totalKey"]  # Before 3.6 that is the number of rows.
    assert told == expected


def test_users_members_alarms_and_leases_come_back(tmp_path: Path) -> None:
    members = {
        9: Member(9, "one", ("http://1", "http://2"), ("http://3",)),
        2**64 - 1: Member(2**64 - 1, "", ("http://4",), role=MemberRole.STAND_BY),
    }
    facts = Facts(
        index=7, term=2, revision=1, compact_revision=-1, change_count=0, chain_hash=0,
        leases=[(-5, 60, 7), (3, 600, 7)], alarms=[(0, 1), (2**64 - 1, 2)],
        members=rows(members, [4, 5]), auth=auth_rows(AUTH),
    )  # fmt: skip
    assert read(written(tmp_path / "x.db", facts, [])) == ([], facts)


def test_a_revision_that_a_restore_raised_stays_where_it_was(tmp_path: Path) -> None:
    row = (1, 2, 0, b"a", 2, 1, 0, 0, 0, b"1")
    later = (2, 101, 0, b"a", 2, 2, 1, 0, 0, b"2")
    facts = Facts(7, 2, 100, 100, 1, 0, [], [], raised_to=100)
    assert read(written(tmp_path / "1.db", facts, [row], 2)) == ([row], facts)
    facts = Facts(8, 2, 101, 100, 2, 0, [], [], raised_to=100)
    assert read(written(tmp_path / "2.db", facts, [row, later], 100)) == ([row, later], facts)


def test_a_store_that_an_older_release_raised_keeps_its_revision(tmp_path: Path) -> None:
    row = (1, 2, 0, b"a", 2, 1, 0, 0, 0, b"1")
    _, facts = read(written(tmp_path / "1.db", Facts(7, 2, 100, 100, 1, 0, [], []), [row], 2))
    assert (facts.revision, facts.raised_to) == (100, 100)


def test_a_live_key_whose_lease_is_missing_never_expires_as_in_etcd(tmp_path: Path) -> None:
    """Only older versions of a key may name leases that are gone."""
    changes: list[ChangeRow] = [
        (1, 2, 0, b"a", 2, 1, 0, 11, 0, b"1"),
        (2, 3, 0, b"a", 2, 2, 1, 0, 0, b"1"),
        (3, 4, 0, b"b", 4, 1, 0, 12, 0, b"1"),
        (4, 5, 0, b"b", 0, 0, 3, 0, 1, None),
        (5, 6, 0, b"c", 6, 1, 0, 13, 0, b"1"),
    ]
    facts = Facts(7, 2, 6, -1, 5, 0, [], [])
    found, known = read(written(tmp_path / "x.db", facts, changes))
    assert (found, known.leases) == (changes, [(13, LEASE_TTL_S_MAX, 7)])


def test_damaged_rows_are_named(tmp_path: Path) -> None:
    grown = GrownStore(str(tmp_path))
    grown.do(Put(b"a", b"1"), Put(b"a", b"2"), Compact(2))
    path = tmp_path / "saved.db"
    saved(grown, path)
    grown.store.close()
    data = path.read_bytes()
    path.write_bytes(data.replace(b"\x0a\x01a\x10", b"\x0a\x7fa\x10"))
    with pytest.raises(StoreError, match="is damaged, in its key: Error parsing message"):
        read(path)
