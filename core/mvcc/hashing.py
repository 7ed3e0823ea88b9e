"""HashKV: a 32-bit hash over the stored changes up to a revision, in slices. It equals etcd's.

etcd hashes the bucket `key` of its database: for each change its revision and its record, in the
order of revisions. At or below the compact revision only those changes count that are still the
newest of a key that is live at the hashed revision; if no key is, all that the compaction kept.
Tombstones at the compact revision never count. None of this depends on what is freed already, so
members agree. Source: etcd v3.7 server/storage/mvcc/{hash,key_index}.go (behaviour, not code).

While a member may run release 0.1.0, all members answer that release's hash instead: otherwise a
tool that compares them would report a half upgraded cluster as corrupt.

Cost O(keys), as etcd's semantics require; each slice hashes a bounded number of changes.
"""

from collections.abc import Collection, Iterator
from operator import attrgetter
from struct import Struct
from zlib import crc32

from attrs import define, field

from core.model.answers import HashKvAnswer
from core.model.crc32c import Checksum
from core.model.errors import COMPACTED, FUTURE_REVISION, Failure
from core.model.incremental import IncrementalJob, Steps
from core.model.limits import HASH_SLICE_BYTES, HASH_SLICE_KEYS
from core.model.members import Member
from core.model.records import Version, record_in_etcd
from core.mvcc.state import State

_place = Struct(">QcQ").pack
_number = attrgetter("number")
_GROUP_SHIFT = 10
"""Kept changes are gathered in groups of 1024 numbers, since sorting all of them blocks a turn."""


@define(eq=False, init=False)
class HashJob:
    """A HashKV request in progress.

    Given a `key` or a `hash`, it goes on from there with the hash of release 0.1.0, which goes by
    key. That release took the key as its fourth argument, so bytes in that place are the key.
    """

    token: object
    revision: int
    compact_revision: int
    keys: int = HASH_SLICE_KEYS
    """How many changes the next slice hashes."""
    may_be_mixed: bool = field(default=True, kw_only=True)
    """False if no member is known to have run release 0.1.0.

    The member table alone does not tell: that of a new or restored cluster names no incarnations at
    first either.
    """
    key: bytes = field(default=b"", init=False)
    """The next key of a hash that goes by key."""
    hash: int = field(default=0, init=False)
    """The result. Before the last slice: the sum so far of a hash that goes by key, else 0."""
    _is_by_key: bool = field(default=False, init=False)
    _work: IncrementalJob[int] | None = field(default=None, init=False)

    def __init__(
        self,
        token: object,
        revision: int,
        compact_revision: int,
        keys: int | bytes = HASH_SLICE_KEYS,
        hash: int | None = None,
        *,
        may_be_mixed: bool = True,
        key: bytes | None = None,
    ) -> None:
        if isinstance(keys, bytes):
            key, keys = keys, HASH_SLICE_KEYS
        self.token = token
        self.revision = revision
        self.compact_revision = compact_revision
        self.keys = keys
        self.may_be_mixed = may_be_mixed
        self.key = key or b""
        self.hash = hash or 0
        self._is_by_key = key is not None or hash is not None
        self._work = None

    def step(self, state: State) -> int | None:
        """Hash one slice; return the hash after the last. After a compaction it starts again."""
        if self.compact_revision != state.compact_revision:
            self.compact_revision = state.compact_revision
            self.revision = max(self.revision, state.compact_revision)
            self.key, self.hash, self._work = b"", 0, None
        if self._work is None:
            is_mixed = self.may_be_mixed and _may_run_first_release(state.members.values())
            is_by_key = is_mixed or self._is_by_key or bool(self.key)
            self._work = IncrementalJob((_first_release if is_by_key else _as_etcd)(state, self))
        return self._work.result if self._work.step() else None


