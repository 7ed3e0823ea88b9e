"""When a member restarts in its process, and when it ends."""

from types import SimpleNamespace
from typing import cast

import pytest

from net.etcd.member_handle import MemberHandle
from net.observe.telemetry import SILENT
from net.peers.greeter import Greeter
from net.transport.reactor import Reactor
from server.directory.opening import Opened
from server.process.departures import Departures
from server.process.platform import Running


@pytest.mark.parametrize(
    ("events", "restarts", "stops"),
    [(["whole"], True, 1), (["signal", "whole"], False, 0), (["whole", "signal"], False, 1)],
)
def test_a_member_that_is_told_to_stop_does_not_restart(
    events: list[str], restarts: bool, stops: int
) -> None:
    greeter = SimpleNamespace(refuses_clients=True, is_settled=False, restart_contacts=None)
    port = cast(
        MemberHandle, SimpleNamespace(refuse_clients=lambda _: None, hand_over=lambda _: None)
    )
    stopped: list[None] = []
    departures = Departures(
        cast(Greeter, greeter), port, lambda: stopped.append(None), SILENT, is_on_new_files=True
    )
    running = Running(cast(Opened, None), port, cast(Reactor, None), when_stopped=departures.end)
    for event in events:
        if event == "signal":
            running.stop(5_000)
        else:
            greeter.is_settled = True
            departures.follow()
    assert (departures.restart is not None, len(stopped)) == (restarts, stops)
