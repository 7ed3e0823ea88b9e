"""Transactions: evaluate all compares, check the taken branch, then execute it.

All compares, nested ones included, are evaluated before anything is written. Then the whole taken
path is checked, so that an error applies nothing; after that execution cannot fail. Source: etcd
server/etcdserver/txn/txn.go (behaviour, not code).
"""

from collections.abc import Callable, Mapping
from itertools import repeat
from operator import attrgetter, eq, gt, lt, ne
from typing import Any

from core.model.answers import DeleteAnswer, OperationAnswer, PutAnswer, RangeAnswer, TxnAnswer
from core.model.errors import COMPACTED, FUTURE_REVISION, KEY_NOT_FOUND, LEASE_NOT_FOUND, Failure
from core.model.keys import span_end
from core.model.operations import (
    Compare,
    CompareResult,
    CompareTarget,
    DeleteRange,
    Put,
    Range,
    Txn,
)
from core.model.records import Version
from core.mvcc.ranges import PageCounts, read
from core.mvcc.state import State
from core.mvcc.writes import Writer

_MOD = int(CompareTarget.MOD)
_EQUAL = int(CompareResult.EQUAL)
_FIELDS: Mapping[int, Callable[[Version], int | bytes]] = {
    CompareTarget.VERSION: attrgetter("version"),
    CompareTarget.CREATE: attrgetter("create"),
    CompareTarget.MOD: attrgetter("mod"),
    CompareTarget.LEASE: attrgetter("lease"),
}
_RELATIONS: Mapping[int, Callable[[Any, Any], bool]] = {
    CompareResult.EQUAL: eq,
    CompareResult.NOT_EQUAL: ne,
    CompareResult.LESS: lt,
    CompareResult.GREATER: gt,
}
_NOT_READ = RangeAnswer(0, (), 0, False, False)

Path = tuple[bool, tuple["Path", ...]]
"""Whether the compares succeeded, and the paths of the nested transactions of the taken branch."""


def run(
    state: State, txn: Txn, writer: Writer, counts: PageCounts, reads: bool = True
) -> TxnAnswer | Failure:
    """Execute a transaction through `writer`; the caller commits the writer.

    Without `reads` its ranges are checked, so that it has the same effect, but return nothing.
    """
    path = _decide(state, txn)
    if failure := _check(state, txn, path):
        return failure
    answers = _execute(state, txn, path, writer, counts, reads)
    return TxnAnswer(writer.revision, path[0], answers)


def check_put_against(state: State, command: Put) -> Failure | None:
    """Refuse a put with an unknown lease, or with an ignored field if the key does not exist."""
    if command.lease and command.lease not in state.leases:
        return LEASE_NOT_FOUND
    if (command.ignore_value or command.ignore_lease) and command.key not in state.index.live:
        return KEY_NOT_FOUND
    return None


def put(command: Put, writer: Writer) -> Version | None:
    """Execute a checked put; return the version that it replaced, if `prev_kv` is set.

    The key may have been deleted since the check: a delete with range_end 0x00 earlier in the
    transaction does not count as a write of the key (etcd panics here). Then there is no value or
    lease to keep.
    """
    value, lease = command.value, command.lease
    if command.ignore_value or command.ignore_lease:
        current = writer.state.index.live.get(command.key)
        if command.ignore_value:
            value = b"" if current is None else current.value
        if command.ignore_lease:
            lease = 0 if current is None else current.lease
    previous = writer.put(command.key, value, lease)
    return previous if command.prev_kv else None


def delete_range(command: DeleteRange, writer: Writer) -> tuple[int, list[Version]]:
    """Delete a range's keys in order; return their number, and their versions with `prev_kv`."""
    index = writer.state.index
    if not command.range_end:
        if command.key not in index.live:
            return 0, []
        previous = writer.delete(command.key)
        return 1, [previous] if command.prev_kv else []
    low, high = index.positions(command.key, span_end(command.key, command.range_end))
    gone = writer.delete_all(list(index.keys_between(low, high)))
    return len(gone), gone if command.prev_kv else []


