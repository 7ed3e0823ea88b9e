"""The kinds of faults that a plan can contain, with their arguments and meaning.

`sim.fault_injection.faults` and `sim.workloads.clients` perform them, and `sim.generation.generate`
draws them. Common rules:

* A fault begins at the time of its item, lasts `ms`, and then ends by itself. Faults may overlap: a
  link delivers messages once no fault blocks it. At `Options.duration_ms` all faults end.
* A member is a number from 0, taken modulo the number of members, so that a plan stays valid with
  fewer members. `LEADER` (-1) is the leader at that moment, or member 0 if there is none. Numbers
  of clients and watchers are taken modulo theirs.
* A link has one direction, `from` to `to`. If both are the same member, nothing happens.
* `down_ms`: how long a member that ended stays down. It then starts from what its disk kept.
* `survival`: which unsynced writes survive (`sim.environment.platter`). "all" is a kill; the other
  values are losses of power.
* At most a minority of the disks is damaged in a run (bit_rot, truncate): any further damage is
  skipped. A damaged member that refuses to start stays down.
* Tier 1 has no files. There, a fault of a disk ends and starts the member (`crash`), or does
  nothing; the item's counter says which.

A restore from a backup is not among them. It loses acknowledged writes by intent and begins another
cluster, which the checks of one history cannot judge. `sim.runs.restoring` tests it.
"""

from collections.abc import Mapping
from typing import Final, NamedTuple, cast

LEADER: Final = -1


class Argument(NamedTuple):
    """An argument.

    `kind` is member, members, client, watcher, ms, number (any sign), flag or word.
    """

    name: str
    kind: str
    words: tuple[str, ...] = ()


class FaultKind(NamedTuple):
    """A kind of fault.

    `by`: performed by the world or by clients. `drawn`: random plans contain it.
    """

    name: str
    group: str
    by: str
    arguments: tuple[Argument, ...]
    meaning: str
    drawn: bool = True


GROUPS: Final = ("message", "partition", "clock", "process", "disk", "operations", "client")
MEMBERSHIP: Final = "membership"
"""The group of membership changes, for engines that support them. It is drawn separately."""
OPERATOR: Final = "operator"
"""The group of operators' mistakes and repairs: disks, data directories and units of members."""

_FROM, _TO = Argument("from", "member"), Argument("to", "member")
_MEMBER, _MS = Argument("member", "member"), Argument("ms", "ms")
_DOWN = Argument("down_ms", "ms")
_SURVIVAL = Argument("survival", "word", ("none", "prefix", "subset", "all"))
_LOSS = Argument("survival", "word", ("none", "prefix", "subset"))
_SIDE = Argument("side", "members")
_FILE = Argument("file", "word", ("journal", "store"))
_CLIENT = Argument("client", "client")
_AGE = Argument("age_ms", "ms")
_NAMING = Argument("operation", "word", ("create", "rename", "unlink", "sync"))

POINTS: Final = (
    "persist.before", "persist.after", "send.before", "send.after", "apply.before", "apply.after",
    "answer.before", "answer.after", "store.before", "store.after", "snapshot.before",
    "snapshot.after", "install.before", "install.after", "disk",
)  # fmt: skip
"""Where `crash_at` can end a member: a step of the driver, in both tiers, or any disk operation.

A point that the member does not pass has no effect.
"""
_OTHER_STEPS: Final = (
    "sync", "switch", "prepare", "checkpoint", "password", "defragment", "free", "convert",
    "repair", "pin", "read", "receive", "stage",
)  # fmt: skip
ALL_POINTS: Final = (
    *POINTS,
    *(f"{step}.{when}" for step in _OTHER_STEPS for when in ("before", "after")),
    "repair.written",
)
"""With the faultpoints of `net` that a plan can name, but that are not drawn."""

