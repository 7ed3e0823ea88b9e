"""Makes keys, signatures and X.509 certificates: ECDSA with P-256, as PEM text. No files."""

from collections.abc import Collection
from datetime import UTC, datetime
from hashlib import sha256
from ipaddress import ip_address
from typing import Final, Self, TypeAlias

import attrs
from cryptography import x509
from cryptography.exceptions import InvalidSignature, UnsupportedAlgorithm
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import Encoding, PrivateFormat, PublicFormat
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

from server.trust.errors import TrustError
from server.trust.names import DAY_S

YEAR_S: Final = 365 * DAY_S
AUTHORITY_S: Final = 30 * YEAR_S
SKEW_S: Final = DAY_S
"""A certificate begins this long before it is made: the clocks of other machines may be behind."""

PrivateKey: TypeAlias = ec.EllipticCurvePrivateKey
PublicKey: TypeAlias = ec.EllipticCurvePublicKey


@attrs.frozen
class Issued:
    """What a certificate says; `key` is a fingerprint, and times are seconds since 1970."""

    name: str
    key: str
    hosts: frozenset[str]
    begins_s: float
    ends_s: float


@attrs.frozen
class Authority:
    """A certificate authority: its certificate and its key."""

    certificate: str
    key: PrivateKey

    @classmethod
    def create(cls, key: PrivateKey, now_s: float) -> Self:
        """Return a new authority."""
        name = f"trine-ca-{fingerprint(key.public_key())[:12]}"
        builder = _builder(name, key.public_key(), now_s, AUTHORITY_S, is_authority=True)
        return cls(_signed(builder.issuer_name(_named(name)), key), key)

    @classmethod
    def of(cls, certificate: str, key: PrivateKey) -> Self:
        """Return an existing authority. Raises TrustError."""
        if read_certificate(certificate).key != fingerprint(key.public_key()):
            raise TrustError("the certificate of the authority does not belong to its key")
        return cls(certificate, key)

    def renewed(self, now_s: float) -> Self:
        """Return this authority with new dates. Raises TrustError if Trine did not make it."""
        new = self.create(self.key, now_s)
        if read_certificate(new.certificate).name != read_certificate(self.certificate).name:
            raise TrustError("Trine did not make this authority: renew it with the tool that did")
        # An operator may have appended further authorities to its file.
        _, _, others = self.certificate.partition("-----END CERTIFICATE-----")
        return type(self)(new.certificate + others.lstrip(), self.key)

    def issue(
        self, name: str, key: PublicKey, hosts: Collection[str], now_s: float, ttl_s: int = YEAR_S
    ) -> str:
        """Return a certificate for a client; with `hosts` also for a server at those."""
        issuer = x509.load_pem_x509_certificate(self.certificate.encode()).subject
        builder = _builder(name, key, now_s, ttl_s, is_authority=False).issuer_name(issuer)
        signer = x509.AuthorityKeyIdentifier.from_issuer_public_key(self.key.public_key())
        builder = builder.add_extension(signer, critical=False)
        usages = [ExtendedKeyUsageOID.CLIENT_AUTH]
        if hosts:
            usages.append(ExtendedKeyUsageOID.SERVER_AUTH)
            names = x509.SubjectAlternativeName(map(_alternative, sorted(hosts)))
            builder = builder.add_extension(names, critical=False)
        builder = builder.add_extension(x509.ExtendedKeyUsage(usages), critical=False)
        return _signed(builder, self.key)


def self_signed(key: PrivateKey, hosts: Collection[str], now_s: float, ttl_s: int) -> str:
    """Return a server's certificate that is its own authority, so that clients can trust it."""
    name = f"trine-auto-{fingerprint(key.public_key())[:12]}"
    builder = _builder(name, key.public_key(), now_s, ttl_s, is_authority=True)
    names = x509.SubjectAlternativeName(map(_alternative, sorted(hosts)))
    builder = builder.add_extension(names, critical=False)
    usage = x509.ExtendedKeyUsage([ExtendedKeyUsageOID.SERVER_AUTH])
    return _signed(builder.add_extension(usage, critical=False).issuer_name(_named(name)), key)


def new_key() -> PrivateKey:
    """Return a new private key."""
    return ec.generate_private_key(ec.SECP256R1())


def private_text(key: PrivateKey) -> str:
    """Return a private key as PEM."""
    plain = serialization.NoEncryption()
    return key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, plain).decode()


