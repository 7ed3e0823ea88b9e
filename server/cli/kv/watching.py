"""One watch, kept up through restarts of members and changes of the leader.

Rule: a new connection begins with the first revision that was not delivered, so no event is lost
or repeated. Where that is impossible, the watch ends with an error.
"""

import time
from collections.abc import Callable
from itertools import cycle
from typing import NoReturn

from net.pb import rpc_pb2 as pb
from server.cli.kv.endings import CommandError, Exit, advice_for, refused
from server.cli.kv.failover import on_any_member
from server.client.calls import Access, CallError, Connection, dialed
from server.client.failover import RETRY_S, may_succeed_elsewhere


class Watch:
    """Delivers the responses of a watch, each event once and in order."""

    def __init__(
        self,
        access: Access,
        wanted: pb.WatchCreateRequest,
        deliver: Callable[[pb.WatchResponse], None],
        note: Callable[[str], None],
    ) -> None:
        """`note` is told when the connection is lost, and when the watch goes on."""
        self._access = access
        self._wanted = wanted
        self._deliver = deliver
        self._note = note
        self._next = wanted.start_revision
        """The first revision that was not delivered; 0 until a member has said where now is."""
        self._cluster_id = 0
        self._newest = 0
        """The highest revision that a member has reported; 0 until the watch is created."""

    def run(self) -> NoReturn:
        """Watch until a member cancels the watch. Raises CommandError.

        Only the first connection has a timeout.
        """
        on_any_member(self._access, self._follow, needs_leader=True)
        for endpoint in cycle(self._access.endpoints):
            time.sleep(RETRY_S)
            try:
                with dialed(self._access, endpoint, needs_leader=True) as member:
                    self._follow(member)
            except CallError as fault:
                if not may_succeed_elsewhere(fault):
                    raise refused(fault) from fault
        raise AssertionError("there is at least one endpoint")

    def _follow(self, member: Connection) -> None:
        """Watch until the connection is lost. Raises CallError if the watch was never created."""
        create = pb.WatchCreateRequest()
        create.CopyFrom(self._wanted)
        create.start_revision = self._next
        # Progress moves `_next` while the keys are quiet, out of the reach of compactions.
        create.progress_notify = True
        is_created, reason = False, "the stream ended"
        try:
            for response in member.watch(pb.WatchRequest(create_request=create)):
                if response.created and not response.canceled:
                    self._begin(member, response.header)
                    is_created = True
                else:
                    self._take(response)
        except CallError as fault:
            if not (is_created and may_succeed_elsewhere(fault)):
                raise
            reason = fault.details
        self._note(f"lost {member.endpoint}, trying again: {reason}")

    def _begin(self, member: Connection, header: pb.ResponseHeader) -> None:
        if self._newest:
            self._require_same_history(member, header)
            self._note(f"resumed on {member.endpoint} at revision {self._next}")
        self._cluster_id = header.cluster_id
        self._newest = max(self._newest, header.revision)
        self._next = self._next or header.revision + 1

    def _require_same_history(self, member: Connection, header: pb.ResponseHeader) -> None:
        """Refuse a cluster whose revisions mean other changes: its events would be skipped."""
        if header.cluster_id != self._cluster_id:
            found = f"belongs to cluster {header.cluster_id:x}, not {self._cluster_id:x}"
        elif header.revision < self._newest and (now := self._revision(member)) < self._newest:
            found = f"went back from revision {self._newest} to {now}"
        else:
            return
        raise CommandError(
            Exit.WATCH_CANCELED,
            f"{member.endpoint} {found}: its data was replaced. Read the keys again with "
            "trine get, and start a new watch",
        )

    def _revision(self, member: Connection) -> int:
        """Return the cluster's revision by a linearizable read: a member may merely lag."""
        request = pb.RangeRequest(key=self._wanted.key or b"\0", count_only=True)
        answer = member.ask("KV/Range", request.SerializeToString(), pb.RangeResponse.FromString)
        return answer.header.revision

    def _take(self, response: pb.WatchResponse) -> None:
        if response.canceled or response.compact_revision:
            self._deliver(response)
            raise CommandError(Exit.WATCH_CANCELED, self._why_canceled(response))
        if response.events or self._wanted.progress_notify:
            self._deliver(response)
        done = response.events[-1].kv.mod_revision if response.events else response.header.revision
        self._next = max(self._next, done + 1)
        self._newest = max(self._newest, response.header.revision)

    def _why_canceled(self, response: pb.WatchResponse) -> str:
        if not response.compact_revision:
            return f"the member canceled the watch: {advice_for(response.cancel_reason)}"
        return (
            f"required revision has been compacted: the watch needs revision {self._next}, and the "
            f"history begins at {response.compact_revision}. Read the keys again with trine get, "
            "and watch from its revision"
        )
