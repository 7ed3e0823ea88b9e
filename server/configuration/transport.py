"""The TLS settings of listeners and of connections between members.

Rule: files are named here, not opened: `server/configuration/preflight.py` checks that they can be
read.
"""

from __future__ import annotations

import os.path
import ssl
from collections.abc import Iterator, Sequence
from typing import Final

from net.transport.listen import ListenUrl
from net.transport.tls import TlsOptions
from server.configuration.ciphers import BROKEN_NAMES, OPENSSL_NAMES, TLS13_NAMES
from server.configuration.parsing import Reader
from server.configuration.settings import Notice
from server.directory import layout

_TLS_VERSIONS: Final = {"TLS1.2": ssl.TLSVersion.TLSv1_2, "TLS1.3": ssl.TLSVersion.TLSv1_3}
_YEARS_MOST: Final = 1000
_CHECKS_OF_PEERS: Final = (
    "peer-client-cert-auth", "peer-trusted-ca-file", "peer-crl-file", "peer-cert-allowed-cn",
    "peer-cert-allowed-hostname", "peer-client-cert-file",
)  # fmt: skip


def client_tls(
    read: Reader, endpoints: Sequence[ListenUrl], data_dir: str = ""
) -> TlsOptions | None:
    """Return the TLS options of listeners for clients; None without a certificate."""
    has_tls = any(endpoint.is_secure for endpoint in endpoints)
    made = _fixtures(data_dir, "client") if has_tls and _is_automatic(read, "") else None
    return _tls(read, prefix="", crl="client-crl-file", has_tls=has_tls, made=made)


def peer_tls(read: Reader, endpoints: Sequence[ListenUrl], data_dir: str = "") -> TlsOptions | None:
    """Return the TLS options between members; None without a certificate."""
    if _is_automatic(read, "peer-"):
        # Also without an https listener: other members may have one.
        return TlsOptions(*_fixtures(data_dir, "peer"), is_automatic=True)
    has_tls = any(endpoint.is_secure for endpoint in endpoints)
    return _tls(read, prefix="peer-", crl="peer-crl-file", has_tls=has_tls)


def self_signed_years(read: Reader) -> int:
    """Return for how long automatic certificates are valid. As in etcd, only they check it."""
    if not (_is_automatic(read, "") or _is_automatic(read, "peer-")):
        return 1
    return read.number("self-signed-cert-validity", least=1, most=_YEARS_MOST)


def automatic_notices(read: Reader) -> Iterator[Notice]:
    """Yield a warning for each flag for automatic certificates, and for what it turns off."""
    for prefix, others in (("", "clients"), ("peer-", "members")):
        flag = f"--{prefix}auto-tls"
        if _is_automatic(read, prefix):
            yield Notice(
                f"automatic certificates encrypt, but prove no identity to {others}",
                {"setting": flag, "instead": f"--{prefix}cert-file, or trine certs"},
            )
        elif read.truth(f"{prefix}auto-tls"):
            yield Notice("this setting has no effect: a certificate is given", {"setting": flag})
    if _is_automatic(read, "peer-"):
        for setting in filter(None, map(read.given, _CHECKS_OF_PEERS)):
            if setting.text not in ("", "false"):
                yield Notice(
                    "this setting has no effect with --peer-auto-tls, as in etcd: members are not "
                    "authenticated",
                    {"setting": setting.origin},
                )


def dial_pair(read: Reader) -> tuple[str, str] | None:
    """Return certificate and key for connections that this member opens, if they are separate."""
    cert_file, key_file = read.text("peer-client-cert-file"), read.text("peer-client-key-file")
    if bool(cert_file) != bool(key_file):
        absent = "peer-client-key-file" if cert_file else "peer-client-cert-file"
        read.fault(
            f"--peer-client-cert-file and --peer-client-key-file belong together: give --{absent}."
        )
        return None
    return (cert_file, key_file) if cert_file else None


def _is_automatic(read: Reader, prefix: str) -> bool:
    is_given = read.text(f"{prefix}cert-file") or read.text(f"{prefix}key-file")
    return read.truth(f"{prefix}auto-tls") and not is_given


def _fixtures(data_dir: str, port: str) -> tuple[str, str]:
    """Return where etcd keeps an automatic certificate and its key: a takeover keeps both."""
    folder = os.path.join(data_dir, layout.FIXTURES, port)
    return os.path.join(folder, "cert.pem"), os.path.join(folder, "key.pem")


def _tls(
    read: Reader, *, prefix: str, crl: str, has_tls: bool, made: tuple[str, str] | None = None
) -> TlsOptions | None:
    cert_file, key_file = made or (read.text(f"{prefix}cert-file"), read.text(f"{prefix}key-file"))
    trusted_ca_file = read.text(f"{prefix}trusted-ca-file") or None
    must_show = read.truth(f"{prefix}client-cert-auth")
    versions, ciphers = _versions(read), _ciphers(read)
    if bool(cert_file) != bool(key_file):
        absent = f"{prefix}key-file" if cert_file else f"{prefix}cert-file"
        read.fault(f"--{prefix}cert-file and --{prefix}key-file belong together: give --{absent}.")
        return None
    if not cert_file:
        if has_tls:
            read.fault(
                f"an https or unixs URL needs a certificate: give --{prefix}cert-file and "
                f"--{prefix}key-file, or an http URL."
            )
        return None
    return TlsOptions(
        cert_file=cert_file,
        key_file=key_file,
        trusted_ca_file=trusted_ca_file,
        # As in etcd: with authorities client certificates are required.
        client_cert_required=must_show or trusted_ca_file is not None,
        crl_file=read.text(crl) or None,
        allowed_common_names=read.items("peer-cert-allowed-cn") if prefix else (),
        allowed_hostnames=read.items(f"{prefix or 'client-'}cert-allowed-hostname"),
        min_version=versions[0],
        max_version=versions[1],
        ciphers=ciphers,
        is_automatic=made is not None,
    )


def _versions(read: Reader) -> tuple[ssl.TLSVersion, ssl.TLSVersion | None]:
    minimum, maximum = read.text("tls-min-version"), read.text("tls-max-version")
    if maximum and minimum > maximum:
        read.fault(f"--tls-min-version={minimum} is above --tls-max-version={maximum}: swap them.")
    return _TLS_VERSIONS[minimum], _TLS_VERSIONS[maximum] if maximum else None


def cipher_notices(read: Reader) -> tuple[Notice, ...]:
    """Return a warning about suites that are left out."""
    broken = ",".join(each for each in read.items("cipher-suites") if each in BROKEN_NAMES)
    return (Notice("insecure cipher suites are left out", {"suites": broken}),) if broken else ()


def _ciphers(read: Reader) -> str | None:
    suites = read.items("cipher-suites")
    known = [OPENSSL_NAMES[suite] for suite in suites if suite in OPENSSL_NAMES]
    for suite in suites:
        if suite in BROKEN_NAMES:
            if not known:
                read.wrong("cipher-suites", f'"{suite}" is insecure: name a suite with AES too')
        elif suite not in OPENSSL_NAMES and suite not in TLS13_NAMES:
            read.wrong("cipher-suites", f'no such suite: "{suite}"')
    if known and read.text("tls-min-version") == "TLS1.3":
        read.wrong("cipher-suites", "TLS 1.3 suites cannot be chosen: remove this flag or TLS1.3")
    return ":".join(dict.fromkeys(known)) or None
