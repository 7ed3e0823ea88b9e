"""The Raft engine, set up for a member that no other member can reach."""

from collections.abc import Iterable
from random import Random

from attrs import evolve

from net.raft.engine import Make, RaftEngine
from net.raft.replica import RaftConfig
from net.raft.replicator import Entry, LogBounds


def engine_alone(
    member: int,
    bounds: LogBounds,
    *,
    base: tuple[int, int] = (0, 0),
    entries: Iterable[Entry] = (),
    make: Make | None = None,
) -> RaftEngine:
    """Return the engine of a member without peers. `entries`: its journal after `base`.

    It is the only voter, whatever the log names. No other leader can replace its entries, so the
    engine starts with all of them committed; and it keeps none for followers.
    """
    return RaftEngine(
        RaftConfig(member, kept_entries=0, kept_bytes=0),
        evolve(bounds, applied_index=bounds.last_index, members={member: True}),
        base=base,
        entries=entries,
        chance=Random(member),  # Timeouts need to differ only between rivals.
        make=make,
    )
