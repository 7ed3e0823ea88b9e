"""Reads certificates, and explains why a certificate or key file cannot be used.

OpenSSL verifies certificates; this module never does. It reads what OpenSSL's Python interface
does not expose (the serial numbers of a whole chain, the validity of our own certificate). Files
are PEM: text with `-----BEGIN ...` at the beginning of a line.
"""

from __future__ import annotations

import _ssl
import re
import ssl
from collections.abc import Iterator
from datetime import UTC, datetime
from hashlib import sha256
from itertools import islice
from typing import Any, Final, Literal, cast

import attrs

from net.transport.der import SEQUENCE, TIMES, DerError, elements, encoded, expect, integer

Kind = Literal["certificate", "private key"]

_VERSION: Final = 0xA0
"""The tag of the version field, which comes first in every certificate that is not version 1."""
_ISSUER_FIELD, _SUBJECT_FIELD = 2, 4
_KEY_FIELD: Final = 5
"""The place of subjectPublicKeyInfo among the fields from the serial number on."""
_BLOCK: Final = re.compile(r"^-----BEGIN ([A-Z0-9 ]+)-----\s", re.MULTILINE)
_ENCRYPTED: Final = ("-----BEGIN ENCRYPTED PRIVATE KEY-----", "Proc-Type: 4,ENCRYPTED")
_CERTIFICATES: Final = re.compile(
    r"^-----BEGIN (?:X509 |TRUSTED )?CERTIFICATE-----\s.*?^-----END [A-Z0-9 ]*CERTIFICATE-----",
    re.MULTILINE | re.DOTALL,
)
_MARKS: Final = (
    (b"\xff\xfe\x00\x00", "utf-32"),
    (b"\x00\x00\xfe\xff", "utf-32"),
    (b"\xff\xfe", "utf-16"),
    (b"\xfe\xff", "utf-16"),
    (b"\xef\xbb\xbf", "utf-8-sig"),
)
"""Byte order marks, and the codecs that remove them."""


@attrs.frozen
class Validity:
    """From when to when a certificate is valid, in seconds since 1970."""

    begins_s: float
    ends_s: float


def serial_of(certificate: bytes) -> int:
    """Return the serial number of a certificate in DER. Raises DerError."""
    return integer(next(_fields(certificate), None))


def validity_of(certificate: bytes) -> Validity:
    """Return when a certificate in DER is valid. Raises DerError."""
    _serial, _algorithm, _issuer, validity, *_ = (*_fields(certificate), *[(0, b"")] * 4)
    times = [_seconds(tag, text) for tag, text in elements(expect(validity, SEQUENCE))]
    if len(times) != 2:
        raise DerError("it has no time of validity")
    return Validity(*times)


def key_fingerprint(certificate: bytes) -> str:
    """Return the SHA-256 of the public key of a certificate in DER; "" if it cannot be read."""
    try:
        key = expect(next(islice(_fields(certificate), _KEY_FIELD, None), None), SEQUENCE)
    except DerError:
        return ""
    return sha256(encoded(SEQUENCE, key)).hexdigest()


def names_as_issuer(certificate: bytes, authority: bytes) -> bool:
    """Whether a certificate that is no root names an authority as its issuer; both in DER."""
    try:
        issuer, own, subject = (
            expect(next(islice(_fields(each), place, None), None), SEQUENCE)
            for each, place in (
                (certificate, _ISSUER_FIELD),
                (certificate, _SUBJECT_FIELD),
                (authority, _SUBJECT_FIELD),
            )
        )
    except DerError:
        return False
    return issuer == subject != own


