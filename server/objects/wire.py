"""Splits a protobuf message into its fields, without a schema.

Rule: pure, and linear in the input.
"""

from typing import Final, NamedTuple, TypeAlias

from server.objects.nodes import Budget, UnreadableError


class Fixed(NamedTuple):
    """A field of 4 or 8 bytes."""

    data: bytes


Raw: TypeAlias = int | bytes | Fixed
"""A varint as int64, the content of a field with a length, or a field of fixed size."""

_VARINT: Final = 0
_WITH_LENGTH: Final = 2
_FIXED_BYTES: Final = {1: 8, 5: 4}


def fields_of(data: bytes, budget: Budget) -> dict[int, list[Raw]] | None:
    """Return the values of each field by its number, or None if the data is no message.

    Raises UnreadableError if the budget is used up.
    """
    fields: dict[int, list[Raw]] = {}
    at = 0
    while at < len(data):
        budget.spend()
        tag, at = _varint(data, at)
        number, kind = tag >> 3, tag & 7
        raw: Raw
        if kind == _VARINT:
            raw, at = _varint(data, at)
        elif kind == _WITH_LENGTH:
            size, at = _varint(data, at)
            if size < 0:
                return None
            raw, at = data[at : at + size], at + size
        elif size := _FIXED_BYTES.get(kind, 0):
            raw, at = Fixed(data[at : at + size]), at + size
        else:
            return None
        if at > len(data) or not 0 < number < 1 << 29:
            return None
        fields.setdefault(number, []).append(raw)
    return fields


def message_of(data: bytes, budget: Budget) -> dict[int, list[Raw]]:
    """Return the fields of what has to be a message. Raises UnreadableError."""
    fields = fields_of(data, budget)
    if fields is None:
        raise UnreadableError
    return fields


def bytes_at(fields: dict[int, list[Raw]], number: int) -> bytes:
    """Return a field with a length, empty if it is absent. Raises UnreadableError."""
    raw = fields[number][-1] if number in fields else b""
    if not isinstance(raw, bytes):
        raise UnreadableError
    return raw


def number_at(fields: dict[int, list[Raw]], number: int) -> int:
    """Return a varint, 0 if it is absent. Raises UnreadableError."""
    raw = fields[number][-1] if number in fields else 0
    if not isinstance(raw, int):
        raise UnreadableError
    return raw


def varints_of(data: bytes, budget: Budget) -> list[Raw]:
    """Return the numbers of a packed field. Raises UnreadableError."""
    numbers: list[Raw] = []
    at = 0
    while at < len(data):
        budget.spend()
        number, at = _varint(data, at)
        numbers.append(number)
    if at > len(data):
        raise UnreadableError
    return numbers


def _varint(data: bytes, at: int) -> tuple[int, int]:
    """Return a number and its end, which is beyond the data if the number is cut or too long."""
    if at < len(data) and data[at] < 0x80:
        return data[at], at + 1
    number = 0
    for place, byte in enumerate(data[at : at + 10]):
        number |= (byte & 0x7F) << 7 * place
        if byte < 0x80:
            return (number + (1 << 63)) % (1 << 64) - (1 << 63), at + place + 1
    return 0, len(data) + 1
