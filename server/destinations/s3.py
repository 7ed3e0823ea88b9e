"""Backups in a bucket of an S3-compatible store.

Rule: it connects to the configured store, proxy and token service (STS), and to nothing else.
Credentials come from a file, the environment or that service, never from a metadata service, and no
error shows them. A transfer fails when it makes no progress, however long it takes.
"""

import configparser
import os
import re
import socket
import time
from collections.abc import Generator, Iterator
from contextlib import contextmanager
from io import BytesIO
from typing import Any, Final
from urllib.parse import unquote, urlsplit
from xml.etree.ElementTree import ParseError

import urllib3
from minio import Minio
from minio.credentials.providers import (
    EnvAWSProvider,
    Provider,
    StaticProvider,
    WebIdentityProvider,
)
from minio.error import InvalidResponseError, MinioException, S3Error

from server.configuration.backups import S3_SCHEME, Location
from server.configuration.text_file import TextFileError, read_text
from server.destinations.errors import BackupError
from server.destinations.progress import report_progress

_PIECE_BYTES: Final = 64 << 10
_PART_BYTES: Final = 64 << 20
_TIMEOUT: Final = urllib3.Timeout(connect=10, read=120)
"""urllib3 sends each piece of a body under the first, and reads each under the second."""
_SOCKET_OPTIONS: Final = [
    (socket.IPPROTO_TCP, socket.TCP_NODELAY, 1),
    # Else the kernel takes megabytes at once, and then nothing for as long as it sends a third.
    (socket.IPPROTO_TCP, socket.TCP_NOTSENT_LOWAT, 32 << 10),
]
_REPEATS: Final = 3
_BACKOFF_S: Final = 0.2
_RETRIES: Final = urllib3.Retry(
    total=_REPEATS,
    redirect=False,
    backoff_factor=_BACKOFF_S,
    status_forcelist=(429, 500, 502, 503, 504),
    allowed_methods=None,  # Also POST: to begin or complete an upload twice does no harm.
    raise_on_status=False,  # The last answer has the store's own words.
)
_ERROR: Final = re.compile(rb"\s*(<\?xml[^>]*>)?\s*<Error[ >]")
_CODE: Final = re.compile(rb"<Code>(\w{1,64})</Code>")
_ADVICE: Final = {
    "NoSuchBucket": "; create the bucket",
    "AccessDenied": "; allow these credentials s3:ListBucket, GetObject, PutObject, DeleteObject "
    "and AbortMultipartUpload, the use of the bucket's KMS key, and without --backup-s3-region "
    "s3:GetBucketLocation",
    "InvalidAccessKeyId": "; check the credentials",
    "SignatureDoesNotMatch": "; check the credentials",
    "AuthorizationHeaderMalformed": "; check --backup-s3-region",
    "PermanentRedirect": "; check --backup-s3-region",
    "PathStyleDomainForbidden": "; give --backup-s3-bucket-lookup=dns",
    "RequestTimeTooSkewed": "; set the clock of this machine",
}


