"""Members report their data directories when they connect, and are accepted or must wait.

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
from core.apply.batches import INDEX_SETTING
from core.auth.command_codec import NEWEST_AUTH_KIND
from core.auth.users import Auth
from core.cluster.conduct import Conduct, Step
from core.cluster.disputes import Matter
from core.cluster.incarnations import Claim, LastSeen, Verdict
from core.events.inputs import Greeted, StatesDiffer
from core.management.database import Management
from core.management.tables import Setting
from core.model.codec import LONG_ENTRY_KIND, NEWEST_KIND, encode, encode_pack
from core.model.members import Member
from core.model.operations import Command, Noop, Put
from net.event_loop.driver import Driver
from net.peers.connection import PeerConnection
from net.peers.consent import Consent
from net.peers.frames import FrameReader, framed
from net.peers.greeter import Greeter, Incarnation
from net.peers.hello import HELLO, REFUSALS, REFUSE, Contact, Hello, Refusal, encode_hello
from net.peers.known_members import KnownMembers
from net.peers.limits import ASK_MS, STRANGER_GONE_MS
from net.peers.mesh import Mesh
from net.raft.replicator import Withhold
from net.transport.application import Codec
from sim.environment.disk import SimDisk
from tests.support.mesh_world import MeshWorld, contact, shown

NAMED = {1: 101, 2: 102, 3: 103}


def named_at(incarnation: int) -> int:
    """Return the index of the entry that names a directory: 1 for 101, 40 for any but the first."""
    return incarnation % 100 if incarnation in (0, *NAMED.values()) else 40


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
        each: Member(each, f"m{each}", (), incarnation=number, named_at=named_at(number))
        for each, number in named.items()
    }
    state = SimpleNamespace(
        members=table,
        applied_index=index,
        applied_term=2,
        revision=9,
        leases={},
        removed=frozenset(),
        auth=Auth(revision=auth_revision),
        management=Management(),
    )
    engine = SimpleNamespace(
        members=dict.fromkeys(named, True),
        role=SimpleNamespace(term=2, leader=leader, is_leader=leader == member),
        landmarks=(),
        match_of=lambda _: 0,
        replaced_at=lambda _: 0,
    )
    node = SimpleNamespace(
        state=state,
        agreement=Agreement(),
        config=SimpleNamespace(replaces_directories=True, avoids_leading=False),
    )
    return cast(
        Driver,
        SimpleNamespace(
            node=node, engine=engine, journal=SimpleNamespace(first_index=1, last_index=end)
        ),
    )


class Older(Mesh):
    """Refuses as release 0.1.1 does after a late greeting."""

    __slots__ = ()

    def judge(self, connection: PeerConnection, hello: Hello) -> tuple[Refusal, str]:
        return Refusal.FORGOTTEN, "the cluster does not accept this data directory"


@define
class Told:
    """The results of one member's greeter."""

    greeter: Greeter
    given: list[object] = field(factory=list[object])
    forgotten: list[Sequence[Contact]] = field(factory=list[Sequence[Contact]])


def greets(world: MeshWorld, member: int, number: int, driver: Driver, **more: object) -> Told:
    """Have a member greet with a directory."""
    disk = SimDisk(Random(member))
    disk.make_directory("/data")
    incarnation = Incarnation(number, [1], successor=number + 1_000, **more)  # type: ignore[arg-type]  # its fields
    greeter = Greeter(
        member, incarnation, driver, KnownMembers(disk, "/data"), consent=Consent(disk, "/data")
    )
    told = Told(greeter)
    greeter.give, greeter.when_forgotten = told.given.append, told.forgotten.append
    world.nodes[member].mesh.greeter = greeter
    return told


def test_members_whose_directories_the_log_names_are_linked() -> None:
    world = MeshWorld(3)
    all_told = [greets(world, each, NAMED[each], applied(each, NAMED)) for each in NAMED]
    world.run(2_000)
    assert [node.linked for node in world.nodes.values()] == [{2, 3}, {1, 3}, {1, 2}]
    assert {(each.peer, each.incarnation) for each in all_told[0].given} == {(2, 102), (3, 103)}  # type: ignore[attr-defined]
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


