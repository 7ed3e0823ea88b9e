"""The format of a segment: the changes of whole revisions, and what happened beside them.

    segment  := header sizes(4 x 4) crc(4) envelope facts keys changes
    header   := magic(8) format(2) timeline(24) start end next-time(8)
    start    := end := revision(8) chain-hash(8) mark(32)
    facts    := counts(3 x 4) marks lease-events settings
    keys     := each changed key once, without separators: a filter for searches
    changes  := an etcdserverpb.RangeResponse; a deletion has version 0

Numbers are big-endian. Facts, keys and changes are LZ4 blocks. With an envelope each is also
encrypted, under a key of this segment alone, and bound to the header. The checksum covers all other
bytes. A file is one segment or several in a row, so merging files needs no keys.

Rule: pure. Any bytes give a segment or a `DamagedError`.
"""

from collections.abc import Iterable, Iterator, Sequence
from functools import cached_property
from operator import itemgetter
from struct import Struct, error as StructError
from typing import Any, Final, NamedTuple, cast

from attrs import frozen
from google.protobuf.message import DecodeError
from lz4 import block as lz4_block

from core.auth.users import Row
from core.model.crc32 import crc32_of
from core.model.records import Version, put_version, tombstone
from core.mvcc.tail import LeaseEvent
from net.encryption.cipher import Cipher
from net.encryption.keys import Keyring, key_id_of, require_key
from net.pb import kv_pb2, rpc_pb2
from server.archive.timeline import Cut, Header, Mark, Timeline
from server.destinations.errors import BackupError

MAGIC: Final = b"trinechg"
FORMAT: Final = 1
_HEADER: Final = Struct(">8sH3Q" + "qQ4q" * 2 + "q")
_SIZES: Final = Struct(">4I")
CHECKSUM_AT: Final = _HEADER.size + _SIZES.size
_BODY: Final = CHECKSUM_AT + 4
_THREE: Final = Struct(">3I")
_FOUR: Final = Struct(">4q")
_SETTINGS: Final = Struct(">2qI")
_FACTS, _KEYS, _CHANGES = 1, 2, 3
_RATIO_MAX: Final = 255
"""LZ4 compresses no better."""
_LZ4: Final = cast("Any", lz4_block)  # It has no types.
_LZ4_ERRORS: Final[tuple[type[Exception], ...]] = (_LZ4.LZ4BlockError, ValueError)
_SAMPLES, _SAMPLE_BYTES = 8, 4 << 10
_SAVED_PERCENT_MIN: Final = 12
_SKIMMING: Final = 128
"""LZ4's acceleration for bytes that do not compress: it still finds long repetitions."""

_key, _framed = (itemgetter(Version._fields.index(each)) for each in ("key", "framed"))
"""By position, which costs half as much as by name."""


class DamagedError(BackupError):
    """Bytes are not those that a member wrote."""


class Settings(NamedTuple):
    """All users, roles and lasting settings, as a member saw them at an index."""

    applied: int
    revision: int
    rows: Sequence[Row]


@frozen
class Facts:
    """What a segment has beside its changes, each in the order of time."""

    marks: Sequence[Mark]
    leases: Sequence[LeaseEvent]
    settings: Sequence[Settings]


def encode(
    header: Header, facts: Facts, changes: Sequence[Version], keyring: Keyring | None
) -> bytes:
    """Return a segment; with a keyring an encrypted one. No change may be a delta.

    No Python code runs for each change.
    """
    cuts = (
        part
        for each in (header.start, header.end)
        for part in (each.revision, each.chain, *each.mark)
    )
    head = _HEADER.pack(MAGIC, FORMAT, *header.timeline, *cuts, header.next_ms)
    keys = b"".join(dict.fromkeys(map(_key, changes)))
    plain = (_packed(facts), keys, b"".join(map(_framed, changes)))
    parts: list[bytes] = [b"", *map(_compressed, plain)]
    if keyring is not None:
        secret = keyring.new_file_key()
        cipher = Cipher(secret, keyring.random)
        parts[0] = keyring.wrap(secret)
        for part in (_FACTS, _KEYS, _CHANGES):
            parts[part] = cipher.encrypt(parts[part], head + bytes((part,)))
    head += _SIZES.pack(*map(len, parts))
    checksum = crc32_of(head, 0)
    for each in parts:
        checksum = crc32_of(each, checksum)
    return b"".join((head, checksum.to_bytes(4), *parts))


def split(pieces: Iterable[bytes]) -> Iterator["Stored"]:
    """Yield the segments of a file that arrives in pieces. Raises DamagedError."""
    held = bytearray()
    for piece in pieces:
        held += piece
        while len(held) >= _BODY and len(held) >= (size := _size_of(held)):
            yield Stored(bytes(held[:size]))
            del held[:size]
    if held:
        raise DamagedError("its end is missing")


class Stored:
    """A segment whose checksum is right. Its header can be read without keys."""

    def __init__(self, content: bytes) -> None:
        view = memoryview(content)
        checksum = crc32_of(view[_BODY:], crc32_of(view[:CHECKSUM_AT], 0))
        if checksum != int.from_bytes(view[CHECKSUM_AT:_BODY]):
            raise DamagedError("its checksum is wrong")
        fields = _HEADER.unpack_from(content)[2:]
        start, end = (
            Cut(fields[at], fields[at + 1], Mark(*fields[at + 2 : at + 6])) for at in (3, 9)
        )
        self.header = Header(Timeline(*fields[:3]), start, end, fields[-1])
        self.content = content

    def part(self, number: int) -> bytes:
        """Return the envelope (0), or a part as it is stored."""
        sizes: tuple[int, ...] = _SIZES.unpack_from(self.content, _HEADER.size)
        begin = _BODY + sum(sizes[:number])
        return self.content[begin : begin + sizes[number]]


