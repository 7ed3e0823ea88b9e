"""Damaged files of kine, etcd and dqlite are refused with a sentence, and leave nothing behind."""

import json
import re
import socket
import sqlite3
from contextlib import closing
from pathlib import Path
from struct import pack

import lz4.frame
import pytest

from core.model.limits import LEASE_TTL_S_MAX
from core.mvcc.loading import load
from net.backup import etcd_log, snapshot
from net.backup.bbolt import PAGE_BYTES
from net.backup.dqlite import DqliteNode
from net.backup.dqlite_directory import Replica
from net.backup.dqlite_log import checksum
from net.backup.etcd_source import EtcdDirectory
from net.backup.kine import Kine
from net.backup.opening import open_source
from net.backup.source import OvertakenError
from net.disk import RealDisk
from net.pb import auth_pb2, rpc_pb2 as pb, storage_pb2 as stored
from net.store import schema
from net.store.batch import Identity
from net.store.errors import StoreError
from server.client.k8s_dqlite import listens
from server.directory.refusals import RefusedToStartError
from server.directory.takeover import take_over
from tests.files import making
from tests.files.making import APPLIED, BUCKETS, HEAD, change, entry, place, request
from tests.support.command import Told, trine

ENDLESS = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n) SELECT i FROM n"
JUMP = (
    "UPDATE sqlite_sequence SET seq = {0} - 1; INSERT INTO kine VALUES(NULL,'/c',1,0,0,0,0,'3',0)"
)


def refusal(source: Path) -> str:
    """Return why a restore refuses a source; its path is written as FILE."""
    directory = source.parent / "restored"
    with pytest.raises(StoreError) as refused:
        snapshot.restore(
            str(source), str(directory), identity=Identity(1, 1), bump_revision=0,
            mark_compacted=False,
        )  # fmt: skip
    assert not list(directory.iterdir())
    return str(refused.value).replace(str(source), "FILE")


def loaded(source: Path):
    with closing(open_source(str(source), RealDisk(), is_hashed=False)) as opened:
        rows = list(opened.rows())
        return load(opened.facts(), rows)[0]


@pytest.mark.parametrize(
    "change",
    ["lease = x'01'", "lease = 'a'", "created = 2", "deleted = 0.5", "name = NULL", "name = ''",
     "create_revision = 4", "create_revision = -1", "value = 7"],
)  # fmt: skip
def test_a_value_of_kine_has_its_type_and_range(tmp_path: Path, change: str) -> None:
    file = making.kine(tmp_path / "k", then=f"UPDATE kine SET {change} WHERE id = 3")
    assert refusal(file) == "FILE is damaged: row 3 has a value of a wrong type or range"


@pytest.mark.parametrize(
    ("then", "why"),
    [
        ("UPDATE kine SET id = 1e12 WHERE id = 7",
         "its ids jump to 1000000000000, which SQLite never gave out"),
        ("UPDATE kine SET id = 9223372036854775807 WHERE id = 7",
         f"the last id is not a number from 0 to {1 << 62}"),
        ("UPDATE kine SET prev_revision = 'x' WHERE id = 1",
         f"the compact revision is not a number from 0 to {1 << 62}"),
        ("UPDATE kine SET prev_revision = 8 WHERE id = 1",
         "it was compacted at 8, beyond its last id"),
        ("UPDATE kine SET lease = CAST(x'ff' AS TEXT)", "it has text that is not UTF-8"),
        ("PRAGMA writable_schema = 1; INSERT INTO sqlite_schema "
         "VALUES('table', char(27), 't', 2, 'x')",
         r"malformed database schema (\x1b)"),
    ],
)  # fmt: skip
def test_numbers_and_text_of_kine_are_checked(tmp_path: Path, then: str, why: str) -> None:
    assert refusal(making.kine(tmp_path / "k", then=then)) == f"FILE is damaged: {why}"


