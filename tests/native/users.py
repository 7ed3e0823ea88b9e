"""Users for a client port in memory, with tokens that are the same in each run."""

from core.auth.permissions import Identity
from net.pb import auth_pb2 as pb
from tests.support.grpc_world import AUTH, GrpcWorld

NAMES = ("root", "zo\xeb", "nobody")


class PlainTokens:
    """Takes `NUMBER.REVISION` for a token of that one of NAMES."""

    def identity(self, text: str) -> Identity | None:
        number, _, revision = text.partition(".")
        is_token = number in ("0", "1", "2") and revision.isdecimal()
        return Identity(NAMES[int(number)], int(revision)) if is_token else None

    def is_for(self, text: str, password_hash: bytes) -> bool:
        return text.startswith("1")


def enable_users(world: GrpcWorld) -> list[bytes]:
    """Enable auth; the second user may use the keys from a to c. Return good and bad tokens."""
    world.maintenance.auth.credentials.signed = PlainTokens()
    client = world.connect()
    client.call(AUTH + "RoleAdd", pb.AuthRoleAddRequest(name="some"))
    span = {"permType": "READWRITE", "key": b"a", "range_end": b"c"}
    grant = pb.AuthRoleGrantPermissionRequest(name="some", perm=span)
    client.call(AUTH + "RoleGrantPermission", grant)
    for name, role in zip(NAMES, ("root", "some"), strict=False):
        user = pb.AuthUserAddRequest(name=name, options={"no_password": True})
        client.call(AUTH + "UserAdd", user)
        client.call(AUTH + "UserGrantRole", pb.AuthUserGrantRoleRequest(user=name, role=role))
    client.call(AUTH + "AuthEnable", pb.AuthRequest())
    now = world.inner.node.state.auth.revision
    good = [b"0.%d" % now, b"1.%d" % now]
    return [*good * 3, b"2.%d" % now, b"0.1", b"1.1", b"forged", b""]
