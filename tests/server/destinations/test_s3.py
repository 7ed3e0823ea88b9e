"""A bucket whose store answers as real ones do on a bad day."""

import socket
import threading
import time
from base64 import b64encode
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from urllib.parse import parse_qsl

import pytest
import trio
import urllib3
from attrs import evolve

from server.archive import worker
from server.configuration.backups import Location
from server.destinations import s3
from server.destinations.errors import BackupError
from tests.support.command import trine

KEYS = "aws_access_key_id = {0}\naws_secret_access_key = made%up\n"
BEGUN, DONE = (200, b"<R><UploadId>u</UploadId></R>"), (200, b"<R><ETag>e</ETag></R>")
PART, EMPTY = (200, b""), (200, b"<R><Name>bucket</Name></R>")


def error(status, code):
    text = f"<Error><Code>{code}</Code><Message>said</Message></Error>"
    return status, b'<?xml version="1.0"?>\n' + text.encode()


class Scripted(BaseHTTPRequestHandler):
    """Gives the server's answers in order: status, body, and optionally a greater length."""

    def answer(self):
        self.server.bodies.append(self.body(int(self.headers.get("Content-Length", 0))))
        self.server.asked.append((self.command, self.path, self.headers))
        status, body, *length = self.server.answers.pop(0)
        self.send_response(status)
        self.send_header("Content-Type", "application/xml")
        self.send_header("ETag", '"e"')
        self.send_header("Content-Length", str(length[0] if length else len(body)))
        self.end_headers()
        self.wfile.write(body)

    do_GET = do_PUT = do_POST = do_DELETE = do_CONNECT = answer

    def body(self, size):
        return self.rfile.read(size)

    def log_message(self, *_):
        pass


@pytest.fixture
def store(tmp_path, monkeypatch):
    monkeypatch.delenv("AWS_PROFILE", raising=False)
    monkeypatch.setattr(s3, "_BACKOFF_S", 0)
    monkeypatch.setattr(s3, "_RETRIES", s3._RETRIES.new(backoff_factor=0))
    (tmp_path / "keys").write_text("[default]\n" + KEYS.format("usual"))
    (tmp_path / "large").write_bytes(bytes((5 << 20) + 1))
    with ThreadingHTTPServer(("127.0.0.1", 0), Scripted) as server:
        server.asked, server.answers, server.large = [], [], str(tmp_path / "large")
        server.bodies = []
        endpoint = f"http://127.0.0.1:{server.server_port}"
        server.location = Location("s3://bucket", endpoint, "here", str(tmp_path / "keys"))
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        yield server
        server.shutdown()


def methods(store):
    return " ".join(method for method, _, _ in store.asked)


def test_each_request_of_an_upload_is_repeated(store):
    slow, late = error(503, "SlowDown"), error(200, "InternalError")
    store.answers += [slow, BEGUN, error(429, "TooMany"), PART, PART, slow, late, DONE]
    s3.Bucket(store.location).put(store.large, "name")
    assert methods(store) == "POST POST PUT PUT PUT POST POST POST"


@pytest.mark.parametrize("aborted", [(204, b""), error(403, "AccessDenied")])
def test_a_lasting_error_inside_a_200_is_told_and_the_upload_aborted(store, aborted):
    store.answers += [BEGUN, PART, PART, *[error(200, "InternalError")] * 4, aborted]
    with pytest.raises(BackupError, match=r"InternalError: 'said'$"):
        s3.Bucket(store.location).put(store.large, "name")
    assert methods(store).endswith("POST DELETE")


def test_a_download_goes_on_where_it_broke_off(store):
    first = b"a" * (1 << 20)
    store.answers += [(200, first, len(first) + 4), (206, b"rest")]
    assert b"".join(s3.Bucket(store.location).read("name")) == first + b"rest"
    assert store.asked[1][2]["Range"] == f"bytes={len(first)}-"


def test_a_listing_of_several_pages_is_whole(store):
    page = "<R><Name>bucket</Name>{}<Contents><Key>{}</Key><Size>1</Size></Contents></R>"
    more = "<IsTruncated>true</IsTruncated><NextContinuationToken>t</NextContinuationToken>"
    store.answers += [(200, page.format(more, "a").encode()), (200, page.format("", "b").encode())]
    assert s3.Bucket(store.location).files() == [("a", 1), ("b", 1)]


