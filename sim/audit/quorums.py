"""Counts the quorums of elections and reads, from the messages at an engine's port.

    INV-ELECTED-BY-MAJORITY   a member leads only with the votes of a majority of its voters
    INV-READ-FRESH            a read index is not below what any member had applied at the request;
                              for a leader's own read a majority answered a later heartbeat

A quorum that is too small harms clients only during a partition that fits it.
"""

from collections.abc import Callable, Collection, Sequence, Sized
from typing import Final

from net.raft import replicator as raft
from net.raft.messages import ReadIndexProbeResponse, RequestVoteResponse, decode, encode
from net.raft.replicator import RaftInput, RaftOutput, Replicator

_COUNTED: Final = (encode(ReadIndexProbeResponse(1, 0))[:1], encode(RequestVoteResponse(1))[:1])
"""The first bytes of the messages that count."""


class QuorumRules:
    """The rules for one life of a member. `applied` has the entries that any member applied."""

    def __init__(
        self, me: int, engine: Replicator, applied: Sized, report: Callable[[str, str], None]
    ) -> None:
        self.round_sent = 0
        """The newest round of heartbeats that has left the member."""
        self._me = me
        self._engine = engine
        self._applied = applied
        self._report = report
        self._votes: dict[int, set[int]] = {}
        self._confirmed: dict[int, tuple[int, int]] = {}
        """Term and round of each member's newest answer to a heartbeat."""
        self._reads: dict[int, tuple[int, int]] = {}
        """For each open read: the applied index and `round_sent` at its request."""

    def step(self, inputs: Sequence[RaftInput], out: RaftOutput) -> None:
        """Check one step of the engine."""
        for given in inputs:
            if type(given) is raft.Receive:
                if given.data.startswith(_COUNTED):
                    self._count(given.peer, given.data)
            elif type(given) is raft.ReadIndex:
                self._reads[given.token] = len(self._applied), self.round_sent
        role = out.role
        if role is not None and role.is_leader:
            votes = self._votes.get(role.term, set())
            self._require(votes, "INV-ELECTED-BY-MAJORITY", f"leads term {role.term}")
        for token, index in out.read_ready:
            applied, sent = self._reads.pop(token, (0, 0))
            if index < applied:
                self._report("INV-READ-FRESH", f"reads at index {index}; {applied} was applied")
            elif role is None and self._engine.role.is_leader:
                since = self._engine.role.term, sent
                others = [each for each, newest in self._confirmed.items() if newest > since]
                self._require(others, "INV-READ-FRESH", "confirms a read")

    def _count(self, peer: int, data: bytes) -> None:
        message = decode(data)
        if isinstance(message, ReadIndexProbeResponse):
            newest = message.term, message.round
            self._confirmed[peer] = max(newest, self._confirmed.get(peer, newest))
        else:
            self._votes.setdefault(message.term, set()).add(peer)

    def _require(self, others: Collection[int], invariant: str, does: str) -> None:
        voters = [each for each, votes in self._engine.members.items() if votes]
        agreed = [each for each in voters if each == self._me or each in others]
        if 2 * len(agreed) <= len(voters):
            self._report(invariant, f"{does} with the ids {agreed} of the voters {voters}")