FAULT_KINDS: Final = (
    # ---- message
    FaultKind("clog", "message", "world", (_FROM, _TO, _MS),
         "no message arrives; those sent meanwhile arrive afterwards, in order"),
    FaultKind("delay", "message", "world", (_FROM, _TO, _MS, Argument("mean_ms", "ms")),
         "each message takes longer, by an exponential time; order is kept"),
    FaultKind("reset", "message", "world", (_FROM, _TO),
         "the connection breaks; messages under way in both directions are lost"),
    FaultKind("half_open", "message", "world", (_FROM, _TO, _MS),
         "messages are lost without an error; at the end the connection breaks"),
    FaultKind("slow_link", "message", "world", (_FROM, _TO, _MS, Argument("bytes_per_s", "number")),
         "messages are sent one by one at that rate"),
    FaultKind("noise", "message", "world",
         (_FROM, _TO, _MS, Argument("drop_percent", "number"), Argument("twice_percent", "number"),
          Argument("swap_percent", "number")),
         "messages are lost, duplicated and reordered; only with `Options.datagrams`"),
    # ---- partition: both directions between members, unless noted; clients reach all members
    FaultKind("isolate", "partition", "world", (_MEMBER, _MS), "one member against the rest"),
    FaultKind("isolate_leader", "partition", "world",
         (_MS,), "the current leader against the rest"),
    FaultKind("halves", "partition", "world", (_SIDE, _MS), "`side` against the rest"),
    FaultKind("bridge", "partition", "world", (_MEMBER, _SIDE, _MS),
         "`side` against the rest, but `member` reaches both"),
    FaultKind("ring", "partition", "world", (_MS,), "each member reaches only its two neighbours"),
    FaultKind("one_way", "partition", "world", (_FROM, _TO, _MS), "one direction of one link only"),
    FaultKind("client_side", "partition", "world", (_MEMBER, _MS),
         "clients do not reach the member, and its streams break; members reach each other"),
    FaultKind("swizzle", "partition", "world",
         (Argument("clog", "members"), Argument("heal", "members"), Argument("step_ms", "ms")),
         "members are cut off one by one, a step apart, then healed in the order of `heal`"),
    # ---- clock
    FaultKind("clock_rate", "clock", "world", (_MEMBER, _MS, Argument("ppm", "number")),
         "the member's clock runs faster or slower by `ppm`"),
    FaultKind("clock_step", "clock", "world", (_MEMBER, Argument("step_ms", "number")),
         "the member's wall clock jumps and stays there; its monotonic clock does not"),
    FaultKind("clock_stall", "clock", "world", (_MEMBER, _MS),
         "the machine is suspended: the member and its monotonic clock stand still"),
    # ---- process
    FaultKind("crash", "process", "world", (_MEMBER, _DOWN, _SURVIVAL), "the member ends at once"),
    FaultKind("crash_at", "process", "world",
         (_MEMBER, Argument("point", "word", POINTS), Argument("hits", "number"), _MS, _DOWN,
          _SURVIVAL),
         "the member ends when it passes `point` for the `hits`-th time within `ms`"),
    FaultKind("pause", "process", "world", (_MEMBER, _MS),
         "the process is stopped; its clocks run on, and its connections stay open and fill up"),
    FaultKind("crash_loop", "process", "world",
         (_MEMBER, Argument("times", "number"), Argument("up_ms", "ms"), _DOWN, _SURVIVAL),
         "the member ends, starts, runs for `up_ms`, ends, ..."),
    FaultKind("crash_all", "process", "world", (_DOWN, Argument("apart_ms", "ms"), _SURVIVAL),
         "all members end together, and start one after the other, that far apart"),
    # ---- disk
    FaultKind("power_loss", "disk", "world",
         (_MEMBER, Argument("operations", "number"), _DOWN, _LOSS),
         "the machine loses power at the `operations`-th disk operation from now"),
    FaultKind("eio", "disk", "world",
         (_MEMBER, Argument("what", "word", ("read", "write", "sync")), _DOWN),
         "the disk's next operation of this type fails; the member must end itself"),
    FaultKind("enospc", "disk", "world", (_MEMBER, _MS), "the disk is full, then has room again"),
    FaultKind("disarm", "disk", "clients", (_MEMBER,),
         "the alarm that the member raised when its disk was full is cleared"),
    FaultKind("slow_disk", "disk", "world", (_MEMBER, _MS, Argument("operation_ms", "ms")),
         "each sync takes `operation_ms`"),
    FaultKind("bit_rot", "disk", "world",
         (_MEMBER, _FILE, Argument("at_permille", "number"), Argument("bit", "number"), _DOWN),
         "the member is killed, one bit of a durable file flips, it starts"),
    FaultKind("truncate", "disk", "world",
         (_MEMBER, _FILE, Argument("at_permille", "number"), _DOWN),
         "the member is killed, a durable file loses its tail, it starts"),
    FaultKind("lying_sync", "disk", "world", (_MEMBER, _MS),
         "syncs report success and do nothing; only tests that the checks detect it", drawn=False),
    # ---- operations: a separate client process requests those by clients, and records them
    FaultKind("transfer", "operations", "world", (_MEMBER,),
         "the leader transfers leadership to the member"),
    FaultKind("depose", "operations", "world", (_MS,),
         "the leader steps down; the cluster has no leader for `ms`"),
    FaultKind("snapshot", "operations", "world", (_MEMBER,),
         "the member takes a snapshot and truncates its log, even a short one"),
    FaultKind("restart", "operations", "world", (_MEMBER, _DOWN),
         "the member is killed, and started again"),
    FaultKind("compact", "operations", "clients", (_MEMBER, Argument("back", "number")),
         "a compaction, `back` revisions behind the newest that a client saw"),
    FaultKind("defragment", "operations", "clients", (_MEMBER,), "the member rewrites its store"),
    FaultKind("backup", "operations", "clients",
         (_MEMBER,), "a snapshot of the member is downloaded"),
    # ---- client
    FaultKind("cancel", "client", "clients", (_CLIENT,),
         "the client cancels its operation; the outcome is unknown"),
    FaultKind("reconnect", "client", "clients", (_CLIENT, _MEMBER),
         "the client cancels its operation and streams, and continues at the member"),
    FaultKind("slow_watcher", "client", "clients", (Argument("watcher", "watcher"), _MS),
         "the watcher's client reads nothing for `ms`"),
    FaultKind("oversized", "client", "clients", (_CLIENT, Argument("kib", "number")),
         "the client puts a value of that size, which may exceed the limit"),
)  # fmt: skip

