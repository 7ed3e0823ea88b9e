"""Who a client is: the user of its token, or the common name of its certificate.

It is used only while auth is enabled. The core decides what the user may do.
"""

from collections.abc import Mapping
from hashlib import sha256
from inspect import signature
from typing import NamedTuple, Protocol

from core.auth.permissions import ANONYMOUS, Identity, keyless_refusal, root_refusal
from core.events.inputs import CommandReceived, QueryReceived
from core.model.errors import AUTH_OLD_REVISION, INVALID_AUTH_TOKEN, USER_EMPTY, Failure
from core.model.operations import AuthenticatedCommand, AuthenticatedQuery, Recheck
from core.model.tuples import new
from core.node import Node
from net.event_loop.driver import DriverInput
from net.observe.telemetry import Logger

BAD_TOKEN_LOG_MS = 60_000
_FIELDS = (b"token", b"authorization")
"""The metadata with a token: of etcd's clients, and of HTTP gateways."""
_BEARER = "Bearer "
_SIGNED = (AuthenticatedQuery, Recheck)


class Client(NamedTuple):
    """The owner of a client connection."""

    address: str
    common_name: str | None = None
    """The name in its verified certificate, if such names count as users."""

    def __str__(self) -> str:
        return self.address


class Unapplied(NamedTuple):
    """The token is from a login that this member has not applied yet."""

    log_index: int


class SignedTokens(Protocol):
    """Tokens with a signature (JWT), which a member verifies without the log."""

    def identity(self, text: str) -> Identity | None:
        """Return the user that a token names; None for one that is forged or too old."""
        ...

    def sign(self, user: str, auth_revision: int, password_hash: bytes = b"") -> str | Failure:
        """Return a token for a user. Takes up to some milliseconds."""
        ...

    def is_for(self, text: str, password_hash: bytes) -> bool:
        """Whether a token that `identity` has just accepted was given for this password."""
        ...


class Credentials:
    """Identifies the clients of one member."""

    def __init__(
        self,
        node: Node,
        log: Logger,
        signed: SignedTokens | None = None,
        *,
        has_certificates: bool = False,
    ) -> None:
        """Without `signed`, the member uses simple tokens, which are replicated through the log."""
        self.signed = signed
        self.has_certificates = has_certificates
        """Whether the common name of a client certificate is its user."""
        self._node = node
        self._log = log

    @property
    def are_needed(self) -> bool:
        """Whether auth is enabled."""
        return self._node.state.auth.enabled

    def identify(
        self, owner: object, headers: Mapping[bytes, bytes]
    ) -> Identity | Failure | Unapplied:
        """Return the user of a request, by its connection's owner and its metadata."""
        for field in _FIELDS:
            if (value := headers.get(field)) is not None:
                return self._of_token(value.decode("ascii", "replace").removeprefix(_BEARER))
        # A gateway shows its own certificate, not that of the client behind it.
        name = owner.common_name if isinstance(owner, Client) else None
        if name is None or b"grpcgateway-accept" in headers:
            return ANONYMOUS
        return Identity(name, self._node.state.auth.revision)

    def refusal(self, who: Identity, *, is_root: bool) -> Failure | None:
        """Return why a user may not call a method that bypasses the core; None if it may."""
        if is_root:
            return root_refusal(self._node.state.auth, who.name)
        return None if who.name else USER_EMPTY

    def keyless_refusal(self, who: Identity) -> Failure | None:
        """Return why a user may use no key at all, as far as this member knows; else None."""
        auth = self._node.state.auth
        return keyless_refusal(auth, who) if auth.enabled else None

    def _of_token(self, text: str) -> Identity | Failure | Unapplied:
        node = self._node
        if self.signed is not None:
            found = self.signed.identity(text)
            if found is not None and found.auth_revision < node.state.auth.revision:
                # The core refuses such a token for keys. For root's calls it looks at the name
                # alone, and all releases must apply the log alike: so the check is here.
                holder = node.state.auth.users.get(found.name)
                if holder is None or not _is_for(self.signed, text, holder.password_hash):
                    return AUTH_OLD_REVISION
        else:
            user = node.tokens.user_of(node.state.auth, text, node.now_ms)
            found = None if user is None else Identity(user, node.state.auth.revision)
            if found is None:
                _, _, index = text.rpartition(".")
                is_number = index.isascii() and index.isdecimal() and len(index) < 20
                if is_number and int(index) > node.state.applied_index:
                    return Unapplied(int(index))
        if found is None:
            self._log.warn_every(
                BAD_TOKEN_LOG_MS,
                "invalid auth token",
                **{"token-fingerprint": sha256(text.encode()).hexdigest()[:12]},
            )
            return INVALID_AUTH_TOKEN
        return found


def sign(
    tokens: SignedTokens, user: str, auth_revision: int, password_hash: bytes
) -> str | Failure:
    """Return a token for a user. A signer written for release 0.1.1 takes no password hash."""
    if "password_hash" in signature(tokens.sign).parameters:
        return tokens.sign(user, auth_revision, password_hash)
    return tokens.sign(user, auth_revision)


def _is_for(tokens: SignedTokens, text: str, password_hash: bytes) -> bool:
    """Whether a token was given for this password; never with a signer of release 0.1.1."""
    return hasattr(tokens, "is_for") and tokens.is_for(text, password_hash)


def signed(given: DriverInput, who: Identity) -> DriverInput:
    """Return a client's request to the core with its user."""
    if isinstance(given, CommandReceived):
        # As in etcd, the name counts: the log holds it with each command.
        command = new(AuthenticatedCommand, (*who, given.command))
        return new(CommandReceived, (given.token, command, given.size_bytes + len(who.name)))
    if isinstance(given, QueryReceived) and not isinstance(given.query, _SIGNED):
        return QueryReceived(given.token, AuthenticatedQuery(*who, given.query))
    return given