@pytest.mark.parametrize(
    ("lookup", "host", "path"), [("dns", "bucket.localhost", "/?"), ("", "localhost", "/bucket?")]
)
def test_the_bucket_is_named_in_the_host_or_the_path(store, lookup, host, path, monkeypatch):
    resolve = socket.getaddrinfo
    monkeypatch.setattr(socket, "getaddrinfo", lambda _, *more: resolve("127.0.0.1", *more))
    store.answers.append(EMPTY)
    endpoint = f"http://localhost:{store.server_port}"
    s3.Bucket(evolve(store.location, endpoint=endpoint, bucket_lookup=lookup)).files()
    ((_, asked, headers),) = store.asked
    assert (headers["Host"].partition(":")[0], asked[: len(path)]) == (host, path)


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
@pytest.mark.parametrize(
    ("profile", "key"), [("", "usual"), ("absent", "usual"), ("work", "other")]
)
def test_credentials_are_read_as_people_save_them(store, encoding, profile, key, monkeypatch):
    monkeypatch.setenv("AWS_PROFILE", profile)
    text = f"[default]\n{KEYS.format('usual')}[work]\n{KEYS.format('other')}"
    Path(store.location.credentials_file).write_text(text, encoding, newline="\r\n")
    store.answers.append(EMPTY)
    s3.Bucket(store.location).files()
    assert f"Credential={key}/" in store.asked[0][2]["Authorization"]


def test_a_store_without_tls_is_told_from_one_with_an_unknown_authority(store):
    class Plain(Scripted):
        def handle(self):
            self.connection.recv(1 << 16)
            self.wfile.write(b"HTTP/1.1 400 Bad Request\r\n\r\n")

    store.RequestHandlerClass = Plain
    secure = evolve(store.location, endpoint=store.location.endpoint.replace("http", "https"))
    with pytest.raises(BackupError, match=r"the store seems to speak http://$"):
        s3.Bucket(secure).files()


def test_a_download_that_makes_progress_may_break_off_any_number_of_times(store):
    pieces = [bytes([number]) * s3._PIECE_BYTES for number in range(6)]
    store.answers += [*((206, each, len(each) + 1) for each in pieces), (206, b"end")]
    assert b"".join(s3.Bucket(store.location).read("name")) == b"".join(pieces) + b"end"
    store.answers += [(200, b"", 1)] * 4
    with pytest.raises(BackupError, match="IncompleteRead"):
        list(s3.Bucket(store.location).read("name"))


@pytest.mark.full
def test_an_upload_may_take_longer_than_every_timeout_while_it_makes_progress(store, monkeypatch):
    class Slow(Scripted):
        def body(self, size):
            return b"".join(time.sleep(0.02) or self.rfile.read(1 << 15) for _ in range(size >> 15))

    monkeypatch.setattr(s3, "_TIMEOUT", urllib3.Timeout(connect=2, read=2))
    monkeypatch.setattr(worker, "CALL_S_MAX", 2)
    store.RequestHandlerClass, content = Slow, bytes(range(256)) * (32 << 10)
    store.answers.append(PART)
    threads = worker.Threads(store.location, lambda: "")
    trio.run(threads.run, lambda storage: storage.backups.write("name", content))
    assert store.bodies == [content]


def test_an_upload_without_progress_fails(store, monkeypatch):
    monkeypatch.setattr(s3, "_TIMEOUT", urllib3.Timeout(connect=0.05, read=60))
    with socket.create_server(("127.0.0.1", 0)) as deaf:
        location = evolve(store.location, endpoint=f"http://127.0.0.1:{deaf.getsockname()[1]}")
        with pytest.raises(BackupError, match=r"cannot reach .*timed out"):
            s3.Bucket(location).write("name", bytes(8 << 20))


def test_a_repeated_request_has_its_whole_body(store):
    store.answers += [error(503, "SlowDown"), PART]
    s3.Bucket(store.location).write("name", b"content")
    assert store.bodies == [b"content"] * 2


def granted(key, year):
    fields = f"<AccessKeyId>{key}</AccessKeyId><SecretAccessKey>s</SecretAccessKey>"
    fields += f"<SessionToken>t</SessionToken><Expiration>{year}-01-01T00:00:00Z</Expiration>"
    result = "AssumeRoleWithWebIdentityResult"
    return 200, f"<R><{result}><Credentials>{fields}</Credentials></{result}></R>".encode()


