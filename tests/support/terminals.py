"""Runs `trine top` in a pseudo-terminal, and reads its screens."""

import fcntl
import os
import re
import select
import struct
import termios
from contextlib import contextmanager

from tests.support.kv_commands import TRINE, started
from tests.support.waiting import PATIENCE_S


class Screen:
    def __init__(self, outer, inner):
        self.outer, self.inner, self.process, self.written = outer, inner, None, b""

    def resize(self, columns, lines):
        fcntl.ioctl(self.outer, termios.TIOCSWINSZ, struct.pack("4H", lines, columns, 0, 0))

    def type(self, keys):
        os.write(self.outer, keys.encode())

    def lines(self):
        """Return the last screen that was drawn, without colours."""
        last = self.written.decode(errors="replace").rpartition("\x1b[1;1H\x1b[K")[2]
        return re.split(r"\x1b\[\d+;1H\x1b\[K", re.sub(r"\x1b\[\d*m", "", last))

    def shows(self, pattern, meanwhile=lambda: None):
        """Wait for a screen with a matching line, and return it."""
        while not any(re.search(pattern, line) for line in self.lines()):
            meanwhile()
            assert select.select([self.outer], [], [], PATIENCE_S)[0], self.lines()
            assert len(self.written) < 1 << 16, self.lines()
            self.written += os.read(self.outer, 1 << 16)
        return self.lines()


@contextmanager
def top_in_terminal(*flags, columns=80, lines=24):
    screen = Screen(*os.openpty())
    screen.resize(columns, lines)
    try:
        streams = dict.fromkeys(("stdin", "stdout", "stderr"), screen.inner)
        with started("env", "TERM=xterm", *TRINE, "top", *flags, **streams) as screen.process:
            yield screen
    finally:
        os.close(screen.outer)
        os.close(screen.inner)
