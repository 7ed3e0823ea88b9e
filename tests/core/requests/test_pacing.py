"""Costly requests take turns: what is under way together stays small, and cheap ones pass."""

import attrs
import pytest

from core.events.effects import Reply
from core.events.inputs import CommandReceived, Lost, QueryReceived, Ticked
from core.model import errors, limits
from core.model.answers import TxnAnswer
from core.model.operations import Command, Compare, Put, Range, Txn
from core.mvcc.weight import work_of
from core.quotas.room import Room
from core.requests import pacing
from tests.core.requests.test_admission import ALL, CONFIG, PROPOSED, World, keys, txn

KEEP = Put(b"k0001", ignore_value=True)
EVERY = Compare(0, 0, b"k", b"l", 1)
PART = limits.PART_WORK


@pytest.fixture
def world(monkeypatch: pytest.MonkeyPatch) -> World:
    """A store of 100 keys of one byte. Puts have 100 KiB at most, and a turn has the work 200."""
    monkeypatch.setattr(pacing, "TURN_WORK_MAX", 200)
    return World(keys(100), config=attrs.evolve(CONFIG, request_bytes_max=100 << 10))


def offer_all(world: World, command: Command, count: int) -> None:
    for token in range(count):
        world.outcome(world.node.step(CommandReceived(token, command, 100)))


@pytest.mark.parametrize(
    ("request_", "work"),
    [
        (KEEP, PART + 100),
        (Put(b"large", ignore_value=True), PART + 300),
        (Txn((EVERY,), (Put(b"a"),), (txn(Put(b"b")),)), 5 * PART + 100),
        (txn(Range(b"large"), Range(b"none")), 3 * PART + 300),
        (txn(ALL._replace(count_only=True)), 2 * PART),
        (txn(ALL._replace(limit=1)), 2 * PART + 2 + 100),
        (txn(ALL), 2 * PART + 100 + 1 + 100),
    ],
)
def test_work_counts_parts_visited_keys_and_copied_bytes(
    world: World, request_: Put | Txn, work: int
) -> None:
    world.others(Put(b"large", bytes(300 << 10)))
    assert work_of(world.node.state, request_, 100 << 10) == work


@pytest.mark.parametrize(
    "command",
    [
        KEEP,
        txn(KEEP),
        Txn((EVERY,), (Put(b"a"),), ()),
        txn(Put(b"a"), ALL._replace(limit=1)),
        keys(7),
    ],
)
def test_costly_writes_are_proposed_a_few_at_a_time_and_cheap_ones_pass(
    world: World, command: Command
) -> None:
    offer_all(world, command, 5)
    assert not world.node.has_work()
    assert world.offer(Put(b"cheap")) == PROPOSED
    packs = []
    while world.proposals:
        packs.append(len(world.proposals))
        world.commit()
        world.outcome(world.node.work())
    assert (packs, world.node.has_work()) == ([3, 2, 1], False)


def test_transactions_that_list_small_values_of_a_large_store_go_together() -> None:
    world = World(keys(100), *(Put(b"large%d" % n, bytes(1 << 20)) for n in range(8)),
                  config=attrs.evolve(CONFIG, request_bytes_max=1 << 20))  # fmt: skip
    offer_all(world, txn(Put(b"a"), ALL), 50)
    assert len(world.proposals) == 50


def test_a_value_that_grows_under_puts_that_keep_it_passes_the_quota_by_little(
    world: World,
) -> None:
    world.node.config = attrs.evolve(world.node.config, quota_bytes=500 << 10)
    world.node.room = Room(world.node.config)
    offer_all(world, KEEP, 100)
    world.others(Put(KEEP.key, bytes(100 << 10)))
    answers = []
    while world.proposals:
        world.commit()
        effects = world.node.work()
        world.outcome(effects)
        answers += [each.answer for each in effects if type(each) is Reply]
    assert world.node.state.resident_bytes < 700 << 10
    assert answers == [errors.NO_SPACE] * 96


def test_costly_reads_are_answered_a_few_in_each_slice_of_work(world: World) -> None:
    read = Txn((EVERY,), (Range(b"k0001", serializable=True),), ())
    offer_all(world, KEEP, 5)  # Without a quorum they stay under way.
    turns = [[each for token in range(5) for each in world.node.step(QueryReceived(token, read))]]
    while world.node.has_work():
        turns.append(world.node.work())
    assert [[each.token for each in turn] for turn in turns] == [[0, 1], [2, 3], [4]]
    assert {type(each.answer) for turn in turns for each in turn} == {TxnAnswer}


def test_after_a_long_read_the_next_waits_for_a_whole_tick(
    world: World, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(pacing, "LONG_WORK_MIN", 200)
    read, node = Txn((EVERY, EVERY), (Range(b"k0001", serializable=True),), ()), world.node
    assert [len(node.step(QueryReceived(token, read))) for token in range(2)] == [1, 0]
    assert (node.step(Ticked(1_000)), node.work(), node.has_work()) == ([], [], False)
    assert world.offer(Put(b"cheap")) == PROPOSED
    node.step(Ticked(1_050))
    assert (node.has_work(), [each.token for each in node.work()]) == (True, [1])


def test_after_a_long_write_the_next_waits_for_a_whole_tick(
    world: World, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(pacing, "LONG_WORK_MIN", 200)
    offer_all(world, Txn((EVERY, EVERY), (Put(b"a"),), ()), 2)
    world.commit()
    due = [world.node.has_work()]
    for now_ms in (1_000, 1_050):
        world.node.step(Ticked(now_ms))
        due.append(world.node.has_work())
    assert (due, world.outcome(world.node.work())) == ([False, False, True], PROPOSED)


def test_a_member_that_rests_skips_no_tick(world: World, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(pacing, "LONG_WORK_MIN", 200)
    read, node = Txn((EVERY, EVERY), (Range(b"k0001", serializable=True),), ()), world.node
    node.step(QueryReceived(0, read))
    due = [node.next_due_ms() == node.now_ms + 1]
    for now_ms in (1_000, 1_050):
        node.step(Ticked(now_ms))
        due.append(node.next_due_ms() == now_ms + 1)
    assert due == [True, True, False]


def test_the_rest_after_a_long_write_passes_while_no_request_waits(
    world: World, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(pacing, "LONG_WORK_MIN", 200)
    write, node = Txn((EVERY, EVERY), (Put(b"a"),), ()), world.node
    assert world.offer(write) == PROPOSED
    world.commit()
    is_tick_due = node.next_due_ms() == node.now_ms + 1
    for now_ms in (1_000, 1_050):
        node.step(Ticked(now_ms))
    assert (world.offer(write), is_tick_due) == (PROPOSED, True)


def test_a_proposal_that_is_lost_makes_room(world: World) -> None:
    offer_all(world, KEEP, 3)
    world.node.step(Lost([world.proposals[1].sequence]))
    assert world.outcome(world.node.work()) == PROPOSED


def test_a_request_that_waits_too_long_is_refused(world: World) -> None:
    offer_all(world, KEEP, 3)
    ticks = (Ticked(limits.POSTPONED_MS_MAX - 1), Ticked(limits.POSTPONED_MS_MAX))
    assert [world.node.step(each) for each in ticks] == [[], [Reply(2, errors.TOO_MANY_REQUESTS)]]


def test_requests_that_wait_hold_bounded_memory(
    world: World, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(pacing, "POSTPONED_BYTES_MAX", 50_000)
    offer_all(world, keys(20, 900), 4)
    assert world.node.has_work()
    assert world.node.work() == [Reply(3, errors.TOO_MANY_REQUESTS)]
