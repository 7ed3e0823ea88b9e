"""Tells by its first bytes how kube-apiserver has encoded a value.

Rule: pure, and in constant time.
"""

import re
from enum import Enum
from typing import Final

import attrs

PROTOBUF_MAGIC: Final = b"k8s\0"
CBOR_MAGIC: Final = b"\xd9\xd9\xf7"
"""Tag 55799, "self-described CBOR"."""

# A colon ends the name of the key, but k3s and RKE2 put a time of day into the names of theirs.
_ENCRYPTED: Final = re.compile(
    rb"k8s:enc:([a-z0-9]{1,32}):v[0-9]{1,3}:"
    rb"([^:]{0,253}T\d\d:\d\d:\d\d(?:Z|[+-]\d\d:\d\d)|[^:]{0,253}):"
)
_JSON: Final = re.compile(rb"[ \t\r\n]{0,64}\{")


class Encoding(Enum):
    """The form of a stored value."""

    PROTOBUF = "protobuf"
    JSON = "JSON"
    CBOR = "CBOR"
    ENCRYPTED = "encrypted"
    PLAIN = "plain"


@attrs.frozen
class Encryption:
    """How kube-apiserver has encrypted a value. Values with one prefix need the same key."""

    provider: str
    key_name: str
    prefix: bytes


def encoding_of(value: bytes) -> Encoding:
    """Return what a value begins as; the rest of it may be damaged."""
    if value.startswith(PROTOBUF_MAGIC):
        return Encoding.PROTOBUF
    if value.startswith(CBOR_MAGIC):
        return Encoding.CBOR
    if _ENCRYPTED.match(value):
        return Encoding.ENCRYPTED
    return Encoding.JSON if _JSON.match(value) else Encoding.PLAIN


def encryption_of(value: bytes) -> Encryption | None:
    """Return provider and key of an encrypted value. For KMS the name is that of the plugin."""
    found = _ENCRYPTED.match(value)
    if found is None:
        return None
    return Encryption(found[1].decode(), found[2].decode("utf-8", "replace"), found[0])
