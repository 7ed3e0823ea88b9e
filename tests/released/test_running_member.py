"""A platform that was written for 0.1.1 still finds the parts of a running member."""

from pathlib import Path

import trio

from net.observe.telemetry import SILENT
from server.process import monitor
from server.process.member import EXIT_OK, run_member
from server.process.platform import OsPlatform
from tests.support.configured import configured


def test_a_monitor_made_by_hand_connects_itself_and_the_port_takes_callbacks(
    tmp_path: Path,
) -> None:
    class Attentive(OsPlatform):
        async def attend(self, nursery, running, log) -> None:
            stop, maintenance = lambda: running.reactor.stop(0), running.port._maintenance
            arguments, doctor = running.make_monitor.args[0].args, maintenance.doctor
            made = monitor.Monitor(*arguments, stop)
            assert arguments[1].measure_machine == made.measure
            assert maintenance.doctor is not doctor
            running.port.when_removed(stop)
            maintenance.removed()

    url = f"unix://{tmp_path}/clients"
    flags = f"--listen-client-urls={url}", f"--advertise-client-urls={url}"
    config = configured(f"--data-dir={tmp_path}/data", *flags)
    assert trio.run(lambda: run_member(config, SILENT, ground=Attentive())) == EXIT_OK