def test_a_release_without_write_batches_is_refused_while_it_must_still_apply_one() -> None:
    world = MeshWorld(2)
    one, two = (greets(world, each, NAMED[each], applied(each, NAMED)).greeter for each in (1, 2))
    state, level = one.driver.node.state, two.claim(1)
    rows = {INDEX_SETTING: Setting(INDEX_SETTING, str(state.applied_index))}
    state.management = Management({"settings": rows}, is_used=True)
    behind = level._replace(applied_index=state.applied_index - 1)
    greetings = (behind, LONG_ENTRY_KIND), (level, LONG_ENTRY_KIND), (behind, NEWEST_KIND)
    verdicts = [one.judge(2, *each) for each in greetings]
    assert verdicts == [Verdict.TOO_OLD, Verdict.COUNTS, Verdict.COUNTS]


def matters(told: Told) -> dict[int, Matter]:
    return {peer: dispute.matter for peer, dispute in told.greeter.disputes.items()}


def test_a_replaced_directory_abstains_and_leaves_only_for_a_successor_in_the_log() -> None:
    world, named = MeshWorld(3), {**NAMED, 3: 300}
    one, two = (greets(world, each, NAMED[each], applied(each, named)) for each in (1, 2))
    old = greets(world, 3, 103, applied(3, NAMED, leader=0, index=20))
    world.run(20_000, step_ms=50)
    assert [world.nodes[each].linked for each in NAMED] == [{2}, {1}, set()]
    assert (old.greeter.conduct, old.given, old.forgotten) == (
        Conduct.ABSTAINS,
        [Withhold(True)],
        [],
    )
    assert Greeted(3, 1_103, False, NEWEST_KIND) in one.given
    assert not [each for each in two.given if isinstance(each, Greeted) and each.peer == 3]

    two.greeter.driver = applied(2, {**NAMED, 3: 1_103})
    world.run(3_000)
    assert old.greeter.departure is not None
    assert (old.greeter.departure.step, old.greeter.departure.may_lose_writes) == (
        Step.REJOINS,
        False,
    )
    assert [{each.id for each in by} for by in old.forgotten] == [{1, 2}]
    assert one.forgotten == two.forgotten == []


@pytest.mark.parametrize("late", range(4))
def test_a_greeting_that_is_late_at_any_step_casts_no_doubt(late: int) -> None:
    world = MeshWorld(2)
    named = {1: 101, 2: 102}
    leader, follower = (greets(world, each, named[each], applied(each, named)) for each in named)
    ends: list[Codec] = []
    dialled = SimpleNamespace(info=shown(1), adopt=ends.append)
    world.nodes[1].roster.contacts = {}
    world.nodes[2].mesh.dialler = SimpleNamespace(  # type: ignore[assignment]
        dial=lambda _, done: done(dialled), deliver=lambda: None
    )
    world.nodes[2].mesh.tick(world.now_ms)
    ends.append(world.nodes[1].mesh.accepted(shown(2), world.now_ms))
    for step in range(4):
        data = ends[step % 2].take(1 << 20)
        if step == late:  # Meanwhile the follower acknowledges an entry over another connection.
            follower.greeter.driver.journal.last_index = 51  # type: ignore[misc]
            leader.greeter.driver.engine.match_of = lambda _: 51  # type: ignore[method-assign]
        ends[1 - step % 2].feed(data, world.now_ms)
    assert [world.nodes[each].linked for each in named] == [{2}, {1}]
    assert matters(leader) == matters(follower) == {}


def test_the_verdict_of_an_older_release_makes_only_a_blank_founder_restart() -> None:
    for index, restarts in ((50, 0), (0, 1)):
        world = MeshWorld(2)
        driver = applied(2, NAMED, leader=0, index=index, end=index or 3)
        if not index:
            driver.node.state.members.clear()
        told = greets(world, 2, 102, driver, founding_index=0 if index else 3)
        world.nodes[1].mesh.__class__ = Older
        world.run(3_000)
        assert (len(told.forgotten), told.greeter.refuses_clients) == (restarts, not index)


