"""What the fuzzer calls: each reader of other programs' files, with valid inputs to begin with.

A target makes files of an input and reads them as the commands do. It repairs checksums, so that a
changed byte reaches the code behind them. Most formats have two targets: one changes the file's
bytes, the other the values in a well-formed file.

A target raises nothing if the reader is right: that is, it refuses with one short printable
sentence and leaves no file, or it makes a store on which a member can start. No target connects to
an address in its input, or opens a path in it.
"""

import gzip
import json
import re
import tarfile
from collections.abc import Callable, Iterator, Sequence
from contextlib import closing, contextmanager
from io import BytesIO
from pathlib import Path
from struct import pack, unpack_from
from typing import NamedTuple

import lz4.frame
import yaml
from google.protobuf.message import DecodeError

from core.mvcc.loading import load
from net.backup import bbolt, snapshot
from net.backup.dqlite import DqliteNode
from net.backup.dqlite_directory import Replica
from net.backup.dqlite_log import checksum
from net.backup.etcd_source import EtcdDirectory
from net.backup.facts import facts_in
from net.disk import RealDisk
from net.event_loop.founding import to_pack
from net.pb.storage_pb2 import ConfChange, Record
from net.store import connection
from net.store.batch import Identity
from net.store.errors import StoreError
from net.store.escaping import escaped
from server.configuration import config_file, dqlite, schedule  # noqa: F401  Lazy elsewhere.
from server.configuration.arguments import ConfigFileError, Setting
from server.configuration.config import ConfigError, configure
from server.configuration.dqlite import DqliteFileError
from server.configuration.settings import gather
from server.configuration.storage_directory import look
from server.configuration.text_file import read_text
from server.objects.hiding import without_secrets
from server.objects.metadata import metadata_of, writer_of
from server.objects.trees import tree_of
from server.objects.yaml_text import as_yaml
from tests.files import making
from tests.support import stored_objects

NEXT = b"<next>"
"""Divides an input into parts, so that an insertion moves no byte of the others."""
SENTENCE_CHARACTERS_MAX = 6100
"""The longest excerpt has 1,000 characters, and an escape takes up to six."""
WORDS = (
    NEXT, b"9" * 19, b"9" * 12, b"\xff" * 8, b"\xff" * 9 + b"\x01", b"\xff" * 8 + b"\x7f",
    b"\0" * 8, b"\x1b", b"null", b"[]", b"{}", b'"\\ud800"', b"\\U", b"\\0", b"&a ", b"*a",
    b"[" * 60, b"%YAML ", b"\n- ", b": ", b"..", "\N{SUPERSCRIPT TWO}".encode(), b"<many>",
)  # fmt: skip
"""What the fuzzer inserts, beside the constants that it finds in the code."""


class Target(NamedTuple):
    """`read` gets an input and an empty directory, and returns whether the input was accepted."""

    read: Callable[[bytes, Path], bool]
    seeds: Callable[[Path], Sequence[bytes]]


@contextmanager
def _judged(*refusals: type[Exception]) -> Iterator[list[Exception]]:
    refused = []
    try:
        yield refused
    except refusals as refusal:
        for sentence in getattr(refusal, "sentences", [str(refusal)]):
            assert escaped(sentence) == sentence, f"control characters in {sentence[:300]!r}"
            assert len(sentence) <= SENTENCE_CHARACTERS_MAX, f"too long: {sentence[:300]!r}"
        refused.append(refusal)


def _restored(source: Path) -> bool:
    """Run `snapshot status` and `snapshot restore`, and load the store as a member does."""
    with _judged(StoreError):
        version = snapshot.status(str(source)).version
        assert escaped(version) == version
    directory = source.parent / "restored"
    with _judged(StoreError) as refused:
        snapshot.restore(
            str(source), str(directory), identity=Identity(1, 1), bump_revision=0,
            mark_compacted=False,
        )  # fmt: skip
    if refused:
        assert not list(directory.glob("*")), "a refused file left a store"
        return False
    with closing(connection.still(str(directory / "state-1.db"))) as store:
        state, _ = load(facts_in(store), store.chunks("SELECT * FROM change ORDER BY number", 512))
    assert state.compact_revision <= state.revision
    return True


def _joined(data: bytes, page_bytes: int) -> bytes:
    return b"".join(page[:page_bytes].ljust(page_bytes, b"\0") for page in data.split(NEXT)[:64])


def _split(file: bytes, page_bytes: int) -> bytes:
    pages = (file[at : at + page_bytes] for at in range(0, len(file), page_bytes))
    return NEXT.join(page.rstrip(b"\0") for page in pages)


def _stretched(data: bytes) -> bytes:
    """Repeat the byte before each `<many>`, beyond Python's limits on digits and recursion."""
    return re.sub(rb"(.)<many>", lambda found: found[1] * 5000, data, count=4)


