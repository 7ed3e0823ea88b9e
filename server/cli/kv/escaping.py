"""Writes bytes as text without control characters.

Rule: pure, and linear in the input. What is no printable character of UTF-8 becomes an escape: C0
and C1 controls, DEL, invisible and bidirectional marks, and bytes that are no UTF-8.
"""

from collections.abc import Callable
from typing import Final

_NAMED: Final = dict(zip("\a\b\f\n\r\t\v\\", "abfnrtv\\", strict=True))
_STRAY_BYTES: Final = range(0xDC80, 0xDD00)
"""Where `surrogateescape` puts the bytes that are no UTF-8."""


def for_terminal(data: bytes, *, keep: str = "", is_utf8: bool = True) -> bytes:
    """Return plain text unchanged, and else with the escapes of a shell's $'...'.

    The characters of `keep` count as plain. A terminal that does not read UTF-8 gets only ASCII,
    since it would take some bytes of a character for C1 controls.
    """

    def is_plain(char: str) -> bool:
        return char in keep or (char.isprintable() and (is_utf8 or char.isascii()))

    def escaped(char: str) -> str:
        if char != "\\" and is_plain(char):
            return char
        if char in _NAMED:
            return "\\" + _NAMED[char]
        return "".join(f"\\x{byte:02x}" for byte in char.encode("utf-8", "surrogateescape"))

    text = data.decode("utf-8", "surrogateescape")
    return data if all(map(is_plain, set(text))) else _translated(text, escaped)


def quoted(data: bytes) -> bytes:
    """Return a string literal as Go's %q writes it."""
    return b'"%s"' % _translated(data.decode("utf-8", "surrogateescape"), _in_go)


def in_hex(data: bytes) -> bytes:
    r"""Return \xNN for every byte."""
    return b"\\x" + data.hex(" ").encode().replace(b" ", b"\\x") if data else b""


def _translated(text: str, escaped: Callable[[str], str]) -> bytes:
    return text.translate({ord(char): escaped(char) for char in set(text)}).encode()


def _in_go(char: str) -> str:
    code = ord(char)
    if char in _NAMED or char == '"':
        return "\\" + _NAMED.get(char, char)
    if char.isprintable():
        return char
    if char.isascii() or code in _STRAY_BYTES:
        return f"\\x{code & 0xFF:02x}"
    return f"\\u{code:04x}" if code <= 0xFFFF else f"\\U{code:08x}"
