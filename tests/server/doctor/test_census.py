"""A count is reused while the data is about the same, and a long one reports its progress."""

import trio
from trio.testing import MockClock

from core.model.operations import Put
from core.mvcc import usage as core_usage
from core.mvcc.state import State
from core.node import Node
from net.observe.telemetry import SILENT
from net.transport.boundary import Boundary
from server.doctor.census import PATIENCE_S, Census
from sim.environment.swapping import swapped
from tests.support.driver_world import CONFIG
from tests.support.random_states import do


def test_keys_are_counted_again_after_a_rest_or_a_large_change() -> None:
    state, clock = State(), MockClock()
    do(state, *(Put(b"/a/%d" % number, b"") for number in range(5_000)))

    async def lose_patience() -> None:
        for _ in range(3):
            await trio.lowlevel.checkpoint()
        clock.jump(PATIENCE_S)

    async def play() -> None:
        async with trio.open_nursery() as nursery:
            census = Census(Node(state, CONFIG), nursery)

            async def keys() -> int:
                return (await census.usage())[0].total.keys

            nursery.start_soon(lose_patience)
            usage, percent = await census.usage()
            assert (usage, 0 < percent < 100, await keys()) == (None, True, 5_000)
            do(state, Put(b"small", b""))
            assert await keys() == 5_000
            clock.jump(3_600)
            assert await keys() == 5_001
            do(state, Put(b"large", bytes(1 << 20)))
            assert await keys() == 5_002

    trio.run(play, clock=clock)


def test_a_fault_in_a_count_leaves_no_usage_and_the_next_call_counts_again() -> None:
    state, counts = State(), {}
    do(state, Put(b"/a/1", b""))

    async def play() -> None:
        async with trio.open_nursery() as nursery:
            census = Census(Node(state, CONFIG), nursery, Boundary(SILENT, counts))
            with swapped(core_usage, "key_bytes", lambda _: 1 // 0):
                assert (await census.usage(), counts["http"]) == ((None, 0), 1)
            assert (await census.usage())[0].total.keys == 1

    trio.run(play)
