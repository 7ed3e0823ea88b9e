"""A plan: everything that a run does, as data. It is made from a seed, or read from a file.

In a file the first line has seed, tier, workload and options; each other line is an item, ordered
by time. A plan stays valid if any item is removed; shrinking relies on that.
"""

from typing import Final, NamedTuple

from attrs import evolve, field, frozen

from sim.histories.ops import Json

RAFT_ENGINES: Final = ("raft", "pysyncobj")
"""Engines with elections and membership changes.

In "pysyncobj" that library makes Raft's decisions.
"""

EXTRAS: Final = ("streams", "regrant", "edges", "quota", "elections", "copies")
"""What a plan can have beside its workload and its faults: `sim.generation.extras`."""
FUZZERS: Final = (
    "raft", "keys", "watches", "requests", "leases", "members", "users", "tables", "hashes",
    "compactor", "follower", "alone", "journal", "store", "peers", "maintenance", "transfers",
    "dials", "greetings", "joins", "backups", "archive", "segments",
    "weights", "pacing", "structures", "deltas", "images", "buffer", "log", "backlog", "scans",
    "forms", "api", "limits", "configurations", "sending", "forwards", "scenes",
    "applying", "output",
    "files", "console", "findings", "blocks", "schedules", "disputes", "starts", "quotas", "room",
    "retention", "snapshots", "rewinds", "takeovers", "inspections", "guards", "conversions",
    "rejoins", "rot", "checkpoints", "buckets", "calls",
    "undo", "batches", "switches",
)  # fmt: skip
"""The modules in the subpackages of `sim.fuzzers` that simulate a part of a member."""
APART: Final = "apart"
"""A flag among the arguments of a client's item: a new client performs it, beside the others."""


class Item(NamedTuple):
    """One action of a client, of a watcher, or of the world (a fault).

    `who`: "client", "watcher" or "fault"; `number` says which client or watcher. `do` is the action
    and `args` its arguments. A client begins an item at its time, or later, when its previous item
    has ended.
    """

    time_ms: int
    who: str
    number: int
    do: str
    args: dict[str, Json]


@frozen
class Options:
    """The parameters of a run, drawn anew for each seed (swarm testing)."""

    members: int = 3
    engine: str = "raft"
    """One of `sim.consensus.engines`: mostly of `RAFT_ENGINES`, or "local" (no peer URL)."""
    spares: int = 0
    """Machines that are not members at first; membership changes add them."""
    voters: int = 0
    """Number of voters that the leader maintains automatically; 0: roles change on request only."""
    stand_bys: int = 0
    """Number of stand-bys that the leader maintains, to replace lost voters."""
    domains: int = 1
    """Number of failure domains that the machines are spread over."""
    workload: str = "register"
    """A workload of `sim.workloads`, or several joined by "+"."""
    mix: tuple[str, ...] = ()
    """The client operations to use; empty: all of the workload."""
    auth: bool = field(default=False, kw_only=True)
    """Whether clients enable auth, and act as users whose rights change."""
    extras: tuple[str, ...] = field(default=(), kw_only=True)
    """Some of `EXTRAS`."""
    fuzzers: tuple[str, ...] = field(default=(), kw_only=True)
    """Some of `FUZZERS`. They run after the cluster, with the plan's seed."""
    scenario: str = field(default="", kw_only=True)
    """One of `sim.generation.scenarios`; "": none."""
    lives_max: int = field(default=0, kw_only=True)
    """Tier 2: how many of its starts a member names in a greeting; 0: as shipped."""
    verify_ms: int = field(default=0, kw_only=True)
    """Tier 2: interval at which members verify their files; 0: never."""
    log_bytes: int = field(default=0, kw_only=True)
    """Growth of the log after which members cut it, which is then checked; 0: as shipped."""
    slices: int = field(default=0, kw_only=True)
    """Keys, rows or revisions in a slice of long work (`sim.runs.slices`); 0: as shipped."""
    inline_percent: int = field(default=0, kw_only=True)
    """Tier 1: odds that a lone batch is synced inline, and that output leaves within its turn."""
    operations: int = 300
    """Number of items for clients."""
    think_ms: int = 40
    """Mean pause of a client between two items of a burst."""
    nemesis_ms: int = 1_000
    """Mean time between two faults."""
    clients: int = 6
    watchers: int = 4
    duration_ms: int = 60_000
    """Faults and requests end by then. The cluster is then healed, and the run ends quietly."""
    tick_ms: int = 100
    snapshot_entries: int = 200
    """Members truncate their log after this number of entries; 0: never."""
    pack_bytes: int = 65_536
    apply_commands: int = 256
    """Maximum number of commands that a member applies in one turn."""
    keys: int = 6
    value_bytes: int = 10
    timeout_ms: int = 2_000
    """Timeout of a client's request."""
    link_ms: int = 1
    """Mean delay of a message in one direction."""
    datagrams: bool = False
    drift_ppm: int = 0
    buggify: float = 0.0
    strict_directories: bool = False
    segment_bytes: int = 16_384
    key_rotation_ms: int = field(default=0, kw_only=True)
    """Tier 2: members encrypt their files, with a new key at this interval; 0: they do not."""
    keys_from_ms: int = field(default=0, kw_only=True)
    """Members that start earlier have no keys, and encrypt their files at their next start."""
    quota_bytes: int = 1 << 40
    limits: tuple[str, ...] = field(default=(), kw_only=True)
    """Each member's limits on prefixes, as `--quota-prefix` takes them."""
    keeps_room: bool = field(default=False, kw_only=True)
    """Whether members compact before the quota is reached, and end NOSPACE by themselves."""
    avoids_leading: int = field(default=0, kw_only=True)
    """The member that runs with `--avoid-leading`; 0: none."""
    faults: tuple[str, ...] = ()
    """Enabled fault groups: message, partition, clock, process, disk, operations, client."""
    bug: str = ""
    """Name of a planted bug of `sim.planted`."""

    @property
    def is_raft(self) -> bool:
        """Whether the engine has elections and membership changes."""
        return self.engine in RAFT_ENGINES

    @property
    def limit_pairs(self) -> tuple[tuple[str, str], ...]:
        """The prefix and the size of each of `limits`."""
        return tuple((e[0], e[2]) for e in (each.rpartition("=") for each in self.limits))


@frozen
class Plan:
    """A plan: a seed, options and items."""

    seed: int
    options: Options = Options()
    items: tuple[Item, ...] = field(default=())

    def with_items(self, items: tuple[Item, ...]) -> "Plan":
        """Return the plan with other items."""
        return evolve(self, items=items)
