"""What a simulated `trine serve` has in place of epoll and of its threads."""

import time
from collections import deque
from collections.abc import Callable, Sequence
from contextvars import copy_context
from functools import partial
from typing import Any, Final, TypeVar, cast

import outcome
import trio

from net.observe.telemetry import Logger
from net.peers.dial import SocketDialler
from net.peers.hello import Contact
from net.peers.mesh import Dialled
from net.transport.listen import Listener, PeerInfo
from server.process.platform import OsPlatform, Running
from sim.environment.streams import End, StreamLink, StreamSockets
from sim.environment.world import MemberClock
from sim.lives.simulated.processes import PROCESS
from sim.lives.simulated.sockets import HOST, Port, Socket
from sim.lives.simulated.threads import may_block
from sim.tier_2.moments import Moments

T = TypeVar("T")
_JOB_US: Final = 1_500


class MemberSockets(StreamSockets):
    """Takes the place of `net.transport.sockets.EpollSockets`."""

    def __init__(
        self, moments: Moments, listeners: Sequence[Listener], _log: Logger, **_options: object
    ) -> None:
        self._host, self._context = HOST.get(), copy_context()
        clock = MemberClock(self._host.world)
        super().__init__(self._host.world, clock, woken=moments.woken, roused=moments.roused)
        self._ports = [cast("Port", each.sock) for each in listeners]
        for port, listener in zip(self._ports, listeners, strict=True):
            port.listener, port.arrived = listener, self._arrived

    def adopt(self, end: End | Socket, info: PeerInfo) -> StreamLink:
        return super().adopt(end.end if isinstance(end, Socket) else end, info)

    def go_on(self) -> None:
        # A task that begins in a turn belongs to this process.
        self._context.run(super().go_on)

    def wake(self) -> None:
        if may_block():  # Only trio's thread may reschedule a task.
            self._host.world.after_us(0, super().wake)
        else:
            super().wake()

    def stop_accepting(self) -> None:
        super().stop_accepting()
        for port in self._ports:
            port.close()

    def close(self) -> None:
        self.stop_accepting()
        super().close()

    def _arrived(self, socket: Socket) -> None:
        if self.is_listening:
            self.queue(socket.end, socket.info)
        else:
            socket.close()


class Helper:
    """The thread for syncs, or one for jobs. It works off its queue in simulated time."""

    def __init__(self, wake: Callable[[], None], sync: Callable[[], object] = tuple) -> None:
        self._host, self._wake, self._sync = HOST.get(), wake, sync
        self._chance = self._host.world.chance("helpers")
        self._queue: deque[Callable[[], Callable[[], None]]] = deque()
        self._finished: deque[Callable[[], None]] = deque()
        self._durable = self._told = -1

    def submit(self, job: Callable[[], T], done: Callable[[outcome.Maybe[T]], None]) -> None:
        """As `net.transport.syncer.HelperJobs`."""
        self._queue.append(lambda: partial(done, outcome.capture(job)))
        if len(self._queue) == 1:
            self._later()

    def deliver(self) -> int:
        """As `HelperJobs`."""
        count = len(self._finished)
        for _ in range(count):
            self._finished.popleft()()
        return count

    def request(self, position: int) -> None:
        """As `net.transport.syncer.HelperSync`."""
        self.submit(self._sync, partial(self._synced, position))

    def here(self, position: int) -> bool:
        """As `HelperSync`: half of the syncs are inline."""
        if self._queue or self._finished or self._chance.random() < 0.5:
            return False
        self._synced(position, outcome.capture(self._sync))
        return True

    def reached(self) -> int | None:
        """As `HelperSync`."""
        self.deliver()
        told, self._told = self._told, self._durable
        return None if told == self._durable else self._durable

    def close(self) -> None:
        """Finish the queue."""
        while self._queue:
            self._finished.append(self._queue.popleft()())

    def _synced(self, position: int, result: outcome.Maybe[object]) -> None:
        result.unwrap()
        self._durable = position

    def _later(self) -> None:
        self._host.world.after_us(1 + int(self._chance.expovariate(1 / _JOB_US)), self._work)

    def _work(self) -> None:
        if self._queue:
            self._finished.append(self._queue.popleft()())
            if self._queue:
                self._later()
            self._wake()


class Dialler(SocketDialler):
    """The shipped dialler, with simulated threads."""

    def __init__(self, *parts: Any, **options: Any) -> None:
        super().__init__(*parts, **options)
        self._process = PROCESS.get()

    def dial(self, contact: Contact, done: Callable[[Dialled | str], None]) -> None:
        self._process.spawn(partial(self._run, contact, done))


def _helpers(sync: Callable[[], object], wake: Callable[[], None]) -> tuple[Helper, Helper]:
    return Helper(wake, sync), Helper(wake)


class Platform(OsPlatform):
    """The shipped platform, with simulated helper threads."""

    helpers = staticmethod(_helpers)
    password_helper = staticmethod(cast("Any", Helper))

    def now_us(self) -> int:
        return time.monotonic_ns() // 1000

    async def attend(self, nursery: trio.Nursery, running: Running, log: Logger) -> None:
        cast("MemberSockets", self._sockets).reactor = running.reactor
        await super().attend(nursery, running, log)