def kine_file(data: bytes, directory: Path) -> bool:
    (directory / "state.db").write_bytes(_joined(data, making.KINE_PAGE_BYTES))
    return _restored(directory / "state.db")


def _kine_files(directory: Path) -> list[bytes]:
    more = [(n, f"/k{n}", 1, 0, 0, 0, 0, b"v" * (600 if n == 9 else 3)) for n in range(8, 40)]
    files = making.kine(directory / "1"), making.kine(directory / "2", (*making.KINE_ROWS, *more))
    return [_split(file.read_bytes(), making.KINE_PAGE_BYTES) for file in files]


def kine_rows(data: bytes, directory: Path) -> bool:
    """A row a line, with commas; the first line has the counter of AUTOINCREMENT."""
    counter, *lines = _stretched(data).split(b"\n")
    rows = [[*map(_sql_value, line.split(b",")), *[0] * 8][:8] for line in lines]
    rows = [row for row in rows if isinstance(row[0], int)]
    seq = _sql_value(counter)
    then = f"UPDATE sqlite_sequence SET seq = {seq}" if isinstance(seq, int) else ""
    return _restored(making.kine(directory / "state.db", rows, then))


def _sql_value(word: bytes) -> object:
    if re.fullmatch(rb"-?\d{1,19}", word) and abs(int(word)) < 1 << 63:
        return int(word)
    if word.startswith(b"'"):
        return word[1:].decode(errors="replace")
    return {b"null": None, b"1.5": 1.5}.get(word, word)


_KINE_ROWS = (
    b"\n1,'compact_rev_key,1,0,0,2,0,\n2,'/a,1,0,0,0,0,v\n3,'/a,0,0,2,2,60,w\n5,'/a,0,1,2,3,0,null"
    b"\n6,'compact_rev_key_apiserver,1,0,0,0,0,4|77"
)


def etcd_file(data: bytes, directory: Path) -> bool:
    (directory / "saved.db").write_bytes(making.sealed(_joined(data, bbolt.PAGE_BYTES)))
    return _restored(directory / "saved.db")


def _etcd_files(directory: Path) -> list[bytes]:
    """One with inline buckets, and one with a branch page and an overflow page."""
    large = {making.place(6): making.change(b"d", 6, 6, 1, value=bytes(5000))}
    deeper = {**making.BUCKETS, b"key": {**making.BUCKETS[b"key"], **large}}
    files = making.etcd_database(directory / "1"), making.etcd_database(directory / "2", deeper)
    return [_split(file.read_bytes(), bbolt.PAGE_BYTES) for file in files]


def etcd_buckets(data: bytes, directory: Path) -> bool:
    """Bucket, key and value of each pair. An entry in the log makes the reader load them."""
    parts = iter(_stretched(data).split(NEXT))
    buckets: dict[bytes, dict[bytes, bytes]] = {}
    for name, key, value in zip(parts, parts, parts, strict=False):
        buckets.setdefault(name, {})[key] = value
    log = making.etcd_log((*making.HEAD, making.entry(making.APPLIED + 1, making.REQUESTS[0])))
    return _restored(making.etcd_directory(directory / "etcd", log, buckets))


def _etcd_pairs(_: Path) -> list[bytes]:
    buckets = making.BUCKETS.items()
    return [NEXT.join(NEXT.join((b, *pair)) for b, pairs in buckets for pair in pairs.items())]


def etcd_log(data: bytes, directory: Path) -> bool:
    """The frames that hold a record get a right checksum; the rest stays as it is."""
    at, records = 0, []
    while size := int.from_bytes(data[at : at + 7], "little"):
        try:
            record = Record.FromString(data[at + 8 : at + 8 + size])
        except DecodeError:
            break
        records.append((record.type, record.data))
        at += 8 + size + -size % 8
    log = making.etcd_log(records)[:-64] + data[at:]
    return _restored(making.etcd_directory(directory / "etcd", log))


def etcd_requests(data: bytes, directory: Path) -> bool:
    entries = map(making.entry, range(making.APPLIED + 1, 40), data.split(NEXT))
    log = making.etcd_log((*making.HEAD, *entries))
    return _restored(making.etcd_directory(directory / "etcd", log))


def etcd_members(data: bytes, directory: Path) -> bool:
    """The v2 store of etcd 3.5, then the changes of members in its log."""
    store, *changes = _stretched(data).split(NEXT)
    entries = (making.entry(n, each, kind=1) for n, each in enumerate(changes, making.APPLIED + 1))
    meta = {b"consistent_index": pack(">Q", making.APPLIED)}
    log = making.etcd_log((*making.HEAD, *entries))
    making.etcd_directory(directory, log, {**making.BUCKETS, b"meta": meta})
    (directory / "member/snap/1.snap").write_bytes(making.v2_snapshot(store, making.APPLIED))
    with _judged(StoreError) as refused, closing(EtcdDirectory(RealDisk(), str(directory))) as etcd:
        to_pack(list(etcd.members.values()))
    return not refused


