"""One connection between two members, sans-IO: the codec that the reactor runs for each.

    dialling end                            accepting end
    HELLO                             ---->
                                      <---- HELLO
    VERDICT on that, with a new HELLO ---->
                                      <---- VERDICT on that; open if both accept
    open if both accept

Each end judges a claim that the other read after it had received this end's HELLO, so it is fresh
(INV-EVIDENCE-FRESH). With a release up to 0.1.1 the greeting ends after the two HELLOs. Either end
may send REFUSE in place of its frame. If the ids do not match, the accepting end sends an
INTRODUCTION before that (`core.cluster.strangers`).

Messages are delivered only after both ends have accepted each other, in order, and none after the
end. Small frames overtake chunks of snapshots. Messages that exceed the outbox are dropped and
counted: the engine sends them again. Malformed bytes end the connection.
"""

from collections import deque
from collections.abc import Callable
from typing import Protocol

from attrs import define, evolve, field

from core.cluster.incarnations import Verdict
from core.cluster.timeouts import DEFAULT_ELECTION_MS, stretched_ms
from net.peers import hello as say
from net.peers.frames import HEAD_BYTES, FrameError, FrameReader, framed
from net.peers.hello import Hello, Refusal
from net.peers.limits import (
    FRAME_BYTES_MAX,
    GREETING_BYTES_MAX,
    GREETING_MS_MAX,
    OUTBOX_BYTES_MAX,
    PING_MS,
    SILENCE_MS,
)
from net.transport.listen import PeerInfo

NOT_NOW = "one of the two members accepts no connection now"
"""The reason for closing a connection after the verdict AGAIN. It is not logged."""
_UNDISPUTED = {Verdict.COUNTS, Verdict.AGAIN}
_NOTHING = memoryview(b"")


class Host(Protocol):
    """The owner of the connections: checks greetings and receives messages."""

    def judge(self, connection: "PeerConnection", hello: Hello) -> Hello | tuple[Refusal, str]:
        """Return the reason why the other end is refused, or else this end's greeting."""
        ...

    def weigh(
        self, connection: "PeerConnection", theirs: Verdict | None
    ) -> Verdict | tuple[Refusal, str]:
        """Return the verdict on the directory in `connection.theirs`, or another reason to refuse.

        `theirs`: the other end's verdict. None if that has not arrived; a second call then has it.
        """
        ...

    def opened(self, connection: "PeerConnection") -> None:
        """Handle a connection that both ends have accepted: messages may be sent from here on."""
        ...

    def heard(self, connection: "PeerConnection", channel: int, body: bytes) -> None:
        """Receive a message of an open connection."""
        ...

    def measured(self, connection: "PeerConnection", round_trip_us: int) -> None:
        """Receive the time of a round trip."""
        ...

    def ended(self, connection: "PeerConnection") -> None:
        """Handle the end of a connection."""
        ...


@define(eq=False)
class Traffic:
    """Counters of one connection."""

    sent_bytes: int = 0
    received_bytes: int = 0
    dropped: int = 0
    """Messages dropped because the outbox was full."""


