"""Runs `trine` with functions that raise on demand: `planting.py FILE NAME... -- ARGUMENTS`.

A name is `module:Class.function`. That function raises an exception while FILE holds its name.
"""

import sys
from importlib import import_module
from pathlib import Path

SECRET = "a value of a client"


def plant(name: str, armed: Path) -> None:
    module, _, path = name.partition(":")
    *owners, function = path.split(".")
    owner = import_module(module)
    for each in owners:
        owner = getattr(owner, each)
    real = getattr(owner, function)

    def raising(*args, **named):
        if armed.read_text() == name:
            raise LookupError(SECRET)
        return real(*args, **named)

    setattr(owner, function, raising)


if __name__ == "__main__":
    from server.main import cli

    end = sys.argv.index("--")
    for planted in sys.argv[2:end]:
        plant(planted, Path(sys.argv[1]))
    cli.main(args=sys.argv[end + 1 :], prog_name="trine")
