"""gRPC calls to members.

Rule: each call has its own channel; an error is a sentence that names the endpoint, never a
traceback.
"""

from __future__ import annotations

import os
import sys
from collections.abc import Callable, Generator, Iterable, Iterator
from contextlib import contextmanager
from itertools import islice
from threading import Event, Thread
from typing import Final, TypeVar

import attrs
import click

# Without this the library writes log lines of its own; it reads the variable when imported.
os.environ.setdefault("GRPC_VERBOSITY", "NONE")

import grpc

from core.model.errors import AUTH_NOT_ENABLED, USER_WITHOUT_PASSWORD
from net.pb import auth_pb2, rpc_pb2
from net.transport.certificates import Kind, fault_in

RECEIVE_BYTES_MAX: Final = (1 << 31) - 1
_OPTION_MAX: Final = (1 << 31) - 1
_AT_A_TIME: Final = 100
"""Below the 100 streams that some servers allow on a connection no request waits."""
_REQUIRES_LEADER: Final = "hasleader", "true"
"""Metadata of etcd's client."""
_INCONCLUSIVE: Final = frozenset(
    (
        grpc.StatusCode.UNAVAILABLE,
        grpc.StatusCode.DEADLINE_EXCEEDED,
        grpc.StatusCode.CANCELLED,
        grpc.StatusCode.INTERNAL,
        grpc.StatusCode.UNKNOWN,
    )
)
"""How gRPC reports a timeout, a member that stops, and a connection or stream that breaks."""
_ANSWER = TypeVar("_ANSWER")


class CallError(Exception):
    """A call that failed; the text names the endpoint."""

    @property
    def is_unimplemented(self) -> bool:
        """Whether the server does not know the method."""
        cause = self.__cause__
        return isinstance(cause, grpc.Call) and cause.code() == grpc.StatusCode.UNIMPLEMENTED

    @property
    def details(self) -> str:
        """The text of the gRPC status alone; empty if there is none."""
        cause = self.__cause__
        return (cause.details() or "") if isinstance(cause, grpc.Call) else ""

    @property
    def is_inconclusive(self) -> bool:
        """Whether the call got no answer, so that it may or may not have had its effect."""
        cause = self.__cause__
        return (
            isinstance(cause, grpc.Call)
            and cause.code() in _INCONCLUSIVE
            and self.details != USER_WITHOUT_PASSWORD.text
        )


@attrs.frozen
class Access:
    """How members are reached."""

    endpoints: tuple[str, ...]
    ca_file: str | None
    cert_file: str | None
    key_file: str | None
    timeout_s: float
    login: tuple[str, str] | None = attrs.field(default=None, repr=False)
    """User name and password; None: the certificate names the user, or there are no users."""
    dial_timeout_s: float = 2.0
    """How long `dialed` waits for the first answer of a member."""
    keepalive_s: tuple[float, float] | None = None
    """After what silence a member is pinged, and how long its answer may take; None: no pings."""

    @property
    def has_certificates(self) -> bool:
        """Whether to use TLS for an endpoint without a scheme."""
        return self.ca_file is not None or self.cert_file is not None


def status(
    access: Access, endpoint: str, metadata: tuple[tuple[str, str], ...] = ()
) -> rpc_pb2.StatusResponse:
    """Ask one member for its status. Raises CallError."""
    with _channel(access, endpoint) as channel:
        call = channel.unary_unary(
            "/etcdserverpb.Maintenance/Status",
            request_serializer=rpc_pb2.StatusRequest.SerializeToString,
            response_deserializer=rpc_pb2.StatusResponse.FromString,
        )
        with _told(access, endpoint):
            told = (*_token(access, channel), *metadata)
            answer: rpc_pb2.StatusResponse = call(
                rpc_pb2.StatusRequest(), timeout=access.timeout_s, metadata=told
            )
            return answer


def snapshot(
    access: Access, endpoint: str, metadata: tuple[tuple[str, str], ...] = ()
) -> Iterator[rpc_pb2.SnapshotResponse]:
    """Yield the parts of a snapshot as one member sends them. Raises CallError.

    The timeout applies to the first answer of the member, not to the transfer.
    """
    status(access, endpoint)
    with _channel(access, endpoint) as channel:
        call = channel.unary_stream(
            "/etcdserverpb.Maintenance/Snapshot",
            request_serializer=rpc_pb2.SnapshotRequest.SerializeToString,
            response_deserializer=rpc_pb2.SnapshotResponse.FromString,
        )
        with _told(access, endpoint):
            told = (*_token(access, channel), *metadata)
            yield from call(rpc_pb2.SnapshotRequest(), metadata=told)


