"""The network between members: its faults, and links for the perfect log that behave like TCP.

Members with a Raft engine open their own connections (`sim.environment.wires`), which meet the same
faults. The rest of this description is about the links of the perfect log.

A connection delivers messages in order in each direction, and loses none unless it breaks. Messages
of a broken connection are never delivered. Messages that a partition blocks wait, as in a socket's
buffer, until the partition ends or both sides close the connection. Faults of one link add up: it
delivers again when all of them have ended.

    hold      nothing passes in one direction; after `SILENCE_US` both sides close the connection
    lose      half-open: messages are lost without an error for the sender
    delay     each message takes longer, by an exponential time; order is kept
    rate      messages are sent one after another, at a rate in bytes per second
    reset     the connection breaks; messages under way in both directions are lost

In datagram mode there are no connections: messages are lost, duplicated and reordered. It is for
engines that tolerate this.
"""

from collections.abc import Callable
from functools import partial
from random import Random
from typing import NamedTuple, Protocol

from attrs import define, field

from core.model.tuples import new
from sim.environment.world import DROP, LINK, NET, RECV, SEND, World

SILENCE_US = 3_000_000
"""Both sides close a connection that was blocked for this long."""
CONNECT_US = 20_000
"""Maximum time to establish a connection once it is possible."""
AGAIN_MS = 500
"""Delay before a refused member tries to connect again. In production it is 50 to 2,000 ms."""
TOLD_US = 5_000
"""Maximum time until a member learns that a connection broke. A new one takes longer than that."""


class Port(Protocol):
    """A member, as the network calls it."""

    def link_up(self, peer: int) -> None:
        """A connection to a peer is established."""
        ...

    def link_down(self, peer: int) -> None:
        """The connection to a peer broke."""
        ...

    def arrived(self, peer: int, data: object) -> None:
        """A message arrived from a peer."""
        ...


class Noise(NamedTuple):
    """Faults of datagrams in one direction, in percent."""

    drop: int = 0
    twice: int = 0
    swap: int = 0


class _Packet(NamedTuple):
    epoch: int
    number: int
    data: object
    size: int


@define
class _Link:
    """The connection between two members."""

    epoch: int = 0
    is_up: bool = False
    is_wanted: bool = False
    """Whether an attempt to connect is under way."""


@define(eq=False)
class Route:
    """One direction between two members."""

    source: int
    target: int
    name: int
    """The direction's number in trace lines: see `sim.environment.world.LINK`."""
    link: _Link
    chance: Random
    holds: int = 0
    losses: int = 0
    delays_us: list[int] = field(factory=list[int])
    rates: list[int] = field(factory=list[int])
    noises: list[Noise] = field(factory=list[Noise])
    drops: list[int] = field(factory=list[int])
    """Percentages of TCP segments that are lost, and sent again."""
    stalls_us: list[int] = field(factory=list[int])
    """Longest additional delays of an early segment of a TCP connection."""
    busy_us: int = 0
    """Until when a limited rate keeps TCP's bytes from leaving."""
    last_us: int = 0
    """Arrival time of the last message under way. Later messages arrive after it."""
    queue: list[_Packet] = field(factory=list[_Packet])
    """Messages that wait for the link, if it has a limited rate."""
    is_draining: bool = False
    held: list[_Packet] = field(factory=list[_Packet])


