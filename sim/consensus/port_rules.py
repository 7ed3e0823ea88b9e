"""Raft's rules for one member, checked at its engine's port.

Only inputs, outputs and the messages in them are read, so any engine can be checked. A broken rule
is seen in the step that breaks it, long before two members disagree.

    INV-VOTE-ONCE         a member votes for one candidate in a term, over all its lives
    INV-VOTE-DURABLE      it sends a vote only once its disk has term and vote
    INV-VOTE-UP-TO-DATE   it votes only for a log that is at least as up to date as its own (5.4.1)
    INV-COMMIT-OWN-TERM   a leader counts copies only of entries of its own term (5.4.2, figure 8)
    INV-CHANGE-IN-TURN    a leader appends a change of the members once the previous change and an
                          entry of its own term are committed (the bug of 2015 in one-step changes)
    INV-COMMIT-STAYS      a committed entry is never truncated

The numbers are those of sections in the Raft paper.
"""

from collections.abc import Callable, Sequence
from typing import Final, NoReturn

from attrs import define, field

from net.raft import replicator as raft
from net.raft.changes import change_of
from net.raft.messages import (
    AppendEntries,
    AppendEntriesResponse,
    RequestVote,
    RequestVoteResponse,
    decode,
    encode,
)
from net.raft.replicator import Configuration, RaftInput, RaftOutput, Role
from sim.consensus.ledger import RaftBrokenError

# The first byte tells a message's kind, at less cost than its name.
_APPENDS = encode(AppendEntries(1, 0, 0, 0, 0, ()))[:1]
_HOLDS = encode(AppendEntriesResponse(1, 0, False, 0))[:1]
_ASKS = encode(RequestVote(1, 0, 0, False))[:1]
_GRANTS = encode(RequestVoteResponse(1))[:1]

NEVER: Final = 1 << 62
"""An index beyond every log."""

Votes = dict[tuple[int, int], int]
"""Whom a member voted for, by (member, term)."""


