"""Finds a member that answers, and sends it one read or one write.

Rule: a read is repeated on other members. A write is sent only over a connection that has just
answered, and never again unless the member said that it did not take it.
"""

import time
from collections.abc import Callable
from typing import Final, TypeVar

from core.model.errors import NO_LEADER
from server.cli.kv.endings import CommandError, Exit, refused
from server.client.calls import Access, CallError, Connection, dialed
from server.client.failover import Failover, NoAnswerError, may_succeed_elsewhere

_UNKNOWN: Final = (
    "The write may or may not have been applied, and was not sent again: check with trine get"
)
_ANSWER = TypeVar("_ANSWER")


def read(
    access: Access,
    method: str,
    request: bytes,
    decode: Callable[[bytes], _ANSWER],
    *,
    needs_leader: bool,
) -> _ANSWER:
    """Return the answer of the first member that gives one. Raises CommandError."""
    return on_any_member(
        access, lambda member: member.ask(method, request, decode), needs_leader=needs_leader
    )


def write(
    access: Access, method: str, request: bytes, decode: Callable[[bytes], _ANSWER]
) -> _ANSWER:
    """Have a write applied at most once, and return its answer. Raises CommandError."""

    def send(member: Connection) -> _ANSWER:
        try:
            return member.ask(method, request, decode)
        except CallError as fault:
            if fault.is_inconclusive:
                sentence = f"{member.endpoint}: {fault.details}. {_UNKNOWN}"
                raise CommandError(Exit.ERROR, sentence) from fault
            raise
        except KeyboardInterrupt:
            raise CommandError(Exit.INTERRUPTED, f"interrupted. {_UNKNOWN}") from None

    return on_any_member(access, send, needs_leader=True)


def on_any_member(
    access: Access, use: Callable[[Connection], _ANSWER], *, needs_leader: bool
) -> _ANSWER:
    """Call `use` with member after member until it returns. Raises CommandError.

    Each endpoint is tried once, and then again until the timeout: a member may be starting, or a
    cluster electing its leader.
    """
    ends_s = time.monotonic() + access.timeout_s
    failover = Failover(access.endpoints)
    was_reached = False
    while True:
        endpoint = failover.next_endpoint()
        is_connected = False
        try:
            with dialed(access, endpoint, needs_leader=needs_leader) as member:
                is_connected = True
                return use(member)
        except CallError as fault:
            if not may_succeed_elsewhere(fault):
                raise refused(fault, Exit.ERROR if is_connected else Exit.BAD_CONNECTION) from fault
            was_reached |= is_connected
            try:
                failover.note_failure(endpoint, fault, ends_s - time.monotonic())
            except NoAnswerError as end:
                raise _unanswered(access, end, was_reached=was_reached) from None


def _unanswered(access: Access, end: NoAnswerError, *, was_reached: bool) -> CommandError:
    if was_reached:
        advice = "Run trine doctor; a large range may need a longer --command-timeout"
    elif any(fault.details == NO_LEADER.text for fault in end.faults.values()):
        advice = "A majority of the members must run: see trine doctor"
    else:
        advice = "Start a member (trine serve), or name one that runs with --endpoints"
    # etcdctl waits for a connection only to log in; else it is the request that fails.
    code = Exit.ERROR if was_reached or access.login is None else Exit.BAD_CONNECTION
    told = str(end)
    return CommandError(code, f"{told}{'' if told.endswith(('.', '?')) else '.'} {advice}")
