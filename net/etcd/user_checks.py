"""Starts requests while auth is enabled: identifies the user, and checks the method's `Caller`.

A token may come from a login on another member. Its request waits here until this member has
applied that login.
"""

from collections.abc import Callable
from functools import partial
from itertools import chain
from typing import NamedTuple, Protocol

from google.protobuf.message import DecodeError

from core.auth.commands import RootBarrier
from core.auth.permissions import Identity
from core.events.inputs import (
    QueryReceived,
)
from core.model.answers import Answer
from core.model.errors import (
    INVALID_AUTH_TOKEN,
    TOO_MANY_REQUESTS,
    USER_EMPTY,
    Failure,
)
from core.model.operations import (
    Barrier,
)
from net.etcd.calls import (
    Call,
    Onward,
)
from net.etcd.credentials import Credentials, Unapplied, signed
from net.etcd.handlers import Context, Form, Method, unreadable
from net.pb.rpcs import Caller

TOKEN_WAIT_MS = 5_000
"""How long a request waits until this member has applied the login of its token."""
SHORT_TXN_BYTES_MAX = 16 << 10
"""Up to this size a transaction is validated before its user, as in etcd: 10 ms of work at most."""
HELD_MAX = 10_000
HELD_BYTES_MAX = 64 << 20
"""Limits of all requests that wait for a login. Any client can make up a token that has to wait."""


class _Held(NamedTuple):
    """A request that waits for a login in the log."""

    log_index: int
    ends_ms: int
    call: Call
    again: Callable[[], None]
    size_bytes: int


class Requests(Context, Protocol):
    """What the checks use of `Services`."""

    now_ms: int


class UserChecks:
    """The credentials in force, and the requests that wait for a login."""

    def __init__(self, services: Requests) -> None:
        self.credentials: Credentials | None = None
        """Identifies clients; None while auth is disabled."""
        self.held: list[_Held] = []
        self._held_bytes = 0
        self._services = services

    def begin(self, method: Method, call: Call, message: bytes) -> None:
        """Start a request as the user of its client. Raises DecodeError."""
        services, credentials, caller = self._services, self.credentials, method.rpc.caller
        if credentials is None or caller is Caller.ANYONE:
            method.begin(services, method, call, message)
            return
        who = credentials.identify(call.connection.owner, call.stream.headers)
        if isinstance(who, Unapplied):
            self.hold(who, call, partial(services.ask, method.name, call, message), message)
        elif caller is not Caller.PERMITTED:
            if isinstance(who, Failure):
                call.fail(who)
            elif failure := credentials.refusal(who, is_root=caller is not Caller.USER):
                call.fail(failure)
            elif caller is Caller.CONFIRMED_ROOT:
                then = Onward(call, partial(self._begin_confirmed, method, message))
                services.inputs.append(signed(QueryReceived(then, RootBarrier()), who))
            else:
                method.begin(services, method, call, message)
        elif method.rpc.answered_by:
            method.begin(services, method, call, message)  # The service Auth adds the user itself.
        elif len(message) <= SHORT_TXN_BYTES_MAX or method.form is not Form.TXN:
            self._begin_signed(method, call, message, who)
        elif isinstance(who, Failure) or not who.name:
            call.fail(who if isinstance(who, Failure) else USER_EMPTY)
        elif credentials.keyless_refusal(who):
            # This member may lag behind a grant.
            again = partial(self._begin_long_txn, method, message, credentials, who)
            services.inputs.append(QueryReceived(Onward(call, again), Barrier()))
        else:
            self._begin_signed(method, call, message, who)

    def _begin_confirmed(self, method: Method, message: bytes, call: Call, _: Answer) -> None:
        """Start a request whose user is confirmed as root. Only now is its message parsed."""
        try:
            method.begin(self._services, method, call, message)
        except DecodeError as error:
            call.fail(unreadable(error))

    def _begin_long_txn(
        self,
        method: Method,
        message: bytes,
        credentials: Credentials,
        who: Identity,
        call: Call,
        _: Answer,
    ) -> None:
        """Refuse a transaction unparsed if its user still has no permission; else restart it."""
        if failure := credentials.keyless_refusal(who):
            call.fail(failure)
        else:
            # This turn may have disabled auth, and so ended the token.
            self.credentials = credentials if credentials.are_needed else None
            self._services.ask(method.name, call, message)

    def _begin_signed(
        self, method: Method, call: Call, message: bytes, who: Identity | Failure
    ) -> None:
        """Start a request, and add its user to what it gives to the core."""
        inputs = self._services.inputs
        first = len(inputs)
        method.begin(self._services, method, call, message)
        given, inputs[first:] = inputs[first:], []
        for each in given:
            if getattr(each, "token", None) is not call:
                # A refusal lets a Lock call go on with its next request, which is signed already.
                inputs.append(each)
            elif isinstance(who, Failure):
                call.fail(who)
            elif not who.name:
                call.fail(USER_EMPTY)
            else:
                inputs.append(signed(each, who))

    def hold(self, until: Unapplied, call: Call, again: Callable[[], None], message: bytes) -> None:
        """Keep a request until this member has applied the login of its token."""
        if len(self.held) >= HELD_MAX or self._held_bytes >= HELD_BYTES_MAX:
            self._services.calls.release(call)
            call.fail(TOO_MANY_REQUESTS)
            return
        size_bytes = len(message) + sum(map(len, chain(*call.stream.headers.items())))
        ends_ms = self._services.now_ms + TOKEN_WAIT_MS
        self.held.append(_Held(until.log_index, ends_ms, call, again, size_bytes))
        self._held_bytes += size_bytes

    def release(self, applied_index: int, now_ms: int) -> None:
        """Start the requests whose tokens are known now, and refuse those that waited too long."""
        held, self.held, self._held_bytes = self.held, [], 0
        for each in held:
            if each.call.over:
                continue
            if each.log_index <= applied_index:
                each.again()
            elif now_ms >= each.ends_ms:
                self._services.calls.fail(each.call, INVALID_AUTH_TOKEN)
            else:
                self.held.append(each)
                self._held_bytes += each.size_bytes
