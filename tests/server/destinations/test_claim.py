"""The claim on a backup, on the core's tables and a simulated clock."""

import trio
from trio.testing import MockClock

from core.apply.management import manage
from core.model.errors import Failure
from core.mvcc.state import State
from server.destinations.claim import GIVE_UP_S, TAKE_OVER_S, Claim
from server.management.tables import ManagementError


class LinkedTables:
    """A member's way to a shared state: a change takes 10 ms, or for ever once the link is cut."""

    def __init__(self, state):
        self.state, self.delay_s = state, 0.01

    @property
    def applied(self):
        return self.state.management

    async def change(self, *edits):
        await trio.sleep(self.delay_s)
        if isinstance(answer := manage(self.state, edits)[0], Failure):
            raise ManagementError(answer)


def test_of_members_that_claim_at_once_one_wins_until_it_releases():
    tables, winners = LinkedTables(State()), []
    claims = [Claim(tables, member) for member in (0x1, 0x11, 0x111)]

    async def compete(claim):
        if await claim.acquire():
            winners.append(claim)
        else:
            await claim.release()

    async def play():
        async with trio.open_nursery() as nursery:
            for claim in claims:
                nursery.start_soon(compete, claim)
        (winner,) = winners
        assert [claim for claim in claims if claim.is_available()] == [winner]
        await winner.release()
        assert all(claim.is_available() for claim in claims)

    trio.run(play, clock=MockClock(autojump_threshold=0))


def test_a_holder_that_is_cut_off_gives_up_before_another_takes_over():
    state, gave_up_s = State(), []
    link = LinkedTables(state)
    holder, other = Claim(link, 1), Claim(LinkedTables(state), 2)

    async def hold():
        await holder.keep()
        gave_up_s.append(trio.current_time())

    async def play():
        assert await holder.acquire()
        async with trio.open_nursery() as nursery:
            nursery.start_soon(hold)
            while not await other.acquire():
                await trio.sleep(1)
                if trio.current_time() >= 100:
                    link.delay_s = float("inf")
            assert 100 < gave_up_s[0] <= 100 + GIVE_UP_S
            assert gave_up_s[0] < trio.current_time() <= 101 + TAKE_OVER_S

    trio.run(play, clock=MockClock(autojump_threshold=0))
