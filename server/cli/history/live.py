"""A running cluster over gRPC, as `server.history.cluster` describes it.

Rule: it keeps one connection, and turns to the next member when that one fails or has no leader.
Reads and watches go on there. A transaction is not sent again: its caller reads, and decides anew.
"""

from collections.abc import Callable, Generator, Iterator, Sequence
from contextlib import ExitStack, closing
from typing import Final, TypeVar

from core.model import errors
from core.model.operations import (
    Compare,
    CompareResult,
    CompareTarget,
    DeleteRange,
    Put,
    WriteBatch,
)
from net.pb import auth_pb2, history_pb2, kv_pb2, rpc_pb2 as pb
from server.client import batches
from server.client.calls import Access, CallError, Connection, dialed
from server.client.failover import Failover, may_succeed_elsewhere
from server.history.changes import Change, CompactedError
from server.history.cluster import Page

ELECTION_S: Final = 30.0
"""How long a cluster that has answered before may be without an answer."""
_PROGRESS_S: Final = 0.02
_PASSING: Final = frozenset(
    each.text
    for each in (errors.INVALID_AUTH_TOKEN, errors.AUTH_OLD_REVISION, errors.TOO_MANY_REQUESTS)
)
"""Refusals that a new connection, with its new login, may not meet."""
_ANSWER = TypeVar("_ANSWER")


class _CompactedAtError(CompactedError):
    def __init__(self, revision: int) -> None:
        super().__init__(revision)
        self.revision = revision


