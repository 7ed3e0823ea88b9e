"""Generates a plan from a seed: first its options, then the items of clients, watchers and faults.

The plan is a function of the arguments. Options, workload and faults use separate random streams,
so that a given option does not change what is drawn for the others. Small limits are drawn often:
with a log truncated every 20 entries, or packs of 200 bytes, a minute reaches states that take
weeks with the defaults.

    drawn                          from
    -----------------------------  ----------------------------------------------------
    members, clients, watchers     1 3 3 3 5; 2 6 12; 1 3 6
    workload                       one; two side by side in one run out of three
    mix                            each operation of the workload with p = 0.6
    fault groups                   each with p = 0.5, then its rate: low, mid or high
    users whose rights change      beside the workload in one run out of eight
    the rest                       small sets of values, the tables below

In tier 2, whose members have files, faults of the disk are more frequent, and include each kind.

Without an option for it the engine is "perfect" or "local"; batches and planted bugs always name
one (`sim.generation.variety`). With a Raft engine members (1 to 7), spare machines and membership
changes are drawn too, from streams of their own. One such plan in five also has the faults of an
operator, who loses, exchanges and restores members' disks.
"""

from bisect import bisect
from collections.abc import Mapping
from itertools import accumulate
from random import Random
from typing import Final, cast

from attrs import asdict, evolve

from sim.generation.extras import extra_items
from sim.generation.plan_file import options_of
from sim.generation.scenarios import scenario_options, with_scenario
from sim.histories.ops import Json
from sim.plans.fault_kinds import (
    FAULT_KIND_BY_NAME,
    FAULT_KINDS,
    GROUPS,
    LEADER,
    LINK_FAULTS,
    MEMBERSHIP,
    MEMBERSHIP_FAULTS,
    OPERATOR,
    OPERATOR_FAULTS,
    OPERATOR_FILES,
    ROLE_FAULTS,
    Argument,
    FaultKind,
)
from sim.plans.plan import RAFT_ENGINES, Item, Options, Plan
from sim.workloads import auth
from sim.workloads.catalogue import WORKLOADS, named
from sim.workloads.draw import Draw, chosen, client_items, watcher_items
from sim.workloads.pace import FIRST_MS, Pace
from sim.workloads.watch import watchers

FINAL_MS: Final = 6_000
"""Time from the end of the faults to the final reads and writes."""

_CHOICES: Final[Mapping[str, tuple[object, ...]]] = {
    "members": (1, 3, 3, 3, 5),
    "clients": (2, 6, 12),
    "watchers": (1, 3, 6),
    "duration_ms": (15_000, 30_000, 60_000),
    "operations": (100, 300, 500),
    "think_ms": (10, 40, 200),
    "nemesis_ms": (300, 1_000, 3_000),
    "snapshot_entries": (8, 20, 60, 200, 0),
    "pack_bytes": (200, 400, 2_000, 65_536),
    "keys": (1, 3, 6, 6, 100),
    "value_bytes": (10, 10, 10, 10, 8_192, 1 << 18),
    "timeout_ms": (400, 2_000, 2_000, 10_000),
    "link_ms": (1, 1, 5, 20),
    "drift_ppm": (0, 0, 200, 50_000),
    "buggify": (0.0, 0.0, 0.1, 0.5),
    "datagrams": (False, False, False, False, True),
    "strict_directories": (False, True),
    "segment_bytes": (4_096, 16_384, 65_536),
    "quota_bytes": (*[1 << 40] * 11, 200_000),
}
_APPLIED: Final = (1, 8, 256, 256)
"""Number of commands that a member applies in a turn. Drawn last, to leave all other draws as they
were."""
_WEIGHTS: Final[Mapping[str, int]] = {
    "kube": 4, "register": 3, "append": 2, "set": 1, "txn": 3, "lease": 3, "compaction": 3,
    "watch": 3, "admin": 1, "kv": 10,
}  # fmt: skip
_CALM: Final = 0.05
"""Share of runs without any faults."""
_RATES: Final = (1, 3, 9)
_AT_ONCE: Final = 4
"""Limits how long a fault lasts: to the mean time in which this many others begin.

With longer faults the cluster would hardly ever work.
"""
_BUSY: Final = 0.7
"""Share of the faults that begin while clients are busy."""
_DISARM_MS: Final = 500
"""Time from when a full disk has space again to when its alarm is cleared."""
_DISK_KINDS: Final[tuple[tuple[str, Mapping[str, Json]], ...]] = (
    ("eio_at_start", {}),
    ("eio", {"what": "write"}),
    ("eio", {"what": "sync"}),
    ("enospc", {}),
    ("slow_disk", {}),
    ("bit_rot", {"file": "journal"}),
    ("bit_rot", {"file": "store"}),
    ("truncate", {"file": "journal"}),
    ("truncate", {"file": "store"}),
    ("power_loss", {"survival": "none"}),
    ("power_loss", {"survival": "prefix"}),
    ("power_loss", {"survival": "subset"}),
    ("power_loss_naming", {}),
)
_DISK_SHARE: Final = 0.15
"""Probability of each additional kind of disk fault, in tier 2's plans with disk faults."""
_ROLES: Final = 1 / 4
"""Share of the runs with a Raft engine in which the leader assigns roles automatically."""
_AUTH: Final = 1 / 8
"""Share of the runs with users whose rights change."""
_LONG_MS: Final = 30_000
"""Minimum duration of such a run, so that a lost voter can be replaced, and another one after
it."""
_OPERATED: Final = 1 / 5
"""Share of the runs with a Raft engine that have faults of the group "operator"."""
_OPERATED_MS: Final = 15_000
"""Minimum duration of such a run: a lost disk is replaced after ten election timeouts."""
_FOUNDED_MS: Final = 2_500
"""Most clusters have a leader by then. A disk lost earlier could belong to a founder that no other
member has met yet."""
_SHORTER: Final = 5
"""Tier 2 runs this many times fewer operations, in a shorter run."""


