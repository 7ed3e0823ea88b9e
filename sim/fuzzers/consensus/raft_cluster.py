"""Raft engines on disks and links, for the fuzzer and for tests. Nothing moves by itself.

The caller decides when time passes, which messages arrive and which writes become durable.
"""

from collections import deque
from collections.abc import Callable, Sequence

from net.raft import replicator as raft
from net.raft.changes import framed
from net.raft.delegation import Make
from net.raft.election import Chance
from net.raft.engine import RaftEngine
from net.raft.replica import RaftConfig
from net.raft.replicator import Change, ChangeKind, Entry, RaftInput, RaftOutput
from sim.fuzzers.consensus.raft_checks import RaftChecks
from sim.fuzzers.consensus.raft_conduct import snapshot_of
from sim.fuzzers.consensus.raft_member import RaftDisk, RaftMember, Snapshot
from sim.tier_1.models import JournalModel, LogImage

Observer = Callable[[int, Sequence[RaftInput], RaftOutput], None]
"""Called with member, inputs and output of each step, before the output is checked."""


def founded(size: int, *, spares: int, earlier: Sequence[bytes] = ()) -> dict[int, RaftDisk]:
    """Return the disks of founders, numbered from 1, and the empty ones of spare machines.

    `earlier`: what a single founder wrote before the founding, so that others need a snapshot.
    """
    founders = [framed(Change(ChangeKind.ADD_VOTER, each), b"") for each in range(1, size + 1)]
    log = [Entry(at, 1, each) for at, each in enumerate([*earlier, *founders], 1)]
    numbers = range(1, size + spares + 1)
    return {each: RaftDisk(LogImage(entries=log * (each <= size))) for each in numbers}


class RaftCluster:
    """One member for each disk. With `checks`, every step is held against Raft's rules."""

    def __init__(
        self,
        disks: dict[int, RaftDisk],
        settings: Callable[[int], tuple[RaftConfig, Chance]],
        observe: Observer,
        *,
        checks: RaftChecks | None,
        make: Make | None = None,
        keeps_backlog: bool = False,
    ) -> None:
        self.disks = disks
        self.now_ms = 1_000
        self.members: dict[int, RaftMember] = {}
        """The members that run."""
        self.links: dict[tuple[int, int], deque[bytes | Snapshot]] = {}
        """What is on its way, for each direction of each open link."""
        self.log: list[Entry] = []
        """The entries that any member has applied."""
        self._settings, self._observe, self._checks, self._make = settings, observe, checks, make
        self._keeps_backlog = keeps_backlog

    @property
    def leader(self) -> int:
        """The leader of the newest term; without one, the member with the highest term."""
        roles = {number: member.engine.role for number, member in self.members.items()}
        return max(roles, key=lambda each: (roles[each].is_leader, roles[each].term))

    def start(self, number: int) -> None:
        """Start a member on what its disk holds, without links."""
        disk, (config, chance) = self.disks[number], self._settings(number)
        base, entries = (disk.log.base_index, disk.log.base_term), disk.log.entries
        engine = RaftEngine(
            config, disk.bounds(), base=base, entries=entries, chance=chance, make=self._make,
            stored=JournalModel(disk.log) if self._keeps_backlog else None,
        )  # fmt: skip
        if self._checks is None:
            self.members[number] = RaftMember(number, disk, engine)
        else:
            self.members[number] = self._checks.member(number, engine, self.now_ms)
        self.step(number, raft.Tick())

    def step(self, number: int, *inputs: RaftInput, staged: Snapshot | None = None) -> RaftOutput:
        """Step a member's engine and carry out its output. `staged`: the snapshot it received."""
        member, checks = self.members[number], self._checks
        out = member.engine.step(self.now_ms, inputs)
        self._observe(number, inputs, out)
        if checks is not None:
            checks.stepped(number, self.now_ms, inputs, out)
        refused = member.carry_out(out, staged)
        self.log += (entry for entry in out.apply if entry.index > len(self.log))
        for peer, data, _ in member.leaving():
            if checks is not None:
                checks.sent(number, peer, data)
            self.links.get((number, peer), deque()).append(data)
        for peer, index in out.send_snapshot:
            assert member.applied >= index or index == 1, "it asks for a snapshot of the future"
            self.links.get((number, peer), deque()).append(snapshot_of(self.log[: member.applied]))
        if refused:
            self.step(number, *refused)
        elif checks is not None:
            checks.carried_out(number, inputs, out)
        return out

    def wait(self, ms: int) -> None:
        """Let time pass, and step the members whose deadline has come."""
        self.now_ms += ms
        for number, member in self.members.items():
            if member.due_ms is not None and member.due_ms <= self.now_ms:
                self.step(number, raft.Tick())

    def sync(self, number: int, count: int) -> None:
        """Make a member's oldest writes durable."""
        self.step(number, *self.members[number].sync(count))

    def deliver(self, sender: int, number: int, count: int, *, together: bool = False) -> None:
        """Deliver the oldest messages of a link, each in a step of its own or all in one."""
        arrived = [self.links[sender, number].popleft() for _ in range(count)]
        received = [raft.Receive(sender, each) for each in arrived if isinstance(each, bytes)]
        if together and len(received) == count:
            self.step(number, *received)
            return
        for each in arrived:
            if isinstance(each, bytes):
                self.step(number, raft.Receive(sender, each))
                continue
            is_whole = bool(each.at) and not self.members[number].refuses
            if is_whole:
                self.step(number, raft.SnapshotReceived(sender, each.at, each.term), staged=each)
            self.step(sender, raft.SnapshotSent(number, is_whole))

    def connect(self, one: int, other: int) -> None:
        """Open the link between two members, unless it is open."""
        if (one, other) not in self.links:
            self.links[one, other], self.links[other, one] = deque(), deque()
            self.step(one, raft.LinkUp(other))
            self.step(other, raft.LinkUp(one))

    def disconnect(self, one: int, other: int) -> None:
        """Close the link between two members, if it is open: what is on its way is lost."""
        if (one, other) in self.links:
            del self.links[one, other], self.links[other, one]
            self.step(one, raft.LinkDown(other))
            self.step(other, raft.LinkDown(one))

    def checkpoint(self, number: int) -> bool:
        """Make a member's store durable, so that it cuts its log; return whether it could."""
        member = self.members[number]
        if member.applied > member.engine.durable_index or member.installing:
            return False
        member.disk.store = snapshot_of(self.log[: member.applied])
        self.step(number, raft.SnapshotTaken(member.applied, 0))
        return True
