"""Writes small files as kine, etcd and dqlite do, from values that may be wrong."""

import json
import sqlite3
import tarfile
from collections.abc import Iterable, Mapping, Sequence
from contextlib import closing
from hashlib import sha256
from io import BytesIO
from pathlib import Path
from struct import pack

from core.model.crc32c import crc32c
from net.backup import bbolt
from net.backup.dqlite_log import checksum
from net.disk import RealDisk
from net.pb import auth_pb2, kv_pb2, rpc_pb2 as pb, storage_pb2 as stored

Buckets = Mapping[bytes, Mapping[bytes, bytes]]

KINE_TABLE = (
    "CREATE TABLE kine(id INTEGER PRIMARY KEY AUTOINCREMENT, name TEXT, created INTEGER,"
    " deleted INTEGER, create_revision INTEGER, prev_revision INTEGER, lease INTEGER, value BLOB,"
    " old_value BLOB); CREATE INDEX kine_name_index ON kine(name)"
)
KINE_ROWS = (
    (1, "compact_rev_key", 1, 0, 0, 2, 0, b""),
    (2, "/a", 1, 0, 0, 0, 0, b"1"),
    (3, "/a", 0, 0, 2, 2, 3660, b"2"),
    (5, "/b", 1, 0, None, 0, 0, None),
    (6, "/a", 0, 1, 2, 3, 0, b"2"),
    (7, "compact_rev_key_apiserver", 1, 0, 0, 0, 0, b"1|77"),
)
"""id, name, created, deleted, create_revision, prev_revision, lease, value."""
KINE_PAGE_BYTES = 512


def kine(path: Path, rows: Iterable[Sequence] = KINE_ROWS, then="", table=KINE_TABLE) -> Path:
    """Write kine's database, and run the statements `then` on it."""
    with closing(sqlite3.connect(path)) as database:
        database.executescript(
            f"PRAGMA page_size = {KINE_PAGE_BYTES}; PRAGMA synchronous = 0; {table}"
        )
        database.executemany("INSERT OR REPLACE INTO kine VALUES(?,?,?,?,?,?,?,?,x'')", rows)
        database.commit()
        database.executescript(then)
    return path


def place(main: int, sub: int = 0) -> bytes:
    """Return a revision as a key of etcd's bucket `key`."""
    return pack(">QcQ", main, b"_", sub)


def change(key: bytes, mod: int, create: int, version: int, **more) -> bytes:
    message = kv_pb2.KeyValue(
        key=key, mod_revision=mod, create_revision=create, version=version, **more
    )
    return message.SerializeToString()


MEMBER = {"id": 9, "name": "a", "peerURLs": ["http://127.0.0.1:2380"], "clientURLs": ["http://c"]}
APPLIED = 7
BUCKETS: Buckets = {
    b"alarm": {},
    b"auth": {b"authEnabled": b"\0", b"authRevision": pack(">Q", 5)},
    b"authRoles": {
        b"r": stored.Role(
            name=b"r", keyPermission=[stored.Permission(permType=2, key=b"a", range_end=b"c")]
        ).SerializeToString()
    },
    b"authUsers": {
        b"root": stored.User(name=b"root", password=b"$2a$", roles=["root"]).SerializeToString()
    },
    b"key": {
        place(2): change(b"a", 2, 2, 1, value=b"1"),
        place(3): change(b"a", 3, 2, 2, value=b"2", lease=11),
        place(3, 1): change(b"b", 3, 3, 1),
        place(4) + b"t": change(b"b", 0, 0, 0),
        place(5): change(b"c", 5, 5, 1, value=b"3"),
    },
    b"lease": {pack(">Q", 11): stored.Lease(ID=11, TTL=60).SerializeToString()},
    b"members": {b"9": json.dumps(MEMBER).encode()},
    b"members_removed": {b"4": b"removed"},
    b"meta": {
        b"consistent_index": pack(">Q", APPLIED),
        b"finishedCompactRev": place(2),
        b"scheduledCompactRev": place(2),
        b"storageVersion": b"3.6.0",
        b"term": pack(">Q", 2),
    },
}


def etcd_database(path: Path, buckets: Buckets = BUCKETS) -> Path:
    path.parent.mkdir(parents=True, exist_ok=True)
    with closing(RealDisk().create(str(path))) as file:
        writer = bbolt.Writer(file)
        for name, pairs in sorted(buckets.items()):
            writer.bucket(name, sorted(pairs.items()))
        writer.finish()
    return path


def sealed(data: bytes) -> bytes:
    """Return a bbolt file as a snapshot, with right checksums in its metas and at its end."""
    file = bytearray(data)
    for at in range(16, min(len(file), 2 * bbolt.PAGE_BYTES), bbolt.PAGE_BYTES):
        file[at + 56 : at + 64] = pack("<Q", bbolt._fnv(file[at : at + 56]))
    return bytes(file) + sha256(file).digest()


METADATA, ENTRY, STATE, CRC = 1, 2, 3, 4
HEAD = (CRC, b""), (METADATA, stored.Metadata(NodeID=9, ClusterID=8).SerializeToString())
"""The records that begin a file of etcd's log."""


def request(**fields) -> bytes:
    return stored.InternalRaftRequest(ID=1, **fields).SerializeToString()


def entry(index: int, data: bytes, kind: int = 0, term: int = 2) -> tuple[int, bytes]:
    return ENTRY, stored.Entry(Type=kind, Term=term, Index=index, Data=data).SerializeToString()


