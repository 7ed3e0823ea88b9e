"""Each way through the states of a full disk, with what engine, core and process are told."""

from types import SimpleNamespace

import pytest

from core.events import inputs
from net.event_loop.disk_space import RETRY_MS, DiskHooks, DiskSpace, Space
from net.raft.replicator import DiskRoom

FULL, ROOM = inputs.DiskRoom(has_room=False), inputs.DiskRoom(has_room=True)
ALARM = inputs.Refused((), disk_full=True)
HOLD, WRITE, FREE = DiskRoom(writes=False), DiskRoom(writes=True), DiskRoom(True, is_free=True)


class Member:
    """The state of a disk, between an engine and a core that do nothing."""

    def __init__(self, *, is_needed: bool) -> None:
        self.engine = SimpleNamespace(needs_disk=is_needed, durable_index=5)
        self.state = SimpleNamespace(applied_index=5)
        self._raft, self._done = [], []
        hooks = DiskHooks(lambda: self._done.append("release"), lambda: self._done.append("report"))
        journal = SimpleNamespace(spare_room=lambda _: None)
        self.space = DiskSpace(self, self.engine, journal, self._raft, hooks)

    def after(self, event: str, *given: int) -> tuple:
        """Return the state after an event, and what engine, core and process got by it."""
        getattr(self.space, event)(*given)
        told = (self._raft, self.space.node_inputs, self._done)
        seen = (self.space.state, *map(list, told))
        for each in told:
            each.clear()
        return seen


def test_the_reserve_is_kept_until_the_cluster_needs_the_disk() -> None:
    member = Member(is_needed=False)
    assert member.after("write_refused") == (Space.HELD_IN_MEMORY, [HOLD], [FULL], ["report"])
    assert member.after("tick", 0) == (Space.HELD_IN_MEMORY, [], [], [])
    assert not member.space.is_reserve_gone
    member.engine.needs_disk = True
    assert member.after("tick", 0) == (Space.ON_RESERVE, [WRITE], [ALARM], ["release"])
    assert member.space.is_reserve_gone


def test_each_refused_write_on_the_reserve_raises_the_alarm_and_is_retried_after_a_pause() -> None:
    member = Member(is_needed=True)
    first = (Space.AWAITING_RETRY, [HOLD], [FULL, ALARM], ["release"])
    assert member.after("write_refused") == first
    assert member.after("tick", 0) == (Space.ON_RESERVE, [WRITE], [], [])
    assert member.after("write_refused") == (Space.AWAITING_RETRY, [], [ALARM], [])
    assert member.after("tick", RETRY_MS - 1) == (Space.AWAITING_RETRY, [], [], [])
    assert member.after("tick", RETRY_MS) == (Space.ON_RESERVE, [WRITE], [], [])


@pytest.mark.parametrize(
    ("is_needed", "seen"),
    [
        (True, (Space.STARTED_ON_RESERVE, [WRITE], [FULL], [])),
        (False, (Space.HELD_WITHOUT_RESERVE, [HOLD], [FULL], ["report"])),
    ],
)
def test_after_a_start_on_the_reserve_only_a_needed_member_writes(is_needed, seen) -> None:
    member = Member(is_needed=is_needed)
    assert member.after("started_on_reserve") == seen
    assert member.after("tick", 0) == (seen[0], [], [], [])
    assert member.space.is_reserve_gone


def test_with_room_again_the_store_waits_until_the_journal_has_caught_up() -> None:
    member = Member(is_needed=False)
    member.after("write_refused")
    member.state.applied_index = 6
    assert member.after("freed") == (Space.CATCHING_UP, [FREE], [ROOM], [])
    assert not member.space.may_store()
    member.engine.durable_index = 6
    assert member.space.may_store()
    assert member.after("freed") == (Space.FREE, [], [], [])
