"""Draws scenarios: plans in which faults come together that independent draws hardly ever combine.

A scenario fixes the shape of the cluster and the kind of its faults. The seed draws the rest:
members, times, sizes, the workload, and mild faults beside them. `sim.generation.variety` gives
scenarios to about every second seed of a batch, in turn.
"""

from collections.abc import Callable, Iterator, Mapping
from random import Random
from typing import Final, NamedTuple

from sim.histories.ops import Json, Put, to_json
from sim.plans.fault_kinds import LEADER
from sim.plans.plan import APART, Item, Options

_UP_MS: Final = 3_500
"""By then every cluster has a leader, and its log names every member's data directory."""
_JOINED_MS: Final = 7_000
"""Time in which a healthy cluster adds two members, one after the other."""
_RESTORED_MS: Final = 5_000
_SHAPE: Final[Mapping[str, Json]] = {
    "engine": "raft", "spares": 0, "voters": 0, "stand_bys": 0, "domains": 1, "operations": 40,
    "clients": 2, "watchers": 1, "value_bytes": 10, "quota_bytes": 1 << 40, "buggify": 0,
    "auth": False, "nemesis_ms": 3_000,
}  # fmt: skip
"""What all scenarios have, unless they say otherwise: a small workload, which keeps them quick."""


class Scenario(NamedTuple):
    """A kind of plan."""

    items: Callable[[Random, Options], Iterator[Item]]
    choices: Mapping[str, tuple[Json, ...]]
    """The values that options are drawn from."""
    groups: tuple[str, ...] = ()
    """The groups of faults that may be drawn beside its own."""
    tiers: tuple[int, ...] = (1, 2)
    quiet_ms: int = 0
    """The workload begins at this time."""


def scenario_options(seed: int, name: str, *, tier: int) -> dict[str, Json]:
    """Return the options that a seed draws for a scenario. Raises ValueError for an unknown one."""
    if name not in SCENARIOS:
        raise ValueError(f"scenario: {name!r} is not one of {', '.join(SCENARIOS)}")
    chance, scenario = Random(f"{seed}/plan/scenario/options"), SCENARIOS[name]
    drawn = {option: chance.choice(values) for option, values in scenario.choices.items()}
    groups: list[Json] = [group for group in scenario.groups if chance.random() < 0.3]
    if name == "failed_starts" and tier == 2:
        drawn["lives_max"] = 8  # Hundreds of starts with files would take ten seconds.
    return {**_SHAPE, **drawn, "faults": groups}


def with_scenario(seed: int, options: Options, items: list[Item]) -> list[Item]:
    """Return the items of a plan with those of its scenario, unsorted."""
    scenario = SCENARIOS[options.scenario]
    own = scenario.items(Random(f"{seed}/plan/scenario/items"), options)
    later = (item for item in items if item.time_ms >= scenario.quiet_ms)
    return [*later, *(item for item in own if item.time_ms < options.duration_ms)]


def _lossy_links(chance: Random, options: Options) -> Iterator[Item]:
    """Connections break again and again amid writes, and are made anew while packets are lost."""
    yield _load(_UP_MS, options.duration_ms - _UP_MS, every_ms=chance.choice((60, 100)))
    lossy, left_ms = chance.randrange(options.members), options.duration_ms - _UP_MS
    yield _fault(_UP_MS, "packet_loss", member=lossy, percent=chance.randint(5, 30), ms=left_ms)
    for member in range(options.members):
        yield _fault(_UP_MS, "slow_greetings", member=member, delay_ms=4_000, ms=left_ms)
        time_ms = _UP_MS + chance.randrange(3_000)
        while time_ms < options.duration_ms:
            if chance.random() < 0.3 and member == lossy:
                away_ms = chance.randint(4_000, 5_000)
                yield _fault(time_ms, "isolate", member=member, ms=away_ms)
                time_ms += away_ms
            else:
                ends: list[Json] = [member, LEADER]
                chance.shuffle(ends)
                what = chance.choice(("reset", "reset", "connection_forgotten"))
                yield Item(time_ms, "fault", 0, what, {"from": ends[0], "to": ends[1]})
            time_ms += chance.randint(2_000, 4_000)


