"""Planted bugs that make the states of members differ although their logs are equal."""

# Planted bugs use internals of the product.
# pyright: reportPrivateUsage=false

from collections.abc import Generator
from hashlib import sha1

from core import node
from core.apply import machine, packs
from core.apply.machine import Applied, LeaseGone, apply
from core.events import inputs
from core.events.inputs import Committed
from core.model.answers import LeaseRevokeAnswer
from core.model.codec import Proposed
from core.model.errors import LEASE_NOT_FOUND
from core.model.operations import Command, Noop, Put, Txn
from core.mvcc.ranges import PageCounts
from core.mvcc.state import State, drop_lease
from core.mvcc.writes import Writer
from sim.environment.swapping import swapped
from sim.histories.ops import Grant, Put as AskPut, Revoke, Txn as AskTxn
from sim.planted.bug import Catalogue, ask, fault, script
from sim.planted.watching import WATCHING
from sim.runs.small_limits import without_usual_puts

CONVERGING = Catalogue()


class _Where:
    """The node that applies a command.

    Bugs use it to depend on things that `apply` must not know.
    """

    def __init__(self) -> None:
        self.node: node.Node | None = None


@CONVERGING.bug(
    "convergence",
    row=16,
    workload="register",
    members=3,
    directed=script(*(ask(900 + 30 * n, AskPut("k", str(n)), member=n) for n in range(40))),
)
def apply_reads_the_clock() -> Generator[None]:
    """The value that a put writes depends on the time at which a member applies it."""
    where = _Where()
    commit = node.Node.on_committed

    def noting(self: node.Node, given: Committed) -> None:
        where.node = self
        commit(self, given)

    def timed(
        state: State, command: Command, index: int, term: int, counts: PageCounts, reads: bool
    ) -> Applied:
        if type(command) is Put and where.node is not None and index % 7 == 0:
            late = b"!" if where.node.now_ms % 2 else b""
            command = command._replace(value=command.value + late)
        return apply(state, command, index, term, counts, reads)

    with (
        without_usual_puts(),
        swapped(node.Node, "on_committed", noting),
        swapped(packs, "apply", timed),
    ):
        yield


@CONVERGING.bug(
    "convergence",
    row=17,
    workload="lease",
    members=3,
    budget=12,
    directed=script(
        ask(900, Grant(7, 60)),
        *(ask(1_000 + 20 * n, AskPut(f"k{n}", "x", lease=7)) for n in range(5)),
        ask(1_500, Revoke(7)),
    ),
)
def revoke_in_hash_order() -> Generator[None]:
    """The keys of a revoked lease are deleted in an order that differs between members."""
    where = _Where()
    commit = node.Node.on_committed

    def noting(self: node.Node, given: Committed) -> None:
        where.node = self
        commit(self, given)

    def unordered(state: State, lease_id: int) -> Applied:
        lease = state.leases.get(lease_id)
        if lease is None:
            return Applied(LEASE_NOT_FOUND)
        salt = b"" if where.node is None else str(where.node.config.origin).encode()
        writer = Writer(state)
        for key in sorted(lease.keys, key=lambda each: sha1(salt + each).digest()):
            writer.delete(key)
        changes = writer.commit()
        drop_lease(state, lease)
        return Applied(LeaseRevokeAnswer(state.revision), changes, (LeaseGone(lease_id),))

    with swapped(node.Node, "on_committed", noting), swapped(machine, "apply_revoke", unordered):
        yield


@CONVERGING.bug(
    "convergence",
    row=41,
    workload="txn",
    members=3,
    directed=script(
        ask(900, AskPut("k", "0")),
        *(ask(1_000 + 50 * n, AskTxn((), (AskPut("k", str(n)),)), member=n) for n in range(10)),
    ),
)
def old_release_skips_what_it_does_not_know() -> Generator[None]:
    """One member ignores transactions, as if only a later release knew them."""
    commit = node.Node.on_committed

    def old(self: node.Node, given: Committed) -> None:
        if self.config.member_id % 3 == 1:
            skipped = [
                Proposed(each.id, Noop()) if type(each.command) is Txn else each
                for each in given.commands
            ]
            given = given._replace(commands=skipped)
        commit(self, given)

    with swapped(node.Node, "on_committed", old):
        yield


@CONVERGING.bug(
    "convergence",
    row=14,
    workload="register",
    members=3,
    budget=8,
    snapshot_entries=20,
    faults=["process", "partition", "operations"],
    directed=script(
        *(ask(900 + 30 * n, AskPut("k", str(n)), member=n % 2) for n in range(250)),
        fault(1_200, "isolate", member=2, ms=4_500),
        snapshot_entries=20,
        end_ms=9_000,
    ),
)
def pack_applied_twice_after_a_snapshot() -> Generator[None]:
    """The first pack after an installed snapshot is applied twice."""
    install, commit = node.Node.on_installed, node.Node.on_committed

    def installing(self: node.Node, given: inputs.Installed) -> None:
        install(self, given)
        vars(self)["doubles"] = True

    def doubling(self: node.Node, given: Committed) -> None:
        if given.commands and vars(self).pop("doubles", False):
            given = given._replace(commands=(*given.commands, *given.commands))
        commit(self, given)

    with (
        swapped(node.Node, "on_installed", installing),
        swapped(node.Node, "on_committed", doubling),
    ):
        yield


@CONVERGING.bug(
    "convergence",
    row=15,
    budget=8,
    engine="raft",
    workload="register",
    members=3,
    spares=0,
    snapshot_entries=20,
    faults=["partition", "process"],
    operations=500,
    directed=WATCHING.bugs["watchers_stay_behind_after_install"].directed,
)
def revision_reused_after_an_install() -> Generator[None]:
    """After an installed snapshot, the next change reuses a revision."""
    install = node.Node.on_installed

    def behind(self: node.Node, given: inputs.Installed) -> None:
        install(self, given)
        given.state.revision -= 1

    with swapped(node.Node, "on_installed", behind):
        yield
