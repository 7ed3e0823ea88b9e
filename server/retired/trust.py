"""`TrustStore.follow` of release 0.1.1. `core.old_paths` puts it into the class."""

from collections.abc import Callable

from attrs import frozen

from core.mvcc.state import State
from server.trust.trust_store import TrustStore


@frozen
class _Followed:
    read: Callable[[], State]

    @property
    def state(self) -> State:
        return self.read()


def follow(self: TrustStore, state: Callable[[], State]) -> None:
    """Read the table from the state that this function returns, from now on."""
    self.attach(_Followed(state))
