"""The ledger of the perfect log: sees all members, elects leaders and records committed entries.

It knows more than any real member could, and uses that for two purposes. It elects a member that
can reach a majority in which no log is newer. And it checks Raft's guarantees; an engine that
breaks one ends the run:

    INV-ONE-LEADER-PER-TERM   a term has at most one leader
    INV-LOG-MATCHES           a committed index holds the same pack on every member, for ever
    INV-LEADER-COMPLETE       a new leader has all committed entries
"""

from collections.abc import Callable
from random import Random
from typing import Protocol

from attrs import define, field

from net.raft.replicator import Entry
from sim.environment.world import World

LOOK_MS = 250
"""How often the ledger checks whether the leader can still lead."""


class RaftBrokenError(AssertionError):
    """An engine broke a guarantee of Raft. The message begins with its name."""


class Candidate(Protocol):
    """A running engine, as the ledger uses it."""

    term: int
    is_leader: bool
    leader: int

    @property
    def last(self) -> tuple[int, int]:
        """(term, index) of the newest entry, durable or not."""
        ...

    def entry_at(self, index: int) -> Entry | None:
        """Return an entry; None if the log was truncated past it, or does not reach it."""
        ...

    @property
    def can_lead(self) -> bool:
        """Whether the engine can lead. It cannot while it installs a snapshot."""
        ...

    @property
    def base_index(self) -> int:
        """Index up to which the log is truncated.

        All entries up to it are in the member's state.
        """
        ...

    def step_down(self) -> None:
        """Stop leading, or forget the leader: no majority or leader was reachable for too long."""
        ...

    def greet(self, peer: int) -> None:
        """Tell a peer that this member leads."""
        ...