def make_plan(seed: int, overrides: Mapping[str, object] | None = None, *, tier: int = 1) -> Plan:
    """Return the plan for a seed. Options in `overrides` are not drawn.

    Takes about 3 µs for each item. Raises ValueError for an unknown option.
    """
    given = dict(overrides or {})
    if name := str(given.get("scenario", "")):
        given = {**scenario_options(seed, name, tier=tier), **given}
    options = draw_options(Random(f"{seed}/plan/options"), given, tier=tier)
    if not {"auth", "bug"} & given.keys():
        options = evolve(options, auth=Random(f"{seed}/plan/auth").random() < _AUTH)
    pace = Pace(Random(f"{seed}/plan/pace"), options)
    items = _client_items(Random(f"{seed}/plan/clients"), options, pace)
    items += _faults(Random(f"{seed}/plan/faults"), Random(f"{seed}/plan/rates"), options, pace)
    if options.auth:
        items += _auth_items(Random(f"{seed}/plan/users"), options, pace)
    if tier == 2 and "disk" in options.faults:
        items += _whole_disks(Random(f"{seed}/plan/disks"), options, pace)
    if options.is_raft and "message" in options.faults and not options.bug:
        items += _links(Random(f"{seed}/plan/links"), options, pace)
    if MEMBERSHIP in options.faults:
        items += _membership(Random(f"{seed}/plan/membership"), options)
    if options.voters and options.faults:
        items += _outages(Random(f"{seed}/plan/roles"), options)
    if OPERATOR in options.faults:
        items += _operator(Random(f"{seed}/plan/operator"), options, tier=tier)
    items += extra_items(seed, options, pace, named(options.workload)[0].prefix)
    if options.scenario:
        items = with_scenario(seed, options, items)
    items.sort(key=_time)
    items += final_items(options)
    return Plan(seed, options, tuple(items))


def _time(item: Item) -> int:
    return item.time_ms


def draw_options(chance: Random, given: Mapping[str, object], *, tier: int) -> Options:
    """Draw the options.

    Given ones are drawn too and then replaced, so that the others do not change.
    """
    drawn: dict[str, object] = {name: chance.choice(of) for name, of in _CHOICES.items()}
    names = list(_WEIGHTS)
    picked = chance.choices(names, list(_WEIGHTS.values()), k=2)
    both = chance.random() < 1 / 3 and picked[0] != picked[1]
    drawn["workload"] = "+".join(picked if both else picked[:1])
    groups = tuple(group for group in GROUPS if chance.random() < 0.5)
    drawn["engine"] = "local" if chance.random() < 0.5 else "perfect"
    dice = Random(chance.random())
    if chance.random() < _CALM:
        groups = ()
    if tier == 2:
        drawn["operations"] = _whole(drawn["operations"]) // _SHORTER
        drawn["duration_ms"] = _whole(drawn["duration_ms"]) // 3
        if groups and "disk" not in groups and chance.random() < 0.5:
            groups = (*groups, "disk")
    drawn["faults"] = groups
    drawn.update(given)
    if _whole(drawn["members"]) != 1 and "engine" not in given:
        drawn["engine"] = "perfect"
    if "mix" not in given:
        drawn["mix"] = tuple(
            intent.name
            for workload in named(str(drawn["workload"]))
            for intent in workload.intents
            if dice.random() < 0.6
        )
    if given.get("engine") in RAFT_ENGINES:
        _draw_for_raft(dice, drawn, given)
    if not {"apply_commands", "bug"} & given.keys():
        drawn["apply_commands"] = dice.choice(_APPLIED)
    return options_of(drawn, Options())


