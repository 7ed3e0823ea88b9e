"""A bucket whose store answers as real ones do on a bad day."""

import socket
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import pytest
from attrs import evolve

from server.configuration.backups import Location
from server.destinations import s3
from server.destinations.errors import BackupError

KEYS = "aws_access_key_id = {0}\naws_secret_access_key = made%up\n"
BEGUN, DONE = (200, b"<R><UploadId>u</UploadId></R>"), (200, b"<R><ETag>e</ETag></R>")
PART, EMPTY = (200, b""), (200, b"<R><Name>bucket</Name></R>")


def error(status, code):
    text = f"<Error><Code>{code}</Code><Message>said</Message></Error>"
    return status, b'<?xml version="1.0"?>\n' + text.encode()


class Scripted(BaseHTTPRequestHandler):
    """Gives the server's answers in order: status, body, and optionally a greater length."""

    def answer(self):
        self.rfile.read(int(self.headers.get("Content-Length", 0)))
        self.server.asked.append((self.command, self.path, self.headers))
        status, body, *length = self.server.answers.pop(0)
        self.send_response(status)
        self.send_header("Content-Type", "application/xml")
        self.send_header("ETag", '"e"')
        self.send_header("Content-Length", str(length[0] if length else len(body)))
        self.end_headers()
        self.wfile.write(body)

    do_GET = do_PUT = do_POST = do_DELETE = answer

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
