"""A disk is slow or hangs: its member stands aside if the others do better, and only then."""

from collections.abc import Generator
from pathlib import Path
from random import Random

import pytest

from core.events.effects import Reply
from core.events.inputs import CommandReceived, QueryReceived, WatchOpened
from core.events.watch_types import WatchStream
from core.model.answers import LeaseKeepAliveAnswer, PutAnswer, RangeAnswer
from core.model.errors import NO_LEADER, TIMED_OUT, TIMED_OUT_LEADER
from core.model.operations import LeaseGrant, LeaseKeepAlive, Put, Range
from net.event_loop.disk_space import DiskHooks
from net.raft import room
from net.raft.replicator import DiskState
from tests.support.peer_world import PeerMember, PeerWorld

pytestmark = pytest.mark.full

STEP_MS = 50


@pytest.fixture
def world(tmp_path: Path, request: pytest.FixtureRequest) -> Generator[PeerWorld]:
    size, has_library_decide = getattr(request, "param", (3, False))
    world = PeerWorld(tmp_path, size, has_library_decide=has_library_decide)
    world.leader()
    world.run(200)
    yield world
    world.close()


def roles(world: PeerWorld) -> list[PeerMember]:
    """Return the members, the leader first."""
    return sorted(world.wholes.values(), key=lambda each: not each.is_leader)


def send(member: PeerMember, request: object) -> object:
    """Give a member a request; return its token."""
    token = object()
    if isinstance(request, Put | LeaseGrant):
        member.given.append(CommandReceived(token, request, 0))
    else:
        member.given.append(QueryReceived(token, request))
    return token


def answer(member: PeerMember, token: object) -> object:
    """Return the answer to a request; None while there is none."""
    replies = (each for each in member.replies if isinstance(each, Reply))
    return next((each.answer for each in replies if each.token is token), None)


def ask(member: PeerMember, request: object, ms: int = STEP_MS) -> object:
    token = send(member, request)
    run(member.world, ms)
    return answer(member, token)


def run(world: PeerWorld, ms: int) -> None:
    world.run(ms, step_ms=STEP_MS)


def state(member: PeerMember) -> DiskState:
    return member.driver.disk_delay.state


def terms(world: PeerWorld) -> set[int]:
    return {each.driver.engine.role.term for each in world.wholes.values()}


def value(member: PeerMember) -> list[bytes]:
    read = ask(member, Range(b"k"))
    assert isinstance(read, RangeAnswer)
    return [each.value for each in read.versions]


@pytest.mark.parametrize("world", [(3, False), (5, False), (3, True)], indirect=True)
def test_a_leader_whose_disk_hangs_hands_over_and_no_renewed_lease_ends(world: PeerWorld) -> None:
    hung, other, *_ = roles(world)
    ask(other, LeaseGrant(7, 3))
    hung.hangs = True
    assert type(ask(other, Put(b"k", b"v", lease=7))) is PutAnswer
    run(world, 1_400)
    assert not hung.is_leader
    for _ in range(5):
        for member in (other, hung):
            renewed = ask(member, LeaseKeepAlive(7), 500)
            assert isinstance(renewed, LeaseKeepAliveAnswer)
            assert renewed.ttl_s == 3
    assert value(other) == [b"v"]


