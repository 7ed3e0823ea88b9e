"""JSON Web Tokens: etcd's claims, every method, and each reason to refuse one."""

import hmac
from pathlib import Path

import jwt
import pytest
from cryptography.hazmat.primitives.asymmetric import ec, ed25519, rsa
from cryptography.hazmat.primitives.serialization import (
    Encoding,
    NoEncryption,
    PrivateFormat,
    PublicFormat,
)

from core.auth.permissions import Identity
from net.etcd.jwt_settings import METHODS, JwtSettings
from net.etcd.jwt_tokens import VERIFY_ONLY, JwtError, JwtTokens
from tests.support.certificates import Authority

NOW_S = 1_000_000.0
RSA = rsa.generate_private_key(65537, 2048)
KEYS = {
    "RS": RSA, "PS": RSA, "Ed": ed25519.Ed25519PrivateKey.generate(),
    "ES256": ec.generate_private_key(ec.SECP256R1()),
    "ES384": ec.generate_private_key(ec.SECP384R1()),
    "ES512": ec.generate_private_key(ec.SECP521R1()),
}  # fmt: skip
SHARED = b"a secret that all members know, and which is long enough for the longest hash"


def settings(directory: Path, method: str, *, private: bool = True) -> JwtSettings:
    """Write the keys of a method."""
    both = directory / "private", directory / "public"
    if method.startswith("HS"):
        both[0].write_bytes(SHARED)
        return JwtSettings(method, "", str(both[0]))
    key = KEYS.get(method) or KEYS[method[:2]]
    both[0].write_bytes(key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption()))
    public = key.public_key()
    both[1].write_bytes(public.public_bytes(Encoding.PEM, PublicFormat.SubjectPublicKeyInfo))
    return JwtSettings(method, str(both[1]), str(both[0]) if private else "")


class Clock:
    def __init__(self) -> None:
        self.now_s = NOW_S

    def __call__(self) -> float:
        return self.now_s


@pytest.mark.parametrize("method", METHODS)
def test_a_token_names_its_user_until_its_time_is_over(method: str, tmp_path: Path) -> None:
    clock = Clock()
    tokens = JwtTokens(settings(tmp_path, method), clock)
    text = tokens.sign("änn", 7)
    assert isinstance(text, str)
    assert tokens.identity(text) == Identity("änn", 7)
    clock.now_s += 299
    assert tokens.identity(text) == Identity("änn", 7)
    clock.now_s += 2
    assert tokens.identity(text) is None


def test_a_public_key_accepts_tokens_and_issues_none(tmp_path: Path) -> None:
    text = JwtTokens(settings(tmp_path, "RS256"), Clock()).sign("ann", 7)
    reader = JwtTokens(settings(tmp_path, "RS256", private=False), Clock())
    assert isinstance(text, str)
    assert reader.identity(text) == Identity("ann", 7)
    assert reader.sign("ann", 7) == VERIFY_ONLY


def test_a_token_that_another_key_or_method_signed_is_refused(tmp_path: Path) -> None:
    tokens = JwtTokens(settings(tmp_path, "RS256"), Clock())
    claims = {"username": "root", "revision": 7, "exp": NOW_S + 60}
    public = (tmp_path / "public").read_bytes()
    forged = [
        jwt.encode(claims, rsa.generate_private_key(65537, 2048), "RS256"),
        jwt.encode(claims, RSA, "RS512"),
        jwt.encode(claims, "", "none"),
        jwt.api_jws.PyJWS().encode(b"[]", RSA, "RS256"),
        "a.b.c", "", "....",
    ]  # fmt: skip
    assert public
    assert [tokens.identity(text) for text in forged] == [None] * len(forged)


@pytest.mark.parametrize(
    "claims",
    [
        {"revision": 7},
        {"username": "ann"},
        {"username": 1, "revision": 7},
        {"username": "ann", "revision": "7"},
        {"username": "ann", "revision": 7, "exp": "never"},
        {"username": "ann", "revision": 7, "nbf": NOW_S + 60},
    ],
)
def test_a_token_without_etcds_claims_is_refused(claims: dict[str, object], tmp_path: Path) -> None:
    tokens = JwtTokens(settings(tmp_path, "HS256"), Clock())
    assert tokens.identity(jwt.encode(claims, SHARED, "HS256")) is None


