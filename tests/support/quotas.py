"""A client for tests of limits and of the quota, over gRPC."""

from collections import Counter, deque
from collections.abc import Iterable

import grpc

from net.pb import rpc_pb2 as pb
from net.pb.rpc_pb2_grpc import KVStub
from tests.support.members import Member

PATIENCE_S = 60


def puts(member: Member, pairs: Iterable[tuple[bytes, bytes]], at_once: int = 1) -> Counter[str]:
    """Put keys, so many at a time; return how often each error came, with "" for success."""
    outcomes, waiting = Counter[str](), deque[grpc.Future]()

    def wait() -> None:
        error = waiting.popleft().exception()
        outcomes["" if error is None else error.details()] += 1

    with grpc.insecure_channel(member.endpoint) as channel:
        send = KVStub(channel).Put.future
        for key, value in pairs:
            waiting.append(send(pb.PutRequest(key=key, value=value), timeout=PATIENCE_S))
            if len(waiting) >= at_once:
                wait()
        while waiting:
            wait()
    return outcomes


def put(member: Member, key: str, size_bytes: int = 0) -> str:
    """Put one key; return the error, or "" if it succeeded."""
    (outcome,) = puts(member, [(key.encode(), bytes(size_bytes))])
    return outcome


def refusal(prefix: str, size: str) -> str:
    """Return the error of a prefix at its limit."""
    return (
        f"trine: {prefix} has reached its limit of {size}: delete objects below it, or raise the "
        f"limit: trine quota set {prefix} SIZE"
    )
