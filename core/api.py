"""The declared interface to the core: etcd's keys, history and leases, with no I/O and no clock.

`Core` stands in for a member's shell: it checks an operation, commits it at once, and hands out the
entries of the log. docs/API.md has an example.
"""

import struct
from collections import deque
from collections.abc import Sequence
from typing import Final, overload

from core.events.effects import Propose, Reply
from core.events.inputs import CommandReceived, Committed, Elected, Input, Ticked
from core.model import errors
from core.model.answers import (
    Answer,
    CompactAnswer,
    DeleteAnswer,
    LeaseGrantAnswer,
    LeaseRevokeAnswer,
    PutAnswer,
    RangeAnswer,
    TxnAnswer,
)
from core.model.checks import check_delete, check_put, check_range, check_txn
from core.model.codec import CodecError, Proposed, decode, decode_pack, encode, encode_pack
from core.model.errors import Failure
from core.model.limits import (
    LEASE_CLOCK_STEP_MS_MAX,
    LEASE_TTL_S_MIN,
    REQUEST_BYTES_MAX,
    TXN_OPS_MAX,
)
from core.model.operations import (
    COMPARE_UNKNOWN,
    Compact,
    Compare,
    CompareResult,
    CompareTarget,
    DeleteRange,
    LeaseGrant,
    LeaseRevoke,
    Put,
    Range,
    Txn,
)
from core.model.records import Version
from core.model.settings import NodeConfig
from core.mvcc.ranges import read
from core.mvcc.state import State
from core.node import Node

__all__ = [
    "Compact",
    "Compare",
    "CompareResult",
    "CompareTarget",
    "Core",
    "DeleteRange",
    "LeaseGrant",
    "LeaseRevoke",
    "Put",
    "Range",
    "RequestError",
    "Txn",
]

_Write = Put | DeleteRange | Txn | Compact | LeaseGrant | LeaseRevoke
_TERM: Final = 1
_CONFIG: Final = NodeConfig(
    member_id=1,
    origin=1,
    quota_bytes=1 << 62,
    request_bytes_max=REQUEST_BYTES_MAX,
    fragment_bytes=REQUEST_BYTES_MAX,
    progress_interval_ms=600_000,
)


class RequestError(Exception):
    """An operation failed and changed nothing. The text is etcd's, and `code` is gRPC's."""

    def __init__(self, code: int, text: str) -> None:
        super().__init__(code, text)
        self.code = code
        self.text = text

    def __str__(self) -> str:
        return self.text


