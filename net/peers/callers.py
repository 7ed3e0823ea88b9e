"""Hears who dials a peer port, for a member that cannot start because it knows no running member.

Rule: a caller proves itself as on any peer port, and gets no answer. Its URLs are only a hint where
to ask.
"""

import selectors
import socket
import time
from collections.abc import Generator, Sequence
from contextlib import ExitStack

from net.observe.telemetry import Logger
from net.peers.frames import FrameError, FrameReader
from net.peers.hello import HELLO, decode_hello
from net.peers.limits import GREETING_BYTES_MAX, STRANGER_LOG_MS
from net.transport.listen import Listener
from net.transport.tls import certificate_names

_CALL_S_MAX = 2.0
"""Callers are heard one after the other, so a silent one must leave time for the next."""


def urls_of_callers(listeners: Sequence[Listener], wait_s: float, log: Logger) -> Generator[str]:
    """Yield the peer URLs of members with a history that dial within `wait_s`. Blocks."""
    end_s = time.monotonic() + wait_s
    with selectors.DefaultSelector() as selector:
        for each in listeners:
            selector.register(each.sock, selectors.EVENT_READ, each)
        while (left_s := end_s - time.monotonic()) > 0:
            for key, _ in selector.select(left_s):
                try:
                    yield from _hear(key.data)
                except (OSError, FrameError) as error:
                    log.warn_every(
                        STRANGER_LOG_MS, "refused a connection on a peer port", error=str(error)
                    )


def _hear(listener: Listener) -> Sequence[str]:
    """Return the URLs in the greeting of the next caller. Raises OSError and FrameError."""
    end_s = time.monotonic() + _CALL_S_MAX
    with ExitStack() as stack:
        sock: socket.socket = stack.enter_context(listener.sock.accept()[0])
        sock.settimeout(_CALL_S_MAX)
        if (tls := listener.tls) is not None:
            secure = stack.enter_context(tls.context().wrap_socket(sock, server_side=True))
            sock, names = secure, certificate_names(secure)
            if refusal := "it has no certificate" if tls.is_guest(names) else tls.refusal(names):
                raise PermissionError(refusal)
        reader = FrameReader(GREETING_BYTES_MAX)
        while time.monotonic() < end_s and (data := sock.recv(GREETING_BYTES_MAX)):
            for channel, body in reader.feed(data):
                if channel != HELLO:
                    raise FrameError(f"a frame of channel {channel} in place of a greeting")
                hello = decode_hello(body)
                return hello.urls if hello.claim is not None and hello.claim.has_history else ()
    raise FrameError("it did not identify itself in time")
