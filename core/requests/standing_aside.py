"""Fails the requests to a member whose disk hangs, while the other members commit without it.

Every request that would wait for the log fails at once, with an error after which etcd's clients
try another member. Serializable reads need no log, nor do requests that the leader answers:
renewals go on.
"""

from collections.abc import Callable, Mapping

from attrs import frozen

from core.events import inputs
from core.events.effects import Effect, EndStream, Reply
from core.model.errors import NO_LEADER
from core.requests.leader_requests import is_for_leader
from core.requests.local_queries import is_local

Handlers = Mapping[type, Callable[..., None]]


@frozen
class StandingAside:
    """Handlers that replace the node's usual ones, which then need no test (hot path)."""

    usual: Handlers
    emit: Callable[[Effect], None]
    follows_leader: Callable[[], bool]

    def handlers(self) -> Handlers:
        """Return the handler of each type of input."""
        return {
            **self.usual,
            inputs.CommandReceived: self._refuse,
            inputs.ChangeReceived: self._refuse,
            inputs.CommandsReceived: self._refuse_all,
            inputs.QueryReceived: self._on_query,
            inputs.WatchOpened: self._on_watch_opened,
        }

    def _refuse(
        self, given: inputs.CommandReceived | inputs.QueryReceived | inputs.ChangeReceived
    ) -> None:
        self.emit(Reply(given.token, NO_LEADER))

    def _refuse_all(self, given: inputs.CommandsReceived) -> None:
        for command in given.commands:
            self._refuse(command)

    def _on_query(self, given: inputs.QueryReceived) -> None:
        if is_local(given.query) or (is_for_leader(given.query) and self.follows_leader()):
            self.usual[inputs.QueryReceived](given)
        else:
            self._refuse(given)

    def _on_watch_opened(self, given: inputs.WatchOpened) -> None:
        if given.wants_leader:
            self.emit(EndStream(given.stream, NO_LEADER))
        else:
            self.usual[inputs.WatchOpened](given)
