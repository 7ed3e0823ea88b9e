"""Planted bugs in the counts by resource, the limits by prefix, and the keeping of room."""

# Planted bugs use internals of the product.
# pyright: reportPrivateUsage=false

from collections.abc import Generator, Iterator

from core.model import operations
from core.model.records import Version
from core.mvcc.state import State
from core.quotas import limits, prefix_quotas, room
from core.quotas.accounts import OldVersions
from core.quotas.counts import Counts
from core.quotas.prefix_quotas import PrefixQuotas
from core.quotas.resources import Resource
from core.quotas.room import Room
from sim.environment.swapping import swapped
from sim.histories.ops import Compact, Put, Txn
from sim.planted.bug import Catalogue, ask, script
from sim.planted.parts import found_by

LIMITING = Catalogue()

_LIMITS = ("d/=1KiB",)
_FILLING = ask(100, Put("d/1", "1")), ask(200, Put("d/2", "2")), ask(300, Put("d/2", "3"))
"""Puts that reach that limit."""


def _nothing(*_: object) -> None:
    return None


@LIMITING.bug(
    "liveness",
    klass="liveness/INV-PREFIX-LIMIT",
    directed=script(*_FILLING, ask(400, Txn((), (Put("d/3", "4"),), ()), member=1), limits=_LIMITS),
    budget=4,
    workload="kv",
    limits=[*_LIMITS],
)
def transactions_pass_limits() -> Generator[None]:
    """A limit refuses puts, but not those within a transaction."""
    growing_keys = prefix_quotas.growing_keys

    def shallow(state: State, op: operations.Operation) -> Iterator[bytes]:
        return growing_keys(state, op) if type(op) is operations.Put else iter(())

    with swapped(prefix_quotas, "growing_keys", shallow):
        yield


@LIMITING.bug(
    "liveness",
    klass="liveness/INV-PREFIX-LIMIT",
    directed=script(*_FILLING, ask(400, Put("d/1", "4")), limits=_LIMITS),
    budget=4,
    workload="kv",
    limits=[*_LIMITS],
)
def limits_refuse_updates() -> Generator[None]:
    """At a limit no key can be updated, so Kubernetes cannot begin a deletion."""
    with swapped(prefix_quotas, "GROWTH_BYTES_MAX", -1_000):
        yield


@LIMITING.bug(
    "convergence",
    klass="convergence/INV-COUNTS-EXACT",
    directed=script(*_FILLING, ask(400, Compact(4)), limits=_LIMITS),
    budget=4,
    workload="compaction",
    limits=[*_LIMITS],
)
def compacted_versions_stay_counted() -> Generator[None]:
    """The count of a resource's old versions never falls."""
    with swapped(OldVersions, "compact", _nothing):
        yield


@found_by("quotas", LIMITING, seed=4, budget=6)
def changes_ahead_of_the_scan_count_twice() -> Generator[None]:
    """While a member counts its keys anew, it also adds changes of keys that it has yet to scan."""
    take = Counts.take

    def eager(self: Counts, change: Version) -> None:
        scan_from, self._scan_from = self._scan_from, None
        take(self, change)
        self._scan_from = scan_from

    with swapped(Counts, "take", eager):
        yield


@found_by("quotas", LIMITING)
def compactions_hide_growth() -> Generator[None]:
    """After a compaction a member admits writes to a prefix that has just reached its limit."""
    with swapped(PrefixQuotas, "on_freed", _nothing):
        yield


@found_by("quotas", LIMITING)
def limits_starve_leases() -> Generator[None]:
    """A tenant at its limit gets no new leases, nodes and namespaces."""
    with swapped(Resource, "is_vital", False):
        yield


@found_by("room", LIMITING, seed=9, budget=8)
def compaction_for_room_keeps_no_history() -> Generator[None]:
    """A member that needs room compacts to the newest revision, which cancels slow watches."""
    with swapped(room, "KEPT_EIGHTHS", 0):
        yield


@found_by("room", LIMITING)
def nospace_ends_on_a_full_disk() -> Generator[None]:
    """A member ends its alarm NOSPACE while its disk is still full."""
    relief = Room.relief

    def careless(self: Room, state: State, now_ms: int, *, is_leader: bool, **_: bool) -> object:
        return relief(self, state, now_ms, is_leader=is_leader, has_disk_room=True)

    with swapped(Room, "relief", careless):
        yield


@found_by("quotas", LIMITING)
def limits_do_not_add_up() -> Generator[None]:
    """Resources that each keep their limit fill the quota together."""
    with swapped(limits, "CROWDED_PERCENT", 100):
        yield
