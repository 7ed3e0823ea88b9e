"""What is known about a cluster, as values and as JSON.

Members of different releases exchange these: a reader ignores unknown fields, and a new field needs
a default. Clients without a user may read them, so they hold no values, addresses or file names.
Only `Usage.prefixes` and `Facts.activity` have parts of keys. Ids are hexadecimal text.
"""

from functools import cache
from types import UnionType
from typing import Any, Final, NamedTuple, TypeVar, cast, get_args, get_origin, get_type_hints

from net.store.escaping import printable
from server.doctor.activity import Activity
from server.remedies import Joining

T = TypeVar("T")

VOTER: Final = "voter"
JOINING: Final = "joining"
MEMBER_CERTIFICATE: Final = "member.crt"
"""In a cluster with tokens; the member renews it."""
SHARED_CERTIFICATE: Final = "cluster.crt"
"""In k8s-dqlite's way."""
OLDER_RELEASE: Final = "it runs an older release"


class Certificate(NamedTuple):
    """A file with certificates, by its flag, and when it is valid, in seconds since 1970."""

    flag: str
    begins_s: int
    ends_s: int


class Recent(NamedTuple):
    """What a member did in the last 15 minutes."""

    requests: int = 0
    slow_requests: int = 0
    syncs: int = 0
    sync_p99_ms: int = 0
    """The upper bound of its histogram bucket."""
    leader_changes: int = 0
    backup_failures: int = 0
    compaction_keeps_up: bool = False
    """Whether compactions repeat, and have left only history of these minutes."""
    watchers_stay_behind: bool = False
    """Whether some watcher was behind at each sample of the last minute."""
    archive_gaps: int = 0
    forced_compactions: int = 0
    """Those that it asked for to stay within the quota."""


class Refused(NamedTuple):
    """Another member that this one has no connection with because of a data directory."""

    member: str
    matter: str
    """A value of `core.cluster.disputes.Matter`."""
    applied_index: int = 0
    """This and the rest are what the other member claimed."""
    applied_term: int = 0
    has_leader: bool = False


class Vitals(NamedTuple):
    """What one member says of itself."""

    id: str
    version: str = ""
    clock_ms: int = 0
    uptime_s: int = 0
    leader: str = ""
    linked: tuple[str, ...] = ()
    """The members that it has a connection to."""
    commit_index: int = 0
    applied_index: int = 0
    quota_bytes: int = 0
    is_disk_full: bool = False
    disk_free_bytes: int = 0
    memory_used_bytes: int = 0
    memory_limit_bytes: int = 0
    open_files: int = 0
    open_files_max: int = 0
    slow_watchers: int = 0
    certificates: tuple[Certificate, ...] = ()
    has_auto_compaction: bool = False
    backup_interval_s: int = 0
    backup_last_s: int = 0
    recent: Recent = Recent()
    is_disk_stalled: bool = False
    """Whether a sync of its journal, or a checkpoint of its store, does not complete."""
    is_damaged: bool = False
    """Whether its store or journal awaits a repair."""
    damage_found: int = 0
    """How often it has found damage since its start."""
    held_back: tuple[str, ...] = ()
    """The members whose new data directory cannot be accepted before `outdated` are upgraded."""
    outdated: tuple[str, ...] = ()

    applied_term: int = 0
    refuses_clients: bool = False
    """Whether its data directory is in doubt, or still incomplete."""
    refused: tuple[Refused, ...] = ()
    lost_writes: int = 0
    """Number of its folders with old files that may hold writes which the cluster lacks."""
    raft_engine: str = ""
    """Its `--raft-engine`; releases before 0.2.0 do not say."""
    disarms_nospace: bool = False
    """Whether it ends the alarm NOSPACE by itself once there is room."""
    compacts_for_room: bool = False
    """Whether it compacts before old versions fill the quota."""
    archive_interval_s: int = 0
    archive_from_s: int = 0
    archive_until_s: int = 0
    is_archive_writer: bool = False
    repairs: tuple[str, ...] | None = None
    """Unacknowledged values of `server.directory.repairs.Repair`; None before release 0.3.0."""
    protection: int | None = None
    """What it demands of clients, as `net.backup.protection.Protection`; None if it has only socket
    files, and before release 0.3.0."""
    is_encrypted: bool | None = None
    """Whether it encrypts its files; None before release 0.3.0."""


class Member(NamedTuple):
    """A member, as the one that examines sees it."""

    id: str
    name: str
    """Empty until it has started."""
    role: str = VOTER
    vitals: Vitals | None = None
    error: str = ""
    """Why there are no vitals."""
    clock_offset_ms: int = 0
    """Its clock is at least this far ahead of the examining member's, or behind if negative."""
    entries_behind: int = 0

    @property
    def label(self) -> str:
        """What to call it."""
        return self.name or self.id