class Core:
    """The data of one member, empty at first. Equal calls give equal results. Not thread-safe."""

    def __init__(self) -> None:
        self._node = Node(State(), _CONFIG)
        self._entries: list[bytes] = []
        self._run(Elected(_TERM))
        self._run(Ticked(0))

    @property
    def revision(self) -> int:
        """The revision of the newest change; 1 before the first."""
        return self._node.state.revision

    @overload
    def execute(self, operation: Range) -> RangeAnswer: ...
    @overload
    def execute(self, operation: Put) -> PutAnswer: ...
    @overload
    def execute(self, operation: DeleteRange) -> DeleteAnswer: ...
    @overload
    def execute(self, operation: Txn) -> TxnAnswer: ...
    @overload
    def execute(self, operation: Compact) -> CompactAnswer: ...
    @overload
    def execute(self, operation: LeaseGrant) -> LeaseGrantAnswer: ...
    @overload
    def execute(self, operation: LeaseRevoke) -> LeaseRevokeAnswer: ...

    def execute(self, operation: Range | _Write) -> Answer:
        """Answer an operation as etcd does. Raises RequestError, and TypeError for text."""
        node = self._node
        _require_bytes(operation)
        answer: Answer
        if isinstance(operation, Range):
            answer = check_range(operation) or read(node.state, operation, node.counts)
        else:
            answer = _refusal(operation) or self._write(operation)
        if isinstance(answer, Failure):
            raise RequestError(*answer)
        return answer

    def changes(self, after: int) -> Sequence[Version]:
        """Return the changes after a revision in order, as a watch sees them.

        Raises RequestError if some are compacted.
        """
        state = self._node.state
        if max(after, 0) + 1 < state.compact_revision:
            raise RequestError(*errors.COMPACTED)
        revisions = range(max(after, 0) + 1, state.revision + 1)
        return [change for revision in revisions for change in state.changes.at(revision)]

    def advance(self, elapsed_ms: int) -> None:
        """Let time pass: leases expire, and their keys go. With leases each second costs a step."""
        if elapsed_ms < 0:
            raise ValueError(f"time does not go back: elapsed_ms is {elapsed_ms}")
        node = self._node
        end_ms = node.now_ms + elapsed_ms
        # The core takes a longer step for a paused machine, and ends few leases in each.
        while node.state.leases and (node.now_ms < end_ms or node.lessor.next_due_ms() == 0):
            self._run(Ticked(min(node.now_ms + LEASE_CLOCK_STEP_MS_MAX, end_ms)))
        self._run(Ticked(end_ms))

    def take_entries(self) -> Sequence[bytes]:
        """Return and forget the log entries that `execute` and `advance` have made."""
        entries, self._entries = self._entries, []
        return entries

    def apply(self, entry: bytes) -> None:
        """Apply an entry of another `Core`. Given all of them in order, this one has the same data.

        Raises ValueError for bytes that are no entry; then nothing has changed.
        """
        try:
            commands = decode_pack(entry)
        except CodecError as error:
            raise ValueError(f"not an entry of the log: {error}") from error
        self._run(self._next(commands))

    def _write(self, command: _Write) -> Answer:
        if isinstance(command, LeaseGrant):
            command = command._replace(ttl_s=max(command.ttl_s, LEASE_TTL_S_MIN))
        try:
            payload = encode((0, 0), command)
            decode(payload)
        except (struct.error, CodecError) as error:
            return Failure(errors.INVALID_ARGUMENT, f"trine: invalid operation: {error}")
        (answer,) = self._run(CommandReceived(self, command, len(payload)))
        return answer

    def _next(self, commands: Sequence[Proposed]) -> Committed:
        return Committed(self._node.state.applied_index + 1, _TERM, commands)

    def _run(self, given: Input) -> list[Answer]:
        """Give the node an input, commit what it proposes, finish its work; return its answers."""
        node, answers = self._node, list[Answer]()
        effects = deque(node.step(given))
        while effects or node.has_work():
            if not effects:
                effects += node.work()
            elif isinstance(effect := effects.popleft(), Reply):
                answers.append(effect.answer)
            elif isinstance(effect, Propose):
                entry = encode_pack([effect.payload])
                self._entries.append(entry)
                effects += node.step(self._next(decode_pack(entry)))
        return answers


def _refusal(command: _Write) -> Failure | None:
    """Return why a member would not propose a command."""
    match command:
        case Put():
            return check_put(command)
        case DeleteRange():
            return check_delete(command)
        case Txn():
            _require_types(command)
            return check_txn(command, TXN_OPS_MAX)
        case LeaseGrant(id=0):
            return Failure(errors.INVALID_ARGUMENT, "trine: the core draws no lease id: give one")
        case Compact() | LeaseGrant() | LeaseRevoke():
            return None
    raise TypeError(f"{command!r} is not an operation of core.api")


def _require_bytes(part: object) -> None:
    """Raise TypeError for a key or value that is not bytes: a read of text would find nothing."""
    for name in ("key", "range_end", "value"):
        if not isinstance(given := getattr(part, name, b""), bytes):
            raise TypeError(f"{type(part).__name__}.{name} takes bytes, not {type(given).__name__}")


def _require_types(txn: Txn) -> None:
    """Raise TypeError for a field of a type that no request on the wire can have."""
    waiting: list[object] = [txn]
    while waiting:
        match waiting.pop():
            case Txn(compares, success, failure):
                for each in compares:
                    _require_bytes(each)
                    if isinstance(each.operand, bytes) != (each.target == CompareTarget.VALUE):
                        raise TypeError(f"{each!r}: VALUE takes bytes, other targets a number")
                    if not {each.result, each.target}.issubset(range(COMPARE_UNKNOWN + 1)):
                        raise TypeError(f"{each!r} takes a CompareResult and a CompareTarget")
                waiting += (*success, *failure)
            case Range() | Put() | DeleteRange() as operation:
                _require_bytes(operation)
            case other:
                raise TypeError(f"{other!r} cannot be part of a Txn")
