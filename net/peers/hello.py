"""The greeting between members: sender, receiver, cluster and data directory; and its refusal.

Encoded by hand. Decoding returns what was encoded or raises FrameError. Both ends send HELLO, the
dialling one first, and then a VERDICT on the other's data directory (`net.peers.connection`). An
end that refuses for another reason sends REFUSE and closes the connection. A new release appends
its fields after those that older ones read.
"""

from enum import IntEnum
from struct import Struct, error as StructError

from attrs import field, frozen

from core.apply.agreement import HASH_VERSION, Mark
from core.cluster.incarnations import LIVES_MAX, Claim, Standing, Verdict
from core.cluster.landmarks import LANDMARKS_MAX
from core.model.members import take_texts, texts
from net.peers.frames import FrameError

HELLO, REFUSE, PING, PONG = 0x10, 0x11, 0x12, 0x13
"""Channels of the connection itself, beside the driver's (`driver_io`) and those of snapshots."""
SNAPSHOT = 3
STATE = 0x14
"""The hash of the sender's state at an index; only for members whose greeting has a claim."""
VERDICT = 0x15
"""The verdict on a data directory; the dialling end adds its greeting, read anew."""
INTRODUCTION = 0x16
"""Before a REFUSE for wrong ids: the greeting of the end that refuses. Its target is the member
that has the dialling end's URLs there, or 0."""

VERSION_OLDEST = 1
VERSION_NEWEST = 1
_MAGIC = b"trine-peer"
_HELLO = Struct(">10sHHQQQQ")
_CLAIM = Struct(">4sQQBQQ?QQQH")
_CLAIM_MARK = b"DIR1"
_LIFE = Struct(">Q")
_READS = Struct(">4sB")
_READS_MARK = b"CMD1"
_STATE = Struct(">4sQQQQ??????B")
_STATE_MARK = b"DIR2"
_MORE = Struct(">4s???")
_MORE_MARK = b"DIR3"
_LANDMARK = Struct(">QQ")
_URL_BYTES_MAX = 1024
_MARK = Struct(">BQQ")
_REFUSAL = Struct(">B")
_TEXT_MAX = 512


class Refusal(IntEnum):
    """Why a connection is refused."""

    WRONG_VERSION = 1
    WRONG_CLUSTER = 2
    NOT_ME = 3
    UNKNOWN_MEMBER = 4
    REMOVED_MEMBER = 5
    WRONG_CERTIFICATE = 6
    CONNECTED = 7
    """There is a better connection already."""
    TOO_MANY = 8
    NOT_NAMED = 9
    """The cluster's log does not name this data directory yet: try again."""
    FORGOTTEN = 10
    """Only release 0.1.1 sends it, and moves its files aside when it gets it."""
    OTHER_LINEAGE = 11
    """One of the two clusters has been restored from a snapshot since."""


REFUSALS = {
    Verdict.WAITS: (
        Refusal.NOT_NAMED,
        "its data directory is not in the log of the cluster yet",
    ),
    Verdict.OUTDATED: (
        Refusal.NOT_NAMED,
        "its data directory is an old copy, or was replaced",
    ),
    Verdict.SELF_OUTDATED: (
        Refusal.NOT_NAMED,
        "the data directory of the member that refuses is outdated",
    ),
    Verdict.OTHER_LINEAGE: (
        Refusal.OTHER_LINEAGE,
        "only one of the two data directories comes from the last restore of this cluster, or they "
        "were restored from different files or to different revisions",
    ),
    Verdict.OTHER_HISTORY: (
        Refusal.OTHER_LINEAGE,
        "the two data directories have committed different entries",
    ),
    Verdict.TOO_OLD: (
        Refusal.WRONG_VERSION,
        "the cluster was upgraded: this member needs a newer release of Trine",
    ),
    Verdict.AGAIN: (Refusal.NOT_NAMED, "the member accepts no connection now"),
}
"""The text of each verdict that does not accept a greeting, and the reason for older releases."""