def call(
    access: Access, endpoint: str, method: str, request: bytes, decode: Callable[[bytes], _ANSWER]
) -> _ANSWER:
    """Ask one member with a unary method, `Service/Method` of etcd's. Raises CallError.

    `request` is encoded already. A method of another package is given by its whole path.
    """
    path = _path_of(method)
    with _channel(access, endpoint) as channel:
        asked = channel.unary_unary(path, request_serializer=_as_is, response_deserializer=decode)
        with _told(access, endpoint):
            answer: _ANSWER = asked(
                request, timeout=access.timeout_s, metadata=_token(access, channel)
            )
            return answer


class Connection:
    """A connection to one member, for many requests."""

    def __init__(self, access: Access, endpoint: str, channel: grpc.Channel) -> None:
        self._access = access
        self._endpoint = endpoint
        self._channel = channel
        with _told(access, endpoint):
            self._metadata = _token(access, channel)

    @property
    def endpoint(self) -> str:
        """The member's address, as it was given."""
        return self._endpoint

    def ask(self, method: str, request: bytes, decode: Callable[[bytes], _ANSWER]) -> _ANSWER:
        """Do the same as `call`."""
        return self.ask_each(method, [request], decode)[0]

    def ask_each(
        self, method: str, requests: Iterable[bytes], decode: Callable[[bytes], _ANSWER]
    ) -> list[_ANSWER]:
        """Send requests, some at a time, without a wait for each; return all answers in order."""
        asked = self._channel.unary_unary(
            _path_of(method), request_serializer=_as_is, response_deserializer=decode
        )
        timeout_s, metadata = self._access.timeout_s, self._metadata
        answers: list[_ANSWER] = []
        waiting = iter(requests)
        with _told(self._access, self._endpoint):
            while some := list(islice(waiting, _AT_A_TIME)):
                calls = [asked.future(each, timeout=timeout_s, metadata=metadata) for each in some]
                answers += [each.result() for each in calls]
        return answers

    def ask_in_parts(
        self, method: str, parts: Iterable[bytes], decode: Callable[[bytes], _ANSWER]
    ) -> _ANSWER:
        """Send one request as a stream of messages, and return its answer."""
        asked = self._channel.stream_unary(
            _path_of(method), request_serializer=_as_is, response_deserializer=decode
        )
        with _told(self._access, self._endpoint):
            answer: _ANSWER = asked(
                iter(parts), timeout=self._access.timeout_s, metadata=self._metadata
            )
            return answer

    def watch(
        self, request: rpc_pb2.WatchRequest, *, progress_s: float | None = None
    ) -> Iterator[rpc_pb2.WatchResponse]:
        """Begin one watch; yield what the member sends, until the connection is closed.

        A member that loses its leader ends it, since it would fall behind unnoticed. `progress_s`
        is the time between two requests for a progress notification; None: none is sent.
        """
        watch = self._channel.stream_stream(
            "/etcdserverpb.Watch/Watch",
            request_serializer=rpc_pb2.WatchRequest.SerializeToString,
            response_deserializer=rpc_pb2.WatchResponse.FromString,
        )
        ended = Event()

        def requests() -> Iterator[rpc_pb2.WatchRequest]:
            yield request
            # etcd ends the watch once there are no further requests.
            while not ended.wait(progress_s):
                yield rpc_pb2.WatchRequest(progress_request=rpc_pb2.WatchProgressRequest())

        responses = watch(requests(), metadata=(*self._metadata, _REQUIRES_LEADER))
        try:
            with _told(self._access, self._endpoint):
                yield from responses
        finally:
            ended.set()
            responses.cancel()

    def close(self) -> None:
        """End all requests; those of other threads raise CallError."""
        self._channel.close()


@contextmanager
def connected(access: Access, endpoint: str) -> Generator[Connection]:
    """Connect to one member. Raises CallError."""
    with _channel(access, endpoint) as channel:
        yield Connection(access, endpoint, channel)


@contextmanager
def dialed(access: Access, endpoint: str, *, needs_leader: bool) -> Generator[Connection]:
    """Connect to a member that answers now, and knows a leader if it must. Raises CallError.

    gRPC does not say whether a failed request was sent. So a request without effect goes first: if
    that one fails, the caller may safely turn to another member.
    """
    with _channel(access, endpoint) as channel:
        check = channel.unary_unary(
            "/grpc.health.v1.Health/Check", request_serializer=_as_is, response_deserializer=_as_is
        )
        metadata = (_REQUIRES_LEADER,) if needs_leader else ()
        try:
            with _told(access, endpoint):
                check(b"", timeout=access.dial_timeout_s, metadata=metadata)
        except CallError as fault:
            # A refusal, as by a learner or a server without this method, is an answer too.
            if fault.is_inconclusive:
                raise
        yield Connection(access, endpoint, channel)


