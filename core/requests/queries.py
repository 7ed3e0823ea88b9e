"""Takes queries: holds each until it is linearizable, then answers it or forwards it.

Only the leader keeps the deadlines of leases, so other members forward the queries about them.
"""

from core.auth.permissions import permitted_gets, refusal
from core.cluster.pending_change import MembershipQueue
from core.events.effects import Effect, Reply
from core.events.inputs import QueryReceived, ReadLost, ReadReady
from core.lease.lessor import Lessor
from core.model.answers import Answer, Done, LeaseKeepAliveAnswer
from core.model.errors import LEADER_CHANGED
from core.model.operations import (
    AuthenticatedQuery,
    BatchDryRun,
    HashKv,
    LeaseKeepAlive,
    LeaseLeases,
    Query,
    Range,
    RangeStream,
    Recheck,
    Txn,
)
from core.model.tuples import new
from core.mvcc.listing import is_long
from core.mvcc.ranges import read
from core.mvcc.state import State
from core.requests.commands import Commands
from core.requests.leader_requests import ForwardedRequests, is_for_leader
from core.requests.local_queries import answer_query, is_local
from core.requests.long_reads import LongReads
from core.requests.node_view import NodeView
from core.requests.read_index import PendingReads

CHECKED_TOGETHER_MIN = 6
"""The rights of fewer reads are checked faster one by one."""


class Queries:
    """Handles each query from its arrival until it is answered."""

    def __init__(
        self,
        node: NodeView,
        effects: list[Effect],
        pending: PendingReads,
        commands: Commands,
        lessor: Lessor,
        membership: MembershipQueue,
    ) -> None:
        self.pending = pending
        self.forwarded = ForwardedRequests(pending.newest)
        self.long_reads = LongReads()
        self._parked: dict[int, list[QueryReceived]] = {}
        """Keepalives that wait for the outcome of their lease's expiry, by lease."""
        self._node = node
        self._effects = effects
        self._commands = commands
        self._lessor = lessor
        self._membership = membership

    def on_query(self, given: QueryReceived) -> None:
        """Take one query. Without a leader it waits for one, like a linearizable read."""
        if is_local(given.query):
            self.answer(given)
        elif not (self._node.leader and self._forward(given)):
            self.pending.gather(given)

    def on_read_ready(self, given: ReadReady) -> None:
        """Answer the reads of a confirmed round, or keep them until its index is applied."""
        applied_index = self._node.state.applied_index
        self._answer_all(self.pending.ready(given.round, given.log_index, applied_index))

    def on_read_lost(self, given: ReadLost) -> None:
        """Fail the reads of a round that no quorum has confirmed, but for those about leases.

        Those wait for the next leader, unless no timeout would end the wait: a member without peers
        does not lead while its disk has no room for a term.
        """
        may_wait = bool(self._node.config.request_timeout_ms)
        for asked in self.pending.lose(given.round):
            if not (may_wait and is_for_leader(asked.query)):
                self._effects.append(Reply(asked.token, LEADER_CHANGED))
            elif self._node.leader or self._node.leading_term:
                self.on_query(asked)
            else:
                self.forwarded.hold(asked)

    def repeat_forwarded(self) -> None:
        """Pass the forwarded queries to a new leader, which may be this member."""
        if self._node.leading_term:
            for asked in self.forwarded.take_queries():
                self.pending.gather(asked)
        elif self._node.leader:
            self._effects += self.forwarded.repeat(self._node.leader)

    def answer_up_to(self, applied_index: int) -> None:
        """Answer the reads, and pass on the leader's answers, that waited for this index."""
        for reads in self.pending.applied(applied_index):
            self._answer_all(reads)
        self._effects += self.forwarded.applied(applied_index)

    def wake_keepalives(self, lease_id: int) -> None:
        """Answer the keepalives that waited for the outcome of a lease's expiry."""
        for asked in self._parked.pop(lease_id, ()):
            self.answer(asked)

    def wake_all_keepalives(self) -> None:
        """Do `wake_keepalives` for every lease."""
        for lease_id in list(self._parked):
            self.wake_keepalives(lease_id)

    def answer(self, asked: QueryReceived) -> None:
        """Answer a query from the current state, or begin to read it in slices."""
        token, query = asked
        node, admission = self._node, self._commands.admission
        state, counts = node.state, node.counts
        answer: Answer | None = None
        if isinstance(query, Recheck):
            self._commands.recheck(token, query.command)
            return
        if state.auth.enabled and (refused := refusal(state, query)):
            self._effects.append(Reply(token, refused))
            return
        if isinstance(query, AuthenticatedQuery):
            query = query.query
        match query:
            case Range() if is_long(state, query, counts):
                self.long_reads.open_listing(state, token, query)
            case Range():
                answer = read(state, query, counts)
            case Txn() if admission.postpones_read(state, asked, query, node.now_ms):
                pass
            case Txn() if heavy := admission.txn_refusal(state, query, counts):
                answer = heavy
            case _ if self._forward(asked):
                pass
            case LeaseKeepAlive():
                answer = self._keep_alive(asked, query.id)
            case LeaseLeases():
                answer = self.long_reads.open_leases(state, token, self._lessor)
            case BatchDryRun():
                answer = self._commands.batch_refusal(query.sizes) or Done(state.revision)
            case HashKv():
                mixed = self._membership.knows_first_release
                answer = self.long_reads.open_hash(state, token, query, may_be_mixed=mixed)
            case RangeStream():
                answer = self.long_reads.open_stream(state, token, query.range, counts)
            case _:
                answer = answer_query(state, self._lessor, query, counts)
        if answer is not None:
            self._effects.append(Reply(token, answer))

    def _answer_all(self, reads: list[QueryReceived]) -> None:
        state, counts, effects = self._node.state, self._node.counts, self._effects
        has_users = state.auth.enabled
        if has_users and len(reads) >= CHECKED_TOGETHER_MIN:
            tokens, signed = zip(*reads, strict=True)
            if gets := permitted_gets(state, signed):
                for token, get in zip(tokens, gets, strict=True):
                    effects.append(new(Reply, (token, read(state, get, counts))))
                return
        for asked in reads:
            query: Query | None = asked.query
            if has_users:
                query = _permitted_range(state, asked.query)
            if type(query) is Range and not (query.range_end and is_long(state, query, counts)):
                effects.append(new(Reply, (asked.token, read(state, query, counts))))
            else:
                self.answer(asked)

    def _forward(self, asked: QueryReceived) -> bool:
        """Forward a query if only the leader can answer it, and this member does not lead."""
        if self._node.leading_term or not is_for_leader(asked.query):
            return False
        self._effects.append(self.forwarded.ask(asked, self._node.leader))
        return True

    def _keep_alive(self, asked: QueryReceived, lease_id: int) -> Answer | None:
        """Renew a lease; None if its expiry is proposed, and the keepalive has to wait."""
        state = self._node.state
        lease = state.leases.get(lease_id)
        if lease is None:
            return LeaseKeepAliveAnswer(state.revision, lease_id, 0)
        if lease_id in self._lessor.expiring:
            self._parked.setdefault(lease_id, []).append(asked)
            return None
        self._lessor.renew(lease)
        return LeaseKeepAliveAnswer(state.revision, lease_id, lease.ttl_s)


def _permitted_range(state: State, query: Query) -> Range | None:
    """Return a user's range without its user, if it is permitted; None for any other query."""
    if type(query) is AuthenticatedQuery and type(inner := query.query) is Range:
        return None if refusal(state, query) else inner
    return None
