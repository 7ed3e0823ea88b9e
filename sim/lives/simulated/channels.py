"""What Trine's commands use of `grpc`, on simulated sockets and the simulator's HTTP/2 client."""

import ssl
import time
from collections import deque
from collections.abc import Callable, Iterable, Iterator, Sequence
from functools import lru_cache, partial
from tempfile import NamedTemporaryFile
from typing import Any, Final

import grpc

from sim.client_wire.http2 import Http2Client
from sim.lives.simulated.sockets import Socket, create_connection

Coder = Callable[[Any], Any]
Metadata = Sequence[tuple[str, str]]
_CODES: Final = {each.value[0]: each for each in grpc.StatusCode}
_LATE: Final = grpc.StatusCode.DEADLINE_EXCEEDED.value[0]
_RECV_BYTES: Final = 1 << 16


class _Failed(grpc.RpcError):  # type: ignore[misc]  # grpc has no types for mypy
    """A call's status other than OK."""

    def __init__(self, code: int, text: str) -> None:
        super().__init__(text)
        self._code, self._text = code, text

    def code(self) -> grpc.StatusCode:
        return _CODES[self._code]

    def details(self) -> str:
        return self._text


grpc.Call.register(_Failed)


class _Call:
    """One call. It is an iterator of its responses, and a future of its only one."""

    def __init__(self, channel: "Channel", decode: Coder, timeout_s: float | None) -> None:
        self._channel, self._decode = channel, decode
        self._end_s = None if timeout_s is None else time.monotonic() + timeout_s
        self._messages: deque[bytes] = deque()
        self._status: tuple[int, str] | None = None
        self.stream_id = 0

    def message(self, data: bytes) -> None:
        self._messages.append(data)

    def ended(self, code: int, text: str) -> None:
        self._status = self._status or (code, text)

    def __iter__(self) -> Iterator[Any]:
        while self._messages or self._status is None:
            if self._messages:
                yield self._decode(self._messages.popleft())
            elif not self._channel.receive(self._end_s):
                self.cancel()
                self.ended(_LATE, "Deadline Exceeded")
        if self._status[0]:
            raise _Failed(*self._status)

    def result(self) -> Any:
        (only,) = self
        return only

    def cancel(self) -> None:
        self._channel.http2.cancel(self.stream_id)
        self._channel.flush()


class _Method:
    """A method with one request, or with a stream of requests that ends at once."""

    def __init__(self, begin: Callable[..., _Call], *, has_many: bool = False) -> None:
        self._begin, self._has_many = begin, has_many

    def __call__(self, request: Any, **options: Any) -> Any:
        return self.future(request, **options).result()

    def future(self, request: Any, **options: Any) -> _Call:
        return self._begin(list(request) if self._has_many else [request], **options)


class Channel:
    """A `grpc.Channel`. `spawn` runs a blocking call beside the caller."""

    def __init__(
        self,
        spawn: Callable[[Callable[[], None]], None],
        target: str,
        credentials: ssl.SSLContext | None = None,
        options: object = (),
    ) -> None:
        self._spawn, self._target, self._credentials = spawn, target, credentials
        self._socket: Socket | None = None
        self.http2 = Http2Client()

    def unary_unary(self, path: str, **coders: Any) -> _Method:
        """Return a method with one request and one response."""
        return _Method(partial(self._begin, path, **coders))

    def stream_unary(self, path: str, **coders: Any) -> _Method:
        """Return a method with several requests and one response."""
        return _Method(partial(self._begin, path, **coders), has_many=True)

    def unary_stream(self, path: str, **coders: Any) -> Callable[..., _Call]:
        """Return a method with one request and several responses."""
        return self.unary_unary(path, **coders).future

    def stream_stream(self, path: str, **coders: Any) -> Callable[..., _Call]:
        """Return a method whose requests may block."""

        def begin(requests: Iterable[Any], **options: Any) -> _Call:
            def send() -> None:
                for each in requests:
                    self.http2.send(call.stream_id, coders["request_serializer"](each))
                    self.flush()

            call = self._begin(path, [], **coders, **options)
            self._spawn(send)
            return call

        return begin

    def close(self) -> None:
        """End all calls."""
        self._lose("Channel closed!")

    def flush(self) -> None:
        """Send what the calls have written."""
        try:
            if self._socket is not None:
                self._socket.sendall(self.http2.take())
        except OSError as error:
            self._lose(str(error))

    def receive(self, end_s: float | None) -> bool:
        """Wait for bytes, and pass them to the calls; return False if the time is up."""
        assert self._socket is not None, "the loss of a connection ends its calls"
        self._socket.settimeout(None if end_s is None else end_s - time.monotonic())
        try:
            data = self._socket.recv(_RECV_BYTES)
        except TimeoutError:
            return False
        except OSError as error:
            self._lose(str(error))
            return True
        self.http2.feed(data) if data else self._lose("Socket closed")
        self.flush()
        return True

    def _begin(
        self,
        path: str,
        requests: Sequence[Any],
        *,
        request_serializer: Coder,
        response_deserializer: Coder,
        timeout: float | None = None,
        metadata: Metadata = (),
    ) -> _Call:
        names = {name for name, _ in metadata}
        assert names <= {"hasleader"}, f"the simulated client cannot send {names}"
        call = _Call(self, response_deserializer, timeout)
        fault = self._connect()
        timeout_ms = int(1000 * (timeout or 0))
        call.stream_id = self.http2.call(
            path, call, timeout_ms=timeout_ms, wants_leader=bool(names)
        )
        for number, each in enumerate(requests, 1):
            self.http2.send(call.stream_id, request_serializer(each), ends=number == len(requests))
        self._lose(fault) if fault else self.flush()
        return call

    def _connect(self) -> str:
        """Connect unless it is connected; return why that failed, or ""."""
        if self._socket is None:
            host, _, port = self._target.rpartition(":")
            try:
                self._socket = create_connection((host, int(port)))
                if self._credentials is not None:
                    self._socket.secured(self._credentials, host)
            except OSError as error:
                return f"failed to connect to all addresses; last error: {error}"
        return ""

    def _lose(self, reason: str) -> None:
        socket, self._socket = self._socket, None
        if socket is not None:
            socket.close()
        lost, self.http2 = self.http2, Http2Client()
        lost.lost(reason)


@lru_cache(maxsize=4)
def credentials(
    root_certificates: bytes, private_key: bytes, certificate_chain: bytes
) -> ssl.SSLContext:
    """Do as `grpc.ssl_channel_credentials`."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.set_alpn_protocols(["h2"])
    context.load_verify_locations(cadata=root_certificates.decode())
    with NamedTemporaryFile(buffering=0) as file:
        file.write(private_key + certificate_chain)
        context.load_cert_chain(file.name)
    return context
