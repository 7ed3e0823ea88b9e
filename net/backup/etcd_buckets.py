"""etcd's database: its buckets as change rows and facts, and the other way.

    key              17 bytes of revision, "t" behind those of a tombstone -> mvccpb.KeyValue
    lease            id -> granted TTL in seconds
    meta             applied index and term, compact revisions, storage version, Raft's members
    cluster          cluster version
    members          id -> names and URLs, as JSON; members_removed: the ids that were removed
    alarm            an alarm -> nothing
    auth             whether users count; authUsers and authRoles: who they are
    trineSettings    name -> row of a lasting setting, such as a limit. Only if there is one;
                     etcd and release 0.1 pass over it
    trineOrigin      notes for a restored store: the cluster that had this data, and its protection.
                     etcd and releases up to 0.2 pass over it

A compaction is *scheduled* at once, and *finished* when its rows are freed. etcd frees what is left
at its next start, and so does Trine.
"""

import json
import re
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from functools import lru_cache
from struct import Struct, error
from typing import Final, TypeVar, cast

from google.protobuf.message import DecodeError, Message

from core.auth.users import BrokenAuthError
from core.management.database import from_stored, lasting_rows, stored, with_lasting
from core.management.tables import NAMES, Setting, row_of
from core.model.limits import LEASE_TTL_S_MAX
from core.model.members import Member, MemberRole, Table, from_rows, rows
from core.model.operations import ALARM_KIND_MAX
from core.model.records import varint
from core.mvcc.loading import Facts
from core.mvcc.state import NOT_COMPACTED
from net.backup import etcd_auth
from net.backup.bbolt import Pair, Reader, Writer
from net.backup.facts import STORAGE_VERSION
from net.backup.source import COUNTER_MAX, NO_NOTES
from net.disk import File
from net.observe.excerpts import excerpt
from net.pb import kv_pb2, rpc_pb2 as pb, storage_pb2
from net.store.batch import AuthRow, ChangeRow, Note, unsigned
from net.store.errors import StoreError
from net.store.meta import PREDECESSOR_NOTE, PROTECTION_NOTE

_REVISION: Final = Struct(">QcQ")
_TOMBSTONE_BYTES: Final = _REVISION.size + 1
_CONSISTENT_INDEX, _TERM = b"consistent_index", b"term"
_SCHEDULED, _FINISHED = b"scheduledCompactRev", b"finishedCompactRev"
_SETTINGS: Final = b"trineSettings"
_ORIGIN: Final = b"trineOrigin"
_ORIGIN_NOTES: Final = {PREDECESSOR_NOTE: rb"[0-9a-f]{16}", PROTECTION_NOTE: rb"[a-z_]{1,64}"}
_ID_MAX: Final = (1 << 64) - 1
_CAUSE_CHARACTERS_MAX: Final = 200
T = TypeVar("T", bound=Message)
_parse = kv_pb2.KeyValue.FromString


def write(
    file: File,
    facts: Facts,
    changes: Iterable[ChangeRow],
    *,
    scrubbed: int,
    sync: Callable[[], object] | None = None,
    notes: Mapping[str, Note] = NO_NOTES,
) -> int:
    """Write a database from rows in the order of their numbers; return its size in bytes.

    `scrubbed`: the revision up to which compacted rows are deleted. `sync` as in `Writer`. Memory:
    O(leases), not O(rows).
    """
    writer = Writer(file, sync)
    members, removed = from_rows(facts.members)
    writer.bucket(b"alarm", sorted(_alarm_pair(member, kind) for member, kind in facts.alarms))
    for name, pairs in etcd_auth.buckets(facts.auth).items():
        writer.bucket(name, pairs)
    writer.bucket(b"cluster", [(b"clusterVersion", STORAGE_VERSION.encode())])
    # etcd takes the newest revision from the last change, or from a finished compaction.
    shown = 0 if scrubbed == facts.revision else facts.revision
    writer.bucket(b"key", _key_pairs(changes, facts.raised_to, shown))
    writer.bucket(b"lease", sorted(_lease_pair(lease, ttl_s) for lease, ttl_s, _ in facts.leases))
    writer.bucket(b"members", sorted(map(_member_pair, members.values())))
    writer.bucket(b"members_removed", sorted((b"%x" % each, b"removed") for each in removed))
    writer.bucket(b"meta", _meta_pairs(facts, members, scrubbed))
    if origin := [(e.encode(), str(notes[e]).encode()) for e in _ORIGIN_NOTES if notes.get(e)]:
        writer.bucket(_ORIGIN, sorted(origin))
    if settings := lasting_rows(from_stored(facts.auth)):
        writer.bucket(_SETTINGS, sorted((name.encode(), body) for _, name, body in settings))
    return writer.finish()


