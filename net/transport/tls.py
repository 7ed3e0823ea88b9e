"""TLS for listeners: contexts that follow changes of the certificate files, and client checks.

Files are checked for changes at every new connection (one `stat` each) and on `reload()`. If the
new files cannot be used together, the old ones stay in use, with one warning per change; at the
start unusable files are an error. A connection is checked in its handshake alone: it stays open if
its certificate is revoked, replaced or expires later, as in etcd.

Client certificates are checked as in etcd. A trusted CA file or `client_cert_required` makes them
mandatory; without a file the machine's CA store is used. Allowed common names or allowed host
names (not both) must match the leaf certificate. A chain that contains a revoked serial number is
refused. Sessions are not resumed, so that every connection is checked.
"""

from __future__ import annotations

import os
import ssl
import threading
import time
from collections.abc import Callable, Iterator
from datetime import UTC, datetime
from functools import partial
from hashlib import sha256
from ipaddress import ip_address
from typing import TYPE_CHECKING, Final, cast

import attrs

from net.transport.certificates import (
    Validity,
    certificates_in,
    fault_in,
    key_fingerprint,
    read_pem,
    serial_of,
    shown_chain,
    validity_of,
)
from net.transport.der import DerError
from net.transport.revocation import RevocationListError, revoked_serials

if TYPE_CHECKING:
    from net.observe.telemetry import Logger

ALPN_CLIENT: Final = ("h2", "http/1.1")
"""In order of preference. Some gRPC clients, and proxies before them, offer both; health, metrics
and version are answered on either."""
ALPN_GRPC: Final = ("h2",)
ALPN_HTTP: Final = ("http/1.1",)
DATES_EVERY_S: Final = 3_600
_KEEPING: Final = "cannot use the changed certificate files; keeping the old ones"
_AUTHORITY_REMEDY: Final = (
    "replace the file on all members and clients. If trine certs files made it, run that again "
    "with --authority"
)
_REASONS: Final = {
    "KEY_VALUES_MISMATCH": "the private key does not belong to the certificate",
    "EE_KEY_TOO_SMALL": "its key is too short for OpenSSL: make one of 2048 bits (RSA) or more",
    "CA_KEY_TOO_SMALL": "an authority's key is too short for OpenSSL: make one of 2048 bits (RSA)",
    "CA_MD_TOO_WEAK": "it is signed by SHA-1 or MD5, which OpenSSL refuses: sign it by SHA-256",
}
"""OpenSSL's error names, and what they mean for the person who made the files."""


class TlsConfigError(Exception):
    """The TLS options or files cannot be used; the text is one sentence for the operator."""


@attrs.frozen
class TlsOptions:
    """The files and limits of one listener's TLS; `ciphers` is in OpenSSL's notation (TLS 1.2)."""

    cert_file: str
    key_file: str
    trusted_ca_file: str | None = None
    client_cert_required: bool = False
    crl_file: str | None = None
    allowed_common_names: tuple[str, ...] = ()
    allowed_hostnames: tuple[str, ...] = ()
    min_version: ssl.TLSVersion = ssl.TLSVersion.TLSv1_2
    max_version: ssl.TLSVersion | None = None
    ciphers: str | None = None
    is_pinned: bool = False
    """Whether the other end must present exactly the certificate in `cert_file`."""
    judge: Callable[[CertificateNames], str | None] | None = None
    """One more check of a verified certificate: returns why it is refused, or None."""
    admits_guests: bool = False
    """Whether a connection without any certificate is accepted, as `Role.GUEST`."""
    authority_remedy: str = attrs.field(default=_AUTHORITY_REMEDY, kw_only=True, eq=False)
    """What the log advises if no authority in `trusted_ca_file` is valid."""
    is_automatic: bool = attrs.field(default=False, kw_only=True)
    """Whether the member signs its certificate itself: it encrypts, and proves no identity."""

    @property
    def judges_clients(self) -> bool:
        """Whether a client must present a certificate."""
        return self.client_cert_required or self.trusted_ca_file is not None

    @property
    def files(self) -> tuple[str, ...]:
        """Every file that is read."""
        named = (self.cert_file, self.key_file, self.trusted_ca_file, self.crl_file)
        return tuple(name for name in named if name)


