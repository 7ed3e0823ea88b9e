"""This member's connections to the others, and, as leader, the progress of their logs.

Not replicated. Times are milliseconds of this member's clock.
"""

from collections.abc import Collection, Mapping

HEALTHY_MS = 5_000
"""A connection counts as healthy for a membership change once it is older than this, as in etcd."""
WAITING_MS = 10_000
"""How long the greeting of a data directory that waits for acceptance is valid; it is repeated."""
READY_TENTHS = 9
"""A learner can be promoted once it has so many tenths of the leader's log, as in etcd."""
SYNC_LAG_MAX = 4096
"""Most entries that a member may lack when it gets a vote automatically."""


class PeerStatus:
    """Connections and log progress of the other members, as the shell reports them."""

    __slots__ = (
        "_began_ms", "_changed_ms", "_greeted", "_last_index", "_linked", "_matches", "_reads",
        "_waiting", "_without_room", "met_first_release",
    )  # fmt: skip

    def __init__(self) -> None:
        self.met_first_release = False
        """Whether a member that names no data directory was accepted since this one started."""
        self._linked: dict[int, bool] = {}
        self._changed_ms: dict[int, int] = {}
        self._began_ms = 0
        self._matches: Mapping[int, int] = {}
        self._last_index = 0
        self._without_room: Collection[int] = ()
        self._greeted: dict[int, int] = {}
        """The incarnation that each member named when it was last accepted."""
        self._reads: dict[int, int] = {}
        """The newest kind of command that each member said it reads."""
        self._waiting: dict[int, tuple[int, int]] = {}
        """Greetings that were not accepted: member -> (incarnation, time in ms)."""

    def greeted(
        self, peer: int, incarnation: int, now_ms: int, *, counts: bool, reads: int = 0
    ) -> None:
        """Record the data directory that a member named, and whether it was accepted.

        `reads`: the newest kind of command that it reads; 0 if it did not say.
        """
        self._reads[peer] = reads
        if counts:
            self.met_first_release |= not incarnation
            self._greeted[peer] = incarnation
            self._waiting.pop(peer, None)
        else:
            self._waiting[peer] = incarnation, now_ms

    def incarnation(self, peer: int) -> int:
        """Return the data directory of a connected member; 0 if it named none."""
        return self._greeted.get(peer, 0) if self.is_linked(peer) else 0

    def waiting(self, peer: int, now_ms: int) -> int:
        """Return the data directory that waits to take a member's place; 0 for none."""
        incarnation, at_ms = self._waiting.get(peer, (0, now_ms))
        return incarnation if now_ms - at_ms < WAITING_MS else 0

    def reads(self, peer: int, kind: int) -> bool:
        """Whether a member is known to read commands of a kind."""
        return self._reads.get(peer, 0) >= kind

    def names_incarnation(self, peer: int) -> bool:
        """Whether a member is known to run a release that names its data directory."""
        return peer in self._waiting or bool(self._greeted.get(peer))

    def was_linked(self, peer: int) -> bool:
        """Whether there was a connection since this member started."""
        return peer in self._changed_ms

    def linked(self, peer: int, now_ms: int, *, up: bool) -> None:
        """Record that a connection was established or lost."""
        if self._linked.get(peer, False) != up:
            self._linked[peer] = up
            self._changed_ms[peer] = now_ms
            self._waiting.pop(peer, None)

    def elected(self, now_ms: int) -> None:
        """Forget the followers' progress and the waiting directories of an earlier term."""
        self._began_ms = now_ms
        self._matches = {}
        self._last_index = 0
        self._waiting.clear()

    def progressed(
        self, matches: Mapping[int, int], last_index: int, without_room: Collection[int] = ()
    ) -> None:
        """Record all members' log indexes, this one's own, and which members have a full disk."""
        self._matches = matches
        self._last_index = last_index
        self._without_room = without_room

    def has_room(self, peer: int) -> bool:
        """Whether a member's disk has room, as far as it reported."""
        return peer not in self._without_room

    def is_linked(self, peer: int) -> bool:
        """Whether there is a connection."""
        return self._linked.get(peer, False)

    def is_healthy(self, peer: int, now_ms: int) -> bool:
        """Whether there has been a connection for longer than `HEALTHY_MS`."""
        return self.is_linked(peer) and now_ms - self._changed_ms[peer] > HEALTHY_MS

    def linked_since_ms(self, peer: int) -> int | None:
        """Return the time at which the connection was established; None without one."""
        return self._changed_ms[peer] if self.is_linked(peer) else None

    def missing_ms(self, peer: int, now_ms: int) -> int:
        """Return for how long this member, while leading, has had no connection to another."""
        if self.is_linked(peer):
            return 0
        return now_ms - max(self._changed_ms.get(peer, 0), self._began_ms)

    def is_ready(self, peer: int) -> bool:
        """Whether a member has enough of the log, and disk space, to be promoted by hand."""
        match = self._matches.get(peer, 0)
        is_far = match > 0 and match * 10 >= self._last_index * READY_TENTHS
        return is_far and self.has_room(peer)

    def is_in_sync(self, peer: int) -> bool:
        """Whether a member is connected, has disk space and lags `SYNC_LAG_MAX` entries at most."""
        match = self._matches.get(peer, 0)
        is_near = match > 0 and self._last_index - match <= SYNC_LAG_MAX
        return is_near and self.is_linked(peer) and self.has_room(peer)
