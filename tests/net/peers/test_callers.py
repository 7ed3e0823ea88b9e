"""A member that knows no running member hears those that dial its peer port."""

import socket
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, suppress
from pathlib import Path

from core.cluster.incarnations import Claim, Standing
from net.observe.telemetry import SILENT
from net.peers.callers import urls_of_callers
from net.peers.frames import framed
from net.peers.hello import HELLO, Hello, encode_hello
from net.transport.listen import ListenUrl, Role, listen
from net.transport.tls import ServerTls, TlsOptions
from tests.support.certificates import Authority, Files, client_context


def greeting(url: str, standing: Standing = Standing.SETTLED) -> bytes:
    return framed(
        HELLO, encode_hello(Hello(1, 2, 3, 4, claim=Claim(5, (6,), standing=standing), urls=(url,)))
    )


def test_only_a_caller_with_an_allowed_certificate_and_a_history_is_heard(tmp_path: Path) -> None:
    authority = Authority(tmp_path)
    member, other = (authority.issue(each, "127.0.0.1", common_name=each) for each in "mo")
    options = TlsOptions(
        member.cert_file, member.key_file, authority.ca_file,
        client_cert_required=True, allowed_common_names=("m",),
    )  # fmt: skip
    tls = ServerTls(options, SILENT, alpn=())
    listener = listen(ListenUrl("https", "127.0.0.1"), Role.PEER, tls=tls)

    def call(files: Files | None, data: bytes) -> None:
        context = client_context(authority.ca_file, files)
        plain = socket.create_connection(("127.0.0.1", listener.url.port), 30)
        # A refused caller is cut off.
        with suppress(OSError), context.wrap_socket(plain, server_hostname="127.0.0.1") as sock:
            sock.sendall(data)
            sock.recv(1)

    with (
        closing(listener),
        closing(urls_of_callers([listener], 30, SILENT)) as urls,
        ThreadPoolExecutor(1) as pool,
    ):
        first = pool.submit(next, urls)
        call(None, greeting("without a certificate"))
        call(other, greeting("with another name"))
        call(member, b"GET /members HTTP/1.1\r\n\r\n")
        call(member, greeting("empty", Standing.FOUNDING))
        call(member, greeting("https://m:2380"))
        assert first.result() == "https://m:2380"
