"""Draws how a client begins TLS: version, certificate and names, and where it breaks off."""

import datetime
import socket
import ssl
from contextlib import suppress
from pathlib import Path
from random import Random

import trustme
from attrs import evolve, frozen

from tests.entrances import extremes
from tests.entrances.decoys import HOST
from tests.entrances.scene import USERS

NO_CERTIFICATE = "none"
_ODD_NAMES = {"unicode": "\u2603\n\x1b[2J", "nul": "root\0x", "long": "n" * 64}
_ODD_CERTIFICATES = (NO_CERTIFICATE, "foreign", "expired", "chained", "wide", *_ODD_NAMES)
_SERVER_NAMES = (None, "trine", "xn--n3h.example", ".".join(["a" * 61] * 4))
_PROTOCOLS = ((), ("h2",), ("http/1.1",), ("odd",), ("a" * 255, *["b"] * 2_000, "h2"))
_VERSIONS = (ssl.TLSVersion.TLSv1_3, ssl.TLSVersion.TLSv1_3, ssl.TLSVersion.TLSv1_2)
_WIDE_NAMES = 1_500
_SPOILINGS = ("cut", "cut", "damaged", "whole")


@frozen
class Handshake:
    """What a client offers. Its bytes differ in each attempt, so this is a recipe."""

    certificate: str
    """A user's name, "" for one without a common name, or one of the odd ones."""
    version: ssl.TLSVersion = ssl.TLSVersion.TLSv1_3
    protocols: tuple[str, ...] = ()
    server_name: str | None = None
    last_flight: int = 0
    """For `break_off`: which of the client's flights is spoiled, from 0."""
    spoiling: str = "whole"
    seed: float = 0.0

    def __str__(self) -> str:
        return f"{self.version.name}, certificate {self.certificate!r}"


def whole(chance: Random, user: str, protocol: str, *, is_odd: bool) -> Handshake:
    """Return the handshake before a request."""
    usual = Handshake(user, chance.choice(_VERSIONS), chance.choice(((), (protocol,))))
    if not is_odd or chance.random() < 0.7:
        return usual
    return evolve(
        usual,
        certificate=chance.choice((user, *_ODD_CERTIFICATES)),
        protocols=chance.choice((usual.protocols, *_PROTOCOLS)),
        server_name=chance.choice(_SERVER_NAMES),
    )


def broken(chance: Random, *, is_odd: bool) -> Handshake:
    """Return a handshake that no request follows. An ordinary one ends in its first flight."""
    if not is_odd:
        return Handshake("root", spoiling="cut", seed=chance.random())
    return Handshake(
        chance.choice((*USERS, *_ODD_CERTIFICATES)),
        chance.choice(_VERSIONS),
        chance.choice(_PROTOCOLS),
        chance.choice(_SERVER_NAMES),
        chance.randrange(2),
        chance.choice(_SPOILINGS),
        chance.random(),
    )


def break_off(sock: socket.socket, context: ssl.SSLContext, handshake: Handshake) -> None:
    """Shake hands up to the last flight, and send that spoiled. Raises OSError."""
    incoming, outgoing = ssl.MemoryBIO(), ssl.MemoryBIO()
    tls = context.wrap_bio(incoming, outgoing, server_hostname=handshake.server_name)

    def flight() -> bytes:
        while True:
            with suppress(ssl.SSLWantReadError):
                tls.do_handshake()
            if outgoing.pending:
                return outgoing.read()
            if not (data := sock.recv(1 << 16)):
                raise ConnectionResetError
            incoming.write(data)

    for _ in range(handshake.last_flight):
        sock.sendall(flight())
    data, chance = flight(), Random(handshake.seed)
    if handshake.spoiling == "cut":
        data = data[: chance.choice((1, 3, 5, 6, 1 + int(chance.random() * (len(data) - 1))))]
    elif handshake.spoiling == "damaged":
        data = extremes.damaged(chance, data)
    sock.sendall(data)


class Wallet:
    """The authority of clients, the members' certificate, and all that clients may show."""

    def __init__(self, directory: Path) -> None:
        directory.mkdir()
        self._directory = directory
        authority = trustme.CA()
        authority.cert_pem.write_to_path(directory / "ca.pem")
        past = datetime.datetime(2001, 1, 1, tzinfo=datetime.UTC)
        names = {**{user: user or None for user in USERS}, **_ODD_NAMES}
        issued = {
            **{file: authority.issue_cert(HOST, common_name=name) for file, name in names.items()},
            "server": authority.issue_cert(HOST),
            "foreign": trustme.CA().issue_cert(HOST, common_name="root"),
            "expired": authority.issue_cert(HOST, common_name="root", not_after=past),
            "chained": authority.create_child_ca().issue_cert(HOST, common_name="few"),
            "wide": authority.issue_cert(*(f"n{n}.example" for n in range(_WIDE_NAMES))),
        }
        for name, leaf in issued.items():
            leaf.private_key_and_cert_chain_pem.write_to_path(self._file(name))

    @property
    def flags(self) -> list[str]:
        """What a member needs in order to ask for these certificates."""
        own, authority = self._file("server"), self._directory / "ca.pem"
        return [f"--cert-file={own}", f"--key-file={own}", f"--trusted-ca-file={authority}"]

    def context(self, handshake: Handshake, instead: tuple[Path, Path] | None) -> ssl.SSLContext:
        """Return a client's context. `instead`: certificate and key that stand in for a user's."""
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
        context.maximum_version = handshake.version
        if handshake.protocols:
            context.set_alpn_protocols(handshake.protocols)
        if instead is not None and handshake.certificate in USERS:
            context.load_cert_chain(*instead)
        elif handshake.certificate != NO_CERTIFICATE:
            context.load_cert_chain(self._file(handshake.certificate))
        return context

    def _file(self, name: str) -> Path:
        return self._directory / f"of-{name}.pem"
