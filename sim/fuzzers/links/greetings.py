"""Greetings: only a member gets a link, each refusal has its reason, and none harms a sound member.

One shipped mesh meets what no member of a simulated cluster sends: greetings of releases 0.1.0 and
0.1.1, of strangers and with wrong certificates, malformed frames, and reports that it was removed
or must give up its directory. The fuzzer writes the frames of all other ends.
"""

from collections.abc import Callable, Set
from enum import Enum, auto
from typing import Final, NamedTuple

from attrs import define, evolve, field

from core.cluster.incarnations import Claim, Standing
from core.cluster.removal import LEADERLESS_MS, REPORTED_MS
from core.model.codec import NEWEST_KIND
from net.observe.telemetry import SILENT
from net.peers import hello as say
from net.peers.frames import FrameReader, framed
from net.peers.hello import Contact, Hello, Refusal
from net.peers.limits import (
    ASK_MS,
    FAREWELL_MS,
    FRAME_BYTES_MAX,
    GREETING_BYTES_MAX,
    GREETING_MS_MAX,
    HALF_OPEN_MAX,
    ROSTER_MS,
)
from net.peers.mesh import Dialled, Mesh, Self
from net.transport.application import Codec
from net.transport.listen import PeerInfo, Role
from sim.fuzzers.fuzzer import Actions, Fuzzer, Setting, same
from sim.fuzzers.links.greetings_directory import CLUSTER_ID, ME, OTHERS, Holds, greeter_with

_STRANGER: Final = 9
_LATE_MS: Final = 3 * ROSTER_MS
"""The mesh looks at its members at intervals."""
_HELLO: Final = say.encode_hello(Hello(CLUSTER_ID, 1, ME, 1))
_CLAIMED: Final = say.encode_hello(Hello(CLUSTER_ID, 1, ME, 1, claim=Claim(1, (1,), successor=1)))
_NO_GREETINGS: Final = (
    framed(0, b"raft"), framed(say.VERDICT, b"\0"), framed(say.REFUSE, b"\5"),
    framed(say.HELLO, _HELLO[:-1]), framed(say.HELLO, b"x" + _HELLO[1:]),
    framed(say.HELLO, _CLAIMED[: len(_HELLO) + 9]), framed(say.HELLO, _CLAIMED[:-1]),
    framed(say.HELLO, say.encode_hello(Hello(CLUSTER_ID, 1, ME, 1, claim=Claim(1, ())))),
    framed(say.HELLO, _HELLO + bytes(GREETING_BYTES_MAX)),
)  # fmt: skip
_NO_MESSAGES: Final = (
    framed(0x7F, b""), framed(say.HELLO, _HELLO), framed(say.STATE, b"\1"),
    framed(say.REFUSE, b""), framed(say.REFUSE, b"\x63later"),
)  # fmt: skip


class _Certificate(NamedTuple):
    """The names of a certificate, with `{}` for its holder's id, and what they prove."""

    common_name: str
    names: tuple[str, ...]
    may_answer: bool
    may_call: bool


_OWN: Final = _Certificate("", ("m{}.test",), True, True)
_CERTIFICATES: Final = (
    _Certificate("m{}", ("elsewhere",), True, True), _Certificate("", ("*.test",), True, True),
    _Certificate("", ("M{}.test.",), True, True), _Certificate("", ("urn:trine",), False, True),
    _Certificate("", ("::ffff:192.0.2.7",), False, True),
    _Certificate("", ("192.0.2.8",), False, False), _Certificate("", ("*.m{}.test",), False, False),
    _Certificate(f"m{ME}", ("192.0.2.7", f"m{ME}.test"), False, False),
)  # fmt: skip


class _Answer(Enum):
    """What a dial meets."""

    NOTHING = auto()
    GREETING = auto()
    REMOVED = auto()
    FORGOTTEN = auto()


@define
class _Roster:
    contacts: dict[int, Contact]
    removed: set[int] = field(factory=set[int])

    @property
    def known(self) -> Set[int]:
        return self.contacts.keys()