_PUT = pb.RequestOp(request_put=pb.PutRequest(key=b"t", value=b"1"))
_OTHERS = [
    pb.RequestOp(request_range=pb.RangeRequest(key=b"a", range_end=b"z", sort_order=2, limit=1)),
    pb.RequestOp(request_delete_range=pb.DeleteRangeRequest(key=b"a")),
    pb.RequestOp(request_txn=pb.TxnRequest(success=[_PUT])),
]
_USER = auth_pb2.AuthUserAddRequest(name="u", hashedPassword="JDJhJA==")
REQUESTS = (
    request(put=pb.PutRequest(key=b"d", value=b"4", lease=11)),
    request(txn=pb.TxnRequest(compare=[pb.Compare(key=b"x", version=0)], success=_OTHERS)),
    request(lease_grant=pb.LeaseGrantRequest(ID=12, TTL=30)),
    request(lease_revoke=pb.LeaseRevokeRequest(ID=11)),
    request(compaction=pb.CompactionRequest(revision=4)),
    request(auth_user_add=_USER.SerializeToString()),
    request(auth_role_add=auth_pb2.AuthRoleAddRequest(name="q").SerializeToString()),
    request(auth_enable=b""),
    request(
        header=stored.RequestHeader(username="root", auth_revision=9),
        delete_range=pb.DeleteRangeRequest(key=b"c"),
    ),
    request(alarm=pb.AlarmRequest(action=pb.AlarmRequest.ACTIVATE, memberID=9, alarm=1)),
)
RECORDS = (
    *HEAD,
    entry(APPLIED + 1, stored.ConfChange(NodeID=9).SerializeToString(), kind=1),
    *(entry(index, data) for index, data in enumerate(REQUESTS, APPLIED + 2)),
    (STATE, stored.HardState(term=2, commit=APPLIED + 3).SerializeToString()),
)


def etcd_log(records: Iterable[tuple[int, bytes]] = RECORDS) -> bytes:
    """Return a file of etcd's log from types and data."""
    crc, frames = 0, []
    for kind, data in records:
        crc = crc if kind == CRC else crc32c(data, crc)
        body = stored.Record(type=kind, crc=crc, data=data).SerializeToString()
        padding = -len(body) % 8
        head = len(body) | ((0x80 | padding) << 56 if padding else 0)
        frames.append(pack("<Q", head) + body + bytes(padding))
    return b"".join(frames) + bytes(64)


def etcd_directory(path: Path, log: bytes, buckets: Buckets = BUCKETS) -> Path:
    etcd_database(path / "member/snap/db", buckets)
    (path / "member/wal").mkdir()
    (path / f"member/wal/{0:016x}-{0:016x}.wal").write_bytes(log)
    return path


def _v2_folder(**children: dict) -> dict:
    return {"Children": children or None}


_V2_MEMBER = _v2_folder(raftAttributes={"Value": json.dumps({"peerURLs": MEMBER["peerURLs"]})})
_V2_CLUSTER = _v2_folder(members=_v2_folder(**{"9": _V2_MEMBER}), removed_members=_v2_folder())
V2_STORE = json.dumps({"Root": _v2_folder(**{"0": _V2_CLUSTER})}).encode()


def v2_snapshot(store: bytes, index: int) -> bytes:
    """Return a file member/snap/*.snap."""
    data = stored.Snapshot(data=store, metadata={"index": index}).SerializeToString()
    return stored.SnapFile(crc=crc32c(data), data=data).SerializeToString()


def dbctl_files(pairs: Iterable[tuple[bytes, bytes]]) -> dict[str, bytes]:
    """Return the files that `k8s-dqlite migrator` writes, in the folder that dbctl packs."""
    return {
        f"backup/{number}.{suffix}": content
        for number, pair in enumerate(pairs)
        for suffix, content in zip(("key", "data"), pair, strict=True)
    }


def tar(files: Iterable[tuple[str, bytes]], form: int = tarfile.PAX_FORMAT, **fields) -> bytes:
    """Return an archive of names and contents; `fields` are those of each header."""
    packed = BytesIO()
    with tarfile.open(fileobj=packed, mode="w", format=form) as archive:
        for name, content in files:
            header = tarfile.TarInfo(name)
            for field, value in {"size": len(content), "mtime": 1.5, **fields}.items():
                setattr(header, field, value)
            archive.addfile(header, BytesIO(content))
    return packed.getvalue()


NODES = pack("<BQQ", 1, 1, 7) + b"127.0.0.1:1\0\1"
"""dqlite's configuration with the one voter 7."""


def dqlite_batch(kind: int, data: bytes) -> bytes:
    data += bytes(-len(data) % 8)
    header = pack("<QQB3xI", 1, 1, kind, len(data))
    return pack("<II", checksum(header), checksum(data)) + header + data


def dqlite_pages(pages: Mapping[int, bytes]) -> bytes:
    """Return the batch of a transaction."""
    (size,) = set(map(len, pages.values()))
    head = pack(f"<BB6x8s12xB3xIH2x{len(pages)}Q", 1, 2, b"k8s", 1, len(pages), size, *pages)
    return dqlite_batch(1, head + b"".join(pages.values()))


def dqlite_segment(*batches: bytes) -> bytes:
    return pack("<Q", 1) + b"".join(batches)


def dqlite_snapshot(file: bytes, wal: Mapping[int, bytes]) -> bytes:
    """Return an uncompressed snapshot; the pages in its WAL have 8 bytes."""
    frames = pack(">8xI20x", 8) + b"".join(pack(">I20x", n) + page for n, page in wal.items())
    return pack("<QQ8sQQ", 1, 1, b"k8s", len(file), len(frames)) + file + frames


def dqlite_meta(nodes: bytes = NODES) -> bytes:
    rest = pack("<QQ", 1, len(nodes)) + nodes
    return pack("<QQ", 1, checksum(rest)) + rest