@pytest.mark.parametrize(
    "then",
    [
        f"ALTER TABLE kine RENAME TO old; CREATE VIEW kine AS SELECT old.* FROM old, ({ENDLESS})",
        "ALTER TABLE kine DROP value; ALTER TABLE kine ADD value AS (zeroblob(1e9))",
        "ALTER TABLE kine RENAME TO old; CREATE TABLE kine AS SELECT * FROM old",
    ],
    ids=["endless view", "computed column", "ids that are no key"],
)
def test_only_a_stored_table_is_kines(tmp_path: Path, then: str) -> None:
    file = making.kine(tmp_path / "k", then=then)
    assert refusal(file) == "FILE is an SQLite database of another program"


def test_a_file_that_claims_to_be_trines_runs_no_view(tmp_path: Path) -> None:
    with closing(sqlite3.connect(tmp_path / "t")) as database:
        database.executescript(
            f"PRAGMA application_id = {schema.APPLICATION_ID}; PRAGMA user_version = 1;"
            f"{schema.DDL} DROP TABLE meta; CREATE VIEW meta(name, value) AS"
            f" SELECT i, i FROM ({ENDLESS})"
        )
    with pytest.raises(StoreError, match="is damaged: it has no table meta"):
        open_source(str(tmp_path / "t"), RealDisk(), is_hashed=False)


