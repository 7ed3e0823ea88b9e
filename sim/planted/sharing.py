"""Planted bugs of ids that are shared or used again: of watches on one stream, and of leases."""

from collections.abc import Callable, Generator

from core.apply import packs
from core.apply.machine import Applied, apply
from core.events.watch_types import Progress, WatchCreate, WatchStream
from core.model.operations import Command, LeaseExpire
from core.mvcc.ranges import PageCounts
from core.mvcc.state import State
from core.watch.hub import WatchHub
from sim.environment.swapping import swapped
from sim.histories.ops import Json, Put
from sim.plans.plan import APART, Item, Plan
from sim.planted.bug import Catalogue, Planter, ask, script

SHARING = Catalogue()


def _create(**more: Json) -> Json:
    return {"do": "create", "key": "k", "end": "", "ms": 100, **more}


def _bug(klass: str, extra: str, directed: Callable[[], Plan]) -> Callable[[Planter], Planter]:
    return SHARING.bug(
        klass.partition("/")[0],
        klass=klass,
        budget=6,
        directed=directed,
        extras=[extra],
        workload="watch",
        operations=100,
        duration_ms=15_000,
    )


def _stream(*steps: Json) -> Callable[[], Plan]:
    shared = Item(500, "client", 1, "streams.share", {"steps": list(steps), "stays": True})
    return script(ask(100, Put("k", "v")), shared)


@_bug("watch/creation", "streams", _stream(_create(id=1), _create(), _create()))
def servers_ids_meet_chosen_ones() -> Generator[None]:
    """The server's next watch id does not pass over those that the client chose."""
    create = WatchHub.create

    def counting(self: WatchHub, state: State, stream: WatchStream, want: WatchCreate) -> None:
        if not want.watch_id and stream.next_id in stream.watchers:
            want = want._replace(watch_id=stream.next_id)
        create(self, state, stream, want)

    with swapped(WatchHub, "create", counting):
        yield


@_bug("watch/stream", "streams", _stream(_create(), _create(), {"do": "cancel", "by": 1}))
def cancel_ends_the_oldest_watch() -> Generator[None]:
    """A cancel ends the oldest watch of its stream, whichever it names."""
    cancel = WatchHub.cancel

    def oldest(self: WatchHub, state: State, stream: WatchStream, watch_id: int) -> None:
        cancel(self, state, stream, next(iter(stream.watchers), watch_id))

    with swapped(WatchHub, "cancel", oldest):
        yield


@_bug(
    "watch/bookmarkable", "streams", _stream(_create(), _create(back=5, ms=0), {"do": "progress"})
)
def one_synced_watch_is_enough_for_progress() -> Generator[None]:
    """A stream gets a progress notification while some of its watches still catch up."""

    def early(self: WatchHub, state: State, stream: WatchStream) -> None:
        if any(each.synced and state.revision >= each.start for each in stream.watchers.values()):
            self.queue_message(stream, Progress(state.revision, -1))

    with swapped(WatchHub, "request_progress", early):
        yield


def _race(lease: int) -> Item:
    args: dict[str, Json] = {"lease": lease, "early_ms": 10 * lease, "revokes": True}
    return Item(
        200 * lease, "client", 0, "regrant.race", {**args, "apart_ms": 5, "ttl_s": 5, APART: True}
    )


@_bug("lease/early", "regrant", script(*map(_race, range(1, 13)), link_ms=20, end_ms=6_000))
def expiry_ends_a_lease_granted_again() -> Generator[None]:
    """The expiry of a revoked lease ends the lease that was granted under its id since."""

    def by_id(
        state: State, command: Command, index: int, term: int, counts: PageCounts, reads: bool
    ) -> Applied:
        if type(command) is LeaseExpire and (lease := state.leases.get(command.id)) is not None:
            command = command._replace(generation=lease.generation)
        return apply(state, command, index, term, counts, reads)

    with swapped(packs, "apply", by_id):
        yield
