"""A long entry is taken from any leader, and from a follower only if its release checks it."""

from pathlib import Path

import pytest

from core.events.inputs import Greeted
from core.management.commands import MANAGEMENT_KIND
from core.model.codec import LONG_ENTRY_KIND
from core.model.operations import Put
from net.event_loop.driver_io import RAFT, PeerMessage
from net.raft import messages
from net.raft.replicator import Entry, Receive
from tests.support.driver_world import DriverWorld

SHORT = bytes(messages.SHORT_ENTRY_BYTES_MAX)
LONG = SHORT + b"\0"


@pytest.mark.parametrize(
    ("message", "reads", "is_taken"),
    [
        (messages.ForwardedProposal(1, 1, SHORT), MANAGEMENT_KIND, True),
        (messages.ForwardedProposal(1, 1, LONG), MANAGEMENT_KIND, False),
        (messages.ForwardedProposal(1, 1, LONG), LONG_ENTRY_KIND, True),
        (messages.AppendEntries(1, 0, 0, 0, 1, [Entry(1, 1, LONG)]), MANAGEMENT_KIND, True),
    ],
    ids=["short", "older follower", "follower", "older leader"],
)
def test_the_engine_gets_only_what_all_members_accept(
    tmp_path: Path, message: messages.Message, reads: int, is_taken: bool
) -> None:
    world = DriverWorld(tmp_path).lead()
    world.turn(Greeted(2, 2, counts=True, reads=reads))
    data = messages.encode(message)
    world.driver._receive(PeerMessage(2, RAFT, data))
    assert (Receive(2, data) in world.driver._raft_inputs) == is_taken
    assert messages.decode(data) == message
    world.close()


def test_an_entry_longer_than_a_segment_is_read_again(tmp_path: Path) -> None:
    world = DriverWorld(tmp_path).lead()
    world.do(Put(b"long", LONG))
    world.do(Put(b"short"))
    assert world.replayed().state_hash() == world.node.state.state_hash()
    assert world.node.state.index.live[b"long"].value == LONG
    world.close()
