"""Requests that only the leader can answer, forwarded by a follower.

Each gets one answer: the leader's, or an error after a change of leader or a timeout. If the
leader changes, the outcome of a membership change is unknown; a read was not answered.
"""

from collections.abc import Iterable

from core.events.effects import ForwardToLeader, Reply
from core.events.inputs import ChangeReceived, QueryReceived
from core.model.answers import Answer, MembersAnswer
from core.model.errors import LEADER_CHANGED, NO_LEADER, TIMED_OUT, TIMED_OUT_LEADER
from core.model.operations import AuthenticatedQuery, LeaseKeepAlive, LeaseTimeToLive, Query

_NO_CLIENT = object()


class ForwardedRequests:
    """Forwarded requests by number, and answers that are ahead of this member's log."""

    __slots__ = ("_open", "early", "newest")

    def __init__(self, first: int) -> None:
        """Number the requests from `first` + 1.

        The shell draws `first` at each start, so no number repeats: a leader may still answer a
        request from before a crash, and that must not answer a new one.
        """
        self.newest = first
        """Number of the last request."""
        self._open: dict[int, tuple[object, bool]] = {}
        self.early: list[tuple[int, Reply]] = []
        """Answers that wait for a log index, with that index."""

    def ask(self, given: QueryReceived | ChangeReceived, leader: int) -> ForwardToLeader | Reply:
        """Forward a request to the leader; without a leader, answer with an error."""
        token, query = given
        if not leader:
            return Reply(token, NO_LEADER)
        self.newest += 1
        self._open[self.newest] = (token, type(given) is ChangeReceived)
        return ForwardToLeader(self.newest, leader, query)

    def told(self, number: int, answer: Answer, applied_index: int) -> Iterable[Reply]:
        """Return the leader's answer.

        A member table waits until this member has applied it as well.
        """
        token, _ = self._open.pop(number, (_NO_CLIENT, False))
        if token is _NO_CLIENT:
            return ()
        reply = Reply(token, answer)
        if isinstance(answer, MembersAnswer) and answer.log_index > applied_index:
            self.early.append((answer.log_index, reply))
            return ()
        return (reply,)

    def applied(self, log_index: int) -> Iterable[Reply]:
        """Return the answers that waited for this index."""
        if not self.early:
            return ()
        due = [reply for at, reply in self.early if at <= log_index]
        self.early = [each for each in self.early if each[0] > log_index]
        return due

    def lose(self) -> list[Reply]:
        """Fail all open requests: their leader does not lead any more."""
        lost = [
            Reply(token, TIMED_OUT_LEADER if is_change else LEADER_CHANGED)
            for token, is_change in self._open.values()
        ]
        self._open.clear()
        return lost

    def overdue(self, upto: int) -> list[Reply]:
        """Fail the requests up to this number: they timed out."""
        late = [number for number in self._open if number <= upto]
        return [Reply(self._open.pop(number)[0], TIMED_OUT) for number in late]


def is_for_leader(query: Query) -> bool:
    """Whether only the leader can answer a query."""
    if isinstance(query, AuthenticatedQuery):
        query = query.query
    return type(query) in (LeaseKeepAlive, LeaseTimeToLive)