@attrs.frozen
class CertificateNames:
    """The names in a verified client certificate; empty if there was no certificate."""

    common_name: str | None = None
    dns_names: tuple[str, ...] = ()
    addresses: tuple[str, ...] = ()
    others: tuple[str, ...] = ()
    serial: int | None = None
    fingerprint: bytes = b""
    """SHA-256 of the whole certificate."""
    chain: tuple[bytes, ...] = attrs.field(default=(), eq=False, repr=False)
    """Every certificate that the client sent, in DER: its own, and those of its authorities."""

    @property
    def all(self) -> tuple[str, ...]:
        """All subject alternative names."""
        return self.dns_names + self.addresses + self.others

    @property
    def key_fingerprint(self) -> str:
        """The SHA-256 of the certificate's public key, which a renewal keeps."""
        return key_fingerprint(self.chain[0]) if self.chain else ""


@attrs.frozen
class _Loaded:
    context: ssl.SSLContext
    revoked: frozenset[int]
    fingerprint: bytes
    """The SHA-256 of this listener's certificate."""
    validities: tuple[tuple[str, Validity], ...]
    """The validity of the certificates in each file."""


_Stamp = tuple[tuple[int, int, int] | None, ...]


class ServerTls:
    """The TLS settings of one listener.

    Raises TlsConfigError at once if the files are unusable.
    """

    def __init__(
        self,
        options: TlsOptions,
        log: Logger,
        *,
        alpn: tuple[str, ...] = ALPN_CLIENT,
        now_s: Callable[[], float] = time.time,
    ) -> None:
        """`now_s` is the wall clock.

        It shows whether this listener's certificates have expired.
        """
        if options.allowed_common_names and options.allowed_hostnames:
            raise TlsConfigError("allowed common names and allowed host names exclude each other")
        self._options = options
        self._alpn = alpn
        self._log = log
        self._stamp = _stamp(options.files)
        self._loaded = _load(options, alpn)
        self._now_s = now_s
        self._dates_at_s = 0.0
        self._check_dates()

    def context(self) -> ssl.SSLContext:
        """Return the context for a new connection; it has the current content of the files."""
        if _stamp(self._options.files) != self._stamp:
            self.reload()
        if self._now_s() >= self._dates_at_s:
            self._check_dates()
        return self._loaded.context

    def reload(self) -> bool:
        """Read the files again; return false if they are unusable and the old ones stay in use."""
        self._stamp = _stamp(self._options.files)
        try:
            self._loaded = _load(self._options, self._alpn)
        except TlsConfigError as error:
            self._log.warn(_KEEPING, error=str(error))
            return False
        self._log.info("reloaded certificates", cert_file=self._options.cert_file)
        self._check_dates()
        return True

    def refusal(self, names: CertificateNames) -> str | None:
        """Return why a client with this verified certificate is refused.

        None if it is accepted.
        """
        options = self._options
        if self._loaded.revoked:
            revoked = self._revoked_among(names)
            if revoked is not None:
                return revoked
        if options.is_pinned and names.fingerprint != self._loaded.fingerprint:
            return "the certificate is not the cluster's"
        if options.allowed_common_names:
            if names.common_name not in options.allowed_common_names:
                return "the certificate's common name is not allowed"
        elif options.allowed_hostnames and not any(
            _matches(names, hostname) for hostname in options.allowed_hostnames
        ):
            return "the certificate has no allowed host name"
        return None if options.judge is None else options.judge(names)

    @property
    def is_automatic(self) -> bool:
        """Whether this listener's certificate proves no identity."""
        return self._options.is_automatic

    def is_guest(self, names: CertificateNames) -> bool:
        """Whether a client showed no certificate, and may stay as a guest."""
        return self._options.admits_guests and not names.fingerprint

    def judged_key(self, names: CertificateNames) -> str:
        """Return the fingerprint of a client's key if `TlsOptions.judge` checks it; else ""."""
        return "" if self._options.judge is None else names.key_fingerprint

    def _check_dates(self) -> None:
        """Warn if own certificates are expired or not valid yet; repeated hourly while in use."""
        now_s = self._now_s()
        self._dates_at_s = now_s + DATES_EVERY_S
        for file, validity in self._loaded.validities:
            fields = {"file": file}
            if file != self._options.cert_file:
                fields["remedy"] = f"if the clock is right, {self._options.authority_remedy}"
            elif self._options.is_automatic:
                fields["remedy"] = "if the clock is right, restart the member: it makes a new one"
            if now_s >= validity.ends_s:
                self._log.warn("a certificate has expired: connections with it fail; renew it",
                               **fields, expired=_date(validity.ends_s))  # fmt: skip
            elif now_s < validity.begins_s:
                self._log.warn("a certificate is not valid yet: connections with it fail; is this "
                               "machine's clock right?",
                               **fields, begins=_date(validity.begins_s))  # fmt: skip

    def _revoked_among(self, names: CertificateNames) -> str | None:
        """Name the first revoked certificate that the client sent; None if none is revoked."""
        try:
            serials = [serial_of(each) for each in names.chain]
        except DerError as error:
            return f"cannot read a certificate that was shown: {error}"
        if names.serial is not None:
            serials.insert(0, names.serial)
        for serial in serials:
            if serial in self._loaded.revoked:
                return f"certificate serial {serial:x} revoked"
        return None


