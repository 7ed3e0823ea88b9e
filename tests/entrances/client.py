"""An honest gRPC client of all members, which logs in whenever its token is refused."""

from collections.abc import Sequence

import grpc
from google.protobuf.message import Message
from google.protobuf.message_factory import GetMessageClass

from net.pb import auth_pb2, rpc_pb2
from tests.entrances.scene import PASSWORD

_METHODS = {
    method.name: method
    for file in (rpc_pb2, auth_pb2)
    for service in file.DESCRIPTOR.services_by_name.values()
    for method in service.methods
}
_OPTIONS = (
    ("grpc.enable_http_proxy", 0),
    ("grpc.use_local_subchannel_pool", 1),
    ("grpc.max_receive_message_length", -1),
    ("grpc.initial_reconnect_backoff_ms", 100),
    ("grpc.max_reconnect_backoff_ms", 100),
)
_NEEDS_LOGIN = ("invalid auth token", "user name is empty", "revision of auth store is old")


class Client:
    """Calls methods by name, as one user."""

    def __init__(self, endpoints: Sequence[str], user: str, timeout_s: float) -> None:
        self._channels = [grpc.insecure_channel(each, _OPTIONS) for each in endpoints]
        self._user = user
        self._timeout_s = timeout_s
        self._token = ""

    def call(self, member: int, method: str, /, **fields: object) -> Message:
        """Return the answer of a unary method. Raises grpc.RpcError."""
        try:
            return self._call(member, method, fields, self._token)
        except grpc.RpcError as error:
            if not says(error, *_NEEDS_LOGIN):
                raise
        self._token = self.login(member, self._user)
        return self._call(member, method, fields, self._token)

    def login(self, member: int, user: str) -> str:
        """Return a token; "" while auth is disabled. Raises grpc.RpcError."""
        try:
            return self._call(member, "Authenticate", {"name": user, "password": PASSWORD}).token
        except grpc.RpcError as error:
            if says(error, "authentication is not enabled"):
                return ""
            raise

    def close(self) -> None:
        """Close the connections; calls under way fail."""
        for channel in self._channels:
            channel.close()

    def _call(self, member: int, name: str, fields: dict, token: str = "") -> Message:
        method = _METHODS[name]
        call = self._channels[member].unary_unary(f"/{method.containing_service.full_name}/{name}")
        request = GetMessageClass(method.input_type)(**fields).SerializeToString()
        metadata = [("token", token)] if token else []
        answer = call(request, timeout=self._timeout_s, metadata=metadata)
        return GetMessageClass(method.output_type).FromString(answer)


def says(error: grpc.RpcError, *texts: str) -> bool:
    """Whether the error has one of these texts."""
    return any(text in (error.details() or "") for text in texts)