WHOLE_MEMBER_FAULTS: Final = (
    FaultKind("eio_at_start", "disk", "world", (_MEMBER, Argument("operation", "number"), _DOWN),
         "the member is killed; in its next start a disk operation fails, the first that can from "
         "the `operation`-th on; then it starts again"),
    FaultKind("power_loss_naming", "disk", "world", (_MEMBER, _NAMING, _MS, _DOWN, _LOSS),
         "the machine loses power at the next such directory operation within `ms`"),
)  # fmt: skip
"""Faults that need real files: drawn for tier 2 only."""

_SPARE = Argument("spare", "number")
_ROLE = Argument("role", "word", ("voter", "learner"))

MEMBERSHIP_FAULTS: Final = (
    FaultKind("member_add", MEMBERSHIP, "clients", (_SPARE, _ROLE),
         "a spare machine joins as a voter, or as a learner that a client promotes"),
    FaultKind("member_remove", MEMBERSHIP, "clients", (_MEMBER,),
         "the member is removed; its machine is turned off a while later"),
    FaultKind("member_replace", MEMBERSHIP, "clients", (_MEMBER, _SPARE, _ROLE),
         "the member is removed, and a spare machine joins in its place"),
    FaultKind("rolling_restart", MEMBERSHIP, "world", (_DOWN, Argument("apart_ms", "ms")),
         "all members stop and start, one after the other"),
)  # fmt: skip
"""Membership changes by an operator. Members are added from `Options.spares`."""

ROLE_FAULTS: Final = (
    FaultKind("outage", MEMBERSHIP, "world", (_MEMBER, _DOWN, _SURVIVAL),
         "the member ends, and is down long enough for another to take over its vote"),
)  # fmt: skip
"""Faults after which a leader replaces a voter by itself: drawn if `Options.voters` is set."""

ELECTION_FAULTS: Final = (
    FaultKind("new_leaders", "process", "world",
         (Argument("times", "number"), Argument("operation_ms", "ms"),
          Argument("reached", "number"), Argument("up_ms", "ms"), _DOWN, _SURVIVAL),
         "each of the next `times` leaders reaches only `reached` others, takes `operation_ms` for "
         "a sync, and ends `up_ms` after its election"),
    FaultKind("member_rush", MEMBERSHIP, "clients", (_SPARE, _MS),
         "for `ms` clients ask all members to add and promote two spare machines"),
)  # fmt: skip
"""Faults of the extra "elections", which needs a Raft engine."""

