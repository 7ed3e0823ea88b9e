"""Draws the requests of a batch: entrance, member, user, extreme, and how the client behaves."""

from collections.abc import Callable, Iterator
from enum import Enum, auto
from functools import cache
from random import Random

from attrs import field, frozen

from tests.entrances import decoys, envelopes, extremes, greetings, handshakes, messages
from tests.entrances.catalogue import FOR_GUESTS, Entrance, Listener, Protocol
from tests.entrances.extremes import SWEPT, Kind
from tests.entrances.handshakes import Handshake
from tests.entrances.plans import MEMBERS, Plan
from tests.entrances.scene import USERS, Scene
from tests.entrances.shapes import paths

_STREAM_MESSAGES_MAX = 10_001
_STREAM_BYTES_MAX = 2 << 20
_SWEPT_BYTES_MAX = 100 << 20
"""When a batch has sent so much, its sweeps end at the first large request."""
_LARGE_BYTES = 60_000
_BURST_BYTES_MAX = 8 << 20
_TLS_SHARE = 0.3
"""Of the requests to the client port."""
_WITHOUT_FIELDS = (Protocol.GET, Protocol.GREETING, Protocol.HANDSHAKE)


class Ending(Enum):
    """What the client does when it has sent its request."""

    WAIT = auto()
    GLANCE = auto()
    """It waits a moment only: a correct member may never answer."""
    CANCEL = auto()
    DROP = auto()
    RESET = auto()
    """It drops the connection with a TCP reset."""
    HOLD = auto()
    """It reads nothing, and keeps the connection until the members have stopped."""


@frozen
class Request:
    """All that is sent on one connection."""

    entrance: Entrance
    member: int
    data: bytes = field(repr=False)
    headers: envelopes.Headers = field(factory=list, repr=False)
    """Of gRPC; other protocols have all in `data`."""
    user: str = ""
    extreme: str = "ordinary"
    ending: Ending = Ending.WAIT
    copies: int = 1
    is_certified: bool = True
    """Whether it shows a member's certificate at a peer port with TLS."""
    handshake: Handshake | None = None
    """For the client port with TLS, and for an entrance that is a handshake alone."""

    def __str__(self) -> str:
        odd = [f"{name!r}: {value[:80]!r}" for name, value in self.headers[6:]]
        if tls := self.handshake:
            odd.insert(0, f"{tls}, flight {tls.last_flight} {tls.spoiling}")
        return (
            f"{self.entrance} on m{self.member + 1} as {self.user or 'no user'}: {self.extreme}, "
            f"{self.copies} x {len(self.data)} bytes, {self.ending.name.lower()}: "
            f"{' '.join((*odd, repr(self.data[:300])))}"
        )


def requests(plan: Plan, scene: Callable[[], Scene]) -> Iterator[Request]:
    """Yield the requests of a batch; each is drawn for the scene as it is by then."""
    if plan.has_tour:
        for number, entrance in enumerate(plan.entrances):
            yield _request(f"{plan.seed}/{plan.number}/tour/{number}", plan, scene(), entrance)
    chosen = [each for each in plan.entrances if each.group in plan.groups]
    sent_bytes = 0
    for step in range(plan.steps):
        seed = f"{plan.seed}/{plan.number}/{step}"
        chance = Random(seed)
        # A sweep has several requests, so it is drawn less often.
        weights = [1 if each in SWEPT else 5 for each in plan.kinds]
        (kind,) = chance.choices([None, *plan.kinds], [2, *weights])
        (entrance,) = chance.choices(chosen, [_weight(kind, each) for each in chosen])
        is_swept = kind in SWEPT and entrance.protocol not in _WITHOUT_FIELDS
        for magnitude in extremes.sweep(chance, kind, plan.request_limits) if is_swept else [0]:
            request = _request(f"{seed}/request", plan, scene(), entrance, kind, magnitude)
            yield request
            # JSON costs a member several times as much as protobuf.
            sent_bytes += len(request.data) * (1 if entrance.protocol is Protocol.GRPC else 4)
            if sent_bytes > _SWEPT_BYTES_MAX and len(request.data) > _LARGE_BYTES:
                break


@cache
def _weight(kind: Kind | None, entrance: Entrance) -> float:
    """Prefer entrances with many fields, and those with fields for the kind."""
    if entrance.protocol is Protocol.GET:
        return 0.7
    if entrance.protocol is Protocol.HANDSHAKE:
        return 8
    if entrance.group in ("SQL", "Greeting"):
        return 15
    weight = (1 + len(list(paths(entrance.fields)))) ** 0.5
    weight *= 1 if entrance.protocol is Protocol.GATEWAY else 1.5
    return weight * (4 if kind and messages.suits(kind, entrance) else 1)


