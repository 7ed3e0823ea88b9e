"""Reads all that clients can see of a member's data, as one value that can be saved and compared.

It only sends requests that change nothing. Bytes are saved as text, one character each, so that a
difference is readable.
"""

from collections.abc import Callable, Generator
from contextlib import contextmanager
from hashlib import sha256

from net.pb import auth_pb2, rpc_pb2 as pb
from server.client.calls import Access, CallError, connected

Observed = dict[str, object]
Ask = Callable[..., object]
"""Sends a request to `Service/Method`, and returns the answer as a message of the given class."""
KV, LEASE = "KV/", "Lease/"
MEMBERS, MAINTENANCE = "Cluster/", "Maintenance/"
PATIENCE_S = 30.0
LONG = 100
"""Values above this length are saved as their SHA-256."""
ROOT, ALICE = ("root", "of root"), ("alice", "her second")
"""Names and passwords in data with users."""


@contextmanager
def asking(endpoint: str, login: tuple[str, str] | None = None) -> Generator[Ask]:
    """Connect to a member, as a user if one is given. Requests raise CallError."""
    with connected(Access((endpoint,), None, None, None, PATIENCE_S, login), endpoint) as member:
        yield lambda path, asked, kind: member.ask(path, asked.SerializeToString(), kind.FromString)


def observe(endpoint: str, *, has_users: bool = False) -> Observed:
    """Return keys with values and versions at all revisions, leases, alarms, members, hashes."""
    with asking(endpoint, ROOT if has_users else None) as ask:
        return {**_data(ask), **(_users(endpoint, ask) if has_users else {})}


def _data(ask: Ask) -> Observed:
    newest = ask(f"{KV}Range", _everything(0), pb.RangeResponse)
    revision = newest.header.revision
    hashed = ask(f"{MAINTENANCE}HashKV", pb.HashKVRequest(), pb.HashKVResponse)
    compacted = hashed.compact_revision
    return {
        "revision": revision,
        "compact revision": compacted,
        "hash": hashed.hash,
        "hash revision": hashed.hash_revision,
        "keys": [_row(kv) for kv in newest.kvs],
        "at revision": {
            str(past): [_row(kv) for kv in _at(ask, past)]
            for past in range(max(compacted, 1), revision)
        },
        "leases": _leases(ask),
        "alarms": _alarms(ask),
        "members": _members(ask),
    }


def hash_of(endpoint: str) -> int:
    """Return the hash of the newest revision."""
    with asking(endpoint) as ask:
        return ask(f"{MAINTENANCE}HashKV", pb.HashKVRequest(), pb.HashKVResponse).hash


def _everything(revision: int) -> pb.RangeRequest:
    return pb.RangeRequest(key=b"\0", range_end=b"\0", revision=revision)


def _at(ask: Ask, revision: int) -> list[object]:
    told = ask(f"{KV}Range", _everything(revision), pb.RangeResponse)
    return list(told.kvs)


def _row(kv: object) -> str:
    """Return one key in a line: key, value, create revision, mod revision, version, lease."""
    value = kv.value
    shown = _text(value) if len(value) <= LONG else f"sha256 {sha256(value).hexdigest()}"
    numbers = (kv.create_revision, kv.mod_revision, kv.version, kv.lease)
    return f"{_text(kv.key)}={shown} {' '.join(map(str, numbers))}"


def _text(data: bytes) -> str:
    return ascii(data.decode("latin-1"))[1:-1]


def _leases(ask: Ask) -> dict[str, object]:
    """Return the granted seconds and the keys of each lease."""
    told = ask(f"{LEASE}LeaseLeases", pb.LeaseLeasesRequest(), pb.LeaseLeasesResponse)
    found: dict[str, object] = {}
    for lease in sorted(each.ID for each in told.leases):
        request = pb.LeaseTimeToLiveRequest(ID=lease, keys=True)
        left = ask(f"{LEASE}LeaseTimeToLive", request, pb.LeaseTimeToLiveResponse)
        found[str(lease)] = [left.grantedTTL, sorted(_text(key) for key in left.keys)]
    return found


def _alarms(ask: Ask) -> list[str]:
    request = pb.AlarmRequest(action=pb.AlarmRequest.GET)
    told = ask(f"{MAINTENANCE}Alarm", request, pb.AlarmResponse)
    return sorted(f"{each.memberID} {pb.AlarmType.Name(each.alarm)}" for each in told.alarms)


def _members(ask: Ask) -> list[str]:
    """Return names, ids and peer URLs of the members, and the cluster's id."""
    told = ask(f"{MEMBERS}MemberList", pb.MemberListRequest(), pb.MemberListResponse)
    cluster = told.header.cluster_id
    return [f"{m.name} {m.ID} {' '.join(m.peerURLs)} of {cluster}" for m in told.members]


def _users(endpoint: str, ask: Ask) -> Observed:
    """Return users with their roles, roles with their permissions, and who may read what."""
    everything = auth_pb2.AuthRequest()
    users, roles = dict[str, object](), dict[str, object]()
    for name in ask("Auth/UserList", everything, auth_pb2.AuthUserListResponse).users:
        asked = auth_pb2.AuthUserGetRequest(name=name)
        users[name] = list(ask("Auth/UserGet", asked, auth_pb2.AuthUserGetResponse).roles)
    for name in ask("Auth/RoleList", everything, auth_pb2.AuthRoleListResponse).roles:
        asked = auth_pb2.AuthRoleGetRequest(role=name)
        granted = ask("Auth/RoleGet", asked, auth_pb2.AuthRoleGetResponse).perm
        roles[name] = [[each.permType, _text(each.key), _text(each.range_end)] for each in granted]
    status = ask("Auth/AuthStatus", everything, auth_pb2.AuthStatusResponse)
    tries = ((ALICE, "many/1"), (ALICE, "last"), (("alice", "her first"), "many/1"), (None, "last"))
    return {
        "auth": [status.enabled, status.authRevision],
        "users": users,
        "roles": roles,
        "reads": {f"{key} as {login}": _read(endpoint, login, key) for login, key in tries},
    }


def _read(endpoint: str, login: tuple[str, str] | None, key: str) -> str:
    """Return the key as a user reads it, or the refusal."""
    try:
        with asking(endpoint, login) as ask:
            (kv,) = ask(f"{KV}Range", pb.RangeRequest(key=key.encode()), pb.RangeResponse).kvs
    except CallError as refusal:
        return str(refusal).removeprefix(f"{endpoint}: ")
    return _row(kv)
