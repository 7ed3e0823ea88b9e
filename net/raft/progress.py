"""A leader's progress record of each other member (`Progress` in etcd): match, next, window.

Indexes, stamps and times; no messages. `net.raft.states` has the states and their transitions.
"""

from collections import deque

from attrs import define, field

from net.raft.states import (
    PROBE,
    PROGRESS_TRANSITIONS,
    REPLICATE,
    SNAPSHOT,
    ProgressState,
    check_transition,
)

WINDOW_MESSAGES = 64
WINDOW_BYTES = 8 << 20
"""Flow control: at most so many messages and bytes of entries without an answer."""
SNAPSHOT_AGAIN_MS = 1_000
"""A snapshot whose transfer failed is sent again after so long."""
SNAPSHOT_LOST_MS = 30_000
"""After so long without a report, a snapshot that was being sent is sent again."""


@define
class Progress:
    """Progress of one other member. `is_linked` is kept up to date under every leader."""

    number: int
    is_linked: bool = False
    match: int = 0
    """The follower holds the log durably up to this index."""
    next: int = 1
    """Index of the next entry to send to it."""
    commit_sent: int = -1
    """The last commit index that was sent to it."""
    stamp: int = 0
    """Stamp of the newest message to it."""
    rewound_at: int = 0
    """The newest stamp when `next` was last moved back. Rejections up to it are mostly stale."""
    rewound_after: int = 0
    """A rejection with a later stamp than this still counts if it moves `next` further back."""
    sent_ms: int = 0
    """When an AppendEntries was last sent to it."""
    heard_ms: int = 0
    """When it last answered one."""
    forwarded: int = 0
    """Index of the newest entry that it forwarded: its own clients wait for that commit."""
    held_ms: int = 0
    """Since when a commit index has been held back from it; 0 if it knows the newest."""
    confirmed: int = 0
    """The newest ReadIndex round that it confirmed."""
    _starts_in_probe: bool = field(default=False, alias="must_send", repr=False, eq=False)
    _starts_in_snapshot: bool = field(default=False, alias="wants_snapshot", repr=False, eq=False)
    state: ProgressState = field(init=False)
    """How the leader sends to it. The two arguments above only choose the first value."""
    lacks_room: bool = field(default=False, kw_only=True)
    """Whether it reported that its disk has no room: it stores nothing new, and cannot lead."""
    snapshot_ms: int = 0
    """Earliest time to send it another snapshot."""
    snapshot_index: int = 0
    """Index of the last snapshot sent. Once the follower's log reaches it, it is installed."""
    _in_flight: deque[tuple[int, int]] = field(factory=deque[tuple[int, int]])
    """(stamp, bytes) of the messages with entries that it has not answered."""
    _in_flight_bytes: int = 0
    _rewound_to: int = 0
    """Where `next` was last moved back to."""

    def __attrs_post_init__(self) -> None:
        sending = PROBE if self._starts_in_probe else REPLICATE
        self.state = SNAPSHOT if self._starts_in_snapshot else sending

    def become(self, state: ProgressState) -> None:
        """Change the state, as the table allows."""
        self.state = check_transition(PROGRESS_TRANSITIONS, self.state, state)

    def compare_with_log(self, base_index: int) -> None:
        """Enter or leave SNAPSHOT, by whether the log after `base_index` has its next entry."""
        if self.next <= base_index:
            self.become(SNAPSHOT)
        elif self.state is SNAPSHOT:
            self.become(REPLICATE)

    def begin(self, now_ms: int, next_index: int) -> None:
        """Forget all about its log, in a new term or for a new member; probe it at `next_index`."""
        self.match = 0
        self.next, self.commit_sent = next_index, -1
        self.forwarded = self.held_ms = self.confirmed = 0
        self.rewound_at = self.rewound_after = self.stamp
        self.heard_ms = now_ms
        self.sent_ms = now_ms
        self.become(PROBE)
        self.snapshot_ms = self.snapshot_index = 0
        self.forget_in_flight()

    def reaches(self, upto: int) -> None:
        """Record that it holds the log durably up to an index."""
        if upto > self.match:
            self.match = upto
        if self.next <= self.match:
            self.next = self.match + 1

    def rewinds(self, upto: int, stamp: int) -> bool:
        """Handle a rejection: move `next` back to `upto` + 1; return whether it did.

        Rejections of messages that were in flight at the last move are stale. But answers may
        arrive out of order: one of the same round that goes further back must count, else two of
        them can move the leader back and forth for ever, in a storm of messages.
        """
        goal = max(upto, self.match) + 1
        if stamp > self.rewound_at:
            self.rewound_after, self.rewound_at = self.rewound_at, self.stamp
        elif stamp <= self.rewound_after or goal >= self._rewound_to:
            return False
        self.next = self._rewound_to = goal
        self.become(PROBE)
        self.forget_in_flight()
        return True

    def record_message(self, now_ms: int, commit: int) -> None:
        """Record that an AppendEntries with this commit index is sent; it gets the next stamp."""
        self.stamp += 1
        self.commit_sent, self.sent_ms, self.held_ms = commit, now_ms, 0
        if self.state is PROBE:
            self.become(REPLICATE)

    def record_sent(self, size_bytes: int) -> None:
        """Record that entries of this size were sent with the newest stamp."""
        self._in_flight.append((self.stamp, size_bytes))
        self._in_flight_bytes += size_bytes

    def record_response(self, stamp: int) -> None:
        """Record an answer. Links keep order, so earlier messages arrived as well or never will."""
        while self._in_flight and self._in_flight[0][0] <= stamp:
            self._in_flight_bytes -= self._in_flight.popleft()[1]

    def forget_in_flight(self) -> None:
        """Empty the window: the messages in flight are lost."""
        self._in_flight.clear()
        self._in_flight_bytes = 0

    def expire_in_flight(self, oldest_ms: int) -> None:
        """Empty the window if the follower has not answered since `oldest_ms`."""
        if self._in_flight and self.heard_ms <= oldest_ms:
            self.forget_in_flight()

    @property
    def is_full(self) -> bool:
        """Whether the window is full: no more entries are sent for now."""
        return len(self._in_flight) >= WINDOW_MESSAGES or self._in_flight_bytes >= WINDOW_BYTES

    def has_new_link(self, now_ms: int) -> None:
        """Handle a new link: messages in flight are lost, and a snapshot may be sent again soon."""
        self.forget_in_flight()
        if self.state is not SNAPSHOT:
            self.become(PROBE)
        self.snapshot_ms = min(self.snapshot_ms, now_ms + SNAPSHOT_AGAIN_MS)

    def record_log_end(self, upto: int) -> None:
        """Note the index in a response of the follower: its log matches up to there, or may.

        If that reaches the last snapshot sent, it has installed that one. If the log was cut past
        it meanwhile, the next snapshot may be sent at once.
        """
        if 0 < self.snapshot_index <= upto:
            self.snapshot_ms = self.snapshot_index = 0

    def asks_snapshot(self, now_ms: int, index: int) -> bool:
        """Whether to send a snapshot at `index` or later now. If so, the next one waits 30 s."""
        if self.state is not SNAPSHOT or now_ms < self.snapshot_ms:
            return False
        self.snapshot_ms, self.snapshot_index = now_ms + SNAPSHOT_LOST_MS, index
        return True

    def snapshot_sent(self, now_ms: int, *, succeeded: bool) -> None:
        """Handle the end of sending a snapshot: retry after 1 s, or 10 s if the follower has it."""
        if not self.snapshot_index:
            return  # The member's acknowledgement came first, so there is nothing to wait for.
        self.snapshot_ms = now_ms + (10 * SNAPSHOT_AGAIN_MS if succeeded else SNAPSHOT_AGAIN_MS)
