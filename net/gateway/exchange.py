"""One request of the gateway: JSON from the client becomes a gRPC call, its answer becomes JSON.

For the services an `Exchange` is both the call's connection and its stream, as `net.etcd.calls`
describes them, so a request takes the same path as one that came by gRPC.
"""

from __future__ import annotations

import json
from collections import deque
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Final, TypeVarTuple

from core.model.errors import (
    INTERNAL_ERROR,
    INVALID_ARGUMENT,
    INVALID_AUTH_TOKEN,
    RESOURCE_EXHAUSTED,
    USER_EMPTY,
    Failure,
)
from net.etcd.concurrency import PATIENT
from net.etcd.credentials import Unapplied
from net.etcd.services import Method, Services
from net.etcd.user_checks import TOKEN_WAIT_MS
from net.gateway.answers import SLICE_BYTES, pieces_of, text_of
from net.gateway.body import Body
from net.gateway.requests import WrongJsonError
from net.gateway.routes import Route
from net.gateway.syntax import TooManyValuesError
from net.http2.stream import Kind
from net.transport.boundary import FAILED, Entrance
from net.transport.http1 import Http1Response, Http1Writer

HTTP_STATUS: Final = {
    0: 200, 1: 499, 2: 500, 3: 400, 4: 504, 5: 404, 6: 409, 7: 403, 8: 429, 9: 400,
    10: 409, 11: 400, 12: 501, 13: 500, 14: 503, 15: 500, 16: 401,
}  # fmt: skip
"""The HTTP status for each gRPC status code."""

JSON: Final = "application/json"
_OF_CALL: Final = ("Grpc-Metadata-Content-Type", "application/grpc")
_BODY_BYTES_MORE: Final = 64 << 10
"""A body may have twice the bytes of the longest message, because base64 takes a third more, and
these on top."""
PENDING_BYTES_MAX: Final = 1 << 20
"""Limit of unsent output, above which no more of a long answer is converted."""
PIECE_BYTES: Final = 16 << 10
"""How much of a long answer is converted per turn: 1 to 2 ms of work."""


MESSAGES_PER_TURN: Final = 32
"""Limit of a stream's messages that are passed on per turn,"""
BYTES_PER_TURN: Final = 8 << 10
"""and of their JSON; the message that exceeds it is the last one."""
BYTES_PER_VALUE: Final = 16
"""A body may have one value for so many bytes of the longest message: 131,072 by default."""

Ts = TypeVarTuple("Ts")

InThread = Callable[[Callable[[], object], Callable[[object], None]], None]
"""Runs a function in a helper thread, and passes its result on in a later turn."""


def error_of(code: int, text: str, headers: Sequence[tuple[str, str]] = ()) -> Http1Response:
    """Return the answer to a request that has failed."""
    more = (("WWW-Authenticate", text),) if code == 16 else ()
    return Http1Response(
        HTTP_STATUS.get(code, 500), _error(code, text).encode(), JSON, (*headers, *more)
    )


