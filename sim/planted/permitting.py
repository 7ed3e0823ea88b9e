"""Planted bugs of rights: when they are checked, for which operations, and which count."""

# Planted bugs use internals of the product.
# pyright: reportPrivateUsage=false

from collections.abc import Callable, Generator, Sequence
from copy import copy

from core.apply import auth, machine
from core.auth import users
from core.auth.commands import AuthChange
from core.auth.permissions import refusal
from core.auth.rights import Permission, Rights, rights_of
from core.auth.users import Auth
from core.events.effects import Reply
from core.events.inputs import CommandReceived, QueryReceived
from core.model.answers import Answer
from core.model.errors import Failure
from core.model.operations import (
    AuthenticatedCommand,
    AuthenticatedQuery,
    Command,
    Query,
    Txn,
)
from core.mvcc.state import State
from core.requests import commands, queries
from core.requests.commands import Commands
from core.requests.queries import Queries
from sim.environment.swapping import swapped
from sim.histories.ops import Json
from sim.plans.plan import Item, Plan
from sim.planted.bug import Catalogue, fault, script

PERMITTING = Catalogue()


def _auth(at_ms: int, do: str, member: int, **args: Json) -> Item:
    """Return an item in which users act, or their rights change."""
    common: dict[str, Json] = {"role": "staff", "user": "ann", "span": 0, "value": str(at_ms)}
    return Item(at_ms, "client", 0, f"auth.{do}", {**common, "member": member, **args})


def _revoking(*, writes: bool) -> Callable[[], Plan]:
    """Return a plan that often takes a permission away, and then uses it at a member that lags."""
    return script(
        fault(100, "transfer", member=0),
        fault(900, "slow_disk", member=1, ms=3_000, operation_ms=40),
        *(
            item
            for turn in range(8)
            for item in (
                _auth(1_000 + 300 * turn, "grant", 0, kind="readwrite"),
                _auth(1_150 + 300 * turn, "revoke", 0, writes=writes),
            )
        ),
        end_ms=4_000,
    )


@PERMITTING.bug("auth", klass="auth/revoked", budget=4, auth=True, directed=_revoking(writes=True))
def rights_are_those_at_admission() -> Generator[None]:
    """A write is checked with the rights that its user had when a member admitted it."""
    known: dict[int, Auth] = {}

    def noting(
        state: State, command: AuthChange
    ) -> tuple[Answer, tuple[()], tuple[auth.AuthChanged, ...]]:
        done = auth.apply_auth_change(state, command)
        now = state.auth
        known[now.revision] = Auth(now.enabled, now.revision, dict(now.users), dict(now.roles))
        return done

    def earlier(state: State, command: Command) -> Failure | None:
        if isinstance(command, AuthenticatedCommand) and command.auth_revision in known:
            state = copy(state)
            state.auth = known[command.auth_revision]
        return refusal(state, command)

    with swapped(machine, "apply_auth_change", noting), swapped(machine, "denial", earlier):
        yield


@PERMITTING.bug("auth", klass="auth/revoked", budget=4, auth=True, directed=_revoking(writes=False))
def reads_keep_the_rights_of_their_arrival() -> Generator[None]:
    """A read is checked when it arrives at a member that may lag, and not when it is answered."""
    take = Queries.on_query
    admitted: dict[int, Query] = {}

    def arriving(self: Queries, given: QueryReceived) -> None:
        if self._node.state.auth.enabled and refusal(self._node.state, given.query) is None:
            admitted[id(given.query)] = given.query
        take(self, given)

    def remembering(state: State, query: Query) -> Failure | None:
        return None if admitted.get(id(query)) is query else refusal(state, query)

    with swapped(Queries, "on_query", arriving), swapped(queries, "refusal", remembering):
        yield


@PERMITTING.bug(
    "auth",
    klass="auth/never-granted",
    budget=4,
    auth=True,
    directed=script(
        _auth(1_000, "grant", 0, kind="readwrite"),
        _auth(1_500, "txn", 0, other=3, writes=True, prev=False),
    ),
)
def only_the_first_operation_is_checked() -> Generator[None]:
    """A transaction is permitted if its first operation is."""

    def brief(state: State, request: Command | Query) -> Failure | None:
        match request:
            case AuthenticatedCommand(command=Txn() as txn):
                request = request._replace(command=_first(txn))
            case AuthenticatedQuery(query=Txn() as txn):
                request = request._replace(query=_first(txn))
            case _:
                pass
        return refusal(state, request)

    with (
        swapped(machine, "denial", brief),
        swapped(queries, "refusal", brief),
        swapped(commands, "refusal", brief),
    ):
        yield


def _first(txn: Txn) -> Txn:
    return Txn((), (*txn.success, *txn.failure)[:1], ())


@PERMITTING.bug(
    "auth",
    klass="auth/denied",
    budget=4,
    auth=True,
    directed=script(
        _auth(1_000, "grant", 0, kind="readwrite"),
        _auth(1_200, "grant", 0, kind="readwrite", span=1),
        _auth(1_500, "put", 0, prev=False),
    ),
)
def only_the_last_permission_counts() -> Generator[None]:
    """A user has only the last permission of its roles."""

    def last(permissions: Sequence[Permission]) -> Rights:
        return rights_of(permissions[-1:])

    with swapped(users, "rights_of", last):
        yield


@PERMITTING.bug(
    "auth",
    klass="auth/denied",
    budget=4,
    auth=True,
    directed=_revoking(writes=True),
)
def a_lagging_member_refuses_at_once() -> Generator[None]:
    """A member refuses a write by the rights that it knows, without catching up first."""
    take = Commands.on_command

    def hasty(self: Commands, given: CommandReceived) -> None:
        if refused := machine.refusal_of_user(self._node.state, given.command):
            self._effects.append(Reply(given.token, refused))
        else:
            take(self, given)

    with swapped(Commands, "on_command", hasty):
        yield
