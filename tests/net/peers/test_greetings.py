"""Members report their data directories when they connect, and are accepted or start empty.

What a member has applied and logged is written by hand (`applied`); mesh and greeter are the
shipped ones.
"""

from collections.abc import Sequence
from random import Random
from types import SimpleNamespace
from typing import cast

import pytest
from attrs import define, field

from core.apply.agreement import Agreement, Mark
from core.auth.command_codec import NEWEST_AUTH_KIND
from core.auth.users import Auth
from core.cluster.incarnations import Verdict
from core.events.inputs import Greeted, StatesDiffer
from core.management.database import Management
from core.model.codec import NEWEST_KIND
from core.model.members import Member
from net.event_loop.driver import Driver
from net.peers.greeter import Greeter, Incarnation
from net.peers.hello import Contact
from net.peers.known_members import KnownMembers
from sim.environment.disk import SimDisk
from tests.support.mesh_world import MeshWorld

NAMED = {1: 101, 2: 102, 3: 103}


def applied(
    member: int,
    named: dict[int, int],
    *,
    leader: int = 1,
    index: int = 50,
    end: int = 50,
    auth_revision: int = 1,
) -> Driver:
    """The part of a driver that a greeter reads."""
    table = {
        each: Member(each, f"m{each}", (), incarnation=number) for each, number in named.items()
    }
    state = SimpleNamespace(
        members=table,
        applied_index=index,
        auth=Auth(revision=auth_revision),
        management=Management(),
    )
    engine = SimpleNamespace(
        members=dict.fromkeys(named, True),
        role=SimpleNamespace(leader=leader, is_leader=leader == member),
        match_of=lambda _: 0,
        replaced_at=lambda _: 0,
    )
    node = SimpleNamespace(state=state, agreement=Agreement())
    return cast(
        Driver, SimpleNamespace(node=node, engine=engine, journal=SimpleNamespace(last_index=end))
    )


@define
class Told:
    """The results of one member's greeter."""

    greeter: Greeter
    given: list[Greeted | StatesDiffer] = field(factory=list[Greeted | StatesDiffer])
    forgotten: list[Sequence[Contact]] = field(factory=list[Sequence[Contact]])


def greets(world: MeshWorld, member: int, number: int, driver: Driver, **more: object) -> Told:
    """Have a member greet with a directory."""
    disk = SimDisk(Random(member))
    disk.make_directory("/data")
    incarnation = Incarnation(number, [1], **more)  # type: ignore[arg-type]  # its fields
    greeter = Greeter(member, incarnation, driver, KnownMembers(disk, "/data"))
    told = Told(greeter)
    greeter.give, greeter.when_forgotten = told.given.append, told.forgotten.append
    world.nodes[member].mesh.greeter = greeter
    return told


def test_members_whose_directories_the_log_names_are_linked() -> None:
    world = MeshWorld(3)
    all_told = [greets(world, each, NAMED[each], applied(each, NAMED)) for each in NAMED]
    world.run(2_000)
    assert [node.linked for node in world.nodes.values()] == [{2, 3}, {1, 3}, {1, 2}]
    assert {(each.peer, each.incarnation) for each in all_told[0].given} == {(2, 102), (3, 103)}  # type: ignore[union-attr]
    assert all(told.forgotten == [] for told in all_told)


def test_a_release_without_users_and_roles_is_refused_once_they_are_used() -> None:
    world = MeshWorld(2)
    one, two = (greets(world, each, NAMED[each], applied(each, NAMED)).greeter for each in (1, 2))
    claim = two.claim(1)
    newest = NEWEST_AUTH_KIND
    assert [one.judge(2, claim, reads) for reads in (0, newest)] == [Verdict.COUNTS] * 2
    one.driver = applied(1, NAMED, auth_revision=2)
    verdicts = [one.judge(2, claim, reads) for reads in (0, newest)]
    assert verdicts == [Verdict.TOO_OLD, Verdict.COUNTS]


def test_a_release_without_the_management_database_is_refused_once_it_is_used() -> None:
    world = MeshWorld(2)
    one, two = (greets(world, each, NAMED[each], applied(each, NAMED)).greeter for each in (1, 2))
    one.driver.node.state.management = Management(is_used=True)
    verdicts = [one.judge(2, two.claim(1), reads) for reads in (NEWEST_AUTH_KIND, NEWEST_KIND)]
    assert verdicts == [Verdict.TOO_OLD, Verdict.COUNTS]


def test_another_directory_gets_no_link_and_is_told_to_begin_again() -> None:
    world = MeshWorld(3)
    one, two = (greets(world, each, NAMED[each], applied(each, NAMED)) for each in (1, 2))
    copy = greets(world, 3, 999, applied(3, NAMED, leader=0))
    world.run(2_000)
    assert [world.nodes[each].linked for each in NAMED] == [{2}, {1}, set()]
    assert len(copy.forgotten) == 1
    assert {each.id for each in copy.forgotten[0]} == {1, 2}
    assert one.forgotten == two.forgotten == []


