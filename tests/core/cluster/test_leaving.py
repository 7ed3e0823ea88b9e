"""Members that stop never lower the number of voters."""

from itertools import permutations

import attrs
import pytest

from core.cluster.roles import LOST_MS
from core.events.effects import Propose, ProposeChange
from core.events.inputs import Linked, Progressed
from core.model.errors import UNHEALTHY
from core.model.members import MemberRole
from core.model.operations import RoleAssign
from tests.core.cluster.test_pending_change import CONFIG, World, member, replies

VOTER, STAND_BY, SPARE = MemberRole.VOTER, MemberRole.STAND_BY, MemberRole.SPARE


class Site(World):
    """Leader 1 of members with automatic roles (v voter, s stand-by, p spare), all in sync."""

    def __init__(self, roles: str) -> None:
        kinds = {"v": VOTER, "s": STAND_BY, "p": SPARE}
        table = [member(number, kinds[each]) for number, each in enumerate(roles, start=1)]
        config = attrs.evolve(CONFIG, voters_wanted=3, stand_bys_wanted=roles.count("s"))
        super().__init__(*table, config=config)
        self.lead()
        for each in table[1:]:
            self.node.step(Linked(each.id, up=True))
        self.node.step(Progressed({each.id: 10 for each in table[1:]}, 10))
        self.proposed = []
        self.applied = []
        self.answers = {}

    def voters(self):
        return {each.id for each in self.node.state.members.values() if each.votes}

    def stop(self, number):
        self._take(self.ask(RoleAssign(number, SPARE), token=number))

    def advance(self, steps):
        for _ in range(steps):
            if self.proposed:
                self.applied.append(self.proposed[0].command[:2])
                self._take(self.commit(self.proposed.pop(0)))
            assert len(self.voters()) >= 3
            self._take(self.tick())

    def _take(self, effects):
        self.proposed += [each for each in effects if isinstance(each, Propose | ProposeChange)]
        self.answers.update(replies(effects))


def test_the_successor_gets_its_vote_first() -> None:
    site = Site("vvvs")
    site.stop(2)
    site.advance(4)
    assert site.applied == [(4, VOTER), (2, SPARE)]
    assert site.voters() == {1, 3, 4}


def test_a_voter_without_a_successor_keeps_its_vote() -> None:
    site = Site("vvvs")
    site.node.step(Linked(4, up=False))
    site.stop(2)
    assert (site.answers, site.proposed) == ({2: UNHEALTHY}, [])


def test_a_stand_by_that_stops_is_no_successor() -> None:
    site = Site("vvvss")
    site.stop(4)
    site.stop(2)
    site.advance(6)
    assert site.voters() == {1, 3, 5}


def test_a_successor_that_stops_hands_the_vote_on() -> None:
    site = Site("vvvss")
    site.stop(2)
    site.stop(4)
    site.advance(6)
    assert site.applied == [(4, VOTER), (2, SPARE), (5, VOTER), (4, SPARE)]


@pytest.mark.parametrize("steps_between", [0, 1, 2, 30])
def test_three_voters_stay_in_whatever_order_the_members_stop(steps_between: int) -> None:
    for order in permutations([2, 3, 4, 5]):
        site = Site("vvvss")
        for number in order:
            site.stop(number)
            site.advance(steps_between)
            for gone in site.answers:
                site.node.step(Linked(gone, up=False))
        site.advance(12)
        assert (len(site.voters()), sorted(site.answers)) == (3, [2, 3, 4, 5]), order


def test_a_new_leader_takes_the_surplus_vote_from_the_member_that_left() -> None:
    site = Site("vvvv")
    site.node.step(Linked(2, up=False))
    site.advance(2)
    assert site.voters() == {1, 3, 4}


def test_a_member_that_did_not_stop_after_all_gets_a_role_again() -> None:
    site = Site("vvvs")
    site.stop(4)
    site.advance(LOST_MS // 50 - 1)
    assert site.applied == [(4, SPARE)]
    site.advance(30)
    assert site.applied == [(4, SPARE), (4, STAND_BY)]


def test_leadership_goes_to_a_voter_that_stays() -> None:
    site = Site("vvvs")
    site.stop(2)
    assert site.node.membership.successor(site.node.state) == 3


def test_a_stand_by_says_that_it_stops_and_a_spare_does_not() -> None:
    config = attrs.evolve(CONFIG, voters_wanted=3)
    nodes = [World(member(1, role), member(2), config=config).node for role in (STAND_BY, SPARE)]
    asked = [each.membership.role_to_leave_with(each.state) for each in nodes]
    assert asked == [RoleAssign(1, SPARE), None]
