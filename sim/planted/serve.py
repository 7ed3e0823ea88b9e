"""Run a real member with a planted bug: `python -m sim.planted.serve BUG -- serve --data-dir=...`.

The command line after `--` is that of `trine`. This tests harnesses for real processes: they must
find the bug.

Some bugs show only after a power loss. With them, a killed member loses its unsynced writes at its
next start (see `sim.planted.power_loss`). `no_bug` has the same loss, but no bug.
"""

import os
import sys
from collections.abc import Generator, Sequence
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Final, NoReturn

from sim.planted import BUGS, planted
from sim.planted.power_loss import losing

NO_BUG: Final = "no_bug"
LOSES: Final = frozenset({"answers_before_sync", NO_BUG})
"""Bugs with which a killed member loses its unsynced writes."""
_USAGE: Final = "usage: python -m sim.planted.serve BUG -- serve --data-dir=DIRECTORY ..."


def main(arguments: Sequence[str]) -> None:
    """Plant the bug, and serve until the process is ended. Exits with 2 for wrong usage."""
    match arguments:
        case [bug, "--", *words] if bug in BUGS or bug == NO_BUG:
            os.environ["TRINE_WIRE"] = "python"  # The native module could bypass the bug.
            with planted_for_real(bug, words):
                serve(words)
        case [bug, "--", *_]:
            _refuse(f"unknown planted bug {bug}; known: {NO_BUG} {' '.join(BUGS)}")
        case _:
            _refuse(_USAGE)


@contextmanager
def planted_for_real(bug: str, words: Sequence[str]) -> Generator[None]:
    """Enable a bug within the `with` block, and the loss of unsynced writes if it needs that."""
    with ExitStack() as stack:
        if bug in LOSES:
            stack.enter_context(losing(data_directory(words), _say))
        stack.enter_context(planted("" if bug == NO_BUG else bug))
        _say(f"serving with the planted bug {bug}")
        yield


def serve(words: Sequence[str]) -> None:
    """Run the command line of `trine`."""
    from server.main import cli

    cli.main(args=list(words), prog_name="trine")


def data_directory(words: Sequence[str]) -> Path:
    """Return the data directory in a command line. Exits with 2 if there is none."""
    for place, word in enumerate(words):
        name, _, value = word.partition("=")
        if name.lstrip("-") == "data-dir":
            return Path(value or words[place + 1])
    _refuse("this bug needs --data-dir, because it saves unsynced writes beside that directory")


def _say(words: str) -> None:
    sys.stderr.write(f"planted: {words}\n")
    sys.stderr.flush()


def _refuse(why: str) -> NoReturn:
    _say(why)
    sys.exit(2)


if __name__ == "__main__":
    main(sys.argv[1:])