def test_a_tree_whose_pages_name_each_other_many_times_ends(tmp_path: Path) -> None:
    """Eight levels that each name the next 51 times: 10^13 times the same rows, in 6 kB."""
    size = making.KINE_PAGE_BYTES
    file = making.kine(tmp_path / "k", then="DROP INDEX kine_name_index; VACUUM")
    data = bytearray(file.read_bytes())
    leaf, first = data[size : 2 * size], len(data) // size + 1

    def branch(child: int) -> bytes:
        head = pack(">BHHHBI50H", 5, 0, 50, size - 5, 0, child, *[size - 5] * 50)
        return head.ljust(size - 5, b"\0") + pack(">IB", child, 1)

    data[size : 2 * size] = branch(first)
    data += b"".join(branch(first + level) for level in range(1, 8)) + leaf
    data[28:32] = pack(">I", len(data) // size)
    file.write_bytes(data)
    assert refusal(file) == "FILE is damaged: it has more rows than fit into it"


@pytest.mark.parametrize("to", [10**6, 10**12])
def test_a_sound_jump_of_kines_ids_moves_in_as_a_compaction(tmp_path: Path, to: int) -> None:
    then = f"{JUMP.format(to)}; INSERT INTO kine VALUES({to + 3},'/b',0,0,5,5,0,'4',0)"
    file = making.kine(tmp_path / "k", then=then)
    state = loaded(file)
    assert (state.compact_revision, state.revision) == (to, to + 3)
    assert {key: (v.value, v.create, v.mod) for key, v in state.index.live.items()} == {
        b"/b": (b"4", 5, to + 3),
        b"/c": (b"3", to, to),
        b"compact_rev_key": (b"77", 7, 7),
    }
    flags = "--bump-revision=0", "--no-mark-compacted", f"--data-dir={tmp_path}/d"
    assert trine("snapshot", "restore", str(file), *flags).code == 0
    assert trine("check", f"{tmp_path}/d").code == 0


def test_a_gap_that_can_be_filled_keeps_the_history(tmp_path: Path) -> None:
    state = loaded(making.kine(tmp_path / "k", then=JUMP.format(2000)))
    assert (state.compact_revision, state.revision) == (2, 2000)
    assert [version.value for version in state.index.scan_at(b"", None, 3)] == [b"2"]


def test_a_jump_during_a_move_begins_the_copy_again(tmp_path: Path) -> None:
    followed = Kine(str(making.kine(tmp_path / "k")))
    list(followed.rows())
    with closing(sqlite3.connect(tmp_path / "k")) as database:
        database.executescript(JUMP.format(10**9))
    with pytest.raises(OvertakenError):
        list(followed.later())


def test_what_kine_itself_may_store_moves_in(tmp_path: Path) -> None:
    """Any lease, any value for kube-apiserver's key, and a compaction that took the last row."""
    state = loaded(making.kine(tmp_path / "k", then=(
        "UPDATE kine SET lease = -3 WHERE id = 5; UPDATE sqlite_sequence SET seq = 8;"
        f"UPDATE kine SET value = '{'9' * 5000}|1' WHERE id = 7;"
        "UPDATE kine SET prev_revision = 8 WHERE id = 1"
    )))  # fmt: skip
    assert (state.compact_revision, state.revision) == (8, 8)
    assert state.leases[-3].ttl_s == LEASE_TTL_S_MAX
    assert state.index.live[b"compact_rev_key"].version == 1


def test_every_command_names_the_damaged_file_and_leaves_no_store(tmp_path: Path) -> None:
    file = making.kine(
        tmp_path / "k", [(n, f"/{n}", 1, 0, 0, 0, 0, b"%03d" % n * 9) for n in range(2, 99)]
    )
    data = bytearray(file.read_bytes())
    data[data.index(b"050" * 9) // making.KINE_PAGE_BYTES * making.KINE_PAGE_BYTES] = 0xFF
    file.write_bytes(data)
    why = f"{file} is damaged: database disk image is malformed\n"
    flags = f"--data-dir={tmp_path}/a/b", f"--wal-dir={tmp_path}/a/c"
    assert trine("snapshot", "status", str(file)) == Told(1, "", f"trine snapshot status: {why}")
    assert trine("snapshot", "restore", str(file), *flags) == Told(
        1, "", f"trine snapshot restore: {why}"
    )
    assert trine("check", str(file)) == Told(1, f"DAMAGE  data: {why}{file} is damaged.\n", "")
    assert [path for path in tmp_path.rglob("*") if path.is_file()] == [file]


def saved(path: Path, data: bytes) -> Path:
    path.write_bytes(making.sealed(data))
    return path


def member(**fields: object) -> bytes:
    return json.dumps({**making.MEMBER, **fields}).encode()


@pytest.mark.parametrize(
    ("bucket", "key", "value", "why"),
    [
        (b"key", place(1 << 63), b"", "key: 80000000000000005f0000000000000000 is no revision"),
        (b"key", b"\1", b"", "key: 01 is no revision"),
        (b"key", place(1), change(b"x", 1, 1, 1),
         "key: revision 1 has no key, or lies before the first"),
        (b"key", place(6), change(b"x", 6, 6, 0), "key: the numbers of revision 6 are impossible"),
        (b"key", place(6), change(b"x", 6, 7, 1), "key: the numbers of revision 6 are impossible"),
        (b"meta", b"term", b"\xff" * 8, f"meta: term is {(1 << 64) - 1}"),
        (b"lease", b"x", stored.Lease(TTL=5).SerializeToString(), "Lease: one has the id 0"),
        (b"auth", b"authRevision", b"\1" * 2000, "users: the auth revision is too large"),
        (b"members", b"9", member(id="9"), "members: an id is no number of 64 bits"),
        (b"members", b"9", member(id=1 << 64), "members: an id is no number of 64 bits"),
        (b"members", b"9", member(name=5), "members: a name or URL is no text"),
        (b"members", b"9", member(peerURLs="u"), "members: a name or URL is no text"),
        (b"members", b"9", member(name="\ud800"), "members: 'utf-8' codec can't encode"),
        (b"members", b"9", b"[" * 100_000, "members: maximum recursion depth exceeded"),
        (b"members_removed", b"-1", b"", "members: an id is no number of 64 bits"),
    ],
    ids=lambda each: each[:20] if isinstance(each, str) else "",
)  # fmt: skip
def test_a_value_of_etcd_has_its_type_and_range(tmp_path: Path, bucket, key, value, why) -> None:
    file = making.etcd_database(
        tmp_path / "e", {**BUCKETS, bucket: {**BUCKETS[bucket], key: value}}
    )
    assert refusal(saved(file, file.read_bytes())).startswith(f"FILE is damaged, in its {why}")


HOLED = {**BUCKETS, b"key": {**BUCKETS[b"key"], place(9): change(b"x", 9, 9, 1)}}


def test_a_history_with_a_hole_is_restored_only_as_compacted(tmp_path: Path) -> None:
    file = making.etcd_database(tmp_path / "e", HOLED)
    assert refusal(saved(file, file.read_bytes())) == (
        "the source, a database of etcd 3.6, is damaged: revision 8 has no change. trine snapshot "
        "restore --mark-compacted takes the keys that it still has"
    )
    assert trine("snapshot", "restore", str(file), f"--data-dir={tmp_path}/d").code == 0


@pytest.mark.parametrize("records", [HEAD, making.RECORDS], ids=["stopped", "killed"])
def test_a_refused_takeover_leaves_etcds_directory_as_it_was(tmp_path: Path, records) -> None:
    directory = making.etcd_directory(tmp_path, making.etcd_log(records), HOLED)
    with pytest.raises(StoreError, match=r"is damaged: revision \d has no change"):
        take_over(str(directory), "", None)
    assert [path.name for path in directory.iterdir()] == ["member"]


def bbolt_with(path: Path, *pages: bytes, page_bytes: int = PAGE_BYTES) -> Path:
    """Write a file whose root bucket begins at the first of these pages, number 2."""
    meta = bytearray(making.etcd_database(path).read_bytes()[:PAGE_BYTES])
    meta[24:28], meta[32:40], meta[56:64] = (
        pack("<I", page_bytes),
        pack("<Q", 2),
        pack("<Q", 2 + len(pages)),
    )
    return saved(path, b"".join(page.ljust(PAGE_BYTES, b"\0") for page in (meta, meta, *pages)))


def test_a_page_of_bbolt_has_one_parent(tmp_path: Path) -> None:
    """Nine levels that each name the next 200 times, above an empty leaf."""
    branches = [pack("<QHHI", n, 1, 200, 0) + pack("<IIQ", 0, 0, n + 1) * 200 for n in range(2, 11)]
    file = bbolt_with(tmp_path / "e", *branches, pack("<QHHI", 11, 2, 0, 0))
    assert refusal(file) == "FILE is damaged: page 11 is in use twice"


def test_the_values_of_a_leaf_share_no_bytes(tmp_path: Path) -> None:
    leaf = pack("<QHHI", 2, 2, 100, 0) + pack("<4I", 1, 0, 1, 2000) * 100
    assert refusal(bbolt_with(tmp_path / "e", leaf)) == "FILE is damaged: page 2"


@pytest.mark.parametrize("size", [0, 8, 1 << 31])
def test_a_page_size_is_one_that_bbolt_uses(tmp_path: Path, size: int) -> None:
    file = bbolt_with(tmp_path / "e", pack("<QHHI", 2, 2, 0, 0), page_bytes=size)
    assert refusal(file) == "FILE is not a bbolt file, or both its metas are damaged"


BAD_USER = auth_pb2.AuthUserAddRequest(name="u", hashedPassword="a").SerializeToString()
NEXT = APPLIED + 1


@pytest.mark.parametrize(
    ("records", "why"),
    [
        ([(making.ENTRY, b"\xff")], r"\.wal is damaged: Error parsing"),
        ([(making.STATE, b"\xff")], r"\.wal is damaged: Error parsing"),
        ([(making.METADATA, b"")], r"\.wal is damaged: it names no member and cluster"),
        ([entry(NEXT, b""), entry(10**12, b"")], r"\.wal is damaged: entry 9 is missing"),
        ([entry(NEXT, b"", term=1 << 63)], r"\.wal is damaged: an entry has index 8 and term"),
        ([entry(NEXT, b"\xff", kind=1)], "entry 8 of the log of FILE is damaged: Error parsing"),
        ([entry(NEXT, making.REQUESTS[0][:-1])], "entry 8 .* is damaged: Error parsing"),
        ([entry(NEXT, request(auth_role_add=b"\xff"))], "entry 8 .* is damaged: Error parsing"),
        ([entry(NEXT, request(auth_user_add=BAD_USER))], "entry 8 .* is damaged: Invalid base64"),
        ([entry(NEXT, request(put=pb.PutRequest(value=b"v")))], "it puts an empty key"),
        ([entry(NEXT, request(txn=pb.TxnRequest(success=[pb.RequestOp()])))], "an empty operation"),
    ],
)
def test_a_log_of_etcd_with_right_checksums_is_checked(tmp_path: Path, records, why: str) -> None:
    directory = making.etcd_directory(tmp_path / "e", making.etcd_log((*HEAD, *records)))
    assert re.search(why, refusal(directory))


@pytest.mark.parametrize("byte", range(7))
def test_a_damaged_size_in_etcds_log_is_not_taken_for_its_end(tmp_path: Path, byte: int) -> None:
    log = bytearray(making.etcd_log() + bytes(100_000))
    at = len(making.etcd_log(making.RECORDS[:4]).removesuffix(bytes(64)))
    log[at + byte] ^= 0x10
    directory = making.etcd_directory(tmp_path / "e", bytes(log))
    assert refusal(directory).endswith(f".wal is damaged at {at + 8}")


def test_a_log_of_etcd_that_ends_within_a_record_has_the_records_before(tmp_path: Path) -> None:
    records = *HEAD, entry(NEXT, b""), entry(NEXT + 1, request(put=pb.PutRequest(key=b"k" * 200)))
    whole, before = making.etcd_log(records)[:-64], len(making.etcd_log(records[:-1])) - 64
    for size in range(before, len(whole)):
        (tmp_path / f"{0:016x}-{0:016x}.wal").write_bytes(whole[:size])
        log = etcd_log.read(RealDisk(), str(tmp_path), APPLIED)
        assert [each.Index for each in log.entries] == [NEXT]


PUTS = [
    entry(index, request(put=pb.PutRequest(key=b"%d" % index, value=b"v" * 1500)))
    for index in range(NEXT, NEXT + 3)
]


def commit(index: int) -> tuple[int, bytes]:
    return making.STATE, stored.HardState(commit=index).SerializeToString()


def torn(records, at: int) -> bytes:
    """Return a file of etcd's log in which the sector with this offset was never written."""
    log = bytearray(making.etcd_log((*HEAD, *records)) + bytes(1024))
    log[at - at % 512 : at - at % 512 + 512] = bytes(512)
    return bytes(log)


def offset(records) -> int:
    return len(making.etcd_log((*HEAD, *records))) - 64


@pytest.mark.parametrize("at", range(512, offset(PUTS), 512))
def test_any_empty_sector_ends_etcds_log_and_is_named(tmp_path: Path, at: int) -> None:
    directory = making.etcd_directory(tmp_path, torn(PUTS, at))
    kept = APPLIED + sum(offset(PUTS[:count]) <= at for count in (1, 2, 3))
    with closing(EtcdDirectory(RealDisk(), str(directory))) as files:
        assert files.torn_end.endswith(f"ends with entry {kept}" + (
            f"; the entries up to {NEXT + 2} are left out" if at + 512 <= offset(PUTS[:2]) else ""
        ))  # fmt: skip
    assert loaded(directory).applied_index == kept


def test_an_empty_size_does_not_hide_the_committed_entries_behind_it(tmp_path: Path) -> None:
    log = bytearray(making.etcd_log((*HEAD, *PUTS, commit(NEXT + 2))))
    log[offset(PUTS[:1]) : offset(PUTS[:1]) + 8] = bytes(8)
    directory = making.etcd_directory(tmp_path / "e", bytes(log))
    told = trine("snapshot", "restore", str(directory), f"--data-dir={tmp_path}/d")
    assert told.code == 0
    assert "ends with entry 8. But later records say that entry 10 was committed" in told.err
    assert trine("check", str(directory)).out.startswith("DAMAGE  log: ")


def test_a_log_that_lacks_committed_entries_is_refused(tmp_path: Path) -> None:
    records = PUTS[0], commit(NEXT + 1), *PUTS[1:]
    directory = making.etcd_directory(tmp_path / "e", torn(records, offset(records[:2]) + 600))
    assert refusal(directory).endswith("it ends at entry 8, but entry 9 was committed")


def test_only_the_last_file_of_etcds_log_can_be_torn(tmp_path: Path) -> None:
    directory = making.etcd_directory(tmp_path / "e", torn(PUTS, 1024))
    (directory / f"member/wal/{1:016x}-{NEXT + 3:016x}.wal").write_bytes(making.etcd_log(HEAD))
    assert refusal(directory).endswith(f"0.wal is damaged at {offset(()) + 8}")


def test_a_damaged_note_of_a_takeover_is_refused(tmp_path: Path) -> None:
    making.etcd_database(tmp_path / "member/snap/db")
    (tmp_path / "format").touch()
    (tmp_path / "took-over").write_bytes(b"\xff")
    with pytest.raises(RefusedToStartError, match="took-over is damaged"):
        take_over(str(tmp_path), "", None)


HUGE_BATCH = pack("<Q", 300) + pack("<QB3xI", 1, 1, 0xFFFFFFF8) * 300
SHORT_HEADER = pack("<Q", 2) + bytes(7)


@pytest.mark.parametrize(
    ("batch", "why"),
    [
        (pack("<II", checksum(HUGE_BATCH), 0) + HUGE_BATCH, "is damaged at 8"),
        (pack("<II", checksum(SHORT_HEADER), 0) + SHORT_HEADER, "is damaged at 8"),
        (making.dqlite_pages({1 << 40: bytes(8)}), f"it has a page {1 << 40}"),
        (making.dqlite_pages({(1 << 64) - 1: bytes(8)}), f"it has a page {(1 << 64) - 1}"),
    ],
    ids=["terabytes", "short header", "far page", "last page"],
)
def test_sizes_in_dqlites_log_are_not_trusted(tmp_path: Path, batch: bytes, why: str) -> None:
    (tmp_path / f"{1:016}-{1:016}").write_bytes(making.dqlite_segment(batch))
    with pytest.raises(StoreError, match=why):
        Replica(str(tmp_path), "k8s", str(tmp_path / "copy"), is_running=False)
    assert (tmp_path / "copy").stat().st_size == 0


@pytest.mark.parametrize(
    ("content", "why"),
    [
        (pack("<QQ", 1, 1) + b"n" * 100_000, "a name has no end"),
        (pack("<QQ", 1, 1 << 60) + bytes(100_000), f"it claims {1 << 60} databases"),
        (making.dqlite_snapshot(b"", {0xFFFFFFFF: bytes(8)}), "it has a page 4294967295"),
    ],
    ids=["name", "count", "page"],
)
def test_a_snapshot_of_dqlite_is_unpacked_within_bounds(tmp_path: Path, content, why) -> None:
    (tmp_path / "snapshot-1-1-9.meta").write_bytes(making.dqlite_meta())
    (tmp_path / "snapshot-1-1-9").write_bytes(lz4.frame.compress(content))
    with pytest.raises(StoreError, match=f"snapshot-1-1-9 is damaged: {why}"):
        Replica(str(tmp_path), "k8s", str(tmp_path / "copy"), is_running=False)


def test_a_node_that_sends_a_file_twice_is_refused(tmp_path: Path) -> None:
    ours, theirs = socket.socketpair()
    with ours, theirs:
        theirs.sendall(pack("<IB3xQ", 5, 9, 2) + pack("<8sQ", b"k8s", 0) * 2)
        with pytest.raises(StoreError, match="node sent an unknown file: k8s"):
            DqliteNode(ours, "node").dump("k8s", str(tmp_path / "copy"))


def test_an_address_from_dqlites_log_is_checked_before_it_is_used() -> None:
    with pytest.raises(StoreError, match=r'names a node "\\x1b", which is not host:port'):
        listens("\x1b")
