"""Where the native module may handle the usual requests, answers and events of the client port.

`net.native` replaces these functions. Each stops at the first item that it cannot handle, and its
caller continues there. The Python versions handle no item, so the caller's own code handles all.
"""

from collections.abc import Iterator

from core.events.effects import Notify, Reply
from net.etcd.encode import Encoder


def take_requests(
    connection: object, data: bytes, at: int, work: int, work_max: int, /
) -> tuple[int, int]:
    """Pass on the usual requests in the frames from `at` on; return the new offset and work."""
    return at, work


def send_answers(replies: Iterator[Reply], encoder: Encoder, slow_ms: int, /) -> Reply | None:
    """Send the usual answers; return the first other one, or None at the end.

    It also stops at the answer to a request that began before `slow_ms`, which is logged as slow.
    """
    return next(replies, None)


def send_events(
    notices: Iterator[Notify], encoder: Encoder, pending_bytes_max: int, /
) -> Notify | None:
    """Send the usual watch events; return the first other message, or None at the end.

    It also stops at a message that would raise its connection's output above `pending_bytes_max`.
    """
    return next(notices, None)
