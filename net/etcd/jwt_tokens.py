"""JSON Web Tokens, with etcd's claims: `username`, `revision` (of auth) and `exp`.

Any member with the public key accepts them, also after a restart. A change of users outdates them,
so clients log in again. A member that has only the public key accepts tokens, but issues none.

Trine adds the claim `stamp`, which changes with the user's password. It tells nothing about the
password: it is a digest of the salted hash.
"""

import math
import time
from collections import OrderedDict
from collections.abc import Callable
from hashlib import new as new_hash, sha256
from typing import Any, NamedTuple, TypeGuard
from warnings import filterwarnings

import jwt
from cryptography.exceptions import UnsupportedAlgorithm
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat
from cryptography.x509 import load_pem_x509_certificate
from jwt.algorithms import get_default_algorithms
from jwt.types import Options
from jwt.utils import base64url_decode
from jwt.warnings import InsecureKeyLengthWarning

from core.auth.permissions import Identity
from core.model.errors import UNKNOWN, Failure
from net.etcd.jwt_settings import JwtSettings

VERIFY_ONLY = Failure(UNKNOWN, "auth: token signing attempted with verify-only key")
KNOWN_MAX = 1_000
"""How many verified tokens are cached."""
HEADER_BRACKETS_MAX = 32
"""The header is parsed before the signature is checked, by recursion. It needs one bracket."""
_REVISION_MAX = (1 << 64) - 1


class JwtError(Exception):
    """The keys cannot be used; the text is a sentence for the operator."""


_SIGNATURE_ONLY: Options = {
    "verify_exp": False, "verify_nbf": False, "verify_iat": False, "verify_aud": False,
    "verify_iss": False, "verify_sub": False, "verify_jti": False,
}  # fmt: skip
"""The library checks only the signature. `JwtTokens` checks the claims, with its own clock."""

# etcd takes short keys too.
filterwarnings("ignore", category=InsecureKeyLengthWarning)


class _Claims(NamedTuple):
    identity: Identity
    ends_s: float
    stamp: object


class JwtTokens:
    """Signs and accepts tokens. `sign` may run in another thread."""

    def __init__(self, settings: JwtSettings, now_s: Callable[[], float] = time.time) -> None:
        """Read the keys. Raises JwtError and OSError."""
        self._method = settings.method
        self._ttl_s = settings.ttl_s
        self._now_s = now_s
        self._known: OrderedDict[str, _Claims] = OrderedDict()
        is_shared = settings.method.startswith("HS")
        self._private = private = _key(settings.method, settings.private_key_file)
        given = None if is_shared else _key(settings.method, settings.public_key_file)
        self._public: Any = given  # any: each method has keys of its own type
        if private is not None:
            self._public = private if is_shared else _public_half(private)
        if self._public is None:
            raise JwtError("it names no key: add priv-key=FILE")
        if given is not None and given != self._public:
            raise JwtError("pub-key and priv-key do not belong together")

    def identity(self, text: str) -> Identity | None:
        """Return the user that a token names; None for one that is forged or too old."""
        claims = self._known.get(text)
        if claims is None:
            claims = self._read(text)
            if claims is None:
                return None
            self._known[text] = claims
            if len(self._known) > KNOWN_MAX:
                self._known.popitem(last=False)
        if self._now_s() >= claims.ends_s:
            del self._known[text]
            return None
        return claims.identity

    def sign(self, user: str, auth_revision: int, password_hash: bytes = b"") -> str | Failure:
        """Return a token for a user."""
        if self._private is None:
            return VERIFY_ONLY
        claims = {
            "username": user,
            "revision": auth_revision,
            "exp": int(self._now_s() + self._ttl_s),
        }
        if password_hash:
            claims["stamp"] = _stamp(password_hash)
        return jwt.encode(claims, self._private, algorithm=self._method)

    def is_for(self, text: str, password_hash: bytes) -> bool:
        """Whether a token that `identity` has just accepted was given for this password."""
        return self._known[text].stamp == _stamp(password_hash)

    def _read(self, text: str) -> _Claims | None:
        if not _has_plain_header(text):
            return None
        try:
            claims = jwt.decode(text, self._public, [self._method], options=_SIGNATURE_ONLY)
        except jwt.InvalidTokenError:
            return None
        user, revision = claims.get("username"), claims.get("revision")
        ends_s, begins_s = claims.get("exp", math.inf), claims.get("nbf", 0)
        if not (_is_name(user) and _is_number(revision) and 0 <= revision < math.inf):
            return None
        if not (_is_number(ends_s) and _is_number(begins_s)) or self._now_s() < begins_s:
            return None
        # Outside issuers use a huge revision, so that no change of users ends their tokens.
        return _Claims(
            Identity(user, min(int(revision), _REVISION_MAX)), ends_s, claims.get("stamp")
        )


def _stamp(password_hash: bytes) -> str:
    return sha256(password_hash).hexdigest()[:16]


def _has_plain_header(text: str) -> bool:
    try:
        header = base64url_decode(text.encode("ascii").partition(b".")[0])
    except ValueError:
        return False
    return header.count(b"[") + header.count(b"{") <= HEADER_BRACKETS_MAX


def _is_name(value: object) -> TypeGuard[str]:
    """Whether a claim is text that UTF-8 can hold; JSON can spell half of a surrogate pair."""
    return isinstance(value, str) and value.encode(errors="replace").decode() == value


def _is_number(value: object) -> TypeGuard[float]:
    return type(value) is int or (type(value) is float and not math.isnan(value))


def _key(method: str, path: str) -> Any:  # any: each method has keys of its own type
    """Return the key in a file; None without one. Raises JwtError and OSError."""
    if not path:
        return None
    with open(path, "rb") as file:
        data = file.read()
    try:
        if method.startswith("HS"):
            # As in etcd, any file is a secret. PyJWT refuses one that looks like a key, but HMAC
            # itself replaces a secret that is longer than a block by its hash.
            digest = new_hash(f"sha{method[2:]}", data)
            data = digest.digest() if len(data) > digest.block_size else data
        elif b"-----BEGIN CERTIFICATE-----" in data and b" KEY-----" not in data:
            key = load_pem_x509_certificate(data).public_key()
            data = key.public_bytes(Encoding.PEM, PublicFormat.SubjectPublicKeyInfo)
        return get_default_algorithms()[method].prepare_key(data)
    except (ValueError, TypeError, UnsupportedAlgorithm, jwt.InvalidKeyError) as error:
        raise JwtError(f"{path} has no key for {method}: {error}") from error


def _public_half(private: Any) -> Any:
    if not hasattr(private, "public_key"):
        raise JwtError("priv-key names a public key")
    return private.public_key()