def _key_pairs(changes: Iterable[ChangeRow], raised_to: int, revision: int) -> Iterator[Pair]:
    """Yield the pairs of the bucket `key`, byte for byte as etcd writes them.

    A revision that a restore raised has no change. As `etcdutl snapshot restore --bump-revision`
    does, an empty value marks it.
    """
    pack, sized = _REVISION.pack, _numbered
    main = 1
    for _, main, sub, key, create, version, _, lease, is_tombstone, value in changes:
        if 0 < raised_to < main:
            yield pack(raised_to, b"_", 0), b""
            raised_to = 0
        place = pack(main, b"_", sub)
        head = sized(0x0A, len(key))
        if is_tombstone:
            yield place + b"t", head + key
            continue
        modified = varint(main)
        created = modified if create == main else varint(create)
        value_head = sized(0x2A, len(value)) if value else b""
        lease_part = b"\x30" + varint(lease) if lease else b""
        yield place, b"".join((
            head, key, b"\x10", created, b"\x18", modified, sized(0x20, version),
            value_head, value or b"", lease_part,
        ))  # fmt: skip
    if raised_to or main < revision:
        yield pack(raised_to or revision, b"_", 0), b""


@lru_cache(4096)
def _numbered(tag: int, number: int) -> bytes:
    """Return a field's tag and a number that often repeats: a size, or a version."""
    return bytes((tag,)) + varint(number)


def _alarm_pair(member: int, kind: int) -> Pair:
    """Return an alarm as a serialised AlarmMember, which has no fields that are 0."""
    return (b"\x08" + varint(member) if member else b"") + b"\x10" + varint(kind), b""


def _lease_pair(lease: int, ttl_s: int) -> Pair:
    return _eight(unsigned(lease)), b"\x08" + varint(lease) + b"\x10" + varint(ttl_s)


def _member_pair(member: Member) -> Pair:
    told: dict[str, object] = {"id": member.id, "peerURLs": member.peer_urls}
    if member.is_learner:
        told["isLearner"] = True
    if member.name:
        told["name"] = member.name
    if member.client_urls:
        told["clientURLs"] = member.client_urls
    return b"%x" % member.id, _json(told)


def _meta_pairs(facts: Facts, members: Mapping[int, Member], scrubbed: int) -> list[Pair]:
    pairs = [
        (_CONSISTENT_INDEX, _eight(facts.index)),
        (b"storageVersion", STORAGE_VERSION.encode()),
        (_TERM, _eight(facts.term)),
    ]
    if members:
        voters = sorted(member.id for member in members.values() if not member.is_learner)
        learners = sorted(member.id for member in members.values() if member.is_learner)
        state = {"voters": voters, "learners": learners, "auto_leave": False}
        pairs.append((b"confState", _json({name: each for name, each in state.items()
                                           if each or name != "learners"})))  # fmt: skip
    if facts.compact_revision > 0:
        pairs.append((_SCHEDULED, _REVISION.pack(facts.compact_revision, b"_", 0)))
    if scrubbed > 0:
        pairs.append((_FINISHED, _REVISION.pack(scrubbed, b"_", 0)))
    return sorted(pairs)


def _eight(number: int) -> bytes:
    return number.to_bytes(8, "big")


def _json(value: object) -> bytes:
    return json.dumps(value, separators=(",", ":"), ensure_ascii=False).encode()


