"""Raft messages between members, as bytes. Never a pickle.

`decode` accepts exactly what `encode` makes, with every number in its bounds, or raises
`WireError`; it knows the shape of messages and no state. All numbers are big-endian. Equal
messages are equal bytes.

    class                       from -> to
    AppendEntries               leader -> member         and its response
    NeedSnapshot                member -> leader         rejects AppendEntries: no configuration yet
    PreVote                     member -> voter          and its response, if granted
    RequestVote                 candidate -> voter       and its response, if granted
    TimeoutNow                  leader -> member         leadership transfer
    HigherTerm                  member -> member         rejects a message of an older term
    ReadIndexProbe              leader -> voter          confirms a read round; and response
    ReadIndexRequest            member -> leader         and its response
    ForwardedProposal           member -> leader         and its response
"""

from collections.abc import Sequence
from struct import Struct, error
from typing import NamedTuple

from core.model.limits import COMMAND_BYTES_MAX, PACK_BYTES_MAX
from core.model.tuples import new
from net.raft.changes import MARK, change_of
from net.raft.replicator import Entry

NUMBER_MAX = 1 << 62
_FRAMING_BYTES = 1 << 16
"""An upper bound of what a pack adds to its commands."""
ENTRY_BYTES_MAX = COMMAND_BYTES_MAX + _FRAMING_BYTES
SHORT_ENTRY_BYTES_MAX = PACK_BYTES_MAX + _FRAMING_BYTES
"""Members that do not read `core.model.codec.LONG_ENTRY_KIND` drop a message with a longer one."""
NO_ROOM = 1
"""`conflict_term` of an AppendEntriesResponse whose logs match: the sender's disk has no room."""
ENTRIES_MAX = 1 << 16
"""Upper bound of the entries in one message."""


class WireError(Exception):
    """The bytes are not a message that a member sends."""


class AppendEntries(NamedTuple):
    """AppendEntries request: entries that follow `previous`, and the leader's commit index.

    Without entries it is a heartbeat.
    """

    term: int
    previous: int
    previous_term: int
    commit: int
    stamp: int
    """Ascends with each message from one leader to one member; the response repeats it."""
    entries: Sequence[Entry]


class AppendEntriesResponse(NamedTuple):
    """The logs match up to `match_index`; if the entries are `rejected`, that far at most."""

    term: int
    match_index: int
    rejected: bool
    stamp: int
    conflict_term: int = 0
    """If `rejected`: the term of the sender's entry at `match_index`; the leader skips terms by it.

    Else `NO_ROOM`, or 0. Release 0.1.0 reads this field only in a rejection, and sends 0.
    """

    @property
    def is_disk_full(self) -> bool:
        """Whether the sender reports that its disk has no room."""
        return not self.rejected and self.conflict_term == NO_ROOM


class NeedSnapshot(NamedTuple):
    """AppendEntries response of a member without a configuration: it needs a snapshot first."""

    term: int
    stamp: int


class PreVote(NamedTuple):
    """PreVote request: would the receiver vote for the sender in `term`? No term changes."""

    term: int
    last_index: int
    last_term: int


class PreVoteResponse(NamedTuple):
    """PreVote response, granted: the sender would vote for the receiver in `term`."""

    term: int


class RequestVote(NamedTuple):
    """RequestVote request. `handed`: the leader asked for this campaign (leadership transfer)."""

    term: int
    last_index: int
    last_term: int
    handed: bool


class RequestVoteResponse(NamedTuple):
    """RequestVote response, granted."""

    term: int


class TimeoutNow(NamedTuple):
    """TimeoutNow: the leader of `term` asks the receiver to campaign at once."""

    term: int


class HigherTerm(NamedTuple):
    """Rejection with a higher term: the sender is in `term`, the message that it got is older."""

    term: int


class ReadIndexProbe(NamedTuple):
    """The leader of `term` asks a voter to confirm that it still leads."""

    term: int
    round: int


class ReadIndexProbeResponse(NamedTuple):
    """The confirmation of a ReadIndex round: the sender knows of no term later than `term`."""

    term: int
    round: int


class ReadIndexRequest(NamedTuple):
    """ReadIndex request of a follower to its leader."""

    term: int
    token: int


class ReadIndexResponse(NamedTuple):
    """ReadIndex response: the read may be served once `at` is applied; 0: not confirmed."""

    term: int
    token: int
    at: int


class ForwardedProposal(NamedTuple):
    """Forwarded proposal (MsgProp of etcd): a follower asks the leader to append a pack."""

    term: int
    token: int
    payload: bytes


class ForwardedProposalResponse(NamedTuple):
    """Response to a forwarded proposal: it is the entry at `at`, of `term`; 0: refused."""

    term: int
    token: int
    at: int


Message = (
    AppendEntries | AppendEntriesResponse | PreVote | PreVoteResponse | RequestVote
    | RequestVoteResponse | TimeoutNow | HigherTerm | ReadIndexProbe | ReadIndexProbeResponse
    | ReadIndexRequest | ReadIndexResponse | ForwardedProposal | ForwardedProposalResponse
    | NeedSnapshot
)  # fmt: skip

