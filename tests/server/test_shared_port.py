"""One client port serves with and without TLS, if the flag names it both ways."""

import pytest

from jepsen.environment.ports import free_ports
from tests.support.certificates import Authority
from tests.support.command import trine as command
from tests.support.members import running, trine


@pytest.mark.full
def test_a_key_is_written_without_tls_and_read_with_it(tmp_path):
    (port,) = free_ports(1)
    authority = Authority(tmp_path)
    pair = authority.issue("member", "127.0.0.1")
    plain, secure = (f"{scheme}://127.0.0.1:{port}" for scheme in ("http", "https"))
    flags = (f"--cert-file={pair.cert_file}", f"--key-file={pair.key_file}")
    member = trine(tmp_path / "data", f"--listen-client-urls={plain},{secure}", *flags, port=port)
    with running(member):
        assert command("put", "k", "v", f"--endpoints={plain}").out == "OK\n"
        got = command("get", "k", f"--endpoints={secure}", f"--cacert={authority.ca_file}")
        assert got.out == "k\nv\n"
        assert b"etcdserver" in member.get("/version")
        assert member.stop() == 0