class Exchange:
    """One request: an `Http1Exchange`, an `AnyConnection` and an `AnyStream`."""

    def __init__(
        self,
        services: Services,
        route: Route,
        headers: Mapping[bytes, bytes],
        *,
        owner: object,
        http_headers: tuple[tuple[str, str], ...],
        message_bytes_max: int,
        now_ms: Callable[[], int],
        in_thread: InThread,
        long: dict[Exchange, None],
    ) -> None:
        """The exchange is in `long` while it has more to convert in the next turn."""
        self.kind: Kind
        self.method: Method
        self.kind, self.method = services.methods[route.method]
        self.id = 0
        self.path = route.method
        self.headers = headers
        self.owner = owner
        self.state: object = None
        self.deadline_ms = 0
        self._services = services
        self._route = route
        self._http_headers = http_headers
        self._message_bytes_max = message_bytes_max
        self._clock = now_ms
        self._long = long
        self._writer: Http1Writer | None = None
        """None before the start and after the end."""
        self._in_thread = in_thread
        self._body = Body(route.request, message_bytes_max // BYTES_PER_VALUE)
        self._is_received = False
        self._is_reading = False
        """Whether the body may have more messages of a stream, to be passed on in the next turn."""
        self._token_due_ms = 0
        """While a long body waits for the login of its token: when it gives up."""
        self._is_told = False
        """Whether the services know this request."""
        self._has_begun = False
        """Whether the header of a streamed answer was sent."""
        self._answers: deque[Iterator[str]] = deque()
        """What is left to convert, in order."""
        self._pieces: list[str] = []
        """The converted start of a stream's message. Clients parse each HTTP chunk by itself."""
        self._is_ending = False
        self._answer_bytes = self._written_bytes = 0
        """Of a long unary answer: its size as protobuf, and the JSON written so far."""

    # The request, as the HTTP codecs see it.

    @property
    def held_bytes(self) -> int:
        """How many bytes of the request's body it holds."""
        return self._body.held_bytes

    def start(self, writer: Http1Writer) -> None:
        """Begin the call if it is a bidirectional stream."""
        self._writer = writer
        if self.kind is Kind.BIDI:
            self._is_told = True
            self._services.opened(self, self)

    def receive(self, piece: bytes) -> None:
        """Take the next piece of the body. A stream's messages are passed on as they come."""
        if not self._is_ending:
            self._guarded(self._receive, piece)

    def _receive(self, piece: bytes) -> None:
        self._body.take(piece)
        if self._body.held_bytes > 2 * self._message_bytes_max + _BODY_BYTES_MORE:
            self._refuse_size(self._body.held_bytes)
        elif self.kind is Kind.BIDI and b"}" in piece and not self._is_reading:
            self._pass_on()

    def received(self) -> None:
        """Begin a call with one request message, or half-close a stream."""
        self._guarded(self._received)

    def _received(self) -> None:
        self._is_received = True
        if self.kind is Kind.BIDI:
            if not self._is_reading:
                self._services.half_closed(self, self)
        elif self._body.is_long:
            self._token_due_ms = self.now_ms + TOKEN_WAIT_MS
            self._parse_long()
        else:
            self._begin_call(self._body.only())

    def _parse_long(self) -> None:
        """Parse a long body, but with auth enabled only for a user."""
        credentials, refusal = self._services.users.credentials, None
        if credentials is not None:
            who = credentials.identify(self.owner, self.headers)
            if not isinstance(who, Unapplied):
                refusal = who if isinstance(who, Failure) else None if who.name else USER_EMPTY
            elif self.now_ms < self._token_due_ms:
                self._long[self] = None
                return
            else:
                refusal = INVALID_AUTH_TOKEN
        self._token_due_ms = 0
        self._long.pop(self, None)
        if refusal is not None:
            self._refuse(*refusal)
        else:
            # As long as this takes, the loop gets its turns between those of the helper thread.
            boundary = self._services.boundary
            self._in_thread(*boundary.job(Entrance.GATEWAY, self._body.only, self._parsed))

    def _parsed(self, message: object) -> None:
        if message is FAILED:
            self._abort()
        else:
            self._guarded(self._begin_call, message)

    def _begin_call(self, message: object) -> None:
        if self._writer is None:
            return
        if isinstance(message, WrongJsonError):
            self._refuse(INVALID_ARGUMENT, str(message))
            return
        if isinstance(message, TooManyValuesError):
            self._refuse(RESOURCE_EXHAUSTED, str(message))
            return
        assert isinstance(message, bytes), "INV-JOB-RESULT"
        if len(message) > self._message_bytes_max:
            self._refuse_size(len(message))
            return
        self._is_told = True
        self._services.request(self, self, message)

    def half_closed(self) -> bool:
        """Whether the client still gets the answer after it has closed its sending side."""
        return self.kind is Kind.UNARY and self.method.name not in PATIENT

    def lost(self) -> None:
        """End the call, because the client has disconnected."""
        self._forget()
        if self._is_told and self.state is not None:
            self._services.cancelled(self, self)

    def _pass_on(self) -> None:
        """Pass on complete messages of a stream: some now, the others in the next turns."""
        self._is_reading = False
        last_bytes = self._body.held_bytes - BYTES_PER_TURN
        for _ in range(MESSAGES_PER_TURN):
            # The call may have ended with an error that is not written yet.
            if self._writer is None or self.state is None:
                return
            try:
                message = self._body.next()
            except TooManyValuesError as error:
                self._refuse(RESOURCE_EXHAUSTED, str(error))
                return
            if message is None:
                # As in etcd, what cannot be parsed ends the requests, not the answers.
                if self._is_received:
                    self._services.half_closed(self, self)
                return
            self._services.message(self, self, message)
            if self._body.held_bytes < last_bytes:
                break
        if self._writer is not None:
            self._is_reading = True
            self._long[self] = None

    def _refuse_size(self, size: int) -> None:
        limit = self._message_bytes_max
        text = f"grpc: received message larger than max ({size} vs. {limit})"
        self._refuse(RESOURCE_EXHAUSTED, text)

    def _refuse(self, code: int, text: str) -> None:
        """Answer a request that does not reach the services, or does no longer."""
        if self.state is not None:
            self._services.cancelled(self, self)
        self._body.drop()
        self.fail(self, code, text)

    def _guarded(self, work: Callable[[*Ts], object], *args: *Ts) -> None:
        if self._services.boundary.run(Entrance.GATEWAY, work, *args) is FAILED:
            self._abort()

    def _abort(self) -> None:
        """End the request with an internal error, also in the middle of its answer."""
        self._answers.clear()
        self._pieces.clear()
        self._is_ending = self._is_reading = False
        if self._has_begun and self._writer is not None:
            if self.state is not None:
                self._services.cancelled(self, self)
            # No JSON parser takes an answer that is cut off and followed by this line.
            self._writer.write(f'\n{{"error":{_error(*INTERNAL_ERROR)}}}\n'.encode())
            self._finish()
        else:
            self._refuse(*INTERNAL_ERROR)

    # The call's connection, as the services see it.

    @property
    def now_ms(self) -> int:
        """The time."""
        return self._clock()

    @property
    def pending_bytes(self) -> int:
        """Output that is not sent yet."""
        return 0 if self._writer is None else self._writer.pending_bytes

    @property
    def queued_bytes(self) -> int:
        """The same, or more than any limit while older answers are not converted yet."""
        return PENDING_BYTES_MAX << 4 if self._answers else self.pending_bytes

    def respond(self, _: object, message: bytes) -> None:
        """Answer a unary request."""
        self._guarded(self._respond, message)

    def _respond(self, message: bytes) -> None:
        if len(message) >= SLICE_BYTES and self._route.has_lists:
            self.respond_parts(self, (message,), len(message))
        elif self._writer is not None:
            body = text_of(self._route.response.FromString(message)).encode()
            writer, headers = self._writer, (*self._http_headers, _OF_CALL)
            self._forget()
            writer.respond(Http1Response(200, body, JSON, headers))

    def respond_parts(self, _: object, parts: Sequence[bytes | memoryview], size: int) -> None:
        """Answer a unary request with a long message."""
        self._is_ending, self._answer_bytes = True, size
        self._convert(pieces_of(parts, self._route.response))

    def open(self, _: object) -> None:
        """Do nothing: as in etcd, the header of the answer is sent with its first message."""

    def send(self, _: object, message: bytes) -> None:
        """Send one message of a stream, as a line."""
        self._guarded(self._send, message)

    def _send(self, message: bytes) -> None:
        if (len(message) >= SLICE_BYTES and self._route.has_lists) or self._answers:
            self.send_parts(self, (message,), len(message))
        elif self._writer is not None:
            text = text_of(self._route.response.FromString(message))
            self._begin(self._writer)
            self._writer.write(f'{{"result":{_escaped(text)}}}\n'.encode())

    def send_parts(self, _: object, parts: Sequence[bytes | memoryview], size: int) -> None:
        """Send one long message of a stream."""
        self._convert(_line(pieces_of(parts, self._route.response)))

    def finish(self, _: object) -> None:
        """End a stream with status OK."""
        self._is_ending = True
        if not self._answers:
            self._finish()

    def fail(self, _: object, code: int, text: str) -> None:
        """End the request with an error."""
        writer = self._writer
        if writer is None or self._is_ending:
            return
        is_stream = self.kind is not Kind.UNARY and self._is_told
        if not is_stream:
            self._forget()
            writer.respond(error_of(code, text, self._http_headers))
            return
        line = f'{{"error":{_escaped(_error(code, text))}}}\n'
        if self._has_begun or self._answers:
            self._is_ending = True
            self._convert(iter((line,)))
            return
        self._forget()
        writer.respond(
            Http1Response(HTTP_STATUS.get(code, 500), line.encode(), JSON, self._http_headers)
        )

    # Output.

    def pump(self) -> bool:
        """Convert more of a long body or answer; return false if the client has no room for it."""
        has_moved = self._services.boundary.run(Entrance.GATEWAY, self._pump)
        if has_moved is FAILED:
            self._abort()
        return has_moved is not False

    def _pump(self) -> bool:
        if self._token_due_ms:
            self._parse_long()
            return not self._token_due_ms
        if self._is_reading:
            self._pass_on()
            if not self._answers:
                if not self._is_reading:
                    self._long.pop(self, None)
                return True
        writer = self._writer
        if writer is None or writer.pending_bytes > PENDING_BYTES_MAX:
            return False
        self._begin(writer)
        size = 0
        while self._answers and size < PIECE_BYTES:
            piece = next(self._answers[0], None)
            if piece is None:
                self._answers.popleft()
                self._write_pieces(writer)
            else:
                self._pieces.append(piece)
                size += len(piece)
        if self.kind is Kind.UNARY:
            self._write_pieces(writer)
        self._written_bytes += size
        if not self._answers:
            if not self._is_reading:
                self._long.pop(self, None)
            if self._is_ending:
                self._finish()
        return True

    def _write_pieces(self, writer: Http1Writer) -> None:
        if self._pieces:
            text, self._pieces = "".join(self._pieces), []
            writer.write(text.encode())

    def unread(self) -> list[tuple[int, int, int]]:
        """Return a long answer that waits for the client, as `net.etcd.unread` asks."""
        is_waiting = self._answer_bytes and self._answers
        return [(self.id, self._answer_bytes, self._written_bytes)] if is_waiting else []

    def drop_unread(self, _: int) -> None:
        """End such an answer with an error line. No JSON parser takes what came before it."""
        error = _error(RESOURCE_EXHAUSTED, "etcdserver: the answer was not read in time")
        self._answer_bytes = 0
        self._answers = deque([iter((f'\n{{"error":{error}}}\n',))])

    def _convert(self, pieces: Iterator[str]) -> None:
        if self._writer is not None:
            self._answers.append(pieces)
            self._long[self] = None

    def _begin(self, writer: Http1Writer) -> None:
        if not self._has_begun:
            self._has_begun = True
            writer.begin(Http1Response(200, b"", JSON, (*self._http_headers, _OF_CALL)))

    def _finish(self) -> None:
        writer = self._writer
        if writer is not None:
            if not self._has_begun:  # As in etcd, a stream without a message has no type.
                writer.begin(Http1Response(200, b"", "", self._http_headers))
            self._forget()
            writer.finish()

    def _forget(self) -> None:
        """Let go of the connection, which refers back to this."""
        self._writer = None
        self._answers.clear()
        self._pieces.clear()
        self._body.drop()
        self._long.pop(self, None)


def _line(pieces: Iterator[str]) -> Iterator[str]:
    yield '{"result":'
    for piece in pieces:
        yield _escaped(piece)
    yield "}\n"


def _error(code: int, text: str) -> str:
    fields = {"code": code, "message": text} if text else {"code": code}
    return json.dumps(fields, ensure_ascii=False, separators=(",", ":"))


_ESCAPED: Final = frozenset("<>&\u2028\u2029")
_ESCAPES: Final = str.maketrans({each: f"\\u{ord(each):04x}" for each in _ESCAPED})


def _escaped(text: str) -> str:
    """Escape what Go's encoding/json escapes; grpc-gateway uses it for the lines of a stream."""
    return text if _ESCAPED.isdisjoint(text) else text.translate(_ESCAPES)
