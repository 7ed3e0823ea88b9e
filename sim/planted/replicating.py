"""Planted bugs of Raft's log: entries are lost, counted too early, or never sent again.

Some repeat faults of the unmodified pysyncobj library. `sim.consensus.raft_checker` or a client
without an answer must show them.
"""

# Planted bugs use internals of the product.
# pyright: reportPrivateUsage=false

from collections.abc import Generator, Sequence
from random import Random

from net.peers import backoff
from net.raft.dispatch import Dispatcher
from net.raft.log import RaftLog
from net.raft.messages import AppendEntries, AppendEntriesResponse, Message
from net.raft.progress import Progress
from net.raft.replica import Replica
from net.raft.replicator import Entry
from net.raft.roles.follower import Follower
from net.raft.roles.leader import Leader
from sim.consensus import engines
from sim.environment.platter import Survival
from sim.environment.swapping import swapped
from sim.fault_injection import cluster
from sim.histories.ops import Put, Range
from sim.plans.plan import Item
from sim.planted.bug import Catalogue, ask, fault, script
from sim.tier_1.disk import MachineDisk

REPLICATING = Catalogue()


def _writes(begin_ms: int, end_ms: int, step_ms: int = 15) -> tuple[Item, ...]:
    """Write one key repeatedly, on each of three members."""
    times = enumerate(range(begin_ms, end_ms, step_ms))
    return tuple(ask(at, Put("k", str(n)), client=n % 8, member=n % 3) for n, at in times)


@REPLICATING.bug(
    "raft-safety",
    row=4,
    engine="raft",
    workload="register",
    members=3,
    directed=script(*_writes(900, 3_000), engine="raft", clients=8, timeout_ms=400),
)
def raft_acknowledges_before_synced() -> Generator[None]:
    """A member acknowledges entries before they are durable."""

    def hasty(self: Replica) -> list[tuple[int, bytes, int]]:
        return [(peer, data, 0) for peer, data, _ in self.out.messages]

    # The disk is slow enough for this to matter.
    with swapped(cluster, "SYNC_US", 100_000), swapped(Replica, "gated", hasty):
        yield


@REPLICATING.bug(
    "raft-safety",
    engine="raft",
    workload="register",
    members=3,
    directed=script(*_writes(900, 3_000), engine="raft", clients=8, timeout_ms=400),
)
def raft_counts_what_was_only_written() -> Generator[None]:
    """A member counts its own entries as durable as soon as they are written."""
    take = RaftLog.take

    def taken(self: RaftLog, sequence: int) -> tuple[int | None, list[Entry]]:
        found = take(self, sequence)
        self.durable = self.last_index
        return found

    with swapped(cluster, "SYNC_US", 100_000), swapped(RaftLog, "take", taken):
        yield


@REPLICATING.bug(
    "raft-safety",
    row=7,
    engine="raft",
    workload="register",
    members=3,
    faults=["process"],
    directed=script(
        *_writes(900, 8_000),
        *(
            fault(at, "crash_all", down_ms=300, apart_ms=5, survival="all")
            for at in (2_000, 5_000, 7_900)
        ),
        engine="raft",
        clients=8,
        timeout_ms=400,
        end_ms=9_000,
    ),
)
def journal_loses_its_last_record() -> Generator[None]:
    """A crash removes the journal's newest record, although it was synced."""
    crash = MachineDisk.crash

    def careless(self: MachineDisk, survival: Survival, chance: Random) -> None:
        crash(self, survival, chance)
        if self.log.entries and self.log.last_index > self.store.durable.index:
            self.log.entries.pop()

    with swapped(MachineDisk, "crash", careless):
        yield


@REPLICATING.bug(
    "raft-safety",
    row=8,
    budget=0,
    engine="raft",
    workload="register",
    members=3,
    pack_bytes=200,
    faults=["message", "process"],
    directed=script(
        *_writes(900, 20_000, 7),
        *(
            fault(at, "reset", **{"from": a, "to": b})
            for a, b, step_ms in ((0, 1, 37), (1, 2, 41), (0, 2, 43))
            for at in range(1_000, 20_000, 10 * step_ms)
        ),
        engine="raft",
        clients=8,
        timeout_ms=400,
        end_ms=21_000,
        link_ms=20,
        pack_bytes=1,
    ),
)
def raft_truncates_without_a_conflict() -> Generator[None]:
    """Entries that a follower already has truncate its log behind them."""
    rewinds, store = Progress.rewinds, Follower.store

    def whole(
        self: Follower, peer: int, message: AppendEntries, _fresh: Sequence[Entry], *, matched: int
    ) -> None:
        again = [each for each in message.entries if each.index > self.replica.known_commit]
        store(self, peer, message, again, matched=matched)

    def anew(self: Progress, upto: int, stamp: int) -> bool:
        self.rewound_at = 0
        return rewinds(self, upto, stamp)

    # The leader moves back one entry after each rejection, so that single entries are sent again
    # without those behind them. Broken links are dialled again at once.
    with (
        swapped(Follower, "store", whole),
        swapped(Progress, "rewinds", anew),
        swapped(backoff, "RETRY_MS_MAX", 1),
    ):
        yield


