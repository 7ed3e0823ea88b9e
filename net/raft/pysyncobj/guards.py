"""Every guard between pysyncobj and the wire, in both directions.

Stock pysyncobj loses acknowledged writes in eight known ways (V1 to V8). The guards change what
reaches the library so that none of them can occur; each row names those that it closes.

    G1   an answer of another term is dropped: each answer carries its term              V2
    G2   entries that the log has are removed from a message, so that the library
         truncates only where logs differ, and never below the commit index              V1
    G3   a member commits no further than the message itself has shown logs to be equal  V1 V3
    G4   what it acknowledges is computed here, from that same comparison                V1 V4
    G5   a rejection moves `next` back only if it answers a message sent after the last
         such move (or an earlier one, and goes further back: `Progress.rewinds`), never
         below what the member is known to hold; a success moves nothing back            V7
    G6   the library counts its own entries before they are durable; so it is told of other
         members' entries only up to its own durable index, or a majority's (`countable`)
    G7   one vote per member and term, and only of voters
    G8   answers of peers that are not members are dropped
    G9   snapshots never travel through the library: it does not send to a member that
         needs one, and the log is cut without its knowledge                             V3 V4 V8
    G10  nothing but AppendEntries, votes and TimeoutNow goes out of it; what else it can
         send or be sent (commands, chunks, dumps) has no form on the wire
    G11  one change of membership at a time, of this term's leader, behind a commit of its
         own term; a follower's library object is new with each configuration            V5
    G12  the commit index is volatile; entries are committed when a leader says so after
         the last start (`LogView.getRaftCommitIndex`)                                   V6
    G13  no vote for a campaign while a leader is alive, unless the leader asked for it
"""

from collections.abc import Collection, Iterable, Sequence

from attrs import define, field

from net.raft.log import RaftLog
from net.raft.messages import AppendEntries, RequestVote
from net.raft.pysyncobj.library import Command, Message as LibraryMessage
from net.raft.replicator import Entry

_NO_TERM = -1


def append(
    message: AppendEntries, fresh: Sequence[Entry], log: RaftLog, *, matched: int, origin: int
) -> LibraryMessage:
    """Return an AppendEntries for the library: the entries that the log lacks, or a heartbeat.

    `matched`: up to where both logs are equal afterwards (G3).
    """
    before = fresh[0].index - 1 if fresh else log.last_index
    return {
        "type": "append_entries",
        "term": message.term,
        "prevLogIdx": before - origin,
        "prevLogTerm": log.term_at(before),
        "entries": [(Command(each.payload), each.index - origin, each.term) for each in fresh],
        "commit_index": min(message.commit, matched) - origin,
    }


def sign_of_life(term: int, log: RaftLog, *, origin: int) -> LibraryMessage:
    """Return a heartbeat that makes the library follow in `term`, and changes no entry."""
    return append(AppendEntries(term, 0, 0, 0, 0, ()), (), log, matched=0, origin=origin)


def countable(matches: Iterable[int], durable: int, majority: int) -> int:
    """Return up to which index a leader may count the other voters; `matches` are theirs (G6)."""
    ascending = sorted(matches)
    return max(durable, ascending[-majority]) if len(ascending) >= majority else durable


def heard() -> LibraryMessage:
    """Return the message that tells the library that a member answered."""
    return _answer(0, rewinds=False, succeeds=False)


def counts(upto: int, *, origin: int) -> LibraryMessage:
    """Return the message that tells the library up to where a member holds the log (G6)."""
    return _answer(upto + 1 - origin, rewinds=False, succeeds=True)


def goes_on(next_index: int, *, origin: int) -> LibraryMessage:
    """Return the message that sets the library's next index, which each success moves (G5)."""
    return _answer(next_index - origin, rewinds=True, succeeds=False)


def _answer(next_index: int, *, rewinds: bool, succeeds: bool) -> LibraryMessage:
    return {
        "type": "next_node_idx",
        "next_node_idx": next_index,
        "reset": rewinds,
        "success": succeeds,
    }


def request_vote(message: RequestVote, *, origin: int) -> LibraryMessage:
    """Return the library's form of a RequestVote."""
    return {
        "type": "request_vote",
        "term": message.term,
        "last_log_index": message.last_index - origin,
        "last_log_term": message.last_term,
    }


def newer_term(term: int) -> LibraryMessage:
    """Return a message that makes the library follow in a later term: a candidate without a log."""
    return {
        "type": "request_vote",
        "term": term,
        "last_log_index": _NO_TERM,
        "last_log_term": _NO_TERM,
    }


def vote(term: int) -> LibraryMessage:
    """Return the library's form of a granted vote."""
    return {"type": "response_vote", "term": term}


@define
class Ballots:
    """The voters whose votes a candidate has counted (G7)."""

    _term: int = 0
    _voted: set[int] = field(factory=set[int])

    def admits(self, voter: int, term: int, voters: Collection[int]) -> bool:
        """Whether to count a vote: the first one of a voter in this term."""
        if term != self._term:
            self._term = term
            self._voted.clear()
        if voter not in voters or voter in self._voted:
            return False
        self._voted.add(voter)
        return True