@frozen
class Hello:
    """A greeting: the sender and the member that it wants. `life` is drawn at each start."""

    cluster_id: int
    sender: int
    target: int
    life: int
    oldest: int = VERSION_OLDEST
    newest: int = VERSION_NEWEST
    claim: Claim | None = None
    """The sender's data directory; None from a release that does not report it."""
    urls: tuple[str, ...] = ()
    """The sender's peer URLs."""
    reads: int = 0
    """The newest kind of command that the sender reads; 0 from a release that does not say."""
    replaces: bool = field(default=True, kw_only=True)
    """Whether the sender, as leader, replaces data directories without an operator's consent."""
    reads_introductions: bool = field(default=False, kw_only=True)
    """False from releases up to 0.2.0."""
    avoids_leading: bool = field(default=False, kw_only=True)
    """Whether the sender runs with `--avoid-leading`; False from releases up to 0.2.0."""

    @property
    def version(self) -> int | None:
        """The newest version that both ends speak; None without one."""
        version = min(self.newest, VERSION_NEWEST)
        return version if version >= max(self.oldest, VERSION_OLDEST) else None

    @property
    def exchanges_verdicts(self) -> bool:
        """Whether the sender answers a challenge; releases up to 0.1.1 judge the HELLO alone."""
        return self.claim is not None and self.claim.successor != 0


@frozen
class Contact:
    """A member's name and peer URLs. The name is empty until its first start."""

    id: int
    name: str
    urls: tuple[str, ...]


def encode_hello(hello: Hello) -> bytes:
    """Return the bytes of a HELLO."""
    head = _HELLO.pack(
        _MAGIC, hello.oldest, hello.newest, hello.cluster_id, hello.sender, hello.target,
        hello.life,
    )  # fmt: skip
    if hello.claim is None:
        return head
    reads = _READS.pack(_READS_MARK, hello.reads) if hello.reads else b""
    state = _encode_state(hello.claim, replaces=hello.replaces) if hello.exchanges_verdicts else b""
    more = hello.reads_introductions, hello.claim.accepts_copies, hello.avoids_leading
    if state and any(more):
        state += _MORE.pack(_MORE_MARK, *more)
    return head + _encode_claim(hello.claim, hello.urls) + reads + state


def _encode_state(claim: Claim, *, replaces: bool) -> bytes:
    head = _STATE.pack(
        _STATE_MARK, claim.successor, claim.term, claim.leader, claim.knows_life, claim.has_writes,
        claim.is_sole_voter, claim.began_alone, claim.abstains, claim.is_given_up, replaces,
        len(claim.landmarks),
    )  # fmt: skip
    return head + b"".join(_LANDMARK.pack(*each) for each in claim.landmarks)


def _encode_claim(claim: Claim, urls: tuple[str, ...]) -> bytes:
    newest = claim.lives[-LIVES_MAX:]
    head = _CLAIM.pack(
        _CLAIM_MARK, claim.incarnation, claim.lineage, claim.standing, claim.named_at,
        claim.last_index, claim.has_leader, claim.applied_index, *claim.names_you, len(newest),
    )  # fmt: skip
    known = texts(urls)
    if len(known) > _URL_BYTES_MAX:
        known = texts(())
    return head + b"".join(map(_LIFE.pack, newest)) + known


def decode_hello(body: bytes) -> Hello:
    """Return the greeting of these bytes; fields of newer versions are ignored."""
    try:
        magic, oldest, newest, cluster_id, sender, target, life = _HELLO.unpack_from(body)
    except StructError as error:
        raise FrameError(f"a greeting of {len(body)} bytes") from error
    if magic != _MAGIC:
        raise FrameError("a greeting of another protocol")
    claim, urls, rest = _decode_claim(body[_HELLO.size :])
    reads = 0
    if rest.startswith(_READS_MARK) and len(rest) >= _READS.size:
        _, reads = _READS.unpack_from(rest)
        rest = rest[_READS.size :]
    replaces, reads_introductions, avoids_leading = True, False, False
    if claim is not None and rest.startswith(_STATE_MARK):
        claim, replaces = _with_state(claim, rest)
        rest = rest[_STATE.size + len(claim.landmarks) * _LANDMARK.size :]
        if rest.startswith(_MORE_MARK) and len(rest) >= _MORE.size:
            _, reads_introductions, accepts_copies, avoids_leading = _MORE.unpack_from(rest)
            claim = claim._replace(accepts_copies=accepts_copies)
    return Hello(
        cluster_id, sender, target, life, oldest, newest, claim, urls, reads, replaces=replaces,
        reads_introductions=reads_introductions, avoids_leading=avoids_leading,
    )  # fmt: skip


