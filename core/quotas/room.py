"""Keeps room below the quota: compacts before history fills it, and ends NOSPACE given room.

Both are settings. History may use what the keys and leases leave of the quota. The leader compacts
once it uses seven eighths of that, to the oldest revision that leaves it three quarters. Any member
does the same before a write that would not fit, and then admits the write: the log has the
compaction first. Both are ordinary commands, which members of every release apply.
"""

from bisect import bisect_left

from core.model.answers import AlarmAnswer, Answer, CompactAnswer
from core.model.operations import AlarmKind, AlarmSet, Compact
from core.model.settings import NodeConfig
from core.mvcc.state import State
from core.mvcc.usage import history_bytes

USED_EIGHTHS_MAX = 7
KEPT_EIGHTHS = 6
FREE_PERCENT_MIN = 5
"""NOSPACE ends once this share of the quota is free, so that the next writes do not raise it."""
LOOK_MS = 1_000
"""How often a member with a NOSPACE alarm looks for room."""


class Room:
    """Decides one member's compactions and the end of its alarm; the node proposes them."""

    def __init__(self, config: NodeConfig) -> None:
        self.compactions = 0
        """Compactions that this member has made for room."""
        self.disarms = 0
        """NOSPACE alarms that it has ended."""
        self.tight_bytes = config.quota_bytes
        """While the account is below this, nothing is to be done for room."""
        if config.compacts_for_room:
            self.tight_bytes = config.quota_bytes * USED_EIGHTHS_MAX // 8
        self._config = config
        self._looks_at_ms = 0

    def fits(self, state: State, cost_bytes: int) -> bool:
        """Whether so many more bytes fit the quota, at least after `compaction`."""
        over_bytes = state.resident_bytes + cost_bytes - self._config.quota_bytes
        return over_bytes < (history_bytes(state) if self._config.compacts_for_room else 0)

    def compaction(self, state: State, cost_bytes: int = 0) -> Compact | None:
        """Return the compaction that is due before so many bytes are added, if any."""
        if not self._config.compacts_for_room:
            return None
        old_bytes = history_bytes(state)
        spare_bytes = self._config.quota_bytes - (state.resident_bytes - old_bytes) - cost_bytes
        if spare_bytes <= 0 or 8 * old_bytes < USED_EIGHTHS_MAX * spare_bytes:
            return None
        log, wanted_bytes = state.changes, old_bytes - spare_bytes * KEPT_EIGHTHS // 8
        before = max(state.compact_revision, log.first - 1, 0)
        revisions = range(before + 1, state.revision + 1)
        place = bisect_left(revisions, wanted_bytes, key=lambda each: log.freed_bytes(before, each))
        return Compact(revisions[place])

    def next_due_ms(self, state: State, *, is_leader: bool) -> int | None:
        """Return when `relief` is due; None without an alarm that this member looks after."""
        return None if self._alarmed_member(state, is_leader) is None else self._looks_at_ms

    def relief(
        self, state: State, now_ms: int, *, is_leader: bool, has_disk_room: bool
    ) -> Compact | AlarmSet | None:
        """Return the next step towards the end of a NOSPACE alarm, if one is due."""
        member = self._alarmed_member(state, is_leader)
        if member is None or now_ms < self._looks_at_ms:
            return None
        self._looks_at_ms = now_ms + LOOK_MS
        config = self._config
        free_bytes = config.quota_bytes * FREE_PERCENT_MIN // 100
        if state.resident_bytes + free_bytes >= config.quota_bytes:
            return self.compaction(state, free_bytes)
        if config.disarms_nospace and has_disk_room:
            return AlarmSet(member, int(AlarmKind.NOSPACE), raised=False)
        return None

    def ended(self, command: Compact | AlarmSet, answer: Answer) -> None:
        """Count a command of this member that has an outcome."""
        if type(answer) is CompactAnswer:
            self.compactions += 1
        elif type(command) is AlarmSet and not command.raised and type(answer) is AlarmAnswer:
            self.disarms += len(answer.alarms)

    def _alarmed_member(self, state: State, is_leader: bool) -> int | None:
        """Return the member whose NOSPACE this one looks after: its own, or a removed member's.

        Only a member itself knows its quota and its disk.
        """
        config = self._config
        if not (config.compacts_for_room or config.disarms_nospace):
            return None
        for member, kind in sorted(state.alarms):
            is_ours = member == config.member_id or (is_leader and member in state.removed)
            if is_ours and kind == AlarmKind.NOSPACE:
                return member
        return None
