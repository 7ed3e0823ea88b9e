"""The limit of the entries that wait in memory for a full or hanging disk (`net.raft.room`).

No run writes that much. So these steps end a run of the fuzzer `raft`, with a lowered limit.
"""

from itertools import count
from typing import Final

from net.raft import replicator as raft, room
from net.raft.messages import AppendEntries, AppendEntriesResponse, decode, encode
from net.raft.replicator import DiskState, Entry, Replicator
from sim.environment.swapping import swapped
from sim.fuzzers.fuzzer import same

_PAYLOAD: Final = bytes(1_000)
_ENTRIES_MAX: Final = 5


def check_memory(engine: Replicator, now_ms: int, *, hangs: bool) -> None:
    """Send or propose entries to a settled member until it takes no more.

    Its disk is full, or as a follower's it `hangs`.
    """
    with swapped(room, "HELD_BYTES_MAX", _ENTRIES_MAX * len(_PAYLOAD)):
        if not engine.role.is_leader:
            _check_follower(engine, now_ms, hangs=hangs)
        elif sum(engine.members.values()) > 1:
            engine.step(now_ms, [raft.DiskRoom(writes=False)])
            for token in range(1, _ENTRIES_MAX + 1):
                assert engine.role.is_leader, "it steps down while its memory has room"
                engine.step(now_ms, [raft.Propose(token, _PAYLOAD)])
            assert not engine.role.is_leader, "it leads on, though disk and memory are full"


def _check_follower(engine: Replicator, now_ms: int, *, hangs: bool) -> None:
    (term, leader, _), indexes = engine.role, count(engine.commit_index)

    def answers(previous: int) -> list[bool]:
        """Send one entry; return whether each acknowledgement reports a full disk."""
        message = AppendEntries(term, previous, term, 0, 1, [Entry(previous + 1, term, _PAYLOAD)])
        out = engine.step(now_ms, [raft.Receive(leader, encode(message))])
        sent = [decode(data) for _, data, _ in out.send]
        return [e.is_disk_full for e in sent if type(e) is AppendEntriesResponse and not e.rejected]

    engine.step(now_ms, [DiskState.LEFT_BEHIND if hangs else raft.DiskRoom(writes=False)])
    size_bytes = len(_PAYLOAD) + room.MESSAGE_BYTES * hangs
    for _ in range(0, room.HELD_BYTES_MAX, size_bytes):
        same("answers while its memory has room", answers(next(indexes)), [not hangs])
    previous = next(indexes)
    assert not answers(previous), "it takes entries, though its memory is full"
    same("its leader, while its memory is full", engine.role.leader, 0)
    engine.step(now_ms, [DiskState.KEEPS_UP if hangs else raft.DiskRoom(writes=True)])
    same("answers once it writes again, or into its reserve", answers(previous), [not hangs])
