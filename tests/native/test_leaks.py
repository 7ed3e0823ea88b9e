"""The native module keeps no object, and no reference, of requests and connections that ended."""

import gc
import sys

import pytest

from core.model import codec
from net.native import twins
from net.pb import rpc_pb2 as pb
from tests.native.allocations import usual_frames
from tests.support.grpc_world import KV, GrpcWorld

pytestmark = pytest.mark.full

FRAMES = usual_frames(101, 34)


def serve(world: GrpcWorld, connections: int) -> tuple[int, int]:
    """Serve 102 requests on each connection; return allocated blocks and shared references."""
    driver = world.inner.driver
    for number in range(connections):
        client = world.connect()
        client.watch(pb.WatchCreateRequest(key=b"key"))
        client.call(KV + "Compact", pb.CompactionRequest(revision=driver.node.state.revision))
        client.reads = False
        client.say(FRAMES)
        if number % 10:  # The others leave while their requests are under way.
            world.settle(3)
        client.leave()
        world.clients.clear()
        world.settle(3)
        for pack in driver.journal.packs():
            codec.decode_pack(pack)
        driver.journal.written.clear()
    driver.flush_now(world.now_ms)
    gc.collect()
    (getattr(sys, "_clear_internal_caches", None) or sys._clear_type_cache)()
    shared = (None, True, False, b"", (), world.services, world.metrics.rpc[KV + "Put"])
    return sys.getallocatedblocks(), sum(map(sys.getrefcount, shared))


def growth(directory, connections: int, *, native: bool) -> list[int]:
    """Return what `serve` measures, after these connections minus before."""
    directory.mkdir()
    with twins.chosen(native=native):
        world = GrpcWorld(directory)
        before = serve(world, 60)
        after = serve(world, connections)
        world.close()
    assert world.metrics.rpc[KV + "Put"].started == (60 + connections) * 34
    return [late - early for early, late in zip(before, after, strict=True)]


@pytest.mark.parametrize("connections", [300, pytest.param(10_000, marks=pytest.mark.slow)])
def test_nothing_stays_of_requests_and_connections(tmp_path, connections) -> None:
    """The journal's index grows in both forms; one leak a connection is twice the bound."""
    python = growth(tmp_path / "python", connections, native=False)
    native = growth(tmp_path / "native", connections, native=True)
    print(f"growth of blocks and of references: {python} in Python, {native} with the module")
    assert native[0] - python[0] < connections // 2
    assert abs(native[1] - python[1]) < connections // 2
