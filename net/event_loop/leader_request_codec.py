"""The encoding of requests that followers forward to the leader, and of the answers.

A request is its number, its kind, a lease id and a flag, or a whole membership command. With auth
enabled it follows the name of its user. An answer is the number and either a failure (code and
text) or the numbers, keys and members of the result. All integers are big-endian. Decoding returns
what was encoded, or raises CodecError for every other input: the peer runs another version, or is
hostile.
"""

from struct import Struct, error as StructError
from typing import NamedTuple, TypeAlias

from core.model.answers import Answer, LeaseKeepAliveAnswer, LeaseTimeToLiveAnswer, MembersAnswer
from core.model.codec import CodecError, decode, encode
from core.model.errors import Failure
from core.model.members import BrokenMemberError, Member, body as row_of, member_of
from core.model.operations import (
    AuthenticatedQuery,
    LeaseKeepAlive,
    LeaseTimeToLive,
    MembersChange,
    Query,
)

_LEASE_REQUEST = Struct(">QBqB")
_HEAD = Struct(">QB")
_FAILURE = Struct(">HI")
_KEEP_ALIVE_ANSWER = Struct(">qqq")
_TTL_ANSWER = Struct(">qqqqI")
_SIZE = Struct(">I")
_USER = Struct(">QI")
_MEMBERS_ANSWER = Struct(">qQH")
_MEMBER = Struct(">QI")

_KEEP_ALIVE, _TIME_TO_LIVE, _CHANGE, _BY_USER = 1, 2, 3, 4
_FAILED = 0


Request: TypeAlias = LeaseKeepAlive | LeaseTimeToLive | MembersChange | AuthenticatedQuery


class ForwardedBy(NamedTuple):
    """Identifies a request forwarded by another member: which member, and its number there."""

    peer: int
    number: int


def encode_request(number: int, query: Query | MembersChange) -> bytes:
    """Encode a forwarded request; `number` links the answer to it."""
    if isinstance(query, MembersChange):
        return _HEAD.pack(number, _CHANGE) + encode((0, number), query)
    if isinstance(query, LeaseKeepAlive):
        return _LEASE_REQUEST.pack(number, _KEEP_ALIVE, query.id, 0)
    if isinstance(query, AuthenticatedQuery):
        name = query.user.encode()
        head = _HEAD.pack(number, _BY_USER) + _USER.pack(query.auth_revision, len(name))
        return head + name + encode_request(number, query.query)
    assert isinstance(query, LeaseTimeToLive), "INV-LEADER-QUESTION"
    return _LEASE_REQUEST.pack(number, _TIME_TO_LIVE, query.id, query.keys)


def decode_request(data: bytes) -> tuple[int, Request]:
    """Return the number and the request. Raises CodecError."""
    if data[_HEAD.size - 1 : _HEAD.size] == bytes((_BY_USER,)):
        return _by_user(data)
    if data[_HEAD.size - 1 : _HEAD.size] == bytes((_CHANGE,)):
        number, _ = _HEAD.unpack_from(data)
        command = decode(data[_HEAD.size :]).command
        if isinstance(command, MembersChange):
            return number, command
        raise CodecError("a question that is a command about no member")
    try:
        number, kind, lease_id, keys = _LEASE_REQUEST.unpack(data)
    except StructError as error:
        raise CodecError(f"a question of {len(data)} bytes") from error
    if kind == _KEEP_ALIVE and not keys:
        return number, LeaseKeepAlive(lease_id)
    if kind == _TIME_TO_LIVE and keys <= 1:
        return number, LeaseTimeToLive(lease_id, bool(keys))
    raise CodecError(f"a question of unknown kind {kind}")