LINK_FAULTS: Final = (
    FaultKind("packet_loss", "message", "world", (_MEMBER, Argument("percent", "number"), _MS),
         "TCP segments to and from the member are lost, and sent again after growing timeouts"),
    FaultKind("slow_greetings", "message", "world", (_MEMBER, Argument("delay_ms", "ms"), _MS),
         "in most of the member's new connections a step of the greeting is up to `delay_ms` late"),
    FaultKind("connection_forgotten", "message", "world", (_FROM, _TO),
         "a connection is reset at `from` alone; at `to` it stays open, and silent"),
)  # fmt: skip
"""Faults of TCP connections, which members with a Raft engine have."""

SCENARIO: Final = "scenario"
"""The group of the faults that only `sim.generation.scenarios` draws."""

SCENARIO_FAULTS: Final = (
    FaultKind("disk_hangs", SCENARIO, "world", (_MEMBER, _MS),
         "no sync and no job of a helper thread ends; writes to the page cache still do"),
    FaultKind("slow_jobs", SCENARIO, "world", (_MEMBER, _MS, Argument("operation_ms", "ms")),
         "each job of a helper thread, such as loading a snapshot, takes `operation_ms` longer"),
    FaultKind("live_rot", SCENARIO, "world",
         (_MEMBER, _FILE, Argument("at_permille", "number"), Argument("bit", "number")),
         "one bit flips in a file of the running member, which must go on and repair it"),
    FaultKind("journal_damaged", SCENARIO, "world",
         (_MEMBER, Argument("how", "word", ("bit", "zeros", "noise")),
          Argument("back_permille", "number")),
         "a bit or a sector changes in the journal of a member that is down: at 0 its newest "
         "byte, at 1000 its oldest, on a logarithmic scale"),
    FaultKind("stop", SCENARIO, "world", (_MEMBER, _DOWN),
         "the member is asked to shut down, and is started again"),
    FaultKind("volumes_missing", SCENARIO, "world", (_SIDE, _DOWN, _MS),
         "`side` is killed and starts on empty directories, `ms` later on its own again; it must "
         "elect no leader meanwhile"),
    FaultKind("first_copy_put_back", SCENARIO, "world", (_AGE, _DOWN),
         "member 0 is copied when it adds a second member; `age_ms` later, if the cluster has "
         "three voters, it is killed and the copy restored"),
    FaultKind("progress_due", SCENARIO, "world", (_MS,),
         "no fault: for `ms` all members that run on a disk that answers must serve clients"),
)  # fmt: skip

_CHANGE = Argument("change", "word", ("learner", "voter", "removed"))

