"""A running server as a source: a copy of its data, continued until it has stopped to change."""

from collections.abc import Callable, Iterator, Sequence
from hashlib import sha256

from core.mvcc.following import Ending, Following, Reported
from core.mvcc.loading import Facts
from net.backup.source import NO_NOTES, Source
from net.store.batch import ChangeRow


class Followed:
    """A copy, and what its source changed since.

    `later` is called once all of the copy is read, with its facts. It yields whole revisions
    until there are no more, for as long as that takes; `ending` then tells the rest.
    """

    notes = NO_NOTES
    name = "a running etcd"

    def __init__(
        self,
        copy: Source,
        later: Callable[[Facts], Iterator[Sequence[Reported]]],
        ending: Callable[[], Ending],
        *,
        drops_history: bool = False,
    ) -> None:
        self._drops_history = drops_history
        self.scrubbed = copy.scrubbed
        self.notes = copy.notes
        self._copy = copy
        self._later = later
        self._ending = ending
        self._facts: Facts | None = None

    @property
    def digest(self) -> bytes:
        """A SHA-256 of the copy's digest and the last revision; known once `rows` has ended."""
        return sha256(b"%s %d" % (self._copy.digest, self.facts().revision)).digest()

    def rows(self) -> Iterator[Sequence[ChangeRow]]:
        """Yield the copy's change rows, then those of later changes until the source stops.

        May be called once.
        """
        following = Following(drops_history=self._drops_history)
        for rows in self._copy.rows():
            following.copied(rows)
            yield rows
        copied = self._copy.facts()
        following.begin(copied.revision)
        for changes in self._later(copied):
            yield following.rows(changes)
        self._facts = following.facts(copied, self._ending())

    def facts(self) -> Facts:
        """Return what is stored beside the rows, as of the last one; known once `rows` has ended.

        The alarms are left out.
        """
        assert self._facts is not None, "facts are known after the rows"
        return self._facts

    def close(self) -> None:
        """Close the copy's files. The connection to the source belongs to the caller."""
        self._copy.close()
