"""The honest writer: puts a new key on each member in turn, and notes how long each put waits.

A put waits from its first attempt until it is acknowledged, logins and further attempts included.
Only an alarm's refusal is an answer too: a request may raise one, and the keeper then clears it.
"""

import threading
import time
from collections.abc import Callable, Sequence
from typing import NamedTuple

import grpc

from tests.entrances.client import Client, says

WRITER = "writer"
"""Its user and its role."""
PREFIX, PREFIX_END = b"writer/", b"writer0"
ALARMS = ("database space exceeded", "corrupt cluster")
_PAUSE_S = 0.1
_ATTEMPT_S = 10.0


class Wait(NamedTuple):
    """How long one put has waited, and since when."""

    seconds: float = 0.0
    began: float = 0.0
    error: str = ""
    """Of its last failed attempt."""
    clocks: tuple[tuple[float, float], ...] = ()
    """Of each member at its beginning: see `Process.clocks_s`."""


class Writer:
    """Writes in a thread of its own, between `resume` and `pause`."""

    def __init__(self, endpoints: Sequence[str], clocks: Callable[[], tuple]) -> None:
        self._clocks = clocks
        self.acknowledged: dict[bytes, int] = {}
        """The revision of each put. Its value is its key."""
        self.met_alarm = False
        self._client = Client(endpoints, WRITER, _ATTEMPT_S)
        self._members = len(endpoints)
        self._longest = Wait()
        self._current: Wait | None = None
        self._may_write = False
        self._is_closed = False
        self._turn = threading.Condition()
        self._thread = threading.Thread(target=self._run, daemon=True)
        self._thread.start()

    @property
    def longest(self) -> Wait:
        """The longest wait so far, that of the put under way included."""
        now = self._current
        so_far = now._replace(seconds=time.monotonic() - now.began) if now else Wait()
        return max(self._longest, so_far)

    @property
    def is_idle(self) -> bool:
        """Whether no put is under way."""
        return self._current is None

    def resume(self) -> None:
        """Write from now on."""
        with self._turn:
            self._may_write = True
            self._turn.notify()

    def pause(self) -> None:
        """Begin no further put."""
        with self._turn:
            self._may_write = False

    def close(self) -> None:
        """End the thread."""
        self._is_closed = True
        self.resume()
        self._client.close()
        self._thread.join()

    def _run(self) -> None:
        number = 0
        while not self._is_closed:
            with self._turn:
                self._turn.wait_for(lambda: self._may_write)
                self._current = Wait(0.0, time.monotonic(), clocks=self._clocks())
            self._put(number % self._members, PREFIX + b"%08d" % number)
            self._longest, self._current = self.longest, None
            number += 1
            time.sleep(_PAUSE_S)

    def _put(self, member: int, key: bytes) -> None:
        while not self._is_closed:
            try:
                answer = self._client.call(member, "Put", key=key, value=key)
            except grpc.RpcError as error:
                if says(error, *ALARMS):
                    self.met_alarm = True
                    return
                self._current = self._current._replace(error=error.details())
                time.sleep(_PAUSE_S)
            except ValueError:
                if not self._is_closed:  # A closed channel raises it.
                    raise
            else:
                self.acknowledged[key] = answer.header.revision
                return
