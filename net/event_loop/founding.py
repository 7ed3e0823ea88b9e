"""The first entries of a cluster's log: one per founding member, identical on all of them.

The membership is in the log from the first entry on, so a member that joins later learns it by
replay. The entries' bytes depend on the founders alone.
"""

from collections.abc import Sequence

from core.model.codec import decode_pack, encode, encode_pack
from core.model.ids import Index, MemberId, Term
from core.model.members import Change, ChangeKind, Member, MemberRole
from core.model.operations import MemberAdd
from net.journal import PACK, Frame, HardState, Journal
from net.raft.changes import change_of, framed
from net.raft.replicator import Entry

FIRST_TERM = 1


def founding_payloads(founders: Sequence[Member]) -> list[bytes]:
    """Return the payloads of the entries that found a cluster, in log order."""
    ordered = sorted(founders)
    return [_payload(sequence, member) for sequence, member in enumerate(ordered, start=1)]


def founding_entries(founders: Sequence[Member]) -> list[Entry]:
    """Return the entries that begin a new log."""
    payloads = founding_payloads(founders)
    return [Entry(index, FIRST_TERM, each) for index, each in enumerate(payloads, start=1)]


def to_pack(founders: Sequence[Member]) -> bytes:
    """Return founders as one value, for a directory that is restored for them."""
    return encode_pack([_command(sequence, each) for sequence, each in enumerate(founders, 1)])


def from_pack(pack: bytes) -> list[Member]:
    """Return the founders in a value of `to_pack`; none for an empty one. Raises CodecError."""
    adds = [each.command for each in decode_pack(pack)]
    return [
        Member(add.id, add.name, add.peer_urls, add.client_urls, add.role)
        for add in adds
        if isinstance(add, MemberAdd)
    ]


def found(
    journal: Journal, founders: Sequence[Member], *, own: int, after: int, begins: bool
) -> int:
    """Append and sync the founding entries that are missing; return how many were appended.

    `after` is the store's applied index; the store has no members. `begins` is true for a new or
    restored cluster. Any other log without members comes from a release that stored none: it gets
    one founder, `own`. All entries are one batch, so a crash leaves either all of them or none.
    """
    tail = [payload for _, _, payload in journal.read(Index(after + 1), journal.last_index)]
    if any(map(change_of, tail)):
        return 0
    alone = tail or not begins
    wanted = founding_payloads([_alone(founders, own)] if alone else founders)
    _append(journal, wanted)
    return len(wanted)


def _append(journal: Journal, payloads: Sequence[bytes]) -> None:
    last = journal.last_index
    term = Term(max(FIRST_TERM, journal.term_at(last) if last else 0))
    frames: list[Frame] = []
    if not last:
        frames.append(HardState(term, MemberId(0), Index(0)).frame())
    frames += [
        Frame(PACK, term, Index(last + offset), payload)
        for offset, payload in enumerate(payloads, start=1)
    ]
    journal.append(frames)
    journal.sync()


def _alone(founders: Sequence[Member], own: int) -> Member:
    """Return the member of a single-member cluster, with the id in its data directory."""
    fitting = [each for each in founders if each.id == own] or list(founders)
    return fitting[0]._replace(id=own, role=int(MemberRole.VOTER))


def _payload(sequence: int, member: Member) -> bytes:
    kind = ChangeKind.ADD_VOTER if member.votes else ChangeKind.ADD_LEARNER
    return framed(Change(kind, member.id), encode_pack([_command(sequence, member)]))


def _command(sequence: int, member: Member) -> bytes:
    command = MemberAdd(
        member.id,
        member.peer_urls,
        member.role,
        name=member.name,
        client_urls=member.client_urls,
    )
    return encode((0, sequence), command)