@pytest.mark.parametrize("place", [0, 1], ids=["leader", "follower"])
def test_it_fails_requests_in_the_end_proposes_none_of_them_later_and_resumes(
    world: PeerWorld, place: int
) -> None:
    hung, other = roles(world)[place], roles(world)[2]
    told: list[DiskState] = []
    hung.driver.space.hooks = DiskHooks(report_delay=lambda new, _: told.append(new))
    needy, modest, late = WatchStream(), WatchStream(), WatchStream()
    hung.given += [WatchOpened(needy, 0, True), WatchOpened(modest, 0, False)]
    hung.hangs = True
    proposed = send(hung, Put(b"k", b"first"))
    run(world, 100)
    waiting = [proposed, send(hung, Put(b"k", b"stale")), send(hung, Range(b"k"))]
    run(world, 3_000)
    assert [answer(hung, each) for each in waiting] == [None] * 3
    run(world, 1_000)
    unknown = TIMED_OUT if place else TIMED_OUT_LEADER
    assert [answer(hung, each) for each in waiting] == [unknown, NO_LEADER, NO_LEADER]
    hung.given.append(WatchOpened(late, 0, True))
    assert [ask(hung, each) for each in (Put(b"k", b"stale"), Range(b"k"))] == [NO_LEADER] * 2
    assert hung.ended == [(late, NO_LEADER)]
    run(world, 2_600)
    assert hung.ended == [(late, NO_LEADER), (needy, NO_LEADER)]
    assert type(ask(hung, Range(b"k", serializable=True))) is RangeAnswer
    assert type(ask(other, Put(b"k", b"new"))) is PutAnswer
    hung.hangs = False
    run(world, 1_200)
    assert told == [
        DiskState.PAUSED,
        DiskState.LEFT_BEHIND,
        DiskState.RECOVERING,
        DiskState.KEEPS_UP,
    ]
    assert value(hung) == [b"new"]
    assert type(ask(hung, Put(b"k", b"again"))) is PutAnswer


@pytest.mark.parametrize("place", [0, 1], ids=["leader", "follower"])
@pytest.mark.parametrize("pause_ms", [1_500, 2_800])
def test_requests_wait_through_a_short_pause_and_the_others_do_not(
    world: PeerWorld, place: int, pause_ms: int
) -> None:
    paused, other = roles(world)[place], roles(world)[2]
    paused.hangs = True
    tokens = [send(paused, Put(b"k", b"first"))]
    run(world, pause_ms - 100)
    assert type(ask(other, Put(b"other", b"v"))) is PutAnswer
    tokens += [send(paused, Put(b"k", b"second")), send(paused, Range(b"k"))]
    run(world, STEP_MS)
    assert (state(paused), paused.is_leader) == (DiskState.PAUSED, False)
    paused.hangs = False
    run(world, 300)
    assert [type(answer(paused, each)) for each in tokens] == [PutAnswer, PutAnswer, RangeAnswer]
    assert value(paused) == [b"second"]


def test_one_sync_of_four_election_timeouts_ends_no_watch(world: PeerWorld) -> None:
    leader, slow, _ = roles(world)
    slow.given.append(WatchOpened(WatchStream(), 0, True))
    slow.hangs = True
    ask(leader, Put(b"k", b"v"), 4_000)
    assert state(slow).stands_aside
    slow.hangs = False
    run(world, 3_000)
    assert (state(slow), slow.ended) == (DiskState.KEEPS_UP, [])


def test_a_leader_on_the_only_slow_disk_hands_over_once(world: PeerWorld) -> None:
    slow, other, _ = roles(world)
    (before,) = terms(world)
    slow.sync_ms = lambda: 1_500
    for _ in range(20):
        ask(other, Put(b"k", b"v"), 300)
    assert (slow.is_leader, terms(world)) == (False, {before + 1})
    assert type(ask(slow, Put(b"k", b"own"), 3_500)) is PutAnswer


@pytest.mark.parametrize("sync_ms", [(1_200, 1_200), (900, 2_000)])
def test_if_all_disks_are_slow_the_leader_stays_and_writes_go_on(
    world: PeerWorld, sync_ms: tuple[int, int]
) -> None:
    leader, before, chance = roles(world)[0], terms(world), Random(1)
    for member in world.wholes.values():
        member.sync_ms = lambda: chance.randint(*sync_ms)
    tokens = []
    for _ in range(40):
        tokens.append(send(leader, Put(b"k", b"v")))
        run(world, 300)
        assert all(state(each).is_ready for each in world.wholes.values())
    run(world, 5_000)
    assert [type(answer(leader, each)) for each in tokens] == [PutAnswer] * 40
    assert terms(world) == before


