"""A running etcd that data is moved from: what it is asked, and how its writes are stopped.

Rule: only `fence` and `unfence` change anything there. The fence is etcd's alarm CORRUPT: it stops
all writes of all members at one place in their log, outlasts their restarts, and lets reads and
watches go on. It is entered under a number of its own, so that a real alarm is never taken back.
"""

from __future__ import annotations

import time
from collections.abc import Iterator, Sequence
from itertools import cycle
from queue import Empty, SimpleQueue
from threading import Event, Thread
from typing import Final

import attrs

from core.mvcc.following import Ending, Reported
from core.mvcc.state import NOT_COMPACTED
from net.backup.source import OvertakenError
from net.pb import auth_pb2, kv_pb2, rpc_pb2 as pb
from server.client.calls import Access, CallError, Connection, connected, reachable

_COMPACTED: Final = "required revision has been compacted"
_ALL: Final = b"\0"
"""As key and range end: every key."""
_RETRY_S: Final = 0.2
_AWAY_S_MAX: Final = 60.0
"""How long a watch may find no member that answers."""

_SILENT_S_MAX: Final = 20.0
"""How long changes that are due may take; clients may be waiting behind the fence."""


class MoveError(Exception):
    """Why a move cannot go on, and what to do."""


@attrs.frozen
class Seen:
    """What a running etcd tells of itself."""

    version: str
    size_bytes: int
    revision: int
    members: Sequence[str]
    alarms: Sequence[str]
    client_urls: Sequence[str] = attrs.field(default=(), kw_only=True)
    """What its members advertise."""


def look(access: Access) -> Seen:
    """Ask for version, size, revision, members and alarms. Raises CallError."""
    endpoint, status = reachable(access)
    with connected(access, endpoint) as etcd:
        members = etcd.ask("Cluster/MemberList", b"", pb.MemberListResponse.FromString).members
        alarms = etcd.ask("Maintenance/Alarm", b"", pb.AlarmResponse.FromString).alarms
    return Seen(
        version=status.version,
        size_bytes=status.dbSize,
        revision=status.header.revision,
        members=[each.name or f"{each.ID:x}" for each in members],
        alarms=[pb.AlarmType.Name(each.alarm) for each in alarms],
        client_urls=[url for each in members for url in each.clientURLs],
    )


def revision_of(access: Access) -> int:
    """Return the last revision, by a linearizable read. Raises CallError."""
    endpoint, _ = reachable(access)
    with connected(access, endpoint) as etcd:
        return _revision(etcd)


def auth_revision_of(access: Access) -> int:
    """Return the revision of users and roles. Raises CallError."""
    endpoint, _ = reachable(access)
    with connected(access, endpoint) as etcd:
        answer = etcd.ask("Auth/AuthStatus", b"", auth_pb2.AuthStatusResponse.FromString)
        return answer.authRevision


def compact_revision_of(access: Access) -> int:
    """Return the compact revision. Raises CallError."""
    endpoint, _ = reachable(access)
    with connected(access, endpoint) as etcd:
        return _compact_revision(etcd) if _is_compacted(etcd, 1) else NOT_COMPACTED


def ending_of(access: Access, compact_revision: int) -> Ending:
    """Return leases and compact revision of a fenced etcd. Raises CallError.

    `compact_revision` is that of the copy.
    """
    endpoint, _ = reachable(access)
    with connected(access, endpoint) as etcd:
        # Only a member that has applied the fence has all leases.
        revision = _revision(etcd)
        listed = etcd.ask("Lease/LeaseLeases", b"", pb.LeaseLeasesResponse.FromString).leases
        asked = (pb.LeaseTimeToLiveRequest(ID=each.ID).SerializeToString() for each in listed)
        told = etcd.ask_each("Lease/LeaseTimeToLive", asked, pb.LeaseTimeToLiveResponse.FromString)
        # One that has ended since has no granted time, and no keys.
        leases = {each.ID: each.grantedTTL for each in told if each.grantedTTL > 0}
        if revision > 1 and _is_compacted(etcd, max(compact_revision, 1)):
            compact_revision = _compact_revision(etcd)
        return Ending(leases, compact_revision)


def fence(access: Access, number: int) -> None:
    """Stop all writes, until `unfence` with the same number. Raises CallError."""
    _alarm(access, pb.AlarmRequest.ACTIVATE, number)


def unfence(access: Access, number: int) -> None:
    """Let writes go on. Does nothing where there is no such fence. Raises CallError."""
    _alarm(access, pb.AlarmRequest.DEACTIVATE, number)


def _alarm(access: Access, action: pb.AlarmRequest.AlarmAction, number: int) -> None:
    endpoint, _ = reachable(access)
    request = pb.AlarmRequest(action=action, memberID=number, alarm=pb.CORRUPT)
    with connected(access, endpoint) as etcd:
        etcd.ask("Maintenance/Alarm", request.SerializeToString(), pb.AlarmResponse.FromString)


