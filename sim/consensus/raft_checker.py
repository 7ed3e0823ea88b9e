"""Checks Raft's guarantees on the engines and disks of all members.

The first member that applies an index defines the reference log at that index. The checker uses
only the engine's port, so it works for any engine:

    INV-ONE-LEADER-PER-TERM   a term has at most one leader
    INV-LOG-MATCHES           a committed index holds the same pack on every member, for ever
    INV-COMMIT-ON-MAJORITY    an applied entry is durable on more than half of the voters
    INV-NO-SECOND-HISTORY     members without their data elect no leader beside one that has it
"""

from collections import Counter
from collections.abc import Callable, Sequence
from typing import Final, NoReturn

from attrs import define, field

from net.raft import replicator as raft
from net.raft.changes import change_of
from net.raft.replicator import (
    Change,
    ChangeKind,
    Configuration,
    Entry,
    LogBounds,
    RaftInput,
    RaftOutput,
    Replicator,
    Role,
)
from sim.consensus.configuration_rule import NewestConfiguration
from sim.consensus.ledger import RaftBrokenError
from sim.consensus.port_rules import PortRules, Votes
from sim.environment.world import World

Holds = Callable[[int, Entry], bool]
"""Returns whether a member's disk has an entry durably, in its log or in its state."""


_MARKS: Final = {
    ChangeKind.PROMOTE: "member promoted",
    ChangeKind.DEMOTE: "member demoted",
}


