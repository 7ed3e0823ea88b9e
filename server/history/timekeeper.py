"""Records once a second which revision a member has, so that commands can speak of times.

Rule: a member that may be behind records nothing, or it would give old changes the time at which it
caught up. After its start and after each change of the leader, a linearizable read comes first.
"""

from collections.abc import Callable
from enum import Enum, auto
from typing import Final

from server.history.marks import Marks

CONFIRM_MS: Final = 5_000
"""How long the linearizable read may take."""


class Standing(Enum):
    """Whether the member's revision is the cluster's."""

    UNSURE = auto()
    ASKING = auto()
    CONFIRMED = auto()
    """For as long as term and leader stay the same."""


class Timekeeper:
    """The marks of one member. They are in memory, and end with its process."""

    def __init__(
        self,
        *,
        revision: Callable[[], int],
        leadership: Callable[[], tuple[int, int]],
        confirm: Callable[[Callable[[bool], None]], None],
        time_ms: Callable[[], int],
    ) -> None:
        """`leadership` returns term and leader; `confirm` begins a linearizable read."""
        self._marks = Marks()
        self.time_ms = time_ms
        """The wall clock."""
        self._revision = revision
        self._leadership = leadership
        self._confirm = confirm
        self._standing = Standing.UNSURE
        self._confirmed_by = (0, 0)

    def tick(self) -> None:
        """Record a mark, or find out whether the member is behind."""
        if self._is_current:
            self._marks.add(self.time_ms(), self._revision())
        elif self._standing is not Standing.ASKING:
            self._standing = Standing.ASKING
            self._confirm(self._confirmed)

    def marks_until_now(self) -> Marks:
        """Return a copy of the marks, with one for this moment unless the member may be behind."""
        marks = self._marks.copy()
        if self._is_current:
            marks.add(self.time_ms(), self._revision())
        return marks

    @property
    def _is_current(self) -> bool:
        term, leader = self._leadership()
        is_confirmed = self._standing is Standing.CONFIRMED and (term, leader) == self._confirmed_by
        return is_confirmed and bool(leader)

    def _confirmed(self, has_succeeded: bool) -> None:
        self._standing = Standing.CONFIRMED if has_succeeded else Standing.UNSURE
        self._confirmed_by = self._leadership()
        if self._is_current:
            self.tick()
