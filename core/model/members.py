"""The member table, which is replicated state: values, their bytes, and their part of the hash.

A member votes if and only if its role is voter. A future voter joins without a vote and gets it
once it has caught up, so a new member never costs a quorum. A table row decodes to exactly what
was encoded, or raises BrokenMemberError.
"""

from collections.abc import Iterable, Mapping, Sequence
from enum import IntEnum
from struct import Struct, error as StructError
from typing import NamedTuple
from zlib import crc32


class MemberRole(IntEnum):
    """The role of a member; numbers are dqlite's.

    A voter counts for quorums. A stand-by receives the log and replaces a lost voter. A spare is
    held in reserve: it becomes a stand-by or a voter when no other is left. A joining member will
    be a voter, and clients see it as one.
    """

    VOTER = 0
    STAND_BY = 1
    SPARE = 2
    JOINING = 3


class Member(NamedTuple):
    """One member. The name is "" until it has published its attributes."""

    id: int
    name: str
    peer_urls: tuple[str, ...]
    client_urls: tuple[str, ...] = ()
    role: int = MemberRole.VOTER
    failure_domain: int = 0
    """Members that may fail together have the same number: a rack, a zone."""
    incarnation: int = 0
    """The accepted data directory (`core.cluster.incarnations`); 0: none is named yet."""
    named_at: int = 0
    """Index of the log entry that named the incarnation."""

    @property
    def votes(self) -> bool:
        """Whether it counts for quorums."""
        return self.role == MemberRole.VOTER

    @property
    def is_learner(self) -> bool:
        """Whether it is a learner for etcd's clients: a stand-by or a spare."""
        return self.role in (MemberRole.STAND_BY, MemberRole.SPARE)

    @property
    def is_started(self) -> bool:
        """Whether it has published its attributes, which etcd takes as "started"."""
        return bool(self.name)


class ChangeKind(IntEnum):
    """What a membership change does to one member, in Raft's configuration."""

    ADD_LEARNER = 1
    ADD_VOTER = 2
    PROMOTE = 3
    DEMOTE = 4
    REMOVE = 5
    REPLACE = 6
    """The member gets a new data directory. That has no log yet, so the member loses its vote."""


class Change(NamedTuple):
    """One step from a configuration to the next: a single member changes."""

    kind: ChangeKind
    member: int


class BrokenMemberError(Exception):
    """The bytes are not a row of a member table."""


Table = Sequence[tuple[int, bytes]]
"""Members and removed ids as rows, ascending by id: the stored form of a table."""

_HEAD = Struct(">BBQ")
_SIZE = Struct(">I")
_COUNT = Struct(">H")
_REMOVED = b"\x00"
_MEMBER = 1
_NAMED_MEMBER = 2
"""A member with a named incarnation, which follows all other fields; older releases cannot read
it."""
_NAMED = Struct(">QQ")
_HASH_FACTOR = 0x9E3779B97F4A7C15


def configuration(members: Mapping[int, Member]) -> dict[int, bool]:
    """Return Raft's configuration of a table: member id -> whether it votes."""
    return {member.id: member.votes for _, member in sorted(members.items())}


def fits(members: Mapping[int, Member], change: Change) -> bool:
    """Whether the table agrees with a change that was just applied."""
    member = members.get(change.member)
    match change.kind:
        case ChangeKind.ADD_VOTER | ChangeKind.PROMOTE:
            return member is not None and member.votes
        case ChangeKind.ADD_LEARNER | ChangeKind.DEMOTE | ChangeKind.REPLACE:
            return member is not None and not member.votes
        case ChangeKind.REMOVE:
            return member is None


def rows(members: Mapping[int, Member], removed: Iterable[int]) -> Table:
    """Return a table as rows, ascending by id."""
    found = [(each, _REMOVED) for each in removed]
    found += ((member.id, body(member)) for member in members.values())
    return tuple(sorted(found))


def from_rows(table: Iterable[tuple[int, bytes]]) -> tuple[dict[int, Member], set[int]]:
    """Return members and removed ids; raises BrokenMemberError."""
    members: dict[int, Member] = {}
    removed: set[int] = set()
    for member_id, data in sorted(table):
        if data == _REMOVED:
            removed.add(member_id)
        else:
            members[member_id] = member_of(member_id, data)
    return members, removed


def body(member: Member) -> bytes:
    """Return the bytes of a member without its id."""
    is_named = bool(member.incarnation or member.named_at)
    kind = _NAMED_MEMBER if is_named else _MEMBER
    head = _HEAD.pack(kind, member.role, member.failure_domain)
    tail = _NAMED.pack(member.incarnation, member.named_at) if is_named else b""
    known = text(member.name), texts(member.peer_urls), texts(member.client_urls)
    return b"".join((head, *known, tail))


def member_of(member_id: int, data: bytes) -> Member:
    """Return the member with these bytes, the inverse of `body`; raises BrokenMemberError."""
    try:
        kind, role, domain = _HEAD.unpack_from(data)
        role = int(MemberRole(role))
        name, position = take_text(data, _HEAD.size)
        peer_urls, position = take_texts(data, position)
        client_urls, position = take_texts(data, position)
        incarnation = named_at = 0
        if kind == _NAMED_MEMBER:
            incarnation, named_at = _NAMED.unpack_from(data, position)
            position += _NAMED.size
    except (ValueError, StructError) as error:
        raise BrokenMemberError(f"member {member_id:x}: {error}") from error
    if kind not in (_MEMBER, _NAMED_MEMBER) or position != len(data):
        raise BrokenMemberError(f"member {member_id:x} is of no kind that this build knows")
    return Member(member_id, name, peer_urls, client_urls, role, domain, incarnation, named_at)


def member_hash(member: Member) -> int:
    """Return a member's part of the live hash: 64 bits, mostly from two checksums."""
    data = body(member)
    mixed = (crc32(data, member.id & 0xFFFFFFFF) << 32) | crc32(data[::-1])
    return (mixed ^ member.id * _HASH_FACTOR) & 0xFFFFFFFFFFFFFFFF


def removed_hash(member_id: int) -> int:
    """Return the part of the live hash of a removed id."""
    return ((member_id ^ 0xFFFFFFFFFFFFFFFF) * _HASH_FACTOR) & 0xFFFFFFFFFFFFFFFF


def text(value: str) -> bytes:
    """Return a text after its size."""
    encoded = value.encode()
    return _SIZE.pack(len(encoded)) + encoded


def texts(values: Sequence[str]) -> bytes:
    """Return several texts after their count."""
    return _COUNT.pack(len(values)) + b"".join(map(text, values))


def take_text(data: bytes, position: int) -> tuple[str, int]:
    """Return the text at a position, and its end; raises ValueError and struct's error."""
    (size,) = _SIZE.unpack_from(data, position)
    begin = position + _SIZE.size
    end = begin + size
    if end > len(data):
        raise ValueError("ends inside a text")
    return data[begin:end].decode(), end


def take_texts(data: bytes, position: int) -> tuple[tuple[str, ...], int]:
    """Return the texts at a position, and the end of the last; raises as `take_text`."""
    (count,) = _COUNT.unpack_from(data, position)
    position += _COUNT.size
    found: list[str] = []
    for _ in range(count):
        each, position = take_text(data, position)
        found.append(each)
    return tuple(found), position
