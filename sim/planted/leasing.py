"""Planted bugs of leases: they expire early, late or on the wrong member, or keep their keys."""

# Planted bugs use internals of the product.
# pyright: reportPrivateUsage=false

from collections.abc import Generator

from core import node
from core.apply import machine
from core.apply.machine import Applied, LeaseGone, LeaseGranted
from core.events.inputs import Elected, QueryReceived, Ticked
from core.lease.lessor import Lessor
from core.model.answers import LeaseRevokeAnswer
from core.model.errors import LEASE_NOT_FOUND
from core.model.operations import LeaseKeepAlive
from core.model.records import Version
from core.mvcc.state import Lease, State, drop_lease
from core.mvcc.writes import Writer
from core.requests.queries import Queries
from sim.environment.swapping import swapped
from sim.histories.ops import Grant, KeepAlive, Put, Range, Revoke
from sim.plans.plan import Item
from sim.planted.bug import Catalogue, ask, fault, script, unaware_leader, watch

LEASING = Catalogue()

_LEASED = (
    ask(900, Grant(7, 60)),
    ask(1_000, Put("k1", "a", lease=7)),
    ask(1_100, Put("k2", "b", lease=7)),
)


def _kept_alive(ttl_s: int, until_ms: int) -> tuple[Item, ...]:
    """Return items that keep a lease alive once a second."""
    return (
        ask(900, Grant(7, ttl_s)),
        ask(1_000, Put("k", "a", lease=7)),
        *(ask(at, KeepAlive(7), client=1) for at in range(1_500, until_ms, 1_000)),
        ask(until_ms, Range("k"), client=2),
    )


@LEASING.bug(
    "linear",
    row=30,
    budget=6,
    workload="lease",
    directed=script(*_LEASED, ask(1_200, Revoke(7)), ask(1_300, Range("k", "l"))),
)
def revoke_keeps_keys() -> Generator[None]:
    """A revoked lease does not delete its keys."""

    def careless(state: State, lease_id: int) -> Applied:
        lease = state.leases.get(lease_id)
        if lease is None:
            return Applied(LEASE_NOT_FOUND)
        lease.keys.clear()
        drop_lease(state, lease)
        return Applied(LeaseRevokeAnswer(state.revision), (), (LeaseGone(lease_id),))

    with swapped(machine, "apply_revoke", careless):
        yield


@LEASING.bug(
    "lease",
    row=30,
    workload="lease",
    budget=4,
    directed=script(watch(800, "k", "l"), *_LEASED, ask(1_200, Revoke(7))),
)
def revoke_in_several_revisions() -> Generator[None]:
    """Each key of a revoked lease is deleted in a revision of its own."""

    def one_by_one(state: State, lease_id: int) -> Applied:
        lease = state.leases.get(lease_id)
        if lease is None:
            return Applied(LEASE_NOT_FOUND)
        changes: list[Version] = []
        for key in sorted(lease.keys):
            writer = Writer(state)
            writer.delete(key)
            changes += writer.commit()
        drop_lease(state, lease)
        gone = (LeaseGone(lease_id),)
        return Applied(LeaseRevokeAnswer(state.revision), tuple(changes), gone)

    with swapped(machine, "apply_revoke", one_by_one):
        yield


@LEASING.bug(
    "lease",
    workload="lease",
    directed=script(*_kept_alive(3, 9_500), end_ms=10_000),
)
def keepalive_does_not_renew() -> Generator[None]:
    """A keepalive returns the whole TTL, but does not renew the lease."""
    renew = Lessor.renew

    def once(self: Lessor, lease: Lease) -> None:
        if lease.id not in self._deadlines:
            renew(self, lease)

    with swapped(Lessor, "renew", once):
        yield


@LEASING.bug(
    "lease",
    workload="lease",
    directed=script(ask(900, Grant(7, 2)), ask(1_000, Put("k", "a", lease=7)), end_ms=20_000),
)
def leases_never_end() -> Generator[None]:
    """Leases never expire."""
    tick = Lessor.tick

    def never(self: Lessor, now_ms: int, leases: dict[int, Lease]) -> list[Lease]:
        tick(self, now_ms, {})
        return []

    def harmless(self: Lessor, now_ms: int, leases: dict[int, Lease]) -> list[Lease]:
        self._heap.clear()
        return never(self, now_ms, leases)

    with swapped(Lessor, "tick", harmless):
        yield


