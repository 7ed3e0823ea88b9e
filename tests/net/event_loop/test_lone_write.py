"""A small write that is alone is synced, applied and answered in the turn in which it arrives."""

from contextlib import closing
from random import Random

import pytest
from attrs import evolve

from core.events.effects import Reply
from core.events.inputs import QueryReceived
from core.model.answers import PutAnswer
from core.model.operations import Range
from net.raft.engine import RaftEngine
from net.raft.replica import RaftConfig
from net.raft.replicator import LogBounds
from tests.support.driver_world import CONFIG, DriverWorld, put


@pytest.fixture
def world(tmp_path):
    made = DriverWorld(tmp_path, syncs_inline=True).lead()
    yield made
    made.close()


def test_each_of_many_lone_writes_is_durable_and_answered_in_one_turn(world) -> None:
    for revision in range(2, 12):
        value = b"%d." % revision * 400
        io = world.turn(put("a", value))
        assert (io.replies, io.sync) == ([Reply("a", PutAnswer(revision, None))], 0)
        assert world.noted.is_durable(value)


def test_a_large_write_is_left_to_the_thread(world) -> None:
    assert world.turn(put("a", b"v" * 5_000)).replies == []
    assert world.synced().replies == [Reply("a", PutAnswer(2, None))]


@pytest.mark.parametrize("asked", [put("a", b"value"), QueryReceived("a", Range(b"k"))])
def test_a_request_that_waited_for_the_election_needs_no_further_tick(tmp_path, asked) -> None:
    config = evolve(CONFIG, request_timeout_ms=7_000, election_timeout_ms=1_000)
    late, bounds = RaftConfig(1, alone_ms=100), LogBounds(members={1: True})
    engine = RaftEngine(late, bounds, base=(0, 0), entries=(), chance=Random(1))
    with closing(DriverWorld(tmp_path, config=config, engine=engine, syncs_inline=True)) as world:
        assert world.turn(asked).replies == []
        io = world.turn(after_ms=100)
        assert world.driver.engine.role.is_leader
        while io.busy and not io.replies:
            io = world.turn(after_ms=0)
        assert [reply.token for reply in io.replies] == ["a"]


def test_the_alarm_that_a_lone_write_causes_needs_no_further_tick(tmp_path) -> None:
    config = evolve(CONFIG, quota_bytes=2_500)
    with closing(DriverWorld(tmp_path, config=config, syncs_inline=True).lead()) as world:
        io = world.turn(put("a", bytes(1_000)), put("b", bytes(1_000)))
        assert [type(reply.answer) for reply in io.replies] == [PutAnswer, PutAnswer]
        while io.busy:
            io = world.turn(after_ms=0)
        assert world.node.refuses_puts