class Bucket:
    """A `server.destinations.destination.Destination`: the objects directly below a prefix."""

    def __init__(self, location: Location) -> None:
        self._where = f"{location.path} at {location.endpoint}"
        self._bucket, _, folder = location.path.removeprefix(S3_SCHEME).rstrip("/").partition("/")
        self._prefix = f"{folder}/" if folder else ""
        endpoint = urlsplit(location.endpoint)
        with self._errors():
            self._client = Minio(
                endpoint=endpoint.netloc,
                secure=endpoint.scheme == "https",
                region=location.region or None,
                credentials=_credentials(location),
                http_client=_Pool(location),
            )
        if location.bucket_lookup == "dns":
            self._client.enable_virtual_style_endpoint()  # type: ignore[no-untyped-call]  # minio's
        elif location.bucket_lookup == "path":
            self._client.disable_virtual_style_endpoint()  # type: ignore[no-untyped-call]  # minio's

    def files(self) -> list[tuple[str, int]]:
        with self._errors():
            return [
                (each.object_name.removeprefix(self._prefix), each.size or 0)
                for each in self._client.list_objects(bucket_name=self._bucket, prefix=self._prefix)
                if each.object_name and not each.is_dir
            ]

    def put(self, path: str, name: str) -> None:
        with self._errors():
            self._client.fput_object(
                bucket_name=self._bucket,
                object_name=self._prefix + name,
                file_path=path,
                num_parallel_uploads=1,
            )

    def write(self, name: str, content: bytes) -> None:
        with self._errors():
            self._client.put_object(
                bucket_name=self._bucket,
                object_name=self._prefix + name,
                data=BytesIO(content),
                length=len(content),
                part_size=_PART_BYTES,
                num_parallel_uploads=1,
            )

    def read(self, name: str) -> Iterator[bytes]:
        key, offset, repeats = self._prefix + name, 0, 0
        with self._errors():
            while True:
                try:
                    with self._client.get_object(self._bucket, key, offset=offset) as response:
                        for piece in response.stream(_PIECE_BYTES):
                            offset, repeats = offset + len(piece), 0
                            report_progress()
                            yield piece
                    return
                except (urllib3.exceptions.ProtocolError, urllib3.exceptions.ReadTimeoutError):
                    if repeats == _REPEATS:
                        raise
                    repeats += 1

    def delete(self, name: str) -> None:
        with self._errors():
            self._client.remove_object(bucket_name=self._bucket, object_name=self._prefix + name)

    @contextmanager
    def _errors(self) -> Generator[None]:
        try:
            yield
        except S3Error as fault:
            first = _first_of(fault)
            advice = _ADVICE.get(first.code or "", "")
            raise BackupError(f"{self._where}: {first.code}: {first.message!r}{advice}") from fault
        except urllib3.exceptions.MaxRetryError as fault:
            cause = (fault.reason and fault.reason.__cause__) or fault.reason
            is_tls = isinstance(fault.reason, urllib3.exceptions.SSLError)
            check = "--backup-s3-ca-file" if is_tls else "the store and --backup-s3-endpoint"
            if is_tls and re.search("WRONG_VERSION_NUMBER|RECORD_LAYER_FAILURE", str(cause)):
                check = "--backup-s3-endpoint: the store seems to speak http://"
            if isinstance(fault.reason, urllib3.exceptions.ProxyError):
                check = "the proxy and --backup-s3-proxy"
            raise BackupError(f"cannot reach {self._where}: {cause}; check {check}") from fault
        except (InvalidResponseError, ParseError) as fault:
            raise BackupError(
                f"{self._where}: the answer is not that of an S3 store; check --backup-s3-endpoint"
            ) from fault
        except (MinioException, urllib3.exceptions.HTTPError, ValueError) as fault:
            raise BackupError(f"{self._where}: {fault}") from fault


class _Body(BytesIO):
    """A body that urllib3 sends in pieces. Bytes it would send whole, under one timeout."""

    def read(self, size: int | None = -1, /) -> bytes:
        report_progress()
        return super().read(size)


class _Pool(urllib3.PoolManager):
    """Repeats a request whose error came inside a 200, as at the end of a multipart upload."""

    def __init__(self, location: Location) -> None:
        super().__init__()
        self._route = _route(location)

    def urlopen(  # type: ignore[override]  # as in urllib3 itself
        self, method: str, url: str, redirect: bool = False, **named: Any
    ) -> urllib3.BaseHTTPResponse:
        attempt, content = 0, named.pop("body", None)
        while True:
            body = _Body(content) if isinstance(content, bytes) and content else content
            response = self._route.urlopen(method, url, redirect=redirect, body=body, **named)
            report_progress()
            if method != "POST" or response.status != 200 or not _ERROR.match(response.data):
                return response
            if attempt == _REPEATS:
                response.status = 500  # So that minio reads the error, and aborts the upload.
                return response
            time.sleep(_BACKOFF_S * 2**attempt)
            attempt += 1