@pytest.fixture
def identity(store, tmp_path, monkeypatch):
    """The file of a web identity. The scripted store is also its token service."""
    (tmp_path / "token").write_text("first-secret\n")
    monkeypatch.setenv("AWS_WEB_IDENTITY_TOKEN_FILE", str(tmp_path / "token"))
    monkeypatch.setenv("AWS_ROLE_ARN", "arn:made:up")
    monkeypatch.delenv("AWS_ROLE_SESSION_NAME", raising=False)
    endpoint = store.location.endpoint
    store.location = evolve(store.location, credentials_file="", sts_endpoint=endpoint)
    return tmp_path / "token"


def test_a_web_identity_is_exchanged_and_read_again_when_the_credentials_expire(store, identity):
    store.answers += [granted("old", 2000), EMPTY, granted("new", 2999), EMPTY, EMPTY]
    bucket = s3.Bucket(store.location)
    bucket.files()
    identity.write_text("second-secret")
    bucket.files()
    bucket.files()
    assert [path for method, path, _ in store.asked if method == "POST"] == ["/", "/"]
    assert [dict(parse_qsl(each.decode())) for each in store.bodies if each] == [
        {"Version": "2011-06-15", "Action": "AssumeRoleWithWebIdentity", "WebIdentityToken": token,
         "RoleArn": "arn:made:up", "RoleSessionName": "trine"}
        for token in ("first-secret", "second-secret")
    ]  # fmt: skip
    signed = [headers["Authorization"] for method, _, headers in store.asked if method == "GET"]
    assert [each.partition("=")[2][:3] for each in signed] == ["old", "new", "new"]


@pytest.mark.parametrize(
    ("answer", "told"),
    [(error(403, "AccessDenied"), "AccessDenied"), ((200, b"<html>"), "HTTP status 200")],
)
def test_a_refused_web_identity_is_told_without_its_token(store, identity, answer, told):
    store.answers.append(answer)
    with pytest.raises(BackupError) as caught:
        s3.Bucket(store.location).files()
    assert str(caught.value) == (
        f"{store.location.endpoint} gives no credentials for the web identity: {told}; check "
        "--backup-s3-sts-endpoint, AWS_ROLE_ARN, and that the role trusts this identity"
    )


def test_no_token_service_is_asked_unless_one_is_named(store, identity, monkeypatch):
    for name in ("AWS_ACCESS_KEY_ID", "AWS_ACCESS_KEY"):
        monkeypatch.delenv(name, raising=False)
    with pytest.raises(BackupError, match=r"for a web identity give --backup-s3-sts-endpoint$"):
        s3.Bucket(evolve(store.location, sts_endpoint=""))


@pytest.fixture
def behind():
    """An address on loopback that refuses connections: only the scripted proxy answers for it."""
    with socket.socket() as held:
        held.bind(("127.0.0.1", 0))
        yield f"127.0.0.1:{held.getsockname()[1]}"


def test_store_and_token_service_are_asked_through_the_proxy(store, identity, behind):
    store.answers += [granted("key", 2999), EMPTY]
    proxy, url = store.location.endpoint.replace("//", "//me:p%40ss@"), f"http://{behind}"
    s3.Bucket(evolve(store.location, endpoint=url, sts_endpoint=url, proxy=proxy)).files()
    login = f"Basic {b64encode(b'me:p@ss').decode()}"
    assert [
        (path.partition("?")[0].rstrip("/"), headers["Proxy-Authorization"])
        for _, path, headers in store.asked
    ] == [(url, login), (f"{url}/bucket", login)]


def test_a_proxy_that_refuses_a_tunnel_is_named_without_its_password(store, behind):
    store.answers += [(407, b"")] * 4
    proxy = store.location.endpoint.replace("//", "//me:hidden@")
    location = evolve(store.location, endpoint=f"https://{behind}", proxy=proxy)
    with pytest.raises(BackupError, match=r"407 .*check the proxy and --backup-s3-proxy$") as told:
        s3.Bucket(location).files()
    assert {(method, path) for method, path, _ in store.asked} == {("CONNECT", behind)}
    assert "hidden" not in f"{told.value} {location!r}"


@pytest.mark.parametrize("destination", ["s3://bucket", "/backups"])
def test_a_wrong_proxy_is_refused_without_its_password(destination):
    done = trine(
        "serve", "--backup-schedule=@daily", f"--backup-dir={destination}",
        "--backup-s3-proxy=socks5://me:hidden@127.0.0.1:1",
    )  # fmt: skip
    assert (done.code != 0, "--backup-s3-proxy" in done.err) == (True, True)
    assert "hidden" not in done.out + done.err
