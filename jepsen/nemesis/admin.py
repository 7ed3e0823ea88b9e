"""Nemesis "admin": compactions, defragmentation, snapshots, leadership transfers, restarts.

All members are healthy when it starts, so every refusal counts as a failure. It compacts only
revisions that witnesses have seen completely. A snapshot is restored beside the cluster,
and must equal the cluster's contents at one revision between the snapshot's beginning and its end.
"""

from collections.abc import Sequence
from functools import partial
from pathlib import Path
from random import Random
from typing import ClassVar

from jepsen.environment.cluster import Cluster, ClusterError, Need
from jepsen.nemesis.admin_requests import (
    compact,
    contents,
    defragment,
    is_settled,
    leader,
    member_id,
    move_leader,
    revision_of,
    save_snapshot,
    wait_until,
)
from jepsen.nemesis.fault import (
    Arguments,
    FindingError,
    InjectedFault,
    NotApplicableError,
    Options,
    PlannedFault,
)
from jepsen.nemesis.process import READY_S
from jepsen.nemesis.targets import choose_members

KEPT_REVISIONS = 500
"""Compactions keep this many of the newest revisions, because clients may still read them."""
OPERATIONS = ("compact", "defragment", "snapshot", "move-leader", "restart")


class Admin:
    """One administrative operation."""

    name: ClassVar[str] = "admin"
    needs: ClassVar[frozenset[Need]] = frozenset({Need.PROCESSES})
    is_alone: ClassVar[bool] = True

    def draw(self, chance: Random, options: Options) -> tuple[str, Arguments]:
        """Choose the operation."""
        return chance.choices(OPERATIONS, (2, 2, 2, 4, 1))[0], {}

    def begin(self, fault: PlannedFault, cluster: Cluster) -> InjectedFault:
        """Choose the members; the operation itself runs at the end of the fault."""
        members = tuple(range(cluster.size))
        match fault.do:
            case "compact":
                action = partial(_compact, cluster, fault.chance)
            case "defragment":
                action = partial(_defragment, cluster)
            case "snapshot":
                (number,) = choose_members("one", cluster, fault.chance)
                return InjectedFault((number,), "snapshot", partial(_snapshot, cluster, number))
            case "move-leader":
                action = partial(_move_leader, cluster, fault.chance)
            case "restart":
                action = partial(rolling_restart, cluster)
            case _:
                raise AssertionError(f"unknown operation {fault.do}")
        return InjectedFault(members, fault.do, action)

    def heal(self, cluster: Cluster) -> None:
        """Start members that are down."""
        for number in range(cluster.size):
            cluster.start(number)


def rolling_restart(
    cluster: Cluster, members: Sequence[int] | None = None, *, second: bool | None = None
) -> str:
    """Restart members one at a time, the leader last; each must catch up before the next stops.

    `members` defaults to all founding ones. `second` chooses their build from then on; None keeps
    it.
    """
    leads = leader(cluster)
    targets = range(cluster.size) if members is None else members
    order = sorted(targets, key=lambda number: (number == leads, number))
    codes: list[int] = []
    for number in order:
        codes.append(cluster.stop(number))
        if second is not None:
            cluster.use_second_build(number, second=second)
        cluster.start(number)
        if not cluster.wait_ready(number, READY_S):
            raise FindingError(f"m{number} does not come back after a graceful restart")
        if not wait_until(lambda: is_settled(cluster), READY_S):
            raise FindingError(f"m{number} does not catch up after a graceful restart")
    return f"{order} restarted, exit codes {codes}"


def _compact(cluster: Cluster, chance: Random) -> str:
    asked = cluster.client_endpoint(chance.randrange(cluster.size))
    revision = cluster.witnessed() - KEPT_REVISIONS
    if revision < 2:
        raise NotApplicableError("there is nothing to compact yet")
    try:
        compact(asked, revision)
    except ClusterError as error:
        # The compaction workload, or an earlier fault, has already compacted this revision.
        if "compacted" not in str(error):
            raise
        return f"already compacted at {revision}"
    return f"compacted at {revision}"


def _defragment(cluster: Cluster) -> str:
    for number in range(cluster.size):
        defragment(cluster.client_endpoint(number))
    return "all defragmented"


def _move_leader(cluster: Cluster, chance: Random) -> str:
    leads = leader(cluster)
    if leads is None:
        raise NotApplicableError("there is no leader")
    target = chance.choice([number for number in range(cluster.size) if number != leads])
    endpoint = cluster.client_endpoint(leads)
    identity = member_id(endpoint, cluster.peer_url(target))
    if identity is None:
        raise ClusterError(f"m{target} is no member")
    move_leader(endpoint, identity)
    return f"leadership moved from m{leads} to m{target}"


def _snapshot(cluster: Cluster, number: int) -> str:
    path = cluster.directory / f"snapshot-of-{number}.db"
    endpoint = cluster.client_endpoint(number)
    first = revision_of(endpoint)
    save_snapshot(endpoint, path)
    last = revision_of(endpoint)
    size_bytes = path.stat().st_size
    held = _restored(cluster, path)
    forgotten = 0
    for revision in range(first, last + 1):
        try:
            if contents(endpoint, revision) == held:
                return f"{size_bytes} bytes, restored as of revision {revision}"
        except ClusterError as error:
            if "compacted" not in str(error):
                raise
            forgotten = revision
    if forgotten:
        raise NotApplicableError(
            f"revision {forgotten}, which the snapshot may hold, was compacted"
        )
    raise FindingError(
        f"a snapshot of m{number} was restored to contents that "
        f"it did not have at any revision from {first} to {last}"
    )


def _restored(cluster: Cluster, path: Path) -> dict[bytes, tuple[bytes, int]]:
    try:
        with cluster.restored(path) as endpoint:
            return contents(endpoint)
    finally:
        path.unlink()
