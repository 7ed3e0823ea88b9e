"""Planted bugs of reads: missing confirmation, wrong revisions, stale results."""

# Planted bugs use internals of the product.
# pyright: reportPrivateUsage=false

from collections.abc import Generator

from core.events.inputs import QueryReceived, ReadReady
from core.lease.lessor import Lessor
from core.model.answers import LeaseTimeToLiveAnswer, RangeAnswer
from core.model.errors import Failure
from core.model.operations import LeaseTimeToLive, Query, Range as CoreRange
from core.mvcc.listing import Listing, next_slice
from core.mvcc.ranges import PageCounts, read
from core.mvcc.state import State
from core.requests import local_queries, long_reads, queries
from core.requests.local_queries import is_local
from core.requests.queries import Queries
from core.requests.read_index import PendingReads
from sim.environment.swapping import swapped
from sim.histories.ops import Admin, Grant, Put, Range, TimeToLive
from sim.plans.plan import Item
from sim.planted.bug import Catalogue, ask, fault, script, unaware_leader

READING = Catalogue()

TRUSTED_MS = 10_000


def _read_meanwhile(until_ms: int, *faults: Item) -> tuple[Item, ...]:
    """Write and read on each member, with separate clients, while faults happen."""
    writes = (
        ask(at, Put("k", f"{at}.{member}"), client=member, member=member)
        for at in range(900, until_ms, 100)
        for member in range(3)
    )
    reads = (
        ask(at + 7 * reader, Range("k"), client=3 + reader, member=reader % 3)
        for at in range(900, until_ms, 100)
        for reader in range(6)
    )
    return (*writes, *reads, *faults)


_READ_AT_THE_OLD_LEADER = script(
    ask(700, Put("k", "old")),
    ask(800, Range("k")),
    *unaware_leader(1_000),
    ask(1_300, Put("k", "new"), member=1),
    ask(1_600, Range("k"), client=1),
    # The old leader takes this revision for one of the future.
    ask(1_700, Range("k", rev=3), client=2),
    end_ms=4_000,
)


def _delays(mean_ms: int) -> tuple[Item, ...]:
    """Delay every message."""
    return _read_meanwhile(
        3_000,
        *(
            fault(1_000, "delay", **{"from": one, "to": other, "ms": 2_000, "mean_ms": mean_ms})
            for one in range(3)
            for other in range(3)
            if one != other
        ),
    )


@READING.bug(
    "linear",
    row=1,
    budget=8,
    workload="register",
    members=3,
    faults=["partition"],
    nemesis_ms=1_000,
    keys=1,
    clients=12,
    think_ms=10,
    timeout_ms=400,
    operations=500,
    directed=_READ_AT_THE_OLD_LEADER,
)
def leader_reads_alone() -> Generator[None]:
    """A leader answers reads without confirmation by a quorum."""
    ask_node = Queries.on_query

    def trusting(self: Queries, given: QueryReceived) -> None:
        if isinstance(given.query, CoreRange) and self._node.leading_term:
            self.answer(given)
        else:
            ask_node(self, given)

    with swapped(Queries, "on_query", trusting):
        yield


@READING.bug(
    "linear",
    row=45,
    budget=8,
    workload="register",
    members=3,
    nemesis_ms=1_000,
    duration_ms=15_000,
    watchers=1,
    faults=["partition"],
    keys=1,
    clients=12,
    think_ms=40,
    timeout_ms=400,
    operations=1_000,
    mix=["register.get", "register.put"],
    directed=_READ_AT_THE_OLD_LEADER,
)
def leader_trusts_its_last_round() -> Generator[None]:
    """A leader trusts a quorum's confirmation of its last read for 10 s (etcd #20418)."""
    ask_node, ready = Queries.on_query, Queries.on_read_ready

    def confirmed(self: Queries, given: ReadReady) -> None:
        vars(self)["confirmed_ms"] = self._node.now_ms
        ready(self, given)

    def trusting(self: Queries, given: QueryReceived) -> None:
        since: int = vars(self).get("confirmed_ms", -TRUSTED_MS)
        fresh = self._node.now_ms - since < TRUSTED_MS
        if isinstance(given.query, CoreRange) and self._node.leading_term and fresh:
            self.answer(given)
        else:
            ask_node(self, given)

    asks = swapped(Queries, "on_query", trusting)
    with asks, swapped(Queries, "on_read_ready", confirmed):
        yield


