"""The Auth service: turns requests into commands and queries for the core, and checks passwords.

Passwords are hashed and compared in helper threads. What the log gets is a hash, or the random part
of a token, drawn here. A change of users between the check of a password and the login that follows
it makes the login start again.
"""

from collections.abc import Callable
from functools import partial

from core.auth.changes import first_change
from core.auth.commands import (
    AuthChange,
    AuthStatus,
    RoleAdd,
    RoleGet,
    RoleList,
    RootBarrier,
    UserAdd,
    UserChangePassword,
    UserGet,
    UserList,
)
from core.auth.permissions import Identity
from core.events.inputs import CommandReceived, QueryReceived
from core.model.answers import Answer, Done
from core.model.errors import (
    AUTH_NOT_ENABLED,
    AUTH_TOO_EARLY,
    INVALID_AUTH_TOKEN,
    NAME_TOO_LONG,
    TOO_MANY_REQUESTS,
    UNIMPLEMENTED,
    Failure,
)
from core.model.operations import Barrier
from core.node import Node
from net.etcd.calls import Call, Onward
from net.etcd.credentials import Credentials, signed
from net.etcd.login import NAME_BYTES_MAX, Logins
from net.etcd.passwords import PasswordJobs
from net.event_loop.driver import DriverInput
from net.event_loop.inbox import Inbox
from net.observe.telemetry import Logger
from net.passwords import COST_DEFAULT, hash_of
from net.pb import auth_pb2 as pb
from net.pb.decode import change_of
from net.transport.boundary import NO_BOUNDARY, Boundary

METHODS = [
    f"/etcdserverpb.Auth/{each.name}" for each in pb.DESCRIPTOR.services_by_name["Auth"].methods
]


