"""Compares what a Raft member counts and says with what its disk holds.

    INV-SEND-AFTER-PERSIST   an acknowledgement or vote leaves once the disk has it
    INV-DURABLE-ON-DISK      what the engine counts as durable is on the disk, after a truncation
                             too; the next start finds it, and no entry that was truncated

A client notices a fault here only if a majority fails at the right moment.
"""

from collections.abc import Callable, Iterable
from typing import NamedTuple

from net.raft.messages import NO_ROOM, AppendEntriesResponse, Message, RequestVote
from net.raft.replicator import Entry, HardState, RaftOutput, Replicator


class Platter(NamedTuple):
    """What a member's disk would keep if it lost power now."""

    holds: Callable[[Entry], bool]
    ballot: Callable[[], tuple[int, int]] | None = None
    """Returns term and vote. None if only a start can read them."""


class DiskRules:
    """The rules for one life of a member. `report` takes an invariant, and what the member did."""

    def __init__(
        self,
        me: int,
        engine: Replicator,
        entries: Iterable[Entry],
        platter: Platter,
        report: Callable[[str, str], None],
    ) -> None:
        self._me = me
        self._engine = engine
        self._entries = {entry.index: entry for entry in entries}
        self._platter = platter
        self._report = report
        self._durable = self._entries.get(engine.durable_index)
        self._ballot = (0, 0)
        """The newest term that it told another member, and its vote if it told that."""
        self._truncated: dict[tuple[int, int], Entry] = {}
        """By index and term of a truncated entry: the first entry that replaced it and others."""

    def follow(self, before: "DiskRules", hard: HardState, last_index: int) -> None:
        """Check what a start found against the life before, on the same disk."""
        self._ballot = before._ballot
        if not self._is_kept(hard.term, hard.vote):
            self._lacks(f"starts with term and vote {hard[:2]}, but had sent {self._ballot}")
        durable = before._durable
        if durable is None:
            return
        if durable.index > last_index or self._entries.get(durable.index, durable) != durable:
            self._lacks(f"starts without index {durable.index} of term {durable.term}")
        for (index, term), new in before._truncated.items():
            is_back = index in self._entries and self._entries[index].term == term
            if is_back and new.index <= durable.index and before._entries.get(new.index) is new:
                self._lacks(f"starts with index {index} of term {term}, which it had truncated")

    def step(self, out: RaftOutput) -> None:
        """Follow one step of the engine."""
        entries = self._entries
        if out.install is not None:
            entries.clear()
        for persist in out.persist:
            if persist.truncate_from is not None:
                for index in [each for each in entries if each >= persist.truncate_from]:
                    term = entries.pop(index).term
                    if persist.append:
                        self._truncated[index, term] = persist.append[0]
            for entry in persist.append:
                entries[entry.index] = entry
                self._truncated.pop((entry.index, entry.term), None)
        durable = entries.get(self._engine.durable_index)
        if durable is not self._durable:
            self._durable = durable
            if durable is not None and not self._platter.holds(durable):
                self._lacks(f"counts index {durable.index} as durable before its disk has it")

    def sent(self, peer: int, message: Message) -> None:
        """Check an acknowledgement, a vote or a request for votes as it leaves."""
        if isinstance(message, AppendEntriesResponse):
            is_committed = message.match_index <= self._engine.commit_index
            # These stay true in an older term, so a full disk that refuses the term may send them.
            if not (message.rejected or (message.conflict_term == NO_ROOM and is_committed)):
                self._ballot = max(self._ballot, (message.term, 0))
            entry = None if message.rejected else self._entries.get(message.match_index)
            # A later leader may have replaced the entry while the message waited.
            is_current = message.term == self._engine.role.term
            if entry is not None and is_current and not self._platter.holds(entry):
                self._hurries(f"acknowledges index {entry.index}")
        else:
            vote = self._me if isinstance(message, RequestVote) else peer
            self._ballot = max(self._ballot, (message.term, vote))
        if self._platter.ballot is not None and not self._is_kept(*self._platter.ballot()):
            self._hurries(f"sends term and vote {self._ballot}")

    def _is_kept(self, term: int, vote: int) -> bool:
        return term > self._ballot[0] or self._ballot in ((term, 0), (term, vote))

    def _lacks(self, words: str) -> None:
        self._report("INV-DURABLE-ON-DISK", words)

    def _hurries(self, words: str) -> None:
        self._report("INV-SEND-AFTER-PERSIST", f"{words} before its disk has that")
