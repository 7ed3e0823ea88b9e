"""One login: from name and password to a token.

barrier    this member knows all users that were changed before the request
check      a helper thread compares the password with the hash, when the queue allows it
token      simple: a command tells all members; JWT: this member signs it
"""

from collections.abc import Callable
from hashlib import sha256

from core.auth.commands import Authenticate
from core.events.inputs import CommandReceived, QueryReceived
from core.model.answers import Answer, TokenAnswer
from core.model.errors import (
    AUTH_FAILED,
    AUTH_NOT_ENABLED,
    AUTH_OLD_REVISION,
    TOO_MANY_REQUESTS,
    USER_WITHOUT_PASSWORD,
    Failure,
)
from core.model.operations import Barrier
from core.node import Node
from net.etcd.calls import Call
from net.etcd.credentials import Credentials, sign
from net.etcd.encode import Encoder
from net.etcd.login_queue import FREE_FAILURES, LoginQueue, Source
from net.etcd.passwords import PasswordJobs
from net.event_loop.driver import DriverInput
from net.observe.telemetry import Logger
from net.passwords import BYTES_MAX, decoy, is_right
from net.transport.boundary import FAILED

SECRET_CHARS = 16
NAME_BYTES_MAX = 32_768
"""Limit for the name of a new user or role: that of a key in etcd's database, and its snapshots."""
NAME_CHARS_KEPT = 128
"""Of a longer user name, the queue and the log keep this many characters and a hash."""
_LETTERS = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ"


class Logins:
    """Gives tokens to users of one member."""

    def __init__(
        self,
        node: Node,
        credentials: Credentials,
        passwords: PasswordJobs,
        give: Callable[[DriverInput], None],
        encode: Callable[[Answer], bytes],
        log: Logger,
        *,
        bits: Callable[[int], int],
    ) -> None:
        """`give` passes a request to the core."""
        self.node = node
        self.credentials = credentials
        self.passwords = passwords
        self.give = give
        self.encode = encode
        self.log = log
        self.queue = LoginQueue()
        self._bits = bits

    def begin(self, call: Call, name: str, password: str) -> None:
        """Start a login. Its client is not authenticated, so it may hold only little memory."""
        call.request = b""
        _Login(self, call, name, password[:BYTES_MAX]).begin()

    def secret(self) -> str:
        """Return the random part of a token, in etcd's form."""
        return "".join(_LETTERS[self._bits(32) % len(_LETTERS)] for _ in range(SECRET_CHARS))


class _Login(Call):
    """One login. It is also the `Call` of its requests to the core."""

    __slots__ = (
        "_call", "_fingerprint", "_is_checking", "_logins", "_name", "_password", "_revision",
        "_source",
    )  # fmt: skip

    def __init__(self, logins: Logins, call: Call, name: str, password: str) -> None:
        super().__init__(call.connection, call.stream, call.metrics, call.began_ms)
        self._logins = logins
        self._call = call
        known = logins.node.state.auth.users.get(name)
        self._name = known.name if known else name if len(name) <= NAME_BYTES_MAX else ""
        self._password = password
        self._fingerprint = 0
        """Of the password, together with the hash that it was checked against."""
        self._is_checking = False
        """Whether the queue has let this login start its password check."""
        self._revision = 0
        """The auth revision at which the password was checked."""
        host = str(call.connection.owner).rpartition(":")[0]
        self._source = Source(host, _shortened(name))

    def begin(self) -> None:
        """Make a linearizable read, so that the password is checked against the newest users."""
        self._logins.give(QueryReceived(self, Barrier()))

    def settle(self, encoder: Encoder, answer: Answer) -> None:
        """Take the core's answer to the step that is under way."""
        if self._call.over:
            return
        if isinstance(answer, TokenAnswer):
            self._call.settle(encoder, answer)
        elif answer == AUTH_OLD_REVISION:
            self.begin()
        elif isinstance(answer, Failure):
            self._call.fail(answer)
        elif not self._logins.node.state.auth.enabled:
            self._call.fail(AUTH_NOT_ENABLED)
        elif not self._logins.queue.enter(self._source, self._begin_check, self._now_ms):
            self._call.fail(TOO_MANY_REQUESTS)

    def abort(self) -> None:
        """End the login with an internal error, and let the next attempt of its series begin."""
        self._end_check(is_right=None)
        self._call.abort()

    @property
    def _now_ms(self) -> int:
        return self._logins.node.now_ms

    def _begin_check(self) -> None:
        self._is_checking = True
        if self._logins.passwords.boundary.run(self, self._check) is FAILED:
            self.abort()

    def _end_check(self, *, is_right: bool | None) -> int:
        """Tell the queue the result; return how many attempts of the series failed in a row."""
        if not self._is_checking:
            return 0
        self._is_checking = False
        return self._logins.queue.checked(
            self._source, is_right=is_right, now_ms=self._now_ms, fingerprint=self._fingerprint
        )

    def _check(self) -> None:
        """Compare the password in a helper thread."""
        logins, name, password = self._logins, self._name, self._password
        auth, signed = logins.node.state.auth, logins.credentials.signed
        user = auth.users.get(name)
        if self._call.over or (user is not None and user.has_no_password):
            self._give_up(USER_WITHOUT_PASSWORD)
            return
        revision = self._revision = auth.revision
        password_hash = decoy(logins.passwords.cost) if user is None else user.password_hash
        self._fingerprint = hash((password, password_hash))
        if logins.queue.is_repeated(self._source, self._fingerprint):
            self._give_up(AUTH_FAILED)
            return

        def job() -> str | Failure | None:
            if not is_right(password, password_hash):
                return AUTH_FAILED
            return None if signed is None else sign(signed, name, revision, password_hash)

        if not logins.passwords.run_for(self, job, self._checked):
            self._give_up(TOO_MANY_REQUESTS)

    def _give_up(self, failure: Failure) -> None:
        """End this login without a check."""
        self._end_check(is_right=None)
        if not self._call.over:
            self._call.fail(failure)

    def _checked(self, result: object) -> None:
        logins, call = self._logins, self._call
        if self._end_check(is_right=result != AUTH_FAILED) == FREE_FAILURES:
            logins.log.warn(
                "wrong passwords: further attempts with this user name from this address are "
                "slowed down, and not logged",
                **{"user-name": self._source.user, "remote": self._source.address},
            )
        if call.over:
            return
        if isinstance(result, Failure):
            call.fail(result)
        elif result is None:
            command = Authenticate(self._name, logins.secret(), self._revision)
            logins.give(CommandReceived(self, command, 0))
        elif self._revision != logins.node.state.auth.revision:
            self.begin()
        else:
            assert isinstance(result, str), "INV-JOB-RESULT"
            answer = TokenAnswer(logins.node.state.revision, result)
            call.reply(logins.encode(answer))


def _shortened(name: str) -> str:
    if len(name) <= NAME_CHARS_KEPT:
        return name
    return f"{name[:NAME_CHARS_KEPT]}...{sha256(name.encode()).hexdigest()[:32]}"