class Database:
    """Reads a database that does not change. Raises StoreError where it is damaged."""

    def __init__(self, file: File, *, drops_history: bool = False) -> None:
        self.reader = Reader(file)
        self._drops_history = drops_history
        self._path = file.path
        self.is_auth_enabled = etcd_auth.is_enabled(dict(self.reader.items(b"auth")))
        meta = dict(self.reader.items(b"meta"))
        self.version = excerpt(meta.get(b"storageVersion", b""))
        """The version of the buckets, such as 3.6.0; "" if etcd 3.5 or older wrote them."""
        self.index = self._number(meta, _CONSISTENT_INDEX)
        """The last log entry that it contains."""
        self.term = self._number(meta, _TERM)
        self.finished = self._number(meta, _FINISHED)
        """The revision up to which compacted rows are deleted."""
        self._compact_revision = max(self._number(meta, _SCHEDULED), self.finished)
        self._revision = max(1, self._compact_revision)
        self._raised_to = 0
        self._count = 0
        self._attached: dict[bytes, int] = {}

    def rows(self) -> Iterator[list[ChangeRow]]:
        """Yield the changes in order, numbered from 1 on, some at a time."""
        numbers: dict[bytes, int] = {}
        attached = self._attached = {}
        previous = numbers.get
        unpack = _revision_of
        number = main = 0
        try:
            for places, values in self.reader.leaves(b"key"):
                rows: list[ChangeRow] = []
                for place, value in zip(places, values, strict=True):
                    main, sub = unpack(place)
                    if not value:
                        self._raised_to = main
                        continue
                    change = _parse(value)
                    key = change.key
                    if not key or main < 2:
                        raise ValueError(f"revision {main} has no key, or lies before the first")
                    number += 1
                    before = previous(key, 0)
                    numbers[key] = number
                    if len(place) == _TOMBSTONE_BYTES:
                        attached.pop(key, None)
                        if self._drops_history:
                            del numbers[key]
                        rows.append((number, main, sub, key, 0, 0, before, 0, 1, None))
                    else:
                        lease = change.lease
                        if lease:
                            attached[key] = lease
                        elif attached:
                            attached.pop(key, None)
                        create, version = change.create_revision, change.version
                        if not (
                            0 < create <= main == change.mod_revision and 0 < version <= COUNTER_MAX
                        ):
                            raise ValueError(f"the numbers of revision {main} are impossible")
                        row = number, main, sub, key, create, version, before, lease, 0
                        rows.append((*row, change.value))
                yield rows
        except (DecodeError, ValueError) as broken:
            raise self._damage("key", broken) from broken
        self._count = number
        self._revision = max(self._revision, main)

    def count(self, places: Sequence[bytes], values: Sequence[bytes], live: set[bytes]) -> int:
        """Bring `live`, the live keys, beyond some rows; return the revision of the last one.

        It counts as `etcdutl snapshot status` does: a revision without a change is the key "".
        """
        try:
            for place, value in zip(places, values, strict=True):
                if len(place) == _TOMBSTONE_BYTES:
                    live.discard(_parse(value).key)
                else:
                    live.add(_parse(value).key)
            main, _ = _revision_of(places[-1])
        except (DecodeError, ValueError) as broken:
            raise self._damage("key", broken) from broken
        return main

    def facts(self) -> Facts:
        """Return the content beside the changes. Call it after `rows` has ended.

        A live key may name a lease that is missing. In etcd it never expires then, so it gets a
        lease that never ends.
        """
        leases = {lease: ttl_s for lease, ttl_s in self._leases()}
        for lease in self._attached.values():
            leases.setdefault(lease, LEASE_TTL_S_MAX)
        return Facts(
            index=self.index,
            term=self.term,
            revision=self._revision,
            compact_revision=self._compact_revision or NOT_COMPACTED,
            change_count=self._count,
            chain_hash=0,
            leases=[(lease, ttl_s, self.index) for lease, ttl_s in sorted(leases.items())],
            alarms=self.stored_alarms(),
            members=self.members(),
            auth=with_lasting([*self._auth(), *self._settings()]) or (),
            raised_to=self._raised_to,
        )

    def _leases(self) -> Iterator[tuple[int, int]]:
        for _, value in self.reader.items(b"lease"):
            lease = self._parsed(storage_pb2.Lease, value)
            if not lease.ID:
                raise self._damage("Lease", ValueError("one has the id 0"))
            # etcd before 3.3 granted any TTL.
            yield lease.ID, min(max(lease.TTL, 1), LEASE_TTL_S_MAX)

    def stored_alarms(self) -> list[tuple[int, int]]:
        """Return the alarms that etcd has raised."""
        found = (self._parsed(pb.AlarmMember, key) for key, _ in self.reader.items(b"alarm"))
        # etcd stores any number. A kind that no command can name could never be disarmed.
        kinds = range(ALARM_KIND_MAX + 1)
        return sorted({(a.memberID, a.alarm if a.alarm in kinds else kinds[-1]) for a in found})

    def _auth(self) -> Sequence[AuthRow]:
        state = dict(self.reader.items(b"auth"))
        roles, users = (
            [value for _, value in self.reader.items(name)] for name in (b"authRoles", b"authUsers")
        )
        try:
            return etcd_auth.table_of(state, roles, users)
        except (BrokenAuthError, DecodeError, UnicodeDecodeError) as broken:
            raise self._damage("users", broken) from broken

    def _settings(self) -> list[AuthRow]:
        try:
            pairs = self.reader.items(_SETTINGS)
            return [stored(row_of(NAMES[Setting], name.decode(), body)) for name, body in pairs]
        except ValueError as broken:
            raise self._damage("settings", broken) from broken

    def notes(self) -> dict[str, Note]:
        """Return the notes that Trine has added for a restored store."""
        found = dict(self.reader.items(_ORIGIN))
        notes: dict[str, Note] = {}
        for name, form in _ORIGIN_NOTES.items():
            if (value := found.get(name.encode())) is not None:
                if not re.fullmatch(form, value):
                    raise self._damage("origin", ValueError(f"its {name} is malformed"))
                notes[name] = value.decode()
        return notes

    def members(self) -> Table:
        """Return the members as rows of Trine's table."""
        try:
            found = (member_of(value) for _, value in self.reader.items(b"members"))
            members = {member.id: member for member in found}
            removed = {_id_of(int(each, 16)) for each, _ in self.reader.items(b"members_removed")}
            return rows(members, removed)
        except (ValueError, RecursionError, error) as broken:  # The last: over 65,535 URLs.
            raise self._damage("members", broken) from broken

    def _number(self, meta: Mapping[bytes, bytes], name: bytes) -> int:
        """Return a number of the bucket `meta`: of a revision the main one; 0 if there is none."""
        number = int.from_bytes(meta.get(name, b"")[:8], "big")
        if number > COUNTER_MAX:
            raise self._damage("meta", ValueError(f"{name.decode()} is {number}"))
        return number

    def _parsed(self, kind: type[T], data: bytes) -> T:
        try:
            message = kind()
            message.ParseFromString(data)
        except DecodeError as broken:
            raise self._damage(kind.__name__, broken) from broken
        return message

    def _damage(self, where: str, cause: Exception) -> StoreError:
        why = excerpt(str(cause), _CAUSE_CHARACTERS_MAX)
        return StoreError(f"{self._path} is damaged, in its {where}: {why}")


