"""The only addresses that requests give to members: loopback ports that the fuzzer holds.

One port refuses connections. The other answers each with bytes that its owner draws, so members
meet hostile input as clients too.
"""

import re
import socket
import threading
from collections.abc import Callable, Sequence
from contextlib import suppress
from random import Random

from tests.entrances.scene import Scene
from tests.entrances.syntaxes import SERIAL

HOST = "127.0.0.1"
_AUTHORITY = re.compile(rb"://(?:127\.0\.0\.1:0*([0-9]{4,5})(?![0-9]))?")
_NOT_IN_TAIL = b":@[]\\"
"""With these a careless parser might find another host or port in the rest of a URL."""


class Decoys:
    """Holds the ports until `close`."""

    def __init__(self) -> None:
        self.answer: Callable[[], bytes] = bytes
        self._refusing = socket.socket()
        self._refusing.bind((HOST, 0))
        self._answering = socket.create_server((HOST, 0))
        self.ports = (self._refusing.getsockname()[1], self._answering.getsockname()[1])
        self._thread = threading.Thread(target=self._serve, daemon=True)
        self._thread.start()

    def close(self) -> None:
        """Give up the ports. No member may run any more."""
        self._answering.shutdown(socket.SHUT_RDWR)
        self._thread.join()
        self._answering.close()
        self._refusing.close()

    def _serve(self) -> None:
        while True:
            try:
                connection, _ = self._answering.accept()
            except OSError:
                return  # `close` has shut the socket down.
            with connection, suppress(OSError):  # The member may hang up first.
                connection.settimeout(0.5)
                connection.recv(1 << 16)
                connection.sendall(self.answer())


def url(chance: Random, scene: Scene, tail: bytes = b"", *, is_distinct: bool = False) -> bytes:
    """Return the URL of a decoy. All that is odd about it is in its scheme, or behind its port."""
    usual = b"https" if scene.has_tokens else b"http"
    scheme = chance.choice((usual,) * 12 + (b"http", b"https", b"HTTP", b"ftp", b" http"))
    zeros = b"0" * chance.choice((0,) * 12 + (1, 5_000))
    address = b"%s://%s:%s%d" % (scheme, HOST.encode(), zeros, chance.choice(scene.decoy_ports))
    separator = chance.choice((b"?", b"?", b"#", b"/"))
    if is_distinct:
        return address + b"?" + SERIAL
    return address + separator + tail.translate(None, _NOT_IN_TAIL) if tail else address


def names_only(ports: Sequence[int], data: bytes) -> bool:
    """Whether each URL in the bytes is on loopback, at one of these ports."""
    return all(port and int(port) in ports for port in _AUTHORITY.findall(data))
