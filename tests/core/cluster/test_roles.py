"""The leader changes the members' roles one step at a time until the wanted numbers are reached."""

import pytest

from core.cluster.peer_status import PeerStatus
from core.cluster.reconfig_check import LeaderView
from core.cluster.roles import LOST_MS, next_assignment, replacement
from core.model.members import Member, MemberRole
from core.model.operations import RoleAssign

VOTER, STAND_BY, SPARE = MemberRole.VOTER, MemberRole.STAND_BY, MemberRole.SPARE
LEADER = 1


def members(roles: str, domains: str = "") -> dict[int, Member]:
    """Return members by role (v voter, s stand-by, p spare) and domain (a digit each)."""
    kinds = {"v": VOTER, "s": STAND_BY, "p": SPARE}
    return {
        number: Member(
            number, "up", (), (), kinds[letter],
            int(domains[number - 1]) if domains else 0,
        )
        for number, letter in enumerate(roles, start=1)
    }  # fmt: skip


def view(roles: str, *, gone: str = "", behind: str = "", domains: str = "") -> LeaderView:
    """Return the view of leader 1; some members are gone for long, some lack much of the log."""
    contacts = PeerStatus()
    table = members(roles, domains)
    for number in table:
        if number != LEADER:
            contacts.linked(number, 0, up=True)
            if str(number) in gone:
                contacts.linked(number, 0, up=False)
    matches = {n: 1 if str(n) in behind else 10_000 for n in table if n != LEADER}
    contacts.progressed(matches, 10_000)
    return LeaderView(table, LEADER, contacts, LOST_MS + 1)


def away(given: LeaderView, *numbers: int) -> LeaderView:
    """Return the same view with members whose connections have just ended."""
    for number in numbers:
        given.contacts.linked(number, given.now_ms, up=False)
    return given


def back(given: LeaderView, *numbers: int) -> LeaderView:
    """Return the same view with members that were away and have just connected."""
    for number in numbers:
        away(given, number).contacts.linked(number, given.now_ms, up=True)
    return given


@pytest.mark.parametrize(
    ("given", "wanted"),
    [
        # There are enough of every role.
        (view("vvv"), None),
        (view("vvvsss"), None),
        # A cluster of two has one voter.
        (view("vs"), None),
        (view("vv"), (2, STAND_BY)),
        # New members get votes, the stand-bys before the spares.
        (view("vps"), (3, VOTER)),
        (view("vvp"), (3, VOTER)),
        (view("vvss"), (3, VOTER)),
        # A member that lacks much of the log, or is gone, gets no vote.
        (view("vvs", behind="3"), None),
        (view("vvss", behind="3"), (4, VOTER)),
        (view("vvss", gone="3"), (4, VOTER)),
        # A lost voter is first replaced and then demoted.
        (view("vvvs", gone="3"), (4, VOTER)),
        (view("vvvv", gone="3"), (3, SPARE)),
        (view("vvv", gone="3"), None),
        # A surplus voter is demoted, but never the leader.
        (view("vvvv"), (4, STAND_BY)),
        # Spares become stand-bys, and surplus stand-bys spares.
        (view("vvvp"), (4, STAND_BY)),
        (view("vvvssss"), (7, SPARE)),
        (view("vvvss", gone="4"), (4, SPARE)),
        # Voters are spread over the failure domains.
        (view("vvss", domains="1213"), (4, VOTER)),
        (view("vvvv", domains="1233"), (4, STAND_BY)),
        (view("vvvv", domains="1223"), (3, STAND_BY)),
        (view("vvpp", domains="1221"), (3, VOTER)),
        # A domain without a voter gets one from a domain that has several.
        (view("vvvss", domains="11123"), (4, VOTER)),
        (view("vvvvs", domains="11123"), (3, STAND_BY)),
        (view("vvsvs", domains="11123"), (5, VOTER)),
        (view("vvsvv", domains="11123"), (2, STAND_BY)),
        (view("vsvvssp", domains="1123332"), None),
        (view("vvvssspp", domains="11111112"), (8, VOTER)),
        # There is no such change to a member that cannot vote, nor while a voter is away.
        (view("vvvss", domains="11123", behind="4"), (5, VOTER)),
        (view("vvvsss", domains="111222", gone="456"), (4, SPARE)),
        (away(view("vvvsss", domains="111222"), 2), None),
        (away(view("vvvsss", domains="111222"), 4, 5, 6), None),
        (back(view("vvvsss", domains="111222"), 4, 5, 6), None),
    ],
)
def test_the_next_step_towards_enough_voters_and_stand_bys(
    given: LeaderView, wanted: tuple[int, MemberRole] | None
) -> None:
    step = next_assignment(given, 3, 3)
    assert step == (None if wanted is None else RoleAssign(*wanted))


def test_a_member_that_is_gone_for_a_moment_keeps_its_vote() -> None:
    given = view("vvvs", gone="3")
    moment = LeaderView(given.members, LEADER, given.contacts, LOST_MS)
    assert next_assignment(moment, 3, 3) is None


@pytest.mark.parametrize("roles", ["vp", "vpp", "vppp", "vppppp", "vvvvvvv", "vsssssp", "vvpsvs"])
@pytest.mark.parametrize("gone", ["", "2", "23", "45"])
@pytest.mark.parametrize("domains", ["0000000", "1112345", "1122334", "1111112"])
def test_the_steps_come_to_an_end_with_all_that_can_be_had(
    roles: str, gone: str, domains: str
) -> None:
    given = view(roles, gone=gone, domains=domains)
    table = dict(given.members)
    for _ in range(20):
        step = next_assignment(LeaderView(table, LEADER, given.contacts, given.now_ms), 3, 3)
        if step is None:
            break
        table[step.id] = table[step.id]._replace(role=step.role)
    else:
        pytest.fail("roles go round and round")
    there = [each for number, each in table.items() if str(number) not in gone]
    covered = {each.failure_domain for each in there if each.votes}
    reachable = {each.failure_domain for each in there}
    assert len(covered) == min(len(reachable), 3 if len(table) > 2 else 1)
    assert table[LEADER].votes
    assert sum(each.votes for each in there) == min(3, len(there) if len(table) > 2 else 1)


def test_only_a_member_in_sync_replaces_a_voter() -> None:
    given = view("vvvss", behind="4")
    assert replacement(given, 2) == given.members[5]
    assert replacement(view("vvvss", behind="45"), 2) is None


@pytest.mark.parametrize("newest_at", [9, 0])
@pytest.mark.parametrize(("voters_wanted", "first"), [(3, 2), (2, 3)])
def test_the_newest_member_gets_its_vote_last_if_all_get_one(
    newest_at: int, voters_wanted: int, first: int
) -> None:
    given, table = view("vss"), members("vss", domains="112")
    table[2], table[3] = table[2]._replace(named_at=5), table[3]._replace(named_at=newest_at)
    named = LeaderView(table, LEADER, given.contacts, given.now_ms)
    assert next_assignment(named, voters_wanted, 3) == RoleAssign(first, VOTER)
