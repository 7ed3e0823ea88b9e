"""Configurations: Raft's members are always those that replaying the changes in its log gives."""

from net.raft.changes import change_of, framed, pack_of
from net.raft.membership import Membership, fits
from net.raft.replicator import Change, ChangeKind, Entry
from sim.fuzzers.fuzzer import Action, Actions, Fuzzer, Setting, same

_MEMBERS: tuple[int, ...] = (1, 2, 3, 4)
_STEPS: dict[ChangeKind, dict[bool | None, bool | None]] = {
    ChangeKind.ADD_LEARNER: {None: False},
    ChangeKind.ADD_VOTER: {None: True},
    ChangeKind.PROMOTE: {False: True},
    ChangeKind.DEMOTE: {True: False},
    ChangeKind.REMOVE: {True: None, False: None},
    ChangeKind.REPLACE: {True: False, False: False},
}
"""What each kind makes of a voter (True), a learner (False) or a stranger (None)."""


class ConfigurationsFuzzer(Fuzzer):
    """Changes that fit or do not, in a log that is truncated, cut and replaced."""

    STEPS = 60

    def __init__(self, setting: Setting) -> None:
        super().__init__(setting)
        self._base = dict.fromkeys(_MEMBERS[: self.pick(0, 1, 3)], True)
        self._changes: dict[int, Change] = {}
        self._first = self._last = 0
        self._membership = Membership(self._base, ())

    def actions(self) -> Actions:
        return {
            self._append: 8,
            self._truncate: 2,
            self._cut: 2,
            self._restart: 0.5,
            self.finish: 1,
        }

    def perform(self, action: Action) -> None:
        action()
        found, due = self._membership, self._members_at(self._last)
        voters, newest = sorted(filter(due.get, due)), max(self._changes, default=0)
        same("members", (found.members, found.voters, found.is_known), (due, voters, bool(due)))
        same("majority", found.majority, next(n for n in range(1, 9) if 2 * n > len(voters)))
        same("the only member", found.only_member, sum(due) if len(due) == 1 else 0)
        same("the newest change", found.changed_at, newest)
        commit = newest - self.pick(0, 1)
        for member in _MEMBERS:
            replaced = Change(ChangeKind.REPLACE, member)
            at = max((at for at, each in self._changes.items() if each == replaced), default=0)
            same(f"{member} was replaced at", found.replaced_at(member), at)
            may_vote = member in voters or self._members_at(commit).get(member, False)
            same(f"{member} may vote at {commit}", found.may_vote(member, commit), may_vote)

    def finish(self) -> None:
        """Load the log as a start does."""
        entries = (Entry(at, 1, framed(each, b"")) for at, each in self._changes.items())
        self._membership = Membership(self._base, entries)

    def _members_at(self, index: int) -> dict[int, bool]:
        members = self._base
        for change in (each for at, each in self._changes.items() if at <= index):
            if (after := _after(members, change)) is not None:
                members = after
        return members

    def _append(self) -> None:
        self._last += 1
        change = Change(self.pick(*ChangeKind), self.pick(*_MEMBERS))
        payload = framed(change, b"pack") if (is_change := self.odds(0.8)) else b"pack"
        self.note(self._last, change if is_change else "")
        same(
            "read", (change_of(payload), pack_of(payload)), (change if is_change else None, b"pack")
        )
        before = self._members_at(self._last)
        after = _after(before, change)
        same("it fits", fits(before, change), after is not None)
        if after is not None:
            is_of_voters = sum(before.values()) != sum(after.values())
            same("it changes the voters", self._membership.changes_voters(change), is_of_voters)
        same("it is a change", self._membership.appended(Entry(self._last, 1, payload)), is_change)
        if is_change:
            self._changes[self._last] = change

    def _truncate(self) -> None:
        self._last = max(self._first, self._last - self.pick(1, 2, 3))
        kept = {at: each for at, each in self._changes.items() if at <= self._last}
        found = self._membership.truncated(self._last + 1)
        same(f"changes follow {self._last}", found, kept != self._changes)
        self._changes = kept

    def _cut(self) -> None:
        self._first = self.chance.randint(self._first, self._last)
        self.note("up to", self._first)
        self._membership.cut(self._first)
        self._base = self._members_at(self._first)
        self._changes = {at: each for at, each in self._changes.items() if at > self._first}

    def _restart(self) -> None:
        given = {2: True, 3: False} if self.odds(0.5) else None
        self._membership.restart(given)
        self._base, self._changes, self._first = (
            given or self._members_at(self._last),
            {},
            self._last,
        )


def _after(members: dict[int, bool], change: Change) -> dict[int, bool] | None:
    """Return the members after a change; None if it does not fit, or takes the last voter."""
    before, steps = members.get(change.member), _STEPS[change.kind]
    if before not in steps or (before and sum(members.values()) == 1):
        return None
    after = {**members, change.member: steps[before]}
    return {member: votes for member, votes in after.items() if votes is not None}
