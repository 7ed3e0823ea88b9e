"""The backlog: the journal keeps what a follower far behind needs, and only so long."""

from collections.abc import Sequence
from typing import Final

from attrs import define

from core.model.ids import Index, Term
from net.raft.backlog import STALL_MS, Backlog, newest
from net.raft.log import RaftLog
from net.raft.membership import Membership
from net.raft.messages import AppendEntries, decode
from net.raft.progress import Progress
from net.raft.replica import RaftConfig, Replica
from net.raft.replicator import Entry, HardState
from net.raft.states import LEADER
from sim.fuzzers.fuzzer import Action, Actions, Fuzzer, Setting, same

_TERM: Final = 900
_FOLLOWERS: Final = (2, 3)


def _entry(index: int) -> Entry:
    return Entry(index, 1 + index // 2, bytes(1 + index % 3))


class _Journal:
    """A stored log that has every entry from its first index on."""

    def __init__(self) -> None:
        self.first_index = 1
        self.has_room, self.is_damaged = True, False

    def term_at(self, index: Index) -> Term:
        assert index >= self.first_index - 1, f"it asks for the term of the dropped entry {index}"
        return Term(_entry(index).term)

    def read_some(
        self, first: Index, last: Index, size_bytes: int
    ) -> Sequence[tuple[Index, Term, bytes]]:
        """Count each entry as one byte."""
        entries = map(_entry, range(first, last + 1)[: size_bytes * (not self.is_damaged)])
        return [(Index(each.index), Term(each.term), each.payload) for each in entries]

    def may_grow(self) -> bool:
        return self.has_room


@define
class _Claim:
    """A follower needs the entries after an index."""

    index: int
    is_in_transfer: bool = True
    since_ms: int | None = None
    """Its last progress; None before the end of its first transfer."""
    is_instead: bool = False
    """Whether the follower gets the log instead of a snapshot."""


class BacklogFuzzer(Fuzzer):
    """A leader's backlog, and two followers that catch up or stall."""

    STEPS = 120

    def __init__(self, setting: Setting) -> None:
        super().__init__(setting)
        config = RaftConfig(1, message_bytes=2, backlog_bytes=self.pick(10, 30, 1_000))
        members = Membership(dict.fromkeys(range(1, 4), True), ())
        self._replica = Replica(config, RaftLog((0, 0), ()), members, HardState(_TERM, 1, 0), 0, 0)
        self._journal = _Journal()
        self._backlog = Backlog(self._replica, self._journal)
        self._replica.role = LEADER
        self._backlog.worth_bytes = self.pick(0, 12, 40)
        self._progress = {each: Progress(each) for each in _FOLLOWERS}
        self._claims: dict[int, _Claim] = {}
        self._cuts: dict[int, int] = {}
        """The bytes of each cut of the log in memory that the journal still has, by its index."""

    def actions(self) -> Actions:
        return {
            self._cut: 6, self._hold: 3, self._end_transfer: 3, self._acknowledge: 2, self._send: 4,
            self._wait: 2, self._repair: 0.3, self._step_down: 0.2, self._start: 0.5,
        }  # fmt: skip

    def perform(self, action: Action) -> None:
        action()
        for member, follower in self._progress.items():
            same(f"it serves {member}", self._backlog.serves(follower), self._serves(follower))

    def finish(self) -> None:
        self._step_down()
        self._cut()

    def _serves(self, follower: Progress) -> bool:
        claim = self._claims.get(follower.number)
        is_stored = self._journal.first_index <= follower.next <= self._replica.log.base_index
        return claim is not None and claim.index < follower.next and is_stored

    def _has_stalled(self, claim: _Claim) -> bool:
        if claim.is_in_transfer or claim.is_instead or claim.since_ms is None:
            return False
        return self._replica.now_ms - claim.since_ms >= STALL_MS

    def _wait(self) -> None:
        self._replica.now_ms += self.pick(STALL_MS // 2, STALL_MS)

    def _repair(self) -> None:
        self._journal.first_index = self._replica.log.base_index + 1

    def _step_down(self) -> None:
        self._backlog.release()
        self._claims.clear()

    def _hold(self) -> None:
        member, index = self.pick(*_FOLLOWERS), self._replica.log.base_index + self.pick(0, 1)
        claim = self._claims.get(member)
        if claim is None or claim.is_instead or self._has_stalled(claim):
            claim = self._claims[member] = _Claim(index)
        claim.is_in_transfer = True
        due = max(claim.index, self._journal.first_index - 1)
        same(f"the snapshot for {member}", self._backlog.hold_for(member, index), due)
        same("without a journal", Backlog(self._replica).hold_for(member, index), index)

    def _end_transfer(self) -> None:
        member, succeeded = self.pick(*_FOLLOWERS), self.odds(0.6)
        self.note(member, "succeeded" if succeeded else "failed")
        self._backlog.transfer_ended(member, succeeded=succeeded)
        if claim := self._claims.get(member):
            claim.is_in_transfer = False
            if succeeded or claim.since_ms is None:
                claim.since_ms = self._replica.now_ms
            if succeeded:
                self._progress[member].reaches(claim.index - self.odds(0.1))

    def _acknowledge(self) -> None:
        follower = self._progress[self.pick(*_FOLLOWERS)]
        follower.reaches(follower.next - 1)
        follower.forget_in_flight()

    def _cut(self) -> None:
        log, journal, size = self._replica.log, self._journal, self.pick(0, 5, 10)
        base = log.base_index + (self.pick(1, 2, 4) if size else 0)
        log.restart(base, _entry(base).term)
        self._replica.known_commit = base + 1
        self._cuts.setdefault(base, size)
        journal.has_room = self.odds(0.95)
        self.note("up to", base, "with", size, "bytes; room:", journal.has_room)
        worth_bytes = self._backlog.worth_bytes
        for member, follower in self._progress.items():
            if worth_bytes and max(journal.first_index - 1, 1) <= follower.match < base:
                self._claims.setdefault(member, _Claim(follower.match, False, is_instead=True))
        for member, claim in list(self._claims.items()):
            if (match := self._progress[member].match) > claim.index:
                claim.index, claim.is_in_transfer = match, False
                claim.since_ms = self._replica.now_ms
            held = sum(each for index, each in self._cuts.items() if index > claim.index)
            may_stay = journal.has_room and held <= self._replica.config.backlog_bytes
            may_stay &= not claim.is_instead or held <= worth_bytes
            if match >= base or not may_stay or self._has_stalled(claim):
                del self._claims[member]
        due = min([base, *(claim.index for claim in self._claims.values())])
        same("the journal may drop", self._backlog.droppable(base, size, self._progress), due)
        journal.first_index = max(journal.first_index, due + 1)
        self._cuts = {index: each for index, each in self._cuts.items() if index > due and each}

    def _send(self) -> None:
        follower, replica = self._progress[self.pick(*_FOLLOWERS)], self._replica
        if not self._serves(follower):
            return
        replica.enter(replica.now_ms)
        first, stamp, is_beat = follower.next, follower.stamp + 1, self.odds(0.3)
        self._journal.is_damaged = self.odds(0.1)
        entries = [] if is_beat else [*map(_entry, range(first, replica.log.base_index + 1)[:2])]
        head = _TERM, first - 1, _entry(first - 1).term, replica.known_commit, stamp
        due = [(follower.number, AppendEntries(*head, entries))]
        if not is_beat and (follower.is_full or self._journal.is_damaged):
            due, entries = [], []
            if not follower.is_full:
                del self._claims[follower.number]
        (self._backlog.beat if is_beat else self._backlog.send)(follower)
        same("messages", [(peer, decode(data)) for peer, data, _ in replica.out.messages], due)
        same("its next index", follower.next, first + len(entries))

    def _start(self) -> None:
        """A start loads the newest entries that fit a size, and all that are not applied."""
        entries = [*map(_entry, range(4, 4 + self.pick(0, 3, 6)))]
        applied, size = self.chance.randint(3, 3 + len(entries)), self.chance.randint(0, 12)
        sizes = [len(each.payload) for each in entries]
        left_out = next(at for at in range(7) if sum(sizes[at:]) <= size or 3 + at == applied)
        base, kept = newest((3, 2), entries, applied=applied, size_bytes=size)
        last = _entry(3 + left_out)
        same("loaded", (base, list(kept)), ((last.index, last.term), entries[left_out:]))