def test_a_token_without_an_end_is_accepted_as_on_etcd(tmp_path: Path) -> None:
    tokens = JwtTokens(settings(tmp_path, "HS256"), Clock())
    claims = {"username": "ann", "revision": 7.0, "iat": NOW_S + 9_999, "aud": "others"}
    assert tokens.identity(jwt.encode(claims, SHARED, "HS256")) == Identity("ann", 7)


def test_keys_that_cannot_be_used_are_refused_by_what_is_wrong(tmp_path: Path) -> None:
    (tmp_path / "one").mkdir()
    (tmp_path / "two").mkdir()
    rs, es = settings(tmp_path / "one", "RS256"), settings(tmp_path / "two", "ES256")
    cases = {
        "it names no key": JwtSettings("RS256"),
        "has no key for RS256": JwtSettings("RS256", es.public_key_file),
        "do not belong together": JwtSettings(
            "PS256", settings(tmp_path, "RS256").public_key_file, rs.private_key_file
        ),
    }
    KEYS["RS"] = rsa.generate_private_key(65537, 2048)
    settings(tmp_path, "RS256")
    for text, wrong in cases.items():
        with pytest.raises(JwtError, match=text):
            JwtTokens(wrong)
    with pytest.raises(FileNotFoundError):
        JwtTokens(JwtSettings("RS256", str(tmp_path / "absent")))


@pytest.mark.parametrize("header", [b"[" * 5001, b'{"a":' * 33, "[".encode("utf-16-le") * 3000])
def test_a_deep_header_is_refused_before_it_is_parsed(header, tmp_path, monkeypatch) -> None:
    tokens = JwtTokens(settings(tmp_path, "HS256"), Clock())
    monkeypatch.delattr(jwt, "decode")
    assert tokens.identity(jwt.utils.base64url_encode(header).decode() + ".e30.AAAA") is None


@pytest.mark.parametrize(
    ("claims", "identity"),
    [
        ('"ann","revision":1e20', Identity("ann", 2**64 - 1)),
        ('"ann","revision":' + "9" * 400, Identity("ann", 2**64 - 1)),
        *((f'"ann","revision":{each}', None) for each in ("-1", "1e999", "NaN", "true")),
        ('"ann","revision":1,"exp":NaN', None),
        ('"\\ud800","revision":1', None),
    ],
    ids=lambda value: str(value)[:30],
)
def test_signed_claims_fit_a_command_or_are_refused(claims, identity, tmp_path) -> None:
    text = jwt.api_jws.PyJWS().encode(f'{{"username":{claims}}}'.encode(), SHARED, "HS256")
    assert JwtTokens(settings(tmp_path, "HS256"), Clock()).identity(text) == identity


def test_a_certificate_serves_as_the_public_key(tmp_path: Path) -> None:
    files = Authority(tmp_path, "ca").issue("signer", "127.0.0.1")
    text = JwtTokens(JwtSettings("ES256", "", files.key_file), Clock()).sign("ann", 7)
    assert isinstance(text, str)
    reader = JwtTokens(JwtSettings("ES256", files.cert_file, ""), Clock())
    assert reader.identity(text) == Identity("ann", 7)


@pytest.mark.parametrize("bits", [256, 384, 512])
def test_a_key_file_serves_as_a_shared_secret_with_all_its_bytes(tmp_path: Path, bits: int) -> None:
    path = settings(tmp_path, "RS256").private_key_file
    text = JwtTokens(JwtSettings(f"HS{bits}", "", path), Clock()).sign("ann", 7)
    assert isinstance(text, str)
    signed, _, signature = text.encode().rpartition(b".")
    expected = hmac.digest(Path(path).read_bytes(), signed, f"sha{bits}")
    assert jwt.utils.base64url_decode(signature) == expected
