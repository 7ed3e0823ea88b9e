"""gRPC's health service. It knows only the service "", which is the whole member."""

from core.model.errors import NOT_FOUND, Failure
from net.etcd.calls import Call, StreamCall
from net.pb import health_pb2

_Health = health_pb2.HealthCheckResponse


class HealthService:
    """Answers Check, List and Watch. Owned by `Maintenance`."""

    def __init__(self) -> None:
        self._status = _Health.SERVING
        self._watches: dict[Call, None] = {}

    def check(self, call: Call, message: bytes) -> None:
        """Answer Check or Watch. A Watch of an unknown service stays open."""
        is_known = not health_pb2.HealthCheckRequest.FromString(message).service
        answer = _Health(status=self._status if is_known else _Health.SERVICE_UNKNOWN)
        if isinstance(call, StreamCall):
            _send(call, answer)
            if is_known:
                self._watches[call] = None
        elif is_known:
            call.reply(answer.SerializeToString())
        else:
            call.fail(Failure(NOT_FOUND, "unknown service"))

    def list(self, call: Call, _message: bytes) -> None:
        """Answer List."""
        statuses = {"": _Health(status=self._status)}
        call.reply(health_pb2.HealthListResponse(statuses=statuses).SerializeToString())

    def set_serving(self, is_serving: bool) -> None:
        """Set the status; send it to the watches if it has changed."""
        status = _Health.SERVING if is_serving else _Health.NOT_SERVING
        if status == self._status:
            return
        self._status = status
        for call in self._watches:
            if not call.over:
                _send(call, _Health(status=status))

    def ended(self, call: Call) -> None:
        """Forget a call whose client is gone."""
        self._watches.pop(call, None)


def _send(call: Call, answer: _Health) -> None:
    call.metrics.sent += 1
    call.connection.send(call.stream, answer.SerializeToString())
