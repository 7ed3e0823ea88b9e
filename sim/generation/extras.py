"""Draws the extras of a plan: what happens beside its workload and its faults.

Each extra has a random stream and clients of its own, so it changes no other item of the plan.

    streams     several watches on one stream (`sim.workloads.streams`)
    regrant     lease ids granted again during a revoke or expiry (`sim.workloads.regrant`)
    edges       requests at limits, long reads, hashes (`sim.workloads.edges`)
    quota       an operator compacts and clears alarms, so that a small quota is reached often
    elections   leaders fall one after another, each before its first commit or soon after
    copies      a member returns and needs a snapshot, amid writes, defragmentations and backups

"elections" has the shape of figure 8 of the Raft paper: a leader falls with entries that few
members have, and the next one finds them on a majority before an entry of its own. With spare
machines clients request membership changes meanwhile, as in the bug of 2015 in one-step changes.
"""

from collections.abc import Iterator
from random import Random

from sim.histories.ops import Admin, Json, Op, Put, to_json
from sim.plans.fault_kinds import LEADER
from sim.plans.plan import APART, Item, Options
from sim.workloads import edges, regrant, streams
from sim.workloads.draw import Draw, client_items
from sim.workloads.pace import Pace

_SETTLED_MS = 6_500
"""A leader changes the members only after they were connected for five seconds."""
_ELECTED_MS = 2_200
"""Most clusters have a leader by then."""
_OPERATIONS = 500
"""A longer plan gets the items of an extra again for each so many operations."""
_ROUND_MS = 9_000
"""Mean time between two series of elections, or of copies."""


def extra_items(seed: int, options: Options, pace: Pace, prefix: str) -> list[Item]:
    """Return the items of all extras that the options name, unsorted. Streams watch `prefix`."""
    clients = {
        "streams": (streams.intents(prefix), 3),
        "regrant": (regrant.INTENTS, 10),
        "edges": (edges.INTENTS, 30),
    }
    items: list[Item] = []
    for name in options.extras:
        chance = Random(f"{seed}/plan/extras/{name}")
        if name == "quota":
            items += _reliefs(chance, options, pace)
        elif name == "elections":
            first_ms = min(_SETTLED_MS, options.duration_ms // 2)
            for begin_ms in range(first_ms, options.duration_ms, _ROUND_MS):
                items += _elections(chance, options, begin_ms + chance.randrange(2_000))
        elif name == "copies":
            for begin_ms in range(_ELECTED_MS, options.duration_ms, _ROUND_MS):
                items += _copies(chance, options, begin_ms)
        else:
            intents, count = clients[name]
            count *= max(1, options.operations // _OPERATIONS)
            drawn = client_items(Draw(chance, options), intents, count, pace)
            items += (item._replace(args={**item.args, APART: True}) for item in drawn)
    return [item for item in items if item.time_ms < options.duration_ms]


def _reliefs(chance: Random, options: Options, pace: Pace) -> Iterator[Item]:
    for _ in range(6):
        time_ms = pace.time_ms(chance.random())
        yield _fault(time_ms, "compact", member=0, back=chance.randrange(4))
        for member in range(options.members):
            yield _fault(time_ms + 1, "disarm", member=member)


def _elections(chance: Random, options: Options, time_ms: int) -> Iterator[Item]:
    """Yield one series: writes, the fall of the leader amid them, and traps for the next ones."""
    step_ms = options.link_ms + 1
    is_rushed = options.spares > 0 and chance.random() < 0.7
    # A leader refuses most changes while a member is missing, which a transfer avoids.
    is_handed_over = is_rushed and chance.random() < 0.5
    for place in range(8):
        put = Put("f/8", f"{time_ms}.{place}".ljust(150, "-"))
        yield _ask(max(0, time_ms + (place - 6) * step_ms), put, chance.randrange(options.members))
    yield _fault(
        time_ms,
        "new_leaders",
        times=chance.randint(1, 3),
        # A change waits for the leader's disk, so only missing followers leave it time.
        operation_ms=0 if is_rushed else chance.choice((0, 150, 400, 2_500)),
        reached=chance.randrange(max(1, options.members // 2) if is_rushed else options.members),
        up_ms=400 if is_rushed else chance.choice((step_ms, 4 * step_ms, 300, 700, 3_000)),
        down_ms=chance.choice((50, 600, 2_000)),
        survival=chance.choice(("all", "none", "prefix")),
    )
    if is_handed_over:
        yield _fault(time_ms, "transfer", member=chance.randrange(options.members))
        time_ms += 4 * step_ms
    elif is_rushed or chance.random() < 0.3:
        yield _fault(time_ms, "isolate_leader", ms=chance.randint(1_500, 3_500))
    else:
        down_ms = chance.choice((50, 800, 2_500))
        yield _fault(time_ms, "crash", member=LEADER, down_ms=down_ms, survival="all")
    if is_rushed:
        spare, ms = chance.randrange(options.spares), 600 if is_handed_over else 2_500
        yield _fault(time_ms, "member_rush", spare=spare, ms=ms)


def _copies(chance: Random, options: Options, time_ms: int) -> Iterator[Item]:
    """Yield one series. Slow disks make the copies of a store last long enough to overlap."""
    away, back_ms = chance.randrange(options.members), time_ms + 1_500
    yield _fault(time_ms, "crash", member=away, down_ms=back_ms - time_ms, survival="all")
    for at_ms in range(time_ms, back_ms + 1_000, 80):
        yield _ask(at_ms, Put(f"f/{at_ms % 3}", str(at_ms)), (away + 1) % options.members)
    for member in range(options.members):
        yield _fault(back_ms - 400, "snapshot", member=member)
        slow_ms = chance.choice((20, 80, 200))
        yield _fault(back_ms - 300, "slow_disk", member=member, operation_ms=slow_ms, ms=2_500)
        for what, share in (("defragment", 0.9), ("defragment", 0.4), ("snapshot", 0.4)):
            if chance.random() < share:
                late_ms = chance.randrange(2_000) if member == away else chance.randint(-300, 500)
                yield _ask(back_ms + late_ms, Admin(what), member)


def _ask(time_ms: int, op: Op, member: int) -> Item:
    args = {"op": to_json(op), "member": member, APART: True}
    return Item(time_ms, "client", 0, "script.ask", args)


def _fault(time_ms: int, name: str, **args: Json) -> Item:
    return Item(time_ms, "fault", 0, name, args)
