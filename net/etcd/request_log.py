"""Logs every request with its duration, if `--debug` is given.

`LoggedServices` replaces `Services`, and each request sees its connection through `_Logged`, which
logs the answer. A member with a higher log level therefore runs none of this code. Values are not
logged, only their size, as in `net/observe/slow_requests.py`.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any, Final

from core.model.errors import CANCELED, INTERNAL_ERROR
from net.etcd.calls import AnyConnection, AnyStream, Call
from net.etcd.services import Services
from net.observe import duration
from net.observe.metrics import GRPC_CODES
from net.observe.slow_requests import summary
from net.observe.telemetry import Logger

_NS_PER_US: Final = 1_000
_OK: Final = 0


class LoggedServices(Services):
    """Services that log each request when it ends."""

    def __init__(self, log: Logger, now_us: Callable[[], int], *args: Any, **settings: Any) -> None:
        """`args` and `settings` are those of Services."""
        super().__init__(*args, **settings)
        self._request_log = log
        self._now_us = now_us

    @property
    def passes_requests_on(self) -> bool:
        """Never: each request gets a connection that logs its answer."""
        return False

    def request(self, connection: AnyConnection, stream: AnyStream, message: bytes) -> None:
        super().request(self._logged(connection, stream, message), stream, message)

    def opened(self, connection: AnyConnection, stream: AnyStream) -> None:
        super().opened(self._logged(connection, stream, b""), stream)

    def cancelled(self, connection: AnyConnection, stream: AnyStream) -> None:
        call = stream.state
        super().cancelled(connection, stream)
        if isinstance(call, Call) and isinstance(call.connection, _Logged):
            self.boundary.run(call, call.connection.log, CANCELED)

    def _logged(self, connection: AnyConnection, stream: AnyStream, message: bytes) -> Any:
        return _Logged(connection, stream, message, self._request_log, self._now_us)


class _Logged:
    """Wraps the connection for one request: logs its answer, and forwards everything else."""

    def __init__(
        self,
        connection: AnyConnection,
        stream: AnyStream,
        message: bytes,
        log: Logger,
        now_us: Callable[[], int],
    ) -> None:
        self._connection = connection
        self._path: str = stream.method.name
        self._message = message
        self._log = log
        self._now_us = now_us
        self._began_us = now_us()

    def __getattr__(self, name: str) -> Any:
        return getattr(self._connection, name)

    def respond(self, stream: AnyStream, message: bytes) -> None:
        """Answer a unary request."""
        self._connection.respond(stream, message)
        self.log(_OK, len(message))

    def respond_parts(self, stream: AnyStream, parts: Sequence[Any], size: int) -> None:
        """Answer a unary request with a message in parts."""
        self._connection.respond_parts(stream, parts, size)
        self.log(_OK, size)

    def finish(self, stream: AnyStream) -> None:
        """End a stream with status OK."""
        self._connection.finish(stream)
        self.log(_OK)

    def fail(self, stream: AnyStream, code: int, text: str) -> None:
        """End a request with an error status."""
        self._connection.fail(stream, code, text)
        if (code, text) == INTERNAL_ERROR:
            self._message = b""  # Describing it may be what has failed.
        self.log(code, error=text)

    def log(self, code: int, size_bytes: int | None = None, error: str | None = None) -> None:
        """Write the log line of this request."""
        self._log.debug_lazily("request", lambda: self._fields(code, size_bytes, error))

    def _fields(self, code: int, size_bytes: int | None, error: str | None) -> dict[str, object]:
        took_us = self._now_us() - self._began_us
        fields: dict[str, object] = {
            "method": self._path,
            "took": duration.text_of(took_us * _NS_PER_US),
            "code": GRPC_CODES[code],
            "remote": str(self._connection.owner),
            "request": summary(self._path, self._message),
        }
        if size_bytes is not None:
            fields["response_bytes"] = size_bytes
        if error is not None:
            fields["error"] = error
        return fields