@READING.bug(
    "linear",
    row=2,
    workload="register",
    members=3,
    directed=script(*_delays(100), clients=12),
)
def any_member_answers_reads() -> Generator[None]:
    """Every member answers linearizable reads from its own state."""

    def careless(query: Query) -> bool:
        return isinstance(query, CoreRange) or is_local(query)

    with swapped(queries, "is_local", careless):
        yield


@READING.bug(
    "linear",
    budget=8,
    workload="register",
    members=3,
    faults=["disk"],
    keys=1,
    clients=12,
    think_ms=10,
    directed=script(
        *_read_meanwhile(
            3_000,
            *(
                fault(1_000, "slow_disk", member=m, ms=2_000, operation_ms=50 + 150 * m)
                for m in range(3)
            ),
        ),
        clients=12,
    ),
)
def reads_do_not_wait_for_the_log() -> Generator[None]:
    """A read is answered before the member has applied its read index."""
    ready = PendingReads.ready

    def hasty(
        self: PendingReads, number: int, index: int, applied_index: int
    ) -> list[QueryReceived]:
        return ready(self, number, min(index, applied_index), applied_index)

    with swapped(PendingReads, "ready", hasty):
        yield


@READING.bug(
    "linear",
    budget=8,
    workload="register",
    members=3,
    faults=["message"],
    keys=1,
    clients=12,
    watchers=1,
    think_ms=10,
    operations=500,
    link_ms=1,
    directed=script(
        fault(900, "transfer", member=0),
        *(
            item
            for at in range(1_500, 5_000, 500)
            for item in (
                fault(at, "clog", **{"from": 0, "to": 1, "ms": 300}),
                ask(at, Range("k"), client=1, member=1),
                ask(at + 100, Put("k", str(at))),
                ask(at + 200, Range("k"), client=2, member=1),
            )
        ),
        end_ms=6_000,
    ),
)
def late_reads_join_a_round() -> Generator[None]:
    """A read joins a ReadIndex round that began before it."""
    gather = PendingReads.gather

    def joining(self: PendingReads, asked: QueryReceived) -> None:
        round_under_way = self._under_way.get(self.newest)
        if round_under_way is None:
            gather(self, asked)
        else:
            round_under_way.append(asked)

    with swapped(PendingReads, "gather", joining):
        yield


@READING.bug(
    "linear",
    workload="register",
    budget=4,
    directed=script(
        *(ask(900 + 100 * n, Put("k", str(n))) for n in range(3)), ask(1_500, Range("k", rev=2))
    ),
)
def reads_of_the_past_show_now() -> Generator[None]:
    """A read at an old revision returns the newest versions."""

    def forgetful(
        state: State, query: CoreRange, counts: PageCounts, header_revision: int | None = None
    ) -> RangeAnswer | Failure:
        if state.compact_revision < query.revision <= state.revision:
            query = query._replace(revision=0)
        return read(state, query, counts, header_revision)

    with swapped(queries, "read", forgetful), swapped(local_queries, "read", forgetful):
        yield


@READING.bug(
    "serializable",
    row=43,
    workload="register",
    directed=script(
        ask(900, Put("k", "1")),
        ask(1_200, Range("k", serializable=True)),
        ask(1_300, Put("k", "2")),
        ask(1_400, Range("k", serializable=True)),
    ),
)
def serializable_header_is_ahead() -> Generator[None]:
    """The header of a serializable read has a revision that does not exist yet."""

    def ahead(
        state: State, query: CoreRange, counts: PageCounts, header_revision: int | None = None
    ) -> RangeAnswer | Failure:
        answer = read(state, query, counts, header_revision)
        if query.serializable and isinstance(answer, RangeAnswer):
            return answer._replace(revision=answer.revision + 1)
        return answer

    with swapped(queries, "read", ahead), swapped(local_queries, "read", ahead):
        yield


