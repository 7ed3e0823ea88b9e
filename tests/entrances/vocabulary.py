"""Ordinary values by the name of their field, few enough for requests to meet each other's.

They never name the keeper or the writer, and never a running member for removal.
"""

from base64 import b64encode
from functools import cache
from random import Random

import bcrypt
from cryptography.hazmat.primitives.asymmetric import ec, ed25519
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat

from server.trust.authority import public_text, sign
from server.trust.join_token import claim_of
from tests.entrances.catalogue import Entrance
from tests.entrances.scene import PASSWORD, Scene
from tests.entrances.shapes import Field, Type

LEASES = (1, 2, 3)
"""Granted before each batch."""
NEEDED = frozenset(
    (
        "key", "name", "user", "role", "password", "perm", "leader", "ID", "id", "targetID", "TTL",
        "ttl", "peerURLs", "statement", "secret", "signature", "success", "action", "alarm",
    )
)  # fmt: skip
"""Without these fields most requests are refused at once."""

_KEYS = (b"a", b"a/1", b"a/2", b"a/3", b"a/big", b"a/k", b"b", b"c/1", b"\0", b"\xff")
_TEXTS = {
    "range_end": (b"\0", b"\0", b"b", b"b", b"a0", b"a/2", b"\xff\xff"),
    "value": (b"", b"v", b"w" * 300),
    "name": (b"u1", b"u1", b"u2", b"u3", b"few", b"bare", b"root"),
    "password": (PASSWORD.encode(),) * 5 + (b"", b"other"),
    "version": (b"3.5", b"3.5.0", b"3.6.0", b"3.7.0"),
    "service": (b"", b"etcdserverpb.KV"),
    "database": (b"k8s", b"k8s", b"k8sd"),
}
_TEXTS["user"] = _TEXTS["role"] = _TEXTS["name"]
_JOINERS = tuple(ec.derive_private_key(number, ec.SECP256R1()) for number in (7, 8, 9))


def number(chance: Random, scene: Scene, entrance: Entrance, field: Field) -> int:
    """Return a value for a field of numbers."""
    if field.name in ("targetID", "memberID") or entrance.group == "Cluster":
        return _member_id(chance, scene, entrance)
    if field.name in ("ID", "lease"):
        return chance.choice((*LEASES, *LEASES, 0, 4))
    if "rev" in field.name:
        return chance.choice((0, 1, 2, scene.revision // 2, scene.revision, scene.revision + 1))
    return chance.choice((2, 60, 3_600) if field.name.lower() == "ttl" else (0, 1, 2, 3))


def string(chance: Random, scene: Scene, entrance: Entrance, field: Field) -> bytes:
    """Return a value for a field of bytes or text."""
    match field.name:
        case "id":
            return b"%x" % _member_id(chance, scene, entrance)
        case "secret":
            return scene.join_secret.encode()
        case "hashedPassword":
            return b64encode(_hash())
        case "key" if field.type is Type.TEXT:
            return public_text(chance.choice(_JOINERS).public_key()).encode()
        case "name" if field.type is Type.BYTES:
            return chance.choice((b"a", b"a/lock", b"b"))
    return chance.choice(_TEXTS.get(field.name, _KEYS))


def near_miss(chance: Random, field: Field) -> bytes | None:
    """Return a value that has its field's inner format, with an extreme in it; None without one."""
    if field.name == "hashedPassword":
        cost = chance.choice((b"00", b"03", b"12", b"20", b"31", b"99", b"-1", b"\xb2\xb2"))
        whole = b"$2%s$%s$" % (chance.choice((b"a", b"a", b"b", b"x", b"")), cost) + _hash()[7:]
        return b64encode(whole[: chance.choice((60, 60, 60, 7, 20, 29))])
    if field.name == "key" and field.type is Type.TEXT:
        other = ed25519.Ed25519PrivateKey.from_private_bytes(bytes(32))
        key = chance.choice((other, ec.derive_private_key(7, ec.SECP521R1()))).public_key()
        text = key.public_bytes(Encoding.PEM, PublicFormat.SubjectPublicKeyInfo)
        at = chance.randrange(28, 60)
        return chance.choice((text, text[:at] + b"B" + text[at + 1 :]))
    return None


def signature(key: bytes, secret: bytes, urls: list[bytes]) -> bytes:
    """Return a joiner's proof that it holds `key`; a wrong one if it does not."""
    holders = [each for each in _JOINERS if public_text(each.public_key()).encode() == key]
    texts = tuple(each.decode(errors="replace") for each in urls)
    claim = claim_of(secret.decode(errors="replace"), texts)
    return sign((holders or _JOINERS)[0], claim).encode()


def _member_id(chance: Random, scene: Scene, entrance: Entrance) -> int:
    running = () if entrance.action == "MemberRemove" else scene.member_ids
    known = (*running, *scene.added_ids * 3, 77)
    return known[int(chance.random() * len(known))]


@cache
def _hash() -> bytes:
    return bcrypt.hashpw(PASSWORD.encode(), b"$2a$04$" + b"." * 22)