def _decide(state: State, txn: Txn) -> Path:
    held = True
    for compare in txn.compares:
        if not holds(state, compare):
            held = False
            break
    nested: list[Path] = []
    for op in txn.success if held else txn.failure:
        if type(op) is Txn:
            nested.append(_decide(state, op))
    return held, tuple(nested)


def holds(state: State, compare: Compare) -> bool:
    """Whether a compare succeeds for a key, or for every key of a range."""
    index = state.index
    result, target, key, range_end, operand = compare
    if not range_end:
        version = index.live.get(key)
        if target == _MOD and result == _EQUAL:
            # The compare of Kubernetes clients.
            return (version.mod if version is not None else 0) == operand
        if version is None:
            return target != CompareTarget.VALUE and _relates(compare, 0)
        return _relates(compare, _field(compare)(version))
    low, high = index.positions(key, span_end(key, range_end))
    if low == high:
        return target != CompareTarget.VALUE and _relates(compare, 0)
    versions = map(index.live.__getitem__, index.keys_between(low, high))
    fields = map(_field(compare), versions)
    first = next(fields)
    if not _relates(compare, first):
        return False
    if result not in _RELATIONS or not _is_alike(first, operand):
        return True  # The outcome does not depend on the key.
    return all(map(_RELATIONS[result], fields, repeat(operand)))


def _field(compare: Compare) -> Callable[[Version], int | bytes]:
    """Return the function that takes from a version what a compare needs of it."""
    if compare.target != CompareTarget.VALUE:
        # An unknown target has no field: its compare is between 0 and 0.
        return _FIELDS.get(compare.target) or (lambda _: 0)
    # One byte beyond the operand decides; a copy of the whole value may cost far more.
    wanted = len(compare.operand) + 1 if isinstance(compare.operand, bytes) else 0

    def beginning(version: Version) -> bytes:
        begin = len(version.framed) - version.value_size
        return version.framed[begin : begin + wanted]

    return beginning


def _relates(compare: Compare, found: int | bytes) -> bool:
    relation = _RELATIONS.get(compare.result)
    if relation is None:
        return True
    if _is_alike(found, compare.operand):
        return relation(found, compare.operand)
    return relation is ne or relation is gt


def _is_alike(found: int | bytes, operand: int | bytes) -> bool:
    return isinstance(found, bytes) == isinstance(operand, bytes)


def _check(state: State, txn: Txn, path: Path) -> Failure | None:
    nested = iter(path[1])
    for op in txn.success if path[0] else txn.failure:
        failure: Failure | None = None
        if type(op) is Range:
            failure = _check_range(state, op)
        elif type(op) is Put:
            failure = check_put_against(state, op)
        elif type(op) is Txn:
            failure = _check(state, op, next(nested))
        if failure is not None:
            return failure
    return None


def _check_range(state: State, query: Range) -> Failure | None:
    """Refuse future and compacted revisions; a negative one does not mean the head here."""
    if query.revision == 0:
        return None
    if query.revision > state.revision:
        return FUTURE_REVISION
    return COMPACTED if query.revision < state.compact_revision else None


def _execute(
    state: State, txn: Txn, path: Path, writer: Writer, counts: PageCounts, reads: bool
) -> tuple[OperationAnswer, ...]:
    nested = iter(path[1])
    answers: list[OperationAnswer] = []
    for op in txn.success if path[0] else txn.failure:
        if isinstance(op, Put):
            previous = put(op, writer)
            answers.append(PutAnswer(writer.main, previous))
        elif isinstance(op, Range):
            answer = read(state, op, counts, writer.revision) if reads else _NOT_READ
            assert isinstance(answer, RangeAnswer), "INV-TXN-ATOMIC"
            answers.append(answer)
        elif isinstance(op, DeleteRange):
            deleted, gone = delete_range(op, writer)
            answers.append(DeleteAnswer(writer.revision, deleted, gone))
        else:
            inner = next(nested)
            done = _execute(state, op, inner, writer, counts, reads)
            answers.append(TxnAnswer(0, inner[0], done))
    return tuple(answers)
