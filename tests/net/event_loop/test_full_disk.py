"""The disk of one member is full: the others continue, and this one reports it and waits."""

from collections.abc import Generator
from pathlib import Path

import pytest

from core.events.effects import Reply
from core.model.answers import DeleteAnswer, PutAnswer
from core.model.errors import NO_SPACE
from core.model.operations import AlarmSet, Command, DeleteRange, Put
from core.mvcc.state import State
from net.event_loop.disk_space import DiskHooks
from tests.support.peer_world import PeerMember, PeerWorld

pytestmark = pytest.mark.full

VALUE = bytes(40_000)


@pytest.fixture
def world(tmp_path: Path) -> Generator[PeerWorld]:
    """Three members, one of which leads; each journal has two segments of 25 values."""
    world = PeerWorld(tmp_path, 3)
    world.leader()
    yield world
    for disk in world.disks.values():
        disk.is_full = False
    world.close()


def ask(member: PeerMember, *commands: Command) -> list[object]:
    """Have a member propose commands one after the other, 100 ms for each; return the answers."""
    member.replies.clear()
    for command in commands:
        member.offer(command)
        member.world.run(100)
    return [reply.answer for reply in member.replies if isinstance(reply, Reply)]


def puts(count: int) -> list[Command]:
    """Put one key this many times."""
    return [Put(b"k", VALUE) for _ in range(count)]


def followers(world: PeerWorld) -> list[PeerMember]:
    """Return the members that do not lead."""
    return [each for each in world.wholes.values() if not each.is_leader]


def states(world: PeerWorld) -> list[State]:
    """Return the data of each member."""
    return [member.driver.node.state for member in world.wholes.values()]


def test_writes_go_on_while_a_followers_disk_is_full(world: PeerWorld) -> None:
    full, other = followers(world)
    said: list[str] = []
    full.driver.space.hooks = DiskHooks(
        lambda: said.append("gave up"), lambda: said.append("aside")
    )
    world.disks[full.id].is_full = True
    for member in (world.leader(), other, full):
        answers = ask(member, *puts(40))
        assert [type(answer) for answer in answers] == [PutAnswer] * 40
    assert len({state.state_hash() for state in states(world)}) == 1
    assert [state.alarms for state in states(world)] == [set()] * 3
    assert said == ["aside"]
    driver = full.driver
    assert driver.store.applied[0] <= driver.journal.last_index < driver.node.state.applied_index


def test_with_room_again_it_writes_what_it_lacks_by_itself(world: PeerWorld) -> None:
    full, _ = followers(world)
    world.disks[full.id].is_full = True
    ask(world.leader(), *puts(80))
    assert full.driver.space.is_full
    world.disks[full.id].is_full = False
    full.driver.space.freed()
    ask(world.leader(), *puts(1))
    world.run(500)
    driver, leader = full.driver, world.leader().driver
    assert driver.journal.last_index == leader.journal.last_index
    assert driver.store.applied[0] == driver.node.state.applied_index
    assert not leader.engine.lacks_room(full.id)


def test_a_leader_with_a_full_disk_hands_over_and_refuses_nothing(world: PeerWorld) -> None:
    full = world.leader()
    world.disks[full.id].is_full = True
    answers = ask(full, *puts(80))
    assert [type(answer) for answer in answers] == [PutAnswer] * 80
    assert not full.is_leader
    assert world.leader() is not full
    assert [state.alarms for state in states(world)] == [set()] * 3


def test_a_member_that_ends_with_a_full_disk_starts_from_what_its_journal_has(
    world: PeerWorld,
) -> None:
    full, _ = followers(world)
    world.disks[full.id].is_full = True
    ask(world.leader(), *puts(80))
    world.kill(full.id)
    ask(world.leader(), *puts(5))
    world.disks[full.id].is_full = False
    world.begin(full.id, range(1, 4))
    world.run(3_000)
    assert len({state.state_hash() for state in states(world)}) == 1


def test_a_member_starts_on_a_full_disk_and_the_others_go_on(world: PeerWorld) -> None:
    full, _ = followers(world)
    world.disks[full.id].is_full = True
    ask(world.leader(), *puts(80))
    world.kill(full.id)
    world.begin(full.id, range(1, 4))
    world.run(3_000)
    answers = ask(world.leader(), *puts(20))
    assert [type(answer) for answer in answers] == [PutAnswer] * 20
    assert len({state.state_hash() for state in states(world)}) == 1
    assert [state.alarms for state in states(world)] == [set()] * 3
    assert world.wholes[full.id].driver.space.is_full


def test_without_a_majority_that_has_room_nospace_is_raised_and_deletes_go_on(
    world: PeerWorld,
) -> None:
    full = followers(world)
    gave_up: list[int] = []

    def give_up(member: PeerMember) -> None:
        gave_up.append(member.id)
        world.disks[member.id].is_full = False

    for member in full:
        world.disks[member.id].is_full = True
        member.driver.space.hooks = DiskHooks(lambda member=member: give_up(member))
    leader = world.leader()
    ask(leader, *puts(80))
    world.run(5_000)
    assert sorted(gave_up) == sorted(member.id for member in full)
    assert leader.driver.node.state.alarms == {(member.id, 1) for member in full}
    assert ask(leader, *puts(1)) == [NO_SPACE]
    (deleted,) = ask(leader, DeleteRange(b"k"))
    assert isinstance(deleted, DeleteAnswer)
    for member in full:
        member.driver.space.freed()
        ask(leader, AlarmSet(member.id, 1, raised=False))
    assert [type(answer) for answer in ask(leader, *puts(1))] == [PutAnswer]


@pytest.mark.parametrize("small", [1, 2, 3])
def test_a_member_raises_the_alarm_when_others_fill_its_quota(tmp_path: Path, small: int) -> None:
    world = PeerWorld(tmp_path, 3, quotas={small: 100_000})
    other = next(member for member in (world.leader(), *followers(world)) if member.id != small)
    answers = ask(other, *puts(4))
    assert [type(answer) for answer in answers[:2]] == [PutAnswer] * 2
    assert answers[3] == NO_SPACE
    assert [state.alarms for state in states(world)] == [{(small, 1)}] * 3
    # Freeing is no growth: the alarm does not come back by itself.
    ask(other, AlarmSet(small, 1, raised=False), DeleteRange(b"k"))
    assert [state.alarms for state in states(world)] == [set()] * 3
    world.close()
