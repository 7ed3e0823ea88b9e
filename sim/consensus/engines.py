"""Creates the engine that orders a run's log, and the configuration of its members.

The perfect log has no elections: its ledger chooses leaders, and checks the log. Raft engines elect
their own leaders, and `raft_checker` checks them. Only this package knows the difference.

"local" is Raft as a member without a peer URL runs it.

    engine     members    leaders chosen by   checked by
    perfect    any        the ledger          the ledger
    raft       any        the engine          `RaftChecker`
    pysyncobj  any        the engine          `RaftChecker`
    local      one        the engine          its own journal
"""

from collections.abc import Callable, Sequence
from random import Random
from typing import Final

from core.model.members import Member, MemberRole
from core.model.operations import MemberAdd, MemberPromote, MemberRemove, MembersChange
from core.model.settings import NodeConfig
from net.event_loop.forwarding import may_be_forwarded
from net.peers.limits import CALL_MS
from net.raft import messages, pysyncobj
from net.raft.alone import engine_alone
from net.raft.backlog import StoredLog
from net.raft.engine import RaftEngine
from net.raft.replica import RaftConfig, Timing
from net.raft.replicator import Entry, LogBounds, Replicator
from sim.client_wire.words import peer_url
from sim.consensus import perfect_messages
from sim.consensus.configuration_rule import NewestConfiguration
from sim.consensus.elections import Elections, OwnElections
from sim.consensus.ledger import Ledger
from sim.consensus.perfect import PerfectEngine
from sim.consensus.perfect_log import KEPT_ENTRIES
from sim.consensus.raft_checker import RaftChecker, Watched
from sim.environment.network import Network
from sim.histories.ops import Admin
from sim.plans.plan import Options

HEARTBEAT_MS: Final = 100
ELECTION_MS: Final = 1000
"""The defaults of etcd."""
LEARNERS_MAX: Final = 2
KEPT_BYTES: Final = 1 << 20
"""Members keep few entries behind a snapshot. Otherwise no follower would ever need one."""
PERFECT_TURN_US: Final = (1_000, 8_000)
"""Bounds of a turn in tier 1 on the perfect log. Each machine draws its own value."""


def elections_of(
    options: Options,
    network: Network,
    *,
    leader: Callable[[], int | None],
    hand_over: Callable[[int, int], None],
    wake: Callable[[int], None],
) -> Elections:
    """Return the elections of a run. `wake` makes the engine on a machine take a step.

    The functions are as for `OwnElections`.
    """
    if not _is_perfect(options):
        return OwnElections(network, leader, hand_over)

    def can_talk(a: int, b: int) -> bool:
        return a != b and ledger.stopped.isdisjoint((a, b)) and network.is_free(a - 1, b - 1)

    ids = tuple(range(1, network.size + 1))
    ledger = Ledger(network.world, ids, can_talk, lambda member: wake(member - 1))
    return ledger


def turn_us_of(options: Options, chance: Random, usual_us: int) -> int:
    """Return how long a turn of a machine takes in tier 1."""
    return chance.randint(*PERFECT_TURN_US) if _is_perfect(options) else usual_us


