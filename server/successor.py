"""Runs `trine serve` as soon as the source of a move has left the member's addresses.

    python -m server.successor HOST:PORT... serve FLAGS

The member's code is loaded while the source ends. gRPC clients try a lost server again after 1 s
and then after 2.6 s, so a start that takes more than a second costs them much more.
"""

import sys
import time
from errno import EADDRINUSE
from importlib import import_module
from typing import Final, NoReturn

import click

from net.transport.listen import ListenError, ListenUrl, listen
from server.main import main

_LOOK_S: Final = 0.02


def succeed(words: list[str]) -> NoReturn:
    """Wait for the addresses before the word "serve", each HOST:PORT; then run the rest."""
    for module in ("server.cli.serve", "server.process.member", "server.process.platform"):
        import_module(module)
    at = words.index("serve")
    try:
        for address in words[:at]:
            _wait_until_free(address)
    except KeyboardInterrupt:
        sys.exit("trine move: the data has moved; start the member with trine serve.")
    sys.argv[1:] = words[at:]
    main()


def _wait_until_free(address: str) -> None:
    host, _, port = address.rpartition(":")
    is_told = False
    while True:
        try:
            listen(ListenUrl("http", host=host, port=int(port))).close()
            return
        except ListenError as fault:
            if not isinstance(fault.__cause__, OSError) or fault.__cause__.errno != EADDRINUSE:
                return  # The member says what is wrong with it.
        if not is_told:
            click.echo(f"trine move: waiting until {address} is free", err=True)
            is_told = True
        time.sleep(_LOOK_S)


if __name__ == "__main__":
    succeed(sys.argv[1:])