@define
class PortRules:
    """The rules for one life of a member. `votes` is common to all lives of all members."""

    me: int
    votes: Votes
    commit: int
    members: Callable[[], Configuration]
    """Returns the configuration by which the member, as leader, counts copies."""
    role: Role = field(factory=lambda: Role(0, 0, False))
    _terms: dict[int, int] = field(factory=dict[int, int])
    """Terms of the entries that were appended in this life, by index."""
    _last: tuple[int, int] = (0, 0)
    """(term, index) of the last entry; (0, 0) before this life appended any."""
    _last_before: dict[int, tuple[int, int]] = field(factory=dict[int, tuple[int, int]], init=False)
    """`_last` before each persist that is not durable yet, by its sequence."""
    _changes: list[int] = field(factory=list[int])
    """Indexes of the changes of members that this life appended."""
    _hard_state: tuple[int, int, int] | None = None
    """Term, vote, and the sequence of the persist that stores them."""
    _persisted: int = 0
    _waiting: list[tuple[int, int, int]] = field(factory=list[tuple[int, int, int]])
    """Votes whose messages wait for a persist: its sequence, term and candidate."""
    _heard: bytes = b""
    """The last AppendEntries that came: its commit index is known to a leader from the start."""
    _known: int = 0
    _answers: dict[int, bytes] = field(factory=dict[int, bytes])
    """The last AppendEntriesResponse of each other member."""

    def step(self, inputs: Sequence[RaftInput], out: RaftOutput, role: Role, commit: int) -> None:
        """Check one step of the engine; `role` and `commit` are its own after the step."""
        asked: dict[tuple[int, int], RequestVote] = {}
        for given in inputs:
            if type(given) is raft.Receive:
                kind = given.data[:1]
                if kind == _HOLDS:
                    self._answers[given.peer] = given.data
                elif kind == _APPENDS:
                    self._heard = given.data
                elif kind == _ASKS and isinstance(message := decode(given.data), RequestVote):
                    asked[given.peer, message.term] = message
            elif type(given) is raft.PersistRefused:
                # The only voter withdraws these entries; any other member persists them again.
                self._last = min(self._last, self._last_before.get(given.sequence, self._last))
            elif type(given) is raft.Persisted:
                pending = self._last_before.items()
                self._last_before = {each: last for each, last in pending if each > given.sequence}
                self._persisted = max(self._persisted, given.sequence)
                waiting, self._waiting = self._waiting, []
                for after, term, candidate in waiting:
                    self._vote(term, candidate, after)
        before = self._last
        if out.persist:
            self._note_persists(out.persist, role, commit)
        for peer, data, after in out.send:
            kind = data[:1]
            if kind == _GRANTS:
                request = asked.get((peer, decode(data).term))
                self._check_vote(peer, data, after, request, min(before, self._last))
            elif kind == _ASKS:
                self._vote(decode(data).term, self.me, after)
        if role.is_leader and not self.role.is_leader and self._heard:
            message = decode(self._heard)
            self._known = message.commit if isinstance(message, AppendEntries) else 0
        if commit != self.commit:
            # A member with a full disk applies entries that it never persisted.
            for entry in out.apply:
                self._terms[entry.index] = entry.term
            counted = self._terms.get(commit, role.term)
            is_older = role.is_leader and commit > self._known and counted != role.term
            if is_older and not self._others_hold(self._first_of(role.term), role.term):
                self._break(
                    f"INV-COMMIT-OWN-TERM: leader {self.me} of term {role.term} commits index "
                    f"{commit}, an entry of term {counted}"
                )
            self.commit = commit
        self.role = role

    def _note_persists(self, persists: Sequence[raft.Persist], role: Role, commit: int) -> None:
        for persist in persists:
            self._last_before[persist.sequence] = self._last
            if persist.hard_state is not None:
                term, vote, _ = persist.hard_state
                self._hard_state = term, vote, persist.sequence
            cut = persist.truncate_from
            if cut is not None:
                # A disk that was full can hold entries that differ from the committed ones. The
                # persist that truncates them then writes the committed ones.
                written = {entry.index: entry.term for entry in persist.append}
                if any(
                    index not in written or written[index] != self._terms.get(index)
                    for index in range(cut, self.commit + 1)
                ):
                    self._break(
                        f"INV-COMMIT-STAYS: member {self.me} truncates from index {cut}, and has "
                        f"committed {self.commit}"
                    )
                self._changes = [index for index in self._changes if index < cut]
            for entry in persist.append:
                # What a full disk refused is persisted again.
                if change_of(entry.payload) is not None and not self._is_known(entry):
                    if role.is_leader and entry.term == role.term:
                        self._check_change(entry.index, role.term, commit)
                    self._changes.append(entry.index)
                self._terms[entry.index] = entry.term
                self._last = entry.term, entry.index

    def _is_known(self, change: raft.Entry) -> bool:
        return change.index in self._changes and self._terms.get(change.index) == change.term

    def _check_change(self, index: int, term: int, commit: int) -> None:
        is_open = (
            bool(self._changes)
            and self._changes[-1] > commit
            and not self._others_hold(self._changes[-1], term, own=1)
        )
        has_own = self._terms.get(commit, term) == term
        if is_open or not (has_own or self._others_hold(self._first_of(term), term, own=1)):
            why = "the previous one" if is_open else "an entry of its term"
            self._break(
                f"INV-CHANGE-IN-TURN: leader {self.me} of term {term} appends a change of the "
                f"members at index {index} before {why} is committed"
            )

    def _first_of(self, term: int) -> int:
        """Return the index of the first entry of a term that this member leads."""
        return min((index for index, each in self._terms.items() if each == term), default=NEVER)

    def _others_hold(self, index: int, term: int, *, own: int = 0) -> bool:
        """Whether the others can hold an entry on a majority, with `own` copies of this leader.

        A leader reports a committed entry once its own disk has it, and acts on it before.
        """
        voters = [each for each, votes in self.members().items() if votes]
        holders = own * (self.me in voters)
        for each in voters:
            if each != self.me and each in self._answers:
                answer = decode(self._answers[each])
                if isinstance(answer, AppendEntriesResponse) and answer.term == term:
                    # After a refusal it is not known what was acknowledged before.
                    holders += answer.rejected or answer.match_index >= index
        return holders > len(voters) // 2

    def _check_vote(
        self, peer: int, data: bytes, after: int, asked: RequestVote | None, own: tuple[int, int]
    ) -> None:
        term = decode(data).term
        self._vote(term, peer, after)
        if self._hard_state is not None:
            # With a later term on its disk it cannot vote in this one again either.
            stored, vote, sequence = self._hard_state
            is_kept = stored > term or (stored, vote) == (term, peer)
            if not is_kept or max(after, self._persisted) < sequence:
                self._break(
                    f"INV-VOTE-DURABLE: member {self.me} sends its vote for member {peer} in term "
                    f"{term} before its disk has it"
                )
        if asked is not None and (asked.last_term, asked.last_index) < own:
            self._break(
                f"INV-VOTE-UP-TO-DATE: member {self.me} votes for member {peer} in term {term}, "
                f"whose log ends at {(asked.last_term, asked.last_index)}; its own at {own}"
            )

    def _vote(self, term: int, candidate: int, after: int) -> None:
        """Note a vote once its message may leave: what a crash holds back was never said."""
        if after > self._persisted:
            self._waiting.append((after, term, candidate))
            return
        first = self.votes.setdefault((self.me, term), candidate)
        if first != candidate:
            self._break(
                f"INV-VOTE-ONCE: member {self.me} votes for members {first} and {candidate} in "
                f"term {term}"
            )

    def _break(self, words: str) -> NoReturn:
        raise RaftBrokenError(words)