class LiveCluster:
    """Every method raises CallError for a refusal, and if no member answers for long."""

    def __init__(self, access: Access) -> None:
        self.cluster_id = 0
        """Known after the first read."""
        self._access = access
        self._failover = Failover(access.endpoints)
        self._closing = ExitStack()
        self._member: Connection | None = None

    def close(self) -> None:
        """End the connection."""
        self._member = None
        self._closing.close()

    def read(self, key: bytes, range_end: bytes, limit: int, revision: int = 0) -> Page:
        """Return the first keys of a range. Raises CompactedError."""
        request = pb.RangeRequest(key=key, range_end=range_end, limit=limit, revision=revision)
        answer = self._ask("KV/Range", request.SerializeToString(), pb.RangeResponse.FromString)
        return Page(self._revision_in(answer.header), list(map(_version, answer.kvs)), answer.more)

    def read_each(self, keys: Sequence[bytes], revision: int = 0) -> Page:
        """Return those of some keys that exist. Raises CompactedError."""
        requests = [pb.RangeRequest(key=key, revision=revision).SerializeToString() for key in keys]
        answers = self._with_member(
            lambda member: member.ask_each("KV/Range", requests, pb.RangeResponse.FromString)
        )
        newest = min(self._revision_in(answer.header) for answer in answers)
        return Page(newest, [_version(kv) for answer in answers for kv in answer.kvs])

    def has_lease(self, lease: int) -> bool:
        """Whether a lease exists."""
        request = pb.LeaseTimeToLiveRequest(ID=lease).SerializeToString()
        answer = self._ask("Lease/LeaseTimeToLive", request, pb.LeaseTimeToLiveResponse.FromString)
        return answer.TTL >= 0

    def oldest_revision(self, key: bytes) -> int:
        """Return the member's compact revision; 1 without one. The user may read `key`."""
        try:
            self.read(key, b"", 1, 1)
        except CompactedError:
            try:
                next(self.watch(key, b"", 0, 1), None)
            except _CompactedAtError as fault:
                return fault.revision
        return 1

    def watch(self, key: bytes, range_end: bytes, after: int, last: int) -> Iterator[Change]:
        """Yield the changes after `after` up to `last`. Raises CompactedError."""
        while after < last:
            member = self._connected()
            try:
                with closing(_watched(member, key, range_end, after)) as responses:
                    for changes, after in responses:
                        self._failover.note_answer()
                        yield from (each for each in changes if each.revision <= last)
                        if after >= last:
                            return
                self._leave(member.endpoint, CallError(f"{member.endpoint}: the watch ended"))
            except CallError as fault:
                self._fail(member.endpoint, fault)

    def put_if(self, guards: Sequence[Compare], key: bytes, value: bytes, lease: int) -> int | None:
        """Write a key under guards; return its revision, or None unless it is known to be done."""
        put = pb.RequestOp(request_put=pb.PutRequest(key=key, value=value, lease=lease))
        request = pb.TxnRequest(compare=map(_compare, guards), success=[put]).SerializeToString()
        member = self._connected()
        try:
            answer = member.ask("KV/Txn", request, pb.TxnResponse.FromString)
        except CallError as fault:
            if fault.details != errors.LEASE_NOT_FOUND.text:
                self._fail(member.endpoint, fault)
            return None
        self._failover.note_answer()
        return self._revision_in(answer.header) if answer.succeeded else None

    def write_batch(self, batch: WriteBatch) -> int | None:
        """Write a batch; return its last revision, or None unless it is known to be done."""
        member = self._connected()
        try:
            answer = batches.write_batch(member, batch)
        except CallError as fault:
            if fault.details not in (errors.LEASE_NOT_FOUND.text, errors.KEY_NOT_FOUND.text):
                self._fail(member.endpoint, fault)
            return None
        self._failover.note_answer()
        return None if answer.failed_guards else answer.revision

    def check_room(self, writes: Sequence[Put | DeleteRange]) -> None:
        """Raise CallError if the store would refuse these writes, or has no batches."""
        self._with_member(lambda member: batches.check_room(member, writes))

    def delete(self, key: bytes) -> None:
        """Delete a key."""
        self._ask("KV/DeleteRange", pb.DeleteRangeRequest(key=key).SerializeToString(), bytes)

    def require_root(self) -> None:
        """Raise CallError if users are enabled and this one is not root."""
        self._ask("Auth/RoleList", b"", auth_pb2.AuthRoleListResponse.FromString)

    def times(self) -> history_pb2.TimesResponse:
        """Return the marks of a member. It refuses all users but root."""
        return self._ask("/trinepb.History/Times", b"", history_pb2.TimesResponse.FromString)

    def log_undo(self, told: history_pb2.LogUndoRequest) -> None:
        """Have a member log the beginning or the end of an undo."""
        self._ask("/trinepb.History/LogUndo", told.SerializeToString(), bytes)

    def _ask(self, method: str, request: bytes, decode: Callable[[bytes], _ANSWER]) -> _ANSWER:
        return self._with_member(lambda member: member.ask(method, request, decode))

    def _with_member(self, use: Callable[[Connection], _ANSWER]) -> _ANSWER:
        while True:
            member = self._connected()
            try:
                answer = use(member)
            except CallError as fault:
                if fault.details == errors.COMPACTED.text:
                    raise CompactedError from fault
                self._fail(member.endpoint, fault)
            else:
                self._failover.note_answer()
                return answer

    def _connected(self) -> Connection:
        while self._member is None:
            endpoint = self._failover.next_endpoint()
            try:
                member = self._closing.enter_context(
                    dialed(self._access, endpoint, needs_leader=True)
                )
                if self.cluster_id:  # Before anything is written there.
                    request = pb.MemberListRequest().SerializeToString()
                    listed = member.ask(
                        "Cluster/MemberList", request, pb.MemberListResponse.FromString
                    )
                    self._revision_in(listed.header)
                self._member = member
            except CallError as fault:
                self._fail(endpoint, fault)
        return self._member

    def _fail(self, endpoint: str, fault: CallError) -> None:
        """Raise a fault again, unless another member or a later try may not have it."""
        if not may_succeed_elsewhere(fault) and fault.details not in _PASSING:
            raise fault
        self._leave(endpoint, fault)

    def _leave(self, endpoint: str, fault: CallError) -> None:
        self.close()
        patience_s = self._access.timeout_s + (ELECTION_S if self.cluster_id else 0)
        self._failover.note_failure(endpoint, fault, patience_s)

    def _revision_in(self, header: pb.ResponseHeader) -> int:
        if self.cluster_id not in (0, header.cluster_id):
            raise CallError("the endpoints belong to different clusters: name those of one")
        self.cluster_id = header.cluster_id
        return header.revision


def _watched(
    member: Connection, key: bytes, range_end: bytes, after: int
) -> Generator[tuple[list[Change], int]]:
    """Yield changes, each time with the revision up to which they are complete."""
    create = pb.WatchCreateRequest(key=key, range_end=range_end, start_revision=after + 1)
    for response in member.watch(pb.WatchRequest(create_request=create), progress_s=_PROGRESS_S):
        if response.compact_revision:
            raise _CompactedAtError(response.compact_revision)
        if response.canceled:
            raise CallError(f"{member.endpoint}: {response.cancel_reason}")
        if not response.created:
            changes = [_version(event.kv) for event in response.events]
            yield changes, changes[-1].revision if changes else max(response.header.revision, after)


def _version(kv: kv_pb2.KeyValue) -> Change:
    value = kv.value if kv.create_revision else None
    return Change(kv.key, kv.mod_revision, kv.create_revision, kv.lease, value)


def _compare(guard: Compare) -> pb.Compare:
    result, target, key, range_end, revision = guard
    assert isinstance(revision, int), "guards compare revisions"
    compare = pb.Compare(result=CompareResult(result).name, key=key, range_end=range_end)
    if target == CompareTarget.CREATE:
        compare.target, compare.create_revision = pb.Compare.CREATE, revision
    else:
        compare.target, compare.mod_revision = pb.Compare.MOD, revision
    return compare