_APPEND, _PROPOSAL = 1, 2
_FIXED: dict[type[Message], tuple[int, Struct]] = {
    AppendEntriesResponse: (3, Struct(">BQQ?QQ")),
    PreVote: (4, Struct(">BQQQ")),
    PreVoteResponse: (5, Struct(">BQ")),
    RequestVote: (6, Struct(">BQQQ?")),
    RequestVoteResponse: (7, Struct(">BQ")),
    TimeoutNow: (8, Struct(">BQ")),
    HigherTerm: (9, Struct(">BQ")),
    ReadIndexProbe: (10, Struct(">BQQ")),
    ReadIndexProbeResponse: (11, Struct(">BQQ")),
    ReadIndexRequest: (12, Struct(">BQQ")),
    ReadIndexResponse: (13, Struct(">BQQQ")),
    ForwardedProposalResponse: (14, Struct(">BQQQ")),
    NeedSnapshot: (15, Struct(">BQQ")),
}
_KINDS = {kind: (each, struct) for each, (kind, struct) in _FIXED.items()}
_NAMES = {kind: each.__name__ for kind, (each, _) in _KINDS.items()} | {
    _APPEND: AppendEntries.__name__,
    _PROPOSAL: ForwardedProposal.__name__,
}
READ_INDEX_REQUEST = bytes([_FIXED[ReadIndexRequest][0]])
"""The first byte of such a message."""
_APPEND_HEAD = Struct(">BQQQQQI")
_PROPOSAL_HEAD = Struct(">BQQ")
_ENTRY_HEAD = Struct(">QI")


def encode(message: Message) -> bytes:
    """Return a message's bytes."""
    if isinstance(message, AppendEntries):
        head = message[:5]
        return encode_append(head, len(message.entries), encode_entries(message.entries))
    if isinstance(message, ForwardedProposal):
        return _PROPOSAL_HEAD.pack(_PROPOSAL, message.term, message.token) + message.payload
    kind, struct = _FIXED[type(message)]
    return struct.pack(kind, *message)


def encode_entries(entries: Sequence[Entry]) -> bytes:
    """Return the entries' part of an AppendEntries. It is the same for every receiver."""
    head = _ENTRY_HEAD.pack
    parts: list[bytes] = []
    for entry in entries:
        payload = entry.payload
        parts.append(head(entry.term, len(payload)))
        parts.append(payload)
    return b"".join(parts)


def encode_append(head: tuple[int, int, int, int, int], count: int, entries: bytes) -> bytes:
    """Return an AppendEntries from its first five fields and already encoded entries."""
    return _APPEND_HEAD.pack(_APPEND, *head, count) + entries


def kind_of(data: bytes) -> str:
    """Return the name of a message's class, for traces."""
    return _NAMES.get(data[0], "unknown") if data else "nothing"


def forwards_long_entry(data: bytes) -> bool:
    """Whether a message is a ForwardedProposal above `SHORT_ENTRY_BYTES_MAX`."""
    return len(data) - _PROPOSAL_HEAD.size > SHORT_ENTRY_BYTES_MAX and data[0] == _PROPOSAL


def decode(data: bytes) -> Message:
    """Return the message; raises WireError for bytes that are not one."""
    if not data:
        raise WireError("nothing")
    kind = data[0]
    try:
        if kind == _APPEND:
            return _decode_append(data)
        if kind == _PROPOSAL:
            _, term, token = _PROPOSAL_HEAD.unpack_from(data)
            payload = _payload(data[_PROPOSAL_HEAD.size :])
            message: Message = ForwardedProposal(_term(term), _number(token), payload)
            return message
        if kind not in _KINDS:
            raise WireError(f"kind {kind}")
        shape, struct = _KINDS[kind]
        fields = struct.unpack(data)
    except error as problem:
        raise WireError(str(problem)) from problem
    if struct.pack(*fields) != data:
        raise WireError("a flag that is neither 0 nor 1")
    if not fields[1] or max(fields) >= NUMBER_MAX:
        _term(fields[1])
        _number(max(fields))
    decoded: Message = new(shape, fields[1:])
    return decoded


def _decode_append(data: bytes) -> AppendEntries:
    _, term, previous, previous_term, commit, stamp, count = _APPEND_HEAD.unpack_from(data)
    if count > ENTRIES_MAX:
        raise WireError(f"{count} entries")
    if not term or (term | previous_term | previous | commit | stamp) >= NUMBER_MAX:
        _term(term)
        _number(max(previous_term, previous, commit, stamp))
    if previous_term > term or previous + count >= NUMBER_MAX:
        raise WireError("previous")
    position, size = _APPEND_HEAD.size, len(data)
    index, newest = previous, previous_term
    entries: list[Entry] = []
    unpack, head_size = _ENTRY_HEAD.unpack_from, _ENTRY_HEAD.size
    for _ in range(count):
        entry_term, entry_size = unpack(data, position)
        position += head_size
        if not newest <= entry_term <= term or not entry_term:
            raise WireError(f"an entry of term {entry_term} behind one of {newest}")
        if entry_size > size - position:
            raise WireError("an entry beyond the end")
        index, newest = index + 1, entry_term
        payload = _payload(data[position : position + entry_size])
        entries.append(Entry(index, entry_term, payload))
        position += entry_size
    if position != size:
        raise WireError("bytes behind the last entry")
    return new(AppendEntries, (term, previous, previous_term, commit, stamp, entries))


def _payload(payload: bytes) -> bytes:
    """Return a payload if it is empty, a pack, or a known membership change in front of a pack.

    Else raises WireError.
    """
    if len(payload) > ENTRY_BYTES_MAX:
        raise WireError(f"a payload of {len(payload)} bytes")
    if payload[:1] == MARK:
        change = change_of(payload)
        if change is None or change.member <= 0:
            raise WireError("no known change of membership")
    return payload


def _term(term: int) -> int:
    if not 0 < term < NUMBER_MAX:
        raise WireError(f"term {term}")
    return term


def _number(number: int) -> int:
    if number >= NUMBER_MAX:
        raise WireError(f"number {number}")
    return number
