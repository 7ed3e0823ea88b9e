"""SIGHUP: what a real member reads again, what it keeps if that fails, and what it says."""

import json
import os
import signal
import socket
import ssl
import sys
from pathlib import Path

import grpc
import pytest
import yaml
from cryptography import x509
from cryptography.hazmat.primitives.serialization import Encoding

from jepsen.environment.ports import free_ports
from net.pb import auth_pb2 as auth, rpc_pb2 as pb, rpc_pb2_grpc as rpc
from tests.support.certificates import Authority, client_context, replace
from tests.support.encryption import NEW, OLD, OTHER, key_flag
from tests.support.members import Member, running, trine
from tests.support.waiting import PATIENCE_S, until

pytestmark = pytest.mark.full
FINISHED = "finished the reload after SIGHUP"


def reload(member):
    """Send SIGHUP; return the parts that were reloaded, those that failed, and changed settings."""
    before = len(member.log_lines(FINISHED))
    os.kill(member.pid, signal.SIGHUP)
    until(lambda: len(member.log_lines(FINISHED)) > before, "the reload does not end")
    line = member.log_lines(FINISHED)[-1]
    return line["reloaded"], line["failed"], line["need-restart"]


def configured(tmp_path, settings):
    """Return a member with a configuration file, and that file."""
    file, plain = tmp_path / "trine.yaml", f"http://127.0.0.1:{free_ports(1)[0]}"
    usual = {"data-dir": str(tmp_path / "d"), "listen-client-urls": plain}
    file.write_text(yaml.dump({**usual, "advertise-client-urls": plain, **settings}))
    command = [sys.executable, "-m", "server.main", "serve", f"--config-file={file}"]
    return Member("trine", command, tmp_path / "d", plain), file


def test_a_log_file_is_opened_again_and_changed_settings_are_named(tmp_path):
    path = tmp_path / "logs/member.log"
    path.parent.mkdir()
    settings = {"log-outputs": ["stderr", str(path)], "max-txn-ops": 200, "name": "a"}
    member, file = configured(tmp_path, settings)
    with running(member):
        rotated = path.rename(tmp_path / "member.log.1")
        assert reload(member) == (["log files"], [], [])
        until(lambda: FINISHED in path.read_text(), "the new file lacks the line")
        assert (FINISHED in rotated.read_text(), path.stat().st_mode & 0o777) == (False, 0o600)

        moved = path.parent.rename(tmp_path / "moved") / path.name
        text = file.read_text().replace("ops: 200", "ops: 300").replace("name: a\n", "")
        file.write_text(f"{text}join: confidential\n")
        assert reload(member) == ([], ["log files"], ["join", "max-txn-ops", "name"])
        until(lambda: moved.read_text().count(FINISHED) == 2, "the old file is not written")
        (told,) = member.log_lines("cannot open a log file again; writing on to the old one")
        assert (told["file"], told["reason"]) == (str(path), "No such file or directory")

        path.parent.mkdir()
        file.write_text("name: [")
        assert reload(member) == (["log files"], ["configuration file"], [])
        assert member.stop() == 0
    assert "confidential" not in member.log_text()


def served(port, context):
    """Return the serial number of the member's certificate; None if it refuses the client."""
    with (
        socket.create_connection(("127.0.0.1", port), PATIENCE_S) as sock,
        context.wrap_socket(sock, server_hostname="127.0.0.1") as secure,
    ):
        serial = x509.load_der_x509_certificate(secure.getpeercert(True)).serial_number
        try:
            secure.sendall(b"GET /version HTTP/1.0\r\n\r\n")
            return serial if secure.recv(5) == b"HTTP/" else None
        except (ssl.SSLError, ConnectionError):
            return None


