"""Logs of the search's members, and what follows from them: member table and configuration.

Entries hold real commands, and `core.apply.membership` applies them. Equal logs are one object, so
a state is hashed without reading them, and each table is computed once.
"""

from collections.abc import Iterator, Mapping
from typing import NamedTuple, TypeAlias

from core.apply.membership import publish, reconfigure
from core.cluster.landmarks import Landmark, of_log
from core.model.members import Member
from core.model.operations import MemberAdd, MemberIdentify, MemberPublish, MembersChange
from core.mvcc.state import State

Renaming: TypeAlias = tuple[int, ...]
"""A permutation of the members: the new id at the index of the old one; 0 stays 0."""
DRAWN = -1
"""Stands for a member id that `member add` drew, in place of the token of one that flags gave."""


class Entry(NamedTuple):
    """One log entry. The founders' entries are one, since they are written in one batch."""

    term: int
    commands: frozenset[MembersChange | MemberPublish] = frozenset()
    author: tuple[int, int] = (0, 0)
    """The leader that appended it and that leader's start, which Raft does not see."""
    is_write: bool = False
    """Whether a client wrote it."""
    is_restore: bool = False
    """Whether it stands for a restore, which empties the member table."""
    token: int = DRAWN
    """What the ids of the members that it adds are made of, beside their addresses."""


class Log:
    """An immutable log. `Log()` is the empty one, and `plus` makes all others."""

    def __init__(self, before: "Log | None" = None, entry: Entry | None = None) -> None:
        self.entry = entry or Entry(0)
        """The last entry."""
        self.prefixes: tuple[Log, ...] = (*(before.prefixes if before else ()), self)
        """This log up to each index, from 0 on."""
        self.last_index = len(self.prefixes) - 1
        self.last_term = self.entry.term
        self.age = self.last_term, self.last_index
        """Raft's order of logs: the greater one is more up to date."""
        self.lineage: int = before.lineage if before and not self.entry.is_restore else 0
        """The index of its last restore; 0 for none."""
        if self.entry.is_restore:
            self.lineage = self.last_index
        self.writes: frozenset[Log] = before.writes if before else frozenset()
        """The writes of clients, each as the log that ends with it."""
        if self.entry.is_write:
            self.writes |= {self}
        self.table: Mapping[int, Member] = self._applied(before.table) if before else {}
        """The member table once all entries are applied."""
        self.tokens: dict[int, int] = (before.tokens if before and self.table else {}) | {
            each.id: self.entry.token for each in self.entry.commands if isinstance(each, MemberAdd)
        }
        """The table is kept by address; this completes the id of each member."""
        self.voters = frozenset(each.id for each in self.table.values() if each.votes)
        self.replaced_at: dict[int, int] = (before.replaced_at if before else {}) | {
            each.id: self.last_index
            for each in self.entry.commands
            if isinstance(each, MemberIdentify) and each.replaces
        }
        """For each member, the newest entry that replaces its directory."""
        self._landmarks: dict[int, tuple[Landmark, ...]] = {}
        self._longer: dict[Entry, Log] = {}
        self._renamed: dict[Renaming, Log] = {}

    def plus(self, entry: Entry) -> "Log":
        """Return this log with one more entry."""
        if entry not in self._longer:
            self._longer[entry] = Log(self, entry)
        return self._longer[entry]

    def begins_with(self, other: "Log") -> bool:
        """Whether this log has all entries of another."""
        return other.last_index <= self.last_index and self.prefixes[other.last_index] is other

    def agrees_with(self, other: "Log") -> bool:
        """Whether one of two logs begins with the other."""
        return self.begins_with(other) or other.begins_with(self)

    def has_rival_in(self, other: "Log") -> bool:
        """Whether two logs have entries of one term from different leaders."""
        authors = {each.last_term: each.entry.author for each in self.after(self.lineage + 1)}
        return any(
            authors.get(each.last_term, each.entry.author) != each.entry.author
            for each in other.after(other.lineage + 1)
        )

    def last_match(self, other: "Log") -> int:
        """Return the highest index at which two logs have the same term."""
        index = min(self.last_index, other.last_index)
        while self.prefixes[index].last_term != other.prefixes[index].last_term:
            index -= 1
        return index

    def is_majority(self, members: frozenset[int]) -> bool:
        """Whether these members are a majority of the voters of the newest configuration."""
        return 2 * len(members & self.voters) > len(self.voters)

    def after(self, index: int) -> Iterator["Log"]:
        """Yield this log up to each later index."""
        return iter(self.prefixes[index + 1 :])

    def landmarks(self, base: int) -> tuple[Landmark, ...]:
        """Return the landmarks of a member that has applied this log, and keeps it from `base`."""
        if base not in self._landmarks:
            terms = [each.last_term for each in self.prefixes]
            self._landmarks[base] = of_log(base, self.last_index, terms.__getitem__)
        return self._landmarks[base]

    def renamed(self, names: Renaming) -> "Log":
        """Return the same log for other member ids."""
        if not self.last_index:
            return self
        if names not in self._renamed:
            entry = self.entry
            commands = frozenset(each._replace(id=names[each.id]) for each in entry.commands)
            author = names[entry.author[0]], entry.author[1]
            before = self.prefixes[-2].renamed(names)
            self._renamed[names] = before.plus(entry._replace(commands=commands, author=author))
        return self._renamed[names]

    def _applied(self, table: Mapping[int, Member]) -> Mapping[int, Member]:
        if self.entry.is_restore:
            return {}
        if not self.entry.commands:
            return table
        state = State(members=dict(table))
        for command in self.entry.commands:
            if isinstance(command, MemberPublish):
                publish(state, command)
            else:
                reconfigure(state, command, self.last_index)
        return state.members


NO_LOG = Log()