def _revision(etcd: Connection) -> int:
    request = pb.RangeRequest(key=_ALL, count_only=True).SerializeToString()
    return etcd.ask("KV/Range", request, pb.RangeResponse.FromString).header.revision


def _is_compacted(etcd: Connection, revision: int) -> bool:
    """Whether the compact revision is above this one."""
    request = pb.RangeRequest(key=_ALL, count_only=True, revision=revision)
    try:
        etcd.ask("KV/Range", request.SerializeToString(), pb.RangeResponse.FromString)
    except CallError as fault:
        if _COMPACTED in str(fault):
            return True
        raise
    return False


def _compact_revision(etcd: Connection) -> int:
    """Return the compact revision, which is told where a watch begins too early."""
    create = pb.WatchCreateRequest(key=_ALL, start_revision=1)
    for answer in etcd.watch(pb.WatchRequest(create_request=create)):
        if answer.canceled:
            return answer.compact_revision
    return NOT_COMPACTED


class Changes:
    """Every change from a revision on, read by a thread, through breaks of the connection."""

    def __init__(self, access: Access, after: int | None) -> None:
        """Begin with the revision behind `after`, or with the next change. Raises MoveError.

        etcd serves a watch of past revisions only every 100 ms, and a compaction meanwhile ends it.
        """
        self.revision = after or 0
        """The last revision that `until` has yielded."""
        self._access = access
        self._received: SimpleQueue[list[Reported] | Exception] = SimpleQueue()
        self._last = self.revision
        """The last revision that was received; 0 until the source has told where it begins."""
        self._has_begun = Event()
        self._away_since = 0.0
        """When the first of the attempts failed that have all failed; 0 while it watches."""
        self._connection: Connection | None = None
        self._is_closed = Event()
        Thread(target=self._read, daemon=True).start()
        if after is None:
            self._has_begun.wait()
            if not self.revision:
                self._take(self._received.get())

    def until(self, revision: int) -> Iterator[list[Reported]]:
        """Yield whole revisions up to one that the source has, waiting for them.

        Raises MoveError, OvertakenError.
        """
        while self.revision < revision:
            try:
                found = self._received.get(timeout=_SILENT_S_MAX)
            except Empty:
                raise MoveError(
                    f"the source is at revision {revision}, but sent no change after "
                    f"{self.revision} for {_SILENT_S_MAX:.0f} s"
                ) from None
            yield self._take(found)

    def waiting(self, limit_s: float) -> Iterator[list[Reported]]:
        """Yield what is there; wait that long for the first."""
        try:
            yield self._take(self._received.get(timeout=limit_s))
            for _ in range(self._received.qsize()):
                yield self._take(self._received.get_nowait())
        except Empty:
            return

    def close(self) -> None:
        """End the watch."""
        self._is_closed.set()
        if self._connection is not None:
            self._connection.close()

    def _take(self, found: list[Reported] | Exception) -> list[Reported]:
        if isinstance(found, Exception):
            raise found
        self.revision = found[-1].mod
        return found

    def _read(self) -> None:
        """Watch, member after member, from the first revision that is still missing."""
        for endpoint in cycle(self._access.endpoints):
            try:
                with connected(self._access, endpoint) as self._connection:
                    self._watch(self._connection)
            except (MoveError, OvertakenError) as fault:
                self._fail(fault)
                return
            except ValueError:
                # gRPC's answer to a request on a connection that `close` has closed.
                if not self._is_closed.is_set():
                    raise
            except CallError as fault:
                now = time.monotonic()
                self._away_since = self._away_since or now
                if now - self._away_since > _AWAY_S_MAX:
                    self._fail(MoveError(f"the watch ended: {fault}"))
                    return
            if self._is_closed.wait(_RETRY_S):
                return

    def _fail(self, fault: Exception) -> None:
        self._received.put(fault)
        self._has_begun.set()

    def _watch(self, etcd: Connection) -> None:
        # One revision early: etcd before 3.5.16 omits the deletions of a watch's first revision if
        # it was compacted there.
        create = pb.WatchCreateRequest(key=_ALL, range_end=_ALL, start_revision=self._last)
        for answer in etcd.watch(pb.WatchRequest(create_request=create)):
            self._away_since = 0.0
            if answer.compact_revision:
                raise OvertakenError(
                    f"the source was compacted at revision {answer.compact_revision}, before its "
                    f"changes since {self._last + 1} were read"
                )
            if answer.canceled:
                raise MoveError(f"the source ended the watch: {answer.cancel_reason}")
            if not self._last:
                self.revision = self._last = answer.header.revision
                self._has_begun.set()
            known = self._last
            changes = [_reported(each) for each in answer.events if each.kv.mod_revision > known]
            if changes:
                self._last = changes[-1].mod
                self._received.put(changes)


def _reported(event: kv_pb2.Event) -> Reported:
    kv = event.kv
    value = None if event.type == kv_pb2.Event.DELETE else kv.value
    return Reported(kv.key, kv.mod_revision, kv.create_revision, kv.version, kv.lease, value)
