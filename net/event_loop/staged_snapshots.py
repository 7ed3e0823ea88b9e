"""Snapshots that were received from other members and are not installed yet.

The engine is told of each snapshot. If it does not ask to install it in the same turn, the
snapshot is discarded.
INV-SNAPSHOT-STAGED: a snapshot that the engine asks to install is here.
"""

from net.event_loop.driver_io import Staged


class StagedSnapshots:
    """Staged snapshots that are not installed yet. Owned by the driver."""

    __slots__ = ("staged", "wanted")

    def __init__(self) -> None:
        self.staged: list[Staged] = []
        """In order of arrival."""
        self.wanted: tuple[int, int] | None = None
        """(index, term) of a snapshot to install, while the disk has no room to record that."""

    def add(self, staged: Staged) -> None:
        """Add a snapshot that was received."""
        self.staged.append(staged)

    def want(self, wanted: tuple[int, int]) -> Staged:
        """Return the snapshot that the engine asks to install, given as (index, term)."""
        self.wanted = wanted
        fitting = [each for each in self.staged if (each.index, each.term) == wanted]
        assert fitting, "INV-SNAPSHOT-STAGED"
        return fitting[-1]

    def take(self, staged: Staged) -> None:
        """Remove a snapshot: the journal has recorded that it is installed."""
        self.staged.remove(staged)
        self.wanted = None

    def discard_unrequested(self) -> None:
        """Discard all snapshots unless the engine wants one. Call it after an engine step."""
        if self.wanted is None:
            for staged in self.staged:
                staged.discard()
            self.staged.clear()
