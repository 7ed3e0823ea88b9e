"""Refuses the requests that this member cannot serve in its present condition."""

from typing import Final

from attrs import define

from core.model.errors import NO_LEADER, NOT_FOR_LEARNERS, STOPPED, Failure
from net.etcd.calls import AnyStream
from net.pb.rpcs import Rpc

HEALTH_KEY: Final = b"health"
"""`etcdctl endpoint health` reads this key, and rollouts stop the next member once that passes."""


@define
class Gate:
    """Independent reasons to refuse a request."""

    is_leaving: bool = False
    """The member shuts down, and opens no endless stream."""
    refusal: Failure | None = None
    """Why the member serves no data at all; None while it does."""
    is_learner: bool = False
    misses_leader: bool = False
    """No leader is known, so requests with `hasleader` metadata fail at once."""
    awaits_revision: bool = False
    """The cluster was restored, and has no revision yet: see `core.mvcc.raising`."""
    awaits_vote: bool = False
    """The member serves, but is not ready: a linearizable read of `HEALTH_KEY` fails."""

    def refusal_of(self, rpc: Rpc, stream: AnyStream) -> Failure | None:
        """Return the error for a new request; None if it may start."""
        if self.is_leaving and rpc.is_endless:
            return STOPPED
        if self.refusal and not rpc.is_diagnostic:
            return self.refusal
        if self.awaits_revision and not rpc.is_diagnostic:
            return NO_LEADER
        if self.is_learner and not rpc.on_learner:
            return NOT_FOR_LEARNERS
        return NO_LEADER if self.misses_leader and wants_leader(stream) else None


def wants_leader(stream: AnyStream) -> bool:
    """Whether the client asks, with `hasleader` metadata, to be refused without a leader."""
    return stream.headers.get(b"hasleader") == b"true"