@pytest.mark.parametrize("world", [(5, False)], indirect=True)
def test_if_all_disks_are_slow_a_dead_leader_gets_a_successor(world: PeerWorld) -> None:
    dead, *others = roles(world)
    (before,) = terms(world)
    chance = Random(1)
    for member in others:
        member.sync_ms = lambda: chance.randint(2_000, 5_000)
    world.kill(dead.id)
    world.run(30_000, step_ms=100)
    assert type(ask(roles(world)[0], Put(b"k", b"v"), 6_000)) is PutAnswer
    assert max(terms(world)) <= before + 2


def test_a_shared_volume_that_stops_just_after_the_followers_synced_causes_no_election(
    world: PeerWorld,
) -> None:
    leader, *others = roles(world)
    before = terms(world)
    leader.hangs = True
    ask(leader, Put(b"k", b"v"), 100)
    for member in others:
        member.hangs = True
    run(world, 3_000)
    for member in (*others, leader):
        member.hangs = False
        run(world, STEP_MS if member is leader else 0)
    run(world, 1_200)
    assert (terms(world), value(leader)) == (before, [b"v"])


def test_a_leader_whose_hanging_disk_is_needed_answers_reads_and_drops_what_timed_out(
    world: PeerWorld,
) -> None:
    leader, _, down = roles(world)
    world.kill(down.id)
    ask(leader, Put(b"k", b"old"))
    leader.hangs = True
    ask(leader, Put(b"other", b"v"), 100)
    stale = send(leader, Put(b"k", b"stale"))
    run(world, 2_000)
    assert (state(leader), value(leader)) == (DiskState.SLOW, [b"old"])
    run(world, 5_500)
    assert (state(leader), answer(leader, stale)) == (DiskState.HUNG, TIMED_OUT)
    leader.hangs = False
    run(world, 200)
    assert (state(leader).is_ready, value(leader)) == (True, [b"old"])


@pytest.mark.parametrize("world", [(1, False)], indirect=True)
def test_a_member_alone_serves_on_a_slow_disk(world: PeerWorld) -> None:
    (alone,) = roles(world)
    alone.sync_ms = lambda: 3_000
    token = send(alone, Put(b"k", b"v"))
    run(world, 2_000)
    assert (state(alone), value(alone)) == (DiskState.SLOW, [])
    run(world, 1_100)
    assert type(answer(alone, token)) is PutAnswer


def test_a_paused_process_does_not_blame_its_disk(world: PeerWorld) -> None:
    leader = roles(world)[0]
    leader.hangs = True
    ask(leader, Put(b"k", b"v"), 200)
    leader.turn(world.now_ms + 1_500)
    assert state(leader) is DiskState.KEEPS_UP


def test_a_follower_keeps_only_so_much_behind_a_hanging_sync_and_catches_up(
    world: PeerWorld, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(room, "HELD_BYTES_MAX", 50_000)
    leader, hung, _ = roles(world)
    hung.hangs = True
    ask(leader, Put(b"k", b"v"), 1_600)
    before = hung.driver.journal.last_index
    for _ in range(20):
        ask(leader, Put(b"k", bytes(10_000)))
    assert hung.driver.journal.last_index <= before + 5
    hung.hangs = False
    run(world, 2_000)
    assert hung.driver.node.state.state_hash() == leader.driver.node.state.state_hash()


def test_a_member_whose_disk_hangs_does_not_campaign(world: PeerWorld) -> None:
    leader, hung, other = roles(world)
    hung.hangs = True
    ask(leader, Put(b"k", b"v"), 1_600)
    before = terms(world)
    world.kill(leader.id)
    other.hangs = True
    other.driver.engine.step(world.now_ms, [DiskState.SLOW])  # It would vote, but not campaign.
    run(world, 4_000)
    assert terms(world) == before