def _draw_for_raft(dice: Random, drawn: dict[str, object], given: Mapping[str, object]) -> None:
    """Draw the options that only matter for engines with elections and membership changes."""
    own = {
        "members": dice.choice((1, 3, 3, 3, 5, 5, 7)),
        "spares": dice.choice((0, 0, 1, 3)),
        "datagrams": False,  # These engines need connections.
    }
    drawn.update({name: value for name, value in own.items() if name not in given})
    faults = drawn["faults"]
    if dice.random() < 0.5 and isinstance(faults, tuple) and faults and "faults" not in given:
        drawn["faults"] = (*faults, MEMBERSHIP)
    if dice.random() < _ROLES and "voters" not in given and "bug" not in given:
        kept = {
            "members": dice.choice((3, 5, 5, 7)),
            "voters": dice.choice((1, 3, 3, 3)),
            "stand_bys": dice.choice((0, 1, 3)),
            "domains": dice.choice((1, 2, 3)),
            "duration_ms": _LONG_MS,
        }
        drawn.update({name: value for name, value in kept.items() if name not in given})
    if dice.random() < _OPERATED and not {"faults", "bug"} & given.keys():
        drawn["faults"] = (*cast(tuple[str, ...], drawn["faults"]), OPERATOR)
        if "duration_ms" not in given:
            drawn["duration_ms"] = max(_OPERATED_MS, _whole(drawn["duration_ms"]))


def _whole(value: object) -> int:
    return value if isinstance(value, int) else 0


