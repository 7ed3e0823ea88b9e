"""A member with a bug; arguments: `hasty`, `failing` or `failing_last`, then those of `trine`.

The bug is put in before the shipped command line begins. A `hasty` member answers before it writes:
each batch counts as durable at once and is written some turns later; a kill in between loses it.
The disk of a `failing` one stops syncing after a while; that of `failing_last` when it stops.
"""

import errno
import sys
from collections import deque
from collections.abc import Sequence

from net.disk import RealFile
from net.event_loop.driver import Driver, DriverInput, Io
from net.raft import replicator as raft
from server.directory.opening import Opened

LATE_MS = 30
SYNCS = 200


def fail(syncs: int = SYNCS) -> None:
    """Let every sync of a file fail, after the first few."""
    datasync = RealFile.datasync
    left = [syncs]

    def failing(self: RealFile) -> None:
        left[0] -= 1
        if left[0] < 0:
            raise OSError(errno.EIO, "the disk is gone", self.path)
        datasync(self)

    RealFile.datasync = failing  # type: ignore[method-assign]  # what is wrong


def fail_last() -> None:
    """Let the syncs of a stop fail."""
    close = Opened.close

    def failing(self: Opened) -> None:
        fail(0)
        close(self)

    Opened.close = failing  # type: ignore[method-assign]  # what is wrong


def hasten() -> None:
    """Let every driver of this process answer before it writes."""
    turn, write = Driver.begin_turn, Driver.persist_all
    held: deque[tuple[int, raft.Persist]] = deque()
    now = [0]

    def hasty(self: Driver, writes: Sequence[raft.Persist]) -> int:
        held.extend((now[0] + LATE_MS, each) for each in writes)
        self._raft_inputs += [raft.Persisted(each.sequence) for each in writes if each.sequence]
        return 0

    def turn_and_write(self: Driver, now_ms: int, inputs: Sequence[DriverInput]) -> Io:
        now[0] = now_ms
        while held and held[0][0] <= now_ms:
            write(self, [held.popleft()[1]])
        return turn(self, now_ms, inputs)

    Driver.persist_all = hasty  # type: ignore[method-assign]  # the bug
    Driver.begin_turn = turn_and_write  # type: ignore[method-assign]  # the bug


if __name__ == "__main__":
    from server.main import main

    {"hasty": hasten, "failing": fail, "failing_last": fail_last}[sys.argv.pop(1)]()
    main()
