"""A program can still put a member together, and take its turns, as with release 0.1.1."""

from contextlib import closing
from importlib import import_module
from threading import Event

from core.model.operations import Put
from net.disk import RealDisk
from net.etcd.cluster import Cluster
from net.etcd.encode import Encoder
from net.etcd.maintenance import Maintenance
from net.etcd.services import Services
from net.event_loop.driver_io import Synced
from net.http2.limits import Http2Settings
from net.observe.slow_requests import SlowLog
from net.observe.telemetry import SILENT
from tests.support.driver_world import DriverWorld, put
from tests.support.grpc_world import _NoHttp


def test_a_client_port_takes_the_turns_of_its_driver_with_threads(tmp_path) -> None:
    with closing(DriverWorld(tmp_path).lead()) as world:
        driver, metrics = world.driver, world.driver.metrics
        encoder, cluster = Encoder(cluster_id=7, member_id=1), Cluster(world.node, bytes, len)
        maintenance = Maintenance(
            driver, cluster, encoder, SILENT, disk=RealDisk(), directory=str(tmp_path)
        )
        services = Services(metrics, maintenance, txn_ops_max=128, watch_jitter_ms_max=0)
        port = import_module("net.etcd.port").ClientPort(
            driver, services, maintenance, cluster, encoder, metrics,
            settings=Http2Settings(), http=_NoHttp(), slow=SlowLog(SILENT, metrics, 9_000, 9_000),
        )  # fmt: skip
        woken, applied = Event(), []
        port.start(woken.set)
        port.offer(Put(b"k", b"v" * 5_000), applied.append)
        while not applied:
            port.turn(world.now_ms)
            assert applied or woken.wait(30)
        port.close()
        assert (applied, world.noted.is_durable(b"v" * 5_000)) == ([True], True)


def test_a_driver_takes_a_whole_turn_and_calls_what_was_assigned_to_it(tmp_path) -> None:
    with closing(DriverWorld(tmp_path).lead()) as world:
        driver, offered = world.driver, []
        io = driver.turn(world.now_ms, [put("a", b"first")])
        world.noted.sync()
        assert [each.token for each in driver.turn(world.now_ms, [Synced(io.sync)]).replies] == [
            "a"
        ]
        driver.sync_here = lambda _: world.noted.sync() is not None
        driver.send_now = lambda io: offered.extend(each.token for each in io.replies)
        assert (driver.turn(world.now_ms, [put("b", b"second")]).sync, offered) == (0, ["b"])
        driver.disk_full = True
        assert (driver.disk_full, driver.is_reserve_gone) == (True, True)
        driver.disk_full = False
        assert not driver.space.is_full
