"""The service manager's watchdog is notified only while the member's loop runs."""

import socket
from collections.abc import Callable
from pathlib import Path
from types import SimpleNamespace

import trio
import trio.testing

from core.model.members import Member, MemberRole
from core.mvcc.state import State, put_member
from core.node import Node
from net.observe.telemetry import SILENT
from net.raft.replicator import DiskState, Role
from server.process.readiness import Readiness
from server.process.systemd import ServiceManager
from tests.support.driver_world import CONFIG


class Loop:
    """A reactor and its port: each question is answered in the next turn, while there are turns."""

    def __init__(self) -> None:
        self.node = Node(State(), CONFIG)
        self.turns = True
        self.answer = True
        self.engine = SimpleNamespace(role=Role(3, 0xA, True))
        self.disk_delay = SimpleNamespace(state=DiskState.KEEPS_UP)
        self._waiting: list[Callable[[bool], None]] = []

    def ask_barrier(self, then: Callable[[bool], None], deadline_ms: int) -> None:
        self._waiting.append(then)

    def wake(self) -> None:
        while self.turns and self._waiting:
            self._waiting.pop(0)(self.answer)


def test_a_member_whose_loop_hangs_gives_no_sign_of_life(tmp_path: Path) -> None:
    loop = Loop()
    heard: list[str] = []

    def hear(sock: socket.socket) -> None:
        while True:
            try:
                heard.append(sock.recv(4096).decode().split("\n")[0])
            except BlockingIOError:
                return

    async def live() -> None:
        with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as sock:
            sock.setblocking(False)
            sock.bind(f"{tmp_path}/notify")
            manager = ServiceManager(SILENT, f"{tmp_path}/notify", watchdog_s=4.0)
            readiness = Readiness(
                loop, loop, SILENT, manager, urls=(), wake=loop.wake, now_ms=lambda: 0
            )
            async with trio.open_nursery() as nursery:
                nursery.start_soon(readiness.run)
                await trio.sleep(5)
                hear(sock)
                heard.append("no quorum")
                loop.answer, loop.engine.role = False, Role(3, 0, False)
                await trio.sleep(2)
                hear(sock)
                heard.append("no turns")
                loop.turns = False
                await trio.sleep(60)
                hear(sock)
                nursery.cancel_scope.cancel()
            heard.append("another life in this process, without a leader")
            loop.turns = True
            with trio.move_on_after(5):
                async with trio.open_nursery() as nursery:
                    nursery.start_soon(readiness.run)
                    while True:
                        await trio.sleep(1)
                        loop.wake()
            hear(sock)

    trio.run(live, clock=trio.testing.MockClock(autojump_threshold=0))
    assert heard == [
        "EXTEND_TIMEOUT_USEC=600000000", "READY=1", "WATCHDOG=1", "WATCHDOG=1", "WATCHDOG=1",
        "no quorum", "WATCHDOG=1", "READY=1",
        "no turns",
        "another life in this process, without a leader", "WATCHDOG=1", "WATCHDOG=1",
    ]  # fmt: skip


def test_a_joining_member_reports_that_it_is_ready_once_it_votes() -> None:
    loop, roles = Loop(), []
    state, own = loop.node.state, CONFIG.member_id
    readiness = Readiness(
        loop, loop, SILENT, ServiceManager(SILENT, ""), urls=(), wake=loop.wake, now_ms=lambda: 0,
        on_ready=lambda: roles.append(state.members[own].role),
    )  # fmt: skip

    async def live() -> None:
        put_member(state, Member(own, "a", (), role=MemberRole.JOINING))
        async with trio.open_nursery() as nursery:
            nursery.start_soon(readiness.run)
            await trio.sleep(12)
            put_member(state, Member(own, "a", ()))

    trio.run(live, clock=trio.testing.MockClock(autojump_threshold=0))
    assert roles == [MemberRole.VOTER]
