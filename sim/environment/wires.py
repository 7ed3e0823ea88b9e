"""TCP connections between members, as byte streams under the faults of `sim.environment.network`.

The shipped `net.peers.mesh` dials, greets and decides which connection to keep, so a pair can have
several at once. Each direction of each connection keeps its own order and is delayed on its own:
bytes of a new connection can overtake those of an old one.

    hold          the bytes wait, also those of a dial, until the fault ends or an end gives up
    lose          a direction that lost bytes delivers no later ones
    packet loss   a lost segment is sent again after `RESEND_US`, then after twice that, and so on
    stall         one segment of a greeting is late, so that the next connection overtakes it
    power loss    the machine answers nothing: dials time out, and connections fall silent
"""

from collections import deque
from collections.abc import Callable
from functools import partial
from typing import Final, Protocol

from net.peers import hello as channels
from net.peers.frames import HEAD_BYTES, FrameReader
from net.peers.hello import Contact
from net.peers.limits import DIAL_S_MAX, FRAME_BYTES_MAX
from net.peers.mesh import Dialled
from net.transport.application import Codec
from net.transport.listen import PeerInfo, Role
from sim.environment.network import TOLD_US, Network, Route
from sim.environment.streams import Call, End, Way
from sim.environment.world import DROP, NET, RECV, SEND, World

WINDOW_BYTES: Final = 1 << 20
RESEND_US: Final = 200_000
"""Linux's shortest retransmission timeout."""
RESENDS_MAX: Final = 6
STALLED: Final = 0.8
"""Share of the connections that stall, of those whose pair has no stalled one."""
SYN_US: Final = 1_000_000
"""Interval at which a dial is repeated while the other machine is off."""
STREAM: Final = ("", "offer", "accept", "snapshot", "taken", "end", "stop", "accept", "snapshot")
"""What each kind of message of `net.peers.stream` is called; the last two are the packed form."""
"""The names of a snapshot's messages in traces, by their first byte."""
_NAMES: Final = {
    1: "question", 2: "answer", channels.REFUSE: "refusal", channels.PING: "ping",
    channels.PONG: "pong", channels.STATE: "state",
}  # fmt: skip
"""The names of other frames, by channel. The frames of unlisted channels are those of greetings."""


class Host(Protocol):
    """A machine, as dials reach it."""

    def is_off(self) -> bool:
        """Whether the machine is without power, so that not even its kernel responds."""
        ...

    def is_listening(self) -> bool:
        """Whether a process has the peer port open. A stopped one has."""
        ...

    def accept(self, end: End, info: PeerInfo) -> None:
        """Queue a connection for the process that listens."""
        ...


class Flow(Way):
    """One direction of one connection."""

    __slots__ = ("_last_us", "_next", "_queue", "_sent", "_turn", "is_broken", "route", "stall")

    def __init__(self, world: World, route: Route, delay_us: int, splits: float) -> None:
        super().__init__(world, route.chance, delay_us, splits, window_bytes=WINDOW_BYTES)
        self.route = route
        self.is_broken = False
        """Whether bytes were lost for good: TCP delivers nothing behind them."""
        self.stall: tuple[int, int] = 0, 0
        """Which segment is late, counted from the SYN, and by how many µs."""
        self._queue: deque[Call] = deque()
        self._last_us = 0
        self._sent = self._turn = 0
        self._next = partial(self._deliver, 0)

    def carry(self, arrive: Call) -> None:
        if self.route.losses:
            self.is_broken = True
        if not self.is_broken:
            self._queue.append(arrive)
            self._sent += 1
            self._schedule()

    def occupy(self, size_bytes: int) -> None:
        """Wait for the link, whose rate is limited and shared by all connections."""
        route = self.route
        takes_us = size_bytes * 1_000_000 // max(1, min(route.rates))
        route.busy_us = max(route.busy_us, self.world.now_us) + takes_us
        self._last_us = max(self._last_us, route.busy_us)

    def resume(self) -> None:
        """Draw new arrival times for all that is under way, because a fault has ended."""
        self._turn += 1
        self._next = partial(self._deliver, self._turn)
        self._last_us = 0
        if not self.route.stalls_us:
            self.stall = 0, 0
        for _ in self._queue:
            self._schedule()

    def _schedule(self) -> None:
        route, chance, delay_us = self.route, self.chance, self.delay_us
        arrival = self.world.now_us + delay_us // 2 + int(chance.random() * delay_us)
        for mean_us in route.delays_us:
            arrival += int(chance.expovariate(1.0) * mean_us)
        if self._sent == self.stall[0]:
            arrival += self.stall[1]
            self.stall = 0, 0
        for percent in route.drops:
            for attempt in range(RESENDS_MAX):
                if chance.random() * 100 >= percent:
                    break
                arrival += RESEND_US << attempt
        self._last_us = arrival = arrival if arrival > self._last_us else self._last_us + 1
        self.world.at(arrival, self._next)

    def _deliver(self, turn: int) -> None:
        if turn == self._turn and not self.route.holds:
            self._queue.popleft()()


