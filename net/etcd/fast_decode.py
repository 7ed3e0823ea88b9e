"""A fast decoder for the most common writes; protobuf decodes all others.

A message is decoded here only if it has exactly one of the forms below: one sequence of fields,
each once and in order, numbers in their shortest encoding, keys not empty. Everything else returns
None. So a message that is accepted here means the same to any protobuf parser. It would also pass
`core.model.checks`, because a branch has at most one operation.

    put    key value? lease?
    txn    if MOD of key = revision, then any put or a delete of key, else nothing or range of key

It only parses: it returns the commands that protobuf would, and `core.apply.usual_puts` alone
decides how they are applied.

Decoding an update takes 2.3 us here and 8.4 us through protobuf, mostly for attribute access.
"""

from typing import Final

from core.model.operations import (
    Compare,
    CompareResult,
    CompareTarget,
    DeleteRange,
    Put,
    Range,
    Txn,
)
from core.model.tuples import new

_KEY_BYTES_MAX: Final = 117
"""For longer keys the size of the Compare message takes two bytes."""
_SHIFT_MAX: Final = 56
"""Nine bytes encode any number that is not negative."""

_COMPARE: Final = 0x0A
_SUCCESS: Final = 0x12
_PUT: Final = 0x12
_KEY: Final = 0x0A
_VALUE: Final = 0x12
_LEASE: Final = 0x18
_MOD_REVISION: Final = 0x30
_TARGET_MOD_THEN_KEY: Final = b"\x10\x02\x1a"


def _beginnings(branch: int, operation: int) -> tuple[bytes, ...]:
    """Return, by the key's size, the bytes before the key of an operation without other fields."""
    sizes = range(_KEY_BYTES_MAX + 1)
    return tuple(bytes((branch, size + 4, operation, size + 2, _KEY)) for size in sizes)


_RANGES: Final = _beginnings(0x1A, 0x0A)
_DELETES: Final = _beginnings(_SUCCESS, 0x1A)
_EQUAL: Final = int(CompareResult.EQUAL)
_MOD: Final = int(CompareTarget.MOD)


def decode_put(message: bytes) -> Put | None:
    """Decode a put; None unless it has the common form."""
    try:
        return _put(message, 0, len(message))
    except IndexError:
        return None


def decode_txn(message: bytes) -> Txn | None:
    """Decode a transaction; None unless it has the common form."""
    try:
        return _txn(message)
    except IndexError:
        return None


def _txn(message: bytes) -> Txn | None:
    size = message[5]
    at = 6 + size
    if (
        message[2:5] != _TARGET_MOD_THEN_KEY
        or message[at] != _MOD_REVISION
        or message[0] != _COMPARE
        or not 0 < size <= _KEY_BYTES_MAX
    ):
        return None
    sized_key = message[5:at]
    key = sized_key[1:]
    revision, at = _number(message, at + 1)
    if message[1] != at - 2 or at > 129:
        return None
    operation: Put | DeleteRange | None
    length, after = _number(message, at + 1)
    end = after + length
    if message[after] == _PUT:
        if message[at] != _SUCCESS:
            return None
        length, after = _number(message, after + 1)
        if after + length != end:
            return None
        operation = _put(message, after, end)
        if operation is None:
            return None
    elif message[at:end] == _DELETES[size] + sized_key:
        operation = DeleteRange(key)
    else:
        return None
    failure: tuple[Range, ...] = ()
    if end != len(message):
        if message[end:] != _RANGES[size] + sized_key:
            return None
        failure = (new(Range, (key, b"", 0, 0, 0, 0, False, False, False, 0, 0, 0, 0)),)
    compare = new(Compare, (_EQUAL, _MOD, key, b"", revision))
    return new(Txn, ((compare,), (operation,), failure))


def _put(message: bytes, at: int, end: int) -> Put | None:
    """Decode the put in message[at:end]; None if it has another form."""
    size = message[at + 1]
    after = at + 2 + size
    if message[at] != _KEY or not 0 < size < 128:
        return None
    key = message[at + 2 : after]
    value = b""
    lease = 0
    if after < end and message[after] == _VALUE:
        length, at = _number(message, after + 1)
        after = at + length
        value = message[at:after]
    if after < end and message[after] == _LEASE:
        lease, after = _number(message, after + 1)
    if after != end:
        return None
    return new(Put, (key, value, lease, False, False, False))


def _number(message: bytes, at: int) -> tuple[int, int]:
    """Return the varint at `at` and its end. Raises IndexError if it is not in shortest form."""
    number = message[at]
    if number < 128:
        return number, at + 1
    byte = message[at + 1]
    if 0 < byte < 128:
        return number + (byte << 7) - 128, at + 2
    third = message[at + 2]
    if 0 < third < 128 <= byte:
        return number + (byte << 7) + (third << 14) - 16512, at + 3
    number &= 127
    shift = 7
    at += 1
    while byte > 127:
        number |= (byte & 127) << shift
        shift += 7
        at += 1
        byte = message[at]
    if not byte or shift > _SHIFT_MAX:
        raise IndexError("not the shortest form of a number that is not negative")
    return number | byte << shift, at + 1
