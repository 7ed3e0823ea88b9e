"""The single-member engine of releases 0.1.0 and 0.1.1; Trine now uses `net.raft.alone`.

An entry is committed once it is durable. At each start it writes a new term with a vote for itself,
an empty pack as the first entry of the term, then packs with ascending indexes.
"""

from collections import deque
from collections.abc import Sequence

from net.raft.replicator import (
    ChangeMember,
    Configuration,
    Entry,
    HardState,
    LogBounds,
    Outcome,
    Persist,
    Persisted,
    PersistRefused,
    Propose,
    RaftInput,
    RaftOutput,
    ReadIndex,
    Role,
    SnapshotTaken,
    Tick,
    Transfer,
)


class LocalEngine:
    """Implements `net.raft.replicator.Replicator` for a cluster of one member."""

    def __init__(self, member_id: int, bounds: LogBounds) -> None:
        self._member_id = member_id
        self._term = bounds.hard_state.term + 1
        self._last_index = bounds.last_index
        self._commit_index = bounds.last_index
        self._sequence = 0
        self._leader = False
        self._campaigning = False
        self._waiting: deque[tuple[int, list[Entry], list[int]]] = deque()
        self._reads: list[int] = []

    @property
    def role(self) -> Role:
        """This member leads as soon as the first entry of its term is durable."""
        leader = self._member_id if self._leader else 0
        return Role(self._term, leader, self._leader)

    @property
    def commit_index(self) -> int:
        """The last durable index."""
        return self._commit_index

    @property
    def durable_index(self) -> int:
        """The last durable index, which is also the commit index."""
        return self._commit_index

    @property
    def held_by_others(self) -> int:
        """Always 0: there are no others."""
        return 0

    @property
    def members(self) -> Configuration:
        """This member alone, as a voter."""
        return {self._member_id: True}

    @property
    def refused_frames(self) -> int:
        """Always 0: there are no peers that could send malformed frames."""
        return 0

    @property
    def rival(self) -> int:
        """Always 0: no other member can lead."""
        return 0

    @property
    def landmarks(self) -> Sequence[tuple[int, int]]:
        """None: no other member compares them."""
        return ()

    @property
    def is_contradicted(self) -> bool:
        """Always false: there is no peer whose log could contradict this one."""
        return False

    def replaced_at(self, member: int) -> int:
        """Always 0: no directory is replaced."""
        return 0

    def match_of(self, member: int) -> int:
        """Always 0: there are no followers."""
        return 0

    def lacks_room(self, member: int) -> bool:
        """Always false: there are no followers."""
        return False

    @property
    def needs_disk(self) -> bool:
        """Always true: no other member could commit without this disk."""
        return True

    def step(self, now_ms: int, inputs: Sequence[RaftInput]) -> RaftOutput:
        """Append proposals; return entries as committed once they are durable."""
        persists: list[Persist] = []
        applied: list[Entry] = []
        resolved: list[Outcome] = []
        transferred: list[tuple[int, bool]] = []
        was_leading = self._leader
        for given in inputs:
            match given:
                case Propose(token, payload):
                    if not self._leader:
                        resolved.append(Outcome(token, refused=True))
                    else:
                        persists.append(self._append([self._next(payload)], [token], None))
                case Persisted(sequence):
                    applied += self._durable(sequence)
                case PersistRefused(sequence, durable):
                    resolved += self._withdraw(sequence)
                    if durable:
                        persists.append(Persist(0, drop_to=durable))
                case ReadIndex(token):
                    self._reads.append(token)
                case ChangeMember(token, _, _):
                    resolved.append(Outcome(token, refused=True))
                case Transfer(token, target):
                    transferred.append((token, self._leader and target == self._member_id))
                case SnapshotTaken(index, _):
                    persists.append(Persist(0, drop_to=index))
                case Tick() if not self._campaigning:
                    self._campaigning = True
                    vote = HardState(self._term, self._member_id, self._commit_index)
                    persists.append(self._append([self._next(b"")], [], vote))
                case _:
                    pass
        ready: list[tuple[int, int]] = []
        if self._leader:
            ready = [(token, self._commit_index) for token in self._reads]
            self._reads.clear()
        role = self.role if self._leader != was_leading else None
        return RaftOutput(persists, (), applied, ready, resolved, role, transferred=transferred)

    def _next(self, payload: bytes) -> Entry:
        self._last_index += 1
        return Entry(self._last_index, self._term, payload)

    def _append(
        self, entries: list[Entry], tokens: list[int], hard_state: HardState | None
    ) -> Persist:
        self._sequence += 1
        self._waiting.append((self._sequence, entries, tokens))
        return Persist(self._sequence, hard_state=hard_state, append=entries)

    def _durable(self, sequence: int) -> list[Entry]:
        committed: list[Entry] = []
        while self._waiting and self._waiting[0][0] <= sequence:
            committed += self._waiting.popleft()[1]
        if committed:
            self._commit_index = committed[-1].index
            self._leader = True
        return committed

    def _withdraw(self, sequence: int) -> list[Outcome]:
        """Withdraw the entries of this write and all later ones: the disk had no room for them."""
        outcomes: list[Outcome] = []
        while self._waiting and self._waiting[-1][0] >= sequence:
            _, entries, tokens = self._waiting.pop()
            self._last_index -= len(entries)
            if not tokens:
                self._campaigning = False
            outcomes += (Outcome(token, refused=True) for token in tokens)
        return outcomes
