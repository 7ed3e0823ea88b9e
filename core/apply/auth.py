"""Applies the commands of the Auth service to the state: users and roles, and logins.

Each function returns answer, changed keys (none), and facts, as `core.apply.machine` does.
"""

from collections.abc import Sequence
from typing import NamedTuple

from core.auth.changes import change
from core.auth.commands import AuthChange, Authenticate
from core.auth.tokens import token_text
from core.auth.users import Row
from core.model.answers import Answer, Done, TokenAnswer
from core.model.errors import AUTH_FAILED, AUTH_NOT_ENABLED, AUTH_OLD_REVISION, Failure
from core.mvcc.state import State, hash_auth_rows


class AuthChanged(NamedTuple):
    """Rows to store in the table `auth`, and (kind, name) of those to delete."""

    rows: Sequence[Row]
    gone: Sequence[tuple[str, str]]


class TokenIssued(NamedTuple):
    """A login, in the log entry at `log_index`. Its token is not stored."""

    login: Authenticate
    log_index: int


def apply_auth_change(
    state: State, command: AuthChange
) -> tuple[Answer, tuple[()], tuple[AuthChanged, ...]]:
    """Change users, roles, or whether requests are checked."""
    done = change(state.auth, command)
    if isinstance(done, Failure):
        return done, (), ()
    new, old = done
    hash_auth_rows(state, new, old)
    kept = {row[:2] for row in new}
    gone = [row[:2] for row in old if row[:2] not in kept]
    return Done(state.revision), (), (AuthChanged(new, gone),) if new else ()


def log_in(
    state: State, command: Authenticate, index: int
) -> tuple[Answer, tuple[()], tuple[TokenIssued, ...]]:
    """Issue a token, unless users changed since the password was checked."""
    auth = state.auth
    if not auth.enabled:
        return AUTH_NOT_ENABLED, (), ()
    if command.auth_revision != auth.revision:
        return AUTH_OLD_REVISION, (), ()
    user = auth.users.get(command.name)
    if user is None or user.has_no_password:
        return AUTH_FAILED, (), ()
    answer = TokenAnswer(state.revision, token_text(command, index))
    return answer, (), (TokenIssued(command, index),)