@LEASING.bug(
    "lease",
    row=31,
    workload="lease",
    directed=script(*_kept_alive(3, 14_500), end_ms=15_000),
)
def followers_expire_leases() -> Generator[None]:
    """Followers expire leases too, without knowing of keepalives."""
    note, tick = node.Node.note_facts, node.Node.on_tick

    def noting(self: node.Node, applied: Applied) -> None:
        note(self, applied)
        for fact in applied.facts:
            if isinstance(fact, LeaseGranted) and not self.leading_term:
                self.lessor.renew(self.state.leases[fact.id])

    def ticking(self: node.Node, given: Ticked) -> None:
        before = self.leading_term
        self.leading_term = before or self.state.applied_term
        tick(self, given)
        self.leading_term = before

    with (
        swapped(node.Node, "note_facts", noting),
        swapped(node.Node, "on_tick", ticking),
    ):
        yield


@LEASING.bug(
    "lease",
    row=32,
    budget=10,
    workload="lease",
    faults=["partition", "process", "operations"],
    directed=script(
        *_kept_alive(4, 9_500),
        *(fault(4_000 + 1_000 * member, "transfer", member=member) for member in range(3)),
        end_ms=10_000,
    ),
)
def promotion_does_not_extend() -> Generator[None]:
    """A new leader counts each TTL from the lease's grant, not from its own election."""
    note, elect = node.Node.note_facts, node.Node.on_elected

    def granted(self: node.Node) -> dict[int, int]:
        found: dict[int, int] = vars(self).setdefault("granted_at", {})
        return found

    def noting(self: node.Node, applied: Applied) -> None:
        note(self, applied)
        for fact in applied.facts:
            if isinstance(fact, LeaseGranted):
                granted(self)[fact.generation] = self.lessor._clock_ms

    def electing(self: node.Node, given: Elected) -> None:
        elect(self, given)
        lessor = self.lessor
        for lease in self.state.leases.values():
            since = granted(self).get(lease.generation, lessor._clock_ms)
            lessor._deadlines[lease.id] = since + lease.ttl_s * 1000
        lessor._heap = sorted((due, each) for each, due in lessor._deadlines.items())

    with (
        swapped(node.Node, "note_facts", noting),
        swapped(node.Node, "on_elected", electing),
    ):
        yield


@LEASING.bug(
    "lease",
    row=33,
    budget=10,
    workload="lease",
    members=3,
    faults=["partition"],
    timeout_ms=400,
    clients=12,
    operations=500,
    mix=["lease.grant", "lease.hold", "lease.attach", "lease.keep_alive"],
    directed=script(
        ask(700, Grant(7, 2)),
        ask(800, Put("k", "a", lease=7)),
        *unaware_leader(1_000),
        *(ask(at, KeepAlive(7)) for at in range(900, 2_800, 100)),
        # The old leader does not know this lease.
        ask(1_300, Grant(8, 60), client=1, member=1),
        ask(1_600, KeepAlive(8), client=1),
        end_ms=5_000,
    ),
)
def deposed_leader_confirms_keepalive() -> Generator[None]:
    """A leader answers keepalives without confirmation by a quorum."""
    ask_node = Queries.on_query

    def trusting(self: Queries, given: QueryReceived) -> None:
        if isinstance(given.query, LeaseKeepAlive) and self._node.leading_term:
            self.answer(given)
        else:
            ask_node(self, given)

    with swapped(Queries, "on_query", trusting):
        yield


@LEASING.bug(
    "lease",
    workload="lease",
    directed=script(ask(900, Grant(7, 9)), ask(1_000, Put("k", "a", lease=7)), end_ms=12_000),
)
def leases_end_early() -> Generator[None]:
    """Leases expire after two thirds of their TTL."""
    renew = Lessor.renew

    def short(self: Lessor, lease: Lease) -> None:
        renew(self, Lease(lease.id, lease.ttl_s * 2 // 3, lease.generation))

    with swapped(Lessor, "renew", short):
        yield
