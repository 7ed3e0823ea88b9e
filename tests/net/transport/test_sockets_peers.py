"""Members can always connect, however many clients and non-members try."""

import socket
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat

from net.transport.listen import Listener, ListenUrl, Role, listen
from net.transport.sockets import MEMBER_HANDSHAKES_MAX, EpollSockets
from net.transport.tls import ServerTls, TlsOptions
from tests.support.certificates import Authority, Files, client_context
from tests.support.loopback import Lines


@pytest.fixture
def stack() -> ExitStack:
    return ExitStack()


def dialled(stack: ExitStack, listener: Listener) -> socket.socket:
    """A connection to a listener, closed with the stack."""
    return stack.enter_context(
        socket.create_connection(("127.0.0.1", listener.url.port), timeout=5)
    )


def turn(sockets: EpollSockets, until: Callable[[], bool]) -> bool:
    """Poll until a condition holds; return False if it does not soon."""
    for _ in range(500):
        if until():
            return True
        sockets.poll(0.01)
    return False


def test_strangers_that_never_shake_hands_are_few_at_a_time(
    stack: ExitStack, tmp_path: Path
) -> None:
    files = Authority(tmp_path).issue("m1", "127.0.0.1")
    lines = Lines()
    tls = ServerTls(TlsOptions(files.cert_file, files.key_file), lines.log, alpn=())
    peers = listen(ListenUrl("https", "127.0.0.1", 0), Role.PEER, tls=tls)
    sockets = EpollSockets([peers], lines.log)
    with stack:
        silent = [dialled(stack, peers) for _ in range(MEMBER_HANDSHAKES_MAX + 1)]
        sockets.poll(0.1)
        message = "closed a connection: too many open handshakes"
        assert turn(sockets, lambda: lines.having(message) > 0)
        assert silent[-1].recv(1) == b""
        silent[0].close()
        assert turn(sockets, lambda: lines.having("rejected connection on TLS listener") > 0)
        assert [line[:16] for line in lines.lines if "rejected" in line] == ['{"level":"debug"']
        late = dialled(stack, peers)
        sockets.poll(0.1)
        late.settimeout(0.05)
        with pytest.raises(TimeoutError):
            late.recv(1)
    sockets.close()


def test_as_many_clients_as_allowed_leave_the_door_open_for_members(stack: ExitStack) -> None:
    lines = Lines()
    clients = listen(ListenUrl("http", "127.0.0.1", 0))
    peers = listen(ListenUrl("http", "127.0.0.1", 0), Role.PEER)
    sockets = EpollSockets([clients, peers], lines.log, connections_max=3)
    with stack:
        for _ in range(5):
            dialled(stack, clients)
        assert turn(sockets, lambda: lines.having("new connections wait: accepting is paused") > 0)
        dialled(stack, peers)
        found: list[Role] = []

        def came() -> bool:
            while (link := sockets.accept()) is not None:
                found.append(link.peer.role)
            return Role.PEER in found

        assert turn(sockets, came)
        assert found.count(Role.CLIENT) == 3
    sockets.close()


@pytest.mark.parametrize(
    "names",
    [b"\x82\x02\xff\xfe", b"\x86\x01\xff", b"\x87\x03abc"],
    ids=["host not in UTF-8", "URI not in UTF-8", "address of 3 bytes"],
)
def test_a_trusted_certificate_with_an_unreadable_name_is_rejected(
    names: bytes, tmp_path: Path
) -> None:
    authority, lines = Authority(tmp_path), Lines()
    own, odd = authority.issue("m1", "127.0.0.1"), signed_with(names, tmp_path)
    options = TlsOptions(
        own.cert_file, own.key_file, trusted_ca_file=odd.cert_file, allowed_hostnames=("10.0.0.1",)
    )
    peers = listen(
        ListenUrl("https", "127.0.0.1", 0), Role.PEER, tls=ServerTls(options, lines.log, alpn=())
    )
    context = client_context(authority.ca_file, odd)
    with (
        closing(EpollSockets([peers], lines.log)) as sockets,
        ExitStack() as stack,
        ThreadPoolExecutor(1) as pool,
    ):
        shaken = pool.submit(
            context.wrap_socket, dialled(stack, peers), server_hostname="127.0.0.1"
        )
        assert turn(sockets, lambda: lines.having("rejected connection on TLS listener") > 0)
        shaken.result().close()
        assert sockets.accept() is None


def signed_with(names: bytes, directory: Path) -> Files:
    """Write a self-signed certificate with these alternative names, in DER."""
    key = ec.generate_private_key(ec.SECP256R1())
    owner = x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, "odd")])
    extension = x509.UnrecognizedExtension(
        x509.OID_SUBJECT_ALTERNATIVE_NAME, bytes((0x30, len(names))) + names
    )
    made = (
        x509.CertificateBuilder(owner, owner, key.public_key(), 7)
        .not_valid_before(datetime.now(UTC) - timedelta(days=1))
        .not_valid_after(datetime.now(UTC) + timedelta(days=1))
        .add_extension(extension, critical=False)
        .sign(key, hashes.SHA256())
    )
    pair = directory / "odd.pem"
    private = key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption())
    pair.write_bytes(made.public_bytes(Encoding.PEM) + private)
    return Files(str(pair), str(pair), 7)
