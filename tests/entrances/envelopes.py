"""Draws what surrounds a message: tokens, headers, targets and framing, of HTTP/1.1 and gRPC."""

import gzip
import hmac
import json
from base64 import urlsafe_b64encode
from random import Random
from urllib.parse import quote_from_bytes

from tests.entrances.extremes import DIGITS, NUMBERS, TEXTS, filling
from tests.entrances.scene import JWT_KEY, Scene

Headers = list[tuple[bytes, bytes]]

_OF_GRPC = (
    b"grpc-timeout", b"grpc-timeout", b"grpc-timeout", b"grpc-encoding", b"grpc-accept-encoding",
    b"content-type", b"content-length", b"te", b"hasleader", b"client-api-version", b"user-agent",
    b"grpcgateway-accept", b"odd-bin", b":authority", b":method", b":path", b":scheme",
)  # fmt: skip
_OF_HTTP = (
    b"Content-Length", b"Content-Length", b"Transfer-Encoding", b"Content-Type", b"Host",
    b"Origin", b"Accept", b"Accept-Encoding", b"Expect", b"Upgrade", b"Connection", b"TE",
    b"Grpc-Timeout", b"Grpc-Timeout", b"Grpc-Metadata-Hasleader", b"Grpc-Metadata-Odd-Bin",
    b"Grpc-Metadata-Client-Api-Version", b"X-HTTP-Method-Override", b"X-Etcd-Cluster-ID",
)  # fmt: skip
_WORDS = (
    b"true", b"gzip", b"chunked", b"trailers", b"100-continue", b"websocket", b"h2c", b"GET",
    b"application/grpc+json", b"application/x-www-form-urlencoded", b"[::1", b"3.5",
)  # fmt: skip
_PARAMETERS = (b"exclude", b"verbose", b"serializable", b"linearizable", b"history", b"pretty")
_METHODS = (b"GET", b"POST", b"HEAD", b"OPTIONS", b"PUT", b"DELETE", b"CONNECT", b"PRI", b"get")
_BOMB_BYTES = 64 << 20


def odd_token(chance: Random, scene: Scene) -> bytes:
    """Return a token that is forged, or well signed with odd claims."""
    real = scene.logins.get("few", "abcdefghijklmnop.1").encode()
    match chance.randrange(5):
        case 0:
            return chance.choice((b"", b"Bearer ", real, real[:-1])) + _odd(chance)
        case 1:
            return real.rpartition(b".")[0] + b"." + chance.choice((_odd(chance), b"999999999"))
        case 2:
            return _signed(_odd_json(chance), b"{}")
    claims = {b"username": b'"few"', b"revision": b"%d" % scene.auth_revision, b"exp": b"9e9"}
    header = {b"alg": b'"HS256"', b"typ": b'"JWT"'}
    if chance.random() < 0.75:
        claims[chance.choice((*claims, b"revision", b"nbf"))] = _odd_json(chance)
    else:
        header[chance.choice((*header, b"kid", b"crit", b"b64"))] = _odd_json(chance)
    return _signed(_object(header), _object(claims))


def grpc_headers(chance: Random, path: str, token: bytes, *, is_odd: bool) -> Headers:
    """Return the headers of a call."""
    headers = {
        b":method": b"POST", b":scheme": b"http", b":path": path.encode(), b":authority": b"trine",
        b"content-type": b"application/grpc", b"te": b"trailers",
    }  # fmt: skip
    if token:
        headers[chance.choice((b"token", b"token", b"authorization"))] = token
    if is_odd:
        name = chance.choice(_OF_GRPC)
        headers[name] = _odd_header(chance, name)
    return list(headers.items())


def grpc_framed(chance: Random, messages: list[bytes], headers: Headers, *, is_odd: bool) -> bytes:
    """Return the messages with their prefixes; may add a header for compression."""
    if not is_odd:
        return b"".join(b"\0" + len(each).to_bytes(4) + each for each in messages)
    message = messages[0]
    if chance.random() < 0.5:
        size = chance.choice((0, len(message), len(message) + 1, 1 << 31, (1 << 32) - 1))
        whole = bytes([chance.choice((0, 0, 1, 2, 255))]) + size.to_bytes(4) + message
        return chance.choice((whole, whole, whole * 2, whole[:3], b""))
    headers.append((b"grpc-encoding", b"gzip"))
    packed = gzip.compress(bytes(_BOMB_BYTES) if chance.random() < 0.05 else message, 1, mtime=0)
    packed = chance.choice((packed, packed, packed[:-3], packed + b"rest", packed[:50] * 300))
    return b"\1" + len(packed).to_bytes(4) + packed