class Alarm(NamedTuple):
    """NOSPACE, CORRUPT or the number of an unknown kind, and the id for which it was raised."""

    kind: str
    member: str


class Prefix(NamedTuple):
    """What the keys with a prefix take; the numbers are those of `core.mvcc.usage.Count`."""

    prefix: str
    keys: int
    old_versions: int
    size_bytes: int
    versions_max: int


class Usage(NamedTuple):
    """What fills the quota, as counted from a revision on."""

    revision: int
    total: Prefix
    prefixes: tuple[Prefix, ...] | None
    """The largest first; None if the reader may not see them."""


class Facts(NamedTuple):
    """A cluster, as one of its members examined it."""

    cluster: str
    examiner: str
    clock_s: int
    members: tuple[Member, ...]
    alarms: tuple[Alarm, ...] = ()
    revision: int = 1
    uncompacted_revisions: int = 0
    keys: int = 0
    leases: int = 0
    used_bytes: int = 0
    history_bytes: int = 0
    client_certificate_ends_s: int = 0
    """The first end among the clients in the trust store; 0 without any."""
    usage: Usage | None = None
    counted_percent: int = 100
    """Less while `usage` is being counted."""
    activity: Activity | None = None
    """Comes with `usage`; releases before 0.2.0 have none."""
    outsiders: tuple[Member, ...] = ()
    """Members at other endpoints of `trine doctor` that this cluster does not list."""

    @property
    def joining(self) -> Joining:
        """How members join, which the certificates of any release show."""
        files = {one.flag for each in self.reports for one in each.certificates}
        if MEMBER_CERTIFICATE in files:
            return Joining.TOKENS
        return Joining.DQLITE if SHARED_CERTIFICATE in files else Joining.FLAGS

    @property
    def reports(self) -> list[Vitals]:
        """The vitals of the members that answered."""
        return [each.vitals for each in self.members if each.vitals is not None]

    @property
    def leader(self) -> str:
        """The id of the leader that the examiner knows, else one that another knows; or "".

        A member that is down, or that knows no leader itself, does not lead, whatever others say.
        """
        gone = {each.id for each in self.members if self.is_down(each)}
        gone |= {each.id for each in self.reports if not each.leader}
        known = sorted(self.reports, key=lambda each: each.id != self.examiner)
        return next((each.leader for each in known if each.leader and each.leader not in gone), "")

    @property
    def quota_bytes(self) -> int:
        """The smallest quota, which is the one that counts."""
        return min((each.quota_bytes for each in self.reports), default=0)

    @property
    def archive(self) -> Vitals | None:
        """The report that knows the newest end of the archive of changes; None without one."""
        keeping = (each for each in self.reports if each.archive_interval_s)
        return max(keeping, key=lambda each: each.archive_until_s, default=None)

    @property
    def backup_last_s(self) -> int:
        """When the newest good backup was made; 0 for never."""
        return max((each.backup_last_s for each in self.reports), default=0)

    def is_down(self, member: Member) -> bool:
        """Whether a member gave no answer, and none that did is connected to it."""
        return member.vitals is None and not any(member.id in each.linked for each in self.reports)

    def label_of(self, member_id: str) -> str:
        """Return what to call the member with this id."""
        return self.name_of(member_id) or member_id

    def name_of(self, member_id: str) -> str:
        """Return the name of the member with this id; "" if it is unknown."""
        known = (*self.members, *self.outsiders)
        return next((each.name for each in known if each.id == member_id), "")


def to_json(value: object) -> object:
    """Return named tuples as JSON objects, and other tuples as lists."""
    names: tuple[str, ...] | None = getattr(value, "_fields", None)
    if not isinstance(value, tuple):
        return value
    parts = [to_json(each) for each in cast("tuple[object, ...]", value)]
    return parts if names is None else dict(zip(names, parts, strict=True))


def from_json(kind: type[T], document: object) -> T:
    """Return the value that `to_json` was given. Raises TypeError for any other document."""
    return cast("T", _parsed(kind, document))


_fields_of = cache(get_type_hints)


def _parsed(kind: Any, value: object) -> object:
    if get_origin(kind) is UnionType:
        return None if value is None else _parsed(get_args(kind)[0], value)
    if kind is str and isinstance(value, str):
        return printable(value)
    if type(value) is kind and isinstance(value, int) and value.bit_length() <= 64:
        return value
    if get_origin(kind) is tuple and isinstance(value, list):
        return tuple(_parsed(get_args(kind)[0], each) for each in cast("list[object]", value))
    if hasattr(kind, "_fields") and isinstance(value, dict):
        given, fields = cast("dict[str, object]", value), _fields_of(kind)
        return kind(**{name: _parsed(fields[name], given[name]) for name in fields.keys() & given})
    raise TypeError(f"expected {kind.__name__}")