class Segment:
    """A segment with the keys for it. Each method decodes its part anew.

    They raise DamagedError, and KeyMissing with the `name` of its file.
    """

    def __init__(self, stored: Stored, keyring: Keyring | None, name: str) -> None:
        self.header = stored.header
        self._stored = stored
        self._keyring = keyring
        self._name = name

    def facts(self) -> Facts:
        """Return marks, lease events and settings."""
        try:
            return _unpacked(self._plain(_FACTS))
        except (StructError, ValueError) as fault:
            raise DamagedError("its leases or settings cannot be read") from fault

    def may_have(self, prefix: bytes) -> bool:
        """Whether it may change a key with this prefix."""
        return not prefix or prefix in self._plain(_KEYS)

    def records(self) -> Sequence[kv_pb2.KeyValue]:
        """Return the changes in order, unchecked. Fields are decoded when they are read."""
        try:
            return rpc_pb2.RangeResponse.FromString(self._plain(_CHANGES)).kvs
        except DecodeError as fault:
            raise DamagedError("its changes cannot be read") from fault

    def versions(self) -> list[Version]:
        """Return the changes in order, without numbers; each of its revisions has one."""
        found = [
            put_version(
                each.key, each.value, each.mod_revision, each.create_revision, each.version,
                each.lease, 0,
            )
            if each.version > 0 else tombstone(each.key, mod=each.mod_revision, number=0)
            for each in self.records()
        ]  # fmt: skip
        revision = first = self.header.start.revision
        for each in found:
            if each.mod - revision not in (0, 1) or each.mod == first:
                raise DamagedError(f"revision {each.mod} follows {revision}")
            revision = each.mod
        if revision != self.header.end.revision:
            raise DamagedError(f"its changes end at revision {revision}")
        return found

    @cached_property
    def _cipher(self) -> Cipher | None:
        keyring, envelope = self._keyring, self._stored.part(0)
        if not envelope:
            return None
        if (needed := key_id_of(envelope)) is not None:
            require_key(keyring, needed, self._name)
        if keyring is None or (secret := keyring.unwrap(envelope, self._name)) is None:
            raise DamagedError("its key cannot be read")
        return Cipher(secret, keyring.random)

    def _plain(self, number: int) -> bytes:
        stored, place = self._stored.part(number), self._stored.content[: _HEADER.size]
        cipher = self._cipher
        block = stored if cipher is None else cipher.decrypt(stored, place + bytes((number,)))
        if block is None:
            raise DamagedError("it was changed after it was encrypted")
        if int.from_bytes(block[:4], "little") > _RATIO_MAX * len(block):
            raise DamagedError("it states an impossible size")
        try:
            plain: bytes = _LZ4.decompress(block)
        except _LZ4_ERRORS as fault:
            raise DamagedError("it cannot be decompressed") from fault
        return plain


def _size_of(held: bytearray) -> int:
    """Return the size of the segment with which these bytes begin."""
    if not held.startswith(MAGIC):
        raise DamagedError("it is no segment of changes")
    if (version := int.from_bytes(held[len(MAGIC) : len(MAGIC) + 2])) != FORMAT:
        raise DamagedError(f"it has format {version}, and this release reads {FORMAT}")
    size: int = sum(_SIZES.unpack_from(held, _HEADER.size))
    return _BODY + size


def _compressed(plain: bytes) -> bytes:
    """Return an LZ4 block. LZ4 searches longest where it finds least, as in encrypted values."""
    acceleration, step = 1, len(plain) // _SAMPLES
    if step >= 4 * _SAMPLE_BYTES:
        sample = b"".join(plain[at * step : at * step + _SAMPLE_BYTES] for at in range(_SAMPLES))
        if 100 * len(_LZ4.compress(sample)) > (100 - _SAVED_PERCENT_MIN) * len(sample):
            acceleration = _SKIMMING
    block: bytes = _LZ4.compress(plain, mode="fast", acceleration=acceleration)
    return block


def _packed(facts: Facts) -> bytes:
    pieces = [_THREE.pack(len(facts.marks), len(facts.leases), len(facts.settings))]
    pieces += (_FOUR.pack(*each) for each in (*facts.marks, *facts.leases))
    for index, revision, rows in facts.settings:
        pieces.append(_SETTINGS.pack(index, revision, len(rows)))
        for kind, name, body in rows:
            row = (kind.encode(), name.encode(errors="surrogatepass"), body)
            pieces += (_THREE.pack(*map(len, row)), *row)
    return b"".join(pieces)


def _unpacked(data: bytes) -> Facts:
    """Return the facts that `_packed` was given. Raises struct.error and ValueError."""
    at = 0

    def take(size: int) -> bytes:
        nonlocal at
        at += size
        if at > len(data):
            raise ValueError("the facts end early")
        return data[at - size : at]

    mark_count, lease_count, settings_count = _THREE.unpack(take(_THREE.size))
    marks = list(map(Mark._make, _FOUR.iter_unpack(take(mark_count * _FOUR.size))))
    leases = list(map(LeaseEvent._make, _FOUR.iter_unpack(take(lease_count * _FOUR.size))))
    settings: list[Settings] = []
    for _ in range(settings_count):
        index, revision, row_count = _SETTINGS.unpack(take(_SETTINGS.size))
        rows: list[Row] = []
        for _ in range(row_count):
            kind, name, body = map(take, _THREE.unpack(take(_THREE.size)))
            rows.append((kind.decode(), name.decode(errors="surrogatepass"), body))
        settings.append(Settings(index, revision, rows))
    return Facts(marks, leases, settings)
