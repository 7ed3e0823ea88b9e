"""Links: in order and lossless until both ends hear of a break, and whole again after faults."""

from collections.abc import Mapping, Set
from functools import partial
from struct import Struct
from typing import Final

from attrs import define, field

from core.cluster.timeouts import stretched_ms
from net.peers.hello import SNAPSHOT, Contact
from net.peers.limits import DIAL_S_MAX, GREETING_MS_MAX, RETRY_MS_MAX, SILENCE_MS, STEADY_MS
from net.transport.listen import PeerInfo
from sim.environment.alarm import Alarm
from sim.environment.network import Network
from sim.environment.streams import End
from sim.environment.wires import STREAM, Wires
from sim.environment.world import World
from sim.fuzzers.fuzzer import Actions, Fuzzer, Setting, same
from sim.tier_1.links import Links1, contacts_of

_MESSAGE: Final = Struct(">BII")
"""Begins each message: a kind of `STREAM`, the number of the sender's link, and its place on it."""
_WHOLE_MS: Final = max(int(DIAL_S_MAX * 1000), GREETING_MS_MAX) + 2 * RETRY_MS_MAX
"""An attempt that a fault has spoilt times out, and the next ones follow."""
_NOTICED_MS: Final = SILENCE_MS + 1_500
_TURN_US: Final = 300


@define
class _Roster:
    """The members, of which all have the same view."""

    contacts: Mapping[int, Contact]
    removed: Set[int] = frozenset()

    @property
    def known(self) -> Set[int]:
        return self.contacts.keys()


@define
class _Link:
    """A link as one end sees it, from `link_up` to `link_down`. Snapshots have their own order."""

    number: int
    sent: list[int] = field(factory=lambda: [0, 0])
    got: list[int] = field(factory=lambda: [0, 0])
    theirs: int = 0
    """The other end's number of this link, once a message has shown it."""


