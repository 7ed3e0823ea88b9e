"""Reads text files that people write: configuration, and the files of a storage directory.

Rule: a file is decoded exactly or refused; no byte is replaced. UTF-8, and the UTF-16 and UTF-32 of
Windows are read, with or without a byte order mark. Legacy code pages cannot be told from each
other, so they are refused with the position of the first byte that is not UTF-8.
"""

from __future__ import annotations

import codecs
from typing import Final

from net.observe.excerpts import excerpt

TEXT_BYTES_MAX: Final = 1 << 20
_PROBLEM_CHARACTERS_MAX: Final = 200
_MARKS: Final = (
    (codecs.BOM_UTF8, "utf-8-sig"),
    # Before UTF-16, whose mark it begins with.
    (codecs.BOM_UTF32_LE, "utf-32"),
    (codecs.BOM_UTF32_BE, "utf-32"),
    (codecs.BOM_UTF16_LE, "utf-16"),
    (codecs.BOM_UTF16_BE, "utf-16"),
)


class TextFileError(ValueError):
    """A file that cannot be decoded or parsed; the text names it and says what to do."""


def read_text(path: str) -> str:
    """Return a file's text, without a byte order mark. Raises OSError, TextFileError."""
    with open(path, "rb") as file:
        return text_of(file.read(TEXT_BYTES_MAX + 1), path)


def text_of(data: bytes, path: str) -> str:
    """Return the text of a file's bytes. Raises TextFileError, which names `path`."""
    if len(data) > TEXT_BYTES_MAX:
        raise TextFileError(
            f"{path} is larger than {TEXT_BYTES_MAX >> 20} MiB: is it the right file?"
        )
    codec = _codec(data)
    try:
        text = data.decode(codec)
    except UnicodeDecodeError as fault:
        if codec != "utf-8":
            raise TextFileError(f"{path} is damaged {codec.upper()}: save it as UTF-8.") from fault
        text = "".join(_line(*each, path) for each in enumerate(data.splitlines(True), start=1))
    if "\0" in text:
        line = text.count("\n", 0, text.index("\0")) + 1
        raise TextFileError(
            f"{path} line {line} contains a zero byte: it is damaged, or not a text file."
        )
    return text


def not_yaml(path: str, text: str, fault: Exception) -> str:
    """Return the message for invalid YAML, with the line; `fault` is PyYAML's error."""
    mark: object = getattr(fault, "problem_mark", None) or getattr(fault, "context_mark", None)
    line = getattr(mark, "line", None)
    if not isinstance(line, int):
        whole = excerpt(" ".join(str(fault).split()), _PROBLEM_CHARACTERS_MAX)
        return f"{path} is not YAML: {whole}."
    told = getattr(fault, "problem", None) or getattr(fault, "context", None)
    problem = excerpt(str(told), _PROBLEM_CHARACTERS_MAX)
    hint = ""
    if "\xa0" in "".join(text.splitlines()[max(0, line - 1) : line + 1]):
        hint = " There is a no-break space: type a plain one."
    return f"{path} line {line + 1} is not YAML: {problem}.{hint}"


def _line(number: int, line: bytes, path: str) -> str:
    """Decode a line; other encodings are tolerated in its comment."""
    try:
        return line.decode()
    except UnicodeDecodeError as fault:
        before, _, _ = line[: fault.start].partition(b"#")
        is_comment = b"#" in line[: fault.start] and not set(before) & set(b"'\"")
        if is_comment and (not before or before[-1:].isspace()):
            return line.decode(errors="replace")
        raise TextFileError(
            f"{path} line {number} is not UTF-8 (byte 0x{line[fault.start]:02x}): "
            "save the file in the encoding UTF-8."
        ) from fault


def _codec(data: bytes) -> str:
    for mark, codec in _MARKS:
        if data.startswith(mark):
            return codec
    # The first character of what is read here is ASCII: its zero byte tells the order.
    if data[1:2] == b"\0" != data[:1]:
        return "utf-16-le"
    if data[:1] == b"\0" != data[1:2]:
        return "utf-16-be"
    return "utf-8"
