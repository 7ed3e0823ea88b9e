"""Chore "backups": scheduled backups, each of which is restored at the end of the run.

Trine's members take them by themselves. For etcd this chore saves snapshots, as a cron job would.
A restored backup must equal what the witnesses saw up to its revision.
"""

import re
from collections.abc import Iterator
from functools import partial
from pathlib import Path
from random import Random
from typing import ClassVar, Final, NamedTuple

from attrs import define, field

from jepsen.checkers.backups import WitnessedStates
from jepsen.checkers.finding import Finding
from jepsen.checkers.owners import CLUSTER
from jepsen.environment.cluster import Cluster, ClusterError, Need
from jepsen.environment.equipment import BACKUP_S
from jepsen.nemesis.admin_requests import (
    contents,
    retry,
    revision_of,
    save_snapshot,
    wait_until,
)
from jepsen.nemesis.fault import FindingError
from sim.histories.history import History

FINISH_S: Final = 60.0
_NAME: Final = re.compile(r"trine-\w+-\w+-r(\d+)-\w+\.db")


class Backup(NamedTuple):
    """A file, and the first and the last revision that it may hold."""

    path: Path
    first: int
    last: int


@define(eq=False)
class Backups:
    """Takes backups, or watches the members take them."""

    name: ClassVar[str] = "backups"
    needs: ClassVar[frozenset[Need]] = frozenset({Need.PROCESSES})
    wishes: ClassVar[frozenset[Need]] = frozenset({Need.SCHEDULED_BACKUPS})
    every_s: ClassVar[float] = BACKUP_S
    _taken: set[Backup] = field(factory=set[Backup])

    def prepare(self, cluster: Cluster) -> None:
        """Make their directory."""
        cluster.equipment.backups.mkdir(exist_ok=True)

    def perform(self, cluster: Cluster, chance: Random) -> None:
        """Save a snapshot, or note the members' new backups. Raises ClusterError without one."""
        if not _is_scheduled(cluster):
            self._save(cluster, chance.randrange(cluster.size))
        elif not self._has_new(cluster):
            raise ClusterError("the members have taken no backup since the last turn")

    def finish(self, cluster: Cluster, chance: Random) -> str:
        """Wait for one more backup."""
        if not _is_scheduled(cluster):
            retry(partial(self.perform, cluster, chance), FINISH_S)
            return ""
        self._has_new(cluster)
        if not wait_until(partial(self._has_new, cluster), FINISH_S):
            raise FindingError(f"the healed cluster takes no backup within {FINISH_S:.0f} s")
        return ""

    def verify(self, cluster: Cluster, history: History) -> tuple[list[Finding], str]:
        """Restore each backup beside the cluster; return the findings and a sentence."""
        states = WitnessedStates.of(history)
        known = sorted(each for each in self._taken if each.last <= states.last)
        wrongs = [*_refused_by_tool(cluster, sorted(self._taken))]
        wrongs += filter(None, (_wrong(cluster, each, states) for each in known))
        found = [
            Finding.own(CLUSTER, "faults/wrong-backup", why, (), history.ended_us) for why in wrongs
        ]
        return found, (
            f"backups: {len(self._taken)} taken, {len(known)} of them restored and compared with "
            f"what witnesses saw, {len(wrongs)} faults"
        )

    def _has_new(self, cluster: Cluster) -> bool:
        before = len(self._taken)
        for path in cluster.equipment.backups.iterdir():
            if named := _NAME.fullmatch(path.name):
                self._taken.add(Backup(path, int(named[1]), int(named[1])))
        return len(self._taken) > before

    def _save(self, cluster: Cluster, number: int) -> None:
        endpoint = cluster.client_endpoint(number)
        path = cluster.equipment.backups / f"snapshot-{len(self._taken):04}.db"
        first = revision_of(endpoint)
        save_snapshot(endpoint, path)
        self._taken.add(Backup(path, first, revision_of(endpoint)))


def _is_scheduled(cluster: Cluster) -> bool:
    return Need.SCHEDULED_BACKUPS in cluster.equipment.provided


def _refused_by_tool(cluster: Cluster, backups: list[Backup]) -> Iterator[str]:
    """Yield what `trine backup verify` has against the members' backups."""
    if not _is_scheduled(cluster) or not backups:
        return
    flags = (f"--backup-dir={cluster.equipment.backups}", *cluster.equipment.key_flags())
    try:
        cluster.run_tool("backup", "verify", *flags, *(each.path.name for each in backups))
    except ClusterError as error:
        yield str(error)


def _wrong(cluster: Cluster, backup: Backup, states: WitnessedStates) -> str:
    """Return what is wrong with a backup, or ""."""
    try:
        with cluster.restored(backup.path) as endpoint:
            held = contents(endpoint)
    except ClusterError as error:
        return f"{backup.path.name}: {error}"
    if states.has(held, backup.first, backup.last):
        return ""
    return (
        f"{backup.path.name} was restored to contents that the cluster did not have at any "
        f"revision from {backup.first} to {backup.last}"
    )
