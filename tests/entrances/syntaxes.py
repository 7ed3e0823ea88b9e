"""Writes requests as protobuf and as JSON, by hand: libraries refuse to write the hostile ones.

Both syntaxes have the same methods. A value is the bytes of one element, a member those of a field
with its name or tag, and a message is made of members.
"""

import json
from base64 import b64encode
from collections.abc import Sequence
from random import Random

from tests.entrances.extremes import DIGITS
from tests.entrances.shapes import Field, Path, Type

SERIAL = b"######"
"""Stands for a number that differs in each place, at an offset in a value that 3 divides."""
UNKNOWN = Field("unknown", Type.BYTES, 1_000)

_VARINT, _FIXED_64, _SIZED, _GROUP, _GROUP_END, _FIXED_32 = range(6)


class Protobuf:
    """The wire format."""

    def number(self, value: int) -> bytes:
        return _varint(value)

    def truth(self, value: bool) -> bytes:
        return _varint(value)

    def string(self, field: Field, value: bytes) -> bytes:
        return value

    def member(self, field: Field, values: Sequence[bytes], times: int = 1) -> bytes:
        """Return the values of a field, all of them `times` over."""
        if field.type in (Type.NUMBER, Type.ENUM, Type.BOOL):
            return b"".join(_tag(field, _VARINT) + value for value in values) * times
        return b"".join(_head(field, len(value)) + value for value in values) * times

    def message(self, members: Sequence[bytes]) -> bytes:
        return b"".join(members)

    def mistyped(self, chance: Random, field: Field) -> bytes:
        """Return a member of another type than its field's, or with an impossible length."""
        return chance.choice(
            (
                _tag(field, _VARINT) + b"\xff" * 9 + b"\x7f",
                _tag(field, _VARINT) + b"\x81" + b"\x80" * 8 + b"\0",
                _tag(field, _FIXED_64) + b"\xff" * 8,
                _tag(field, _FIXED_32) + b"\xff" * 4,
                _head(field, 3) + b"\x01\x63\x7f",
                _head(field, 0),
                _head(field, (1 << 63) + 1),
                _tag(field, _GROUP) + _tag(field, _GROUP_END),
                _tag(field, _GROUP_END),
                _tag(field, 7),
            )
        )

    def nothing_nested(self, chance: Random, field: Field, depth: int) -> bytes:
        """Return a member that consists of nesting alone."""
        return _tag(field, _GROUP) * depth + _tag(field, _GROUP_END) * depth

    def nested(self, cycle: Path, inner: bytes, depth: int, beside: Sequence[bytes]) -> bytes:
        """Return a message inside `depth` of its own kind, each with the elements `beside`."""
        siblings = self.member(cycle[0], beside)
        heads, size = [], len(inner)
        for _ in range(depth):
            for field in reversed(cycle):
                heads.append(_head(field, size))
                size += len(heads[-1])
            heads.append(siblings)
            size += len(siblings)
        return b"".join(reversed(heads)) + inner

    def numbered(self, data: bytes) -> bytes:
        """Replace each SERIAL."""
        return _numbered(data, SERIAL, b"%06x")


class Json:
    """Protobuf's JSON, which also serves for the documents of /control."""

    def number(self, value: int) -> bytes:
        """Return a number; some of those that JavaScript would round are quoted."""
        return b'"%d"' % value if value > 1 << 53 and value % 2 else b"%d" % value

    def truth(self, value: bool) -> bytes:
        return b"true" if value else b"false"

    def string(self, field: Field, value: bytes) -> bytes:
        if field.type is Type.BYTES:
            return b'"' + b64encode(value) + b'"'
        try:
            return json.dumps(value.decode(errors="surrogatepass")).encode()
        except UnicodeDecodeError:
            return b'"' + value + b'"'

    def member(self, field: Field, values: Sequence[bytes], times: int = 1) -> bytes:
        name = b'"%s":' % field.name.encode()
        if field.is_repeated:
            return name + b"[" + b",".join(list(values) * times) + b"]"
        return b",".join([name + value for value in values] * times)

    def message(self, members: Sequence[bytes]) -> bytes:
        return b"{" + b",".join(filter(None, members)) + b"}"

    def mistyped(self, chance: Random, field: Field) -> bytes:
        others = (
            b"null", b"true", b"[]", b"{}", b"[null]", b"[[]]", b"[{}]", b"[1]", b'""', b'"="',
            b'"\\ud800"', b'"\\u12"', b'"\xff"', b"1.5", b"NaN", b"-Infinity", b'{"\\udfff":1}',
        )  # fmt: skip
        value = chance.choice(others if chance.random() < 0.7 else DIGITS)
        return b'"%s":%s' % (field.name.encode(), value)

    def nothing_nested(self, chance: Random, field: Field, depth: int) -> bytes:
        opening, closing = chance.choice(((b"[", b"]"), (b'{"a":', b"}")))
        return b'"%s":' % field.name.encode() + opening * depth + b"1" + closing * depth

    def nested(self, cycle: Path, inner: bytes, depth: int, beside: Sequence[bytes]) -> bytes:
        hole = value = b"\0hole\0"
        for field in reversed(cycle):
            siblings = beside if field is cycle[0] else ()
            value = self.message([self.member(field, [*siblings, value])])
        opening, closing = value.split(hole)
        return opening * depth + inner + closing * depth

    def numbered(self, data: bytes) -> bytes:
        return _numbered(_numbered(data, b64encode(SERIAL), b"%08d"), SERIAL, b"%06x")


Syntax = Protobuf | Json


def _varint(value: int) -> bytes:
    value &= (1 << 64) - 1
    made = bytearray()
    while value > 0x7F:
        made.append(value & 0x7F | 0x80)
        value >>= 7
    return bytes((*made, value))


def _tag(field: Field, wire_type: int) -> bytes:
    return _varint(field.number << 3 | wire_type)


def _head(field: Field, size: int) -> bytes:
    return _tag(field, _SIZED) + _varint(size)


def _numbered(data: bytes, mark: bytes, form: bytes) -> bytes:
    first, *rest = data.split(mark)
    return first + b"".join(form % number + part for number, part in enumerate(rest))