class _TokenService(urllib3.PoolManager):
    """Moves minio's query into the body: errors and the logs of proxies would show its token."""

    def __init__(self, location: Location) -> None:
        super().__init__()
        self._route = _route(location)

    def urlopen(  # type: ignore[override]  # as in urllib3 itself
        self, method: str, url: str, redirect: bool = False, **_: Any
    ) -> urllib3.BaseHTTPResponse:
        endpoint, _mark, query = url.partition("?")
        headers = {"Content-Type": "application/x-www-form-urlencoded"}
        try:
            response = self._route.urlopen(
                method, endpoint, redirect=redirect, body=query, headers=headers
            )
        except urllib3.exceptions.MaxRetryError as fault:
            raise BackupError(
                f"cannot reach {endpoint}: {fault.reason}; check --backup-s3-sts-endpoint"
            ) from fault
        if response.status != 200 or b"<SessionToken>" not in response.data:
            code = _CODE.search(response.data)
            raise BackupError(
                f"{endpoint} gives no credentials for the web identity: "
                f"{code[1].decode() if code else f'HTTP status {response.status}'}; check "
                "--backup-s3-sts-endpoint, AWS_ROLE_ARN, and that the role trusts this identity"
            )
        return response


def _route(location: Location) -> urllib3.PoolManager:
    """Return connections that go directly, or through the location's proxy."""
    options: dict[str, Any] = {
        "timeout": _TIMEOUT,
        "retries": _RETRIES,
        "ca_certs": location.ca_file or None,
        "socket_options": _SOCKET_OPTIONS,
    }
    if not location.proxy:
        return urllib3.PoolManager(**options)
    proxy = urlsplit(location.proxy)
    login, _, address = proxy.netloc.rpartition("@")
    headers = urllib3.make_headers(proxy_basic_auth=unquote(login, "latin-1") or None)
    return urllib3.ProxyManager(f"{proxy.scheme}://{address}", proxy_headers=headers, **options)


def _first_of(fault: S3Error) -> S3Error:
    """Return the error of an upload itself, if aborting the upload has failed too."""
    return fault.__context__ if isinstance(fault.__context__, S3Error) else fault


def _credentials(location: Location) -> Provider:
    """Return those of a file, of a web identity, or else of the environment. Raises BackupError."""
    if location.credentials_file:
        return _file_credentials(location.credentials_file)
    if location.sts_endpoint:
        return WebIdentityProvider(
            jwt_provider_func=_web_identity,
            sts_endpoint=location.sts_endpoint,
            role_arn=os.environ.get("AWS_ROLE_ARN"),
            role_session_name=os.environ.get("AWS_ROLE_SESSION_NAME") or "trine",
            http_client=_TokenService(location),
        )
    provider = EnvAWSProvider()
    try:
        provider.retrieve()
    except ValueError:
        raise BackupError(
            "no credentials for S3: give --backup-s3-credentials-file, or set "
            "AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY; for a web identity give "
            "--backup-s3-sts-endpoint"
        ) from None
    return provider


def _web_identity() -> dict[str, str]:
    """Read the token anew, since kubelet replaces it before it expires. Raises BackupError."""
    path = os.environ.get("AWS_WEB_IDENTITY_TOKEN_FILE")
    if not path:
        raise BackupError(
            "--backup-s3-sts-endpoint needs a web identity: set AWS_WEB_IDENTITY_TOKEN_FILE"
        )
    try:
        return {"id_token": read_text(path).strip()}
    except (OSError, TextFileError) as fault:
        raise BackupError(f"cannot read the web identity for S3 in {path}") from fault


def _file_credentials(path: str) -> Provider:
    """Return those of the profile that AWS_PROFILE names, if the file has it; else of [default]."""
    profiles = configparser.ConfigParser(interpolation=None, strict=False)
    wanted = os.environ.get("AWS_PROFILE") or "default"
    try:
        profiles.read_string(read_text(path))
        keys = profiles[wanted if wanted in profiles else "default"]
        token = keys.get("aws_session_token") or None
        provider = StaticProvider(keys["aws_access_key_id"], keys["aws_secret_access_key"], token)
    except OSError as fault:
        raise BackupError(f"cannot read the credentials for S3 in {path}") from fault
    except TextFileError as fault:
        raise BackupError(str(fault).removesuffix(".")) from None
    except (ValueError, KeyError, configparser.Error):
        # The parser's message may quote a secret.
        also = "" if wanted == "default" else f"[{wanted}], which AWS_PROFILE names, or "
        raise BackupError(
            f"{path} needs a section {also}[default] with aws_access_key_id and "
            "aws_secret_access_key"
        ) from None
    return provider
