"""A client that does not read gets no more data for now; it loses nothing and delays no other."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from core.model.operations import Compact
from net.etcd.application import MemberApplication
from net.etcd.client_port import CONNECTION_BYTES_HIGH, INPUTS_PER_TURN, STREAM_BYTES_HIGH
from net.pb import rpc_pb2 as pb
from net.transport.listen import PeerInfo
from tests.support.grpc_world import KEEPALIVE, KV, LEASE, MAINTENANCE, Client, GrpcWorld, put
from tests.support.http2_client import PREFACE, SETTINGS_ACK, settings

VALUE = b"x" * 100_000
WINDOW = 64_000


@pytest.fixture
def world(tmp_path: Path) -> Iterator[GrpcWorld]:
    made = GrpcWorld(tmp_path)
    yield made
    made.close()


def write(world: GrpcWorld, count: int) -> list[int]:
    """Put a large value that often; return how much the slowest stream held after each."""
    writer = world.connect()
    held: list[int] = []
    for number in range(count):
        writer.call(KV + "Put", put(b"k%04d" % number, VALUE))
        held.append(max(most_queued(client) for client in world.clients))
    return held


def most_queued(client: Client) -> int:
    return max((stream.queued_bytes for stream in client.connection.streams.values()), default=0)


def mods(client: Client, stream: int) -> list[int]:
    return [e.kv.mod_revision for m in client.watched(stream) for e in m.events]


def let_in(world: GrpcWorld, client: Client, stream: int) -> None:
    for _ in range(400):
        client.grant(stream, 1 << 16)
        world.turn()


def test_a_watch_that_is_not_read_holds_so_much_and_no_more(world: GrpcWorld) -> None:
    slow, fast = world.connect(WINDOW), world.connect()
    request = pb.WatchCreateRequest(key=b"k", range_end=b"l")
    slow_stream, fast_stream = slow.watch(request), fast.watch(request)
    held = write(world, 40)
    one_message = len(VALUE) + 200
    assert max(held) <= STREAM_BYTES_HIGH + one_message
    assert mods(fast, fast_stream) == list(range(2, 42)), "the fast one does not wait"
    assert mods(slow, slow_stream) == [], "not even one message fits the window"
    let_in(world, slow, slow_stream)
    assert mods(slow, slow_stream) == list(range(2, 42))
    # Up to date again, it is told at once.
    write(world, 1)
    assert mods(slow, slow_stream)[-1] == 42


@pytest.mark.full
def test_a_connection_that_is_not_read_holds_so_much_and_no_more(world: GrpcWorld) -> None:
    slow = world.connect()
    request = pb.WatchCreateRequest(key=b"k", range_end=b"l")
    streams = [slow.watch(request) for _ in range(20)]
    slow.reads = False
    write(world, 15)
    one_turn = len(streams) * (len(VALUE) + 200)
    assert slow.connection.pending_bytes <= CONNECTION_BYTES_HIGH + one_turn
    slow.reads = True
    world.settle(60)
    for stream in streams:
        assert mods(slow, stream) == list(range(2, 17))


@pytest.mark.parametrize("method", ["Range", "RangeStream"])
def test_events_progress_renewals_and_small_answers_pass_lists(
    world: GrpcWorld, method: str
) -> None:
    write(world, 25)
    client, writer = world.connect(WINDOW), world.connect()
    lease = client.call(LEASE + "LeaseGrant", pb.LeaseGrantRequest(TTL=60)).ID
    watch, renewals = client.watch(pb.WatchCreateRequest(key=b"tick")), client.begin(KEEPALIVE)
    for _ in range(5):
        client.send(
            client.begin(KV + method), pb.RangeRequest(key=b"k", range_end=b"l"), ended=True
        )
    world.settle(20)
    revisions = [writer.call(KV + "Put", put(b"tick", b"")).header.revision for _ in range(3)]
    client.send(watch, pb.WatchRequest(progress_request={}))
    client.send(renewals, pb.LeaseKeepAliveRequest(ID=lease))
    assert client.call(KV + "Range", pb.RangeRequest(key=b"tick")).count == 1
    assert mods(client, watch) == revisions
    progress = client.watched(watch)[-1]
    assert (progress.watch_id, progress.header.revision) == (-1, revisions[-1])
    assert len(client.streams[renewals].messages()) == 1
    assert client.connection.pending_bytes > CONNECTION_BYTES_HIGH


def test_little_passes_lists_on_a_connection_that_is_not_read(world: GrpcWorld) -> None:
    write(world, 25)
    slow, writer = world.connect(), world.connect()
    watch = slow.watch(pb.WatchCreateRequest(key=b"tick"))
    slow.reads = False
    for _ in range(2):
        slow.send(slow.begin(KV + "Range"), pb.RangeRequest(key=b"k", range_end=b"l"), ended=True)
    world.settle()
    before = slow.connection.pending_bytes
    ticks = [writer.call(KV + "Put", put(b"tick", bytes(15_000))) for _ in range(30)]
    assert slow.connection.pending_bytes - before <= CONNECTION_BYTES_HIGH // 16 + 15_200
    slow.reads = True
    world.settle(20)
    assert mods(slow, watch) == [each.header.revision for each in ticks]


def test_a_stream_of_chunks_that_is_not_read_holds_so_much_and_no_more(world: GrpcWorld) -> None:
    write(world, 60)
    slow = world.connect(WINDOW)
    stream = slow.begin(KV + "RangeStream")
    slow.send(stream, pb.RangeRequest(key=b"k", range_end=b"l"), ended=True)
    world.settle(20)
    assert STREAM_BYTES_HIGH < most_queued(slow) < STREAM_BYTES_HIGH + 3_500_000
    # What it reads is the revision it began with, whatever is written meanwhile.
    write(world, 3)
    let_in(world, slow, stream)
    heard = slow.streams[stream]
    assert heard.status == (0, "")
    chunks = [pb.RangeStreamResponse.FromString(m).range_response for m in heard.messages()]
    kvs = [each for chunk in chunks for each in chunk.kvs]
    assert [each.mod_revision for each in kvs] == list(range(2, 62))


def test_a_snapshot_that_is_not_read_holds_so_much_and_no_more(world: GrpcWorld) -> None:
    write(world, 30)
    slow = world.connect(WINDOW)
    stream = slow.begin(MAINTENANCE + "Snapshot")
    slow.send(stream, pb.SnapshotRequest(), ended=True)
    world.settle(20)
    assert most_queued(slow) <= STREAM_BYTES_HIGH + 40_000
    let_in(world, slow, stream)
    assert slow.streams[stream].status == (0, "")
    pieces = [pb.SnapshotResponse.FromString(m) for m in slow.streams[stream].messages()]
    assert sum(len(piece.blob) for piece in pieces) > 30 * len(VALUE)
    assert pieces[-1].remaining_bytes == 0


def test_a_watch_left_behind_a_compaction_is_told_so(world: GrpcWorld) -> None:
    slow = world.connect(WINDOW)
    stream = slow.watch(pb.WatchCreateRequest(key=b"k", range_end=b"l"))
    write(world, 30)
    world.connect().call(KV + "Compact", pb.CompactionRequest(revision=31))
    let_in(world, slow, stream)
    *told, last = slow.watched(stream)
    assert (last.canceled, last.compact_revision) == (True, 31)
    seen = [e.kv.mod_revision for m in told for e in m.events]
    assert seen == list(range(2, 2 + len(seen))), "what came before has no gap"


def test_a_client_that_leaves_while_it_is_held_back_is_forgotten(world: GrpcWorld) -> None:
    slow = world.connect(WINDOW)
    slow.watch(pb.WatchCreateRequest(key=b"k", range_end=b"l"))
    write(world, 15)
    assert world.port.paused
    slow.leave()
    world.settle(3)
    assert not world.port.paused
    assert world.inner.node.hub.streams == {}


# What else the port does in its turn.


def test_a_question_of_ones_own_is_answered_or_expires(world: GrpcWorld) -> None:
    verdicts: list[bool] = []
    world.handle.ask_barrier(verdicts.append, world.now_ms + 100)
    world.settle(2)
    assert verdicts == [True]
    node = world.inner.node
    begin_reads, node.begin_reads = node.begin_reads, lambda: ()  # type: ignore[method-assign]
    world.handle.ask_barrier(verdicts.append, world.now_ms + 100)
    world.settle(3)
    assert verdicts == [True]
    world.turn(after_ms=200)
    assert verdicts == [True, False]
    node.begin_reads = begin_reads  # type: ignore[method-assign]  # as it was
    world.settle(3)
    assert verdicts == [True, False], "a late answer changes nothing"


def test_a_command_of_ones_own_is_applied_or_not(world: GrpcWorld) -> None:
    verdicts: list[bool] = []
    world.handle.offer(Compact(1), verdicts.append)
    world.settle()
    world.handle.offer(Compact(1), verdicts.append)
    world.settle()
    assert verdicts == [True, False]


def test_an_idle_port_sleeps_to_the_next_tick(world: GrpcWorld) -> None:
    world.settle()
    due = world.loop.turn(world.now_ms + 60)
    assert due is not None
    assert due > world.now_ms + 60


def test_requests_in_flight_end_with_their_connection(world: GrpcWorld) -> None:
    client = world.connect()
    world.is_disk_slow = True
    for _ in range(5):
        client.send(client.begin(KV + "Put"), put(b"a"), ended=True)
    world.turn()
    client.leave()
    world.is_disk_slow = False
    world.settle()
    assert world.metrics.rpc[KV + "Put"].handled[1] == 5
    assert world.inner.node.proposals_waiting == 0


def test_a_connection_is_counted_and_named_after_its_peer(world: GrpcWorld) -> None:
    before = world.metrics.connections_total
    connection = world.port.accepted(PeerInfo("192.0.2.9:1"), world.now_ms)
    assert str(connection.owner) == "192.0.2.9:1"
    assert world.metrics.connections_total == before + 1


def test_the_port_is_full_once_clients_have_asked_enough_for_one_turn(world: GrpcWorld) -> None:
    client = world.connect()
    for count in range(1, INPUTS_PER_TURN + 1):
        assert not world.port.is_full
        client.send(client.begin(KV + "Range"), pb.RangeRequest(key=b"k"), ended=True)
        assert world.port.is_full == (count == INPUTS_PER_TURN)
    world.turn()
    assert not world.port.is_full


def test_pings_are_limited_only_without_tls_as_in_etcd(tmp_path: Path) -> None:
    """With TLS, clients may ping as often as they like."""
    world = GrpcWorld(tmp_path)
    pings = b"".join([bytes.fromhex("000008060000000000"), b"12345678"] * 12)
    closing: list[bool] = []
    for is_secure in (False, True):
        peer = PeerInfo("192.0.2.1:4000", is_secure=is_secure, alpn="h2" if is_secure else None)
        connection = world.port.accepted(peer, world.now_ms)
        connection.feed(PREFACE + settings() + SETTINGS_ACK + pings, world.now_ms)
        closing.append(connection.closing)
        connection.eof()
    assert closing == [True, False]
    world.close()


def test_a_paused_stream_asks_for_a_turn_once_its_output_is_sent(world: GrpcWorld) -> None:
    write(world, 40)
    application = MemberApplication(world.loop, world.port, None)
    client = world.connect()
    client.reads = False
    stream = client.begin(KV + "RangeStream")
    client.send(stream, pb.RangeRequest(key=b"k", range_end=b"l"), ended=True)
    world.settle()
    assert not application.goes_on()
    client.connection.take(1 << 30)
    assert application.goes_on()


def test_a_sorted_stream_that_is_not_read_ends_with_a_compaction(world: GrpcWorld) -> None:
    write(world, 40)
    slow = world.connect(WINDOW)
    stream = slow.begin(KV + "RangeStream")
    slow.send(stream, pb.RangeRequest(key=b"k", range_end=b"l", sort_target="MOD"), ended=True)
    world.settle()
    write(world, 1)
    world.connect().call(KV + "Compact", pb.CompactionRequest(revision=42))
    let_in(world, slow, stream)
    compacted = "etcdserver: mvcc: required revision has been compacted"
    assert slow.streams[stream].status == (11, compacted)