@define
class RaftChecker:
    """The reference log and the leaders of one run."""

    world: World
    holds: Holds
    on_change: Callable[[Change], None]
    """Called for each committed membership change."""
    members: dict[int, bool] = field(factory=dict[int, bool])
    """The configuration at the newest index: member -> whether it votes."""
    counted: Configuration = field(factory=dict[int, bool], kw_only=True)
    """The newest configuration in the latest leader's log, committed or not. The leader counts
    votes by it."""
    leaders: dict[int, int] = field(factory=dict[int, int])
    """The leader of each term."""
    entries: list[Entry] = field(factory=list[Entry])
    """The reference log, from index 1."""
    broken: RaftBrokenError | None = None
    """The first broken guarantee. Kept even if the member handled the error."""
    votes: Votes = field(factory=dict[tuple[int, int], int])
    """Whom each member voted for in each term."""
    engines: dict[int, Replicator] = field(factory=dict[int, Replicator])
    """The engine of each member's latest life."""
    lost: dict[int, int] = field(factory=dict[int, int])
    """For each member that lost its disk: the index up to which its log was durable before. The
    leader still counts what that member had acknowledged. This is safe, because the member does not
    vote until it has the log again."""
    apart: set[int] = field(factory=set[int])
    """Machines, from 0, with the log of another cluster. They are not checked."""

    may_fork: bool = False
    """Whether a disk was lost that the cluster needed. Entries that only it had may be lost."""
    on_fork: Callable[[int], None] = lambda _: None
    """Called with the last common index when another log replaces such lost entries."""

    _forked_at: int = 0
    when_elected: list[Callable[[int], None]] = field(
        factory=list[Callable[[int], None]], kw_only=True
    )
    """Each election takes the first of these, and calls it with the leader's machine."""
    losses: Counter[int] = field(factory=Counter[int], kw_only=True)
    """How often each member lost data on its disk."""
    has_one_log: bool = field(default=True, kw_only=True)
    """False once committed entries may have been lost or replaced, by intent."""
    harmed: set[int] = field(factory=set[int], kw_only=True)
    """Members whose data directory a fault has lost, replaced, damaged or doubled."""
    blank: set[int] = field(factory=set[int], kw_only=True)
    """Machines, from 0, that run on an empty directory while a member with data runs too."""
    change_checks: list[Callable[[Change, Configuration], None]] = field(
        factory=list[Callable[[Change, Configuration], None]], kw_only=True
    )
    """Called for each committed membership change, with the configuration before it."""

    def lose(self) -> None:
        """Record the loss of a disk that may lose acknowledged writes and votes."""
        self.may_fork, self.has_one_log = True, False
        self.leaders.clear()
        self.votes.clear()

    def disk_lost(self, member: int) -> None:
        """Record that a member is about to lose data on its disk."""
        self.lost[member] = self.engines[member].durable_index
        self.losses[member] += 1
        self.harmed.add(member)

    def begin_anew(self, index: int, unseen: Sequence[Entry]) -> None:
        """Truncate the reference log to an index: a new cluster continues from there."""
        self.entries = [*self.entries, *unseen][:index]
        self.has_one_log = False
        self.lost.clear()
        self.votes.clear()
        self.leaders.clear()
        self.members.clear()

    def check(
        self,
        engine: Replicator,
        rules: PortRules,
        newest: NewestConfiguration | None,
        inputs: Sequence[RaftInput],
        out: RaftOutput,
    ) -> None:
        """Hold one step of an engine against Raft's rules.

        Two machines may run under one member's id, each with its own engine.
        """
        try:
            rules.step(inputs, out, engine.role, engine.commit_index)
            if newest is not None:
                newest.check(engine.members)
        except RaftBrokenError as error:
            self.broken = self.broken or error
            raise

    def led(self, member: int, term: int) -> None:
        """Check a member that says that it leads a term."""
        if member - 1 in self.apart:
            return
        if member - 1 in self.blank:
            self._break(
                f"INV-NO-SECOND-HISTORY: member {member} leads term {term} on an empty directory, "
                f"while another has the log to index {len(self.entries)}"
            )
        first = self.leaders.setdefault(term, member)
        if first != member:
            self._break(f"INV-ONE-LEADER-PER-TERM: members {first} and {member} lead term {term}")
        if self.when_elected:
            self.when_elected.pop(0)(member - 1)

    def applied(self, member: int, entry: Entry, known: Configuration) -> None:
        """Check an entry that a member applies. `known` is the newest configuration in its log."""
        if member - 1 in self.apart and not self._comes_back(member - 1, entry):
            return
        index = entry.index
        if self.may_fork and index <= len(self.entries):
            self._fork(entry)
        if index <= len(self.entries):
            held = self.entries[index - 1]
            if held.term != entry.term or held.payload != entry.payload:
                self._break(
                    f"INV-LOG-MATCHES: index {index} was applied as a pack of term {held.term}; "
                    f"member {member} applies another of term {entry.term}"
                )
            return
        if index != len(self.entries) + 1:
            self._break(
                f"INV-LOG-MATCHES: member {member} applies index {index}, but no member applied "
                f"{len(self.entries) + 1}"
            )
        before = dict(self.members)
        self._change(entry)
        self.entries.append(entry)
        # A configuration applies as soon as it is in a log. Entries committed before may follow the
        # old one.
        configurations = (before, self.members, known, self.counted)
        if not any(self._is_durable(entry, each) for each in configurations):
            self._break(
                f"INV-COMMIT-ON-MAJORITY: member {member} applies index {index} of term "
                f"{entry.term}, which is durable on {self._holders(entry, before)} of "
                f"{sorted(before)} alone"
            )

    def _fork(self, entry: Entry) -> None:
        """Replace lost entries by those of another log, once.

        Members with the old ones are not checked.
        """
        held = self.entries[entry.index - 1]
        if (held.term, held.payload) == (entry.term, entry.payload):
            return
        self.may_fork = False
        self._forked_at = entry.index
        self.apart |= {each - 1 for each in self.members if self.holds(each, held)}
        del self.entries[entry.index - 1 :]
        self.world.mark("another log went on")
        self.on_fork(entry.index - 1)

    def _comes_back(self, member: int, entry: Entry) -> bool:
        """Whether a member with the old log has switched to the one that replaced it."""
        index = entry.index
        if not self._forked_at or not self._forked_at <= index <= len(self.entries):
            return False
        held = self.entries[index - 1]
        if (held.term, held.payload) != (entry.term, entry.payload):
            return False
        self.apart.discard(member)
        return True

    def _break(self, words: str) -> NoReturn:
        error = RaftBrokenError(words)
        self.broken = self.broken or error
        raise error

    def _change(self, entry: Entry) -> None:
        change = change_of(entry.payload)
        if change is None:
            return
        for check in self.change_checks:
            check(change, self.members)
        self.world.mark("membership changed")
        if change.kind in _MARKS:
            self.world.mark(_MARKS[change.kind])
        if change.kind == ChangeKind.REMOVE:
            self.members.pop(change.member, None)
        else:
            votes = change.kind in (ChangeKind.ADD_VOTER, ChangeKind.PROMOTE)
            self.members[change.member] = votes
        self.on_change(change)

    def _is_durable(self, entry: Entry, members: Configuration) -> bool:
        voters = sum(members.values())
        return len(self._holders(entry, members)) * 2 > voters

    def _holders(self, entry: Entry, members: Configuration) -> list[int]:
        return [
            each
            for each, votes in members.items()
            if votes and (self.holds(each, entry) or entry.index <= self.lost.get(each, 0))
        ]


