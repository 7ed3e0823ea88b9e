"""Forms: records equal protobuf's at every length; only valid transactions and messages pass."""

from collections.abc import Iterator, Sequence
from itertools import combinations, pairwise
from typing import Final, NamedTuple

from core.model import checks, records
from core.model.errors import DUPLICATE_KEY, TOO_MANY_OPS
from core.model.operations import Compare, DeleteRange, Operation, Put, Range, Txn
from net.pb import kv_pb2, rpc_pb2 as pb
from net.raft import messages
from net.raft.changes import MARK
from net.raft.messages import NUMBER_MAX, AppendEntries, ForwardedProposal, Message, WireError
from net.raft.replicator import Entry
from sim.fuzzers.fuzzer import Actions, Setting, same
from sim.fuzzers.state_fuzzer import StateFuzzer

_KEYS: Final = (b"a", b"b", b"c", b"d", b"e", b"f")


class _Write(NamedTuple):
    op: Put | DeleteRange
    branches: dict[int, int]
    """The branch that leads to it, of each transaction above it."""


class FormsFuzzer(StateFuzzer):
    """Values at the edges of each encoding and limit."""

    def __init__(self, setting: Setting) -> None:
        super().__init__(setting)
        self._entries_max = self.limit(messages, "ENTRIES_MAX", 2, 3)
        self._payload_max = self.limit(messages, "ENTRY_BYTES_MAX", 20, 30)

    def actions(self) -> Actions:
        return {self._record: 4, self._columns: 1, self._check: 5, self._send: 5}

    def finish(self) -> None:
        self._record()

    def _number(self, least: int = 1) -> int:
        """Return a number at which a varint gets longer."""
        return (1 << 7 * self.chance.randint(least, 5)) + self.pick(-1, 0, 0, 77)

    def _record(self) -> None:
        key, mod = b"k" * self.pick(1, 1, 127, 128), self._number()
        record = kv_pb2.KeyValue(
            key=key, mod_revision=mod, create_revision=self.pick(mod, self._number()),
            version=self.pick(1, self._number()), lease=self.pick(0, 0, -1, self._number()),
        )  # fmt: skip
        edge = self.pick(0, 128, 16_384, 128 - record.ByteSize() - 2, 16_381 - record.ByteSize())
        record.value = b"v" * max(0, edge + self.pick(-1, 0, 1))
        fields = mod, record.create_revision, record.version, record.lease
        self.note(len(key), len(record.value), *fields)
        version = records.put_version(key, record.value, *fields, 9)
        _require_framed("wire form", version.framed, record)
        same("value", version.value, record.value)
        same("record in etcd", records.record_in_etcd(version), record.SerializeToString())
        same("record", kv_pb2.KeyValue.FromString(records.record_of(version.framed)), record)
        record.value = b""
        _require_framed("without its value", records.framed_without_value(version), record)
        gone = records.tombstone(key, mod=mod, number=9)
        _require_framed("tombstone", gone.framed, kv_pb2.KeyValue(key=key, mod_revision=mod))

    def _columns(self) -> None:
        least, numbers = self.pick(1, 2, 3), range(1, 4)
        keys, values = [b"k" * each for each in numbers], [b"v" * 60 * each for each in numbers]
        mods = [self._number(least) for _ in numbers]
        creates = self.pick(mods, [self._number(least) for _ in numbers])
        self.note(mods, creates)
        rows = zip(keys, values, mods, creates, numbers, strict=True)
        due = [records.put_version(*row, 0, 10 + row[-1]) for row in rows]
        found = records.put_versions(keys, values, mods, creates, numbers, range(11, 14))
        same("versions", found, due)

    def _txn(self, depth: int) -> Txn:
        most = self.pick(1, 2, 3)
        ends = self.chance.choices((b"", b"z", b"z"), k=self.chance.randint(0, most))
        success, failure = (
            tuple(self._operation(depth) for _ in range(self.chance.randint(0, most)))
            for _ in range(2)
        )
        return Txn(tuple(Compare(0, 0, b"a", end, 0) for end in ends), success, failure)

    def _operation(self, depth: int) -> Operation:
        key = self.pick(*_KEYS)
        if depth < 3 and self.odds(0.45):
            return self._txn(depth + 1)
        if self.odds(0.3):
            return DeleteRange(key, self.pick(b"", b"", b"\0", self.pick(*_KEYS)))
        return Put(key) if self.odds(0.8) else Range(key)

    def _check(self) -> None:
        txn = self._txn(self.pick(0, 1, 2))
        compares = sum(bool(each.range_end) for each in _compares(txn))
        ops_max = self.pick(_length(txn), (compares + 1) // 2, 99) - self.odds(0.3)
        self.note(txn, "with at most", ops_max)
        is_duplicate = any(
            _collide(*pair) for ops in txn[1:] for pair in combinations(_writes(ops, {}), 2)
        )
        due = TOO_MANY_OPS if compares > 2 * ops_max else None
        due = TOO_MANY_OPS if _length(txn) > ops_max else DUPLICATE_KEY if is_duplicate else due
        same("refusal", checks.check_txn(txn, ops_max), due)

    def _field(self) -> int:
        return self.pick(0, NUMBER_MAX - 1, NUMBER_MAX) if self.odds(0.12) else self.pick(1, 2, 3)

    def _payload(self) -> bytes:
        if self.odds(0.05):
            return MARK
        return b"p" * (self._payload_max + 1 if self.odds(0.1) else self.pick(0, self._payload_max))

    def _send(self) -> None:
        """A message of Raft is read as it was sent if it is valid, and else refused."""
        term, one, other = self._field(), self._field(), self._field()
        message: Message = messages.ReadIndexResponse(term, one, other)
        numbers, payloads, is_valid = [term, one, other], list[bytes](), term > 0
        if self.odds(0.2):
            message = ForwardedProposal(term, one, self._payload())
            numbers, payloads = [term, one], [message.payload]
        elif self.odds(0.7):
            count = self.pick(0, 1, 1, self._entries_max, self._entries_max + 1)
            terms = [self.pick(term, term, term, self._field()) for _ in range(count)]
            payloads, before = [self._payload() for _ in terms], self.pick(0, term, self._field())
            entries = [Entry(one + 1 + at, terms[at], payloads[at]) for at in range(count)]
            message = AppendEntries(term, one, before, other, self._field(), entries)
            numbers = [*message[:5], one + count]
            is_valid &= count <= self._entries_max and all(terms)
            is_valid &= all(low <= high for low, high in pairwise([before, *terms, term]))
        is_valid &= max(numbers) < NUMBER_MAX
        is_valid &= all(len(each) <= self._payload_max and each != MARK for each in payloads)
        self.note(message)
        data = messages.encode(message)
        same("its kind", messages.kind_of(data), type(message).__name__)
        same("decoded", _decoded(data), message if is_valid else None)
        if not isinstance(message, ForwardedProposal):
            wrong = b"", b"\xff" + data[1:], data[:-1], data + b"\0"
            same("decoded with a wrong kind or length", [*map(_decoded, wrong)], [None] * 4)


def _require_framed(what: str, framed: bytes, record: kv_pb2.KeyValue) -> None:
    due = pb.RangeResponse(kvs=[record])
    same(what, (pb.RangeResponse.FromString(framed), len(framed)), (due, due.ByteSize()))


def _decoded(data: bytes) -> Message | None:
    try:
        return messages.decode(data)
    except WireError:
        return None


def _nested(txn: Txn) -> list[Txn]:
    return [each for each in txn.success + txn.failure if isinstance(each, Txn)]


def _compares(txn: Txn) -> list[Compare]:
    return [*txn.compares, *(each for inner in _nested(txn) for each in _compares(inner))]


def _length(txn: Txn) -> int:
    """Return the least limit of operations that etcd needs for a transaction."""
    return max(map(len, txn)) + max(map(_length, _nested(txn)), default=0)


def _writes(ops: Sequence[Operation], branches: dict[int, int]) -> Iterator[_Write]:
    """Yield the writes in etcd's order: deletions, nested transactions, puts."""
    yield from (_Write(each, branches) for each in ops if isinstance(each, DeleteRange))
    for txn in (each for each in ops if isinstance(each, Txn)):
        yield from _writes(txn.success, branches | {id(txn): 0})
        yield from _writes(txn.failure, branches | {id(txn): 1})
    yield from (_Write(each, branches) for each in ops if isinstance(each, Put))


def _collide(earlier: _Write, later: _Write) -> bool:
    if any(later.branches.get(txn, branch) != branch for txn, branch in earlier.branches.items()):
        return False
    end = earlier.op.range_end if isinstance(earlier.op, DeleteRange) else b""
    is_covered = earlier.op.key <= later.op.key < (end or earlier.op.key + b"\0")
    return isinstance(later.op, Put) and is_covered