def _by_user(data: bytes) -> tuple[int, Request]:
    try:
        auth_revision, size = _USER.unpack_from(data, _HEAD.size)
        begin = _HEAD.size + _USER.size
        name = data[begin : begin + size].decode()
    except (StructError, UnicodeDecodeError) as error:
        raise CodecError(f"a question of {len(data)} bytes: {error}") from error
    number, query = decode_request(data[begin + size :])
    if not isinstance(query, LeaseKeepAlive | LeaseTimeToLive):
        raise CodecError("a question of two users")
    if data[: _HEAD.size - 1] != _HEAD.pack(number, 0)[:-1]:
        raise CodecError("a question with two numbers")
    return number, AuthenticatedQuery(name, auth_revision, query)


def encode_answer(number: int, answer: Answer) -> bytes:
    """Encode the answer to request `number`."""
    match answer:
        case Failure(code, text):
            encoded = text.encode()
            return _HEAD.pack(number, _FAILED) + _FAILURE.pack(code, len(encoded)) + encoded
        case LeaseKeepAliveAnswer():
            return _HEAD.pack(number, _KEEP_ALIVE) + _KEEP_ALIVE_ANSWER.pack(*answer)
        case LeaseTimeToLiveAnswer(revision, lease_id, ttl_s, granted_s, keys):
            parts = [_HEAD.pack(number, _TIME_TO_LIVE)]
            parts.append(_TTL_ANSWER.pack(revision, lease_id, ttl_s, granted_s, len(keys)))
            for key in keys:
                parts += (_SIZE.pack(len(key)), key)
            return b"".join(parts)
        case MembersAnswer(revision, log_index, members):
            parts = [
                _HEAD.pack(number, _CHANGE),
                _MEMBERS_ANSWER.pack(revision, log_index, len(members)),
            ]
            for member in members:
                row = row_of(member)
                parts += (_MEMBER.pack(member.id, len(row)), row)
            return b"".join(parts)
        case _:
            raise AssertionError("INV-LEADER-QUESTION: an answer to no question")


def decode_answer(data: bytes) -> tuple[int, Answer]:
    """Return the request's number and the answer. Raises CodecError."""
    try:
        number, kind = _HEAD.unpack_from(data)
        body = data[_HEAD.size :]
        return number, _answer(kind, body)
    except (StructError, UnicodeDecodeError, BrokenMemberError) as error:
        raise CodecError(f"an answer of {len(data)} bytes: {error}") from error


def _answer(kind: int, body: bytes) -> Answer:
    if kind == _FAILED:
        code, size = _FAILURE.unpack_from(body)
        if len(body) != _FAILURE.size + size:
            raise CodecError("a failure of the wrong size")
        return Failure(code, body[_FAILURE.size :].decode())
    if kind == _KEEP_ALIVE:
        return LeaseKeepAliveAnswer(*_KEEP_ALIVE_ANSWER.unpack(body))
    if kind == _CHANGE:
        return _members_answer(body)
    if kind != _TIME_TO_LIVE:
        raise CodecError(f"an answer of unknown kind {kind}")
    revision, lease_id, ttl_s, granted_s, count = _TTL_ANSWER.unpack_from(body)
    keys: list[bytes] = []
    position = _TTL_ANSWER.size
    for _ in range(count):
        (size,) = _SIZE.unpack_from(body, position)
        position += _SIZE.size
        if position + size > len(body):
            raise CodecError("a key beyond the answer's end")
        keys.append(body[position : position + size])
        position += size
    if position != len(body):
        raise CodecError("bytes behind an answer")
    return LeaseTimeToLiveAnswer(revision, lease_id, ttl_s, granted_s, keys)


def _members_answer(data: bytes) -> MembersAnswer:
    revision, log_index, count = _MEMBERS_ANSWER.unpack_from(data)
    members: list[Member] = []
    position = _MEMBERS_ANSWER.size
    for _ in range(count):
        member_id, size = _MEMBER.unpack_from(data, position)
        position += _MEMBER.size
        if position + size > len(data):
            raise CodecError("a member beyond the answer's end")
        members.append(member_of(member_id, data[position : position + size]))
        position += size
    if position != len(data):
        raise CodecError("bytes behind an answer")
    return MembersAnswer(revision, log_index, members)