def shown_chain(sock: ssl.SSLSocket | ssl.SSLObject) -> tuple[bytes, ...]:
    """Return every certificate that the other end sent, in DER, its own certificate first."""
    anything: Any = sock
    if hasattr(sock, "get_unverified_chain"):  # Python 3.13
        return tuple(cast("list[bytes]", anything.get_unverified_chain()))
    # Before 3.13 only the private object has it; `ssl` and `_ssl` are of the same release.
    der: int = cast("Any", _ssl).ENCODING_DER
    chain = cast("list[Any] | None", anything._sslobj.get_unverified_chain())
    return tuple(each.public_bytes(der) for each in chain or ())


def read_pem(path: str) -> tuple[str, str]:
    """Return a PEM file's text, and its encoding: "" for ASCII. Raises OSError.

    OpenSSL, depending on its version, reads only a part of a file with a byte order mark.
    """
    with open(path, "rb") as file:
        data = file.read()
    for mark, codec in _MARKS:
        if data.startswith(mark):
            return data.decode(codec, "replace"), codec
    if b"-\0-\0" in data:
        codec = "utf-16-le" if data[1:2] == b"\0" else "utf-16-be"
        return data.decode(codec, "replace"), codec
    return data.decode("latin-1"), ""


def certificates_in(text: str) -> list[bytes]:
    """Return the certificates of a PEM text in DER; blocks that are not base64 are skipped."""
    found: list[bytes] = []
    for block in _CERTIFICATES.findall(text):
        lines = block.strip().splitlines()
        body = "\n".join((ssl.PEM_HEADER, *lines[1:-1], ssl.PEM_FOOTER))
        try:
            found.append(ssl.PEM_cert_to_DER_cert(body))
        except ValueError:
            continue
    return found


def fault_in(path: str, wanted: Kind) -> str | None:
    """Explain why a file is no usable certificate or key, and what to do; None if it may be.

    An encrypted key is a fault too: a server that starts unattended cannot ask for a password.
    """
    try:
        text, codec = read_pem(path)
    except OSError as fault:
        return f"cannot read {path}: {fault.strerror}"
    if not text.strip():
        return f"{path} is empty"
    kinds = _BLOCK.findall(text)
    if kinds and codec.startswith(("utf-16", "utf-32")):
        return f"{path} is saved as {codec[:6].upper()}: save it as ASCII or UTF-8"
    if not kinds:
        if text[:1] == "\x30":
            return (
                f"{path} is DER or PKCS #12, not PEM: convert it with openssl x509, pkey or pkcs12"
            )
        return f"{path} is not a PEM file: no line begins with -----BEGIN"
    if wanted == "certificate" and not any("CERTIFICATE" in kind for kind in kinds):
        return f"{path} contains no certificate, only: {', '.join(kinds)}"
    if wanted == "private key" and not any("PRIVATE KEY" in kind for kind in kinds):
        return f"{path} contains no private key, only: {', '.join(kinds)}"
    if wanted == "private key" and any(mark in text for mark in _ENCRYPTED):
        return f"{path} is encrypted: decrypt it with: openssl pkey -in {path} -out FILE"
    return None


def _fields(certificate: bytes) -> Iterator[tuple[int, bytes]]:
    """Yield the fields of RFC 5280's TBSCertificate from the serial number on."""
    whole = expect(next(elements(certificate), None), SEQUENCE)
    signed = expect(next(elements(whole), None), SEQUENCE)
    for at, element in enumerate(elements(signed)):
        if at or element[0] != _VERSION:
            yield element


def _seconds(tag: int, text: bytes) -> float:
    """Return a time of RFC 5280 in seconds since 1970. Years 00 to 49 mean 2000 to 2049."""
    if tag not in TIMES:
        raise DerError("it has no time of validity")
    digits = text.decode("ascii", "replace")
    if tag == TIMES[0]:
        digits = f"{'20' if digits[:2] < '50' else '19'}{digits}"
    try:
        moment = datetime.strptime(digits, "%Y%m%d%H%M%SZ")
    except ValueError as fault:
        raise DerError(f"it has a strange time of validity: {digits}") from fault
    return moment.replace(tzinfo=UTC).timestamp()
