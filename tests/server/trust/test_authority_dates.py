"""An authority that was made under a wrong clock: the commands that the log names mend it."""

import re
import shlex
import ssl
import time

import pytest

from net.disk import RealDisk
from net.transport.tls import ServerTls, TlsOptions
from server.trust.authority import YEAR_S, Authority as Own, new_key, read_certificate
from server.trust.founding import found, write_for_flags
from server.trust.key_files import KeyFiles
from tests.support.certificates import Authority
from tests.support.command import trine
from tests.support.loopback import Lines
from tests.support.token_clusters import Machine, put

WRONG_CLOCKS = pytest.mark.parametrize("off_s", [2 * YEAR_S, -45 * YEAR_S], ids=["ahead", "behind"])


@pytest.mark.full
@WRONG_CLOCKS
def test_the_remedy_in_the_log_lets_clients_connect_without_a_restart(tmp_path, off_s):
    member, out = Machine(tmp_path / "a"), tmp_path / "pki"
    found(RealDisk(), str(member.directory), "a", "127.0.0.1", time.time() + off_s)
    member.start()
    try:
        member.do("certs", "client", "ann", f"--out={out}")
        with member.channel(out, "ann") as channel:
            assert not put(channel, b"k")
        (remedy,) = set(re.findall(r'"remedy":"(.*?)"', member.log_text()))
        renew, client = re.findall(r"trine (.*?) (?:on|for) each", remedy)
        assert trine(*shlex.split(renew)).code == 0
        assert trine(*shlex.split(client.replace("NAME", "ann")), f"--out={out}").code == 0
        with member.channel(out, "ann") as channel:
            assert put(channel, b"k")
    finally:
        member.kill()


@WRONG_CLOCKS
def test_the_files_for_flags_get_new_authorities_with_their_old_keys(tmp_path, off_s):
    def warnings():
        lines, own = Lines(), KeyFiles(str(tmp_path / "a"))
        for pair, authority in (("server", "ca"), ("peer", "peer-ca")):
            files = (f"{pair}.crt", f"{pair}.key", f"{authority}.crt")
            ServerTls(TlsOptions(*map(own.path, files)), lines.log)
        return len(lines.lines), lines.having("trine certs files made it, run that again with")

    write_for_flags(str(tmp_path), {"a": {"127.0.0.1"}}, time.time() + off_s)
    old = KeyFiles(str(tmp_path)).read("ca.crt", read_certificate)
    again = ("certs", "files", "a=127.0.0.1", f"--out={tmp_path}")
    assert (warnings(), trine(*again).code, warnings()) == ((4, 2), 0, (2, 2))
    assert (trine(*again, "--authority").code, warnings()) == (0, (0, 0))
    new = KeyFiles(str(tmp_path)).read("ca.crt", read_certificate)
    assert (new.name, new.key) == (old.name, old.key)


def test_the_authority_of_another_tool_is_left_as_it_is(tmp_path):
    write_for_flags(str(tmp_path), {"a": {"127.0.0.1"}}, time.time())
    foreign = Authority(tmp_path, "foreign").issue("peer-ca", "peers", common_name="foreign")
    leaf = ssl.PEM_HEADER + (tmp_path / foreign.cert_file).read_text().split(ssl.PEM_HEADER)[1]
    (tmp_path / "peer-ca.crt").write_text(leaf)
    before = {path: path.read_text() for path in tmp_path.glob("*.crt")}
    told = trine("certs", "files", "a=127.0.0.1", f"--out={tmp_path}", "--authority")
    assert (told.code, "Trine did not make this authority" in told.err) == (1, True)
    assert {path: path.read_text() for path in before} == before


def test_new_dates_keep_the_other_authorities_of_the_file() -> None:
    own, other = Own.create(new_key(), 1e9), Own.create(new_key(), 1e9)
    renewed = Own.of(own.certificate + other.certificate, own.key).renewed(2e9)
    assert renewed.certificate.endswith(other.certificate)
    assert own.certificate not in renewed.certificate
