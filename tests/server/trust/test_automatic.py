"""The certificates of --auto-tls and --peer-auto-tls."""

from pathlib import Path

import pytest

from net.backup.protection import Protection
from net.observe.telemetry import SILENT
from net.transport.tls import ServerTls
from server.directory.protection import offer_of
from server.trust.authority import YEAR_S, read_certificate
from server.trust.automatic import make_certificates
from tests.support.configured import configured

AUTO = ("--auto-tls", "--listen-client-urls=https://10.0.0.1:2379")
NOW_S = 1_800_000_000


def made(directory: Path, now_s: float, *flags: str) -> str:
    config = configured(f"--data-dir={directory}", *AUTO, *flags)
    make_certificates(config, now_s, SILENT)
    ServerTls(config.client_tls, SILENT)
    return (directory / "fixtures/client/cert.pem").read_text()


def test_a_certificate_names_the_hosts_and_stays_until_it_expires(tmp_path) -> None:
    flags = ("--self-signed-cert-validity=3", "--advertise-client-urls=https://etcd.test:2379")
    first = made(tmp_path, NOW_S, *flags)
    issued = read_certificate(first)
    assert issued.hosts == {"10.0.0.1", "etcd.test", "localhost"}
    assert issued.ends_s == NOW_S + 3 * YEAR_S
    assert (tmp_path / "fixtures/client/key.pem").stat().st_mode & 0o777 == 0o600
    assert made(tmp_path, issued.ends_s - 1) == first
    assert made(tmp_path, issued.ends_s) != first


@pytest.mark.parametrize("lost", ["cert.pem", "key.pem"])
def test_half_a_pair_is_replaced(lost: str, tmp_path) -> None:
    first = made(tmp_path, NOW_S)
    (tmp_path / "fixtures/client" / lost).unlink()
    assert made(tmp_path, NOW_S) != first


def test_given_certificates_come_first() -> None:
    config = configured(*AUTO, "--cert-file=c", "--key-file=k")
    assert (config.client_tls.cert_file, config.client_tls.is_automatic) == ("c", False)
    assert [each.fields for each in config.notices] == [{"setting": "--auto-tls"}]


@pytest.mark.parametrize("flags", [(), ("--trusted-ca-file=ca",)])
def test_it_neither_raises_nor_satisfies_the_note_of_protection(flags) -> None:
    offer = offer_of(configured(*AUTO, *flags))
    assert {had for had in Protection if offer.refusal(had)} == {
        Protection.TLS,
        Protection.CLIENT_CERTIFICATES,
    }
    assert offer.kept(Protection.SOME_TLS) is Protection.NONE
    assert offer.refusal(Protection.TLS).problem.endswith("which proves no identity")