class DiallingTls:
    """The TLS settings of connections to other members; like a listener, it follows its files.

    Raises TlsConfigError at once if the files are unusable. Any thread may use it.
    """

    def __init__(self, options: TlsOptions, pair: tuple[str, str] | None, log: Logger) -> None:
        """`pair` is as for `dialling_context`."""
        self._load = partial(dialling_context, options, pair)
        self._files = (*options.files, *(pair or ()))
        self._log = log
        self._lock = threading.RLock()
        self._stamp = _stamp(self._files)
        self._context = self._load()

    def context(self) -> ssl.SSLContext:
        """Return the context for a new connection: of the last files that were usable."""
        with self._lock:
            if _stamp(self._files) != self._stamp:
                self.reload()
            return self._context

    def reload(self) -> bool:
        """Read the files again; return false if they are unusable and the old ones stay in use."""
        with self._lock:
            self._stamp = _stamp(self._files)
            try:
                self._context = self._load()
            except TlsConfigError as error:
                self._log.warn(_KEEPING, error=str(error))
                return False
            return True


def certificate_names(sock: ssl.SSLSocket | ssl.SSLObject) -> CertificateNames:
    """Return the names in the verified certificate of the other end."""
    found = sock.getpeercert()
    if not found:
        return CertificateNames()
    # typeshed types each entry as any of three shapes; ssl documents which entry has which.
    subject = cast("tuple[tuple[tuple[str, str], ...], ...]", found.get("subject", ()))
    alternatives = cast("tuple[tuple[str, object], ...]", found.get("subjectAltName", ()))
    common_names = [value for group in subject for kind, value in group if kind == "commonName"]
    names: dict[str, list[str]] = {"DNS": [], "IP Address": [], "": []}
    for kind, name in alternatives:
        # A directory name is a tuple of tuples; it names no host.
        if isinstance(name, str):
            names.get(kind, names[""]).append(name.strip())
    return CertificateNames(
        common_names[-1] if common_names else None,
        tuple(names["DNS"]),
        tuple(names["IP Address"]),
        tuple(names[""]),
        int(str(found["serialNumber"]), 16),
        sha256(sock.getpeercert(binary_form=True) or b"").digest(),
        shown_chain(sock),
    )


def _load(options: TlsOptions, alpn: tuple[str, ...]) -> _Loaded:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.minimum_version = options.min_version
    if options.max_version is not None:
        context.maximum_version = options.max_version
    context.options |= ssl.OP_NO_RENEGOTIATION | ssl.OP_NO_TICKET | ssl.OP_NO_COMPRESSION
    context.num_tickets = 0
    context.set_alpn_protocols(list(alpn))
    if options.ciphers:
        try:
            context.set_ciphers(options.ciphers)
        except ssl.SSLError as error:
            raise TlsConfigError(f"no usable cipher in {options.ciphers!r}") from error
    _load_pair(context, options.cert_file, options.key_file)
    if options.judges_clients:
        _require_clients(context, options.trusted_ca_file)
    if options.admits_guests:
        context.verify_mode = ssl.CERT_OPTIONAL
    return _Loaded(
        context,
        _revoked(options.crl_file),
        fingerprint_of(options.cert_file),
        tuple(_validities(options)),
    )


def _load_pair(context: ssl.SSLContext, cert_file: str, key_file: str) -> None:
    """Load a certificate with its chain, and its key. Raises TlsConfigError."""

    def refuse() -> str:
        # Without this callback OpenSSL would ask for a password at the terminal, and block there.
        raise ValueError("the key is encrypted")

    try:
        context.load_cert_chain(cert_file, key_file, refuse)
    except (OSError, ValueError) as error:
        why = fault_in(cert_file, "certificate") or fault_in(key_file, "private key")
        names = f"{cert_file} and {key_file}"
        raise TlsConfigError(
            f"cannot use certificate and key {names}: {why or _in_words(error)}"
        ) from error


def _in_words(error: Exception) -> str:
    reason = getattr(error, "reason", None)
    return f"{_REASONS[reason]} ({error})" if reason in _REASONS else str(error)


