"""How a member's process ends: gracefully, or at once after an error."""

import weakref
from pathlib import Path
from typing import Any

import pytest
import trio

from core.cluster.conduct import Step
from core.mvcc.state import State
from net.observe.telemetry import SILENT, Logger
from net.peers.greeter import Departure
from net.peers.hello import Contact
from net.transport.reactor import Reactor
from server.directory.opening import Opened
from server.process.member import EXIT_FAILED, EXIT_OK, run_member
from server.process.platform import OsPlatform, Running
from tests.support.configured import configured


def ends_with(
    directory: Path, monkeypatch: pytest.MonkeyPatch, fault: BaseException | None
) -> tuple[int, bool]:
    """Run a member whose reactor raises this error; return exit code, and whether it closed."""
    closed: list[Opened] = []
    close = Opened.close

    async def run(reactor: Reactor) -> None:
        await trio.lowlevel.checkpoint()
        if fault is not None:
            raise fault

    def note(opened: Opened) -> None:
        closed.append(opened)
        close(opened)

    monkeypatch.setattr(Reactor, "run", run)
    monkeypatch.setattr(Opened, "close", note)
    url = f"unix://{directory}/clients"
    config = configured(
        f"--data-dir={directory}/data",
        f"--listen-client-urls={url}",
        f"--advertise-client-urls={url}",
        "--quota-backend-bytes=100000000",
    )
    return trio.run(run_member, config, SILENT), bool(closed)


def test_a_member_that_is_stopped_writes_what_it_gathered(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    assert ends_with(tmp_path, monkeypatch, None) == (EXIT_OK, True)


@pytest.mark.full
@pytest.mark.parametrize(
    "fault", [AssertionError("INV-APPLY-ONCE"), OSError(5, "Input/output error")]
)
def test_a_member_that_met_a_fault_writes_nothing_more(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, fault: BaseException
) -> None:
    assert ends_with(tmp_path, monkeypatch, fault) == (EXIT_FAILED, False)


@pytest.mark.full
def test_a_restart_in_the_process_frees_the_data_of_the_run_before(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    states: list[weakref.ref[State]] = []
    held: list[int] = []
    open_, attend = OsPlatform.open, OsPlatform.attend

    def counting(*arguments: Any) -> Opened:
        held.append(sum(each() is not None for each in states))
        opened = open_(*arguments)
        states.append(weakref.ref(opened.driver.node.state))
        return opened

    async def departing(
        ground: OsPlatform, nursery: trio.Nursery, running: Running, log: Logger
    ) -> None:
        await attend(ground, nursery, running, log)
        greeter = running.opened.greeter
        assert greeter is not None
        if len(states) == 1:
            greeter.departure = Departure(Step.JOINS, 5, Contact(2, "", ()), False)
            greeter.forgotten(())
        else:
            running.reactor.stop(0)

    monkeypatch.setattr(OsPlatform, "open", counting)
    monkeypatch.setattr(OsPlatform, "attend", departing)
    url = f"unix://{tmp_path}/clients"
    config = configured(
        f"--data-dir={tmp_path}/data",
        f"--listen-client-urls={url}",
        f"--advertise-client-urls={url}",
        "--listen-peer-urls=http://127.0.0.1:0",
    )
    assert (trio.run(run_member, config, SILENT), held) == (EXIT_OK, [0, 0])