class Network:
    """All links of a cluster. A running member is attached, and detached when it ends."""

    def __init__(
        self, world: World, size: int, *, delay_us: int = 1000, datagrams: bool = False
    ) -> None:
        self.world = world
        self.size = size
        self.delay_us = delay_us
        self.datagrams = datagrams
        self.messages = 0
        self.greets: Callable[[Port, Port], bool] | None = None
        """Whether two members accept each other. None: all do, or the members check it
        themselves."""
        self.leaving: Callable[[int, int, str, bytes], None] = lambda _a, _b, _kind, _data: None
        """Members call it for each message of their engines: machine, peer's id, kind, bytes."""
        self.resumes: Callable[[int, int], None] = lambda _source, _target: None
        """Called when a fault ends that kept bytes of one direction waiting."""
        self.resets: Callable[[int, int], None] = lambda _a, _b: None
        """Called when all connections of two members break."""
        self._ports: dict[int, Port] = {}
        self._links = {(a, b): _Link() for b in range(size) for a in range(b)}
        self._ways = {(a, b): self._way(a, b) for a in range(size) for b in range(size) if a != b}

    # Members.

    def attach(self, member: int, port: Port) -> None:
        """Connect a starting member to all that run."""
        self._ports[member] = port
        for peer in range(self.size):
            if peer != member and peer in self._ports:
                self._want(member, peer)

    def detach(self, member: int) -> None:
        """Break the connections of a member that ended. Its peers learn of it."""
        self._ports.pop(member, None)
        for peer in range(self.size):
            if peer != member:
                self._break(member, peer)

    def route(self, source: int, target: int) -> Route:
        """Return one direction between two members, with its faults."""
        return self._ways[source, target]

    def is_free(self, a: int, b: int) -> bool:
        """Whether two members run and no fault blocks or loses messages between them."""
        if a not in self._ports or b not in self._ports:
            return False
        there, back = self._ways[a, b], self._ways[b, a]
        return not (there.holds or back.holds or there.losses or back.losses)

    def send(self, source: int, target: int, data: object, *, size: int, what: str) -> None:
        """Send a message. It is lost if there is no connection."""
        way = self._ways[source, target]
        link = way.link
        self.messages = number = self.messages + 1
        self.world.note(SEND, NET, way.name, number, size, what)
        if not link.is_up:
            self.world.note(DROP, NET, way.name, number, "no connection")
            return
        packet = new(_Packet, (link.epoch, number, data, size))
        if self.datagrams and way.noises:
            self._send_noisily(way, packet, way.noises[-1])
        else:
            self._forward(way, packet)

    # Faults. For the next seven, each call with `on=True` must be undone by one with `on=False`.

    def hold(self, source: int, target: int, *, on: bool) -> None:
        """Block one direction, or unblock it."""
        way = self._ways[source, target]
        way.holds += 1 if on else -1
        assert way.holds >= 0, "a fault was ended twice"
        if on:
            epoch = self._link(source, target).epoch
            self.world.after_us(SILENCE_US, lambda: self._give_up(source, target, epoch))
        elif not way.holds:
            held, way.held = way.held, []
            for packet in held:
                self._forward(way, packet)
            self._want(source, target)
            self.resumes(source, target)

    def lose(self, source: int, target: int, *, on: bool) -> None:
        """Lose messages in one direction without an error. At the end the connection breaks."""
        self._ways[source, target].losses += 1 if on else -1
        if not on:
            self.reset(source, target)

    def delay(self, source: int, target: int, mean_us: int, *, on: bool) -> None:
        """Delay each message by an additional exponential time."""
        _grip(self._ways[source, target].delays_us, mean_us, on)

    def rate(self, source: int, target: int, bytes_per_s: int, *, on: bool) -> None:
        """Limit the rate at which messages are sent."""
        way = self._ways[source, target]
        _grip(way.rates, bytes_per_s, on)
        if not way.rates:
            queue, way.queue = way.queue, []
            for packet in queue:
                self._forward(way, packet)
            way.busy_us = 0
            self.resumes(source, target)

    def drop(self, source: int, target: int, percent: int, *, on: bool) -> None:
        """Lose a share of the segments of TCP connections. Only Raft's members have those."""
        _grip(self._ways[source, target].drops, percent, on)
        if not on:
            self.resumes(source, target)

    def stall(self, source: int, target: int, most_us: int, *, on: bool) -> None:
        """Delay one of the first segments of most new TCP connections, in which members greet."""
        _grip(self._ways[source, target].stalls_us, most_us, on)
        if not on:
            self.resumes(source, target)

    def noise(self, source: int, target: int, noise: Noise, *, on: bool) -> None:
        """Lose, duplicate and reorder datagrams."""
        noises = self._ways[source, target].noises
        if on:
            noises.append(noise)
        else:
            noises.remove(noise)

    def cut_off(self, member: int, ms: int) -> None:
        """Block all links of a member, in both directions, for `ms`."""
        ways = [way for way in self._ways if member in way]
        for source, target in ways:
            self.hold(source, target, on=True)

        def free() -> None:
            for source, target in ways:
                self.hold(source, target, on=False)

        self.world.after(ms, free)

    def reset(self, a: int, b: int) -> None:
        """Break the connection between two members. They connect again."""
        self._break(a, b)
        self._want(a, b)
        self.resets(a, b)

    # Transport of messages.

    def _way(self, source: int, target: int) -> Route:
        chance = self.world.chance(f"net/{source}>{target}")
        name = source * LINK + target
        return Route(source, target, name, self._link(source, target), chance)

    def _link(self, a: int, b: int) -> _Link:
        return self._links[(a, b) if a < b else (b, a)]

    def _forward(
        self, way: Route, packet: _Packet, *, early: bool = False, has_left: bool = False
    ) -> None:
        if way.losses:
            self.world.note(DROP, NET, way.name, packet.number, "half-open")
            return
        if way.holds:
            way.held.append(packet)
            return
        if way.rates and not has_left:
            way.queue.append(packet)
            self._drain(way)
            return
        chance, delay_us = way.chance, self.delay_us
        arrival = self.world.now_us + delay_us // 2 + int(chance.random() * delay_us)
        for mean in way.delays_us:
            arrival += int(chance.expovariate(1.0) * mean)
        if not early:
            if arrival <= way.last_us:
                arrival = way.last_us + 1
            way.last_us = arrival
        self.world.at(arrival, partial(self._arrive, way, packet))

    def _drain(self, way: Route) -> None:
        """Send the first message of the queue; it leaves after the time that its size takes."""
        if way.is_draining or not way.queue:
            return
        way.is_draining = True
        first = way.queue[0]

        def leave() -> None:
            way.is_draining = False
            if way.queue and way.queue[0] is first:
                del way.queue[0]
                self._forward(way, first, has_left=True)
            self._drain(way)

        rate = max(1, min(way.rates, default=1_000_000))
        self.world.after_us(first.size * 1_000_000 // rate, leave)

    def _arrive(self, way: Route, packet: _Packet) -> None:
        epoch, number, data, _ = packet
        if epoch != way.link.epoch:
            self.world.note(DROP, NET, way.name, number, "old connection")
            return
        if way.holds:
            way.held.append(packet)
            return
        if self.world.is_traced:
            self.world.tell(RECV, NET, way.name, number)
        self._ports[way.target].arrived(way.source, data)

    def _send_noisily(self, way: Route, packet: _Packet, noise: Noise) -> None:
        chance = way.chance
        if chance.random() * 100 < noise.drop:
            self.world.note(DROP, NET, way.name, packet.number, "noise")
            return
        early = chance.random() * 100 < noise.swap
        self._forward(way, packet, early=early)
        if chance.random() * 100 < noise.twice:
            self._forward(way, packet)

    # Connections.

    def _want(self, a: int, b: int) -> None:
        """Connect two members as soon as both run and no fault blocks them."""
        link = self._link(a, b)
        if link.is_up or link.is_wanted or not self._can_connect(a, b):
            return
        link.is_wanted = True
        chance = self._ways[min(a, b), max(a, b)].chance
        delay_us = TOLD_US + int(chance.random() * (CONNECT_US - TOLD_US))
        self.world.after_us(delay_us, lambda: self._connect(a, b))

    def _can_connect(self, a: int, b: int) -> bool:
        if a not in self._ports or b not in self._ports:
            return False
        return not (self._ways[a, b].holds or self._ways[b, a].holds)

    def _connect(self, a: int, b: int) -> None:
        link = self._link(a, b)
        link.is_wanted = False
        if link.is_up or not self._can_connect(a, b):
            return
        if self.greets is not None and not self.greets(self._ports[a], self._ports[b]):
            self.world.after(AGAIN_MS, lambda: self._want(a, b))
            return
        link.is_up = True
        link.epoch += 1
        self._ports[a].link_up(b)
        self._ports[b].link_up(a)

    def _break(self, a: int, b: int) -> None:
        link = self._link(a, b)
        if not link.is_up:
            return
        link.is_up = False
        link.epoch += 1
        for way in (self._ways[a, b], self._ways[b, a]):
            way.held.clear()
            way.queue.clear()
        self._tell_down(a, b)
        self._tell_down(b, a)

    def _tell_down(self, member: int, peer: int) -> None:
        port = self._ports.get(member)
        if port is None:
            return

        def tell() -> None:
            if self._ports.get(member) is port:
                port.link_down(peer)

        self.world.after_us(int(self._ways[peer, member].chance.random() * TOLD_US), tell)

    def _give_up(self, source: int, target: int, epoch: int) -> None:
        link = self._link(source, target)
        if link.epoch == epoch and self._ways[source, target].holds:
            self._break(source, target)


def _grip(grips: list[int], value: int, on: bool) -> None:
    if on:
        grips.append(value)
    else:
        grips.remove(value)