def test_certificates_authorities_and_revocations_are_reloaded_together_or_not_at_all(tmp_path):
    first, second = Authority(tmp_path), Authority(tmp_path, "second")
    own, peer = first.issue("own", "127.0.0.1"), second.issue("peer", "127.0.0.1")
    ann, bob = first.issue("ann", "ann"), second.issue("bob", "bob")
    trusted, revoked = tmp_path / "trusted.pem", tmp_path / "revoked.crl"
    trusted.write_text(Path(first.ca_file).read_text())
    revoked.write_bytes(first.revoke(encoding=Encoding.DER))
    plain, port, peer_port = free_ports(3)
    urls, peer_url = f"https://127.0.0.1:{port}", f"https://127.0.0.1:{peer_port}"
    member = trine(
        tmp_path / "d", f"--listen-client-urls=http://127.0.0.1:{plain},{urls}",
        f"--cert-file={own.cert_file}", f"--key-file={own.key_file}",
        f"--trusted-ca-file={trusted}", f"--client-crl-file={revoked}",
        f"--listen-peer-urls={peer_url}", f"--initial-advertise-peer-urls={peer_url}",
        f"--initial-cluster=default={peer_url}", f"--peer-trusted-ca-file={second.ca_file}",
        f"--peer-cert-file={peer.cert_file}", f"--peer-key-file={peer.key_file}", port=plain,
    )  # fmt: skip
    clients = [client_context(first.ca_file, each, alpn=("http/1.1",)) for each in (ann, bob)]
    both = ["certificates for clients", "certificates for members"]
    with running(member):
        assert [served(port, each) for each in clients] == [own.serial, None]
        renewed = first.issue("own", "127.0.0.1")
        replace(trusted, trusted.read_bytes() + Path(second.ca_file).read_bytes())
        replace(revoked, b"cut off")
        assert reload(member) == (both[1:], both[:1], [])
        assert f"cannot use revocation list {revoked}" in member.log_text()
        assert [served(port, each) for each in clients] == [own.serial, None]
        replace(revoked, first.revoke(ann.serial, encoding=Encoding.DER))
        assert reload(member) == (both, [], [])
        assert [served(port, each) for each in clients] == [None, renewed.serial]


def test_new_jwt_keys_end_old_tokens_and_unusable_ones_end_none(tmp_path):
    authority = Authority(tmp_path)
    key = Path(authority.issue("signer", "signer").key_file)
    flags = (f"--auth-token=jwt,sign-method=ES256,priv-key={key}", "--bcrypt-cost=4")
    with (
        running(trine(tmp_path / "d", *flags)) as member,
        grpc.insecure_channel(member.endpoint) as channel,
    ):

        def call(method, request):
            ask = channel.unary_unary(f"/etcdserverpb.Auth/{method}")
            return ask(request.SerializeToString(), timeout=PATIENCE_S)

        def log_in():
            answer = call("Authenticate", auth.AuthenticateRequest(name="root", password="p"))
            return auth.AuthenticateResponse.FromString(answer).token

        def counts(token):
            try:
                rpc.KVStub(channel).Put(pb.PutRequest(key=b"k"), metadata=[("token", token)])
            except grpc.RpcError as error:
                return error.details()
            return True

        call("UserAdd", auth.AuthUserAddRequest(name="root", password="p"))
        call("UserGrantRole", auth.AuthUserGrantRoleRequest(user="root", role="root"))
        call("AuthEnable", auth.AuthRequest())
        old = log_in()
        assert (reload(member), counts(old)) == ((["JWT keys"], [], []), True)
        for harm in (lambda: key.write_bytes(key.read_bytes()[:90]), key.unlink):
            harm()
            assert (reload(member), counts(old)) == (([], ["JWT keys"], []), True)
        assert f"{key} has no key for ES256" in member.log_text()
        authority.issue("signer", "signer")
        assert reload(member) == (["JWT keys"], [], [])
        assert (counts(old), counts(log_in())) == ("etcdserver: invalid auth token", True)


def test_encryption_keys_are_read_at_once_unless_one_is_missing_that_the_data_needs(tmp_path):
    file = tmp_path / "keys"
    flags = (key_flag(file, OLD), "--encryption-key-reload-interval=0")
    with running(trine(tmp_path / "d", *flags)) as member:
        key_flag(file, OTHER)
        assert reload(member) == ([], ["encryption keys"], [])
        assert f"the data needs key {OLD.id}: put it back" in member.log_text()
        key_flag(file, NEW, OLD)
        assert reload(member) == (["encryption keys"], [], [])
        key_flag(file, NEW)  # The next reload waits for the rotation.
        assert reload(member) == (["encryption keys"], [], [])
        assert [line["key"] for line in member.log_lines("rotating the encryption key")] == [NEW.id]
        assert json.loads(member.get("/health"))["health"] == "true"
