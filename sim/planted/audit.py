"""Planted bugs that clients see seldom or never. The checks of `sim.audit` must find them."""

# Planted bugs use internals of the product.
# pyright: reportPrivateUsage=false

from collections.abc import Callable, Generator, Iterable, Sequence
from typing import Any

from attrs import evolve

from core.apply import machine
from core.model.answers import Answer, DeleteAnswer
from core.model.ids import MemberId
from core.model.incremental import IncrementalJob, Steps
from core.model.operations import Command, DeleteRange, Txn as CoreTxn
from core.model.records import Version
from core.mvcc import loading
from core.mvcc.changelog import ChangeLog, Entry
from core.mvcc.loading import Facts, Row
from core.mvcc.quota import cost_of
from core.mvcc.state import State
from core.requests import commands
from net.backup import etcd_snapshot
from net.backup.facts import facts_in
from net.disk import Disk
from net.etcd.encode import Encoder
from net.event_loop.driver import Driver
from net.event_loop.driver_io import Io, PeerMessage
from net.event_loop.outbox import Outbox
from net.event_loop.store_buffer import StoreBuffer
from net.journal import Journal, Recovered
from net.raft.log import RaftLog
from net.raft.read_index import ReadIndexRounds
from net.raft.roles.votes import Votes
from net.store import schema, seal
from net.store.connection import Database
from sim.environment.swapping import swapped
from sim.histories.ops import Admin, Compact, Delete, Grant, Json, Put, Range, Txn
from sim.plans.plan import Plan
from sim.planted.bug import Catalogue, Planter, ask, fault, script

AUDIT = Catalogue()

_PUTS = tuple(ask(100 + 30 * n, Put("k", str(n))) for n in range(12))
_FULL = 3_000
"""A quota that these puts reach."""
_RESTART = fault(1_500, "crash", member=1, down_ms=50, survival="all")


def _bug(
    klass: str,
    directed: Callable[[], Plan],
    options: dict[str, Json],
    *,
    tier: int = 1,
    budget: int = 4,
) -> Callable[[Planter], Planter]:
    """Add a bug whose random plans are short."""
    shape: dict[str, Json] = {"operations": 60, "duration_ms": 10_000, "members": 3, "mix": []}
    check = klass.partition("/")[0]
    return AUDIT.bug(
        check,
        row=0,
        budget=budget,
        tier=tier,
        off=(),
        klass=klass,
        directed=directed,
        **shape | options,
    )


@_bug(
    "convergence/INV-SAME-TABLES",
    script(*_PUTS, ask(1_000, Compact(12)), slices=2),
    {"workload": "compaction", "slices": 2},
)
def only_the_last_slice_is_erased() -> Generator[None]:
    """The store keeps the rows that a compaction freed in all slices but its last."""
    erase = StoreBuffer.erase

    def last(self: StoreBuffer, rows: list[int], *, scrubbed: int, done: bool, now_ms: int) -> None:
        erase(self, rows if done else [], scrubbed=scrubbed, done=done, now_ms=now_ms)

    with swapped(StoreBuffer, "erase", last):
        yield


@_bug(
    "convergence/INV-SAME-TABLES",
    script(*_PUTS, ask(1_500, Admin("defragment")), members=1, quota_bytes=_FULL),
    {"workload": "admin", "members": 1, "quota_bytes": _FULL},
    tier=2,
)
def defragmentation_drops_the_alarms() -> Generator[None]:
    """A defragmentation does not copy the table of alarms."""
    copy = seal.copy_tables

    def partly(source: Database, path: str, sync: Callable[[], None]) -> None:
        with swapped(schema, "TABLES", [each for each in schema.TABLES if each != "alarm"]):
            copy(source, path, sync)

    with swapped(seal, "copy_tables", partly):
        yield


