"""Connections between members are opened, lost and opened again; non-members are refused."""

import json

import attrs
import pytest

from core.cluster.removal import RemovalReports
from net.event_loop.driver_io import RAFT
from net.peers.frames import framed
from net.peers.hello import HELLO, REFUSE, Hello, Refusal, decode_refusal, encode_hello
from net.peers.limits import FIRST_MS, GREETING_MS_MAX, HALF_OPEN_MAX, RETRY_MS_MAX, SILENCE_MS
from net.transport.listen import PeerInfo, Role
from tests.support.mesh_world import CLUSTER, MeshWorld, contact, shown


def refused(answer: bytes) -> Refusal | None:
    """Read the refusal that an answer is."""
    assert answer[4] == REFUSE
    return decode_refusal(answer[9:])[0]


def greeting(sender: int, target: int = 1, *, cluster: int = CLUSTER, **more: int) -> bytes:
    return framed(HELLO, encode_hello(Hello(cluster, sender, target, 99, **more)))


@pytest.mark.parametrize("seed", range(20))
def test_members_that_all_dial_at_once_end_with_one_link_each(seed: int) -> None:
    world = MeshWorld(5, seed=seed)
    world.run(3_000)
    assert {each: node.linked for each, node in world.nodes.items()} == {
        each: {1, 2, 3, 4, 5} - {each} for each in world.nodes
    }
    assert len(world.wires) == 10


def test_what_is_sent_arrives_once_and_in_order() -> None:
    world = MeshWorld(2)
    world.run(500)
    for number in range(50):
        world.nodes[1].mesh.send(2, RAFT, bytes((number,)))
        world.nodes[2].mesh.send(1, number % 3, bytes((number,)))
    world.run(100)
    assert world.nodes[2].heard == [(1, RAFT, bytes((number,))) for number in range(50)]
    assert world.nodes[1].heard == [(2, number % 3, bytes((number,))) for number in range(50)]


def test_what_is_sent_without_a_link_is_lost() -> None:
    world = MeshWorld(2)
    assert not world.nodes[1].mesh.send(2, RAFT, b"x")
    assert not world.nodes[1].mesh.send(77, RAFT, b"x")


@pytest.mark.parametrize("member", [1, 3])
def test_a_member_that_comes_back_is_linked_within_its_own_first_attempt(member: int) -> None:
    world = MeshWorld(3)
    world.run(500)
    world.kill(member)
    world.run(20_000)
    assert all(member not in node.linked for node in world.nodes.values())
    world.begin(member, range(1, 4))
    world.run(FIRST_MS + 60)
    assert world.nodes[member].linked == {1, 2, 3} - {member}


def test_a_member_that_is_away_is_not_dialled_too_often() -> None:
    world = MeshWorld(2)
    world.run(500)
    world.kill(1)
    before = world.nodes[2].dialler.dialled
    world.run(60_000)
    assert 60_000 / RETRY_MS_MAX <= world.nodes[2].dialler.dialled - before <= 80


def test_a_member_that_is_away_counts_as_unreached_with_each_attempt() -> None:
    world = MeshWorld(2)
    world.run(500)
    before = world.nodes[2].unreached_count
    world.kill(1)
    world.run(60_000)
    gone = world.nodes[2].unreached_count
    assert gone - before >= 60_000 / RETRY_MS_MAX
    world.begin(1, range(1, 3))
    world.run(RETRY_MS_MAX + 500)
    back = world.nodes[2].unreached_count
    world.run(60_000)
    assert world.nodes[2].unreached_count == back


def test_a_failure_is_logged_once_until_it_changes() -> None:
    world = MeshWorld(2)
    world.nodes[1].listens = False
    world.run(30_000)
    told = [json.loads(line) for line in world.nodes[2].lines]
    assert [each["msg"] for each in told] == ["cannot connect to a member; retrying"]
    assert told[0]["name"] == "m1"
    assert told[0]["error"] == "connection refused"


def test_a_silent_connection_is_given_up_and_made_anew() -> None:
    world = MeshWorld(2)
    world.run(500)
    for wire in world.wires:
        wire.is_cut = True
    world.run(SILENCE_MS + 1_500)
    assert [what for what, *_ in world.nodes[1].told] == ["up", "down", "up"]
    assert [what for what, *_ in world.nodes[2].told] == ["up", "down", "up"]


