"""Draws what a stranger says at a peer port, and what a decoy answers to a member.

Raft believes its members, so nothing here passes for one: no greeting has both a member's ID and a
data directory, none claims a leader, and no message of Raft follows.
"""

from random import Random
from struct import pack

from core.cluster.incarnations import Claim
from net.peers import hello
from net.peers.frames import framed
from tests.entrances import decoys, extremes
from tests.entrances.scene import Scene

_UNSIGNED = tuple(each for each in extremes.NUMBERS if 0 <= each < 1 << 64)
_CHANNELS = (hello.HELLO, hello.PING, hello.PONG, hello.STATE, 0x7F, 0xFF)
_DOCUMENTS = (
    b"", b"{}", b"[]", b"null", b"1", b'{"error":1}', b'{"error":"\\ud800"}', b"\xff",
    b"[" * 100_000, b"9" * 5_000,
)  # fmt: skip


def greeting(chance: Random, scene: Scene, target: int) -> bytes:
    """Return a greeting for the member `target`, and perhaps further frames."""
    is_damaged = chance.random() < 0.4
    claim = _claim(chance) if chance.random() < 0.8 else None
    senders = (77, 0, (1 << 64) - 1, *scene.added_ids, *(() if claim else scene.member_ids))
    cluster_id = scene.cluster_id if chance.random() < 0.9 else chance.choice(_UNSIGNED)
    urls = () if is_damaged else _urls(chance, scene)
    versions = chance.choice(((1, 1),) * 6 + ((0, 0), (2, 1), (0, 65_535)))
    body = hello.encode_hello(
        hello.Hello(cluster_id, chance.choice(senders), target, chance.choice(_UNSIGNED),
                    *versions, claim, urls, chance.choice((0, 1, 255, 255)))
    )  # fmt: skip
    if is_damaged:
        # Only the end: damage to the claim could make it say that its sender has a leader.
        kept = chance.choice((chance.randint(0, len(body)), len(body) - 2, len(body) - 7))
        body = body[:kept] + (
            b"\xff" * chance.choice((1, 9, 5_000)) if kept >= len(body) - 7 else b""
        )
    if claim and urls and chance.random() < 0.3:
        body = body.replace(b"?zz", b"?\xff\xfe")
    frames = [framed(hello.HELLO, body)]
    frames += [_frame(chance) for _ in range(chance.choice((0, 0, 1, 3)))]
    return b"".join(frames) if chance.random() < 0.85 else _frame(chance)


def answer(chance: Random, scene: Scene) -> bytes:
    """Return what a decoy says to a member that has dialled it, for a greeting or for HTTP."""
    if chance.random() < 0.4:
        return greeting(chance, scene, chance.choice(scene.member_ids))
    document = chance.choice(_DOCUMENTS)
    size = b"%d" % len(document) if chance.random() < 0.8 else chance.choice(extremes.DIGITS)
    status = chance.choice((b"200", b"200", b"500", b"\xb2"))
    return b"HTTP/1.1 %s OK\r\nContent-Length: %s\r\n\r\n%s" % (status, size, document)


def _claim(chance: Random) -> Claim:
    incarnation, named_at, last_index, applied, *names_you = chance.choices(_UNSIGNED, k=6)
    return Claim(
        incarnation,
        chance.choices(_UNSIGNED, k=chance.choice((0, 1, 1, 1, 2, 256))),
        chance.choice((0, 0, 0, 1)),
        chance.choice((0, 1, 2, 3, 3, 4, 255)),
        named_at,
        last_index,
        False,
        applied,
        tuple(names_you),
    )


def _urls(chance: Random, scene: Scene) -> tuple[str, ...]:
    tails = chance.choices((b"", b"zz", *extremes.TEXTS), k=chance.choice((0, 1, 1, 20)))
    return tuple(decoys.url(chance, scene, tail).decode(errors="replace") for tail in tails)


def _frame(chance: Random) -> bytes:
    body = chance.randbytes(chance.choice((0, 1, 7, 8, 9, 16, 5_000)))
    reason = chance.choice([each for each in range(14) if each != hello.Refusal.FORGOTTEN])
    return chance.choice(
        (
            framed(chance.choice(_CHANNELS), body),
            framed(chance.choice(_CHANNELS), body),
            framed(hello.REFUSE, bytes([reason]) + chance.choice(extremes.TEXTS)),
            pack(">IBI", chance.choice((0, 4_097, 1 << 23, (1 << 24) - 1)), hello.HELLO, 0) + body,
        )
    )