@_bug(
    "convergence/INV-SAME-TABLES",
    script(
        fault(0, "transfer", member=0),
        fault(80, "crash", member=2, down_ms=1_900, survival="all"),
        *_PUTS,
        fault(600, "snapshot", member=0),
        fault(1_000, "slow_disk", member=0, operation_ms=400, ms=2_000),
        ask(1_400, Grant(7, 600), client=1),
        ask(1_600, Admin("defragment"), client=2),
        ask(4_000, Put("k", "later")),
        engine="raft",
        end_ms=5_000,
    ),
    {"engine": "raft", "extras": ["copies"], "faults": []},
    tier=2,
    budget=0,
)
def snapshots_flush_into_the_replaced_store() -> Generator[None]:
    """A leader that is defragmented writes to its old store when a member needs a snapshot."""
    flush = Driver.flush_now

    def regardless(self: Driver, now_ms: int) -> bool:
        return flush(self, now_ms) or (
            not self.space.is_full and self.buffer.flush(self.store, now_ms)
        )

    with swapped(Driver, "flush_now", regardless):
        yield


@_bug(
    "convergence/INV-SAME-TABLES",
    script(ask(100, Grant(7, 600)), ask(500, Admin("snapshot")), members=1),
    {"workload": "admin+lease", "members": 1},
    tier=2,
)
def backups_lack_the_leases() -> Generator[None]:
    """A client's snapshot has no leases, so that its keys never expire after a restore."""

    def leaseless(database: Database) -> Facts:
        return evolve(facts_in(database), leases=())

    with swapped(etcd_snapshot, "facts_in", leaseless):
        yield


@_bug(
    "convergence/INV-SAME-TABLES",
    script(*_PUTS, *(ask(450, Admin("snapshot"), client=n, member=n) for n in range(3)), seed=2),
    {"workload": "admin", "members": 1},
    tier=2,
)
def backups_lack_the_newest_writes() -> Generator[None]:
    """A client's snapshot is made without the writes that are only in the journal."""

    def unflushed(_self: Driver, _now_ms: int) -> bool:
        return True

    with swapped(Driver, "flush_now", unflushed):
        yield


@_bug(
    "convergence/INV-ACCOUNT-EXACT",
    script(*_PUTS, _RESTART, ask(4_500, Compact(12)), end_ms=5_000),
    {"workload": "compaction", "faults": ["process"]},
)
def loaded_versions_stay_in_the_account() -> Generator[None]:
    """A compaction does not take versions out of the account that a start had loaded."""
    load, append, extend = loading.loading, ChangeLog.append, ChangeLog.extend

    def uncounted(self: ChangeLog, entry: Entry, _superseded: int, buried: int) -> None:
        append(self, entry, 0, buried)

    def all_uncounted(self: ChangeLog, changes: Sequence[Version], _superseded: list[int]) -> None:
        extend(self, changes)

    def careless(
        facts: Facts, chunks: Iterable[Sequence[Row]], **how: bool
    ) -> Steps[tuple[State, list[int]]]:
        yield
        with swapped(ChangeLog, "append", uncounted), swapped(ChangeLog, "extend", all_uncounted):
            return IncrementalJob(load(facts, chunks, **how)).whole()

    with swapped(loading, "loading", careless):
        yield


@_bug(
    "liveness/INV-QUOTA",
    script(ask(100, Txn((), (), (Put("k", "v" * _FULL),))), quota_bytes=_FULL),
    {"workload": "kv", "quota_bytes": _FULL},
)
def else_branches_are_not_weighed() -> Generator[None]:
    """A member admits a transaction whose else branch would exceed its quota."""

    def light(command: Command) -> int:
        return cost_of(command._replace(failure=()) if type(command) is CoreTxn else command)

    with swapped(commands, "cost_of", light):
        yield


@_bug(
    "liveness/INV-QUOTA",
    script(*_PUTS, ask(1_000, Delete("k")), quota_bytes=_FULL),
    {"workload": "watch", "quota_bytes": _FULL},
)
def nospace_refuses_deletions() -> Generator[None]:
    """The alarm NOSPACE also refuses deletions, so that no client can free space."""
    grows = machine.grows

    def changes(command: Command) -> bool:
        return grows(command) or type(command) is DeleteRange

    with swapped(machine, "grows", changes):
        yield


