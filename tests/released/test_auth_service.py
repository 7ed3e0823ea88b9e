"""The Auth service still takes requests by name, and a signer of tokens of release 0.1.1."""

from contextlib import closing

from core.auth.permissions import Identity
from net.pb import auth_pb2 as pb
from tests.support.grpc_world import AUTH, GrpcWorld


class PlainSigner:
    """Has the two methods of `SignedTokens` in that release."""

    def sign(self, user: str, auth_revision: int) -> str:
        return f"{user}:{auth_revision}"

    def identity(self, text: str) -> Identity:
        user, _, auth_revision = text.partition(":")
        return Identity(user, int(auth_revision))


def test_requests_begin_by_their_path_and_an_old_signer_gives_tokens(tmp_path) -> None:
    with closing(GrpcWorld(tmp_path)) as world:
        auth, root = world.maintenance.auth, world.connect()
        auth.passwords.cost, auth.credentials.signed = 4, PlainSigner()
        world.maintenance.begin = auth.begin
        root.call(AUTH + "UserAdd", pb.AuthUserAddRequest(name="root", password="secret"))
        root.call(AUTH + "UserGrantRole", pb.AuthUserGrantRoleRequest(user="root", role="root"))
        root.call(AUTH + "AuthEnable", pb.AuthRequest())
        login = pb.AuthenticateRequest(name="root", password="secret")
        root.token = root.call(AUTH + "Authenticate", login).token
        assert root.token == "root:3"
        assert root.call(AUTH + "UserList", pb.AuthRequest()).users == ["root"]
        # Such a token does not show which password it was given for, so a change ends it.
        root.call(AUTH + "RoleAdd", pb.AuthRoleAddRequest(name="any"))
        refusal = root.refused(AUTH + "UserList", pb.AuthRequest())
        assert refusal == (3, "etcdserver: revision of auth store is old")