@define(eq=False, repr=False)
class PeerConnection:
    """One connection between two members.

    `mine`: the greeting that this end sends first, if it dialled.
    """

    info: PeerInfo
    host: Host
    now_ms: int
    mine: Hello | None = None
    theirs: Hello | None = None
    is_open: bool = False
    closing: bool = False
    reason: str = ""
    refusal: Refusal | None = None
    """The other end's reason for refusing this one, if this version knows it."""
    clock_us: Callable[[], int] = lambda: 0
    """A clock for round-trip times alone."""
    frame_bytes_max: int = FRAME_BYTES_MAX
    outbox_bytes_max: int = OUTBOX_BYTES_MAX
    election_ms: int = field(default=DEFAULT_ELECTION_MS, kw_only=True)
    is_dialled: bool = field(init=False)
    has_timed_out: bool = field(default=False, init=False)
    """Whether it ended because one end was silent, which does not show that the other has died."""
    traffic: Traffic = field(factory=Traffic, init=False)
    next_deadline_ms: int = field(init=False)
    has_more: bool = field(default=False, init=False)
    queued_bytes: int = field(default=0, init=False)
    verdict: Verdict | None = field(default=None, init=False)
    """This end's verdict on the other's data directory, once it is sent."""
    introduction: Hello | None = field(default=None, init=False)
    """What the other end said of itself before it refused this end's ids."""
    _is_over: bool = field(default=False, init=False)
    _reader: FrameReader = field(init=False)
    _urgent: deque[bytes] = field(factory=deque[bytes], init=False)
    _bulk: deque[bytes] = field(factory=deque[bytes], init=False)
    _rest: memoryview = field(default=_NOTHING, init=False)
    _heard_ms: int = field(init=False)
    _pinged_ms: int = field(init=False)
    _pinged_us: int = field(default=0, init=False)
    _ping_gap_ms: int = field(default=0, init=False)
    """The time between the last two pings."""

    def __attrs_post_init__(self) -> None:
        self._reader = FrameReader(self.frame_bytes_max, GREETING_BYTES_MAX)
        self._heard_ms = self._pinged_ms = self.now_ms
        self.next_deadline_ms = self.now_ms + stretched_ms(GREETING_MS_MAX, self.election_ms)
        self.is_dialled = self.mine is not None
        if self.mine is not None:
            self._put(framed(say.HELLO, say.encode_hello(self.mine)))

    @property
    def peer(self) -> int:
        """The other member's id, once the connection is open."""
        assert self.theirs is not None, "INV-PEER-JUDGED"
        return self.theirs.sender

    # For the reactor.

    @property
    def pending_bytes(self) -> int:
        """Always 0, so that reading never stops: two waiting members would block each other."""
        return 0

    @property
    def messages_in(self) -> int:
        """1 once the other end is accepted, else 0. The reactor closes silent new connections."""
        return int(self.is_open)

    def feed(self, data: bytes, now_ms: int) -> None:
        """Process received bytes; malformed ones end the connection."""
        self.now_ms = self._heard_ms = now_ms
        self.traffic.received_bytes += len(data)
        if self.closing:
            return
        try:
            for channel, body in self._reader.feed(data):
                self._take(channel, body)
                if self.closing:
                    return
        except FrameError as error:
            self.close(str(error))
        if not self.is_open and self._reader.held_bytes > GREETING_BYTES_MAX + HEAD_BYTES:
            self.close(f"a frame above {GREETING_BYTES_MAX} bytes in a greeting")

    def take(self, limit: int) -> bytes:
        """Return up to `limit` bytes to send; small frames first, then chunks of snapshots."""
        queued_bytes = self.queued_bytes
        if not queued_bytes:
            return b""
        if queued_bytes <= limit and not self._rest and not self._bulk:
            data = b"".join(self._urgent)
            self._urgent.clear()
            self.queued_bytes = 0
            self.traffic.sent_bytes += queued_bytes
            return data
        pieces: list[bytes | memoryview] = []
        room = limit
        while room > 0:
            if not self._rest:
                queue = self._urgent or self._bulk
                if not queue:
                    break
                self._rest = memoryview(queue.popleft())
            piece = self._rest[:room]
            self._rest = self._rest[len(piece) :]
            pieces.append(piece)
            room -= len(piece)
        data = b"".join(pieces)
        self.queued_bytes -= len(data)
        self.traffic.sent_bytes += len(data)
        return data

    def eof(self) -> None:
        """Handle the other end's close. After a pause of this member, that end has timed out."""
        if not self._is_over:
            self.has_timed_out = max(self._ping_gap_ms, self.now_ms - self._pinged_ms) >= SILENCE_MS
        self.close(self.reason or "closed by the other end")

    def drain(self, now_ms: int) -> None:
        """Do nothing: a stopping member keeps its peers until its clients have their answers."""

    def tick(self, now_ms: int) -> None:
        """End a silent connection, or send a ping if one is due."""
        self.now_ms = now_ms
        if self.closing:
            self.next_deadline_ms = 0
        elif not self.is_open:
            self.close("it did not identify itself in time")
        elif now_ms - self._heard_ms >= stretched_ms(SILENCE_MS, self.election_ms):
            self.has_timed_out = True
            self.close("timed out: no message received")
        else:
            self._ping(now_ms)

    # For the owner.

    def send(self, channel: int, body: bytes) -> bool:
        """Queue a message; return False if the outbox is full, which drops it."""
        assert self.is_open, "INV-PEER-JUDGED"
        if self.closing:
            return False
        queued_bytes, most = self.queued_bytes, self.outbox_bytes_max
        # A long entry must not wait for an empty outbox: a busy member never has one.
        if queued_bytes + len(body) > most and queued_bytes > most // 2:
            self.traffic.dropped += 1
            return False
        queue = self._bulk if channel == say.SNAPSHOT else self._urgent
        frame = framed(channel, body)
        queue.append(frame)
        self.queued_bytes += len(frame)
        return True

    def introduce(self, hello: Hello) -> None:
        """Tell the dialling end who is about to refuse it."""
        self._put(framed(say.INTRODUCTION, say.encode_hello(hello)))

    def close(self, reason: str) -> None:
        """End the connection: no more messages are delivered, and queued ones are dropped."""
        if self._is_over:
            return
        self._is_over = True
        self.closing = True
        self.reason = reason
        self.next_deadline_ms = 0
        if self.is_open:
            self._urgent.clear()
            self._bulk.clear()
            self._rest = _NOTHING
            self.queued_bytes = 0
        self.host.ended(self)

    # Incoming messages.

    def _take(self, channel: int, body: bytes) -> None:
        if not self.is_open:
            self._greeted(channel, body)
        elif channel <= say.SNAPSHOT or channel == say.STATE:
            self.host.heard(self, channel, body)
        elif channel == say.PING:
            self._put(framed(say.PONG, body))
        elif channel == say.PONG:
            self._take_pong(body)
        elif channel == say.REFUSE:
            self._refused(body)
        else:
            raise FrameError(f"a frame of unknown channel {channel}")

    def _greeted(self, channel: int, body: bytes) -> None:
        if channel == say.REFUSE and (self.is_dialled or self.theirs is not None):
            self._refused(body)
        elif channel == say.HELLO and self.theirs is None:
            self._judge(say.decode_hello(body))
        elif channel == say.INTRODUCTION and self.is_dialled and self.theirs is None:
            self.introduction = say.decode_hello(body)
        elif channel == say.VERDICT and self.theirs is not None:
            self._conclude(self.theirs, *say.decode_verdict(body))
        else:
            raise FrameError(f"a frame of channel {channel} in place of a greeting")

    def _judge(self, theirs: Hello) -> None:
        self.theirs = theirs
        greeting = self.host.judge(self, theirs)
        if isinstance(greeting, tuple):
            self._refuse(*greeting)
            return
        if not self.is_dialled:
            self._put(framed(say.HELLO, say.encode_hello(greeting)))
        if not (greeting.exchanges_verdicts and theirs.exchanges_verdicts):
            self._open()
        elif self.is_dialled and (verdict := self._weigh(None)) is not None:
            self._put(framed(say.VERDICT, say.encode_verdict(verdict, greeting)))

    def _conclude(self, before: Hello, theirs: Verdict, again: Hello | None) -> None:
        if not self.is_dialled:
            is_same = again is not None and again == evolve(
                before, claim=again.claim, urls=again.urls
            )
            if again is None or not is_same or not again.exchanges_verdicts:
                raise FrameError("a verdict from another member than the one that greeted")
            self.theirs = again
        verdict = self._weigh(theirs)
        if verdict is None:
            return
        if not self.is_dialled:
            self._put(framed(say.VERDICT, say.encode_verdict(verdict)))
        if verdict is theirs is Verdict.COUNTS:
            self._open()
        elif {verdict, theirs} <= _UNDISPUTED:
            self.close(NOT_NOW)
        elif verdict in _UNDISPUTED:
            self.close(f"this member was refused: {say.REFUSALS[theirs][1]}")
        else:
            self.close(say.REFUSALS[verdict][1])

    def _weigh(self, theirs: Verdict | None) -> Verdict | None:
        """Return this end's verdict; None if it has refused the other end for another reason."""
        verdict = self.host.weigh(self, theirs)
        if isinstance(verdict, tuple):
            self._refuse(*verdict)
            return None
        self.verdict = verdict
        return verdict

    def _refuse(self, why: Refusal, text: str) -> None:
        self._put(framed(say.REFUSE, say.encode_refusal(why, text)))
        self.close(text)

    def _open(self) -> None:
        self.is_open = True
        self._pinged_ms = self.now_ms
        self.next_deadline_ms = self.now_ms + PING_MS
        self.host.opened(self)

    def _refused(self, body: bytes) -> None:
        self.refusal, text = say.decode_refusal(body)
        self.close(text or "refused without a reason")

    def _ping(self, now_ms: int) -> None:
        if now_ms - self._pinged_ms >= PING_MS:
            self._ping_gap_ms, self._pinged_ms = now_ms - self._pinged_ms, now_ms
            self._pinged_us = self.clock_us()
            self._put(framed(say.PING, self._pinged_us.to_bytes(8, "big")))
        self.next_deadline_ms = now_ms + PING_MS

    def _take_pong(self, body: bytes) -> None:
        sent_us, self._pinged_us = self._pinged_us, 0
        if sent_us and body == sent_us.to_bytes(8, "big"):
            self.host.measured(self, self.clock_us() - sent_us)

    def _put(self, frame: bytes) -> None:
        self._urgent.append(frame)
        self.queued_bytes += len(frame)
