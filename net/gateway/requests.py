"""JSON becomes a request message, by the rules and with the error texts of Go's protojson.

protobuf's own `json_format` accepts more than etcd does (numbers such as "+5", any characters in
base64, fields given twice), so a wrong request would be carried out instead of refused. Unknown
fields are ignored, as in etcd. Answers are in `net.gateway.answers`.
"""

from __future__ import annotations

import binascii
import json
import re
from collections.abc import Callable, Mapping
from functools import cache
from sys import maxsize
from typing import Any, Final, NoReturn

from google.protobuf.descriptor import Descriptor, FieldDescriptor
from google.protobuf.message import Message

from net.gateway.syntax import JsonSyntaxError, end_of

_SPACE: Final = re.compile(r"[ \t\r\n]*").match
_TOKEN: Final = re.compile(r'[ \t\r\n,:]*([{}\[\]"]|[-+.0-9eE]+|true|false|null)').match
"""The next token of valid JSON, behind separators; of a string only the first quote."""
_has_surrogate: Final = re.compile("[\ud800-\udfff]").search
_NUMBER: Final = re.compile(r"(-?)(0|[1-9][0-9]*)(?:\.([0-9]+))?(?:[eE]([-+]?[0-9]+))?").fullmatch
_DIGITS_MAX: Final = 20
"""A number with more digits is out of range."""
_BASE64_URL: Final = str.maketrans("-_", "+/")
DEPTH_MAX: Final = 100
"""How deeply messages may be nested, as in protobuf's binary form."""


class WrongJsonError(Exception):
    """A request's JSON is malformed, or does not fit the message; the text is etcd's."""


class MalformedJsonError(WrongJsonError):
    """The JSON is malformed, or not complete."""


def next_message(
    text: str, at: int, kind: type[Message], values_max: int = maxsize
) -> tuple[Message, int] | None:
    """Return the message whose JSON begins at `at` or after white space, and where it ends.

    None if only white space is left. Raises WrongJsonError, also if the value is not complete, and
    TooManyValuesError.
    """
    found = _SPACE(text, at)
    begin = at if found is None else found.end()
    if begin == len(text):
        return None
    try:
        end = end_of(text, begin, values_max)
    except JsonSyntaxError as error:
        raise MalformedJsonError(str(error)) from None
    message = kind()
    _Reader(text[begin:end]).message(message, DEPTH_MAX)
    return message, end


@cache
def _fields(kind: Descriptor) -> Mapping[str, FieldDescriptor]:
    """Return the fields of a message by their JSON names, and by their names in the .proto file."""
    by_name = {field.name: field for field in kind.fields}
    return by_name | {field.json_name: field for field in kind.fields}


