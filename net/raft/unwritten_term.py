"""What a follower may send while its full disk refuses even the new term, as btrfs and ZFS do.

After a crash it would return to the older term; that is safe, as it has given no vote. It sends
only messages that stay true then. They let it apply entries, answer reads and forward writes:

* requests to the leader, and the confirmation that it knows no later term;
* rejections of entries, and acknowledgements of committed ones, which no leader truncates.
"""

from net.raft.messages import (
    NO_ROOM,
    AppendEntriesResponse,
    ForwardedProposal,
    NeedSnapshot,
    ReadIndexProbeResponse,
    ReadIndexRequest,
    decode,
    encode,
)

_PROMISE_NOTHING = (ForwardedProposal, ReadIndexProbeResponse, NeedSnapshot, ReadIndexRequest)


def without_promise(data: bytes, *, settled: int) -> bytes | None:
    """Return a message in a form that stays true if the term is lost; None if there is none.

    `settled`: the index up to which the log is both committed and durable here.
    """
    message = decode(data)
    if isinstance(message, AppendEntriesResponse):
        if message.rejected:
            return data
        return encode(
            message._replace(match_index=min(message.match_index, settled), conflict_term=NO_ROOM)
        )
    return data if isinstance(message, _PROMISE_NOTHING) else None