@_bug("raft-safety/INV-SEND-AFTER-PERSIST", script(*_PUTS, engine="raft"), {"engine": "raft"})
def outbox_is_one_write_ahead() -> Generator[None]:
    """A message waits for the write before the one that it reports."""
    send = Outbox.send

    def early(self: Outbox, io: Io, message: PeerMessage, after: int) -> None:
        send(self, io, message, after - 1)

    with swapped(Outbox, "send", early):
        yield


@_bug(
    "raft-safety/INV-DURABLE-ON-DISK",
    script(
        fault(0, "transfer", member=0),
        fault(200, "isolate", member=0, ms=3_500),
        *_PUTS,
        engine="raft",
        end_ms=4_000,
    ),
    {"engine": "raft", "extras": ["elections"]},
)
def truncation_keeps_the_durable_index() -> Generator[None]:
    """Entries that replace truncated ones count as durable before they are written."""
    truncate = RaftLog.truncate_from

    def kept(self: RaftLog, index: int) -> None:
        durable = self.durable
        truncate(self, index)
        self.durable = min(durable, index)

    with swapped(RaftLog, "truncate_from", kept):
        yield


@_bug(
    "raft-safety/INV-DURABLE-ON-DISK",
    script(fault(0, "transfer", member=1), _RESTART, engine="raft"),
    {"engine": "raft", "faults": ["process"], "operations": 10},
    tier=2,
)
def recovery_forgets_the_vote() -> Generator[None]:
    """A start reads the term from the journal, but not the vote."""
    opened = Journal.open

    def voteless(disk: Disk, directory: str, **how: Any) -> tuple[Journal, Recovered]:
        journal, found = opened(disk, directory, **how)
        hard = found.hard_state and evolve(found.hard_state, vote=MemberId(0))
        return journal, evolve(found, hard_state=hard)

    with swapped(Journal, "open", voteless):
        yield


@_bug(
    "raft-safety/INV-ELECTED-BY-MAJORITY",
    script(*_PUTS, engine="raft", members=4, link_ms=20),
    {"engine": "raft", "members": 4},
)
def half_of_the_votes_elect() -> Generator[None]:
    """A candidate leads with the votes of exactly half of the voters."""
    count = Votes.count_vote

    def modest(self: Votes, member: int) -> bool:
        membership = self.replica.membership
        majority, membership.majority = membership.majority, (len(membership.voters) + 1) // 2
        is_elected = count(self, member)
        membership.majority = majority
        return is_elected

    with swapped(Votes, "count_vote", modest):
        yield


@_bug(
    "linear/INV-READ-FRESH",
    script(
        fault(0, "transfer", member=0),
        *(ask(1_000 + 12 * n, Range("k"), client=n) for n in range(4)),
        engine="raft",
        link_ms=20,
    ),
    {"engine": "raft", "workload": "register", "link_ms": 20, "clients": 12},
)
def old_heartbeats_confirm_new_reads() -> Generator[None]:
    """The answer to a heartbeat also confirms reads that began after it was sent."""
    confirm = ReadIndexRounds.confirm

    def all_rounds(self: ReadIndexRounds, member: int, _number: int) -> None:
        confirm(self, member, self.newest)

    with swapped(ReadIndexRounds, "confirm", all_rounds):
        yield


@_bug(
    "liveness/INV-NO-INTERNAL-ERROR",
    script(ask(100, Put("k", "v")), ask(500, Delete("k")), members=1),
    {"workload": "kv", "members": 1},
    tier=2,
)
def deletions_cannot_be_rendered() -> Generator[None]:
    """Encoding the answer to a deletion raises an exception, which the member survives."""
    encode = Encoder.answer

    def raising(self: Encoder, answer: Answer) -> bytes:
        if isinstance(answer, DeleteAnswer):
            raise KeyError(answer.deleted)
        return encode(self, answer)

    with swapped(Encoder, "answer", raising):
        yield
