"""A terminal as a whole screen: draws lines, and reads single keys.

Rule: the terminal is left as it was found, also after Ctrl-C, SIGTERM or an error.
"""

import os
import select
import signal
import sys
import termios
import time
import tty
from collections.abc import Generator, Sequence
from contextlib import ExitStack, contextmanager
from typing import Final

_ENTER: Final = "\x1b[?1049h\x1b[?25l\x1b[?7l"
"""The second screen, without cursor and without wrapping."""
_LEAVE: Final = "\x1b[?7h\x1b[?25h\x1b[?1049l"
_CONTROL_CHARACTERS: Final = 6
_DISABLED: Final = b"\0"


class Terminal:
    """Standard output, and standard input if that is a terminal too."""

    def __init__(self, keyboard: int | None) -> None:
        self._keyboard = keyboard

    @property
    def size(self) -> os.terminal_size:
        """Columns and lines now. A serial line tells none."""
        columns, lines = os.get_terminal_size(sys.stdout.fileno())
        return os.terminal_size((columns or 80, lines or 24))

    def draw(self, lines: Sequence[str]) -> None:
        """Replace the screen by lines that fill it."""
        _write("".join(f"\x1b[{at};1H\x1b[K{line}" for at, line in enumerate(lines, 1)))

    def keys(self, patience_s: float) -> str:
        """Return what was typed within this time, without arrows and other special keys."""
        if self._keyboard is None:
            time.sleep(patience_s)
            return ""
        if not select.select([self._keyboard], [], [], patience_s)[0]:
            return ""
        typed = os.read(self._keyboard, 256)
        if not typed:
            raise EOFError
        return typed.partition(b"\x1b")[0].decode("ascii", "ignore")


def is_screen() -> bool:
    """Whether standard output is a terminal that can move its cursor."""
    return sys.stdout.isatty() and os.environ.get("TERM") != "dumb"


@contextmanager
def whole_screen() -> Generator[Terminal]:
    """Take over the terminal while the block runs. Only for the main thread."""
    with ExitStack() as stack:
        before = signal.signal(signal.SIGTERM, lambda number, _: sys.exit(128 + number))
        stack.callback(signal.signal, signal.SIGTERM, before)
        keyboard = 0 if os.isatty(0) else None
        if keyboard is not None:
            stack.callback(termios.tcsetattr, 0, termios.TCSAFLUSH, termios.tcgetattr(0))
            tty.setcbreak(keyboard)
            modes = termios.tcgetattr(keyboard)
            # Ctrl-Z would give the shell a terminal without cursor.
            modes[_CONTROL_CHARACTERS][termios.VSUSP] = _DISABLED
            termios.tcsetattr(keyboard, termios.TCSANOW, modes)
        stack.callback(_write, _LEAVE)
        _write(_ENTER)
        yield Terminal(keyboard)


def _write(text: str) -> None:
    sys.stdout.buffer.write(text.encode(sys.stdout.encoding, "replace"))
    sys.stdout.buffer.flush()
