"""Writes bytes as etcdctl does with --hex and with -w fields.

Rule: pure, and linear in the input.
"""

from typing import Final

_NAMED: Final = dict(zip('\a\b\f\n\r\t\v\\"', 'abfnrtv\\"', strict=True))
_STRAY_BYTES: Final = range(0xDC80, 0xDD00)
"""Where `surrogateescape` puts the bytes that are not UTF-8."""


def in_hex(data: bytes) -> bytes:
    r"""Return \xNN for every byte."""
    return b"\\x" + data.hex(" ").encode().replace(b" ", b"\\x") if data else b""


def quoted(data: bytes) -> bytes:
    """Return a string literal as Go's %q writes it."""
    text = data.decode("utf-8", "surrogateescape")
    return b'"%s"' % text.translate({ord(char): _in_go(char) for char in set(text)}).encode()


def _in_go(char: str) -> str:
    code = ord(char)
    if char in _NAMED:
        return "\\" + _NAMED[char]
    if char.isprintable():
        return char
    if char.isascii() or code in _STRAY_BYTES:
        return f"\\x{code & 0xFF:02x}"
    return f"\\u{code:04x}" if code <= 0xFFFF else f"\\U{code:08x}"
