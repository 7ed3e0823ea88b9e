"""The settings of scheduled backups, for `trine serve` and `trine backup` alike."""

from __future__ import annotations

import re
from importlib.util import find_spec
from typing import TYPE_CHECKING, Final

from attrs import field, frozen

from net.observe import duration
from server.configuration.parsing import Reader

if TYPE_CHECKING:
    from server.configuration.schedule import Schedule

S3_SCHEME: Final = "s3://"
S3_FLAGS: Final = (
    "backup-s3-endpoint",
    "backup-s3-region",
    "backup-s3-credentials-file",
    "backup-s3-ca-file",
    "backup-s3-bucket-lookup",
    "backup-s3-sts-endpoint",
    "backup-s3-proxy",
)
_BUCKET: Final = re.compile(r"s3://[a-z0-9][a-z0-9.-]{1,61}[a-z0-9](/[^/]+)*/?")
_ENDPOINT: Final = re.compile(r"https?://([\w.-]+|\[[0-9a-fA-F:.]+\])(:[0-9]{1,5})?/?")
_PROXY: Final = re.compile(r"https?://([^\s/?#@\[\]]+@)?" + _ENDPOINT.pattern.partition("//")[2])
CHANGES_MS_MIN, CHANGES_MS_MAX = 1_000, 3_600_000
_DAY_S: Final = 86_400


@frozen
class Location:
    """A directory, or `s3://BUCKET/PREFIX` with the way to its store."""

    path: str
    endpoint: str = ""
    region: str = ""
    credentials_file: str = ""
    ca_file: str = ""
    bucket_lookup: str = ""
    """Where requests name the bucket: "dns" (in the host name), "path", or "auto"."""
    sts_endpoint: str = ""
    """The token service that exchanges a web identity for credentials."""
    proxy: str = field(default="", repr=False)
    """The URL of an HTTP proxy. It may contain a password."""

    @property
    def is_bucket(self) -> bool:
        """Whether it is in an S3-compatible store."""
        return self.path.startswith(S3_SCHEME)


@frozen(kw_only=True)
class Retention:
    """How many backups to keep, or for how long; all of them if both are 0."""

    count: int = 0
    age_s: int = 0


@frozen
class BackupSettings:
    """When a cluster takes backups, and where and how long it keeps them."""

    schedule: Schedule
    location: Location
    retention: Retention
    timeout_ms: int
    changes_ms: int = field(default=0, kw_only=True)
    """How often the archive of changes gets a segment; 0 for no archive."""


def backup_settings(read: Reader) -> BackupSettings | None:
    """Return the settings; None without a schedule. Errors go to `read`."""
    text = read.text("backup-schedule")
    changes_ms = read.milliseconds("backup-changes", least=0, most=CHANGES_MS_MAX)
    if 0 < changes_ms < CHANGES_MS_MIN:
        read.wrong("backup-changes", "give 1s or more, or 0 for no archive")
    if not text:
        # An empty schedule turns off all of this, whatever a packaged file sets.
        if changes_ms and read.given("backup-schedule") is None:
            read.wrong("backup-changes", "also give --backup-schedule and --backup-dir")
        elif read.text("backup-dir") and not (
            read.given("backup-schedule") or read.text("restore")
        ):
            read.wrong("backup-dir", 'also give --backup-schedule, such as "0 */6 * * *"')
        return None
    # Imported here, so that a member without backups starts sooner.
    from server.configuration.schedule import Schedule

    location, retention = read_location(read), read_retention(read)
    timeout_ms = read.milliseconds("backup-timeout", least=1, most=1000 * _DAY_S)
    try:
        schedule = Schedule.parse(text)
        return BackupSettings(schedule, location, retention, timeout_ms, changes_ms=changes_ms)
    except ValueError as fault:
        read.wrong(
            "backup-schedule",
            f'{fault}; give minute, hour, day, month and weekday, such as "0 */6 * * *", or @daily',
        )
        return None


def read_location(read: Reader) -> Location:
    """Return where backups are kept. Errors go to `read`."""
    location = Location(read.text("backup-dir"), *map(read.text, S3_FLAGS))
    if not location.path:
        read.fault("--backup-dir is missing: give a directory, or s3://BUCKET/PREFIX.")
    elif location.is_bucket:
        _check_bucket(read, location)
    elif re.match(r"\w+:/", location.path):
        read.wrong("backup-dir", "give a directory, or s3://BUCKET/PREFIX")
    else:
        for name in filter(read.text, S3_FLAGS):
            read.wrong(name, "it needs --backup-dir=s3://BUCKET/PREFIX")
    return location


def read_retention(read: Reader) -> Retention:
    """Return which backups are kept. Errors go to `read`."""
    text = read.text("backup-retention").strip()
    if re.fullmatch(r"[0-9]{1,9}", text):
        return Retention(count=int(text))
    if re.fullmatch(r"[0-9]{1,9}d", text):
        age_s = int(text[:-1]) * _DAY_S
    else:
        age_s = (duration.parse(text) or 0) // (1000 * duration.MILLISECOND_NS)
    if age_s <= 0:
        read.wrong(
            "backup-retention", "give a number of backups, an age such as 36h or 30d, or 0 for all"
        )
    return Retention(age_s=age_s)


def _check_bucket(read: Reader, location: Location) -> None:
    if not _BUCKET.fullmatch(location.path):
        read.wrong(
            "backup-dir",
            "write s3://BUCKET/PREFIX; a bucket has 3 to 63 small letters, digits, dots or hyphens",
        )
    if not _ENDPOINT.fullmatch(location.endpoint):
        # Not quoted: a URL may contain credentials.
        read.fault(
            "--backup-s3-endpoint: give the URL of the store, without user or path, such as "
            "https://s3.eu-west-1.amazonaws.com."
        )
    if location.sts_endpoint and not _ENDPOINT.fullmatch(location.sts_endpoint):
        read.fault(
            "--backup-s3-sts-endpoint: give the URL of the token service, without user or path, "
            "such as https://sts.eu-west-1.amazonaws.com."
        )
    elif location.sts_endpoint and location.credentials_file:
        read.wrong("backup-s3-sts-endpoint", "give it or --backup-s3-credentials-file, not both")
    if location.proxy and not _PROXY.fullmatch(location.proxy):
        read.fault(
            "--backup-s3-proxy: write http://HOST:PORT or http://USER:PASSWORD@HOST:PORT, with "
            "special characters of the password percent-encoded."
        )
    if location.bucket_lookup not in ("", "auto", "dns", "path"):
        read.wrong("backup-s3-bucket-lookup", "give auto, dns or path")
    if find_spec("minio") is None:
        read.wrong("backup-dir", 'S3 needs an extra: in the checkout run pip install ".[s3]"')
