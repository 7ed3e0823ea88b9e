"""The simulated site of a life. The result of a life depends on its text alone."""

import os
import shutil
import signal
import tempfile
from collections.abc import Callable, Mapping, Sequence
from functools import partial
from pathlib import Path
from typing import Final

import trio

from sim.environment.vfs import deterministic_sqlite
from sim.environment.world import World
from sim.lives.life import Life
from sim.lives.playing import Played, play
from sim.lives.simulated.etcdutl import restore_as_etcd
from sim.lives.simulated.processes import Handle, SimProcess, close_files
from sim.lives.simulated.sockets import HOST, Host, Port
from sim.lives.simulated.system import load_product, simulated
from sim.lives.simulated.threads import block, in_thread
from sim.lives.site import Address, Ran
from sim.tier_2.clock import WorldClock, seed_scheduler
from sim.tier_2.moments import Moments

_CHANGES_MAX: Final = 60
"""About as many changes of directories as a restore or a recovery makes."""
_MEMORY: Final = "/dev/shm"
_ROOM_BYTES: Final = 1 << 30
_OPERATOR: Final = "192.0.2.250"


class SimSite:
    """Implements `sim.lives.site.Site`. Its addresses are those reserved for documentation."""

    patience = 1.0
    flags: Mapping[str, str] = {"heartbeat-interval": "200", "election-timeout": "1000"}
    restore_as_etcd = staticmethod(restore_as_etcd)

    def __init__(self, world: World, root: Path) -> None:
        self.root = root
        self._world = world
        self._moments = Moments(world)
        self._ports: dict[str, Port] = {}
        self._handles: list[tuple[int, Handle]] = []
        self._nursery: trio.Nursery

    def address(self, slot: int) -> Address:
        """Return the address of a slot."""
        return Address(f"192.0.2.{slot + 1}", 2379, 2380)

    def serve(self, at: Address, words: Sequence[str], *, is_old: bool = False) -> SimProcess:
        """Start a member. The simulator has only this release."""
        return self._start(SimProcess(("serve", *words), self._host(at.host), self._handles))

    def run(self, words: Sequence[str], *, killed_at: float | None = None) -> Ran:
        """Run a command. A kill comes before one of its changes of a directory."""
        process = SimProcess(words, self._host(_OPERATOR), self._handles)
        if killed_at is not None:
            left = iter(range(int(killed_at * _CHANGES_MAX)))

            def count() -> None:
                if next(left, None) is None:
                    process.freeze(-signal.SIGKILL)

            process.at_change = count
        code = self._start(process).wait()
        return Ran(code, "".join(process.out), process.output())

    async def live(self, operate: Callable[[], Played]) -> Played:
        """Run the operator beside its processes, and end them all afterwards."""
        done: list[Played] = []

        async def operator() -> None:
            HOST.set(self._host(_OPERATOR))
            done.append(await in_thread(operate))

        with simulated(self._world, self._moments, self._handles):
            try:
                async with trio.open_nursery() as self._nursery:
                    self._nursery.start_soon(operator)
                    self._moments.woken()
                    while not done:
                        await self._moments.advance(self._world.now_us + 100_000)
                    self._nursery.cancel_scope.cancel()
                    # What members shield from the cancellation needs time to pass.
                    with trio.CancelScope(shield=True):
                        while self._nursery.child_tasks:
                            self._moments.woken()
                            await self._moments.advance(self._world.now_us + 100_000)
            finally:
                close_files(self.root, self._handles)
        return done[0]

    def _host(self, address: str) -> Host:
        return Host(self._world, self._ports, address, self._moments.woken)

    def _start(self, process: SimProcess) -> SimProcess:
        async def start() -> None:
            self._nursery.start_soon(process.run)

        block(start)
        return process


def simulate(life: Life, tell: Callable[[str], None] = lambda _line: None) -> Played:
    """Play a life in the simulator. `tell` gets its lines at the end."""
    load_product()
    world = World(f"{life.seed}/lives")
    deterministic_sqlite(world.chance("sqlite"))
    seed_scheduler(f"{world.seed}/trio")
    # SQLite's syncs are real, and take no time in memory.
    is_roomy = os.access(_MEMORY, os.W_OK) and shutil.disk_usage(_MEMORY).free > _ROOM_BYTES
    with tempfile.TemporaryDirectory(prefix="life-", dir=_MEMORY if is_roomy else None) as root:
        site = SimSite(world, Path(root).resolve())
        try:
            played = trio.run(site.live, partial(play, life, site), clock=WorldClock(world))
        finally:
            world.forget()
    for line in played.lines:
        tell(line)
    return played