def public_text(key: PublicKey) -> str:
    """Return a public key as PEM."""
    return key.public_bytes(Encoding.PEM, PublicFormat.SubjectPublicKeyInfo).decode()


def fingerprint(key: PublicKey) -> str:
    """Return the SHA-256 of a public key, as `net.transport.certificates.key_fingerprint` does."""
    return sha256(key.public_bytes(Encoding.DER, PublicFormat.SubjectPublicKeyInfo)).hexdigest()


def read_private(text: str) -> PrivateKey:
    """Return the key that `private_text` was given. Raises TrustError."""
    try:
        key = serialization.load_pem_private_key(text.encode(), None)
    except (ValueError, TypeError, UnsupportedAlgorithm) as error:
        raise TrustError("not an unencrypted private key in PEM") from error
    if not isinstance(key, ec.EllipticCurvePrivateKey):
        raise TrustError("not an ECDSA key, so Trine did not make it")
    return key


def read_public(text: str) -> PublicKey:
    """Return the key that `public_text` was given. Raises TrustError."""
    try:
        return _usable(serialization.load_pem_public_key(text.encode()))
    except (ValueError, UnsupportedAlgorithm) as error:
        raise TrustError("not a public key in PEM") from error


def read_certificate(text: str) -> Issued:
    """Return what a certificate of Trine says. Raises TrustError."""
    hosts: set[str] = set()
    try:
        found = x509.load_pem_x509_certificate(text.encode())
        (name,) = found.subject.get_attributes_for_oid(NameOID.COMMON_NAME)
        key = fingerprint(_usable(found.public_key()))
        for extension in found.extensions:
            if isinstance(extension.value, x509.SubjectAlternativeName):
                hosts.update(extension.value.get_values_for_type(x509.DNSName))
                hosts.update(map(str, extension.value.get_values_for_type(x509.IPAddress)))
    except (ValueError, UnsupportedAlgorithm, x509.InvalidVersion) as error:
        raise TrustError("not a certificate in PEM") from error
    begins, ends = found.not_valid_before_utc, found.not_valid_after_utc
    return Issued(str(name.value), key, frozenset(hosts), begins.timestamp(), ends.timestamp())


def sign(key: PrivateKey, text: str) -> str:
    """Return the signature of a text, in hexadecimal."""
    return key.sign(text.encode(), ec.ECDSA(hashes.SHA256())).hex()


def is_signed(key: PublicKey, text: str, signature: str) -> bool:
    """Whether the holder of a key has signed a text."""
    try:
        key.verify(bytes.fromhex(signature), text.encode(), ec.ECDSA(hashes.SHA256()))
    except (InvalidSignature, ValueError):
        return False
    return True


def _usable(key: object) -> PublicKey:
    if not isinstance(key, ec.EllipticCurvePublicKey) or key.curve.name != "secp256r1":
        raise TrustError("the key is not ECDSA with P-256, so Trine did not make it")
    return key


def _builder(
    name: str, key: PublicKey, now_s: float, ttl_s: int, *, is_authority: bool
) -> x509.CertificateBuilder:
    usage = x509.KeyUsage(
        digital_signature=True, key_cert_sign=is_authority, crl_sign=is_authority,
        content_commitment=False, key_encipherment=False, data_encipherment=False,
        key_agreement=False, encipher_only=False, decipher_only=False,
    )  # fmt: skip
    return (
        x509.CertificateBuilder()
        .subject_name(_named(name))
        .public_key(key)
        .serial_number(x509.random_serial_number())
        .not_valid_before(datetime.fromtimestamp(now_s - SKEW_S, UTC))
        .not_valid_after(datetime.fromtimestamp(now_s + ttl_s, UTC))
        .add_extension(x509.BasicConstraints(is_authority, 0 if is_authority else None), True)
        .add_extension(usage, critical=True)
        .add_extension(x509.SubjectKeyIdentifier.from_public_key(key), critical=False)
    )


def _signed(builder: x509.CertificateBuilder, key: PrivateKey) -> str:
    return builder.sign(key, hashes.SHA256()).public_bytes(Encoding.PEM).decode()


def _named(name: str) -> x509.Name:
    return x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, name)])


def _alternative(host: str) -> x509.GeneralName:
    try:
        return x509.IPAddress(ip_address(host))
    except ValueError:
        return x509.DNSName(host)
