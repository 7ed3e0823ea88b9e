"""Nemeses "wipe" and "rollback": a member whose disk was emptied or replaced by an old copy.

They affect one member at a time, and the next one only after all members vote again. The member is
started with its unchanged command and without any other action. It must vote again within
`RECOVERY_S`, and must not count towards a quorum before. If the members with the newest writes are
down, the others must therefore not elect a leader.
"""

import shutil
import subprocess
import time
from collections.abc import Callable
from functools import partial
from pathlib import Path
from random import Random
from typing import ClassVar

from attrs import frozen

from jepsen.environment.cluster import Cluster, ClusterError, Need
from jepsen.nemesis.admin_requests import is_settled, leader, statuses, wait_until
from jepsen.nemesis.fault import (
    Arguments,
    FindingError,
    InjectedFault,
    NotApplicableError,
    Options,
    PlannedFault,
)
from jepsen.nemesis.member import Member, add_member, remove_member, replace_member
from jepsen.nemesis.process import READY_S, start_all
from jepsen.nemesis.targets import choose_members

RECOVERY_S = 60.0
"""How long after its start a member may take until it votes and has caught up."""
ELECT_S = 4.0
"""Several election timeouts."""
SIZE_MIN = 3
"""In a smaller cluster, no majority with all data would be left."""
ALONE, BEHIND = "alone", "behind"


class Wipe:
    """Empties one member's disk.

    alone: all others are up when it returns. behind: those that are up then lag behind.
    """

    name: ClassVar[str] = "wipe"
    needs: ClassVar[frozenset[Need]] = frozenset({Need.PROCESSES})
    is_alone: ClassVar[bool] = True

    def draw(self, chance: Random, options: Options) -> tuple[str, Arguments]:
        """Choose the member, and which others are up when it returns."""
        return _choose(chance)

    def begin(self, fault: PlannedFault, cluster: Cluster) -> InjectedFault:
        """Kill the member, or those that are to lag behind; the disk is emptied at the end.

        An etcd that lost its disk refuses to start. It is removed from the cluster and added
        again.
        """
        number = _target(fault, cluster)
        if cluster.lacks(Need.RETURNING):
            remove_member(cluster, number)
            back = partial(_replaced, cluster, number)
            return InjectedFault((number,), f"{fault.word('who')}, replaced by its operator", back)
        if fault.do == ALONE:
            cluster.kill(number)
        return _injected(fault, DataLoss(cluster, number, partial(cluster.wipe, number)))

    def heal(self, cluster: Cluster) -> None:
        """Start all members, and add those that were removed."""
        start_all(cluster)
        Member().heal(cluster)


class Rollback:
    """Like `Wipe`, but an old copy replaces the member's directory."""

    name: ClassVar[str] = "rollback"
    needs: ClassVar[frozenset[Need]] = frozenset({Need.PROCESSES, Need.RETURNING})
    is_alone: ClassVar[bool] = True

    def draw(self, chance: Random, options: Options) -> tuple[str, Arguments]:
        """Choose the member, and which others are up when it returns."""
        return _choose(chance)

    def begin(self, fault: PlannedFault, cluster: Cluster) -> InjectedFault:
        """Copy the directory during a graceful restart; at the end the copy replaces it.

        The restart matters: a member cannot distinguish a copy from its directory unless it has
        started since the copy was made.
        """
        number = _target(fault, cluster)
        copy = cluster.directory / f"old-copy-of-{cluster.name(number)}"
        shutil.rmtree(copy, ignore_errors=True)
        cluster.stop(number)
        _copy(cluster.data_directory(number), copy)
        cluster.start(number)
        if not wait_until(lambda: is_settled(cluster), READY_S):
            raise FindingError(f"m{number} does not catch up after a graceful restart")
        return _injected(
            fault, DataLoss(cluster, number, partial(_put_back, cluster, number, copy))
        )

    def heal(self, cluster: Cluster) -> None:
        """Start all members, and add those that were removed."""
        Wipe().heal(cluster)


@frozen
class DataLoss:
    """One member that loses data."""

    cluster: Cluster
    number: int
    change_files: Callable[[], None]
    """Changes the member's files while it is down."""

    def end(self, lagging: tuple[int, ...]) -> str:
        """Change the files, start the member, and check the result. Raises FindingError."""
        cluster, number = self.cluster, self.number
        cluster.kill(number)
        self.change_files()
        is_led = bool(lagging) and self._is_led_by((number, *lagging))
        began_s = time.monotonic()
        start_all(cluster)
        if not wait_until(lambda: is_settled(cluster), RECOVERY_S):
            raise FindingError(
                f"m{number} lost its data, and not all members voted {RECOVERY_S:.0f} s after its "
                f"start; {self._replaced()}"
            )
        cluster.trust(number)
        if is_led:
            raise FindingError(
                f"m{number}, which had lost its data, and {lagging}, which lagged behind, "
                "elected a leader while all others were down"
            )
        return f"all members vote again after {time.monotonic() - began_s:.1f} s"

    def _replaced(self) -> str:
        """Replace the member, as an operator would do; return the result as text."""
        try:
            replace_member(self.cluster, self.number)
        except ClusterError as error:
            return f"it could not be replaced either: {error}"
        return "it was replaced"

    def _is_led_by(self, few: tuple[int, ...]) -> bool:
        """Whether these members elect a leader while all others are down."""
        cluster = self.cluster
        for each in set(range(cluster.size)) - set(few):
            cluster.kill(each)
        for each in few:
            cluster.start(each)
        # A member that lost its data may not answer at all; then do not wait for it any longer.
        wait_until(lambda: set(few) <= statuses(cluster).keys(), ELECT_S)
        return wait_until(lambda: leader(cluster) is not None, ELECT_S)


def _choose(chance: Random) -> tuple[str, Arguments]:
    return chance.choice((ALONE, BEHIND)), {"who": chance.choice(("leader", "follower", "one"))}


def _target(fault: PlannedFault, cluster: Cluster) -> int:
    if cluster.size < SIZE_MIN:
        raise NotApplicableError("no majority with all data would be left")
    (number,) = choose_members(fault.word("who"), cluster, fault.chance)
    return number


def _injected(fault: PlannedFault, loss: DataLoss) -> InjectedFault:
    """Kill the members that are to lag: with the member that loses data they are a majority."""
    cluster, number = loss.cluster, loss.number
    others = [each for each in range(cluster.size) if each != number]
    count = cluster.size // 2 if fault.do == BEHIND else 0
    lagging = tuple(sorted(fault.chance.sample(others, count)))
    for each in lagging:
        cluster.kill(each)
    return InjectedFault(
        (number, *lagging), f"{fault.word('who')}, {fault.do}", partial(loss.end, lagging)
    )


def _copy(source: Path, target: Path) -> None:
    """Copy the contents of a directory; blocks of zeros take no space."""
    target.mkdir(mode=0o700, exist_ok=True)
    command = ["cp", "--archive", "--sparse=always", f"{source}/.", str(target)]
    done = subprocess.run(command, capture_output=True, check=False, text=True)
    if done.returncode:
        raise ClusterError(f"{source} is not copied: {done.stderr.strip()}")


def _put_back(cluster: Cluster, number: int, copy: Path) -> None:
    cluster.wipe(number)
    _copy(copy, cluster.data_directory(number))


def _replaced(cluster: Cluster, number: int) -> str:
    add_member(cluster, number, learner=False)
    return "added again"