def test_an_older_release_is_never_told_to_give_up_its_directory() -> None:
    assert Refusal.FORGOTTEN not in {why for why, _ in REFUSALS.values()}


def forked() -> tuple[MeshWorld, Told, Told]:
    """Member 3 has committed entry 50 in term 1, the others in term 2."""
    world = MeshWorld(3)
    one, _ = (greets(world, each, NAMED[each], applied(each, NAMED)) for each in (1, 2))
    driver = applied(3, NAMED, leader=0)
    driver.node.state.applied_term = 1
    return world, one, greets(world, 3, 103, driver)


def test_another_history_keeps_its_files_and_serves_no_client_until_it_is_given_up() -> None:
    world, one, other = forked()
    world.run(20_000, step_ms=50)
    assert (one.greeter.conduct, other.greeter.conduct) == (Conduct.SERVES, Conduct.STANDS_APART)
    assert matters(one) == {3: Matter.TWO_HISTORIES}
    assert all(
        any("trine rejoin DIR" in line for line in each.lines) for each in world.nodes.values()
    )
    assert not [each for each in one.given if isinstance(each, Greeted) and each.peer == 3]

    assert other.greeter.consent is not None
    other.greeter.consent.give()
    world.run(3_000)
    assert Greeted(3, 1_103, False, NEWEST_KIND) in one.given
    assert other.forgotten == []


def test_another_history_stays_one_when_the_logs_no_longer_show_it() -> None:
    world, _, other = forked()
    world.run(3_000)
    for each in (1, 2):
        greets(world, each, NAMED[each], applied(each, NAMED, index=9_000, end=9_000))
    world.run(5_000)
    assert (world.nodes[3].linked, other.greeter.refuses_clients) == (set(), True)


def test_a_contradiction_makes_only_the_leader_that_sent_it_foreign() -> None:
    world = MeshWorld(3)
    *_, three = (greets(world, each, NAMED[each], applied(each, NAMED)) for each in NAMED)
    world.run(3_000)
    cast(SimpleNamespace, three.greeter.driver.engine).rival = 1
    world.nodes[3].mesh.contradicted()
    world.nodes[3].mesh.end(2, "to greet again")
    cast(SimpleNamespace, three.greeter.driver.engine.role).leader = 0
    world.run(5_000)
    assert (world.nodes[3].linked, matters(three)) == ({2}, {1: Matter.TWO_HISTORIES})


def test_landmarks_are_stored_once_the_journal_drops_them() -> None:
    told = greets(MeshWorld(1), 1, 101, driver := applied(1, NAMED))
    driver.engine.landmarks = ((1, 1), (9, 1), (10, 2))  # type: ignore[misc]
    told.greeter.keep_house(0)
    assert told.greeter.acquaintances.record.landmarks == ()
    driver.journal.first_index, driver.engine.landmarks = 20, ()  # type: ignore[misc]
    told.greeter.keep_house(0)
    assert told.greeter.acquaintances.record.landmarks == ((1, 1), (9, 1), (10, 2), (50, 2))


def test_with_replacement_off_both_ends_name_the_command() -> None:
    world = MeshWorld(3)
    one, _ = (greets(world, each, NAMED[each], applied(each, NAMED)) for each in (1, 2))
    one.greeter.driver.node.config.replaces_directories = False  # type: ignore[misc]
    empty = greets(world, 3, 999, applied(3, {}, leader=0, index=0, end=0))
    world.run(3_000)
    assert (matters(one), matters(empty)) == ({3: Matter.OTHER_NEEDS_CONSENT}, {1: Matter.CONSENT})
    assert Greeted(3, 999, False, NEWEST_KIND) not in one.given
    assert empty.greeter.consent is not None
    empty.greeter.consent.give()
    world.run(3_000)
    assert Greeted(3, 999, False, NEWEST_KIND) in one.given


