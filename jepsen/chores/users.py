"""Chore "users": users come and go, and no member lets one read after its right was taken away.

Auth is enabled for the whole run. The run's own clients are root, by their certificate. The users
of this chore log in with passwords, and only read, so the history knows every write.
"""

from functools import partial
from random import Random
from typing import ClassVar, Final

from attrs import define, field

from jepsen.environment.cluster import Cluster, ClusterError, Need
from jepsen.nemesis.admin_requests import ask, retry
from jepsen.nemesis.fault import FindingError
from net.pb import auth_pb2, rpc_pb2 as pb

AUTH: Final = "/etcdserverpb.Auth/"
ROOT: Final = "root"
PASSWORD: Final = "of-this-run"
KEY: Final = b"of-users"
READ: Final = "READ"
"""The type of a permission."""
DENIED: Final = "permission denied"
FINISH_S: Final = 30.0

Change = (
    auth_pb2.AuthRequest
    | auth_pb2.AuthUserAddRequest
    | auth_pb2.AuthRoleAddRequest
    | auth_pb2.AuthUserGrantRoleRequest
    | auth_pb2.AuthUserRevokeRoleRequest
    | auth_pb2.AuthRoleGrantPermissionRequest
)


@define(eq=False)
class Users:
    """Adds a user with a role, lets it read, takes the role away, and lets it try again."""

    name: ClassVar[str] = "users"
    needs: ClassVar[frozenset[Need]] = frozenset({Need.PROCESSES, Need.CERTIFICATES})
    wishes: ClassVar[frozenset[Need]] = frozenset()
    every_s: ClassVar[float] = 4.0
    _turns: int = 0
    _added: set[str] = field(factory=set[str])
    """Users whose addition was acknowledged."""

    def prepare(self, cluster: Cluster) -> None:
        """Add root, and enable auth."""
        endpoint = cluster.client_endpoint(0)
        self._add(endpoint, ROOT)
        _change(endpoint, "AuthEnable", auth_pb2.AuthRequest())

    def perform(self, cluster: Cluster, chance: Random) -> None:
        """Change rights through one member, and use them on another."""
        changed, used = (cluster.client_endpoint(chance.randrange(cluster.size)) for _ in range(2))
        self._turns += 1
        user = f"user-{self._turns}"
        self._add(changed, user)
        right = auth_pb2.Permission(permType=READ, key=KEY)
        grant = auth_pb2.AuthRoleGrantPermissionRequest(name=user, perm=right)
        _change(changed, "RoleGrantPermission", grant)
        if not _may_read(used, user):
            raise FindingError(f"{used} refuses {user} a read that its role permits")
        _change(changed, "UserRevokeRole", auth_pb2.AuthUserRevokeRoleRequest(name=user, role=user))
        if _may_read(used, user):
            raise FindingError(f"{used} lets {user} read after its role was taken away")

    def finish(self, cluster: Cluster, chance: Random) -> str:
        """Do it once more, and look for every acknowledged user on every member."""
        retry(partial(self.perform, cluster, chance), FINISH_S)
        for number in range(cluster.size):
            listed = retry(partial(_users, cluster.client_endpoint(number)), FINISH_S)
            if lost := sorted(self._added - listed):
                raise FindingError(f"m{number} lacks the users {', '.join(lost)}")
        return f"every member has the {len(self._added)} acknowledged users"

    def _add(self, endpoint: str, user: str) -> None:
        """Add a user, with a role of the same name."""
        _change(endpoint, "UserAdd", auth_pb2.AuthUserAddRequest(name=user, password=PASSWORD))
        self._added.add(user)
        _change(endpoint, "RoleAdd", auth_pb2.AuthRoleAddRequest(name=user))
        _change(endpoint, "UserGrantRole", auth_pb2.AuthUserGrantRoleRequest(user=user, role=user))


def _change(endpoint: str, method: str, request: Change) -> None:
    ask(endpoint, f"{AUTH}{method}", request, auth_pb2.AuthResponse)


def _may_read(endpoint: str, user: str) -> bool:
    """Log in, and read. Raises ClusterError for every answer but the data and a denial."""
    login = auth_pb2.AuthenticateRequest(name=user, password=PASSWORD)
    token = ask(endpoint, f"{AUTH}Authenticate", login, auth_pb2.AuthenticateResponse).token
    read = pb.RangeRequest(key=KEY)
    try:
        ask(endpoint, "/etcdserverpb.KV/Range", read, pb.RangeResponse, token=token)
    except ClusterError as error:
        if DENIED not in str(error):
            raise
        return False
    return True


def _users(endpoint: str) -> set[str]:
    answer = ask(endpoint, f"{AUTH}UserList", auth_pb2.AuthRequest(), auth_pb2.AuthUserListResponse)
    return set(answer.users)
