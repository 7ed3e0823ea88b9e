"""What a move needs of the server that it follows. None of it changes anything there."""

from collections.abc import Callable, Iterator, Sequence
from typing import Protocol, TypeVar

from net.backup.source import Source
from net.disk import Disk
from server.replacement.checks import Predecessor

Change = TypeVar("Change")


class Running(Protocol[Change]):
    """A running server. Errors: MoveError, CallError, StoreError, OSError.

    After an OvertakenError, `copy` may be called again.
    """

    @property
    def revision(self) -> int:
        """The last revision that was read."""
        ...

    def check(self) -> str:
        """Refuse a server that cannot be moved; else return a description for the plan.

        It is called again before the fence.
        """
        ...

    def predecessor(self) -> Predecessor:
        """Return where clients reach the server, and what a move leaves there; after `check`."""
        ...

    def compacted(self) -> int:
        """Return the server's compact revision; after `copy`."""
        ...

    def newest(self) -> int:
        """Ask the server for its last revision, by a linearizable read."""
        ...

    def copy(
        self, disk: Disk, path: str, later: Callable[[], Iterator[Sequence[Change]]]
    ) -> Source:
        """Return a copy of the data that continues with what `later` yields.

        `later` is called when the copy is read. The file `path` of `disk` is free for use.
        """
        ...

    def until(self, revision: int) -> Iterator[Sequence[Change]]:
        """Yield whole revisions, at least up to one that the server has."""
        ...

    def waiting(self, limit_s: float) -> Iterator[Sequence[Change]]:
        """Yield the whole revisions that arrive within about that time."""
        ...

    def obstacle(self) -> str:
        """Return what the operator must do before the server may be stopped; "" if nothing."""
        ...

    def writer(self) -> str | None:
        """Name what may still write to the server's files; None once it has ended."""
        ...

    def rest(self) -> Iterator[Sequence[Change]]:
        """Yield the remaining changes from the files of the server, which has ended."""
        ...

    def close(self) -> None:
        """Close the connections to the server."""
        ...
