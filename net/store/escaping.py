"""Makes text that others chose safe to print: keys, values, names, URLs, errors.

A terminal obeys control characters: they move the cursor, set the title or the clipboard, and
reorder what the reader sees. These functions write C0, DEL, C1, line separators and bidirectional
controls as backslash escapes. All other text stays as it is, a backslash too, so the result is for
reading and cannot be parsed back. Escaping twice changes nothing.
"""

import re
from typing import Final

# The surrogates U+DC80 to U+DCFF are missing: they are the bytes of a file name in another
# encoding, which standard output restores.
_BEYOND_C0: Final = (
    r"\x7f-\x9f\u061c\u200e\u200f\u2028-\u202e\u2066-\u2069\ud800-\udc7f\udd00-\udfff"
)
# Compiled at their first use: that takes 1 ms each, and most processes need neither.
_IN_A_LINE: Final = rf"[\x00-\x1f{_BEYOND_C0}]"
_IN_LINES: Final = rf"[\x00-\x08\x0b-\x1f{_BEYOND_C0}]"
_IN_JSON: Final = re.compile(f"[{_BEYOND_C0}]")


def escaped(text: str | bytes) -> str:
    r"""Return text as one line without control characters; a byte that is not UTF-8 as `\xff`."""
    return re.sub(_IN_A_LINE, _as_in_python, _decoded(text))


def escaped_lines(text: str | bytes) -> str:
    """Return the same as `escaped`, but keep line feeds and tabs."""
    return re.sub(_IN_LINES, _as_in_python, _decoded(text))


def escaped_json(document: str) -> str:
    """Return a JSON document of the same value without control characters in its strings."""
    return _IN_JSON.sub(lambda found: f"\\u{ord(found[0]):04x}", document)


def _decoded(text: str | bytes) -> str:
    return text if isinstance(text, str) else text.decode("utf-8", "backslashreplace")


def _as_in_python(found: re.Match[str]) -> str:
    return ascii(found[0])[1:-1]


def printable(text: str) -> str:
    """Return a text with escapes for all that could control a terminal, or cannot be encoded."""
    return "".join(each if each.isprintable() else ascii(each)[1:-1] for each in text)


def printable_bytes(data: bytes) -> str:
    """Return the same for a part of a key."""
    return printable(data.decode("utf-8", "backslashreplace"))
