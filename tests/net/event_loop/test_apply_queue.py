"""A slice of committed entries is bounded by their work."""

import pytest

from core.apply.machine import apply
from core.model.codec import ProposalId, encode, encode_pack
from core.model.operations import Command, DeleteRange, Put, Range, Txn
from core.mvcc.ranges import PageCounts
from core.mvcc.state import State
from net.event_loop.apply_queue import ApplyQueue
from net.event_loop.proposals import Proposals
from net.event_loop.store_buffer import Pace
from net.raft.replicator import Entry

KEYS = [b"k%03d" % each for each in range(128)]
FILL = Txn((), tuple(map(Put, KEYS)), ())
PUT = Put(b"a")


@pytest.mark.parametrize(
    ("commands", "sizes"),
    [
        ([PUT] * 300, [256, 44]),
        ([Txn((), (PUT,), (Range(b"a"),))] * 300, [256, 44]),
        ([FILL] * 5, [2, 2, 1]),
        ([Txn((), (PUT, *map(Range, KEYS)), ())] * 5, [2, 2, 1]),
        ([FILL, DeleteRange(b"k", b"l"), PUT], [2, 1]),
        ([FILL, *[Txn((), (PUT, *[Range(b"k", b"l")] * 16), ())] * 3], [2, 2]),
    ],
    ids=["puts", "updates", "many puts", "many reads", "a deleted range", "long reads"],
)
def test_a_turn_applies_the_work_of_256_puts(commands: list[Command], sizes: list[int]) -> None:
    queue, state, found = ApplyQueue(Pace()), State(), []
    for index, command in enumerate(commands, 1):
        queue.add([Entry(index, 1, encode_pack([encode(ProposalId(9, index), command)]))])
    while queue.begin_turn():
        found.append(0)
        for entry, (proposed,) in queue.slice(Proposals(1), state):
            apply(state, proposed.command, entry.index, entry.term, PageCounts())
            found[-1] += 1
    assert found == sizes
