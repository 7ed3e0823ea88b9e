"""A store without history is what a compaction at the last revision leaves, from any source."""

import tracemalloc
from contextlib import closing
from itertools import chain
from pathlib import Path
from random import Random

import pytest

from core.model.operations import Compact
from core.mvcc.following import Following
from net.backup import etcd_snapshot
from net.backup.kine import Kine
from net.backup.live_rows import LiveRows
from net.backup.opening import open_source
from net.backup.snapshot import restore
from net.disk import RealDisk
from net.pb import rpc_pb2 as pb, storage_pb2 as stored
from net.store import connection, meta
from net.store.batch import Identity
from net.store.files import state_path
from server.replacement.account import Account
from tests.files import making
from tests.moving import swollen
from tests.moving.histories import history
from tests.support.command import trine
from tests.support.grown_stores import GrownStore

COLUMNS = "main, sub, key, create_revision, version, lease, tombstone, value"


def content(directory: Path) -> tuple[int, int, list]:
    """Revision, compact revision and rows of a store."""
    with closing(connection.reader(state_path(str(directory), 1))) as store:
        facts = meta.read(store)
        rows = store.run(f"SELECT {COLUMNS} FROM change ORDER BY number")
    return facts.revision, facts.compact_revision, rows


def dropped(source: Path, to: Path, *flags: str) -> tuple[int, int, list]:
    told = trine("snapshot", "restore", str(source), f"--data-dir={to}", "--drop-history", *flags)
    assert told.code == 0, told.err
    checked = trine("check", str(to))
    assert checked.code == 0, checked
    return content(to)


@pytest.mark.parametrize("seed", range(6))
def test_the_rows_are_those_that_the_cores_compaction_leaves(seed: int, tmp_path: Path) -> None:
    (tmp_path / "old").mkdir()
    old = GrownStore(str(tmp_path / "old"))
    with closing(old.store):
        old.do(*history(Random(seed), 150, 10))
        with closing(connection.reader(state_path(str(tmp_path / "old"), 1))) as store:
            etcd_snapshot.save(store, RealDisk(), str(tmp_path / "saved.db"))
        old.do(Compact(old.state.revision))
        old.scrub(100_000)
        assert dropped(tmp_path / "saved.db", tmp_path / "new") == content(tmp_path / "old")


@pytest.mark.parametrize("size", [1, 2, 3, 9])
def test_the_last_revision_stays_whole_however_the_rows_are_cut(size: int) -> None:
    changes = [(2, b"a", 0), (3, b"b", 0), (3, b"b", 1), (4, b"c", 0), (5, b"a", 0)]
    changes += [(6, b"c", 1), (6, b"d", 0), (6, b"d", 1)]
    rows = [(n, at, 0, key, 0, 0, 0, 0, gone, None) for n, (at, key, gone) in enumerate(changes, 1)]
    live, numbers = LiveRows(), set()
    for at in range(0, len(rows), size):
        left, gone = live.add(rows[at : at + size])
        assert numbers >= set(gone)
        numbers = numbers - set(gone) | {row[0] for row in left}
    assert numbers == live.numbers() == {5, 6, 7, 8}


def test_kines_keys_keep_their_revisions_and_the_file_stays_small(tmp_path: Path) -> None:
    file = swollen.kine_file(tmp_path / "state.db", 4000)
    revision, compacted, rows = dropped(file, tmp_path / "new")
    assert (revision, compacted, len(rows)) == (4001, 4001, swollen.UPDATED_KEYS)
    assert rows[-1] == (4001, 0, b"/registry/leases/node-99", 201, 20, 0, 0, b"%0300d" % 3999)
    assert (tmp_path / "new/state-1.db").stat().st_size < file.stat().st_size / 8
    assert dropped(file, tmp_path / "raised", "--bump-revision=7") == (4008, 4008, rows)


def test_it_cannot_go_without_the_compaction(tmp_path: Path) -> None:
    file = making.kine(tmp_path / "state.db")
    told = trine("snapshot", "restore", str(file), "--drop-history", "--no-mark-compacted")
    assert told.code == 2
    assert "--drop-history compacts all: leave out --no-mark-compacted." in told.err


@pytest.mark.parametrize("drops_history", [False, True])
def test_etcds_log_has_the_same_effect_without_history(drops_history: bool, tmp_path: Path) -> None:
    def put_if_readable(key: bytes, revision: int) -> bytes:
        read = pb.RequestOp(request_range=pb.RangeRequest(key=b"a", revision=revision))
        inner = pb.TxnRequest(success=[read, pb.RequestOp(request_put=pb.PutRequest(key=key))])
        txn = pb.TxnRequest(success=[pb.RequestOp(request_txn=inner)])
        return making.request(header=stored.RequestHeader(username="u"), txn=txn)

    requests = (
        put_if_readable(b"compacted before", 1),
        put_if_readable(b"readable", 2),
        making.request(compaction=pb.CompactionRequest(revision=4)),
        making.request(compaction=pb.CompactionRequest(revision=99)),
        put_if_readable(b"compacted since", 3),
        put_if_readable(b"still readable", 4),
    )
    entries = (making.entry(at, each) for at, each in enumerate(requests, making.APPLIED + 1))
    path = making.etcd_directory(tmp_path, making.etcd_log((*making.HEAD, *entries)))
    with closing(open_source(str(path), RealDisk(), drops_history=drops_history)) as source:
        later = [(row[1], row[3]) for row in chain(*source.rows()) if row[1] > 5]
        assert later == [(6, b"readable"), (7, b"still readable")]
        assert source.facts().compact_revision == 4


@pytest.mark.full
@pytest.mark.parametrize("kind", ["kine", "etcd"])
def test_memory_does_not_grow_with_history(kind: str, tmp_path: Path) -> None:
    def held_bytes(count: int) -> int:
        path = swollen.kine_file(tmp_path / f"{count}.db", count)
        if kind == "etcd":
            path = swollen.etcd_database(path, tmp_path / f"{count}.etcd")
        account, following = Account(drops_history=True), Following(drops_history=True)
        held = [0]

        def seen(rows: list) -> None:
            account.add(rows)
            following.copied(rows)
            held[0] = max(held[0], tracemalloc.get_traced_memory()[0])

        tracemalloc.start()
        try:
            restore(
                str(path), str(tmp_path / str(count)),
                identity=Identity(1, 1), is_hashed=False, seen=seen, drops_history=True,
            )  # fmt: skip
        finally:
            tracemalloc.stop()
        return held[0]

    assert held_bytes(2048) + 40_000 > held_bytes(10240)


def test_history_is_not_charged(tmp_path: Path) -> None:
    charges = []
    for drops_history in (False, True):
        account = Account(drops_history=drops_history)
        with closing(Kine(str(making.kine(tmp_path / f"{drops_history}.db")))) as source:
            account.add(list(chain(*source.rows())))
        charges.append(account.charge(1))
    assert charges[0].history_bytes > charges[1].history_bytes == 0
    assert charges[0].directories == charges[1].directories
