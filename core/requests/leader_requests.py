"""Requests that only the leader can answer, forwarded by a follower.

Each gets one answer: a leader's, or an error. If the leader changes, the outcome of a membership
change is unknown. A query about a lease may be repeated, so it goes to each new leader until it is
answered or times out, as in etcd.
"""

from collections.abc import Iterable

from core.events.effects import ForwardToLeader, Reply
from core.events.inputs import ChangeReceived, QueryReceived
from core.model.answers import Answer, MembersAnswer
from core.model.errors import LEADER_CHANGED, NO_LEADER, TIMED_OUT, TIMED_OUT_LEADER
from core.model.operations import AuthenticatedQuery, LeaseKeepAlive, LeaseTimeToLive, Query

_NOT_LEADING = (NO_LEADER, LEADER_CHANGED)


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
        self._open: dict[int, QueryReceived | ChangeReceived] = {}
        self.early: list[tuple[int, Reply]] = []
        """Answers that wait for a log index, with that index."""

    def ask(self, given: QueryReceived | ChangeReceived, leader: int) -> ForwardToLeader | Reply:
        """Forward a request to the leader; without a leader, answer with an error."""
        token, query = given
        if not leader:
            return Reply(token, NO_LEADER)
        return ForwardToLeader(self.hold(given), leader, query)

    def hold(self, given: QueryReceived | ChangeReceived) -> int:
        """Open a request without sending it; return its number."""
        self.newest += 1
        self._open[self.newest] = given
        return self.newest

    def repeat(self, leader: int) -> list[ForwardToLeader]:
        """Forward the open queries to a new leader. They keep their numbers, and so their time."""
        return [ForwardToLeader(number, leader, asked.query) for number, asked in self._queries()]

    def take_queries(self) -> list[QueryReceived]:
        """Remove and return the open queries: this member leads now."""
        queries = self._queries()
        for number, _ in queries:
            del self._open[number]
        return [asked for _, asked in queries]

    def told(self, number: int, answer: Answer, applied_index: int) -> Iterable[Reply]:
        """Return the leader's answer.

        A member table waits until this member has applied it as well.
        """
        asked = self._open.get(number)
        if asked is None or (type(asked) is QueryReceived and answer in _NOT_LEADING):
            return ()
        del self._open[number]
        reply = Reply(asked.token, answer)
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
        """Fail the open changes of members: their leader does not lead any more."""
        lost = [number for number, asked in self._open.items() if type(asked) is ChangeReceived]
        return [Reply(self._open.pop(number).token, TIMED_OUT_LEADER) for number in lost]

    def overdue(self, upto: int) -> list[Reply]:
        """Fail the requests up to this number: they timed out."""
        late = [number for number in self._open if number <= upto]
        return [Reply(self._open.pop(number).token, TIMED_OUT) for number in late]

    def _queries(self) -> list[tuple[int, QueryReceived]]:
        return [(at, each) for at, each in self._open.items() if type(each) is QueryReceived]


def is_for_leader(query: Query) -> bool:
    """Whether only the leader can answer a query."""
    if isinstance(query, AuthenticatedQuery):
        query = query.query
    return type(query) in (LeaseKeepAlive, LeaseTimeToLive)