def _token(access: Access, channel: grpc.Channel) -> tuple[tuple[str, str], ...]:
    """Log in, if there is a user; return the metadata for the next call on the channel."""
    if access.login is None:
        return ()
    name, password = access.login
    log_in = channel.unary_unary(
        "/etcdserverpb.Auth/Authenticate",
        request_serializer=auth_pb2.AuthenticateRequest.SerializeToString,
        response_deserializer=auth_pb2.AuthenticateResponse.FromString,
    )
    request = auth_pb2.AuthenticateRequest(name=name, password=password)
    try:
        answer: auth_pb2.AuthenticateResponse = log_in(request, timeout=access.timeout_s)
    except grpc.RpcError as fault:
        # As in etcd's client: the same command works before users are enabled.
        if isinstance(fault, grpc.Call) and fault.details() == AUTH_NOT_ENABLED.text:
            return ()
        raise
    return (("token", answer.token),)


def _path_of(method: str) -> str:
    return method if method.startswith("/") else f"/etcdserverpb.{method}"


def _as_is(request: bytes) -> bytes:
    return request


def reachable(access: Access) -> tuple[str, rpc_pb2.StatusResponse]:
    """Return the first endpoint that answers, and its status. Raises CallError.

    For changes: they are sent once, to a member that answers, since a retry might apply them twice.
    """
    faults: list[str] = []
    for endpoint in access.endpoints:
        try:
            return endpoint, status(access, endpoint)
        except CallError as fault:
            faults.append(str(fault))
    raise CallError("; ".join(faults))


@contextmanager
def _channel(access: Access, endpoint: str) -> Generator[grpc.Channel]:
    target, has_tls = target_of(endpoint, has_certificates=access.has_certificates)
    options = [
        ("grpc.max_receive_message_length", RECEIVE_BYTES_MAX),
        ("grpc.enable_http_proxy", 0),
        # Else a new channel inherits the backoff of an earlier one to the same member.
        ("grpc.use_local_subchannel_pool", 1),
    ]
    if access.keepalive_s is not None:
        time_ms, timeout_ms = (min(int(1000 * s) + 1, _OPTION_MAX) for s in access.keepalive_s)
        options += [
            ("grpc.keepalive_time_ms", time_ms),
            ("grpc.keepalive_timeout_ms", timeout_ms),
            ("grpc.http2.ping_timeout_ms", timeout_ms),
            ("grpc.http2.max_pings_without_data", 0),
        ]
    if has_tls:
        credentials = grpc.ssl_channel_credentials(
            root_certificates=_pem(access.ca_file, "certificate"),
            private_key=_pem(access.key_file, "private key"),
            certificate_chain=_pem(access.cert_file, "certificate"),
        )
        channel = grpc.secure_channel(target, credentials, options=options)
    else:
        channel = grpc.insecure_channel(target, options=options)
    try:
        yield channel
    finally:
        if isinstance(sys.exception(), KeyboardInterrupt):
            # Closing waits for all calls, and for ever for one that gRPC had only half begun.
            closer = Thread(target=channel.close, daemon=True)
            closer.start()
            closer.join(timeout=1.0)
        else:
            channel.close()


@contextmanager
def _told(access: Access, endpoint: str) -> Generator[None]:
    """Convert a gRPC error to a CallError, with advice."""
    try:
        yield
    except grpc.RpcError as fault:
        if not isinstance(fault, grpc.Call):
            raise
        code, details = fault.code(), fault.details() or ""
        hint = _hint(access, endpoint, details) if code == grpc.StatusCode.UNAVAILABLE else ""
        raise CallError(f"{endpoint}: {code.name}: {details}{hint}") from fault


def _hint(access: Access, endpoint: str, details: str) -> str:
    """Return advice for a server that answered in an unexpected way."""
    if details.startswith("etcdserver: "):
        return ""
    if any(absent in details for absent in ("refused", "No such file", "timed out")):
        return ""
    has_tls = target_of(endpoint, has_certificates=access.has_certificates)[1]
    if not has_tls:
        return "; if the member uses TLS, write https:// and give --cacert"
    if access.cert_file is None:
        return "; if the member requires a client certificate, give --cert and --key"
    return "; do --cacert, --cert and --key belong to this member?"


def target_of(endpoint: str, *, has_certificates: bool) -> tuple[str, bool]:
    """Return the gRPC target of an endpoint, and whether it uses TLS.

    The path of a socket file is not decoded, as in the listeners of members.
    """
    scheme, separator, rest = endpoint.partition("://")
    if not separator:
        return endpoint, has_certificates
    if scheme in ("unix", "unixs"):
        name = f"unix-abstract:{rest[1:]}" if rest.startswith("@") else f"unix:{rest}"
        return name, scheme == "unixs"
    if scheme not in ("http", "https"):
        raise click.UsageError(
            f'--endpoints: "{endpoint}" begins with "{scheme}": write host:port, http://, '
            "https:// or unix://."
        )
    return rest.removesuffix("/"), scheme == "https"


def _pem(path: str | None, kind: Kind) -> bytes | None:
    """Read a certificate or key for gRPC, and check it: gRPC does not report what is wrong."""
    if path is None:
        return None
    fault = fault_in(path, kind)
    if fault is not None:
        raise CallError(f"{fault}.")
    with open(path, "rb") as file:
        return file.read()
