"""The data directories with which the member of `sim.fuzzers.links.greetings` starts."""

from contextlib import ExitStack
from enum import Enum, auto
from random import Random
from typing import Final

from attrs import evolve

from core.cluster.incarnations import Standing
from core.events.inputs import ChangeReceived
from core.model.members import Member, MemberRole
from core.model.operations import MemberAdd
from net.journal import Journal
from net.observe.metrics import Metrics
from net.observe.telemetry import SILENT
from net.peers.greeter import Greeter
from net.raft.engine import RaftEngine
from net.raft.replica import RaftConfig, Timing
from net.raft.replicator import Entry, LogBounds
from net.store.batch import Identity
from server.directory.opening import Directory, open_member
from sim.client_wire.words import peer_url
from sim.consensus.engines import ELECTION_MS, HEARTBEAT_MS, node_config
from sim.environment.disk import SimDisk
from sim.environment.manual_loop import ManualLoop
from sim.environment.vfs import SimVfs, deterministic_sqlite
from sim.fuzzers.fuzzer import same
from sim.plans.plan import Options
from sim.tier_2.platform import DATA, collecting_nothing

CLUSTER_ID: Final = 0xC1
ME: Final = 2
OTHERS: Final = (1, 3, 4)


class Holds(Enum):
    """What a data directory holds."""

    NO_IDENTITY = auto()
    """The mesh has no greeter, and accepts every directory."""
    NOTHING = auto()
    FOUNDERS = auto()
    DATA = auto()
    """Committed entries, by which it is the only voter and the others are learners."""


def greeter_with(holds: Holds, chance: Random, cleanup: ExitStack) -> Greeter | None:
    """Start a member on a new directory, and return its greeter."""
    if holds is Holds.NO_IDENTITY:
        return None

    def engine(member: int, bounds: LogBounds, journal: Journal) -> RaftEngine:
        entries = [Entry(*each) for each in journal.read(journal.first_index, journal.last_index)]
        config = RaftConfig(member, Timing(HEARTBEAT_MS, ELECTION_MS))
        return RaftEngine(config, bounds, base=(0, 0), entries=entries, chance=chance)

    deterministic_sqlite(chance)
    disk = SimDisk(chance)
    vfs = SimVfs("greetings", disk, chance)
    cleanup.callback(vfs.unregister)
    ids = {Holds.NOTHING: (), Holds.FOUNDERS: sorted((ME, *OTHERS)), Holds.DATA: (ME,)}[holds]
    config = evolve(node_config(Options(engine="raft"), ME, 1), learners_max=len(OTHERS))
    with collecting_nothing():
        opened = open_member(
            Directory(disk, DATA, f"{DATA}/journal", vfs.vfs_name, 4_096, 4_096), config, Metrics(),
            SILENT, identity=Identity(CLUSTER_ID, ME), engine=engine, bits=chance.getrandbits,
            founders=[Member(each, f"m{each}", (peer_url(each),)) for each in ids],
        )  # fmt: skip
    cleanup.callback(opened.close)
    greeter = opened.greeter
    assert greeter is not None, "the directory has no incarnation"
    if holds is Holds.DATA:
        loop = ManualLoop(opened.driver)
        for second in range(5):
            loop.settle(1 + 1_000 * second)
        for each in OTHERS:
            added = MemberAdd(each, (peer_url(each),), MemberRole.STAND_BY, len(OTHERS))
            loop.settle(5_000 + each, ChangeReceived(each, added))
        found = greeter.standing, sorted(opened.driver.node.state.members)
        same("a founder and its learners", found, (Standing.SETTLED, sorted((ME, *OTHERS))))
    return greeter
