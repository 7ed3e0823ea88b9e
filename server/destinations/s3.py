"""Backups in a bucket of an S3-compatible store.

Rule: it connects to the configured store and to nothing else. Credentials come from a file or from
the environment, never from a metadata service, and no error shows them.
"""

import configparser
import os
import re
import time
from collections.abc import Generator, Iterator
from contextlib import contextmanager
from io import BytesIO
from typing import Any, Final
from urllib.parse import urlsplit
from xml.etree.ElementTree import ParseError

import urllib3
from minio import Minio
from minio.credentials.providers import EnvAWSProvider, Provider, StaticProvider
from minio.error import InvalidResponseError, MinioException, S3Error

from server.configuration.backups import S3_SCHEME, Location
from server.configuration.text_file import TextFileError, read_text
from server.destinations.errors import BackupError

_PIECE_BYTES: Final = 1 << 20
_PART_BYTES: Final = 64 << 20
_TIMEOUT: Final = urllib3.Timeout(connect=10, read=120)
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
        http = _Pool(timeout=_TIMEOUT, retries=_RETRIES, ca_certs=location.ca_file or None)
        with self._errors():
            self._client = Minio(
                endpoint=endpoint.netloc,
                secure=endpoint.scheme == "https",
                region=location.region or None,
                credentials=_credentials(location.credentials_file),
                http_client=http,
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
        key, offset = self._prefix + name, 0
        with self._errors():
            for repeats_left in range(_REPEATS, -1, -1):
                try:
                    with self._client.get_object(self._bucket, key, offset=offset) as response:
                        for piece in response.stream(_PIECE_BYTES):
                            offset += len(piece)
                            yield piece
                    return
                except (urllib3.exceptions.ProtocolError, urllib3.exceptions.ReadTimeoutError):
                    if not repeats_left:
                        raise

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
            raise BackupError(f"cannot reach {self._where}: {cause}; check {check}") from fault
        except (InvalidResponseError, ParseError) as fault:
            raise BackupError(
                f"{self._where}: the answer is not that of an S3 store; check --backup-s3-endpoint"
            ) from fault
        except (MinioException, urllib3.exceptions.HTTPError, ValueError) as fault:
            raise BackupError(f"{self._where}: {fault}") from fault


class _Pool(urllib3.PoolManager):
    """Repeats a request whose error came inside a 200, as at the end of a multipart upload."""

    def urlopen(  # type: ignore[override]  # as in urllib3 itself
        self, method: str, url: str, redirect: bool = False, **named: Any
    ) -> urllib3.BaseHTTPResponse:
        attempt = 0
        while True:
            response = super().urlopen(method, url, redirect=redirect, **named)
            if method != "POST" or response.status != 200 or not _ERROR.match(response.data):
                return response
            if attempt == _REPEATS:
                response.status = 500  # So that minio reads the error, and aborts the upload.
                return response
            time.sleep(_BACKOFF_S * 2**attempt)
            attempt += 1


def _first_of(fault: S3Error) -> S3Error:
    """Return the error of an upload itself, if aborting the upload has failed too."""
    return fault.__context__ if isinstance(fault.__context__, S3Error) else fault


def _credentials(path: str) -> Provider:
    """Return the credentials in a file, or without one in the environment. Raises BackupError."""
    if path:
        return _file_credentials(path)
    provider = EnvAWSProvider()
    try:
        provider.retrieve()
    except ValueError:
        raise BackupError(
            "no credentials for S3: give --backup-s3-credentials-file, or set "
            "AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY"
        ) from None
    return provider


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
