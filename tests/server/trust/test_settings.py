"""`trine certs init` and `files`, and the configuration that follows from files or a token."""

import os
import ssl
import time

import pytest

from jepsen.environment.ports import free_ports
from net.observe.telemetry import SILENT
from net.transport.certificates import key_fingerprint
from server.configuration.arguments import read_arguments
from server.configuration.settings import ALL_FLAGS, gather
from server.trust.authority import YEAR_S, read_certificate
from server.trust.join_token import JoinToken
from server.trust.keeper import renew_if_due
from server.trust.member_files import LOCAL_HOSTS, MemberFiles
from server.trust.names import DAY_S
from server.trust.settings import configure_with_tokens
from tests.support.command import trine

URLS = [f"https://127.0.0.1:{port}" for port in free_ports(3)]
TOKEN = JoinToken("b", "5e" * 32, 100, "ca" * 32, ((URLS[0], "ab" * 32),))
PEER = f"--listen-peer-urls={URLS[1]}"
SERVE = ("serve", "--join", TOKEN.text(), PEER, f"--listen-client-urls={URLS[2]}")


@pytest.fixture(autouse=True)
def _in_an_empty_directory(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def init(address="10.0.0.1"):
    assert trine("certs", "init", "--name=a", f"--address={address}").code == 0
    return MemberFiles.of("default.trine")


def configured(*flags, environment=None, file=""):
    arguments = read_arguments(flags, ALL_FLAGS)
    return configure_with_tokens(gather(arguments, environment or {}, lambda _: file))


@pytest.mark.parametrize(
    ("address", "flags", "urls"),
    [
        ("10.0.0.1", [], "10.0.0.1:2380 10.0.0.1:2380 10.0.0.1:2379 10.0.0.1:2379,127.0.0.1:2379"),
        ("::1", [], "[::1]:2380 [::1]:2380 [::1]:2379 [::1]:2379"),
        ("A.test", [], "a.test:2380 0.0.0.0:2380 a.test:2379 0.0.0.0:2379"),
        ("10.0.0.1", ["--listen-peer-urls=https://0.0.0.0:1", "--listen=https://0.0.0.0:2"],
         "10.0.0.1:1 0.0.0.0:1 10.0.0.1:2 0.0.0.0:2"),
        ("10.0.0.1", ["--initial-advertise-peer-urls=https://10.0.0.9:1"],
         "10.0.0.9:1 10.0.0.9:1 10.0.0.9:2379 10.0.0.9:2379,127.0.0.1:2379"),
    ],
)  # fmt: skip
def test_urls_follow_from_the_address_and_the_flags(address, flags, urls):
    init(address)
    got = configured(*flags)
    lists = (got.advertise_peer, got.listen_peer, got.advertise_client, got.listen_client)
    assert " ".join(",".join(map(str, each)) for each in lists).replace("https://", "") == urls


def test_a_token_comes_by_flag_environment_or_file_and_is_not_logged():
    text = TOKEN.text()
    file = f"join: {text}\n{PEER[2:].replace('=', ': ')}"
    for config in (
        configured(PEER, environment={"TRINE_JOIN": text}),
        configured(PEER, "--join", text, environment={"TRINE_JOIN": text}),
        configured("--config-file=f", file=file),
        configured("--config-file=f", "--join", text, file=file),
        configured("--config-file=f", "--join", text, file=file.partition("\n")[2]),
    ):
        assert (config.join_token, config.name, config.data_dir) == (TOKEN, "b", "default.trine")
        assert text not in repr(config.notices)


@pytest.mark.parametrize(
    ("flag", "told"),
    [
        pytest.param(f"--join={TOKEN.text()[:-1]}", "cut short", id="cut"),
        ("--join=", "Set --join to the token"),
        ("--name=c", "this member is b"),
        ("--peer-cert-file=x", "sets this itself"),
        ("--listen-peer-urls=unix://peer.sock", "write https://"),
        ("--initial-advertise-peer-urls=https://0.0.0.0:2", "not the address of a machine"),
    ],
)
def test_wrong_settings_are_refused_before_anything_is_made(flag, told):
    ended = trine(*SERVE, flag)
    assert (ended.code, told in ended.err, os.listdir()) == (2, True, [])


def test_a_directory_of_another_cluster_does_not_join(tmp_path):
    init()
    assert "belongs to another cluster" in trine(*SERVE).err
    assert configured("--join=used").join_token is None
    (tmp_path / "format").write_text("trine data directory")
    assert "has data" in trine(*SERVE, "--data-dir=.").err


def test_a_second_init_keeps_the_authority(tmp_path):
    before = init().authority().certificate
    assert trine("certs", "init", "--name=b", "--address=10.0.0.1").code == 1
    assert init().authority().certificate == before
    assert {each.stat().st_mode & 0o777 for each in tmp_path.rglob("*")} == {0o600, 0o700}


@pytest.mark.parametrize(
    "flag", ["--name=../a", "--name=", "--address=a:1", "--address=10.0.0.256"]
)
def test_init_refuses_what_is_no_name_or_address(flag):
    ended = trine("certs", "init", "--name=a", "--address=a", flag)
    assert (ended.code, os.listdir()) == (2, [])


@pytest.mark.parametrize(
    ("days", "is_renewed"), [(240, False), (250, True), (900, True), (-9, True)]
)
def test_a_member_renews_its_certificate_and_keeps_its_key(days, is_renewed):
    files, now_s = init(), int(time.time()) + days * DAY_S
    renew_if_due(files, configured(), SILENT, now_s)
    assert (files.read("member.crt", read_certificate).ends_s == now_s + YEAR_S) == is_renewed
    assert key_fingerprint(files.read("member.crt", ssl.PEM_cert_to_DER_cert)) == files.own_key()


def test_the_certificate_follows_a_new_address():
    files = init()
    renew_if_due(files, configured("--advertise-client-urls=https://a.test:1"), SILENT, time.time())
    assert files.read("member.crt", read_certificate).hosts == {"10.0.0.1", "a.test", *LOCAL_HOSTS}


def test_files_are_renewed_with_the_same_keys_and_authorities(tmp_path):
    def made():
        assert trine("certs", "files", "a=10.0.0.1,a.test").code == 0
        return {str(each.relative_to(tmp_path)): each.read_text() for each in tmp_path.rglob("*.*")}

    first, second = made(), made()
    changed = {name for name in second if first[name] != second[name]}
    assert changed == {"client.crt", "a/peer.crt", "a/server.crt"}
    assert read_certificate(second["a/peer.crt"]).hosts == {"10.0.0.1", "a.test"}


@pytest.mark.skipif(os.geteuid() != 0, reason="only root can write for another user")
def test_root_makes_files_that_the_owner_of_the_directory_can_read(tmp_path):
    os.chown(tmp_path, 4321, 4321)
    told = trine("certs", "init", "--name=a", "--address=a", "--data-dir=.")
    assert (told.err, os.geteuid()) == ("", 0)
    assert {each.stat().st_uid for each in tmp_path.rglob("*")} == {4321}