def _majority_lost(chance: Random, options: Options) -> Iterator[Item]:
    """A majority starts on empty directories, and later on its own again."""
    count = chance.randint(options.members // 2 + 1, max(1, options.members - 1))
    side: list[Json] = [*chance.sample(range(options.members), count)]
    yield _load(_UP_MS - 1_000, options.duration_ms - _UP_MS, every_ms=200)
    yield _fault(
        _UP_MS + chance.randrange(1_500), "volumes_missing", side=side,
        down_ms=chance.choice((20, 500, 2_500)), ms=chance.randint(4_000, 13_000),
    )  # fmt: skip


def _growth(chance: Random, options: Options) -> Iterator[Item]:
    """One member is restored or recovered, others join it; then links break or a disk is lost."""
    for place in range(3):
        yield _put(2_500 + 50 * place, f"before-{place}")
    if chance.random() < 0.5:
        yield _fault(_UP_MS, "restored", member=0, side=[0], age_ms=200, down_ms=100)
    else:
        yield _fault(_UP_MS, "recovered", member=0, down_ms=100)
    for spare in range(options.spares):
        yield _fault(_RESTORED_MS + spare, "member_add", spare=spare, role="learner")
    time_ms = _RESTORED_MS + _JOINED_MS
    if options.spares > 1 and chance.random() < 0.5:
        # The first member's flags name it alone, and give the id of the cluster before a recovery.
        member = chance.choice((0, 0, 1))
        yield _fault(time_ms + 2_000, "disk_lost", member=member, down_ms=200, always=True)
        return
    for _ in range(chance.randint(1, 2)):
        time_ms += chance.randrange(1_500)
        yield chance.choice((
            _fault(time_ms, "restart", member=0, down_ms=200),
            _fault(time_ms, "isolate", member=chance.randrange(1 + options.spares), ms=4_500),
            Item(time_ms, "fault", 0, "reset", {"from": 0, "to": 1}),
        ))  # fmt: skip


def _failed_starts(chance: Random, options: Options) -> Iterator[Item]:
    """Some members start more often than a greeting can list, and never reach another."""
    times = options.lives_max + chance.randrange(8) if options.lives_max else 260
    up_ms = 1 if options.lives_max else 0  # A whole member opens its files in a task.
    for member in chance.sample(range(options.members), chance.randint(1, 2)):
        yield _fault(
            _UP_MS + chance.randrange(500), "crash_loop", member=member, times=times, up_ms=up_ms,
            down_ms=chance.randint(5, 15), survival=chance.choice(("all", "none")),
        )  # fmt: skip


def _old_only_voter(chance: Random, options: Options) -> Iterator[Item]:
    """The first member is put back to a copy from when it was the only voter."""
    age_ms = _JOINED_MS + chance.randrange(2_000)
    yield _fault(_UP_MS, "first_copy_put_back", age_ms=age_ms, down_ms=chance.choice((20, 3_000)))
    for spare in range(options.spares):
        yield _fault(_UP_MS + 1 + spare, "member_add", spare=spare, role="learner")
    yield _load(_UP_MS + _JOINED_MS - 1_000, 7_000, every_ms=100)


def _hanging_disk(chance: Random, options: Options) -> Iterator[Item]:
    """A disk, mostly the leader's, stops answering. The others must go on."""
    time_ms = _UP_MS + chance.randrange(1_000)
    member = LEADER if chance.random() < 0.8 else chance.randrange(options.members)
    left_ms = options.duration_ms - time_ms
    yield _load(_UP_MS - 500, options.duration_ms - _UP_MS, every_ms=180 // options.members)
    yield _fault(time_ms, "disk_hangs", member=member, ms=left_ms)
    yield _fault(time_ms + 4_000, "progress_due", ms=left_ms - 4_000)


def _slow_snapshots(chance: Random, options: Options) -> Iterator[Item]:
    """A member needs a snapshot that takes longer than the log lasts. It must catch up."""
    member, back_ms = chance.randrange(options.members), _UP_MS + chance.randint(2_500, 3_000)
    left_ms = options.duration_ms - back_ms
    yield _load(_UP_MS - 500, options.duration_ms - _UP_MS, every_ms=40)
    yield _fault(_UP_MS, "crash", member=member, down_ms=back_ms - _UP_MS, survival="all")
    job_ms = chance.randint(1_500, 2_000)
    yield _fault(back_ms, "slow_jobs", member=member, operation_ms=job_ms, ms=left_ms)
    yield _fault(back_ms + 7_000, "progress_due", ms=left_ms - 7_000)


def _all_stop(chance: Random, options: Options) -> Iterator[Item]:
    """All members of a cluster with automatic roles are shut down at nearly the same time."""
    spread_ms = chance.choice((1, 20, 100, 500))
    for round_ms in (8_000, 16_000):
        for member in range(options.members):
            time_ms = round_ms + chance.randrange(spread_ms)
            yield _fault(time_ms, "stop", member=member, down_ms=chance.randint(1_000, 2_000))


def _rot(chance: Random, options: Options) -> Iterator[Item]:
    """Bits flip in the files of a running member, and then another one needs a snapshot."""
    away, time_ms = chance.randrange(options.members), _UP_MS + chance.randrange(500)
    yield _load(_UP_MS - 1_000, 5_000, every_ms=60)
    yield _fault(time_ms, "crash", member=away, down_ms=3_000, survival="all")
    for member in range(options.members):
        yield _fault(time_ms + 2_400, "snapshot", member=member)
    member = LEADER if chance.random() < 0.7 else away + 1
    # Many places are unused, or are written again.
    for file in chance.choices(("store", "journal"), (3, 1), k=8):
        yield _fault(
            time_ms + chance.randint(2_600, 3_000), "live_rot", member=member, file=file,
            at_permille=chance.randrange(1_000), bit=chance.randrange(8),
        )  # fmt: skip
    # By now the files must be whole again.
    yield _fault(options.duration_ms - 500, "crash_all", down_ms=100, apart_ms=1, survival="all")


def _last_writes(chance: Random, options: Options) -> Iterator[Item]:
    """One member is down. The others lose power amid writes, and must go on without it.

    Then they crash after a write that only they have, and one of their journals is damaged. That
    member starts with the one that lacks the write; the one with the sound copy comes last.
    """
    away, harmed, sound = chance.sample(range(3), 3)
    due_ms, last_ms = _UP_MS + 12_000, _UP_MS + 17_500
    yield _fault(_UP_MS, "crash", member=away, down_ms=last_ms + 500 - _UP_MS, survival="all")
    yield _fault(_UP_MS, "snapshot", member=harmed)
    for torn_ms in range(_UP_MS + 3_000, due_ms, 3_000):
        yield _put(torn_ms, "t" * chance.randint(600, 6_000), member=sound)
        for member in (harmed, sound):
            yield _fault(torn_ms - 10, "slow_disk", member=member, operation_ms=200, ms=100)
            yield _fault(torn_ms + 50, "crash", member=member, down_ms=100, survival="subset")
    yield _load(due_ms, 5_000, every_ms=80)
    yield _fault(due_ms, "progress_due", ms=5_500)
    yield _put(last_ms, "l" * chance.choice((10, 1_000, 3_000)), member=sound)
    crash_ms = last_ms + chance.choice((30, 45, 300))
    for member, down_ms in ((harmed, 500), (sound, 4_500)):
        survival = chance.choice(("all", "none", "subset"))
        yield _fault(crash_ms, "crash", member=member, down_ms=down_ms, survival=survival)
    how, back = chance.choice(("bit", "zeros", "noise")), chance.randint(100, 1_000)
    yield _fault(crash_ms + 50, "journal_damaged", member=harmed, how=how, back_permille=back)


def _idle_entries(chance: Random, options: Options) -> Iterator[Item]:
    """Clients send many large writes that fail, so that the log grows and the store does not."""
    args: dict[str, Json] = {
        "times": chance.randint(120, 160), "kib": chance.choice((24, 32)),
        "how": chance.choice(("compare", "lease")), "member": chance.randrange(3), APART: True,
    }  # fmt: skip
    yield Item(_UP_MS, "client", 0, "steady.refused", args)


def _load(time_ms: int, ms: int, *, every_ms: int) -> Item:
    return Item(time_ms, "client", 0, "steady.load", {"ms": ms, "every_ms": every_ms, APART: True})


def _put(time_ms: int, value: str, member: int = 0) -> Item:
    args: dict[str, Json] = {"op": to_json(Put("steady/0", value)), "member": member, APART: True}
    return Item(time_ms, "client", 0, "script.ask", args)


def _fault(time_ms: int, name: str, **args: Json) -> Item:
    return Item(time_ms, "fault", 0, name, args)


_QUICK: Final = (1, 1, 5)
"""Delays of links at which a time limit for progress is fair."""

SCENARIOS: Final[Mapping[str, Scenario]] = {
    "lossy_links": Scenario(
        _lossy_links,
        {"members": (3, 5, 5), "duration_ms": (22_000,)},
        ("message", "clock", "process"),
    ),
    "majority_lost": Scenario(
        _majority_lost, {"members": (3, 3, 5), "duration_ms": (21_000,)}, ("client",)
    ),
    "growth": Scenario(
        _growth,
        {"members": (1,), "spares": (1, 2, 2), "duration_ms": (17_000,)},
        ("message",),
        tiers=(2,),
        quiet_ms=_RESTORED_MS,
    ),
    "failed_starts": Scenario(
        _failed_starts, {"members": (3,), "duration_ms": (9_000,)}, ("message", "partition")
    ),
    "old_only_voter": Scenario(
        _old_only_voter, {"members": (1,), "spares": (2,), "duration_ms": (19_000,)}, ("client",)
    ),
    "hanging_disk": Scenario(
        _hanging_disk, {"members": (3, 3, 5), "duration_ms": (14_000,), "link_ms": _QUICK}
    ),
    "slow_snapshots": Scenario(
        _slow_snapshots,
        {"members": (3,), "duration_ms": (19_000,), "link_ms": _QUICK, "snapshot_entries": (4, 8)},
        tiers=(1,),
    ),
    "all_stop": Scenario(
        _all_stop,
        {"members": (4, 5, 5), "voters": (3,), "stand_bys": (1, 3), "duration_ms": (19_000,)},
        tiers=(2,),
    ),
    "rot": Scenario(
        _rot, {"members": (3,), "duration_ms": (14_000,), "verify_ms": (2_000,)}, tiers=(2,)
    ),
    "last_writes": Scenario(
        _last_writes,
        {"members": (3,), "duration_ms": (41_000,), "link_ms": (1,), "operations": (0, 10)},
        tiers=(2,),
    ),
    "idle_entries": Scenario(
        _idle_entries,
        {
            "members": (1, 3), "duration_ms": (9_000,), "link_ms": (1,), "operations": (0,),
            "snapshot_entries": (0,), "log_bytes": (256 << 10,),
        },
    ),
}  # fmt: skip
