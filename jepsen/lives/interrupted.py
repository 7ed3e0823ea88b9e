"""Runs a command of `trine` until a kill: `python -m jepsen.lives.interrupted COUNT ROOT WORDS`.

A kill after some time would mostly hit the imports. So the process counts its changes of
directories below ROOT, and gets SIGKILL in place of the one that follows the first COUNT.
"""

import os
import runpy
import signal
import sys
from typing import Final

_CHANGES: Final = frozenset(
    ("os.link", "os.mkdir", "os.remove", "os.rename", "os.rmdir", "os.symlink")
)


def main(count: int, root: str, words: list[str]) -> None:
    """Run the command. It ends as usual if it makes no more than `count` changes."""
    left = iter(range(count))

    def before(event: str, details: tuple[object, ...]) -> None:
        flags = details[2] if event == "open" else 0
        creates = isinstance(flags, int) and flags & os.O_CREAT
        is_change = (creates or event in _CHANGES) and str(details[0]).startswith(root)
        if is_change and next(left, None) is None:
            os.kill(os.getpid(), signal.SIGKILL)

    sys.addaudithook(before)
    sys.argv[1:] = words
    runpy.run_module("server.main", run_name="__main__", alter_sys=True)


if __name__ == "__main__":
    main(int(sys.argv[1]), sys.argv[2], sys.argv[3:])