@pytest.mark.parametrize(("paused_ms", "has_timed_out"), [(1_000, False), (SILENCE_MS, True)])
def test_a_member_that_wakes_to_a_closed_link_takes_it_for_timed_out(
    paused_ms: int, has_timed_out: bool
) -> None:
    world = MeshWorld(2)
    world.run(500)
    (wire,) = world.wires
    wire.near.feed(b"", world.now_ms + paused_ms)
    wire.near.tick(world.now_ms + paused_ms)
    wire.near.eof()
    assert wire.near.has_timed_out == has_timed_out


def test_an_idle_connection_stands() -> None:
    world = MeshWorld(2)
    world.run(500)
    told = list(world.nodes[1].told)
    world.run(60_000)
    assert world.nodes[1].told == told
    assert 55 <= len(world.nodes[1].round_trips_us) <= 61


def test_nothing_of_an_earlier_connection_is_heard_on_a_later_one() -> None:
    world = MeshWorld(2)
    world.run(500)
    world.nodes[1].mesh.send(2, RAFT, b"lost")
    for wire in world.wires:
        wire.is_cut = True
    world.run(SILENCE_MS + 1_500)
    world.nodes[1].mesh.send(2, RAFT, b"new")
    world.run(50)
    assert world.nodes[2].heard == [(1, RAFT, b"new")]


def test_a_later_life_of_a_member_takes_the_place_of_the_earlier_one() -> None:
    world = MeshWorld(2)
    world.run(500)
    for wire in world.wires:
        wire.is_cut = True  # Its machine lost power: no FIN is sent.
    world.begin(1, range(1, 3))
    world.run(200)
    assert [what for what, *_ in world.nodes[2].told] == ["up", "down", "up"]
    assert world.nodes[1].linked == {2}


STRANGERS = {
    "another cluster's": (greeting(2, cluster=7), Refusal.WRONG_CLUSTER),
    "a member unknown here": (greeting(9), Refusal.UNKNOWN_MEMBER),
    "a member that was removed": (greeting(3), Refusal.REMOVED_MEMBER),
    "for another member": (greeting(2, 2), Refusal.NOT_ME),
    "from this very member": (greeting(1), Refusal.NOT_ME),
    "of a later version": (greeting(2, oldest=2, newest=3), Refusal.WRONG_VERSION),
}


@pytest.mark.parametrize("name", STRANGERS)
def test_a_greeting_of_no_member_is_refused_with_the_reason(name: str) -> None:
    data, why = STRANGERS[name]
    world = MeshWorld(1)
    node = world.nodes[1]
    node.roster.contacts = {1: contact(1), 2: contact(2)}
    node.roster.known = {1, 2}
    node.roster.removed = {3}
    codec, answer = world.stranger(1, shown(2), data)
    assert (refused(answer), codec.closing, node.told) == (why, True, [])
    (line,) = [json.loads(line) for line in node.lines]
    assert line["msg"] == "refused a connection on a peer port"


@pytest.mark.parametrize(
    ("info", "is_let_in"),
    [
        (shown(2), True),
        (shown(3), False),
        (attrs.evolve(shown(3), common_name="m2"), True),
        (attrs.evolve(shown(2), common_name="m3"), True),
        (attrs.evolve(shown(2), common_name="other"), True),
        (attrs.evolve(shown(2), names=("elsewhere.example",)), False),
        (attrs.evolve(shown(2), names=(), is_secure=False), True),
    ],
)
def test_a_certificate_of_another_host_lets_no_member_in(info: PeerInfo, is_let_in: bool) -> None:
    world = MeshWorld(3)
    world.nodes[1].listens = False
    codec, answer = world.stranger(1, info, greeting(2))
    assert codec.closing is not is_let_in
    if not is_let_in:
        assert refused(answer) is Refusal.WRONG_CERTIFICATE


def test_a_pinned_pair_proves_the_cluster_and_no_member() -> None:
    world = MeshWorld(3)
    mesh = world.nodes[1].mesh
    mesh.me = attrs.evolve(mesh.me, is_pinned=True)
    codec, _ = world.stranger(1, attrs.evolve(shown(3), names=()), greeting(2))
    assert not codec.closing


def test_a_member_that_the_log_names_is_let_in_before_it_is_applied() -> None:
    world = MeshWorld(1)
    world.nodes[1].roster.known = {1, 8}
    codec, _ = world.stranger(1, shown(8), greeting(8))
    assert not codec.closing


