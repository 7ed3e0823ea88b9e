"""Simple tokens: which user a token stands for, and until when.

A login is a command, so all members learn its token; each keeps the deadline by its own clock. A
token ends after its TTL without use, when its user is deleted or gets another password, and when
auth is disabled. Tokens are not stored: a member that restarts knows none. Times are passed in.
"""

from collections import OrderedDict
from typing import NamedTuple

from core.auth.commands import Authenticate
from core.auth.users import Auth

TTL_S = 300
"""etcd's default of `--auth-token-ttl`."""


class _Token(NamedTuple):
    user: str
    password_hash: bytes
    ends_ms: int


class Tokens:
    """The tokens that are valid on this member."""

    __slots__ = ("_after_index", "_tokens", "_ttl_ms")

    def __init__(self, ttl_s: int = TTL_S, after_index: int = 0) -> None:
        """Logins up to the log entry `after_index` are from before this start, and do not count."""
        self._ttl_ms = ttl_s * 1000
        self._after_index = after_index
        self._tokens: OrderedDict[str, _Token] = OrderedDict()
        """In the order of their deadlines."""

    def __len__(self) -> int:
        return len(self._tokens)

    def restart_after(self, index: int) -> None:
        """Ignore logins up to this log entry."""
        self._after_index = index

    def issue(self, auth: Auth, command: Authenticate, index: int, now_ms: int) -> None:
        """Add the token of a login, applied at a log index."""
        if index > self._after_index:
            self._drop_ended(now_ms)
            user = auth.users[command.name]
            ends_ms = now_ms + self._ttl_ms
            token = _Token(user.name, user.password_hash, ends_ms)
            self._tokens[token_text(command, index)] = token

    def user_of(self, auth: Auth, text: str, now_ms: int) -> str | None:
        """Return the user of a valid token, which then lasts for its whole TTL again."""
        token = self._tokens.get(text)
        if token is None:
            return None
        user = auth.users.get(token.user)
        is_same = user is not None and user.password_hash == token.password_hash
        if not auth.enabled or not is_same or token.ends_ms <= now_ms:
            del self._tokens[text]
            return None
        if token.ends_ms != (ends_ms := now_ms + self._ttl_ms):
            self._tokens[text] = token._replace(ends_ms=ends_ms)
        self._tokens.move_to_end(text)
        return token.user

    def clear(self) -> None:
        """End all tokens."""
        self._tokens.clear()

    def _drop_ended(self, now_ms: int) -> None:
        while self._tokens:
            text, token = next(iter(self._tokens.items()))
            if token.ends_ms > now_ms:
                return
            del self._tokens[text]


def token_text(command: Authenticate, index: int) -> str:
    """Return the token of a login, in etcd's form."""
    return f"{command.secret}.{index}"
