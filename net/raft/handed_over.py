"""This member's proposals that were under way when a leader handed over.

The target of a transfer has the leader's whole log, so such a proposal is almost always applied, or
refused by the old leader, a moment later. Its client need not get an error.
"""

from typing import Final, NamedTuple

from attrs import define, field

from net.raft.messages import ForwardedProposalResponse
from net.raft.replica import Replica
from net.raft.replicator import Outcome

PATIENCE_ELECTIONS: Final = 2
"""Election timeouts after which the outcome of such a proposal counts as unknown."""


class _Open(NamedTuple):
    due_ms: int
    at: int
    """Its index in the old leader's log; 0 until that has answered."""
    term: int


@define
class HandedOver:
    """Holds each such proposal until it is applied, refused, replaced or overdue."""

    replica: Replica
    open: dict[int, _Open] = field(factory=dict[int, _Open], init=False)
    """By token."""

    def add(self, token: int, at: int = 0, term: int = 0) -> None:
        """Take over a proposal, with its place in the log if that is known."""
        patience_ms = PATIENCE_ELECTIONS * self.replica.config.timing.election_ms
        self.open[token] = _Open(self.replica.now_ms + patience_ms, at, term)

    def answered(self, message: ForwardedProposalResponse) -> None:
        """Handle the old leader's response; only the first one counts."""
        known = self.open.get(message.token)
        if known is None or known.at:
            return
        if message.at:
            self.open[message.token] = _Open(known.due_ms, message.at, message.term)
        else:
            del self.open[message.token]
            self.replica.out.resolved.append(Outcome(message.token, refused=True))

    def settle(self) -> None:
        """Forget the proposals that were applied; report those whose outcome is unknown."""
        replica, log = self.replica, self.replica.log
        for token, (due_ms, at, term) in list(self.open.items()):
            is_passed = 0 < at <= replica.applied
            if is_passed or replica.now_ms >= due_ms:
                del self.open[token]
                # Up to the log's base a snapshot may have taken the place of the entries.
                if not (is_passed and at > log.base_index and log.term_at(at) == term):
                    replica.out.resolved.append(Outcome(token, refused=False))