def _with_state(claim: Claim, data: bytes) -> tuple[Claim, bool]:
    try:
        _, successor, term, leader, life, *flags, count = _STATE.unpack_from(data)
        end = _STATE.size + count * _LANDMARK.size
        landmarks = tuple(_LANDMARK.iter_unpack(data[_STATE.size : end]))
    except StructError as error:
        raise FrameError(f"a greeting with {len(data)} bytes about a log") from error
    if count != len(landmarks) or count > LANDMARKS_MAX or not successor:
        raise FrameError(f"a greeting that names {count} entries of a log")
    has_writes, is_sole_voter, began_alone, abstains, is_given_up, replaces = flags
    claim = claim._replace(
        successor=successor, term=term, leader=leader, landmarks=landmarks, knows_life=life,
        has_writes=has_writes, is_sole_voter=is_sole_voter, began_alone=began_alone,
        abstains=abstains, is_given_up=is_given_up,
    )  # fmt: skip
    return claim, replaces


def _decode_claim(data: bytes) -> tuple[Claim | None, tuple[str, ...], bytes]:
    """Return a greeting's claim about its data directory, and the fields that follow it."""
    if not data.startswith(_CLAIM_MARK):
        return None, (), b""
    try:
        _, incarnation, lineage, standing, *facts, count = _CLAIM.unpack_from(data)
        end = _CLAIM.size + count * _LIFE.size
        lives = [life for (life,) in _LIFE.iter_unpack(data[_CLAIM.size : end])]
        urls, end = take_texts(data, end)
        standing = Standing(standing)
    except (StructError, ValueError) as error:
        raise FrameError(f"a greeting with {len(data)} bytes about a data directory") from error
    if count != len(lives) or not 0 < count <= LIVES_MAX or not incarnation:
        raise FrameError(f"a greeting that names {count} starts of a data directory")
    named_at, last_index, has_leader, applied_index, *names_you = facts
    claim = Claim(
        incarnation, lives, lineage, standing, named_at, last_index, has_leader, applied_index,
        (names_you[0], names_you[1]),
    )  # fmt: skip
    return claim, urls, data[end:]


def encode_verdict(verdict: Verdict, hello: Hello | None = None) -> bytes:
    """Return the bytes of a VERDICT."""
    return bytes([verdict]) + (b"" if hello is None else encode_hello(hello))


def decode_verdict(body: bytes) -> tuple[Verdict, Hello | None]:
    """Return a verdict and the greeting with it. One of a later release reads as AGAIN."""
    if not body:
        raise FrameError("a verdict of 0 bytes")
    verdict = Verdict(body[0]) if body[0] in Verdict._value2member_map_ else Verdict.AGAIN
    return verdict, decode_hello(body[1:]) if body[1:] else None


def encode_mark(mark: Mark) -> bytes:
    """Return the bytes of a STATE."""
    return _MARK.pack(HASH_VERSION, *mark)


def decode_mark(body: bytes) -> Mark | None:
    """Return the state hash of these bytes; None if the sender's hash function is another one."""
    try:
        version, index, state_hash = _MARK.unpack(body)
    except StructError as error:
        raise FrameError(f"a state of {len(body)} bytes") from error
    return Mark(index, state_hash) if version == HASH_VERSION else None


def encode_refusal(why: Refusal, text: str) -> bytes:
    """Return the bytes of a REFUSE."""
    return _REFUSAL.pack(why) + text.encode()[:_TEXT_MAX]


def decode_refusal(body: bytes) -> tuple[Refusal | None, str]:
    """Return the reason, None if this version does not know it, and the other end's text."""
    if not body:
        raise FrameError("a refusal of 0 bytes")
    known = Refusal._value2member_map_
    why = Refusal(body[0]) if body[0] in known else None
    return why, body[1 : 1 + _TEXT_MAX].decode("utf-8", "replace")
