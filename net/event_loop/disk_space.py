"""The space on a member's disk: its states, and what each change of state does.

While the other voters are a majority, a full disk refuses no write:

    1. The journal refuses a batch. The engine keeps its entries in memory. As leader it sends them
       all the same, and commits them once a majority has them durably without this member.
    2. As leader the member transfers leadership to a voter with disk space (`core.node`).
    3. As follower it applies entries from memory and does not acknowledge them. With 16 MiB of
       them it stops following (`net.raft.room`).

The store waits, so that it is never ahead of the journal (INV-LOG-COVERS-STATE). If the quorum
needs this member's disk, the reserve is released, NOSPACE is raised, and writes that add data are
refused.
"""

from collections.abc import Callable, Mapping
from enum import Enum, auto
from typing import Final

from attrs import frozen

from core.events import inputs as core_inputs
from core.node import Node
from net.journal import Journal
from net.raft import replicator as raft

RETRY_MS: Final = 500
"""Interval at which refused writes are repeated after the reserve was released."""


class Space(Enum):
    """How much room the disk has, and what became of the reserve."""

    FREE = auto()
    CATCHING_UP = auto()
    """There is room again, but the applied state may still be ahead of the journal."""
    HELD_IN_MEMORY = auto()
    """The disk is full. The other members go on without it, so the reserve is kept."""
    HELD_WITHOUT_RESERVE = auto()
    """As `HELD_IN_MEMORY`, after a start that had to release the reserve."""
    STARTED_ON_RESERVE = auto()
    """The start released the reserve, and no write was refused since."""
    AWAITING_RETRY = auto()
    """The cluster needs this disk: NOSPACE is raised, and a refused write is tried again soon."""
    ON_RESERVE = auto()
    """NOSPACE is raised, and the member writes into the space of the reserve."""


class Event(Enum):
    """What changes the state."""

    WRITE_REFUSED = auto()
    DISK_NEEDED = auto()
    """No majority can commit without this disk."""
    RETRY_DUE = auto()
    STARTED_NEEDED = auto()
    """The start released the reserve, and no majority can commit without this disk."""
    STARTED_UNNEEDED = auto()
    SPACE_FREED = auto()
    JOURNAL_CAUGHT_UP = auto()


_FROM_FREE: Final = {
    Event.WRITE_REFUSED: Space.HELD_IN_MEMORY,
    Event.STARTED_NEEDED: Space.STARTED_ON_RESERVE,
    Event.STARTED_UNNEEDED: Space.HELD_WITHOUT_RESERVE,
}
_FREED: Final = {Event.SPACE_FREED: Space.CATCHING_UP}
TRANSITIONS: Final[Mapping[Space, Mapping[Event, Space]]] = {
    Space.FREE: _FROM_FREE,
    Space.CATCHING_UP: {**_FROM_FREE, Event.JOURNAL_CAUGHT_UP: Space.FREE},
    Space.HELD_IN_MEMORY: {**_FREED, Event.DISK_NEEDED: Space.AWAITING_RETRY},
    Space.HELD_WITHOUT_RESERVE: {**_FREED, Event.DISK_NEEDED: Space.AWAITING_RETRY},
    Space.STARTED_ON_RESERVE: {**_FREED, Event.WRITE_REFUSED: Space.HELD_WITHOUT_RESERVE},
    Space.AWAITING_RETRY: {**_FREED, Event.RETRY_DUE: Space.ON_RESERVE},
    Space.ON_RESERVE: {**_FREED, Event.WRITE_REFUSED: Space.AWAITING_RETRY},
}
"""An event that a state does not list leaves it as it is."""

FREE: Final = Space.FREE
"""Each turn tests for it, and a global costs less than an attribute of an enum."""
ALARMED: Final = (Space.AWAITING_RETRY, Space.ON_RESERVE)
_WITH_ROOM: Final = (Space.FREE, Space.CATCHING_UP)
_RAISE_ALARM: Final = core_inputs.Refused((), disk_full=True)


