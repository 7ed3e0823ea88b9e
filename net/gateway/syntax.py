"""Checks JSON, with the words of Go's encoding/json for its faults, which etcd answers with.

One pass, without recursion, and without building the value: time is linear in the text, memory in
its depth.
"""

from __future__ import annotations

import re
from sys import maxsize
from typing import Final

_after_spaces: Final = re.compile(r"[ \t\r\n]*").match
_after_plain: Final = re.compile(
    r'(?:[^"\\\x00-\x1f]+|\\["\\/bfnrt]|\\u[0-9a-fA-F]{4}){0,512}'
).match
"""Part of a string. The engine keeps memory for each repetition, so their number has a limit."""
_after_digits_from: Final = re.compile(r"[0-9]*").match
_DIGITS: Final = frozenset("0123456789")
_HEX: Final = frozenset("0123456789abcdefABCDEF")
_LITERALS: Final = {"t": "true", "f": "false", "n": "null"}
UNEXPECTED_END: Final = "unexpected EOF"
NESTING_MAX: Final = 10_000
"""As in Go."""


class JsonSyntaxError(Exception):
    """The sentence about the first error."""


class TooManyValuesError(Exception):
    """A JSON text has more values than its reader takes."""

    def __init__(self, values_max: int) -> None:
        super().__init__(f"the JSON has more than {values_max} values")


def end_of(text: str, at: int, values_max: int = maxsize, nesting_max: int = NESTING_MAX) -> int:
    """Return the end of the value that begins at `at`, or after white space.

    Raises JsonSyntaxError and TooManyValuesError.
    """
    try:
        return _scan(text, at, values_max, nesting_max)
    except IndexError:
        raise JsonSyntaxError(UNEXPECTED_END) from None


def fault_of(text: str, at: int) -> str:
    """Return what is wrong with the JSON value that begins at `at`; "" if nothing is."""
    try:
        end_of(text, at)
    except JsonSyntaxError as fault:
        return str(fault)
    return ""


def _scan(text: str, at: int, values_max: int, nesting_max: int) -> int:
    """Go through one value; `inside` has the closing brackets that are due.

    An IndexError means that the text ends within the value.
    """
    inside: list[str] = []
    is_key_due = False
    is_first = False
    values = 0
    while True:
        at = _after_space(text, at)
        sign = text[at]
        if is_first and sign == inside[-1]:
            at += 1
            inside.pop()
        elif is_key_due:
            if sign != '"':
                raise _wrong(sign, "looking for beginning of object key string")
            at = _after_space(text, _after_string(text, at))
            if text[at] != ":":
                raise _wrong(text[at], "after object key")
            at += 1
            is_key_due = is_first = False
            continue
        elif (values := values + 1) > values_max:
            raise TooManyValuesError(values_max)
        elif sign in "{[":
            if len(inside) == nesting_max:
                raise _wrong(sign, "exceeded max depth")
            inside.append("}" if sign == "{" else "]")
            is_key_due, is_first = sign == "{", True
            at += 1
            continue
        else:
            at = _after_scalar(text, at)
        while inside:
            at = _after_space(text, at)
            if text[at] == ",":
                is_key_due, is_first = inside[-1] == "}", False
                break
            if text[at] != inside[-1]:
                where = "object key:value pair" if inside[-1] == "}" else "array element"
                raise _wrong(text[at], f"after {where}")
            inside.pop()
            at += 1
        if not inside:
            return at
        at += 1


def _after_space(text: str, at: int) -> int:
    found = _after_spaces(text, at)
    return at if found is None else found.end()


def _after_scalar(text: str, at: int) -> int:
    sign = text[at]
    if sign == '"':
        return _after_string(text, at)
    if sign == "-" or sign in _DIGITS:
        return _after_number(text, at)
    literal = _LITERALS.get(sign)
    if literal is None:
        raise _wrong(sign, "looking for beginning of value")
    for offset, wanted in enumerate(literal):
        if text[at + offset] != wanted:
            raise _wrong(text[at + offset], f"in literal {literal} (expecting {_quoted(wanted)})")
    return at + len(literal)


def _after_string(text: str, at: int) -> int:
    at += 1
    while (found := _after_plain(text, at)) is not None and found.end() > at:
        at = found.end()
    sign = text[at]
    if sign == '"':
        return at + 1
    if sign != "\\":
        raise _wrong(sign, "in string literal")
    at += 1
    if text[at] != "u":
        raise _wrong(text[at], "in string escape code")
    at += 1
    while text[at] in _HEX:
        at += 1
    raise _wrong(text[at], "in \\u hexadecimal character escape")


def _after_number(text: str, at: int) -> int:
    if text[at] == "-":
        at += 1
    if text[at] == "0":
        at += 1
    else:
        at = _after_digits(text, at, "in numeric literal")
    if text[at : at + 1] == ".":
        at = _after_digits(text, at + 1, "after decimal point in numeric literal")
    if text[at : at + 1] in ("e", "E"):
        at += 1
        if text[at] in "+-":
            at += 1
        at = _after_digits(text, at, "in exponent of numeric literal")
    return at


def _after_digits(text: str, at: int, where: str) -> int:
    if text[at] not in _DIGITS:
        raise _wrong(text[at], where)
    found = _after_digits_from(text, at)
    return at if found is None else found.end()


def _wrong(sign: str, where: str) -> JsonSyntaxError:
    return JsonSyntaxError(f"invalid character {_quoted(sign)} {where}")


def _quoted(sign: str) -> str:
    """Return a character as Go quotes it: the first byte, taken for a character of its own."""
    first = chr(sign.encode("utf-8", "replace")[0])
    named = {"'": "\\'", '"': '"', "\\": "\\\\", "\n": "\\n", "\r": "\\r", "\t": "\\t",
             "\a": "\\a", "\b": "\\b", "\f": "\\f", "\v": "\\v"}  # fmt: skip
    if first in named:
        return f"'{named[first]}'"
    return f"'{first}'" if first.isprintable() else f"'\\x{ord(first):02x}'"