class AuthService:
    """Serves the Auth methods of one member. `net.pb.rpcs` names the method of each RPC."""

    def __init__(
        self,
        node: Node,
        credentials: Credentials,
        encode: Callable[[Answer], bytes],
        log: Logger,
        *,
        bits: Callable[[int], int],
        bcrypt_cost: int = COST_DEFAULT,
        boundary: Boundary = NO_BOUNDARY,
        inbox: Inbox | None = None,
    ) -> None:
        self.inputs = (inbox or Inbox()).inputs
        self.passwords = PasswordJobs(bcrypt_cost, boundary)
        self.credentials = credentials
        self.logins = Logins(
            node,
            credentials,
            self.passwords,
            lambda given: self.inputs.append(given),
            encode,
            log,
            bits=bits,
        )
        self._node = node
        self._encode = encode

    def tick(self, now_ms: int) -> None:
        """Check the passwords whose delay is over."""
        self.logins.queue.tick(now_ms)

    @property
    def due_ms(self) -> int | None:
        """When `tick` must be called; None for never."""
        return self.logins.queue.next_due_ms()

    def authenticate(self, call: Call, message: bytes) -> None:
        """Auth.Authenticate."""
        request = pb.AuthenticateRequest.FromString(message)
        self.logins.begin(call, request.name, request.password)

    # Queries.

    def status(self, call: Call, _message: bytes) -> None:
        """Auth.AuthStatus."""
        self._give(call, QueryReceived(call, AuthStatus()))

    def user_get(self, call: Call, message: bytes) -> None:
        """Auth.UserGet."""
        name = pb.AuthUserGetRequest.FromString(message).name
        self._give(call, QueryReceived(call, UserGet(name)))

    def user_list(self, call: Call, _message: bytes) -> None:
        """Auth.UserList."""
        self._give(call, QueryReceived(call, UserList()))

    def role_get(self, call: Call, message: bytes) -> None:
        """Auth.RoleGet."""
        role = pb.AuthRoleGetRequest.FromString(message).role
        self._give(call, QueryReceived(call, RoleGet(role)))

    def role_list(self, call: Call, _message: bytes) -> None:
        """Auth.RoleList."""
        self._give(call, QueryReceived(call, RoleList()))

    # Changes of users and roles.

    def change(self, name: str, call: Call, message: bytes) -> None:
        """Propose the change of an RPC that has no password; `name` is the RPC's bare name."""
        self._offer(call, change_of(name, message))

    def user_add(self, call: Call, message: bytes) -> None:
        """Auth.UserAdd."""
        request = pb.AuthUserAddRequest.FromString(message)
        if request.options.no_password:
            self._offer(call, UserAdd(request.name, b"", True))
            return
        self._hash(call, request.password, partial(UserAdd, request.name))

    def user_change_password(self, call: Call, message: bytes) -> None:
        """Auth.UserChangePassword."""
        request = pb.AuthUserChangePasswordRequest.FromString(message)
        if request.password:
            self._hash(call, request.password, partial(UserChangePassword, request.name))
        else:
            self._offer(call, UserChangePassword(request.name, b""))

    def _hash(self, call: Call, password: str, command: Callable[[bytes], AuthChange]) -> None:
        def hashed(result: object) -> None:
            if call.over:
                return
            if isinstance(result, bytes):
                self._offer(call, command(result))
            else:
                assert isinstance(result, Failure), "INV-JOB-RESULT"
                call.fail(result)

        def permitted(call: Call, _: Answer) -> None:
            job = partial(hash_of, password, self.passwords.cost)
            if not self.passwords.run_for(call, job, hashed):
                call.fail(TOO_MANY_REQUESTS)

        # Hashes cost CPU, so only those who may change users get one made.
        barrier = RootBarrier() if self._node.state.auth.enabled else Barrier()
        self._give(call, QueryReceived(Onward(call, permitted), barrier))

    def _offer(self, call: Call, command: AuthChange) -> None:
        """Propose a change; the first one only once all members can read it."""
        if isinstance(command, UserAdd | RoleAdd) and len(command.name.encode()) > NAME_BYTES_MAX:
            call.fail(NAME_TOO_LONG)
        elif self._node.state.auth.is_used:
            self._give(call, CommandReceived(call, command, len(call.request)))
        else:
            # This member may lag behind the first use.
            then = Onward(call, lambda call, _: self._offer_first(call, command))
            self.inputs.append(QueryReceived(then, Barrier()))

    def _offer_first(self, call: Call, command: AuthChange) -> None:
        node = self._node
        if not node.state.auth.is_used:
            changes = first_change(command)
            if isinstance(changes, Failure):
                call.fail(changes)
                return
            if changes is None:
                call.reply(self._encode(Done(self._node.state.revision)))
                return
            if not node.may_use_auth:
                call.fail(AUTH_TOO_EARLY)
                return
        self._give(call, CommandReceived(call, command, len(call.request)))

    def _give(self, call: Call, given: DriverInput) -> None:
        """Pass a request to the core, with its user while auth is enabled."""
        if self._node.state.auth.enabled:
            who = self.credentials.identify(call.connection.owner, call.stream.headers)
            if not isinstance(who, Identity):
                call.fail(who if isinstance(who, Failure) else INVALID_AUTH_TOKEN)
                return
            given = signed(given, who)
        self.inputs.append(given)


# For programs of release 0.1.0. Trine itself does not use it.

NO_USERS = Failure(
    UNIMPLEMENTED,
    "etcdserver: this trine has no users and roles; let clients show certificates: "
    "--client-cert-auth",
)


def answer(method: str, call: Call, header: bytes) -> None:
    """Answer one call as a member without users and roles does."""
    match method.rsplit("/", 1)[-1]:
        case "AuthStatus":
            status = pb.AuthStatusResponse(enabled=False, authRevision=1)
            call.reply(header + status.SerializeToString())
        case "Authenticate":
            call.fail(AUTH_NOT_ENABLED)
        case "AuthDisable":
            call.reply(header)
        case _:
            call.fail(NO_USERS)