def engine_of(
    options: Options,
    member_id: int,
    bounds: LogBounds,
    *,
    base: tuple[int, int],
    entries: Sequence[Entry],
    elections: Elections,
    truth: RaftChecker,
    chance: Callable[[], Random],
    lossy: bool = False,
    stored: StoredLog | None = None,
) -> Replicator:
    """Return a member's engine for one life, from what its journal contains.

    `chance` is called only by engines that draw random numbers, because each stream changes a run's
    digest.
    """
    match options.engine:
        case "local":
            return engine_alone(member_id, bounds, base=base, entries=entries)
        case "raft" | "pysyncobj":
            is_new = bounds.last_index <= 1 and not bounds.applied_index
            config = RaftConfig(
                member_id,
                _timing_of(options, member_id),
                kept_entries=KEPT_ENTRIES,
                kept_bytes=KEPT_BYTES,
                message_bytes=options.pack_bytes,
                is_pack=may_be_forwarded,
                # The first start of a single founder is spared the wait for an older cluster.
                alone_ms=CALL_MS if is_new and (options.members > 1 or truth.entries) else 0,
            )
            make = pysyncobj.decisions if options.engine == "pysyncobj" else None
            engine = RaftEngine(
                config,
                bounds,
                base=base,
                entries=entries,
                chance=chance(),
                make=make,
                stored=stored,
            )
            applied = max(bounds.applied_index, base[0])
            later = (entry for entry in entries if entry.index > applied)
            newest = NewestConfiguration(member_id, bounds.members, later)
            return Watched(engine, member_id, truth, newest, (bounds, entries))
        case _:
            assert isinstance(elections, Ledger), "the perfect log needs its ledger"
            perfect = PerfectEngine(
                member_id,
                elections,
                bounds,
                base=base,
                entries=entries,
                message_bytes=options.pack_bytes,
                lossy=lossy,
            )
            elections.engines[member_id] = perfect
            return perfect


def _timing_of(options: Options, member_id: int) -> Timing:
    delay_ms = ELECTION_MS if member_id == options.avoids_leading else 0
    return Timing(HEARTBEAT_MS, ELECTION_MS, campaign_delay_ms=delay_ms)


def node_config(options: Options, member_id: int, origin: int) -> NodeConfig:
    """Return the configuration of a member's core in tier 1."""
    alone = options.engine == "local"
    return NodeConfig(
        member_id=member_id,
        origin=origin,
        quota_bytes=options.quota_bytes,
        request_bytes_max=1 << 21,
        fragment_bytes=4096,
        progress_interval_ms=2000,
        request_timeout_ms=0 if alone else 7000,
        election_timeout_ms=0 if alone else ELECTION_MS,
        name=f"m{member_id}",
        client_urls=(client_url(member_id),),
        are_members_fixed=not options.is_raft,
        learners_max=LEARNERS_MAX,
        voters_wanted=options.voters,
        stand_bys_wanted=options.stand_bys,
        failure_domain=domain_of(options, member_id),
        limits=options.limit_pairs,
        compacts_for_room=options.keeps_room,
        disarms_nospace=options.keeps_room,
        avoids_leading=member_id == options.avoids_leading,
    )


def domain_of(options: Options, member_id: int) -> int:
    """Return the failure domain of a member's machine; 0 if there is only one."""
    return 1 + member_id % options.domains if options.domains > 1 else 0


def founders(count: int) -> list[Member]:
    """Return the founders of a cluster. Their ids are numbers from 1.

    As in production, a founder knows only the names and peer URLs of the others.
    """
    return [Member(number, f"m{number}", (peer_url(number),)) for number in range(1, count + 1)]


def client_url(member_id: int) -> str:
    """Return the client URL of a member, with a host name that contains its id."""
    return f"http://m{member_id}:2379"


def change_asked(op: Admin) -> MembersChange | None:
    """Return the membership change that an operation requests; None if it is another operation."""
    member_id = op.target + 1
    match op.what:
        case "member_add" | "member_learn":
            role = MemberRole.JOINING if op.what == "member_add" else MemberRole.STAND_BY
            return MemberAdd(member_id, (peer_url(member_id),), role, LEARNERS_MAX)
        case "member_promote":
            return MemberPromote(member_id)
        case "member_remove":
            return MemberRemove(member_id)
        case _:
            return None


def kind_of(options: Options) -> Callable[[bytes], str]:
    """Return the function that names the engine's messages in traces."""
    return messages.kind_of if options.is_raft else kind_without_mesh


def kind_without_mesh(data: bytes) -> str:
    """Return the name of a message between members that the simulated network links by itself."""
    return perfect_messages.kind_of(data)


def _is_perfect(options: Options) -> bool:
    return not options.is_raft and options.engine != "local"