def test_consent_ends_when_the_leader_accepts_the_directory() -> None:
    world = MeshWorld(2)
    _, two = (greets(world, each, NAMED[each], applied(each, NAMED)) for each in (1, 2))
    assert two.greeter.consent is not None
    two.greeter.consent.give()
    world.run(2_000)
    assert (world.nodes[2].linked, two.greeter.consent.is_given) == ({1}, False)


def test_an_open_link_ends_when_the_table_names_another_directory() -> None:
    world = MeshWorld(3)
    told = {each: greets(world, each, NAMED[each], applied(each, NAMED)) for each in NAMED}
    world.run(2_000)
    told[2].greeter.driver = applied(2, {**NAMED, 3: 300})
    world.run(200)
    assert world.nodes[2].linked == {1}


def test_the_only_voter_leads_once_the_members_that_it_knows_have_answered_or_had_time() -> None:
    for answers, after_ms in ((True, 2_000), (False, ASK_MS + 1_100)):
        world, named = MeshWorld(2), {1: 101, 2: 102}
        told = {
            each: greets(world, each, named[each], applied(each, named, leader=0)) for each in named
        }
        for each in told.values():
            each.greeter.driver.engine.members[2] = False  # type: ignore[index]
        world.nodes[2].listens = answers
        world.run(20 if answers else ASK_MS - 100)
        early = [each for each in told[1].given if isinstance(each, Withhold)]
        world.run(after_ms)
        assert early[:1] == [Withhold(True)]
        assert answers or early == [Withhold(True)]
        assert [each for each in told[1].given if isinstance(each, Withhold)][1:] == [
            Withhold(False)
        ]


def test_a_successor_does_not_lead_before_its_log_has_its_own_entry() -> None:
    world = MeshWorld(2)
    greets(world, 2, 102, applied(2, {1: 999, 2: 102}, leader=2))
    new = greets(world, 1, 999, applied(1, {}, leader=0, index=0, end=0))
    world.run(2_000)
    # The first entries make its predecessor the only voter.
    new.greeter.driver = applied(1, {1: 101}, leader=0, index=3, end=39)
    world.run(200)
    withheld = [each for each in new.given if isinstance(each, Withhold)]
    assert (withheld, new.greeter.claim().is_sole_voter) == ([Withhold(True)], False)
    assert new.greeter.refuses_clients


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
    lags.greeter.driver.engine.role.leader = 0  # type: ignore[misc]
    lags.greeter.driver.engine.role.is_leader = False  # type: ignore[misc]
    lags.greeter.driver.engine.members[3] = True  # type: ignore[index]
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
    assert [alone.judge(2, claim) is Verdict.SELF_OUTDATED for claim in claims] == [True, True]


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


def test_a_first_member_that_has_writes_leaves_for_an_older_cluster_only_with_consent() -> None:
    world = MeshWorld(2)
    world.begin(2, range(1, 3), cluster=0xC2)
    alone = greets(world, 1, 999, applied(1, {1: 999}), began_alone=True)
    cluster = unknown_member(world, leader=2)
    world.run(3_000)
    assert (alone.greeter.conduct, world.nodes[1].linked) == (Conduct.STANDS_APART, set())
    assert (matters(cluster), cluster.given) == ({1: Matter.OTHER_CLUSTER}, [])
    assert alone.greeter.consent is not None
    alone.greeter.consent.give()
    world.run(3_000)
    assert Greeted(1, 1_999, False, NEWEST_KIND) in cluster.given

    table = cluster.greeter.driver.node.state.members
    table[1] = table[1]._replace(incarnation=1_999)
    world.run(3_000)
    departure = alone.greeter.departure
    assert departure is not None
    assert (departure.cluster_id, departure.step) == (0xC2, Step.REJOINS)


def blank_founder(world: MeshWorld, member: int) -> Told:
    driver = applied(member, NAMED, leader=0, index=0, end=3)
    driver.node.state.members.clear()
    return greets(world, member, 900 + member, driver, founding_index=3)


