"""Sends a request as it was drawn, on a connection of its own, and says how it ended.

The outcome is a status such as `grpc 0` or `http 400`, or `closed`, or `unanswered`.
"""

import socket
import ssl
import struct
import time
from collections.abc import Callable
from contextlib import suppress

import h2.config
import h2.connection
import h2.events
import h2.exceptions
import hpack

from tests.entrances.catalogue import Protocol
from tests.entrances.drawing import Ending, Request

CLOSED, UNANSWERED = "closed", "unanswered"
SUCCESSES = ("grpc 0", "http 200")
GLANCE_S = 0.05
_LOOK_S = 0.25
_CONNECTIONS_MAX = 40
_WINDOW_BYTES = 1 << 30
_HUFFMAN_BYTES_MAX = 1_000
_NO_LINGER = struct.pack("ii", 1, 0)
_UNCHECKED = h2.config.H2Configuration(
    validate_outbound_headers=False,
    normalize_outbound_headers=False,
    validate_inbound_headers=False,
)


class _Encoder(hpack.Encoder):
    """Leaves long headers as they are: hpack's time for Huffman codes grows with the square."""

    def add(self, to_add: tuple[bytes, bytes], sensitive: bool, huffman: bool = False) -> bytes:
        return super().add(to_add, sensitive, huffman and len(to_add[1]) <= _HUFFMAN_BYTES_MAX)


class Sender:
    """Owns the connections that requests leave open."""

    def __init__(
        self, connect: Callable[[Request], socket.socket], look: Callable[[], None], wait_s: float
    ) -> None:
        """`look` is called while a request waits, and may raise. `wait_s`: the longest wait."""
        self._connect = connect
        self._look = look
        self._wait_s = wait_s
        self._held: list[socket.socket] = []

    def send(self, request: Request) -> str:
        """Send a request; return its outcome."""
        opened: list[socket.socket] = []
        is_grpc = request.entrance.protocol is Protocol.GRPC
        try:
            for _ in range(1 if is_grpc else min(request.copies, _CONNECTIONS_MAX)):
                opened.append(self._connect(request))
                opened[-1].settimeout(self._wait_s)
                if request.ending is Ending.RESET:
                    opened[-1].setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, _NO_LINGER)
                    if not is_grpc:
                        self._reset(opened[-1], request)
            return self._call(opened[0], request) if is_grpc else self._exchange(opened, request)
        except TimeoutError:
            return UNANSWERED
        except (OSError, h2.exceptions.ProtocolError):
            return CLOSED
        finally:
            kept = 1 if request.ending is Ending.HOLD else 0
            self._held += opened[:kept]
            for each in opened[kept:]:
                each.close()

    def release(self) -> None:
        """Close the connections that were held."""
        while self._held:
            self._held.pop().close()

    def _reset(self, sock: socket.socket, request: Request) -> None:
        with sock, suppress(ConnectionError, ssl.SSLError):
            sock.sendall(request.data)

    def _exchange(self, opened: list[socket.socket], request: Request) -> str:
        if request.ending is Ending.RESET:
            return UNANSWERED
        for each in opened:
            # A member may answer and close before it has read all.
            with suppress(ConnectionError, ssl.SSLError):
                each.sendall(request.data)
        if request.ending is Ending.CANCEL:
            socket.socket.shutdown(opened[0], socket.SHUT_WR)
        until, first = self._deadline(request), b""
        for each in opened:
            with suppress(ConnectionError, ssl.SSLError):
                while data := self._receive(each, until):
                    first = first or data
        if first.startswith(b"HTTP/1."):
            return f"http {first[9:12].decode()}"
        return "frame" if first else CLOSED if time.monotonic() < until else UNANSWERED

    def _call(self, sock: socket.socket, request: Request) -> str:
        client = h2.connection.H2Connection(_UNCHECKED)
        client.encoder = _Encoder()
        client.initiate_connection()
        client.increment_flow_control_window(_WINDOW_BYTES)
        outcomes: dict[int, str] = {}
        streams = range(1, 2 * request.copies, 2)
        until = time.monotonic() + self._wait_s

        def hear(until: float) -> bool:
            sock.settimeout(self._wait_s)
            sock.sendall(client.data_to_send())
            data = self._receive(sock, until)
            if data == b"":
                raise ConnectionResetError
            for event in client.receive_data(data or b""):
                _note(client, event, outcomes)
            return data is not None

        for stream in streams:
            client.send_headers(stream, request.headers)
            left = memoryview(request.data)
            while left and stream not in outcomes:
                room = min(client.local_flow_control_window(stream), client.max_outbound_frame_size)
                if room > 0:
                    client.send_data(stream, bytes(left[:room]))
                    left = left[room:]
                elif not hear(until):
                    return UNANSWERED
            if stream not in outcomes and not request.entrance.takes_stream:
                client.end_stream(stream)
            if stream not in outcomes and request.ending is Ending.CANCEL:
                client.reset_stream(stream)
        until = self._deadline(request)
        while len(outcomes) < len(streams) and hear(until):
            pass
        return next(iter(outcomes.values()), UNANSWERED)

    def _deadline(self, request: Request) -> float:
        wait_s = {Ending.WAIT: self._wait_s, Ending.GLANCE: GLANCE_S}.get(request.ending, 0)
        return time.monotonic() + wait_s

    def _receive(self, sock: socket.socket, until: float) -> bytes | None:
        """Return the next bytes, which are empty at the end; None if the time is over."""
        while (left_s := until - time.monotonic()) > 0:
            sock.settimeout(min(left_s, _LOOK_S))
            try:
                return sock.recv(1 << 20)
            except TimeoutError:
                self._look()
        return None


def _note(client: h2.connection.H2Connection, event: object, outcomes: dict[int, str]) -> None:
    match event:
        case h2.events.DataReceived():
            client.acknowledge_received_data(event.flow_controlled_length, event.stream_id)
        case h2.events.ResponseReceived() | h2.events.TrailersReceived():
            headers = dict(event.headers)
            if b"grpc-status" in headers:
                outcomes[event.stream_id] = f"grpc {headers[b'grpc-status'].decode()}"
        case h2.events.StreamReset() | h2.events.StreamEnded():
            outcomes.setdefault(event.stream_id, CLOSED)
