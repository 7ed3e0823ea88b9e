"""The leader's record of a follower: what it has, what it was sent, and when to send again."""

from collections import deque
from collections.abc import Sequence

from attrs import define, field

from net.raft.replicator import Configuration
from sim.consensus.perfect_log import PerfectLog

NEVER_MS = 1 << 62
RETRY_MS = 500
COMMIT_MS = 250
"""How long a new commit index may wait for other messages to the follower.

It is sent at once if the follower's own clients wait for it. A separate message costs the follower
an additional turn for each entry.
"""
SNAPSHOT_MS = 1000
"""Time in which a follower must install a received snapshot, before it gets another."""


@define
class Follower:
    """Progress of one follower. `is_linked` is kept on every member, leader or not."""

    is_linked: bool = False
    match: int = 0
    """Index up to which it has the log durably."""
    next: int = 1
    """Index of the next entry to send."""
    lacks: int = 0
    """The entry that it reported as missing, until it has it; else 0. Later entries are not sent
    before."""
    told: int = -1
    """The last commit index that it was sent."""
    knows: int = 0
    """The commit index that it acknowledged."""
    offered: deque[int] = field(factory=deque[int])
    """Indexes of its own clients' packs that it does not know to be committed."""
    confirmed: int = 0
    """The last read round that it confirmed."""
    heard_ms: int = 0
    """When it last acknowledged something, or was last asked to."""
    owes: bool = False
    """Whether an acknowledgement was outstanding at the last check."""
    held_ms: int = NEVER_MS
    """Since when there is a commit index that it was not sent."""
    snapshot_ms: int = 0
    """Earliest time to send it another snapshot."""

    def begin(self, now_ms: int, log: PerfectLog) -> None:
        """Reset for a new leader, which assumes that the follower has its whole log."""
        self.match, self.next, self.told, self.knows = 0, log.last_index + 1, -1, 0
        self.lacks = 0
        self.heard_ms, self.snapshot_ms = now_ms, 0
        self.confirmed, self.owes, self.held_ms = 0, False, NEVER_MS
        self.offered.clear()

    def again(self, log: PerfectLog) -> None:
        """Continue after the last acknowledged entry; if there is none, at the end of the log."""
        self.next, self.lacks = (self.match or log.last_index) + 1, 0

    def is_overdue(self, now_ms: int, *, waits: bool) -> bool:
        """Whether to resend now. Returns True at most once for each `RETRY_MS`."""
        if waits and (not self.owes or self.heard_ms + RETRY_MS <= now_ms):
            is_overdue, self.owes = self.owes, True
            self.heard_ms = now_ms
            return is_overdue
        self.owes = waits
        return False

    def was_told(self, commit: int) -> None:
        """Record that it was sent this commit index."""
        if commit > self.told:
            self.told = commit
        self.held_ms = NEVER_MS
        while self.offered and self.offered[0] <= commit:
            self.offered.popleft()

    def must_hear(self, now_ms: int, commit: int) -> bool:
        """Whether to send the commit index now, in a message of its own."""
        if now_ms < self.held_ms:
            self.held_ms = now_ms
        is_awaited = bool(self.offered) and self.offered[0] <= commit
        return is_awaited or self.told < 0 or self.held_ms + COMMIT_MS <= now_ms

    @property
    def due_ms(self) -> int:
        """When `is_overdue` or `must_hear` can next become true without an event."""
        retry_ms = self.heard_ms + RETRY_MS if self.owes else NEVER_MS
        commit_ms = self.held_ms + COMMIT_MS
        return retry_ms if retry_ms < commit_ms else commit_ms

    def wants_snapshot(self, now_ms: int, *, lossy: bool) -> bool:
        """Whether to send a snapshot now. Returns True at most once in a while.

        The time is shorter in datagram mode, where a loss is not reported.
        """
        if now_ms < self.snapshot_ms:
            return False
        self.snapshot_ms = now_ms + (3 if lossy else 10) * SNAPSHOT_MS
        return True

    def got_snapshot(self, now_ms: int, *, well: bool) -> None:
        """Record that the transfer of a snapshot ended."""
        self.snapshot_ms = now_ms + (SNAPSHOT_MS if well else RETRY_MS)

    def differs(self, hint: int) -> None:
        """Move back after the follower rejected an append, once for each conflict.

        It rejects every message that was already under way.
        """
        first = max(hint, self.match) + 1
        if first < self.next and (first < self.lacks or not self.lacks):
            self.next = self.lacks = first

    def matches(self, index: int) -> bool:
        """Record that it has the log up to an index. Returns whether this is new."""
        if index <= self.match:
            return False
        self.match = index
        if self.lacks <= index:
            self.lacks = 0
        if self.next <= index:
            self.next = index + 1
        self.snapshot_ms = 0
        return True


class FixedMembership:
    """The membership part of the `Replicator` port, for engines with fixed members."""

    _me: int
    _peers: dict[int, Follower]
    commit_index: int

    @property
    def durable_index(self) -> int:
        """Index up to which this member has the log durably.

        It commits nothing that it does not have.
        """
        return self.commit_index

    @property
    def members(self) -> Configuration:
        """All members, each of them a voter."""
        return dict.fromkeys((self._me, *self._peers), True)

    @property
    def refused_frames(self) -> int:
        """Always 0: malformed messages are not expected here."""
        return 0

    @property
    def rival(self) -> int:
        """Always 0: a term has one leader."""
        return 0

    @property
    def landmarks(self) -> Sequence[tuple[int, int]]:
        """None: there is only one log."""
        return ()

    @property
    def is_contradicted(self) -> bool:
        """Always False: the ledger checks that there is only one log."""
        return False

    def replaced_at(self, member: int) -> int:
        """Always 0: members do not change."""
        return 0

    def match_of(self, member: int) -> int:
        """Return the index up to which another member is known to have the log durably."""
        return self._peers[member].match if member in self._peers else 0

    def lacks_room(self, member: int) -> bool:
        """Always False: members do not report full disks."""
        return False

    @property
    def held_by_others(self) -> int:
        """Always 0: a member never steps aside for its disk."""
        return 0

    @property
    def needs_disk(self) -> bool:
        """Always True: a member refuses at once what its disk has no space for."""
        return True
