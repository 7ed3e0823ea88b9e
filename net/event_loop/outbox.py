"""The outbox for messages between members, and requests forwarded to the leader.

A message is sent only after everything that it promises is durable, and in the order given. If the
write fails, the message is never sent. INV-SEND-AFTER-PERSIST.
"""

from collections import deque

from core.events import inputs
from core.events.effects import ForwardToLeader, Reply
from core.events.inputs import Input
from net.event_loop.driver_io import LEADER_ANSWER, LEADER_REQUEST, Io, PeerMessage
from net.event_loop.leader_request_codec import (
    ForwardedBy,
    decode_answer,
    decode_request,
    encode_answer,
    encode_request,
)
from net.raft import replicator as raft


class Outbox:
    """Messages that wait for an fsync, and requests of other members. Owned by the driver."""

    __slots__ = ("_gated", "_persisted", "unanswered")

    def __init__(self) -> None:
        self._persisted = 0
        """The last sequence number of the engine's writes that is durable."""
        self._gated: deque[tuple[int, PeerMessage]] = deque()
        """Messages, each with the sequence number that must be durable first, in order."""
        self.unanswered = 0
        """How many requests forwarded by other members are not answered yet."""

    @property
    def is_holding(self) -> bool:
        """Whether a message waits for an fsync."""
        return bool(self._gated)

    def send(self, io: Io, message: PeerMessage, after: int) -> None:
        """Send a message once the engine's write `after` is durable."""
        if after <= self._persisted:
            io.sends.append(message)
        else:
            self._gated.append((after, message))

    def persisted(self, io: Io, sequence: int) -> None:
        """Writes up to `sequence` are durable: send the messages that waited for them."""
        if self._gated:
            io.sends += self.released(sequence)
        elif sequence > self._persisted:
            self._persisted = sequence

    def released(self, sequence: int) -> list[PeerMessage]:
        """Writes up to `sequence` are durable: return the messages that waited for them."""
        self._persisted = max(self._persisted, sequence)
        released: list[PeerMessage] = []
        while self._gated and self._gated[0][0] <= sequence:
            released.append(self._gated.popleft()[1])
        return released

    def withdraw(self, sequence: int) -> None:
        """Drop the messages that depend on write `sequence` or a later one: it failed."""
        while self._gated and self._gated[-1][0] >= sequence:
            self._gated.pop()

    def forward(self, io: Io, effect: ForwardToLeader) -> None:
        """Forward a request to the leader."""
        request = encode_request(effect.number, effect.query)
        io.sends.append(PeerMessage(effect.leader, LEADER_REQUEST, request))

    def decode_forwarded(self, given: PeerMessage) -> Input | None:
        """Decode a forwarded request or its answer; None for the engine's messages."""
        peer, channel, data = given
        if channel == LEADER_REQUEST:
            number, query = decode_request(data)
            self.unanswered += 1
            return inputs.ForwardedRequestReceived(ForwardedBy(peer, number), query)
        if channel == LEADER_ANSWER:
            return inputs.LeaderAnswered(*decode_answer(data))
        return None

    def route_answers(self, io: Io) -> None:
        """Send answers to forwarded requests back; keep those for this member's clients."""
        local: list[Reply] = []
        for reply in io.replies:
            token = reply.token
            if isinstance(token, ForwardedBy):
                self.unanswered -= 1
                answer = encode_answer(token.number, reply.answer)
                io.sends.append(PeerMessage(token.peer, LEADER_ANSWER, answer))
            else:
                local.append(reply)
        io.replies = local


def progress_of(engine: raft.Replicator, last_index: int) -> inputs.Progressed | None:
    """Return the followers' replication progress for the core, which checks promotions with it.

    None unless this member leads a cluster of more than one.
    """
    if not engine.role.is_leader:
        return None
    others = [each for each in sorted(engine.members) if each != engine.role.leader]
    if not others:
        return None
    matches = {each: engine.match_of(each) for each in others}
    return inputs.Progressed(matches, last_index, tuple(filter(engine.lacks_room, others)))