def _revision_of(place: bytes) -> tuple[int, int]:
    """Return main and sub revision in a key of the bucket `key`. Raises ValueError."""
    if place[_REVISION.size :] in (b"", b"t") and len(place) >= _REVISION.size:
        main, mark, sub = _REVISION.unpack_from(place)
        if mark == b"_" and main <= COUNTER_MAX and sub <= COUNTER_MAX:
            return main, sub
    raise ValueError(f"{place[:_TOMBSTONE_BYTES].hex()} is no revision")


def member_of(value: bytes) -> Member:
    """Return the member in a value of the bucket `members`. Raises ValueError, RecursionError."""
    parsed: object = json.loads(value)
    if not isinstance(parsed, dict):
        raise ValueError("a member is no JSON object")
    told = cast("dict[str, object]", parsed)
    role = MemberRole.STAND_BY if told.get("isLearner") else MemberRole.VOTER
    (name,) = _texts_of([told.get("name", "")])
    peers, clients = (_texts_of(told.get(each) or []) for each in ("peerURLs", "clientURLs"))
    return Member(_id_of(told.get("id")), name, peers, clients, role)


def _id_of(value: object) -> int:
    if type(value) is not int or not 0 <= value <= _ID_MAX:
        raise ValueError("an id is no number of 64 bits")
    return value


def _texts_of(value: object) -> tuple[str, ...]:
    items = cast("list[object]", value) if isinstance(value, list) else [None]
    texts = tuple(each for each in items if isinstance(each, str))
    if len(texts) != len(items):
        raise ValueError("a name or URL is no text")
    return texts