@frozen
class DiskHooks:
    """The callbacks for a full or slow disk. The defaults do nothing."""

    release_reserve: Callable[[], None] = lambda: None
    """Deletes the reserve, so that the alarm and deletes have room."""
    report_unneeded: Callable[[], None] = lambda: None
    """Reports that the disk is full, and that the other members continue without it."""
    report_delay: Callable[[raft.DiskState, int], None] = lambda state, waited_ms: None
    """Reports that the disk is late or on time again, with the age of its oldest open write."""


class DiskSpace:
    """The state of the disk's space. Owned by the driver.

    Engine and core each learn of a change by one input, `DiskRoom`: the engine's is appended to
    `raft_inputs`, the core's to `node_inputs`.
    """

    __slots__ = (
        "_engine", "_journal", "_node", "_raft_inputs", "_retry_ms", "hooks", "node_inputs",
        "state",
    )  # fmt: skip

    def __init__(
        self,
        node: Node,
        engine: raft.Replicator,
        journal: Journal,
        raft_inputs: list[raft.RaftInput],
        hooks: DiskHooks,
    ) -> None:
        self.state = Space.FREE
        self.hooks = hooks
        self.node_inputs: list[core_inputs.Input] = []
        """For the core's next step; the driver clears it."""
        self._node = node
        self._engine = engine
        self._journal = journal
        self._raft_inputs = raft_inputs
        self._retry_ms = 0

    @property
    def is_full(self) -> bool:
        """Whether journal or store found no room, and none was freed since."""
        return self.state not in _WITH_ROOM

    @property
    def is_alarmed(self) -> bool:
        """Whether the cluster needs this full disk, so that refused writes fail with NOSPACE."""
        return self.state in ALARMED

    @property
    def is_reserve_gone(self) -> bool:
        """Whether the reserve was released. It must be restored before `freed` is called."""
        return self.is_full and self.state is not Space.HELD_IN_MEMORY

    def may_store(self) -> bool:
        """Whether the journal holds everything that the store would get: INV-LOG-COVERS-STATE."""
        if self.state is FREE:
            return True
        if self._node.state.applied_index > self._engine.durable_index:
            return False
        self._take(Event.JOURNAL_CAUGHT_UP)
        return True

    def started_on_reserve(self) -> None:
        """Note that the start found the disk full, and released the reserve."""
        self._take(Event.STARTED_NEEDED if self._engine.needs_disk else Event.STARTED_UNNEEDED)

    def write_refused(self) -> None:
        """Note that journal or store found no room."""
        if self.is_alarmed:
            # An operator may have cleared the alarm: raise it before clients use up the reserve.
            self.node_inputs.append(_RAISE_ALARM)
        self._take(Event.WRITE_REFUSED)
        if self._engine.needs_disk:
            self._take(Event.DISK_NEEDED)

    def tick(self, now_ms: int) -> None:
        """While the disk is full: release the reserve once it is needed, and retry writes."""
        if self._engine.needs_disk:
            self._take(Event.DISK_NEEDED)
        if self.state is Space.AWAITING_RETRY and now_ms >= self._retry_ms:
            self._retry_ms = now_ms + RETRY_MS
            self._take(Event.RETRY_DUE)

    def freed(self) -> None:
        """Note that the disk has free space, and that the reserve is restored."""
        self._take(Event.SPACE_FREED)

    def _take(self, event: Event) -> None:
        """Make the event's transition, if there is one, and tell journal, core or engine."""
        before = self.state
        if (state := TRANSITIONS[before].get(event)) is None:
            return
        self.state = state
        if self.is_full == (before in _WITH_ROOM):
            self._announce()
        elif event is Event.DISK_NEEDED:
            self.hooks.release_reserve()
            self.node_inputs.append(_RAISE_ALARM)
        elif event is Event.RETRY_DUE:
            self._raft_inputs.append(raft.DiskRoom(writes=True))

    def _announce(self) -> None:
        """Tell journal, core and engine that the disk became full, or has room again."""
        has_room = not self.is_full
        self._journal.spare_room(not has_room)
        self.node_inputs.append(core_inputs.DiskRoom(has_room))
        writes = has_room or self.state is Space.STARTED_ON_RESERVE
        self._raft_inputs.append(raft.DiskRoom(writes, is_free=has_room))
        if not (has_room or self._engine.needs_disk):
            self.hooks.report_unneeded()