def _request(
    seed: str, plan: Plan, scene: Scene, entrance: Entrance, kind: Kind | None = None, size: int = 0
) -> Request:
    chance = Random(seed)
    member = chance.randrange(MEMBERS)
    user = chance.choice((*USERS, "root", "root") if kind else ("few", "root", "root"))
    is_certified = (entrance.path in FOR_GUESTS) == (kind is not None and chance.random() < 0.1)
    noise = [each for each in plan.kinds if each not in SWEPT and kind and chance.random() < 0.3]
    turned_on = {kind, *noise}
    token = scene.logins.get(user, "").encode()
    if Kind.TOKENS in turned_on:
        token = envelopes.odd_token(chance, scene)
    ending = _ending(chance, entrance, kind, turned_on)
    copies = chance.choice((2, 10, 40, 200)) if Kind.BURST in turned_on else 1
    headers: envelopes.Headers = []
    handshake = None
    if entrance.listener is Listener.CLIENT and chance.random() < _TLS_SHARE:
        protocol = "h2" if entrance.protocol is Protocol.GRPC else "http/1.1"
        handshake = handshakes.whole(chance, user, protocol, is_odd=kind is not None)
        token = token if chance.random() < 0.7 else b""  # The certificate may name the user.
    if entrance.protocol is Protocol.HANDSHAKE:
        data, handshake = b"", handshakes.broken(chance, is_odd=kind is not None)
        # A reset races with the member's steps, so one connection alone would seldom hit.
        copies = max(copies, 10)
    elif entrance.protocol is Protocol.GREETING:
        data = greetings.greeting(chance, scene, scene.member_ids[member])
        assert decoys.names_only(scene.decoy_ports, data), f"{seed} names a foreign address"
    elif entrance.protocol is Protocol.GET:
        odd = chance.choice((1, 1, 2)) if kind else 0
        data = envelopes.http(chance, b"GET", entrance.path, token, b"", odd=odd)
    else:
        bodies = _bodies(chance, scene, entrance, kind, size, noise)
        if any(each.name == "peerURLs" for each in entrance.fields):
            assert decoys.names_only(scene.decoy_ports, *bodies), f"{seed} names a foreign address"
        is_odd = kind is Kind.ENVELOPE
        if entrance.protocol is Protocol.GRPC:
            is_misframed = is_odd and chance.random() < 0.3
            is_odd &= not is_misframed
            headers = envelopes.grpc_headers(chance, entrance.path, token, is_odd=is_odd)
            data = envelopes.grpc_framed(chance, bodies, headers, is_odd=is_misframed)
        else:
            whole = b"\n".join(bodies)
            data = envelopes.http(chance, b"POST", entrance.path, token, whole, odd=is_odd)
    if entrance.action in ("MemberAdd", "MemberUpdate"):
        copies = 1  # Each copy may add a voter, and so cost the quorum.
    size_bytes = len(data) + sum(len(value) for _, value in headers)
    return Request(
        entrance,
        member,
        data,
        headers,
        user if scene.logins and entrance.listener is Listener.CLIENT else "",
        f"{kind.name.lower()} {size or ''}".strip() if kind else "ordinary",
        ending,
        max(1, min(copies, _BURST_BYTES_MAX // (size_bytes + 1))),
        is_certified,
        handshake,
    )


def _ending(chance: Random, entrance: Entrance, kind: Kind | None, turned_on: set) -> Ending:
    if entrance.protocol is Protocol.HANDSHAKE:
        others = (Ending.GLANCE, Ending.CANCEL, Ending.DROP, Ending.HOLD)
        return chance.choice(others) if kind and chance.random() < 0.6 else Ending.RESET
    if Kind.ABANDONED in turned_on:
        return chance.choice((Ending.CANCEL, Ending.DROP, Ending.RESET, Ending.HOLD))
    if entrance.may_never_answer and entrance.group != "Greeting" and chance.random() < 0.2:
        return Ending.HOLD
    may_wait = entrance.may_never_answer or kind is Kind.ENVELOPE or Kind.TOKENS in turned_on
    is_odd_page = kind is not None and entrance.protocol is Protocol.GET
    return Ending.GLANCE if may_wait or is_odd_page else Ending.WAIT


def _bodies(
    chance: Random,
    scene: Scene,
    entrance: Entrance,
    kind: Kind | None,
    size: int,
    noise: list[Kind],
) -> list[bytes]:
    """Return the messages of a call: one, or several for a stream."""
    if entrance.takes_stream and kind is Kind.WIDE and chance.random() < 0.6:
        one = messages.body(chance.random(), scene, entrance, None)
        return [one] * min(size, _STREAM_MESSAGES_MAX, _STREAM_BYTES_MAX // (len(one) + 5))
    count = chance.choice((0, 1, 4)) if entrance.takes_stream else 0
    bodies = [messages.body(chance.random(), scene, entrance, None) for _ in range(count)]
    bodies.insert(count // 2, messages.body(chance.random(), scene, entrance, kind, size, noise))
    return bodies