@REPLICATING.bug(
    "liveness",
    row=9,
    budget=6,
    engine="raft",
    workload="register",
    members=3,
    snapshot_entries=0,
    faults=["partition"],
    directed=script(
        *_writes(900, 8_000),
        fault(1_500, "isolate_leader", ms=4_000),
        *(ask(16_000 + n, Range("k"), client=n, member=n) for n in range(3)),
        engine="raft",
        clients=8,
        timeout_ms=400,
        end_ms=9_000,
    ),
)
def raft_never_goes_back() -> Generator[None]:
    """After a rejected append the leader sends the same entries again, for ever."""

    def stubborn(_self: Progress, _upto: int, _stamp: int) -> bool:
        return False

    with swapped(Progress, "rewinds", stubborn):
        yield


@REPLICATING.bug(
    "raft-safety",
    row=10,
    budget=10,
    engine="raft",
    workload="register",
    members=5,
    spares=0,
    pack_bytes=200,
    faults=["partition", "process", "operations"],
    directed=script(
        *_writes(900, 12_000),
        *(
            item
            for at in (1_500, 5_500, 9_500)
            for item in (
                fault(at - 600, "transfer", member=0),
                fault(at, "halves", side=[0, 1], ms=2_900),
                fault(at + 2_300, "transfer", member=3),
                fault(at + 2_500, "transfer", member=4),
            )
        ),
        engine="raft",
        members=5,
        clients=8,
        timeout_ms=400,
        end_ms=13_000,
    ),
)
def raft_commits_what_was_not_compared() -> Generator[None]:
    """A follower commits up to the leader's commit index without comparing its log."""
    append = Follower.append

    def trusting(self: Follower, peer: int, message: AppendEntries) -> None:
        append(self, peer, message)
        replica, last_index = self.replica, self.replica.log.last_index
        replica.known_commit = max(replica.known_commit, min(message.commit, last_index))

    with swapped(Follower, "append", trusting):
        yield


def _late(source: int, target: int, at: int, ms: int) -> Item:
    return fault(at, "clog", **{"from": source, "to": target, "ms": ms})


_LATE_ACKNOWLEDGEMENT = (
    fault(500, "transfer", member=0),
    # Member 1 has six entries that only 0 has too. Its acknowledgement is delayed.
    *(
        _late(a, b, 2_000, 950)
        for one in (0, 1)
        for other in (2, 3, 4)
        for a, b in ((one, other), (other, one))
    ),
    _late(1, 0, 2_000, 1_840),
    *(ask(2_050 + n, Put("k", f"old {n}"), client=n) for n in range(6)),
    # Another leader replaces these entries; then 0 leads again, and reaches only 3.
    fault(3_300, "transfer", member=0),
    *(_late(0, other, 3_700, 2_500) for other in (1, 2, 4)),
    *(ask(3_750 + n, Put("k", f"new {n}"), client=6 + n) for n in range(12)),
)


@REPLICATING.bug(
    "raft-safety",
    row=11,
    budget=0,
    engine="raft",
    workload="register",
    members=5,
    spares=0,
    nemesis_ms=300,
    faults=["message", "partition", "operations"],
    directed=script(
        *_LATE_ACKNOWLEDGEMENT, engine="raft", members=5, clients=20, timeout_ms=400, end_ms=7_000
    ),
)
def raft_counts_acknowledgements_of_earlier_terms() -> Generator[None]:
    """A leader counts acknowledgements of earlier terms, for entries replaced since."""
    led = Dispatcher.take_as_leader

    def lenient(self: Dispatcher, peer: int, message: Message) -> None:
        if isinstance(message, AppendEntriesResponse):
            message = message._replace(term=self.replica.term)
        led(self, peer, message)

    quick = swapped(engines, "ELECTION_MS", 300)
    with (
        quick,
        swapped(engines, "HEARTBEAT_MS", 100),
        swapped(Dispatcher, "take_as_leader", lenient),
    ):
        yield


@REPLICATING.bug(
    "raft-safety",
    workload="register",
    directed=script(
        *_writes(900, 2_000),
        fault(1_200, "isolate_leader", ms=1_800),
        clients=8,
        timeout_ms=400,
    ),
)
def one_member_is_a_majority() -> Generator[None]:
    """A leader commits entries that only it has."""

    def alone(self: Leader) -> None:
        replica, log = self.replica, self.replica.log
        if log.durable > replica.known_commit and log.term_at(log.durable) == replica.term:
            replica.known_commit = log.durable

    with swapped(Leader, "advance_commit", alone):
        yield
