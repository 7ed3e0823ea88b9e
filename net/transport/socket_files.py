"""Keeps the path of each unix listener leading to its socket.

A socket is bound to a file, not to its name. If that file is deleted, or a link in its path is
turned, as by the refresh of a snap, no client connects and no call fails. Only a look shows it.

Rule: as at a start, a file is replaced only if it is a socket on which no process listens.
"""

from collections.abc import Callable, Sequence
from typing import Final

import attrs

from net.observe.telemetry import Logger
from net.transport.listen import Listener, ListenError, listen

_WARN_EVERY_MS: Final = 60_000


class SocketFiles:
    """The listeners that have a file."""

    def __init__(
        self,
        listeners: Sequence[Listener],
        exchange: Callable[[Listener, Listener], None],
        log: Logger,
    ) -> None:
        """`exchange` closes its first listener, and accepts from the second instead."""
        self._listeners = [each for each in listeners if each.file is not None]
        self._exchange = exchange
        self._log = log

    def look(self) -> None:
        """Bind again where a path no longer leads to its listener. It costs one stat for each."""
        self._listeners = [
            each if each.has_its_file() else self._bound_again(each)
            for each in self._listeners
            if each.sock.fileno() >= 0
        ]

    def _bound_again(self, old: Listener) -> Listener:
        """Return the listener that serves from now on. The old one stays if binding fails."""
        try:
            bound = listen(old.url, old.role, tls=old.tls)
        except ListenError as fault:
            self._log.warn_every(
                _WARN_EVERY_MS,
                "the path of a socket no longer leads to this member: clients cannot connect",
                path=old.url.path,
                reason=str(fault),
            )
            return old
        new = attrs.evolve(old, sock=bound.sock, file=bound.file)
        self._exchange(old, new)
        self._log.warn("the socket file was deleted or replaced; made it again", path=old.url.path)
        return new