class _Reader:
    """Reads one JSON value, whose syntax is known to be valid."""

    def __init__(self, text: str) -> None:
        self._text = text
        self._at = 0
        self._from = 0
        """Where the last token begins."""

    def message(self, message: Message, depth: int) -> None:
        """Read an object into a message."""
        if self._next() != "{":
            self._refuse_token()
        if not depth:
            raise WrongJsonError("proto: exceeded max recursion depth")
        fields = _fields(message.DESCRIPTOR)
        seen: set[object] = set()
        while (token := self._next()) != "}":
            begin = self._from
            field = fields.get(self._string(token))
            if field is None:
                self._skip()
                continue
            if field.number in seen:
                self._refuse(begin, f"duplicate field {token}")
            seen.add(field.number)
            if self._peek() == "null":
                self._next()
            elif field.is_repeated:
                self._list(message, field, depth)
            else:
                choice = field.containing_oneof
                if choice is not None:
                    if choice.full_name in seen:
                        text = f"error parsing {token}, oneof {choice.full_name} is already set"
                        self._refuse(begin, text)
                    seen.add(choice.full_name)
                self._single(message, field, depth)

    def _single(self, message: Message, field: FieldDescriptor, depth: int) -> None:
        if field.type == FieldDescriptor.TYPE_MESSAGE:
            inner = getattr(message, field.name)
            inner.SetInParent()
            self.message(inner, depth - 1)
        elif (value := self._scalar(field)) is not None:
            setattr(message, field.name, value)

    def _list(self, message: Message, field: FieldDescriptor, depth: int) -> None:
        if self._next() != "[":
            self._refuse_token()
        values = getattr(message, field.name)
        while self._peek() != "]":
            if field.type == FieldDescriptor.TYPE_MESSAGE:
                self.message(values.add(), depth - 1)
            elif (value := self._scalar(field)) is not None:
                values.append(value)
        self._next()

    def _scalar(self, field: FieldDescriptor) -> Any:
        """Return the next value; None for an unknown name of an enum, which is ignored."""
        token = self._next()
        begin = self._from
        try:
            return _SCALARS[field.type](self, token, field)
        except (ValueError, KeyError) as error:
            kind = _KINDS[field.type]
            text = f"(line {self._position(begin)}): invalid value for {kind} field "
            raise WrongJsonError(f"proto: {text}{field.json_name}: {token}") from error

    # Scalars. Each raises ValueError or KeyError for a token of another kind.

    def integer(self, token: str, field: FieldDescriptor) -> int:
        """Return a number, which may be in quotes."""
        low, high = _BOUNDS[field.type]
        number = _whole(self._string(token) if token[0] == '"' else token)
        if not low <= number <= high:
            raise ValueError(token)
        return number

    def truth(self, token: str, _: FieldDescriptor) -> bool:
        """Return a bool."""
        return {"true": True, "false": False}[token]

    def text(self, token: str, _: FieldDescriptor) -> str:
        """Return a string."""
        if token[0] != '"':
            raise ValueError(token)
        return self._string(token)

    def base64(self, token: str, field: FieldDescriptor) -> bytes:
        """Return bytes, from either alphabet of base64, with or without padding."""
        text = self.text(token, field)
        is_padded = len(text) % 4 == 0
        if "\n" in text or "\r" in text:  # Go's decoder skips line ends.
            text = text.replace("\n", "").replace("\r", "")
        if "-" in text or "_" in text:
            if "+" in text or "/" in text:
                raise ValueError(token)
            text = text.translate(_BASE64_URL)
        if not is_padded:
            if "=" in text:
                raise ValueError(token)
            text += "=" * (-len(text) % 4)
        return binascii.a2b_base64(text, strict_mode=True)

    def enum(self, token: str, field: FieldDescriptor) -> int | None:
        """Return an enum's number, given by number or name; None for an unknown name."""
        if token[0] != '"':
            return self.integer(token, field)
        kind = field.enum_type
        assert kind is not None
        value = kind.values_by_name.get(self._string(token))
        return None if value is None else value.number

    # Tokens.

    def _next(self) -> str:
        found = _TOKEN(self._text, self._at)
        assert found is not None, "the syntax is valid"
        self._from, self._at = found.span(1)
        if found[1] == '"':
            self._at = end_of(self._text, self._from)
        return self._text[self._from : self._at]

    def _peek(self) -> str:
        found = _TOKEN(self._text, self._at)
        assert found is not None, "the syntax is valid"
        return found[1]

    def _skip(self) -> None:
        """Skip the next value, whatever it holds."""
        self._at = end_of(self._text, self._text.index(":", self._at) + 1)

    def _string(self, token: str) -> str:
        if "\\" not in token:
            return token[1:-1]
        text: str = json.loads(token)
        if _has_surrogate(text):
            raise WrongJsonError(
                f"proto: syntax error (line {self._position(self._from)}): invalid escape code in "
                "string"
            )
        return text

    def _position(self, at: int) -> str:
        line = self._text.count("\n", 0, at) + 1
        return f"{line}:{at - self._text.rfind(chr(10), 0, at)}"

    def _refuse(self, at: int, text: str) -> NoReturn:
        raise WrongJsonError(f"proto: (line {self._position(at)}): {text}")

    def _refuse_token(self) -> NoReturn:
        where, token = self._position(self._from), self._text[self._from : self._at]
        raise WrongJsonError(f"proto: syntax error (line {where}): unexpected token {token}")


def _whole(text: str) -> int:
    """Return a whole number, which may be written with a fraction or an exponent.

    Raises ValueError for any other.
    """
    parts = _NUMBER(text)
    if parts is None:
        raise ValueError(text)
    sign, digits, fraction, exponent = parts.groups()
    fraction = (fraction or "").rstrip("0")
    shift = int(exponent or "0") if len(exponent or "") <= _DIGITS_MAX else _DIGITS_MAX + 1
    if digits == "0" and not fraction:
        return 0
    if len(fraction) > max(shift, 0) or len(digits) + shift > _DIGITS_MAX:
        raise ValueError(text)
    if shift < 0:
        if digits[shift:].strip("0") or -shift > len(digits):
            raise ValueError(text)
        return int(sign + (digits[:shift] or "0"))
    return int(sign + digits + fraction.ljust(shift, "0"))


_KINDS: Final = {
    FieldDescriptor.TYPE_BOOL: "bool",
    FieldDescriptor.TYPE_BYTES: "bytes",
    FieldDescriptor.TYPE_ENUM: "enum",
    FieldDescriptor.TYPE_INT32: "int32",
    FieldDescriptor.TYPE_INT64: "int64",
    FieldDescriptor.TYPE_STRING: "string",
    FieldDescriptor.TYPE_UINT32: "uint32",
    FieldDescriptor.TYPE_UINT64: "uint64",
}
"""The types of etcd's fields."""

_BOUNDS: Final = {
    FieldDescriptor.TYPE_ENUM: (-(1 << 31), (1 << 31) - 1),
    FieldDescriptor.TYPE_INT32: (-(1 << 31), (1 << 31) - 1),
    FieldDescriptor.TYPE_INT64: (-(1 << 63), (1 << 63) - 1),
    FieldDescriptor.TYPE_UINT32: (0, (1 << 32) - 1),
    FieldDescriptor.TYPE_UINT64: (0, (1 << 64) - 1),
}

_SCALARS: Final[Mapping[int, Callable[[_Reader, str, FieldDescriptor], Any]]] = {
    FieldDescriptor.TYPE_BOOL: _Reader.truth,
    FieldDescriptor.TYPE_BYTES: _Reader.base64,
    FieldDescriptor.TYPE_ENUM: _Reader.enum,
    FieldDescriptor.TYPE_STRING: _Reader.text,
    **{each: _Reader.integer for each in _BOUNDS if each != FieldDescriptor.TYPE_ENUM},
}
