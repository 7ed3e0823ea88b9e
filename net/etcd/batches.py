"""History.WriteBatch: gathers the messages of a stream into one write batch, or into its dry run.

A batch is larger than one gRPC message may be. Only root may send any of it, and a member holds
`OPEN_MAX` batches at most. A stream that ends before its last message writes nothing.
"""

from collections import deque
from typing import Final

from core.auth.permissions import Identity
from core.model.checks import check_batch
from core.model.errors import (
    BATCH_INCOMPLETE,
    BATCH_MALFORMED,
    BATCH_TOO_LARGE,
    TOO_MANY_REQUESTS,
    Failure,
)
from core.model.limits import BATCH_BYTES_MAX, BATCH_GUARDS_MAX, BATCH_WRITES_MAX, DRY_RUN_KEYS_MAX
from core.model.operations import (
    AuthenticatedCommand,
    AuthenticatedQuery,
    BatchDryRun,
    Compare,
    DeleteRange,
    Put,
    Query,
    Recheck,
    WriteBatch,
    WriteSize,
)
from net.etcd.calls import AnyConnection, AnyStream, Call
from net.observe.metrics import RpcMetrics
from net.pb import decode, history_pb2 as pb

PATH: Final = "/trinepb.History/WriteBatch"
OPEN_MAX: Final = 4


class BatchCall(Call):
    """A WriteBatch stream: any number of messages, and one answer."""

    __slots__ = (
        "_guards", "_open", "_received_bytes", "_sizes", "_writes", "ended", "is_complete",
        "unread",
    )  # fmt: skip

    def __init__(
        self,
        connection: AnyConnection,
        stream: AnyStream,
        metrics: RpcMetrics,
        began_ms: int,
        among: dict["BatchCall", None],
    ) -> None:
        """The call is in `among` from its first permitted message until it ends."""
        super().__init__(connection, stream, metrics, began_ms)
        self.unread: deque[bytes] = deque()
        """Messages wait here for the login of their token, so that none overtakes another."""
        self.ended = False
        """Whether the client has half-closed the stream."""
        self.is_complete = False
        """Whether the last message was read."""
        self._open = among
        self._guards: list[Compare] = []
        self._writes: list[Put | DeleteRange] = []
        self._sizes: list[WriteSize] = []
        self._received_bytes = 0

    def end(self) -> None:
        """Mark the stream as finished."""
        super().end()
        self._open.pop(self, None)

    def fail_if_cut_short(self) -> None:
        """End the stream if its last message can no longer come."""
        if self.ended and not (self.unread or self.is_complete):
            self.fail(BATCH_INCOMPLETE)

    def take(self, message: bytes, who: Identity) -> Query | Failure | None:
        """Add a message; after the last one return the request for the core. Raises DecodeError."""
        if self not in self._open and len(self._open) >= OPEN_MAX:
            return TOO_MANY_REQUESTS
        self._open[self] = None
        self._received_bytes += len(message)
        part = pb.WriteBatchRequest.FromString(message)
        if (
            self._received_bytes > BATCH_BYTES_MAX
            or len(self._guards) + len(part.guards) > BATCH_GUARDS_MAX
            or len(self._writes) + len(part.writes) > BATCH_WRITES_MAX
            or len(self._sizes) + len(part.sizes) > DRY_RUN_KEYS_MAX
        ):
            return BATCH_TOO_LARGE
        self._guards += map(decode.compare_of, part.guards)
        self._writes += (
            DeleteRange(each.key) if each.deletes else Put(each.key, each.value, each.lease)
            for each in part.writes
        )
        self._sizes += (
            (each.key, None if each.deletes else each.value_bytes) for each in part.sizes
        )
        self.is_complete = not part.has_more
        return self._request_of(who) if self.is_complete else None

    def _request_of(self, who: Identity) -> Query | Failure:
        if not (self._guards or self._writes):
            dry_run = BatchDryRun(tuple(self._sizes))
            return AuthenticatedQuery(*who, dry_run) if who.name else dry_run
        if self._sizes:
            return BATCH_MALFORMED
        batch = WriteBatch(tuple(self._guards), tuple(self._writes))
        # After a linearizable read, so that a member that lags does not misjudge the room.
        return check_batch(batch) or Recheck(
            AuthenticatedCommand(*who, batch) if who.name else batch
        )