def beside_a_cluster_of_one() -> tuple[MeshWorld, Told, Told]:
    """Member 1 has data, and another cluster id than the flags of the empty member 2 give."""
    world = MeshWorld(2)
    world.begin(1, range(1, 2), cluster=0xC2)
    first = greets(world, 1, 101, applied(1, {1: 101}), began_alone=True)
    return world, first, blank_founder(world, 2)


def test_an_empty_founder_waits_beside_a_history_and_joins_under_the_id_that_it_is_given() -> None:
    world, first, empty = beside_a_cluster_of_one()
    world.run(2 * ASK_MS, step_ms=100)
    assert (first.greeter.conduct, matters(first)) == (Conduct.SERVES, {2: Matter.OTHER_NOT_ADDED})
    assert (empty.greeter.conduct, matters(empty)) == (Conduct.ABSTAINS, {1: Matter.NOT_ADDED})
    world.nodes[1].roster.contacts = {1: contact(1), 77: Contact(77, "", contact(2).urls)}
    world.run(3_000, step_ms=100)
    by = Contact(1, "", contact(1).urls)
    assert empty.greeter.departure == (Step.JOINS, 0xC2, by, False, 77)
    assert (empty.forgotten, world.nodes[1].linked) == ([(by,)], set())


def test_a_founder_that_has_met_a_history_still_waits_after_a_restart() -> None:
    world, _, empty = beside_a_cluster_of_one()
    world.run(1_000, step_ms=100)
    again = Greeter(2, empty.greeter.incarnation, empty.greeter.driver, empty.greeter.acquaintances)
    again.review()
    assert again.conduct is Conduct.ABSTAINS


def test_a_stranger_that_does_not_introduce_itself_may_have_data() -> None:
    world, _, empty = beside_a_cluster_of_one()
    world.nodes[1].mesh.greeter = None
    world.run(2 * ASK_MS, step_ms=100)
    assert empty.greeter.conduct is Conduct.ABSTAINS


@pytest.mark.parametrize(("holder", "joins"), [(1, True), (3, False)])
def test_a_stranger_is_heard_only_with_a_certificate_for_its_address(
    holder: int, joins: bool
) -> None:
    world = MeshWorld(3)
    empty = blank_founder(world, 2)
    hello = Hello(0xC2, 55, 77, 1, claim=Claim(5, (1,), successor=6), urls=contact(1).urls)
    _, answer = world.stranger(2, shown(holder), framed(HELLO, encode_hello(hello)))
    assert [channel for channel, _ in FrameReader(1 << 20).feed(answer)] == [REFUSE]
    assert (empty.greeter.departure is not None) == joins


@pytest.mark.parametrize(
    ("leader", "has_old_files", "moves"), [(0, False, True), (2, False, False), (0, True, False)]
)
def test_a_member_that_joins_follows_another_cluster_only_if_nothing_binds_it(
    leader: int, has_old_files: bool, moves: bool
) -> None:
    world = MeshWorld(3)
    world.begin(1, range(1, 4), cluster=0xC2)
    greets(world, 1, 101, applied(1, NAMED))
    greets(world, 2, 102, applied(2, NAMED, leader=leader))
    empty = greets(world, 3, 999, applied(3, {}, leader=0, index=0, end=0)).greeter
    empty.has_old_files = has_old_files
    world.run(3 * ASK_MS, step_ms=100)
    assert (empty.departure is not None) == moves


@pytest.mark.parametrize(("command", "has_writes"), [(Noop(), False), (Put(b"k", b"v"), True)])
def test_unapplied_entries_count_as_writes_only_if_a_client_made_one(
    command: Command, has_writes: bool
) -> None:
    driver = applied(1, {1: 101}, index=1, end=3)
    driver.node.state.revision = 1
    entries = [(2, 2, b""), (3, 2, encode_pack([encode((1, 1), command)]))]
    cast(SimpleNamespace, driver.journal).read = lambda *_: entries
    assert greets(MeshWorld(1), 1, 101, driver).greeter.claim().has_writes == has_writes


