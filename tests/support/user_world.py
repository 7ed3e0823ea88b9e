"""A member without sockets, disk or threads that has users: `WireWorld` with the Auth service."""

from net.etcd.auth import AuthService
from net.etcd.calls import Call
from net.etcd.credentials import Credentials
from net.observe.telemetry import SILENT
from net.pb.rpcs import answerer
from tests.support.wire_world import NoMember, WireWorld


class _Auth(NoMember):
    """Passes requests of the Auth service on; there is no other administration."""

    auth: AuthService

    def begin(self, method: str, call: Call, message: bytes) -> None:
        if method.startswith("/etcdserverpb.Auth/"):
            answerer(self, method)(call, message)
        else:
            super().begin(method, call, message)


class UserWorld(WireWorld):
    """A `WireWorld` with users. Passwords are hashed at the lowest cost, at once."""

    def __init__(self) -> None:
        administration = _Auth()
        super().__init__(administration=administration)
        self._auth = administration.auth = AuthService(
            self.node,
            Credentials(self.node, SILENT),
            self._encoder.answer,
            SILENT,
            bits=self._bits,
            bcrypt_cost=4,
            inbox=self._loop.inbox,
        )
        self._drawn = 0

    def _bits(self, _: int) -> int:
        self._drawn += 1
        return self._drawn

    def _settle(self) -> None:
        auth = self._auth
        while True:
            self._loop.inbox.jobs.extend(auth.passwords.take())
            self._take_turns()
            enabled = self.node.state.auth.enabled
            self._services.users.credentials = auth.credentials if enabled else None
            # A login after wrong passwords waits.
            if (due_ms := auth.due_ms) is not None:
                self.now_ms = self._services.now_ms = max(due_ms, self.now_ms)
                auth.tick(self.now_ms)
            elif not auth.passwords.jobs:
                return
