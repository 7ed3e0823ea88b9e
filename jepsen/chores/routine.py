"""Selects the chores of a run, and does each in a thread of its own while the nemeses strike.

A turn that fails under faults is only counted. Once the cluster is healed every chore must succeed.
"""

import threading
from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from random import Random
from typing import Final

from attrs import define, field

from jepsen.checkers.finding import Finding
from jepsen.chores.backups import Backups
from jepsen.chores.chore import Chore
from jepsen.chores.joins import Joins
from jepsen.chores.upkeep import Defragmentation, Rotation
from jepsen.chores.users import Users
from jepsen.environment.cluster import Cluster, ClusterError, Need
from jepsen.nemesis.admin_requests import wait_until
from jepsen.nemesis.catalogue import ALL, NONE
from jepsen.nemesis.fault import FindingError
from jepsen.nemesis.selection import MissingNeedError
from jepsen.runs.phases import HEAL_S, FaultInjection
from sim.histories.history import History

CHORES: Final[Mapping[str, Callable[[], Chore]]] = {
    each.name: each for each in (Backups, Rotation, Defragmentation, Users, Joins)
}
ERROR_CHARACTERS: Final = 200


def chores_named(words: str) -> list[Chore]:
    """Parse the option --beside: names with commas, all or none. Raises ValueError."""
    names = list(dict.fromkeys(word.strip() for word in words.split(",")))
    if names in ([ALL], [NONE]):
        names = list(CHORES) if names == [ALL] else []
    if unknown := [name for name in names if name not in CHORES]:
        known = ", ".join([*CHORES, ALL, NONE])
        raise ValueError(f"no chore is called {', '.join(unknown)}; there are: {known}")
    return [CHORES[name]() for name in names]


def uses_of(chores: Sequence[Chore]) -> frozenset[Need]:
    """Return what the harness prepares for these chores."""
    return frozenset(need for each in chores for need in each.needs | each.wishes)


def usable_chores(words: str, cluster: Cluster) -> tuple[list[Chore], list[str]]:
    """Return the chores that can work, and a sentence for each other.

    Raises MissingNeedError if one of those was requested by name.
    """
    usable: list[Chore] = []
    missing: list[str] = []
    for chore in chores_named(words):
        lacking = [need for need in sorted(chore.needs, key=str) if cluster.lacks(need)]
        if lacking:
            missing.append(f"{chore.name} needs {lacking[0].value}")
        else:
            usable.append(chore)
    if missing and words.strip() != ALL:
        raise MissingNeedError("; ".join(missing))
    return usable, [f"left out: {sentence}" for sentence in missing]


@define(eq=False)
class Routine:
    """Implements `FaultInjection`: the faults of a run, if it has any, and the chores."""

    chores: Sequence[Chore]
    cluster: Cluster
    seed: int
    now_ms: Callable[[], int]
    faults: FaultInjection | None
    findings: list[Finding] = field(factory=list[Finding])
    notes: list[str] = field(factory=list[str])
    _over: threading.Event = field(factory=threading.Event)
    _finished: set[str] = field(factory=set[str])
    _threads: list[threading.Thread] = field(factory=list[threading.Thread])

    @property
    def is_over(self) -> bool:
        return self._is_healed() and not any(each.is_alive() for each in self._threads)

    def begin(self) -> None:
        if self.faults is not None:
            self.faults.begin()
        for chore in self.chores:
            thread = threading.Thread(target=self._run, args=(chore,), name=chore.name, daemon=True)
            self._threads.append(thread)
            thread.start()

    def stop(self) -> None:
        self._over.set()
        if self.faults is not None:
            self.faults.stop()

    def verify(self, history: History) -> None:
        """Stop the members, which would take more backups, and judge those of the run."""
        for number in range(self.cluster.slots):
            self.cluster.kill(number)
        for chore in self.chores:
            if chore.name not in self._finished:
                self._found(chore, ClusterError("the harness did not finish this chore"))
            if isinstance(chore, Backups):
                found, note = chore.verify(self.cluster, history)
                self.findings += found
                self.notes.append(note)

    def _is_healed(self) -> bool:
        return self.faults is None or self.faults.is_over

    def _run(self, chore: Chore) -> None:
        chance = Random(f"chore/{self.seed}/{chore.name}")
        turns, last_error = Counter[bool](), ""
        while not self._over.wait(chore.every_s * (0.5 + chance.random())):
            try:
                chore.perform(self.cluster, chance)
            except ClusterError as error:
                turns[False] += 1
                last_error = f", the last with {str(error)[:ERROR_CHARACTERS]}"
            except FindingError as error:
                self._found(chore, error)
            else:
                turns[True] += 1
        said = self._finish(chore, chance) if wait_until(self._is_healed, HEAL_S) else ""
        done = f"{chore.name}: {turns[True]} turns done, {turns[False]} failed{last_error}"
        self.notes.append("; ".join(filter(None, (done, said))))
        self._finished.add(chore.name)

    def _finish(self, chore: Chore, chance: Random) -> str:
        try:
            return chore.finish(self.cluster, chance)
        except (ClusterError, FindingError) as error:
            self._found(chore, error)
            return "it failed on the healed cluster"

    def _found(self, chore: Chore, error: Exception) -> None:
        self.findings.append(Finding.under_fault(chore.name, str(error), self.now_ms() * 1000))