def test_old_copies_link_only_to_the_member_that_accepts_them_and_do_not_campaign() -> None:
    world = MeshWorld(3)
    one, two, three = (
        greets(world, each, NAMED[each], applied(each, NAMED, leader=0)).greeter for each in NAMED
    )
    for later, earlier in ((two, 1), (three, 1), (three, 2)):
        later.acquaintances.meet(earlier, LastSeen(NAMED[earlier], 2))
    world.run(3_000, step_ms=100)
    assert [each.linked for each in world.nodes.values()] == [set()] * 3
    assert three.consent is not None
    three.consent.to_copies.give()
    world.run(6_000, step_ms=100)
    assert [each.linked for each in world.nodes.values()] == [{3}, {3}, {1, 2}]
    assert [each.posture.withholds for each in (one, two, three)] == [True, True, False]
    for each in (one, two, three):
        cast(SimpleNamespace, each.driver.engine.role).leader = 3
    world.run(6_000, step_ms=100)
    assert (one.is_calm, two.is_calm, three.consent.to_copies.is_given) == (True, True, False)


def test_a_member_alone_with_its_state_abstains_and_applies_for_a_successor() -> None:
    world = MeshWorld(3)
    drivers = {each: applied(each, NAMED) for each in NAMED}
    told = {each: greets(world, each, NAMED[each], drivers[each]) for each in NAMED}
    world.run(2_000)
    for each, driver in drivers.items():
        driver.node.agreement.applied(Mark(256, 8 if each == 2 else 7))
    world.run(4_000)
    assert [each.greeter.refuses_clients for each in told.values()] == [False, True, False]
    assert (world.nodes[2].linked, told[2].forgotten) == (set(), [])
    assert Greeted(2, 1_102, False, NEWEST_KIND) in told[1].given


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


def test_consent_on_a_member_that_is_well_ends_without_a_new_greeting() -> None:
    world = MeshWorld(2)
    told = [greets(world, each, NAMED[each], applied(each, NAMED)) for each in (1, 2)]
    world.run(2_000, step_ms=50)
    consents = [each.greeter.consent for each in told if each.greeter.consent is not None]
    for consent in consents:
        consent.give()
    world.run(1_000, step_ms=50)
    assert [each.is_given for each in consents] == [False, False]


def test_members_from_before_a_restore_are_forgotten_once_they_have_stopped() -> None:
    world = MeshWorld(2)
    restored = greets(world, 1, 999, driver := applied(1, {1: 999}), lineage=7)
    unknown_member(world, leader=2)
    world.run(2 * STRANGER_GONE_MS, step_ms=500)
    assert matters(restored) == {2: Matter.TWO_HISTORIES}
    world.kill(2)
    world.run(STRANGER_GONE_MS + 1_000, step_ms=500)
    assert (matters(restored), restored.greeter.is_calm) == ({}, True)

    cast(SimpleNamespace, driver.engine).members = {1: True, 4: True, 5: True}
    cast(SimpleNamespace, driver.engine.role).leader = 0
    restored.greeter.review()
    assert not restored.greeter.refuses_clients


def test_an_old_copy_goes_on_abstaining_when_the_stranger_that_showed_it_has_stopped() -> None:
    world = MeshWorld(2)
    copy = greets(world, 1, 101, applied(1, {1: 101}, leader=0, index=5, end=5))
    unknown_member(world, leader=2)
    world.run(3_000, step_ms=100)
    world.kill(2)
    world.run(2 * STRANGER_GONE_MS, step_ms=500)
    assert (copy.greeter.conduct, matters(copy)) == (Conduct.ABSTAINS, {2: Matter.OUTDATED})


def test_a_disk_that_refuses_every_write_costs_no_link_to_a_known_directory(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    world = MeshWorld(2)
    one, _ = (greets(world, each, NAMED[each], applied(each, NAMED)) for each in (1, 2))
    world.run(2_000, step_ms=50)
    monkeypatch.setattr(one.greeter.acquaintances, "_write", lambda _: False)
    world.nodes[1].mesh.end(2, "to greet again")
    world.run(3_000, step_ms=50)
    assert world.nodes[1].linked == {2}