def http(chance: Random, method: bytes, path: str, token: bytes, body: bytes, *, odd: int) -> bytes:
    """Return a whole request, with `odd` oddities outside its body."""
    target, version = path.encode(), b"HTTP/1.1"
    headers = {b"Host": b"trine", b"Connection": b"close", b"Content-Length": b"%d" % len(body)}
    if token:
        headers[chance.choice((b"Authorization",) * 3 + (b"Grpc-Metadata-Token",))] = token
    for _ in range(odd):
        match chance.randrange(10):
            case 0:
                method = chance.choice(_METHODS)
            case 1:
                version = chance.choice((b"HTTP/1.0", b"HTTP/2.0", b"HTTP/1." + _odd(chance)))
            case 2 | 3 | 4:
                target = _odd_target(chance, target)
            case 5:
                headers.pop(b"Content-Length", None)
                headers[b"Transfer-Encoding"] = b"chunked"
                size = _odd(chance) if chance.random() < 0.5 else b"%x" % len(body)
                body = b"%s\r\n%s\r\n0\r\n\r\n" % (size, body)
            case _:
                name = chance.choice(_OF_HTTP)
                headers[name] = _odd_header(chance, name)
    lines = [b" ".join((method, target, version)), *map(b": ".join, headers.items())]
    return b"\r\n".join((*lines, b"", body))


def _odd_target(chance: Random, path: bytes) -> bytes:
    odd = _odd(chance)
    odd = quote_from_bytes(odd).encode() if chance.random() < 0.7 else odd
    parameter = chance.choice(_PARAMETERS) + b"=" + chance.choice((odd, odd, b"true", b"day"))
    return chance.choice(
        (
            path + b"?" + parameter,
            path + b"?verbose&" + parameter,
            path + b"?" + b"&".join([parameter[:20]] * 700),
            path + b"/" + odd,
            path + b"#" + odd,
            path.replace(b"/v3/", b"/v3beta/"),
            chance.choice((b"/", b"//", b"//[", b"//]", b"*", b"/..", b"x:")) + path[1:],
            b"//" + odd + path,
        )
    )


def _odd_header(chance: Random, name: bytes) -> bytes:
    if name.lower() == b"grpc-timeout":
        amount = chance.choice((b"0", b"1", b"99999999", _odd(chance), _odd(chance)))
        return amount + chance.choice((b"H", b"S", b"m", b"u", b"n", b""))
    return chance.choice(_WORDS) if chance.random() < 0.3 else _odd(chance)


def _odd(chance: Random) -> bytes:
    number = b"%d" % chance.choice(NUMBERS)
    long = filling(chance, chance.choice((300, 8_000, 15_000, 60_000, 70_000)))
    text, digits = chance.choice(TEXTS), chance.choice(DIGITS)
    return chance.choice((text, text, digits, digits, digits, number, number, long))


def _odd_json(chance: Random) -> bytes:
    text = json.dumps(_odd(chance).decode(errors="surrogateescape")).encode()
    depth = chance.choice((1, 900, 5_000))
    others = (b"null", b"true", b"NaN", b"Infinity", b"1e999", b"0.5", b"9" * 400, b"9" * 4_400)
    number = b"%d" % chance.choice(NUMBERS)
    return chance.choice((text, number, chance.choice(others), b"[" * depth + b"]" * depth))


def _object(members: dict[bytes, bytes]) -> bytes:
    return b"{" + b",".join(b'"%s":%s' % each for each in members.items()) + b"}"


def _signed(header: bytes, claims: bytes) -> bytes:
    text = b".".join(urlsafe_b64encode(each).rstrip(b"=") for each in (header, claims))
    return text + b"." + urlsafe_b64encode(hmac.digest(JWT_KEY, text, "sha256")).rstrip(b"=")