def _validities(options: TlsOptions) -> Iterator[tuple[str, Validity]]:
    for file, has_authorities in ((options.cert_file, False), (options.trusted_ca_file, True)):
        if file and (validity := file_validity(file, has_authorities=has_authorities)):
            yield file, validity


def file_validity(file: str, *, has_authorities: bool) -> Validity | None:
    """Return a file's validity: a chain needs all of its certificates, a CA file only one."""
    try:
        found = [validity_of(each) for each in certificates_in(read_pem(file)[0])]
    except (OSError, DerError):
        # OpenSSL has accepted the file; without readable dates there is nothing to warn about.
        return None
    if not found:
        return None
    if has_authorities:
        return Validity(min(each.begins_s for each in found), max(each.ends_s for each in found))
    return Validity(max(each.begins_s for each in found), min(each.ends_s for each in found))


def _date(seconds: float) -> str:
    return datetime.fromtimestamp(seconds, UTC).isoformat()


def dialling_context(options: TlsOptions, pair: tuple[str, str] | None = None) -> ssl.SSLContext:
    """Return the context for a connection to another member: TLS 1.3, both sides certified.

    `pair` is the certificate and key to present, by default those of the listener. The caller must
    check the names: a member is identified by its certificate, not by its address. Raises
    TlsConfigError. Each call reads the files again, so they may change at any time.

    With automatic certificates it shows none and accepts any, so it reads no file.
    """
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    context.minimum_version = ssl.TLSVersion.TLSv1_3
    if options.is_automatic:
        context.verify_mode = ssl.CERT_NONE
        return context
    cert_file, key_file = pair or (options.cert_file, options.key_file)
    _load_pair(context, cert_file, key_file)
    _require_clients(context, options.trusted_ca_file)
    return context


def fingerprint_of(cert_file: str) -> bytes:
    """Return the SHA-256 of the first certificate in a file. Raises TlsConfigError."""
    try:
        found = certificates_in(read_pem(cert_file)[0])
    except OSError as error:
        raise TlsConfigError(f"cannot read {cert_file}: {error.strerror}") from error
    if not found:
        raise TlsConfigError(f"{cert_file} has no certificate in it")
    return sha256(found[0]).digest()


def _require_clients(context: ssl.SSLContext, trusted_ca_file: str | None) -> None:
    context.verify_mode = ssl.CERT_REQUIRED
    # Go, and with it etcd, accepts any certificate in the file as an anchor, intermediates too.
    context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN
    if trusted_ca_file is None:
        context.load_default_certs(ssl.Purpose.CLIENT_AUTH)
        return
    try:
        text, codec = read_pem(trusted_ca_file)
        if codec:
            context.load_verify_locations(cadata=text)
        else:
            context.load_verify_locations(cafile=trusted_ca_file)
    except (OSError, ValueError) as error:
        why = fault_in(trusted_ca_file, "certificate") or str(error)
        raise TlsConfigError(f"cannot use trusted CA file {trusted_ca_file}: {why}") from error


def _revoked(crl_file: str | None) -> frozenset[int]:
    if crl_file is None:
        return frozenset()
    try:
        with open(crl_file, "rb") as file:
            return revoked_serials(file.read())
    except (OSError, RevocationListError) as error:
        why = error.strerror if isinstance(error, OSError) else error
        raise TlsConfigError(f"cannot use revocation list {crl_file}: {why}") from error


def _stamp(files: tuple[str, ...]) -> _Stamp:
    """Return values that change with a file's content, owner or mode; None for a missing file."""
    stamps: list[tuple[int, int, int] | None] = []
    for name in files:
        try:
            found = os.stat(name)
        except OSError:
            stamps.append(None)
        else:
            stamps.append((found.st_ctime_ns, found.st_size, found.st_ino))
    return tuple(stamps)


def _matches(names: CertificateNames, hostname: str) -> bool:
    """Whether the certificate is valid for `hostname`, an address or a name (RFC 6125, as in Go).

    A wildcard stands for the whole leftmost label. The common name is not considered.
    """
    try:
        wanted = ip_address(hostname.strip("[]"))
    except ValueError:
        pass
    else:
        return any(ip_address(address) == wanted for address in names.addresses)
    host = hostname.rstrip(".").lower()
    _, _, parent = host.partition(".")
    for pattern in names.dns_names:
        name = pattern.rstrip(".").lower()
        if name == host or (parent and name == f"*.{parent}"):
            return True
    return False
