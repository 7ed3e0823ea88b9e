"""Finds a member that answers, and sends it one read or one write.

Rule: a read is repeated on other members. A write is sent only over a connection that has just
answered, and never again unless the member said that it did not take it.
"""

import time
from collections.abc import Callable
from itertools import cycle
from typing import Final, TypeVar

from core.model.errors import NO_LEADER, NOT_FOR_LEARNERS
from server.cli.client import Access, CallError, Connection, dialed
from server.cli.kv.endings import CommandError, Exit, refused

RETRY_S: Final = 0.1
"""The pause after each round through the endpoints."""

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
    faults: dict[str, CallError] = {}
    was_reached = False
    for endpoint in cycle(access.endpoints):
        is_connected = False
        try:
            with dialed(access, endpoint, needs_leader=needs_leader) as member:
                is_connected = True
                return use(member)
        except CallError as fault:
            if not may_succeed_elsewhere(fault):
                raise refused(fault, Exit.ERROR if is_connected else Exit.BAD_CONNECTION) from fault
            faults[endpoint] = fault
            was_reached |= is_connected
        if len(faults) == len(set(access.endpoints)):
            if time.monotonic() >= ends_s:
                break
            if endpoint == access.endpoints[-1]:
                time.sleep(RETRY_S)
    if was_reached:
        advice = "Run trine doctor; a large range may need a longer --command-timeout"
    elif any(fault.details == NO_LEADER.text for fault in faults.values()):
        advice = "A majority of the members must run: see trine doctor"
    else:
        advice = "Start a member (trine serve), or name one that runs with --endpoints"
    # etcdctl waits for a connection only to log in; else it is the request that fails.
    code = Exit.ERROR if was_reached or access.login is None else Exit.BAD_CONNECTION
    told = "; ".join(map(str, faults.values()))
    raise CommandError(code, f"{told}{'' if told.endswith(('.', '?')) else '.'} {advice}")


def may_succeed_elsewhere(fault: CallError) -> bool:
    """Whether an error is that of one member or one moment, not the answer to the request."""
    return fault.is_inconclusive or fault.details == NOT_FOR_LEARNERS.text