def test_garbage_in_place_of_a_greeting_ends_the_connection_without_an_answer() -> None:
    world = MeshWorld(1)
    for data in (b"\0" * 64, b"\0\0\0\x05\x00junkjunky", framed(RAFT, b"x"), framed(HELLO, b"")):
        codec, answer = world.stranger(1, shown(2), data)
        assert (answer, codec.closing) == (b"", True)
    assert len(world.nodes[1].lines) == 1
    assert not world.nodes[1].told


def test_a_connection_without_a_greeting_is_closed_in_time() -> None:
    world = MeshWorld(1)
    codec, _ = world.stranger(1, shown(2), b"")
    codec.tick(world.now_ms + GREETING_MS_MAX)
    assert (codec.closing, codec.reason) == (True, "it did not identify itself in time")


def test_only_so_many_strangers_are_waited_for_at_once() -> None:
    world = MeshWorld(1)
    codecs = [world.stranger(1, shown(2), b"")[0] for _ in range(HALF_OPEN_MAX + 5)]
    assert [codec.closing for codec in codecs] == [False] * HALF_OPEN_MAX + [True] * 5
    codecs[0].eof()
    assert not world.stranger(1, shown(2), b"")[0].closing


def test_a_member_that_was_removed_loses_its_link_and_is_told_why() -> None:
    world = MeshWorld(3)
    world.run(500)
    for each in (1, 2):
        world.nodes[each].roster.known = {1, 2}
        world.nodes[each].roster.removed = {3}
    world.run(5_000)
    assert world.nodes[3].linked == set()
    assert reporters(world, 3) == {1, 2}


def reporters(world: MeshWorld, member: int) -> set[int]:
    return {each for what, each, *_ in world.nodes[member].told if what == "removed"}


def forget(world: MeshWorld, removed: set[int], *by: int) -> None:
    for each in by:
        world.nodes[each].roster.known = set(world.nodes) - removed
        world.nodes[each].roster.removed = removed


def test_one_member_that_reports_a_removal_does_not_outweigh_one_that_accepts() -> None:
    world = MeshWorld(3)
    forget(world, {3}, 1)
    world.run(30_000)
    assert (world.nodes[3].linked, reporters(world, 3)) == ({2}, set())
    world.kill(2)
    world.run(5_000)
    assert reporters(world, 3) == {1}


def test_a_report_of_a_removal_waits_for_members_that_start_later() -> None:
    world = MeshWorld(3)
    forget(world, {3}, 1)
    world.kill(2)
    world.run(2_000)
    world.begin(2, range(1, 4))
    world.run(30_000)
    assert (world.nodes[3].linked, reporters(world, 3)) == ({2}, set())


def test_a_report_of_a_removal_that_is_not_repeated_is_dropped() -> None:
    world = MeshWorld(2)
    forget(world, {2}, 1)
    world.run(500)
    assert "was removed from the cluster" in "".join(world.nodes[2].lines)
    world.kill(1)
    world.run(30_000)
    assert reporters(world, 2) == set()


