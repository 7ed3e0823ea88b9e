"""Decides which endpoint a client tries next, and when it gives up."""

import time
from collections.abc import Sequence
from itertools import cycle
from typing import Final

from core.model.errors import NOT_FOR_LEARNERS
from server.client.calls import CallError

RETRY_S: Final = 0.1
"""The pause after each round through the endpoints."""


def may_succeed_elsewhere(fault: CallError) -> bool:
    """Whether an error is that of one member or one moment, not the answer to the request."""
    return fault.is_inconclusive or fault.details == NOT_FOR_LEARNERS.text


class NoAnswerError(CallError):
    """All endpoints have failed for too long. `faults` has the last error of each."""

    def __init__(self, faults: dict[str, CallError]) -> None:
        super().__init__("; ".join(map(str, faults.values())))
        self.faults = faults


class Failover:
    """Gives the endpoints in turn. Each is tried at least once before the client gives up."""

    def __init__(self, endpoints: Sequence[str]) -> None:
        self._endpoints = endpoints
        self._turns = cycle(endpoints)
        self._faults: dict[str, CallError] = {}
        self._ends_s = 0.0

    def next_endpoint(self) -> str:
        """Return the endpoint to try now."""
        return next(self._turns)

    def note_answer(self) -> None:
        """Forget all failures."""
        self._faults = {}

    def note_failure(self, endpoint: str, fault: CallError, patience_s: float) -> None:
        """Pause at the end of a round, or raise NoAnswerError.

        The first failure after an answer sets the deadline, `patience_s` later.
        """
        if not self._faults:
            self._ends_s = time.monotonic() + patience_s
        self._faults[endpoint] = fault
        if self._faults.keys() != set(self._endpoints):
            return
        if time.monotonic() >= self._ends_s:
            raise NoAnswerError(dict(self._faults))
        if endpoint == self._endpoints[-1]:
            time.sleep(RETRY_S)