class Watched:
    """Passes all calls to an engine, and checks what it does in each step."""

    def __init__(
        self,
        engine: Replicator,
        member_id: int,
        truth: RaftChecker,
        newest: NewestConfiguration | None = None,
        opened: tuple[LogBounds, Sequence[Entry]] | None = None,
    ) -> None:
        self.engine = engine
        self.opened = opened
        """What the start found in the journal."""
        self.observe: Callable[[Sequence[RaftInput], RaftOutput], None] | None = None
        """Called with each step, for further checks."""
        self._me = member_id
        self._truth = truth
        truth.engines[member_id] = engine
        self._rules = PortRules(member_id, truth.votes, engine.commit_index, lambda: engine.members)
        self._newest = newest

    @property
    def role(self) -> Role:
        """Term and leader as of the last step."""
        return self.engine.role

    @property
    def commit_index(self) -> int:
        """The highest index known to be committed."""
        return self.engine.commit_index

    @property
    def durable_index(self) -> int:
        """Index up to which this member has the log durably."""
        return self.engine.durable_index

    @property
    def members(self) -> Configuration:
        """The newest configuration in the log, committed or not."""
        return self.engine.members

    @property
    def refused_frames(self) -> int:
        """Number of rejected messages."""
        return self.engine.refused_frames

    @property
    def rival(self) -> int:
        """A second leader of a term; 0 for none."""
        return self.engine.rival

    @property
    def landmarks(self) -> Sequence[tuple[int, int]]:
        """The landmarks of the committed log."""
        return self.engine.landmarks

    @property
    def is_contradicted(self) -> bool:
        """Whether a quorum has committed something else than this member."""
        return self.engine.is_contradicted

    def match_of(self, member: int) -> int:
        """As leader: the index up to which another member has the log durably; else 0."""
        return self.engine.match_of(member)

    def replaced_at(self, member: int) -> int:
        """Index of the newest log entry that replaces a member's data directory; 0 if none does."""
        return self.engine.replaced_at(member)

    def lacks_room(self, member: int) -> bool:
        """Whether another member told this one, its leader, that its disk has no space."""
        return self.engine.lacks_room(member)

    @property
    def held_by_others(self) -> int:
        """Up to where a majority without this member has the log."""
        return self.engine.held_by_others

    @property
    def needs_disk(self) -> bool:
        """Whether the cluster needs this member's full disk."""
        return self.engine.needs_disk

    def step(self, now_ms: int, inputs: Sequence[RaftInput]) -> RaftOutput:
        """Take a step, and check its output."""
        out = self.engine.step(now_ms, inputs)
        truth, newest = self._truth, self._newest
        if self.observe is not None:
            self.observe(inputs, out)
        if newest is not None:
            newest.note(inputs, out)
        number = self._me - 1
        if not truth.may_fork and number not in truth.apart and number not in truth.blank:
            truth.check(self.engine, self._rules, newest, inputs, out)
        mark = truth.world.mark
        if self.engine.role.is_leader:
            truth.counted = self.engine.members
        if out.role is not None and out.role.is_leader:
            mark("election")
            truth.led(self._me, out.role.term)
        for persist in out.persist:
            if persist.truncate_from is not None:
                mark("conflict truncated")
            if persist.drop_to is not None:
                mark("log cut")
        for given in inputs:
            if type(given) is raft.SnapshotInstalled:
                mark("snapshot installed")
        for token, well in out.transferred:
            assert token >= 0, "INV-TOKEN"
            mark("leadership transferred" if well else "transfer given up")
        if out.apply:
            known = self.engine.members
            for entry in out.apply:
                truth.applied(self._me, entry, known)
        return out
