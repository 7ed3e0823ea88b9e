"""Answers to queries that are computed at once from the state.

Pure functions. `core.requests.queries` handles queries that are read in slices or need the leader.
"""

from core.apply.txn import run
from core.auth.commands import AuthStatus, RoleGet, RoleList, RootBarrier, UserGet, UserList
from core.auth.queries import answer_auth
from core.lease.lessor import Lessor
from core.model.answers import AlarmAnswer, Answer, Done, LeaseLeasesAnswer, LeaseTimeToLiveAnswer
from core.model.operations import (
    AlarmKind,
    AlarmList,
    AuthenticatedQuery,
    Barrier,
    HashKv,
    LeaseLeases,
    LeaseTimeToLive,
    Query,
    Range,
    RangeStream,
    Txn,
    is_serializable,
)
from core.mvcc.ranges import PageCounts, read
from core.mvcc.state import State
from core.mvcc.writes import Writer

Whole = (
    Range
    | Txn
    | LeaseTimeToLive
    | LeaseLeases
    | AlarmList
    | Barrier
    | AuthStatus
    | UserGet
    | UserList
    | RoleGet
    | RoleList
    | RootBarrier
)
"""The queries that `answer_query` takes."""


def answer_query(state: State, lessor: Lessor, query: Whole, counts: PageCounts) -> Answer:
    """Answer one query from the current state."""
    match query:
        case Range():
            return read(state, query, counts)
        case Txn():
            return run(state, query, Writer(state), counts)
        case LeaseTimeToLive():
            return time_to_live(state, lessor, query)
        case LeaseLeases():
            remaining = lessor.remaining_ms
            order = sorted(state.leases.values(), key=lambda each: (remaining(each), each.id))
            return LeaseLeasesAnswer(state.revision, [lease.id for lease in order])
        case AlarmList():
            alarms = [a for a in sorted(state.alarms) if query.kind in (AlarmKind.NONE, a[1])]
            return AlarmAnswer(state.revision, alarms)
        case Barrier():
            return Done(state.revision)
        case _:
            return answer_auth(state, query)


def is_local(query: Query) -> bool:
    """Whether this member may answer a query without the leader (serializable)."""
    if isinstance(query, Range):
        return query.serializable
    if isinstance(query, AuthenticatedQuery):
        return is_local(query.query)
    if isinstance(query, Txn):
        return is_serializable(query)
    if isinstance(query, RangeStream):
        return query.range.serializable
    return isinstance(query, HashKv | LeaseLeases)


def time_to_live(state: State, lessor: Lessor, query: LeaseTimeToLive) -> LeaseTimeToLiveAnswer:
    lease = state.leases.get(query.id)
    if lease is None:
        return LeaseTimeToLiveAnswer(state.revision, query.id, -1, 0, ())
    keys = sorted(lease.keys) if query.keys else ()
    remaining_s = lessor.remaining_ms(lease) // 1000
    return LeaseTimeToLiveAnswer(state.revision, query.id, remaining_s, lease.ttl_s, keys)
