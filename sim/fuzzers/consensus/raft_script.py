"""One Raft engine whose peers a fuzzer plays message by message."""

from typing import Final, Self

from net.raft import messages as wire, replicator as raft
from net.raft.engine import RaftEngine
from net.raft.replica import RaftConfig, Timing
from net.raft.replicator import RaftInput, RaftOutput
from sim.fuzzers.fuzzer import Fuzzer

TIMING: Final = Timing(heartbeat_ms=100_000, election_ms=1_000_000)
"""So slow that only a script makes a heartbeat or an election fall due."""
PEERS: Final[tuple[int, ...]] = (2, 3)
TERM: Final = 5
"""The term of the next election."""


def _is_pack(payload: bytes) -> bool:
    return payload == b"pack"


class Scripted:
    """Member 1 of three, whose disk syncs at once. Its store has entry 1, of term 1."""

    def __init__(self, fuzzer: Fuzzer, *, is_empty: bool = False) -> None:
        members, base = dict.fromkeys(range(1, 4), True), (0, 0) if is_empty else (1, 1)
        bounds = raft.LogBounds(raft.HardState(TERM - 1, 0, 0), 1, 1, 1, members)
        bounds = raft.LogBounds() if is_empty else bounds
        config = RaftConfig(1, TIMING, kept_entries=0, hurries=False, is_pack=_is_pack)
        self.engine = RaftEngine(config, bounds, base=base, entries=(), chance=fuzzer.chance)
        self.now_ms = 0
        self.sent: list[tuple[int, wire.Message]] = []
        """In the last step."""
        self._note = fuzzer.note
        self.step(*map(raft.LinkUp, PEERS))

    def step(self, *given: RaftInput) -> list[RaftOutput]:
        """Return the output for these inputs, and for the sync that follows them."""
        outs = [self.engine.step(self.now_ms, given)]
        if synced := [raft.Persisted(each.sequence) for each in outs[0].persist if each.sequence]:
            outs.append(self.engine.step(self.now_ms, synced))
        self.sent = [(peer, wire.decode(data)) for out in outs for peer, data, _ in out.send]
        self._note(self.now_ms, *given, "->", *self.sent)
        return outs

    def hear(self, peer: int, message: wire.Message) -> list[RaftOutput]:
        """Take a step with one message."""
        return self.step(raft.Receive(peer, wire.encode(message)))

    def acknowledge(self) -> list[RaftOutput]:
        """Accept the entries that it has sent in its last step."""
        answers = (
            (peer, wire.AppendEntriesResponse(TERM, m.previous + len(m.entries), False, m.stamp))
            for peer, m in self.sent
            if isinstance(m, wire.AppendEntries)
        )
        return self.step(*(raft.Receive(peer, wire.encode(m)) for peer, m in answers))

    def campaign(self) -> None:
        """Let its election timeout pass."""
        self.now_ms += 2 * TIMING.election_ms
        self.step()

    def elected(self) -> Self:
        """Make it the leader. All members then know that its first entry is committed."""
        self.campaign()
        self.hear(2, wire.PreVoteResponse(TERM))
        self.hear(2, wire.RequestVoteResponse(TERM))
        self.acknowledge()
        self.acknowledge()
        return self

    def receivers(self, kind: type) -> list[int]:
        """Return to whom it has sent a message of one kind in its last step."""
        return sorted(peer for peer, message in self.sent if type(message) is kind)