def _client_items(chance: Random, options: Options, pace: Pace) -> list[Item]:
    """Draw the items of clients and watchers, divided evenly between the workloads."""
    draw = Draw(chance, options)
    parts = named(options.workload)
    items: list[Item] = []
    for place, workload in enumerate(parts):
        count = options.operations // len(parts)
        items += client_items(draw, chosen(workload.intents, options.mix), count, pace)
        mine = [number for number in range(options.watchers) if number % len(parts) == place]
        own = mine[: (len(mine) + 1) // 2] if workload.watchers else []
        if own:
            items += watcher_items(draw, workload.watchers, own, many_max=1)
        others = mine[len(own) :]
        items += watcher_items(draw, watchers(workload.prefix), others)
    return items


def _auth_items(chance: Random, options: Options, pace: Pace) -> list[Item]:
    """Draw what users with few rights do, and how their rights change."""
    count = max(1, options.operations // 2)
    return client_items(Draw(chance, options), auth.INTENTS, count, pace)


def final_items(options: Options) -> list[Item]:
    """Return the reads and writes that end every run, after the cluster has been healed."""
    begin_ms = options.duration_ms + FINAL_MS
    clients = max(1, options.clients)
    items = [
        Item(begin_ms, "client", member % clients, "final.put", {"n": member, "member": member})
        for member in range(options.members)
    ]
    items += [
        Item(begin_ms + 1_000, "client", member % clients, "final.read", {"member": member})
        for member in range(options.members)
    ]
    return items


# ---- faults


def _faults(chance: Random, rates: Random, options: Options, pace: Pace) -> list[Item]:
    """Draw faults of the enabled groups. Most begin while clients are busy."""
    rate = {group: rates.choice(_RATES) for group in GROUPS}
    table = [
        kind
        for kind in FAULT_KINDS
        if kind.drawn
        and kind.group in options.faults
        and (options.datagrams or kind.name != "noise")
    ]
    if not table:
        return []
    sizes = {group: sum(kind.group == group for kind in table) for group in GROUPS}
    weights = list(accumulate(rate[kind.group] / sizes[kind.group] for kind in table))
    chooser = _ArgumentChooser(chance, options)
    items: list[Item] = []
    count = round(options.duration_ms / options.nemesis_ms * (0.5 + chance.random()))
    for _ in range(count):
        kind = table[bisect(weights, chance.random() * weights[-1])]
        part = chance.random()
        time_ms = FIRST_MS + int(part * max(1, options.duration_ms - FIRST_MS - 1))
        if chance.random() < _BUSY:
            time_ms = pace.time_ms(part)
        item = Item(time_ms, "fault", 0, kind.name, chooser.arguments(kind))
        items.append(item)
        if kind.name == "enospc":
            items += _disarmed(item, options)
    return items


def _whole_disks(chance: Random, options: Options, pace: Pace) -> list[Item]:
    """Draw additional faults of the disk, each kind with a small probability."""
    chooser = _ArgumentChooser(chance, options)
    items: list[Item] = []
    for name, fixed in _DISK_KINDS:
        if chance.random() >= _DISK_SHARE:
            continue
        args = {**chooser.arguments(FAULT_KIND_BY_NAME[name]), **fixed}
        item = Item(pace.time_ms(chance.random()), "fault", 0, name, args)
        items.append(item)
        if name == "enospc":
            items += _disarmed(item, options)
    return items


def _links(chance: Random, options: Options, pace: Pace) -> list[Item]:
    """Draw a few faults of TCP connections."""
    chooser = _ArgumentChooser(chance, options)
    kinds = chance.choices(LINK_FAULTS, k=chance.choice((0, 2, 4)))
    return [
        Item(pace.time_ms(chance.random()), "fault", 0, kind.name, chooser.arguments(kind))
        for kind in kinds
    ]


def _membership(chance: Random, options: Options) -> list[Item]:
    """Draw a few membership changes, with enough time between them for some to succeed."""
    chooser = _ArgumentChooser(chance, options)
    items: list[Item] = []
    for _ in range(chance.choice((1, 2, 4))):
        kind = chance.choice(MEMBERSHIP_FAULTS)
        time_ms = FIRST_MS + int(chance.random() * max(1, options.duration_ms - FIRST_MS - 1))
        items.append(Item(time_ms, "fault", 0, kind.name, chooser.arguments(kind)))
    return items


def _outages(chance: Random, options: Options) -> list[Item]:
    """Draw at most two outages, long enough for the cluster to replace a member."""
    chooser = _ArgumentChooser(chance, options)
    items: list[Item] = []
    time_ms = FIRST_MS
    for _ in range(chance.choice((0, 1, 1, 2))):
        time_ms += int(chance.random() * 4_000)
        (kind,) = ROLE_FAULTS
        items.append(Item(time_ms, "fault", 0, kind.name, chooser.arguments(kind)))
        time_ms += _whole(items[-1].args["down_ms"])
    return items


def _operator(chance: Random, options: Options, *, tier: int) -> list[Item]:
    """Draw faults of the group "operator", with the events that some of them wait for."""
    chooser = _ArgumentChooser(chance, options)
    table = [
        kind
        for kind in OPERATOR_FAULTS
        if kind.drawn and (tier == 2 or kind.name not in OPERATOR_FILES)
    ]
    items: list[Item] = []
    for _ in range(chance.choice((1, 2, 4))):
        kind = chance.choice(table)
        time_ms = _FOUNDED_MS + int(chance.random() * max(1, options.duration_ms - _FOUNDED_MS - 1))
        args = chooser.arguments(kind)
        others = [
            FAULT_KIND_BY_NAME[name]
            for name in _AWAITED.get(str(args.get("change", kind.name)), ())
        ]
        both = [(kind, args), *((each, chooser.arguments(each)) for each in others)]
        items += (Item(time_ms, "fault", 0, each.name, given) for each, given in both)
    return [item for item in items if item.time_ms < options.duration_ms]


def _disarmed(full: Item, options: Options) -> list[Item]:
    """Return the item that clears the alarm after a full disk."""
    time_ms = full.time_ms + _whole(full.args["ms"]) + _DISARM_MS
    if time_ms >= options.duration_ms:
        return []
    return [Item(time_ms, "fault", 0, "disarm", {"member": full.args["member"]})]


class _ArgumentChooser:
    """Draws the arguments of faults."""

    def __init__(self, chance: Random, options: Options) -> None:
        self._chance = chance
        self._random = chance.random
        self._options = options

    def arguments(self, kind: FaultKind) -> dict[str, Json]:
        """Return all arguments of a fault. Two members in them differ, if the cluster has two."""
        args = {argument.name: self._argument(kind, argument) for argument in kind.arguments}
        if "from" in args and args["from"] == args["to"] and self._options.members > 1:
            shift = 1 + self._below(self._options.members - 1)
            args["to"] = (_whole(args["from"]) + shift) % self._options.members
        if "other" in args and args["other"] == args["member"]:
            args["other"] = (_whole(args["other"]) + 1) % self._options.members
        return args

    def _argument(self, kind: FaultKind, argument: Argument) -> Json:
        low, high = _BOUNDS.get(f"{kind.name}.{argument.name}") or _BOUNDS.get(
            argument.name, (0, 1)
        )
        match argument.kind:
            case "member":
                leads = argument.name == "member" and self._random() < 0.25
                return LEADER if leads else self._below(self._options.members)
            case "members":
                return self._side(can_be_all=kind.name == "swizzle")
            case "client":
                return self._below(self._options.clients + self._options.watchers)
            case "watcher":
                return self._below(max(1, self._options.watchers))
            case "ms":
                high = min(high, max(2 * low, _AT_ONCE * self._options.nemesis_ms))
                return int(low * (high / low) ** self._random())
            case "flag":
                return argument.name == "restarts"  # `always` is true in directed plans only.
            case "word":
                return argument.words[self._below(len(argument.words))]
            case _:
                return low + self._below(high - low + 1)

    def _below(self, limit: int) -> int:
        return int(self._random() * limit)

    def _side(self, *, can_be_all: bool) -> Json:
        """Return some members in random order: at most half, or up to all with `can_be_all`."""
        members = list(range(self._options.members))
        self._chance.shuffle(members)
        most = len(members) if can_be_all else max(1, len(members) // 2)
        some: list[Json] = [*members[: 1 + self._below(most)]]
        return some


_BOUNDS: Final[Mapping[str, tuple[int, int]]] = {
    "ms": (100, 6_000),
    "down_ms": (20, 4_000),
    "clog.ms": (10, 2_000),
    "isolate.ms": (300, 8_000),
    "isolate_leader.ms": (300, 8_000),
    "halves.ms": (300, 8_000),
    "bridge.ms": (300, 8_000),
    "ring.ms": (300, 8_000),
    "one_way.ms": (300, 8_000),
    "delay.mean_ms": (5, 500),
    "slow_link.bytes_per_s": (500, 100_000),
    "noise.drop_percent": (0, 30),
    "noise.twice_percent": (0, 30),
    "noise.swap_percent": (0, 30),
    "packet_loss.percent": (5, 50),
    "slow_greetings.delay_ms": (200, 4_000),
    "swizzle.step_ms": (50, 1_000),
    "clock_rate.ppm": (-50_000, 50_000),
    "clock_step.step_ms": (-3_600_000, 3_600_000),
    "clock_stall.ms": (100, 10_000),
    "crash_at.hits": (1, 12),
    "crash_at.ms": (1_000, 10_000),
    "pause.ms": (100, 20_000),
    "outage.down_ms": (10_500, 16_000),
    "crash_loop.times": (2, 5),
    "crash_loop.up_ms": (50, 2_000),
    "crash_all.apart_ms": (1, 1_000),
    "power_loss.operations": (1, 60),
    "eio_at_start.operation": (1, 60),
    "power_loss_naming.ms": (1_000, 10_000),
    "slow_disk.operation_ms": (50, 2_000),
    "at_permille": (0, 999),
    "bit": (0, 7),
    "depose.ms": (10, 3_000),
    "compact.back": (0, 30),
    "slow_watcher.ms": (100, 10_000),
    "oversized.kib": (64, 2_200),
    "spare": (0, 6),
    "rolling_restart.down_ms": (50, 500),
    "rolling_restart.apart_ms": (500, 3_000),
    "age_ms": (500, 8_000),
    "join_stopped.age_ms": (1, 2_000),
    "join_stopped.ms": (1_000, 10_000),
    "crash_at_change.ms": (10_000, 30_000),
    "small_quota.kib": (16, 400),
}
"""Minimum and maximum of an argument, by fault and name, or by name. Times are drawn
log-uniformly."""


_AWAITED: Final[Mapping[str, tuple[str, ...]]] = {
    "join_stopped": ("member_add",),
    "learner": ("disk_lost",),
    "voter": ("disk_lost",),
    "removed": ("member_remove",),
}
"""The faults that an operator's fault waits for, by its name or its kind of membership change."""


assert {*_WEIGHTS, "bulk"} == set(WORKLOADS), "every workload is drawn"
assert set(_CHOICES) <= set(asdict(Options())), "only options are drawn"