def test_an_empty_directory_waits_and_the_leader_hears_of_it() -> None:
    world = MeshWorld(3)
    one, _ = (greets(world, each, NAMED[each], applied(each, NAMED)) for each in (1, 2))
    empty = greets(world, 3, 999, applied(3, {}, leader=0, index=0, end=0))
    world.run(2_000)
    assert world.nodes[3].linked == set()
    assert Greeted(3, 999, counts=False, reads=NEWEST_KIND) in one.given
    assert empty.forgotten == []

    named = {**NAMED, 3: 999}
    for each in (1, 2):
        world.nodes[each].mesh.greeter = greets(
            world, each, named[each], applied(each, named)
        ).greeter
    world.run(3_000)
    assert world.nodes[3].linked == {1, 2}


def test_without_a_leader_the_way_out_is_named() -> None:
    world = MeshWorld(2)
    greets(world, 1, 101, applied(1, {1: 101, 2: 102}, leader=0))
    greets(world, 2, 999, applied(2, {}, leader=0, index=0, end=0))
    world.run(2_000)
    assert any("run: trine recover" in line for line in world.nodes[1].lines)


def test_a_founder_that_never_starts_is_told_of_once_in_a_while() -> None:
    world = MeshWorld(2)
    named = {1: 101, 2: 102, 3: 0}
    for each in (1, 2):
        greets(world, each, named[each], applied(each, named))
    world.run(30_000, step_ms=100)
    lines = world.nodes[1].lines
    assert not any("never started" in line for line in lines)
    world.run(100_000, step_ms=100)
    assert sum("never started" in line and '"members":["3"]' in line for line in lines) == 2


def test_a_member_that_lags_takes_one_that_the_log_admits_later() -> None:
    world = MeshWorld(2)
    lags = greets(world, 1, 101, applied(1, {1: 101}, index=10))
    ahead = applied(2, {1: 101, 2: 102}, leader=2)
    table = ahead.node.state.members
    table[2] = table[2]._replace(named_at=20)
    greets(world, 2, 102, ahead)
    world.nodes[1].roster.known = {1}
    world.nodes[1].roster.contacts = {}
    world.run(5_000)
    assert world.nodes[1].linked == {2}
    assert lags.forgotten == []


def unknown_member(world: MeshWorld, *, leader: int) -> Told:
    """Have member 2 greet for a cluster that names directory 101. Member 1 does not know it."""
    driver = applied(2, NAMED, leader=leader)
    table = driver.node.state.members
    table[2] = table[2]._replace(named_at=20)
    world.nodes[1].roster.known = {1}
    world.nodes[1].roster.contacts = {}
    return greets(world, 2, 102, driver)


def test_a_member_that_began_alone_yields_before_its_first_election() -> None:
    world = MeshWorld(2)
    driver = applied(1, {1: 0}, leader=0, index=0, end=1)
    driver.node.state.members.clear()
    alone = greets(world, 1, 999, driver, began_alone=True, founding_index=1).greeter
    claims = [unknown_member(world, leader=leader).greeter.claim(1) for leader in (0, 2)]
    assert [alone.judge(2, claim) is Verdict.YIELDS for claim in claims] == [True, True]


def test_a_first_member_keeps_its_data_while_its_store_is_behind_the_others_joins() -> None:
    world = MeshWorld(2)
    driver = applied(1, NAMED, leader=0, index=3)
    del driver.node.state.members[2], driver.node.state.members[3]
    first = greets(world, 1, 101, driver, began_alone=True).greeter
    assert first.judge(2, unknown_member(world, leader=2).greeter.claim(1)) is Verdict.COUNTS


@pytest.mark.parametrize("index", [3, 30])
def test_a_member_that_began_alone_advises_recovery_from_the_other_member(index: int) -> None:
    world = MeshWorld(2)
    alone = greets(world, 1, 999, applied(1, {1: 999}, index=index), began_alone=True)
    unknown_member(world, leader=0)
    world.run(5_000)
    advice = [line for line in world.nodes[1].lines if "trine recover" in line]
    assert ["on the data directory of the other one" in line for line in advice] == [True]
    assert alone.forgotten == []


def test_an_outdated_directory_is_told_so_by_a_member_that_it_does_not_know() -> None:
    world = MeshWorld(2)
    old = greets(world, 1, 999, applied(1, {1: 999, 4: 104}, leader=0, index=10))
    table = unknown_member(world, leader=2).greeter.driver.node.state.members
    table[1] = table[1]._replace(named_at=30)
    world.run(5_000)
    assert [[each.id for each in by] for by in old.forgotten] == [[2]]


def test_a_member_alone_with_its_state_is_told_to_begin_again() -> None:
    world = MeshWorld(3)
    drivers = {each: applied(each, NAMED) for each in NAMED}
    told = {each: greets(world, each, NAMED[each], drivers[each]) for each in NAMED}
    world.run(2_000)
    for each, driver in drivers.items():
        driver.node.agreement.applied(Mark(256, 8 if each == 2 else 7))
    world.run(500)
    assert [len(each.forgotten) for each in told.values()] == [0, 1, 0]


def test_where_no_majority_holds_one_state_the_cluster_is_to_stop() -> None:
    world = MeshWorld(2)
    named = {1: 101, 2: 102}
    drivers = {each: applied(each, named) for each in named}
    told = {each: greets(world, each, named[each], drivers[each]) for each in named}
    world.run(2_000)
    for each, driver in drivers.items():
        driver.node.agreement.applied(Mark(256, each))
    world.run(500)
    assert StatesDiffer(2) in told[1].given
    assert all(each.forgotten == [] for each in told.values())
