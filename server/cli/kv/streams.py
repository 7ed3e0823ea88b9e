"""Standard input, output and error of these commands.

Rule: a pipe or a file gets the exact bytes. A terminal gets no control character but newline and
tab, neither from stored data nor from a message that quotes an argument or a server.
"""

import os
import select
import stat
import sys
from collections.abc import Iterable
from io import UnsupportedOperation
from threading import Thread
from typing import Final

import click

from net.store.escaping import escaped, escaped_lines
from server.cli.kv.endings import CommandError, Exit
from server.cli.kv.formats import Key

_CHUNK_BYTES: Final = 1 << 16
_ESCAPED: Final = (
    "bytes that are not text are shown as escapes; a pipe or a file gets them unchanged"
)


def note(sentence: str) -> None:
    """Print a line to standard error, under the name of the command."""
    line = f"{click.get_current_context().command_path}: {sentence}"
    click.echo(printable(line), err=True)


def printable(text: str) -> str:
    """Return a message with escapes for control characters, and for bytes that are not UTF-8."""
    return escaped(text.encode("utf-8", "surrogateescape"))


def read_value(size_bytes_max: int) -> bytes:
    """Return standard input, or one byte more of it than the limit. Raises CommandError."""
    value = bytearray()
    if not _is_closed("stdin"):
        if sys.stdin.isatty():
            note("reading the value from standard input; end it with Ctrl-D")
        try:
            while len(value) <= size_bytes_max:
                chunk = sys.stdin.buffer.read(_CHUNK_BYTES)
                value += chunk
                if len(chunk) < _CHUNK_BYTES:
                    break
        except OSError as fault:
            sentence = f"cannot read standard input: {fault.strerror}"
            raise CommandError(Exit.BAD_ARGUMENTS, sentence) from fault
    if not value:
        raise CommandError(
            Exit.BAD_ARGUMENTS,
            "no value: give it after the key, or on standard input; for an empty one write ''",
        )
    return bytes(value[: size_bytes_max + 1])


class Output:
    """Standard output."""

    def __init__(self) -> None:
        """Raises CommandError if it is closed."""
        if _is_closed("stdout"):
            raise CommandError(Exit.ERROR, "standard output is closed: redirect it to /dev/null")
        self._is_terminal = sys.stdout.isatty()
        self._has_escaped = False

    def show(self, pieces: Iterable[bytes]) -> None:
        """Write and flush. Raises CommandError; exits silently if the reader has gone."""
        had_escaped = self._has_escaped
        pending = bytearray()
        for piece in map(self._for_terminal, pieces) if self._is_terminal else pieces:
            pending += piece
            if len(pending) >= _CHUNK_BYTES:
                _drain(pending)
        _drain(pending)
        if self._has_escaped and not had_escaped:
            note(_ESCAPED)

    def _for_terminal(self, piece: bytes) -> bytes:
        text = escaped(piece) if isinstance(piece, Key) else escaped_lines(piece)
        # In the terminal's encoding: one of 8 bits takes some bytes of UTF-8 for C1 controls.
        shown = text.encode(sys.stdout.encoding, "backslashreplace")
        self._has_escaped |= shown != piece
        return shown


def exit_with_reader() -> None:
    """End the process as soon as a pipe on standard output loses its reader.

    Otherwise `trine watch KEY | head -3` would last until one more event fails to be written.
    """
    try:
        descriptor = sys.stdout.buffer.fileno()
    except UnsupportedOperation:
        return  # Not a file of the system, so no pipe.

    def wait() -> None:
        poll = select.poll()
        poll.register(descriptor, select.POLLERR)
        poll.poll()
        os._exit(Exit.PIPE_CLOSED)  # A watch has nothing to undo, and its output nowhere to go.

    if stat.S_ISFIFO(os.fstat(descriptor).st_mode):
        Thread(target=wait, daemon=True).start()


def _is_closed(stream: str) -> bool:
    """Whether the process was started without this standard stream."""
    return getattr(sys, stream) is None


def _drain(pending: bytearray) -> None:
    stream = sys.stdout.buffer
    try:
        while pending:  # Under PYTHONUNBUFFERED a write may be partial.
            del pending[: stream.write(pending)]
        stream.flush()
    except OSError as fault:
        # Python flushes once more at its exit, and would print that failure.
        os.dup2(os.open(os.devnull, os.O_WRONLY), stream.fileno())
        if isinstance(fault, BrokenPipeError):
            sys.exit(Exit.PIPE_CLOSED)
        sentence = f"the request succeeded, but its output is incomplete: {fault.strerror}"
        raise CommandError(Exit.ERROR, sentence) from fault