def open_hash(state: State, token: object, revision: int) -> HashJob | Failure:
    """Start hashing up to a revision; 0 means the head."""
    if revision > state.revision:
        return FUTURE_REVISION
    if 0 < revision < state.compact_revision:
        return COMPACTED
    return HashJob(token, revision or state.revision, state.compact_revision)


def hash_step(state: State, job: HashJob, keys: int = HASH_SLICE_KEYS) -> HashKvAnswer | None:
    """Hash one slice; return the answer after the last one. After a compaction it starts again."""
    job.keys = keys
    total = job.step(state)
    if total is None:
        return None
    return HashKvAnswer(state.revision, total, job.compact_revision, job.revision)


def _as_etcd(state: State, job: HashJob) -> Steps[int]:
    kept: dict[int, list[Version]] = {}
    if 0 < job.compact_revision <= job.revision:
        is_any_live = yield from _gather(state, job, job.revision, kept)
        if not is_any_live and not state.raised_to:
            yield from _gather(state, job, job.compact_revision, kept)
    checksum = Checksum()
    checksum.add((b"key",))
    pieces: list[bytes] = []
    size = 0
    for place, record in _rows(state, job, kept):
        pieces += (place, record)
        size += len(record)
        if len(pieces) >= 2 * job.keys or size >= HASH_SLICE_BYTES:
            checksum.add(pieces)
            pieces = []
            size = 0
            yield
    checksum.add(pieces)
    job.hash = checksum.value
    return job.hash


def _gather(
    state: State, job: HashJob, revision: int, kept: dict[int, list[Version]]
) -> Steps[bool]:
    """Add the changes up to the compact revision that were live at `revision`, by group.

    Return whether any key was live.
    """
    is_any_live = False
    key: bytes | None = b""
    while key is not None:
        live, key = state.index.slice_at(key, None, revision, job.keys)
        is_any_live = is_any_live or bool(live)
        for version in live:
            if version.mod <= job.compact_revision:
                kept.setdefault(version.number >> _GROUP_SHIFT, []).append(version)
        yield
    return is_any_live


def _rows(
    state: State, job: HashJob, kept: dict[int, list[Version]]
) -> Iterator[tuple[bytes, bytes]]:
    """Yield the pairs of etcd's bucket `key`, in order, with the tombstones' mark left out."""
    # etcd takes a negative revision as it is: nothing is that old.
    raised_to = state.raised_to if state.raised_to <= job.revision else 0
    subs = state.subs
    for group in sorted(kept):
        for version in sorted(kept.pop(group), key=_number):
            if 0 < raised_to < version.mod:
                yield _place(raised_to, b"_", 0), b""
                raised_to = 0
            sub = subs.get(version.number, 0)
            yield _place(version.mod, b"_", sub), record_in_etcd(version)
    if raised_to:
        yield _place(raised_to, b"_", 0), b""
    for revision in range(max(job.compact_revision, 1) + 1, job.revision + 1):
        for sub, version in enumerate(state.changes.at(revision)):
            place = _place(revision, b"_", sub)
            yield place if version.version else place + b"t", record_in_etcd(version)


def _may_run_first_release(members: Collection[Member]) -> bool:
    """Whether a member may run release 0.1.0. Once none does, the log names incarnations."""
    return len(members) > 1 and not any(member.incarnation for member in members)


def _first_release(state: State, job: HashJob) -> Steps[int]:
    """Hash as release 0.1.0: by key, over the wire form, with another polynomial."""
    while slice_keys := state.index.next_keys(job.key, job.keys):
        total = job.hash
        for each in slice_keys:
            versions = [v for v in state.index.all_versions(each) if v.mod <= job.revision]
            kept = 0
            for position, version in enumerate(versions):
                if version.mod <= job.compact_revision:
                    kept = position
            for position, version in enumerate(versions[kept:]):
                if position or version.version or version.mod >= job.compact_revision:
                    total = crc32(version.framed, total)
        job.key, job.hash = slice_keys[-1] + b"\x00", total
        yield
    return job.hash
