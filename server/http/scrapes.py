"""Writes the text of /metrics over several turns, so that a scrape holds up no request.

One text is under way at a time. Requests that come meanwhile share the next one: each gets values
that were read after it had arrived.
"""

from collections.abc import Callable, Iterator
from typing import Final

from net.transport.boundary import FAILED, Boundary, Entrance
from net.transport.http1 import Http1Pending, Http1Request, Http1Response
from server.http.compression import compressed

CONTENT_TYPE: Final = "text/plain; version=0.0.4; charset=utf-8"
LINES_PER_TURN: Final = 50
"""A turn writes no further part once it has this many lines; each costs about 10 us."""


class Scrapes:
    """The requests for /metrics that wait for their text."""

    def __init__(self, parts: Callable[[], Iterator[bytes]], boundary: Boundary) -> None:
        """`parts` begins a text. An error in it fails the requests that wait for that text."""
        self._begin = parts
        self._boundary = boundary
        self._waiting: list[tuple[Http1Request, Http1Pending]] = []
        self._served: list[tuple[Http1Request, Http1Pending]] = []
        """The requests that the text under way is for."""
        self._unwritten: Iterator[bytes] | None = None
        self._written: list[bytes] = []
        self.is_busy = False
        """Whether `pump` has work."""

    def ask(self, request: Http1Request) -> Http1Pending:
        """Return the answer that a later `pump` gives."""
        pending = Http1Pending()
        self._waiting.append((request, pending))
        self.is_busy = True
        return pending

    def pump(self) -> None:
        """Write one turn's share of the text; answer its requests once it is whole."""
        if not self._served:
            self._served, self._waiting = self._waiting, []
        is_whole = self._boundary.run(Entrance.HTTP, self._write_some)
        if is_whole is False:
            return
        response = Http1Response(200, b"".join(self._written), CONTENT_TYPE)
        served, self._served, self._written, self._unwritten = self._served, [], [], None
        for request, pending in served:
            if (
                is_whole is FAILED
                or self._boundary.run(Entrance.HTTP, _answer, pending, response, request) is FAILED
            ):
                pending.abort()
        self.is_busy = bool(self._waiting)

    def _write_some(self) -> bool:
        if self._unwritten is None:
            self._unwritten = self._begin()
        lines = 0
        for part in self._unwritten:
            self._written.append(part)
            lines += part.count(b"\n")
            if lines >= LINES_PER_TURN:
                return False
        return True


def _answer(pending: Http1Pending, response: Http1Response, request: Http1Request) -> None:
    if pending.is_wanted:
        pending.answer(compressed(response, request))