@define
class _Opened:
    """A connection that the mesh has dialled."""

    info: PeerInfo
    codec: Codec | None = None

    def adopt(self, codec: Codec) -> None:
        self.codec = codec

    def abandon(self) -> None:
        assert self.codec is None, "it abandons a connection that it serves"


class GreetingsFuzzer(Fuzzer):
    """The member `ME` with one kind of data directory, and as its dialler and its driver."""

    STEPS = 80

    def __init__(self, setting: Setting) -> None:
        super().__init__(setting)
        self._holds, self._is_pinned = self.pick(*Holds), self.odds(0.15)
        self.note("the directory holds", self._holds, "; one certificate:", self._is_pinned)
        self._greeter = greeter_with(self._holds, self.chance, self.cleanup)
        self._roster = _Roster({each: _contact(each) for each in (ME, *OTHERS)})
        if self.odds(0.3):  # It was never started.
            self._roster.contacts[OTHERS[-1]] = evolve(_contact(OTHERS[-1]), name="")
        me = Self(CLUSTER_ID, ME, 1, self._is_pinned)
        bits = self.chance.getrandbits
        self._mesh = Mesh(me, self._roster, self, SILENT, bits, greeter=self._greeter)
        self._now_ms = self._lives = 1
        self._up: set[int] = set()
        self._links: dict[int, Codec] = {}
        self._dials: dict[int, Callable[[Dialled | str], None]] = {}
        self._reporters: set[int] = set()
        """The members whose last answer was "removed"."""
        self._reported_ms = self._believed_ms = 0
        """Since when it has reporters, and when it last believed them."""
        self._must_depart = False
        self._mesh.open(self, lambda: None, [])
        self._pass(ASK_MS + _LATE_MS)  # Until then a founder accepts no other founder.

    def actions(self) -> Actions:
        return {
            self._call: 10, self._answer: 10, self._wait: 6, self._hang_up: 4, self._garble: 3,
            self._crowd: 0.3, self._remove: 0.3,
        }  # fmt: skip

    def perform(self, action: Callable[[], object]) -> None:
        if not self._must_depart:
            action()
        same("links", self._up, {peer for peer, link in self._links.items() if not link.closing})
        if self._greeter is not None:
            departs = self._greeter.restart_contacts is not None
            same("it gives up its directory", departs, self._must_depart)

    def finish(self) -> None:
        self._mesh.close()
        same("links after the end", self._up, set[int]())
        assert self._mesh.accepted(self._info(1, _OWN), self._now_ms).closing, "it still accepts"

    # Other ends.

    def _info(self, holder: int, certificate: _Certificate) -> PeerInfo:
        names = tuple(each.format(holder) for each in certificate.names)
        name = certificate.common_name.format(holder)
        return PeerInfo("192.0.2.7:1", Role.PEER, is_secure=True, common_name=name, names=names)

    def _certificate(self, holder: int) -> _Certificate:
        is_odd = self.flag("other certificate", 0.3) and holder in self._roster.contacts
        found = self.pick(*_CERTIFICATES) if is_odd else _OWN
        if is_odd and found.common_name == "m{}" and not self._roster.contacts[holder].name:
            found = found._replace(may_answer=False, may_call=False)
        return found._replace(may_answer=True, may_call=True) if self._is_pinned else found

    def _hello(self, sender: int, *, is_proved: bool) -> tuple[Hello, Refusal | None]:
        """Return the greeting of an earlier release, and why it must be refused."""
        self._lives += 1
        holds, hello = self._holds, Hello(CLUSTER_ID, sender, ME, self._lives)
        if self.flag("release 0.1.1", 0.6):
            standing = Standing.EMPTY if holds is Holds.DATA else Standing.FOUNDING
            claim = Claim(sender, (1,), standing=standing)
            hello = evolve(hello, claim=claim, urls=_contact(sender).urls, reads=NEWEST_KIND)
        if self.flag("wrong greeting", 0.25):
            return self.pick(
                (evolve(hello, oldest=2, newest=3), Refusal.WRONG_VERSION),
                (evolve(hello, oldest=0, newest=0), Refusal.WRONG_VERSION),
                (evolve(hello, cluster_id=CLUSTER_ID + 1), Refusal.WRONG_CLUSTER),
                (evolve(hello, target=_STRANGER), Refusal.NOT_ME),
                (evolve(hello, sender=ME), Refusal.NOT_ME),
            )
        if sender in self._roster.removed:
            return hello, Refusal.REMOVED_MEMBER
        if not is_proved:
            return hello, Refusal.WRONG_CERTIFICATE
        if hello.claim is None and holds is Holds.DATA:
            return hello, Refusal.WRONG_VERSION  # It cannot read the entries that name directories.
        if sender != _STRANGER or (hello.claim is not None and holds is Holds.NOTHING):
            return hello, None  # An empty member's list is older than any log.
        return hello, Refusal.NOT_NAMED if holds is Holds.DATA else Refusal.UNKNOWN_MEMBER

    def _call(self) -> None:
        sender = self.vary("caller", *OTHERS, *OTHERS, _STRANGER)
        certificate = self._certificate(sender)
        codec = self._mesh.accepted(self._info(sender, certificate), self._now_ms)
        self.note("a call with", certificate)
        self._greet(
            codec, *self._hello(sender, is_proved=certificate.may_call), answers=[say.HELLO]
        )

    def _greet(self, codec: Codec, hello: Hello, due: Refusal | None, answers: list[int]) -> None:
        self.note("says", hello)
        codec.feed(framed(say.HELLO, say.encode_hello(hello)), self._now_ms)
        frames = FrameReader(FRAME_BYTES_MAX).feed(codec.take(FRAME_BYTES_MAX))
        refusals = [say.decode_refusal(body)[0] for kind, body in frames if kind == say.REFUSE]
        same("refusals", refusals, [] if due is None else [due])
        same("the connection ends", codec.closing, due is not None)
        if due is None:
            same("channels of the answer", [kind for kind, _ in frames], answers)
            for _, body in frames:
                mine = say.decode_hello(body)
                found = mine.cluster_id, mine.sender, mine.target
                same("its greeting", found, (CLUSTER_ID, ME, hello.sender))
                assert not (mine.claim and mine.claim.landmarks), "too long for earlier releases"
            before, self._links[hello.sender] = self._links.get(hello.sender), codec
            assert before is None or before.closing, "a connection of an earlier start stays open"
            self._reporters.discard(hello.sender)

    def _answer(self) -> None:
        if not self._dials:
            return
        peer = self.pick(*self._dials)
        done, answer = self._dials.pop(peer), self.vary("answer", *_Answer, _Answer.REMOVED)
        certificate = self._certificate(peer)
        self.note("the dial of", peer, "meets", answer, "with", certificate)
        opened = _Opened(self._info(peer, certificate))
        done("connection refused" if answer is _Answer.NOTHING else opened)
        codec, had_reporters = opened.codec, bool(self._reporters)
        self._reporters.discard(peer)
        same("it greets", codec is not None, answer is not _Answer.NOTHING and peer not in self._up)
        if codec is None:
            return
        codec.take(FRAME_BYTES_MAX)
        contact = self._roster.contacts.get(peer)
        if answer is _Answer.GREETING:
            hello, due = self._hello(peer, is_proved=certificate.may_answer)
            if due is None and self.odds(0.2):
                hello, due = evolve(hello, sender=_STRANGER), Refusal.NOT_ME
            self._greet(codec, hello, due, answers=[])
            return
        why = Refusal.REMOVED_MEMBER if answer is _Answer.REMOVED else Refusal.FORGOTTEN
        codec.feed(framed(say.REFUSE, say.encode_refusal(why, "no")), self._now_ms)
        assert codec.closing, "a refused connection stays open"
        if contact is not None and certificate.may_answer:
            if answer is _Answer.FORGOTTEN:
                self._must_depart = self._holds is Holds.FOUNDERS
            elif contact.name or opened.info.is_secure:
                self._reporters.add(peer)
                self._reported_ms = self._reported_ms if had_reporters else self._now_ms

    def _hang_up(self) -> None:
        if self._up:
            peer = self.pick(*sorted(self._up))
            self.note(peer, "closes its connection")
            self._links.pop(peer).eof()

    def _garble(self) -> None:
        if self._up and self.odds(0.4):
            codec, data = self._links[self.pick(*sorted(self._up))], self.pick(*_NO_MESSAGES)
        else:
            codec = self._mesh.accepted(self._info(1, _OWN), self._now_ms)
            data = self.pick(*_NO_GREETINGS)
        self.note("gets", data)
        codec.feed(data, self._now_ms)
        assert codec.closing, "a malformed frame is accepted"

    def _crowd(self) -> None:
        info = self._info(_STRANGER, _OWN)
        silent = [self._mesh.accepted(info, self._now_ms) for _ in range(HALF_OPEN_MAX + 1)]
        same("connections closed at once", [each for each in silent if each.closing], silent[-1:])
        for codec in silent[:-1]:
            same("time for a greeting", codec.next_deadline_ms - self._now_ms, GREETING_MS_MAX)
            codec.tick(codec.next_deadline_ms)
            assert codec.closing, "a silent connection stays open"

    def _remove(self) -> None:
        peer = self.pick(*OTHERS)
        self.note(peer, "is removed")
        was_up = peer in self._up
        self._roster.contacts.pop(peer, None)
        self._roster.removed.add(peer)
        self._dials.pop(peer, None)
        self._tick(FAREWELL_MS)
        same("its link, over which it can learn of that", peer in self._up, was_up)
        self._tick(_LATE_MS)
        assert peer not in self._up, "a removed member keeps its link"
        self._reporters.discard(peer)

    # Time.

    def _wait(self) -> None:
        self._pass(self.pick(ROSTER_MS, 1_000, 1_000, REPORTED_MS + 2 * _LATE_MS))

    def _pass(self, ms: int) -> None:
        self.note("waits", ms, "ms")
        began_ms = self._now_ms
        self._tick(ms)
        if len(self._reporters) > len(self._up) and ms > REPORTED_MS:
            assert self._believed_ms > began_ms, "it never learns that it was removed"

    def _tick(self, ms: int) -> None:
        for _ in range(ms // ROSTER_MS):
            self._now_ms += ROSTER_MS
            self._mesh.tick(self._now_ms)

    # For the mesh, as its dialler.

    def start(self, wake: Callable[[], None]) -> None:
        """The fuzzer's steps need no wake-up."""

    def dial(self, contact: Contact, done: Callable[[Dialled | str], None]) -> None:
        """Keep an attempt for `_answer`."""
        assert contact.id not in (ME, *self._up, *self._dials), f"a needless dial of {contact.id}"
        self._dials[contact.id] = done

    def deliver(self) -> None:
        """`_answer` has delivered each result."""

    def close(self) -> None:
        """Forget the attempts."""
        self._dials.clear()

    # For the mesh, as what it reports to.

    def link_up(self, peer: int) -> None:
        """Note a link."""
        self._up.add(peer)

    def link_down(self, peer: int) -> None:
        """Note the end of a link."""
        self._up.remove(peer)

    def arrived(self, peer: int, channel: int, body: bytes) -> None:
        """No end sends a message."""
        raise AssertionError(f"a message of {peer} arrives that it has not sent")

    def measured(self, peer: int, round_trip_us: int) -> None:
        """No end answers a ping."""
        raise AssertionError(f"a round trip to {peer} without an answer")

    def unreached(self, peer: int) -> None:
        """Check a failed attempt."""
        assert peer not in self._up, "a member with a link is reported as unreachable"

    def removed(self, by: int) -> None:
        """Check that it has reason to shut down."""
        assert by in self._reporters, f"{by} has not reported a removal, or cannot know of one"
        has_leader = self._greeter is None or self._greeter.driver.engine.role.leader != 0
        is_orphaned = not has_leader and self._now_ms - self._reported_ms >= LEADERLESS_MS
        is_outnumbered = len(self._reporters) > len(self._up)
        assert is_outnumbered or is_orphaned, "it believes a minority that it was removed"
        assert self._now_ms - self._reported_ms >= REPORTED_MS, "it believes a removal at once"
        self._believed_ms = self._now_ms


def _contact(member: int) -> Contact:
    return Contact(member, f"m{member}", (f"https://m{member}.test:2380",))