class PeersFuzzer(Fuzzer):
    """Meshes without data directories, over connections that stall, double and break."""

    STEPS = 120

    def __init__(self, setting: Setting) -> None:
        super().__init__(setting)
        size = self.pick(2, 2, 3)
        self.world = World(self.chance.getrandbits(32))
        self.cleanup.callback(self.world.forget)
        self.network = Network(self.world, size, delay_us=self.pick(100, 5_000, 100_000))
        self.wires = Wires(self.network, lambda _: "message", splits=0.0)
        self.roster = _Roster(contacts_of(range(1, size + 1)))
        self.links = 0
        """How many links were established, counted at each end."""
        self.heard: set[int] = set()
        """The numbers of the links whose messages have arrived."""
        usual_ms = self.pick(1_000, 300, 5_000, 5_000)
        self._members = [
            _Member(self, number, self.pick(usual_ms, usual_ms, 1_000)) for number in range(size)
        ]
        self._election_ms = max(each.election_ms for each in self._members)
        self._undo: list[partial[None]] = []
        self.wires.hosts.update(enumerate(self._members))
        for member in self._members:
            member.start()

    def actions(self) -> Actions:
        return {
            self._send: 10, self._wait: 8, self._hinder: 2, self._heal: 2, self._break: 2,
            self._restart: 1, self._pause: 1, self._corrupt: 1,
        }  # fmt: skip

    def finish(self) -> None:
        while self._undo:
            self._heal()
        for member in self._members:
            member.start()
        self._pass(stretched_ms(_WHOLE_MS, self._election_ms))
        links = self.links
        self._pass(STEADY_MS)
        same("links that were made anew without a fault", self.links - links, 0)
        for member in self._members:
            others = sorted(self.roster.known - {member.number + 1})
            same(f"links of {member.number + 1}", sorted(member.up), others)
            for peer in others:
                member.send(peer, 0, 0)
        self._pass(1_000)
        for member in self._members:
            for peer, link in member.up.items():
                sent = self._members[peer - 1].up[member.number + 1].sent
                same(f"messages from {peer} to {member.number + 1}", link.got, sent)
        self._stall()
        self._go_silent()

    def _stall(self) -> None:
        """A member stands still for one and a half of the shortest election timeout."""
        links, slow = self.links, self.pick(*self._members)
        stall_ms = 3 * min(each.election_ms for each in self._members) // 2
        self.note(slow.number + 1, "stalls for", stall_ms, "ms")
        slow.pause(1)
        self._pass(stall_ms)
        slow.pause(-1)
        self._pass(2_000)
        kept = self.links - links, [len(each.up) for each in self._members]
        size = len(self._members)
        same("new and open links after a stall", kept, (0, [size - 1] * size))

    def _go_silent(self) -> None:
        gone, *others = self._members
        for each in others:
            each.timed_out.clear()
        gone.end(has_power=False)
        self._pass(stretched_ms(_NOTICED_MS, self._election_ms))
        same("links that timed out", [each.timed_out for each in others], [[1]] * len(others))
        same("links to a machine without power", [each for each in others if 1 in each.up], [])

    def _pair(self) -> tuple[int, int]:
        one, other = self.chance.sample(range(len(self._members)), 2)
        return one, other

    def _pass(self, ms: int) -> None:
        self.world.run_until(self.world.now_us + ms * 1000)

    def _send(self) -> None:
        source, target = self._pair()
        for _ in range(self.pick(1, 1, 4)):
            size = self.pick(0, 0, 0, 100, 100, 400_000 if self.odds(0.1) else 5_000)
            self._members[source].send(target + 1, self.pick(0, 0, 1, 2, SNAPSHOT), size)

    def _wait(self) -> None:
        ms = self.pick(1, 10, 100, 400, 1_100, 3_200)
        self.note("waits", ms, "ms")
        self._pass(ms)

    def _hinder(self) -> None:
        network, (source, target) = self.network, self._pair()
        name, fault = self.pick(
            ("hold", partial(network.hold, source, target)),
            ("half-open", partial(network.lose, source, target)),
            ("delay", partial(network.delay, source, target, 300_000)),
            ("packet loss", partial(network.drop, source, target, 30)),
            ("stalls", partial(network.stall, source, target, 4_000_000)),
        )
        self.note(name, "from", source + 1, "to", target + 1)
        fault(on=True)
        self._undo.append(partial(fault, on=False))

    def _heal(self) -> None:
        if self._undo:
            place = self.chance.randrange(len(self._undo))
            self.note("ends the lasting fault", place)
            self._undo.pop(place)()

    def _break(self) -> None:
        (one, other), how = self._pair(), self.pick("reset", "forgotten", "closed")
        self.note("connection from", one + 1, "to", other + 1, "is", how)
        if how == "reset":
            self.network.reset(one, other)
        elif how == "forgotten":
            self.wires.forget(one, other)
        else:
            self._members[one].close(other + 1)

    def _restart(self) -> None:
        member = self.pick(*self._members)
        member.end(has_power=self.odds(0.5))
        if self.odds(0.5):
            member.start()
        else:
            self._undo.append(partial(member.start))

    def _pause(self) -> None:
        member = self.pick(*self._members)
        self.note(member.number + 1, "is stopped")
        member.pause(1)
        self._undo.append(partial(member.pause, -1))

    def _corrupt(self) -> None:
        """Flip a bit in the last frame that waits for a stopped member."""
        for end in (end for member in self._members for end in member.accepted):
            if 0 < len(end.inbox) == end.other.unread_bytes < 4_096:
                self.note("a bit flips in a frame")
                end.inbox[-1] ^= 1 << self.chance.randrange(8)