class PeerEnd(End):
    """One end of a connection. It tells the trace and the audit of each frame that it sends."""

    __slots__ = ("_awaited", "_frames", "_got_bytes", "_sent_bytes", "_wires", "flow")

    def __init__(self, wires: "Wires", flow: Flow) -> None:
        super().__init__(flow)
        self.flow = flow
        self._wires = wires
        self._frames = FrameReader(FRAME_BYTES_MAX)
        self._sent_bytes = self._got_bytes = 0
        self._awaited: deque[tuple[int, int, int]] = deque()
        """In a traced run, the frames on their way here: last byte, link and number."""

    def send(self, data: bytes | memoryview) -> int:
        flow = self.flow
        if flow.route.rates:
            flow.occupy(min(len(data), self.room()))
        size = super().send(data)
        for channel, body in self._frames.feed(bytes(data[:size])):
            self._left(channel, body)
        return size

    def _left(self, channel: int, body: bytes) -> None:
        network, route = self._wires.network, self.flow.route
        if not channel:
            what = self._wires.kind_of(body)
            network.leaving(route.source, route.target + 1, what, body)
        elif channel == channels.SNAPSHOT:
            what = STREAM[body[0]]
        else:
            what = _NAMES.get(channel, "hello")
        network.messages = number = network.messages + 1
        world, other = network.world, self.other
        world.note(SEND, NET, route.name, number, len(body), what)
        if world.is_traced:
            assert isinstance(other, PeerEnd), "both ends are alike"
            self._sent_bytes += HEAD_BYTES + len(body)
            if self.flow.is_broken:
                world.tell(DROP, NET, route.name, number, "half-open")
            else:
                other._awaited.append((self._sent_bytes, route.name, number))

    def _tell(self, piece: bytes, *, is_read: bool) -> None:
        self._got_bytes += len(piece)
        awaited, world = self._awaited, self.flow.world
        while awaited and awaited[0][0] <= self._got_bytes:
            _, link, number = awaited.popleft()
            if is_read:
                world.tell(RECV, NET, link, number)
            else:
                world.tell(DROP, NET, link, number, "old connection")


class Wires:
    """All connections between the machines of a run, which are numbered from 0."""

    def __init__(
        self, network: Network, kind_of: Callable[[bytes], str], *, splits: float = 0.0
    ) -> None:
        """`kind_of` names an engine's messages. `splits`: as for `Way`."""
        self.network = network
        self.kind_of = kind_of
        self.hosts: dict[int, Host] = {}
        self.holders: dict[int, int] = {}
        """For members with another member's certificate: whose it is. Both are ids."""
        self._splits = splits
        self._stalled_us: dict[frozenset[int], int] = {}
        """For a pair of machines: until when a connection stalls."""
        self._ends: dict[tuple[int, int], list[PeerEnd]] = {}
        """By machine and other machine: the ends of connections that one of the two still has."""
        network.resumes = self._resume
        network.resets = self.reset

    def pair(self, source: int, target: int) -> tuple[PeerEnd, PeerEnd]:
        """Create the ends of a connection, at `source` and at `target`."""
        near, far = self._end(source, target), self._end(target, source)
        near.other, far.other = far, near
        route, both, now_us = (
            near.flow.route,
            frozenset((source, target)),
            self.network.world.now_us,
        )
        is_exposed = route.stalls_us and now_us >= self._stalled_us.get(both, 0)
        if is_exposed and route.chance.random() < STALLED:
            # The dialler's SYN and ACK come first, and the other end's SYN.
            end, segment = route.chance.choice(((near, 3), (near, 4), (far, 2), (far, 3)))
            end.flow.stall = segment, int(route.chance.random() * max(route.stalls_us))
            self._stalled_us[both] = now_us + end.flow.stall[1]
        return near, far

    def info_of(self, machine: int) -> PeerInfo:
        """Return the address of a machine, and the name in the certificate that it shows."""
        holder = self.holders.get(machine + 1, machine + 1)
        return PeerInfo(f"m{machine + 1}:2380", Role.PEER, is_secure=True, names=(f"m{holder}",))

    def move(self, machine: int, host: Host) -> None:
        """Give a machine's address to another host. The connections of that address break."""
        self.hosts[machine] = host
        for other in self.hosts:
            if other != machine:
                self.reset(machine, other)

    def reset(self, a: int, b: int) -> None:
        """Break all connections of two machines. Each end learns of it at another time."""
        for end in (*self._ends.get((a, b), ()), *self._ends.get((b, a), ())):
            end.flow.is_broken = True
            told_us = int(end.flow.chance.random() * TOLD_US)
            self.network.world.after_us(told_us, partial(end.reset, "connection reset by peer"))

    def forget(self, source: int, target: int) -> bool:
        """Reset the oldest connection at `source` alone, as a firewall that lost its state does.

        Its other end hears nothing more, and new connections work. Returns False if there is none.
        """
        for end in self._ends.get((source, target), ()):
            other = end.other
            if isinstance(other, PeerEnd) and not end.is_gone and end.error is None:
                end.flow.is_broken = other.flow.is_broken = True
                end.reset("connection reset by peer")
                return True
        return False

    def _end(self, source: int, target: int) -> PeerEnd:
        network = self.network
        flow = Flow(network.world, network.route(source, target), network.delay_us, self._splits)
        end, before = PeerEnd(self, flow), self._ends.get((source, target), ())
        kept = (each for each in before if not (each.is_gone and each.other.is_gone))
        self._ends[source, target] = [*kept, end]
        return end

    def _resume(self, source: int, target: int) -> None:
        for end in self._ends.get((source, target), ()):
            end.flow.resume()


