"""Every entrance of a member: gRPC methods, routes of the gateway, other routes, greetings, TLS.

Methods and the gateway's routes come from the descriptors. The other routes are listed here, and
`test_catalogue.py` holds all of them against the source.
"""

from enum import Enum, auto
from importlib import import_module

from attrs import field, frozen

from net.gateway.routes import ROUTES
from tests.entrances.shapes import Field, Type, fields_of
from tests.support.members import CHECKOUT


class Listener(Enum):
    """Where a member listens."""

    CLIENT = auto()
    SECURE = auto()
    """The client port with TLS. Every entrance of CLIENT is also tried here."""
    METRICS = auto()
    PEER = auto()
    SOCKET = auto()


class Protocol(Enum):
    """What is spoken at an entrance."""

    GRPC = auto()
    GATEWAY = auto()
    GET = auto()
    POST = auto()
    GREETING = auto()
    HANDSHAKE = auto()
    """TLS that no request follows."""


@frozen
class Entrance:
    """One way into a member."""

    protocol: Protocol
    listener: Listener
    path: str
    group: str
    """Entrances of one group are turned on together."""
    action: str = ""
    """The name of the RPC that it amounts to, if there is one."""
    fields: list[Field] = field(factory=list, eq=False, repr=False)
    takes_stream: bool = False

    def __str__(self) -> str:
        return f"{self.protocol.name.lower()} {self.listener.name.lower()} {self.path}".strip()

    @property
    def may_never_answer(self) -> bool:
        """Whether a correct member may keep a request open for ever."""
        waits = self.action in ("Watch", "LeaseKeepAlive", "Observe", "Lock", "Campaign")
        return waits or self.group == "Greeting"

    @property
    def needs_tokens(self) -> bool:
        """Whether only a cluster that is joined by tokens has it."""
        return self.group == "Trust"


def _methods() -> list[Entrance]:
    protos = sorted((CHECKOUT / "net" / "pb").glob("*.proto"))
    files = [import_module(f"net.pb.{proto.stem}_pb2").DESCRIPTOR for proto in protos]
    return [
        Entrance(
            Protocol.GRPC,
            Listener.CLIENT,
            f"/{service.full_name}/{method.name}",
            service.name,
            method.name,
            fields_of(method.input_type),
            method.client_streaming,
        )
        for file in files
        for service in file.services_by_name.values()
        for method in service.methods
    ]


def _gateway(methods: list[Entrance]) -> list[Entrance]:
    by_path = {each.path.encode(): each for each in methods}
    return [
        Entrance(Protocol.GATEWAY, rpc.listener, path, rpc.group, rpc.action, rpc.fields,
                 rpc.takes_stream)
        for path, route in ROUTES.items()
        for rpc in [by_path[route.method]]
    ]  # fmt: skip


_PROBES = (
    "/metrics", "/version", "/health", "/livez", "/livez/serializable_read", "/readyz",
    "/readyz/data_corruption", "/readyz/serializable_read", "/readyz/linearizable_read",
    "/readyz/non_learner",
)  # fmt: skip
_VIEWS = ("/members", "/control/cluster", "/control/describe")
_PAGES = {
    Listener.CLIENT: (*_PROBES, "/debug/vars"),
    Listener.METRICS: (*_PROBES, "/", "/status"),
    Listener.PEER: (*_VIEWS, "/control/vitals", "/control/watchers"),
    Listener.SOCKET: (*_PROBES, *_VIEWS, "/", "/status"),
}

_ID, _NAME, _KEY = (Field(name, Type.TEXT) for name in ("id", "name", "key"))
_URLS = Field("peerURLs", Type.TEXT, is_repeated=True)
_TTL = Field("ttl", Type.NUMBER)
_CONTROL = {
    "/control/join": ("Cluster", "MemberAdd", [_URLS]),
    "/control/remove": ("Cluster", "MemberRemove", [_ID]),
    "/control/promote": ("Cluster", "MemberPromote", [_ID]),
    "/control/update": ("Cluster", "MemberUpdate", [_ID, _URLS]),
    "/control/transfer": ("Maintenance", "MoveLeader", [_ID]),
    "/control/sql": ("SQL", "", [Field("statement", Type.TEXT), Field("database", Type.TEXT)]),
    "/control/trust/create-token": ("Trust", "", [_NAME, _TTL]),
    "/control/trust/list-tokens": ("Trust", "", []),
    "/control/trust/revoke-token": ("Trust", "", [_NAME]),
    "/control/trust/certify": ("Trust", "", [_NAME, _KEY, _TTL, Field("renews", Type.BOOL)]),
    "/control/trust/list-keys": ("Trust", "", []),
    "/control/trust/revoke-key": ("Trust", "", [_NAME]),
    "/control/trust/copy": ("Trust", "", []),
}
FOR_GUESTS = {
    "/join": (
        "Trust",
        "MemberAdd",
        [Field("secret", Type.TEXT), _URLS, _KEY, Field("signature", Type.TEXT)],
    ),
    "/join/removed": ("Trust", "", [_ID]),
}
"""The routes for connections without a certificate."""

_METHODS = _methods()
ENTRANCES = (
    *_METHODS,
    *_gateway(_METHODS),
    *(Entrance(Protocol.GET, at, path, "Pages") for at, paths in _PAGES.items() for path in paths),
    *(
        Entrance(Protocol.POST, at, path, *rest)
        for path, rest in _CONTROL.items()
        for at in (Listener.SOCKET, Listener.PEER)
    ),
    *(Entrance(Protocol.POST, Listener.PEER, path, *rest) for path, rest in FOR_GUESTS.items()),
    Entrance(Protocol.GREETING, Listener.PEER, "", "Greeting"),
    *(Entrance(Protocol.HANDSHAKE, at, "", "Greeting") for at in (Listener.SECURE, Listener.PEER)),
)
