"""The cluster's configuration as one member's log has it: a change applies once it is appended.

A change that is truncated is undone. A change before the base of the log becomes part of the base
configuration. A founder's log starts with entries that add the founders. A member that joins has no
configuration: it needs those entries or a snapshot first, else it would take the later changes in
its log for the whole configuration.
"""

from collections.abc import Iterable

from net.raft.changes import change_of
from net.raft.replicator import Change, ChangeKind, Configuration, Entry


def fits(members: Configuration, change: Change) -> bool:
    """Whether a change can be applied to a configuration, and leaves a voter."""
    kind, member = change
    voters = sum(members.values())
    if kind in (ChangeKind.ADD_LEARNER, ChangeKind.ADD_VOTER):
        return member not in members
    if kind is ChangeKind.PROMOTE:
        return members.get(member) is False
    if kind is ChangeKind.REPLACE:
        return member in members and (not members[member] or voters > 1)
    if kind is ChangeKind.DEMOTE:
        return members.get(member) is True and voters > 1
    return member in members and (not members[member] or voters > 1)


def changed(members: Configuration, change: Change) -> Configuration:
    """Return the configuration after a change; the same one, if the change does not fit."""
    if not fits(members, change):
        return members
    after = dict(members)
    if change.kind is ChangeKind.REMOVE:
        del after[change.member]
    else:
        after[change.member] = change.kind in (ChangeKind.ADD_VOTER, ChangeKind.PROMOTE)
    return after


class Membership:
    """The configurations of one log: at its base, and after each later change."""

    def __init__(self, members: Configuration, entries: Iterable[Entry]) -> None:
        self._base: Configuration = dict(members)
        self._changes: list[tuple[int, Configuration]] = []
        self._replacements: list[tuple[int, int]] = []
        """(index, member) of each entry that gives a member's id to another data directory."""
        self._count()
        for entry in entries:
            self.appended(entry)

    def _count(self) -> None:
        """Compute members, voters and majority: read in every step, and changed rarely."""
        members = self._changes[-1][1] if self._changes else self._base
        self.members = members
        """The newest configuration, committed or not: member id -> whether it votes."""
        self.voters = sorted(each for each, votes in members.items() if votes)
        """Ids of the voters, ascending."""
        self.majority = len(self.voters) // 2 + 1
        """How many voters are a majority."""
        self.only_member = next(iter(members)) if len(members) == 1 else 0
        """The id of the member in a cluster of one, without even a learner; else 0."""

    @property
    def is_known(self) -> bool:
        """Whether there is a configuration.

        A member without one accepts only a log that begins with the entries that add the founders:
        of a new cluster, of a restored one, or of a single member whose release stored no members.
        """
        return bool(self.members)

    @property
    def changed_at(self) -> int:
        """Index of the newest change in the log; 0 if it is before the base."""
        return self._changes[-1][0] if self._changes else 0

    def replaced_at(self, member: int) -> int:
        """Index of the newest entry here that replaces a member's directory; 0 if there is none."""
        return max((index for index, each in self._replacements if each == member), default=0)

    def votes(self, member: int) -> bool:
        """Whether a member votes."""
        return self.members.get(member, False)

    def changes_voters(self, change: Change) -> bool:
        """Whether a change that fits this configuration adds or takes away a voter."""
        return self.votes(change.member) or change.kind in (
            ChangeKind.ADD_VOTER,
            ChangeKind.PROMOTE,
        )

    def may_vote(self, member: int, commit: int) -> bool:
        """Whether a member votes, or did before a change that is not committed."""
        if self.votes(member) or self.changed_at <= commit:
            return self.votes(member)
        before = self._changes[-2][1] if len(self._changes) > 1 else self._base
        return before.get(member, False)

    def appended(self, entry: Entry) -> bool:
        """Apply a new entry; return whether it changes the configuration."""
        change = change_of(entry.payload)
        if change is None:
            return False
        self._changes.append((entry.index, changed(self.members, change)))
        if change.kind is ChangeKind.REPLACE:
            self._replacements.append((entry.index, change.member))
        self._count()
        return True

    def truncated(self, index: int) -> bool:
        """Take back the changes from an index on; return whether there were any."""
        count = len(self._changes)
        while self._changes and self._changes[-1][0] >= index:
            self._changes.pop()
        self._replacements = [each for each in self._replacements if each[0] < index]
        self._count()
        return len(self._changes) < count

    def cut(self, index: int) -> None:
        """Make the changes up to an index part of the base configuration: they are committed."""
        while self._changes and self._changes[0][0] <= index:
            self._base = self._changes.pop(0)[1]
        self._replacements = [each for each in self._replacements if each[0] > index]
        self._count()

    def restart(self, members: Configuration | None) -> None:
        """Set the base configuration and forget all changes; None keeps the newest known one."""
        self._base = dict(self.members if members is None else members)
        self._changes.clear()
        self._replacements.clear()
        self._count()
