"""Nemesis "rot": flips bits in the store or the journal of a member while it runs.

At the end of the fault the member is made to read its files, and is then restarted. So no damage
is left unnoticed when the next fault begins, and it never reaches a majority. The member may repair
itself, end, or refuse to start; one that refuses is replaced. It must never serve other data than
the rest.
"""

from functools import partial
from random import Random
from typing import ClassVar

from jepsen.environment.cluster import Cluster, ClusterError, Need
from jepsen.nemesis.admin_requests import defragment, save_snapshot
from jepsen.nemesis.corrupt import Corrupt, file_of, flip_bit, restart_and_check
from jepsen.nemesis.fault import (
    Arguments,
    InjectedFault,
    NotApplicableError,
    Options,
    PlannedFault,
)
from jepsen.nemesis.targets import choose_members
from jepsen.nemesis.wipe import SIZE_MIN


class Rot:
    """Damages one file of a running member.

    The action names what then reads the store: a snapshot, a defragmentation, or only the restart.
    """

    name: ClassVar[str] = "rot"
    needs: ClassVar[frozenset[Need]] = frozenset({Need.PROCESSES})
    is_alone: ClassVar[bool] = True

    def draw(self, chance: Random, options: Options) -> tuple[str, Arguments]:
        """Choose the member, the file, and the number of bits: one may fall on an unused page."""
        return chance.choice(("snapshot", "defragment", "restart")), {
            "who": chance.choice(("leader", "follower")),
            "part": chance.choices(("store", "store log", "journal"), (3, 1, 2))[0],
            "bits": chance.choice((1, 16)),
        }

    def begin(self, fault: PlannedFault, cluster: Cluster) -> InjectedFault:
        """Flip the bits; at the end let the member read them, and check the result."""
        if cluster.size < SIZE_MIN:
            raise NotApplicableError("no majority with all data would be left")
        chance, part = fault.chance, fault.word("part")
        (number,) = choose_members(fault.word("who"), cluster, chance)
        path = file_of(cluster.data_directory(number), part, chance)
        if path is None:
            raise NotApplicableError(f"it has no {part}")
        cluster.harm(number)
        try:
            offsets = sorted(flip_bit(path, chance) for _ in range(fault.number("bits")))
        except FileNotFoundError as error:
            cluster.trust(number)
            raise NotApplicableError(f"the member has deleted {path.name} meanwhile") from error
        what = f"{len(offsets)} bits of {path.name} from byte {offsets[0]} on, then {fault.do}"
        return InjectedFault((number,), what, partial(_reveal, cluster, number, fault.do, what))

    def heal(self, cluster: Cluster) -> None:
        """Start all members, and add those that were removed."""
        Corrupt().heal(cluster)


def _reveal(cluster: Cluster, number: int, how: str, what: str) -> str:
    """Make the member read its files; return what it did. Raises FindingError."""
    read = _read(cluster, number, how)
    code = cluster.exit_code(number)
    ran = "it ran on" if code is None else f"it ended with exit code {code}"
    cluster.stop(number)
    return f"{read}{ran}; restarted, {restart_and_check(cluster, number, what)}"


def _read(cluster: Cluster, number: int, how: str) -> str:
    """Send the request that reads the store, which a damaged member may refuse."""
    endpoint, path = cluster.client_endpoint(number), cluster.directory / "files" / "of-rot.db"
    try:
        match how:
            case "snapshot":
                save_snapshot(endpoint, path)
            case "defragment":
                defragment(endpoint)
            case _:
                return ""
    except ClusterError as error:
        return f"{error}; "
    finally:
        path.unlink(missing_ok=True)
    return f"{how} succeeded; "