@pytest.mark.parametrize("is_secure", [False, True])
def test_a_member_that_was_not_seen_to_start_is_believed_only_with_a_certificate(
    is_secure: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(
        "tests.support.mesh_world.shown", lambda e: attrs.evolve(shown(e), is_secure=is_secure)
    )
    world = MeshWorld(2)
    forget(world, {2}, 1)
    world.nodes[2].roster.contacts = {1: attrs.evolve(contact(1), name=""), 2: contact(2)}
    world.run(30_000)
    assert "was removed from the cluster" in "".join(world.nodes[2].lines)
    assert reporters(world, 2) == ({1} if is_secure else set())


@pytest.mark.parametrize("leader_at_ms", [None, 10_000])
def test_a_tie_of_reports_and_links_ends_only_without_a_leader(leader_at_ms: int | None) -> None:
    reports = RemovalReports({1})
    believed_ms = [
        now_ms
        for now_ms in range(0, 30_000, 1_000)
        if reports.are_believed({2}, now_ms, has_leader=now_ms == leader_at_ms)
    ]
    assert believed_ms[0] == (15_000 if leader_at_ms is None else 26_000)


def test_two_removed_members_that_accept_each_other_both_learn_of_it() -> None:
    world = MeshWorld(5)
    forget(world, {4, 5}, 1, 2, 3)
    world.run(5_000)
    assert (world.nodes[4].linked, world.nodes[5].linked) == ({5}, {4})
    assert reporters(world, 4) == reporters(world, 5) == {1, 2, 3}


def test_one_whose_certificate_is_not_the_dialled_member_s_removes_no_member() -> None:
    world = MeshWorld(3)
    world.nodes[3].roster.contacts = {
        each: attrs.evolve(contact(each), urls=("https://198.51.100.7:1",)) for each in (1, 2, 3)
    }
    for each in (1, 2):
        world.nodes[each].roster.known = {1, 2}
        world.nodes[each].roster.removed = {3}
    world.run(5_000)
    assert not [what for what, *_ in world.nodes[3].told if what == "removed"]


def test_a_member_that_was_added_is_dialled() -> None:
    world = MeshWorld(2)
    world.run(500)
    world.begin(3, range(1, 4)).dialler.world = MeshWorld(0)  # It reaches no member itself.
    world.run(1_000)
    assert world.nodes[1].linked == {2}
    for each in (1, 2):
        world.nodes[each].roster.contacts = {one: contact(one) for one in (1, 2, 3)}
        world.nodes[each].roster.known = {1, 2, 3}
    world.run(5_000)
    assert world.nodes[3].linked == {1, 2}


def test_what_no_connection_takes_is_dropped() -> None:
    world = MeshWorld(2)
    world.run(500)
    for wire in world.wires:
        for codec in (wire.near, wire.far):
            codec.outbox_bytes_max = 1_000  # type: ignore[attr-defined]  # pyright: ignore[reportAttributeAccessIssue]  # a member's
    mesh = world.nodes[1].mesh
    assert [mesh.send(2, RAFT, bytes(400)) for _ in range(4)] == [True, True, False, False]
    world.run(50)
    assert len(world.nodes[2].heard) == 2
    assert mesh.send(2, RAFT, bytes(400))


def test_a_frame_above_the_outbox_still_goes_when_nothing_waits() -> None:
    world = MeshWorld(2)
    world.run(500)
    assert world.nodes[1].mesh.send(2, RAFT, bytes(10 << 20))
    world.run(50)
    assert [len(body) for _, _, body in world.nodes[2].heard] == [10 << 20]


def test_a_frame_above_the_outbox_goes_behind_small_messages() -> None:
    world = MeshWorld(2)
    world.run(500)
    mesh, sizes = world.nodes[1].mesh, [10, 33 << 20, 10]
    assert [mesh.send(2, RAFT, bytes(size)) for size in sizes] == [True, True, False]
    world.run(50)
    assert [len(body) for _, _, body in world.nodes[2].heard] == sizes[:2]


def test_a_small_message_overtakes_pieces_of_a_snapshot() -> None:
    world = MeshWorld(2)
    world.run(500)
    mesh = world.nodes[1].mesh
    for _ in range(3):
        mesh.send(2, 3, bytes(1_000))
    mesh.send(2, RAFT, b"now")
    world.run(50)
    assert [channel for _, channel, _ in world.nodes[2].heard] == [RAFT, 3, 3, 3]


def test_a_member_that_stops_ends_its_links() -> None:
    world = MeshWorld(2)
    world.run(500)
    world.nodes[1].mesh.close()
    del world.nodes[1].told[:]
    world.run(500)
    assert world.nodes[2].linked == set()


def test_an_answer_of_another_member_than_was_dialled_is_refused() -> None:
    world = MeshWorld(2)
    stray = attrs.evolve(contact(2), urls=contact(1).urls)
    world.nodes[2].roster.contacts = {1: contact(1), 2: stray}
    world.begin(3, range(1, 4))
    world.nodes[3].roster.contacts = {1: contact(2), 3: contact(3)}
    world.nodes[3].roster.known = {1, 3}
    world.run(300)
    assert world.nodes[3].linked == set()


def test_the_address_is_a_stranger_s_own() -> None:
    info = PeerInfo("192.0.2.7:999", Role.PEER)
    world = MeshWorld(1)
    world.stranger(1, info, b"\0" * 64)
    assert json.loads(world.nodes[1].lines[0])["remote-addr"] == "192.0.2.7:999"