class _Member:
    """A machine with a mesh, and the `net.peers.links.Arrivals` that checks what it reports."""

    def __init__(self, run: PeersFuzzer, number: int, election_ms: int) -> None:
        self.number = number
        self.election_ms = election_ms
        self.timed_out: list[int] = []
        self.up: dict[int, _Link] = {}
        self.accepted: list[End] = []
        self._run = run
        self._links: Links1 | None = None
        self._alarm = Alarm(run.world, self._turn)
        self._has_power = True
        self._pauses = 0

    def start(self) -> None:
        if self._links is None:
            run, self._has_power = self._run, True
            run.note(self.number + 1, "starts")
            self._links = Links1(
                run.wires, self.number, run.roster, None,
                arrivals=self, bits=run.chance.getrandbits, wake=self._wake,
                election_ms=self.election_ms,
            )  # fmt: skip
            self._wake()

    def end(self, *, has_power: bool) -> None:
        if self._links is not None:
            self._run.note(self.number + 1, "is killed" if has_power else "loses power")
            self._has_power = has_power
            self._links.end(self.is_off)
            self._links, self.up, self.accepted = None, {}, []

    def pause(self, by: int) -> None:
        self._pauses += by
        self._wake()

    def send(self, peer: int, channel: int, size: int) -> None:
        if self._links is None or self._pauses:
            return
        link, lane = self.up.get(peer, _Link(0)), channel == SNAPSHOT
        self._run.note(self.number + 1, "sends", size, "bytes to", peer, "on channel", channel)
        body = _MESSAGE.pack(STREAM.index("snapshot"), link.number, link.sent[lane]) + bytes(size)
        same("a message is accepted", self._links.mesh.send(peer, channel, body), peer in self.up)
        link.sent[lane] += 1
        self._wake()

    def close(self, peer: int) -> None:
        if self._links is not None and not self._pauses:
            self._links.mesh.end(peer, "a malformed message")
            same("link after its end", self.up.get(peer), None)
            self._wake()

    def _wake(self) -> None:
        due_us = self._run.world.now_us + _TURN_US
        if due_us < self._alarm.due_us:
            self._alarm.set(due_us)

    def _turn(self) -> None:
        links, now_us = self._links, self._run.world.now_us
        if links is not None and not self._pauses:
            links.receive(1 + now_us // 1000)
            links.flush()
            self._alarm.set(min(self._alarm.due_us, max(now_us + _TURN_US, links.due_ms * 1000)))

    # For `sim.environment.wires`.

    def is_off(self) -> bool:
        return not self._has_power

    def is_listening(self) -> bool:
        return self._links is not None

    def accept(self, end: End, info: PeerInfo) -> None:
        assert self._links is not None, "it does not listen"
        self.accepted.append(end)
        self._links.accept(end, info)

    # For the mesh.

    def link_up(self, peer: int) -> None:
        self._run.note(self.number + 1, "has a link to", peer)
        assert peer not in self.up, "a new link is reported before the end of the last one"
        self._run.links += 1
        self.up[peer] = _Link(self._run.links)

    def link_down(self, peer: int) -> None:
        self._run.note(self.number + 1, "loses its link to", peer)
        assert self.up.pop(peer, None) is not None, "a link ends that was not reported"

    def link_timed_out(self, peer: int) -> None:
        self.timed_out.append(peer)
        self.link_down(peer)

    def arrived(self, peer: int, channel: int, body: bytes) -> None:
        link, lane = self.up.get(peer), channel == SNAPSHOT
        assert link is not None, "a message arrives without a link"
        _, theirs, place = _MESSAGE.unpack_from(body)
        if not link.theirs:
            assert theirs not in self._run.heard, "a message of an earlier link arrives"
            self._run.heard.add(theirs)
            link.theirs = theirs
        same("link and place of a message", (theirs, place), (link.theirs, link.got[lane]))
        assert not any(body[_MESSAGE.size :][-1:]), "a damaged message arrives"
        link.got[lane] += 1

    def measured(self, peer: int, round_trip_us: int) -> None:
        assert round_trip_us >= 0, "a round trip took less than no time"

    def unreached(self, peer: int) -> None:
        assert peer not in self.up, "a member with a link is reported as unreachable"

    def removed(self, by: int) -> None:
        raise AssertionError(f"member {by} reports a removal that never happened")