@define
class Ledger:
    """The `sim.consensus.elections.Elections` of one run. It uses members' ids, as engines do."""

    world: World
    ids: tuple[int, ...]
    can_talk: Callable[[int, int], bool]
    """Whether two members run, are not stopped, and reach each other."""
    wake: Callable[[int], None]
    """Make a member's engine take a step."""
    election_ms: int = 1000
    engines: dict[int, Candidate] = field(factory=dict[int, Candidate])
    stopped: set[int] = field(factory=set[int])
    """Members whose process is stopped."""
    promised: dict[int, int] = field(factory=dict[int, int])
    """The newest term that each member takes part in. Kept here, even if its disk loses it."""
    leaders: dict[int, int] = field(factory=dict[int, int])
    """The leader of each term."""
    committed: list[Entry] = field(factory=list[Entry])
    """The committed log, from index 1."""
    bans_until_us: int = 0
    """No election takes place before this time."""
    wanted: int = 0
    """The member to elect next, if it can lead; 0 for any."""
    _unwell_us: dict[int, int] = field(factory=dict[int, int])
    _patience_us: int = 0

    @property
    def majority(self) -> int:
        """How many members are more than half."""
        return len(self.ids) // 2 + 1

    @property
    def chance(self) -> Random:
        """The random numbers for elections."""
        return self.world.chance("ledger")

    def leader(self) -> int:
        """Return the running leader of the highest term; 0 if there is none."""
        term = max(self.leaders, default=0)
        found = self.leaders.get(term, 0)
        engine = self.engines.get(found)
        if engine is None:
            return 0
        # It leads, or has not learned of its election yet.
        return found if engine.term < term or (engine.term == term and engine.is_leader) else 0

    # Elections.

    def begin(self) -> None:
        """Begin to check the leaders and members regularly."""
        self._look()

    def paused(self, member: int, *, on: bool) -> None:
        """Note that a member's process is stopped, or goes on."""
        if on:
            self.stopped.add(member)
        else:
            self.stopped.discard(member)

    def fell(self, member: int) -> None:
        """Forget the engine of a member that has ended."""
        self.engines.pop(member, None)

    def _look(self) -> None:
        self.world.after(LOOK_MS, self._look)
        self._look_after_leaders()
        leader = self.leader()
        if leader and self._reaches_majority(leader):
            self._unwell_us.pop(0, None)
            self._greet_lost(leader)
            return
        if self.is_leader_overdue(0):
            self.elect()

    def _look_after_leaders(self) -> None:
        """Make members step down that have not reached a majority or their leader for too long."""
        for member in self.ids:
            engine = self.engines.get(member)
            if engine is None or member in self.stopped:
                continue
            is_well = True
            if engine.is_leader:
                is_well = self._reaches_majority(member)
            elif engine.leader:
                is_well = self.can_talk(member, engine.leader)
            if is_well:
                self._unwell_us.pop(member, None)
            elif self.is_leader_overdue(member):
                engine.step_down()
                self.wake(member)

    def is_leader_overdue(self, member: int) -> bool:
        """Whether a problem has lasted for one to two election timeouts."""
        now = self.world.now_us
        since = self._unwell_us.setdefault(member, now)
        if now - since < self.election_ms * 1000 * (1 + self.chance.random()):
            return False
        self._unwell_us[member] = now
        return True

    def _greet_lost(self, leader: int) -> None:
        for member in self.ids:
            engine = self.engines.get(member)
            if member == leader or engine is None or engine.leader == leader:
                continue
            if self.can_talk(leader, member):
                self.engines[leader].greet(member)
                self.wake(leader)

    def _reaches_majority(self, member: int) -> bool:
        if member in self.stopped:
            return False
        missing = len(self.ids) - self.majority
        for other in self.ids:
            if other != member and not self.can_talk(member, other):
                missing -= 1
        return missing >= 0

    def depose(self, ms: int) -> None:
        """Make the leader step down without a reason. The cluster has no leader for `ms`."""
        self.bans_until_us = max(self.bans_until_us, self.world.now_us + ms * 1000)
        leader = self.leader()
        if leader:
            self.engines[leader].step_down()
            self.wake(leader)
            self.world.after(ms + 1, self.elect)

    def transfer(self, member: int) -> None:
        """Elect this member, if it can lead."""
        self.wanted = member
        self.elect()
        self.wanted = 0

    def elect(self) -> None:
        """Elect a leader, if a majority can reach each other."""
        if self.world.now_us < self.bans_until_us:
            return
        able = {member: voters for member in self.ids if (voters := self._voters(member))}
        if self.wanted:
            able = {member: voters for member, voters in able.items() if member == self.wanted}
        if not able:
            return
        member = self.chance.choice(sorted(able))
        term = max(self.promised.values(), default=0) + 1
        for voter in able[member]:
            self.promised[voter] = term
        self.leaders[term] = member
        self._check_complete(member)
        self.world.mark("election")
        for voter in able[member]:
            self.wake(voter)

    def _voters(self, member: int) -> list[int]:
        """Return a majority that can elect this member; an empty list if there is none."""
        engine = self.engines.get(member)
        if engine is None or member in self.stopped or not engine.can_lead:
            return []
        voters = [
            other
            for other in self.ids
            if other == member
            or (self.can_talk(member, other) and self.engines[other].last <= engine.last)
        ]
        return voters if len(voters) >= self.majority else []

    # Guarantees of Raft.

    def term_of(self, member: int, term: int) -> int:
        """Return a member's current term: the one it remembers, or a newer one it takes part in."""
        promised = self.promised.get(member, 0)
        return promised if promised > term else term

    def adopt(self, member: int, term: int) -> None:
        """Record that a member takes part in a term."""
        self.promised[member] = max(term, self.promised.get(member, 0))

    def leads(self, member: int, term: int) -> bool:
        """Whether a member was elected for a term."""
        return self.leaders.get(term) == member

    def commit(self, entry: Entry) -> None:
        """Record a committed entry.

        Raises an error if the index was committed with another entry.
        """
        if entry.index <= len(self.committed):
            held = self.committed[entry.index - 1]
            if held.term != entry.term or held.payload != entry.payload:
                raise RaftBrokenError(
                    f"INV-LOG-MATCHES: index {entry.index} was committed in term {held.term}, "
                    f"and now holds another pack of term {entry.term}"
                )
            return
        assert entry.index == len(self.committed) + 1, "INV-LOG-MATCHES: an index was skipped"
        self.committed.append(entry)

    def _check_complete(self, member: int) -> None:
        engine = self.engines[member]
        for index in range(engine.base_index + 1, len(self.committed) + 1):
            entry = engine.entry_at(index)
            held = self.committed[index - 1]
            if entry is None or entry.term != held.term:
                raise RaftBrokenError(
                    f"INV-LEADER-COMPLETE: index {index} was committed in term {held.term}; "
                    f"member {member} is elected by a majority and does not hold it"
                )