_LEARNER = ConfChange(Type=3, NodeID=5, Context=b'{"id":5,"isLearner":true,"peerURLs":["h"]}')


def dqlite_log(data: bytes, directory: Path) -> bool:
    """A closed segment with one entry, and an open one."""
    for name, part in zip((f"{1:016}-{1:016}", "open-1"), data.split(NEXT), strict=False):
        (directory / name).write_bytes(_with_checksums(part))
    return _replayed(directory)


def _with_checksums(segment: bytes) -> bytes:
    file, at = bytearray(segment), 8
    while at + 16 <= len(file) and (count := unpack_from("<Q", file, at + 8)[0]):
        begin = at + 16 + 16 * count
        sizes = (file[n + 12 : n + 16] for n in range(at + 16, min(begin, len(file)), 16))
        end = begin + sum((int.from_bytes(size, "little") + 7) // 8 * 8 for size in sizes)
        sums = checksum(bytes(file[at + 8 : begin])), checksum(bytes(file[begin:end]))
        file[at : at + 8] = pack("<II", *sums)
        at = end
    return bytes(file)


def _dqlite_logs(_: Path) -> list[bytes]:
    pages = making.dqlite_pages({1: b"a" * 8, 2: b"b" * 8}), making.dqlite_pages({2: b"c" * 8})
    first = making.dqlite_segment(making.dqlite_batch(3, making.NODES))
    return [first + NEXT + making.dqlite_segment(*pages) + bytes(16)]


def dqlite_snapshot(data: bytes, directory: Path) -> bool:
    """The configuration, the snapshot, and whether to compress it."""
    nodes, content, compress = [*data.split(NEXT), b"", b""][:3]
    (directory / "snapshot-1-1-9.meta").write_bytes(making.dqlite_meta(nodes))
    (directory / "snapshot-1-1-9").write_bytes(lz4.frame.compress(content) if compress else content)
    return _replayed(directory)


def _dqlite_snapshots(_: Path) -> list[bytes]:
    content = making.dqlite_snapshot(b"s" * 16, {2: b"w" * 8})
    ways = (content, b""), (content, b"lz4"), (lz4.frame.compress(content), b"")
    return [NEXT.join((making.NODES, *way)) for way in ways]


def _replayed(directory: Path) -> bool:
    with _judged(StoreError) as refused:
        Replica(str(directory), "k8s", str(directory / "copy"), is_running=False)
    return not refused


def dbctl_archive(data: bytes, directory: Path) -> bool:
    """Blocks of a tar file, whose headers get a right checksum."""
    file = bytearray(_joined(data, 512))
    for at in range(0, len(file), 512):
        if file.startswith(b"ustar", at + 257):
            file[at + 148 : at + 156] = b" " * 8
            file[at + 148 : at + 155] = b"%06o\0" % sum(file[at : at + 512])
    return dbctl_gzip(gzip.compress(file, 1), directory)


def dbctl_gzip(data: bytes, directory: Path) -> bool:
    (directory / "backup.tar.gz").write_bytes(data)
    return _restored(directory / "backup.tar.gz")


def _dbctl_archives() -> list[bytes]:
    files = making.dbctl_files([(b"/a", b"1"), (b"/b", b"")])
    long = [(f"{'n' * 100}/{name}", files[name]) for name in list(files)[:2]]
    return [making.tar(files.items()), making.tar(long), making.tar(long, tarfile.GNU_FORMAT)]


class _Answers(BytesIO):
    """In the place of a connection."""

    recv = BytesIO.read

    def sendall(self, _: bytes) -> None:
        pass


def dqlite_answers(data: bytes, directory: Path) -> bool:
    with _judged(StoreError) as refused:
        node = DqliteNode(_Answers(data), "node")
        node.leader()
        node.dump("k8s", str(directory / "copy"))
    return not refused


_DQLITE_ANSWERS = pack("<IB3xQ8s", 2, 1, 7, b"a:1") + pack(
    "<IB3xQ8sQ8s8sQ", 6, 9, 2, b"k8s", 8, b"database", b"k8s-wal", 0
)


def configuration(data: bytes, directory: Path) -> bool:
    path = directory / "etcd.yaml"
    path.write_bytes(_stretched(data))
    with _judged(ConfigFileError, ConfigError) as refused:
        given = {"config-file": Setting(str(path), "--config-file")}
        configure(gather(given, {}, read_text), host="node")
    return not refused


_CONFIGURATIONS = (
    b"name: a\ndata-dir: d\nsnapshot-count: 10000\nheartbeat-interval: 100\npre-vote: yes\n"
    b"listen-client-urls: &u http://127.0.0.1:2379\nadvertise-client-urls: *u\n",
    b"name: a\ninitial-cluster: a=https://h:1,b=https://[::1]:2\nlisten-peer-urls: "
    b"https://0.0.0.0:1\ninitial-advertise-peer-urls: [https://h:1]\npeer-transport-security:\n"
    b"  cert-file: c\n  key-file: k\n  trusted-ca-file: t\n"
    b"cipher-suites:\n- TLS_AES_128_GCM_SHA256",
    b"auto-compaction-mode: revision\nauto-compaction-retention: '10'\nauth-token: jwt,"
    b"sign-method=RS256,ttl=5m\ngrpc-keepalive-timeout: 1.5s\n",
    b'backup-schedule: "0 */6 1-9 * *"\nbackup-dir: s3://bucket/p\nbackup-retention: 36h\n'
    b"backup-s3-endpoint: http://h:1\n",
    json.dumps({
        "enable-log-rotation": True, "log-outputs": ["f"],
        "log-rotation-config-json": '{"maxsize": 1}',
    }).encode(),
    "name: é\n".encode("utf-16"),
)  # fmt: skip


def storage_directory(data: bytes, directory: Path) -> bool:
    names = dqlite.INIT, dqlite.INFO, dqlite.CLUSTER, dqlite.UPDATE, dqlite.FAILURE_DOMAIN
    for name, text in zip(names, _stretched(data).split(NEXT), strict=False):
        if text:
            (directory / name).write_bytes(text)
    with _judged(DqliteFileError) as refused:
        found = look(str(directory))
        for address in (found.address, *found.cluster):
            dqlite.host_port(address)[0].encode("idna")  # As the resolver does first.
    return not refused


_STORAGE_DIRECTORIES = (
    b"Address: a.b:1\nCluster:\n- 10.0.0.1:2\n- '[::1]:3'\n",
    NEXT.join((
        b"", b"ID: 7\nAddress: a:1\nRole: 0\n", b"- {ID: &i 8, Address: \"b:1\", Role: 1}\n",
        b"Address: c:1", b"3\n",
    )),
)  # fmt: skip


def kubernetes_value(data: bytes, _directory: Path) -> bool:
    """A stored value, and the version before it. A tree must survive JSON and YAML."""
    value, _, previous = _stretched(data).partition(NEXT)
    metadata, tree = metadata_of(value), tree_of(value)
    writer = writer_of(value, previous or None)
    assert writer is None or writer in {each.name for each in metadata.managers}
    if tree is not None:
        assert json.loads(json.dumps(tree, ensure_ascii=False, allow_nan=False).encode()) == tree
        shown = without_secrets(tree)
        text = as_yaml(shown)
        assert text.replace("\n", "").isprintable()
        assert yaml.load(text, getattr(yaml, "CSafeLoader", yaml.SafeLoader)) == shown
    return tree is not None


def _kubernetes_values(_directory: Path) -> list[bytes]:
    real = [each.value for each in stored_objects.corpus().values() if each.shown]
    versions = (stored_objects.written_by("a", count) for count in (1, 0))
    return [*real, real[0] + NEXT + real[0], NEXT.join(versions)]


TARGETS = {
    "kine_file": Target(kine_file, _kine_files),
    "kine_rows": Target(kine_rows, lambda _: [_KINE_ROWS]),
    "etcd_file": Target(etcd_file, _etcd_files),
    "etcd_buckets": Target(etcd_buckets, _etcd_pairs),
    "etcd_log": Target(etcd_log, lambda _: [making.etcd_log()]),
    "etcd_requests": Target(etcd_requests, lambda _: [NEXT.join(making.REQUESTS)]),
    "etcd_members": Target(
        etcd_members, lambda _: [making.V2_STORE + NEXT + _LEARNER.SerializeToString()]
    ),
    "dqlite_log": Target(dqlite_log, _dqlite_logs),
    "dqlite_snapshot": Target(dqlite_snapshot, _dqlite_snapshots),
    "dqlite_answers": Target(dqlite_answers, lambda _: [_DQLITE_ANSWERS]),
    "dbctl_archive": Target(dbctl_archive, lambda _: [_split(e, 512) for e in _dbctl_archives()]),
    "dbctl_gzip": Target(dbctl_gzip, lambda _: [gzip.compress(_dbctl_archives()[0], mtime=0)]),
    "configuration": Target(configuration, lambda _: _CONFIGURATIONS),
    "storage_directory": Target(storage_directory, lambda _: _STORAGE_DIRECTORIES),
    "kubernetes_value": Target(kubernetes_value, _kubernetes_values),
}
