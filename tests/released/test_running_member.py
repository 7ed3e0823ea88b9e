"""A platform that was written for an earlier release still runs a member, and finds its parts."""

from importlib import import_module
from pathlib import Path
from types import SimpleNamespace

import trio

from core.model.operations import Put
from net.observe.telemetry import SILENT
from net.transport.http1 import Http1Request
from net.transport.listen import PeerInfo, Role
from server.process import monitor
from server.process.member import EXIT_OK, run_member
from server.process.platform import OsPlatform
from tests.support.configured import configured

CLIENT = PeerInfo("here", Role.CLIENT, "unix://clients")


def run_on(platform: object, tmp_path: Path) -> int:
    url = f"unix://{tmp_path}/clients"
    flags = f"--listen-client-urls={url}", f"--advertise-client-urls={url}"
    config = configured(f"--data-dir={tmp_path}/data", "--quota-backend-bytes=100000000", *flags)
    return trio.run(lambda: run_member(config, SILENT, ground=platform))


def test_a_monitor_made_by_hand_connects_itself_and_the_port_takes_callbacks(
    tmp_path: Path,
) -> None:
    class Attentive(OsPlatform):
        async def attend(self, nursery, running, log) -> None:
            stop, maintenance = lambda: running.reactor.stop(0), running.port._maintenance
            arguments, doctor = running.make_monitor.args[0].args, maintenance.doctor
            made = monitor.Monitor(*arguments, stop)
            assert arguments[1].measure_machine == made.measure
            assert arguments[1].reactor is running.reactor
            arguments[1].reactor = Counted()
            arguments[1].refresh()
            assert running.opened.driver.metrics.connections == 3
            assert maintenance.doctor is not doctor
            running.port.when_removed(stop)
            maintenance.removed()

    class Counted:
        received_bytes_total = sent_bytes_total = 0

        def __len__(self) -> int:
            return 3

    assert run_on(Attentive(), tmp_path) == EXIT_OK


def test_the_port_of_a_running_member_takes_turns_and_connections(tmp_path: Path) -> None:
    seen = {}

    class Driving(OsPlatform):
        async def attend(self, nursery, running, log) -> None:
            port, applied, read = running.port, [], []
            assert port is running.port
            assert isinstance(port, import_module("net.etcd.port").ClientPort)
            port.offer(Put(b"k", b"v"), applied.append)
            port.ask_barrier(read.append, self.now_ms() + 30_000)
            while not (applied and read):
                port.turn(self.now_ms())
                await trio.sleep(0.001)
            codec = port.accepted(CLIENT, self.now_ms())
            codec.feed(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\4\0\0\0\0\0", self.now_ms())
            has_output = codec in port.dirty
            port.flush()
            request = Http1Request("GET", "/version")
            seen.update(
                done=(applied, read, running.opened.driver.node.state.revision),
                sent=(has_output, list(port.dirty), codec.take(100)[3]),
                pages=(port.http1(request, CLIENT).status, port.exchange(request, CLIENT)),
                waits=(port.is_full, port.goes_on()),
            )
            running.stop(0)

    assert run_on(Driving(), tmp_path) == EXIT_OK
    assert seen == {
        "done": ([True], [True], 2),
        "sent": (True, [], 4),  # A SETTINGS frame.
        "pages": (200, None),
        "waits": (False, False),
    }


def test_a_platform_with_only_the_methods_of_the_first_release_runs_a_member(
    tmp_path: Path,
) -> None:
    async def attend(nursery, running, log) -> None:
        running.port.offer(Put(b"k", b"v"), lambda _: running.stop(0))

    system = OsPlatform()
    names = "directory open peers helpers in_thread bits now_ms now_us date"
    platform = SimpleNamespace(
        listen=lambda config, log: system.listen(config, log),
        attend=attend,
        **{name: getattr(system, name) for name in names.split()},
    )
    assert run_on(platform, tmp_path) == EXIT_OK