OPERATOR_FAULTS: Final = (
    FaultKind("disk_lost", OPERATOR, "world", (_MEMBER, _DOWN, Argument("always", "flag")),
         "the member is killed, loses its data directory, and starts with unchanged flags; "
         "`always`: also if `sim.fault_injection.budget` does not allow it"),
    FaultKind("disks_exchanged", OPERATOR, "world",
         (_MEMBER, Argument("other", "member"), _MS, _DOWN),
         "both members are killed and start on each other's directory, `ms` later on their own"),
    FaultKind("copy_put_back", OPERATOR, "world",
         (_MEMBER, _AGE, Argument("restarts", "flag"), _DOWN),
         "the member's directory is copied; `age_ms` later it is killed and the copy restored; "
         "with `restarts` the member restarted in between"),
    FaultKind("journal_left", OPERATOR, "world", (_MEMBER, _AGE, _DOWN),
         "a snapshot of the member is saved; `age_ms` later it is killed and restored from it "
         "beside its old journal; `down_ms` later its whole directory is deleted"),
    FaultKind("begun_alone", OPERATOR, "world", (_MEMBER, _DOWN),
         "the member is killed, loses its data directory, and its flags name no other member"),
    FaultKind("small_quota", OPERATOR, "world", (_MEMBER, Argument("kib", "number"), _MS, _DOWN),
         "the member is killed and starts with this quota, `ms` later with its old one"),
    FaultKind("store_opened", OPERATOR, "world", (_MEMBER, _DOWN),
         "the member is killed, and another program opens its store and closes it"),
    FaultKind("foreign_certificate", OPERATOR, "world",
         (_MEMBER, Argument("other", "member"), _MS, _DOWN),
         "the member is killed and starts with another member's certificate, `ms` later with its "
         "own"),
    FaultKind("join_stopped", OPERATOR, "world", (_MS, _AGE, _DOWN, _SURVIVAL),
         "a machine that joins within `ms` ends `age_ms` after its first start"),
    FaultKind("crash_at_change", OPERATOR, "world", (_CHANGE, _MS, _DOWN, _SURVIVAL),
         "the leader is killed right after such a membership change within `ms`"),
    FaultKind("cloned", OPERATOR, "world", (_MEMBER, _MS),
         "the member's machine is suspended for `ms`; meanwhile another with its name, URLs and "
         "certificate, but an empty disk, takes its place", drawn=False),
    FaultKind("restored", OPERATOR, "world", (_MEMBER, _SIDE, _AGE, _DOWN),
         "a snapshot of the member is saved; `age_ms` later all are killed; `side` starts restored "
         "from it with unchanged flags, the others on their own data", drawn=False),
    FaultKind("given_up", OPERATOR, "world", (_MEMBER,),
         "an operator runs `trine rejoin` on the member's data directory", drawn=False),
    FaultKind("recovered", OPERATOR, "world", (_MEMBER, _DOWN),
         "the member is killed, and founds a new cluster from its data by `trine recover`",
         drawn=False),
)  # fmt: skip
"""What operators do to disks, data directories and units.

No drawn fault destroys more data than the cluster survives (`sim.fault_injection.budget`). The last
four are about another cluster or machine, so only scenarios and schedules contain them.
"""

OPERATOR_FILES: Final = (
    "disks_exchanged", "journal_left", "begun_alone", "store_opened", "foreign_certificate",
)  # fmt: skip
"""Those that need files, programs or certificates, which only tier 2 has."""

OPERATOR_LATER: Final = (
    "copy_put_back", "journal_left", "join_stopped", "crash_at_change", "first_copy_put_back",
)  # fmt: skip
"""Those that take effect later than their item, or not at all. They are counted when they do."""

FAULT_KIND_BY_NAME: Final[Mapping[str, FaultKind]] = {
    kind.name: kind
    for kind in (
        *FAULT_KINDS,
        *WHOLE_MEMBER_FAULTS,
        *MEMBERSHIP_FAULTS,
        *ROLE_FAULTS,
        *ELECTION_FAULTS,
        *OPERATOR_FAULTS,
        *LINK_FAULTS,
        *SCENARIO_FAULTS,
    )
}


def wrong(name: str, args: Mapping[str, object]) -> str:
    """Return what is wrong with the name or arguments of a fault item; "" if it is valid."""
    kind = FAULT_KIND_BY_NAME.get(name)
    if kind is None:
        return f"unknown fault {name!r}; known: {', '.join(sorted(FAULT_KIND_BY_NAME))}"
    wanted = {argument.name for argument in kind.arguments}
    if odd := sorted(wanted ^ set(args)):
        return f"{name}: missing or unknown: {', '.join(odd)}; it takes {', '.join(sorted(wanted))}"
    for argument in kind.arguments:
        if not _fits(argument, args[argument.name]):
            known = f"; known: {', '.join(_words(argument))}" if argument.words else ""
            given = args[argument.name]
            return f"{name}: invalid {argument.kind} in {argument.name}: {given!r}{known}"
    return ""


def _words(argument: Argument) -> tuple[str, ...]:
    return ALL_POINTS if argument.name == "point" else argument.words


def _fits(argument: Argument, value: object) -> bool:
    match argument.kind, value:
        case "flag", bool():
            return True
        case _, bool():
            return False
        case "member", int():
            return value >= LEADER
        case "client" | "watcher" | "ms", int():
            return value >= 0
        case "number", int():
            return True
        case "word", str():
            return not argument.words or value in _words(argument)
        case "members", list():
            return all(isinstance(each, int) and each >= 0 for each in cast(list[object], value))
        case _:
            return False