@READING.bug(
    "serializable",
    workload="register",
    directed=script(
        ask(900, Put("k", "1")),
        ask(1_000, Put("k", "2")),
        ask(1_200, Range("k", serializable=True)),
    ),
)
def serializable_reads_lag_behind_their_header() -> Generator[None]:
    """A serializable read returns the revision before the one in its header."""

    def lagging(
        state: State, query: CoreRange, counts: PageCounts, header_revision: int | None = None
    ) -> RangeAnswer | Failure:
        if query.serializable and not query.revision and state.compact_revision < state.revision:
            query = query._replace(revision=max(1, state.revision - 1))
        return read(state, query, counts, header_revision)

    with swapped(queries, "read", lagging), swapped(local_queries, "read", lagging):
        yield


@READING.bug(
    "lease",
    workload="lease",
    directed=script(ask(900, Grant(7, 60)), ask(1_200, TimeToLive(7)), ask(1_300, TimeToLive(8))),
)
def time_to_live_is_made_up() -> Generator[None]:
    """A query of a lease returns a granted TTL that is one second too long."""
    told = local_queries.time_to_live

    def generous(state: State, lessor: Lessor, query: LeaseTimeToLive) -> LeaseTimeToLiveAnswer:
        answer = told(state, lessor, query)
        return answer._replace(granted_ttl_s=answer.granted_ttl_s + 1)

    with swapped(local_queries, "time_to_live", generous):
        yield


_FILL_AND_LIST = (
    # A transaction of a hundred puts each: a list takes several slices.
    *(
        Item(500 + 30 * block, "client", 0, "bulk.fill", {"n": block + 1, "block": block})
        for block in range(12)
    ),
    *(
        ask(1_500 + 2 * turn, Put(f"b/{turn % 12:02}/50", f"later {turn}"), client=2 + turn % 18)
        for turn in range(400)
    ),
    *(ask(1_600 + 50 * turn, Range("b/", "b0"), client=1) for turn in range(12)),
)


@READING.bug(
    "linear",
    budget=5,
    workload="bulk",
    members=3,
    operations=80,
    apply_commands=1,
    directed=script(*_FILL_AND_LIST, clients=20, apply_commands=1),
)
def long_lists_go_on_at_the_head() -> Generator[None]:
    """Each slice of a long list is read at the newest revision, not at that of the first slice."""

    def moving(state: State, listing: Listing, counts: PageCounts) -> object:
        if not listing.query.revision:
            listing.revision = state.revision
        return next_slice(state, listing, counts)

    with swapped(long_reads, "next_slice", moving):
        yield


@READING.bug(
    "linear",
    row=40,
    budget=4,
    engine="raft",
    workload="register",
    members=5,
    spares=3,
    keys=1,
    clients=12,
    think_ms=40,
    operations=500,
    faults=["membership"],
    directed=script(
        ask(500, Put("k", "before")),
        # A cluster counts as healthy once its members have been connected for five seconds.
        ask(7_000, Admin("member_remove", 2)),
        *(ask(7_000 + 20 * n, Put("k", str(n)), client=n % 2, member=n % 2) for n in range(300)),
        *(ask(7_010 + 20 * n, Range("k"), client=2, member=2) for n in range(300)),
        engine="raft",
        end_ms=14_000,
    ),
)
def removed_member_answers_reads() -> Generator[None]:
    """A removed member answers linearizable reads from its own state."""
    ask_node = Queries.on_query

    def alone(self: Queries, given: QueryReceived) -> None:
        if (
            isinstance(given.query, CoreRange)
            and self._node.config.member_id in self._node.state.removed
        ):
            self.answer(given)
        else:
            ask_node(self, given)

    with swapped(Queries, "on_query", alone):
        yield