Adopt = Callable[[End, PeerInfo, Codec], None]


class WireDialler:
    """The `net.peers.mesh.Dialler` of one life. `adopt` serves a connection that was opened."""

    def __init__(self, wires: Wires, number: int, adopt: Adopt) -> None:
        self._wires = wires
        self._number = number
        self._adopt = adopt
        self._wake: Call
        self._attempts: dict[_Attempt, Callable[[Dialled | str], None]] = {}
        self._finished: list[_Attempt] = []

    def start(self, wake: Callable[[], None]) -> None:
        """Set the function that wakes the member."""
        self._wake = wake

    def dial(self, contact: Contact, done: Callable[[Dialled | str], None]) -> None:
        """Begin to connect to the machine that the member's first URL names."""
        target = int(contact.urls[0].split("//m")[1].split(":")[0]) - 1
        if target == self._number:
            # It runs on the data directory of another member, and finds itself at that URL.
            done("this address is that of this machine")
            return
        self._attempts[_Attempt(self._wires, self._number, target, self._adopt, self._ended)] = done

    def deliver(self) -> None:
        """Call `done` of each attempt that has ended."""
        while self._finished:
            attempt = self._finished.pop(0)
            self._attempts.pop(attempt)(attempt.failure or attempt)

    def close(self) -> None:
        """Abort every attempt."""
        for attempt in self._attempts:
            attempt.abandon()
        self._attempts.clear()
        self._finished.clear()

    def _ended(self, attempt: "_Attempt") -> None:
        self._finished.append(attempt)
        self._wake()


class _Attempt:
    """TCP's handshake, and then the `net.peers.mesh.Dialled` that it opened."""

    def __init__(
        self,
        wires: Wires,
        source: int,
        target: int,
        adopt: Adopt,
        ended: Callable[["_Attempt"], None],
    ) -> None:
        self.failure = ""
        self.info = wires.info_of(target)
        self._wires = wires
        self._source, self._target = source, target
        self._adopt = adopt
        self._ended = ended
        self._is_over = False
        self._near, self._far = wires.pair(source, target)
        self._near.changed = partial(self._fail, "connection reset by peer")
        wires.network.world.after(DIAL_S_MAX * 1000, partial(self._fail, "timed out"))
        self._call()

    def adopt(self, codec: Codec) -> None:
        self._adopt(self._near, self.info, codec)

    def abandon(self) -> None:
        if not self._is_over or self.failure:
            self._is_over = self._near.is_gone = self._far.is_gone = True
        self._near.close()

    def _call(self) -> None:
        if not self._is_over:
            self._near.flow.carry(self._called)

    def _called(self) -> None:
        host = self._wires.hosts[self._target]
        if host.is_off():
            self._wires.network.world.after_us(SYN_US, self._call)
        elif host.is_listening():
            self._far.flow.carry(self._answered)
        else:
            self._far.flow.carry(partial(self._fail, "connection refused"))

    def _answered(self) -> None:
        if not self._is_over:
            self._is_over = True
            self._near.flow.carry(self._established)
            self._ended(self)

    def _established(self) -> None:
        host = self._wires.hosts[self._target]
        if host.is_listening():
            host.accept(self._far, self._wires.info_of(self._source))
        else:
            self._far.refuse(host.is_off)

    def _fail(self, reason: str) -> None:
        if not self._is_over:
            self.failure = reason
            self.abandon()
            self._ended(self)
