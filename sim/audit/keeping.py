"""Checks that healing takes nothing away that was sound.

    INV-SOUND-DATA-KEPT   a data directory that no fault harmed stays its member's: no entry
                          replaces it, and the member never starts on another
    INV-VOTERS-KEPT       no voter that shuts down is demoted below the wanted number of voters

Clients notice neither until the next fault takes the quorum away.
"""

from collections.abc import Callable

from core.model.members import Change, ChangeKind
from net.raft.replicator import Configuration, Replicator
from sim.consensus.raft_checker import RaftChecker


class KeepingRules:
    """The rules for one run. `report` takes a machine, an invariant, and what the member did."""

    def __init__(
        self,
        truth: RaftChecker,
        report: Callable[[int, str, str], None],
        *,
        founders: int,
        voters_wanted: int,
    ) -> None:
        self.stopping: set[int] = set()
        """Ids of the members that were asked to shut down, until they start again."""
        self._truth = truth
        self._report = report
        self._founders = founders
        self._voters_wanted = voters_wanted
        self._directories: dict[int, tuple[int, Replicator]] = {}
        """For each member: the incarnation and the engine of its latest life."""
        truth.change_checks.append(self._changed)

    def began(self, member: int, incarnation: int, engine: Replicator) -> None:
        """Check the data directory on which the member with this id has started."""
        self.stopping.discard(member)
        before, had = self._directories.get(member, (incarnation, engine))
        self._directories[member] = incarnation, engine
        # A founder that holds only the founders' entries may begin again as a member that joins.
        if before != incarnation and had.commit_index > self._founders:
            self._gave_up(member, f"left its data directory, with the log to {had.commit_index}")

    def _changed(self, change: Change, before: Configuration) -> None:
        member = change.member
        if change.kind is ChangeKind.REPLACE:
            _, engine = self._directories.get(member, (0, None))
            if engine is not None and engine.commit_index > self._founders:
                self._gave_up(member, f"is replaced at index {len(self._truth.entries) + 1}")
        elif change.kind is ChangeKind.DEMOTE and before.get(member) and member in self.stopping:
            left = sum(before.values()) - 1
            if left < self._voters_wanted:
                words = f"shuts down and leaves {left} voters, not {self._voters_wanted}"
                self._report(member - 1, "INV-VOTERS-KEPT", words)

    def _gave_up(self, member: int, words: str) -> None:
        if member not in self._truth.harmed:
            self._report(member - 1, "INV-SOUND-DATA-KEPT", f"{words}, though no fault harmed it")
