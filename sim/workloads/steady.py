"""The load of scenarios: requests at a fixed rate, and large writes that change nothing.

The steady load does not wait for answers, so it goes on while members are silent.

Checked by: `sim.check.progress`, and linear and lease as any other requests.
"""

from typing import Final

from sim.histories.ops import Compare, Grant, GrantDone, KeepAlive, Op, Put, Range, Txn
from sim.plans.plan import Item
from sim.workloads import verbs
from sim.workloads.clients import Ask, Memory, Performance, Send, Sleep
from sim.workloads.draw import Intent

PREFIX: Final = "steady/"
_LEASE: Final = 0x57EAD1
_DEAD_LEASE: Final = 0xDEAD
_TTL_S: Final = 8


def _load(item: Item, memory: Memory) -> Performance:
    """Send a put, a linearizable read and a lease renewal to each member in turn."""
    members, every_ms = memory.options.members, verbs.integer(item, "every_ms")
    granted = yield Ask(Grant(_LEASE, _TTL_S), 0)
    for turn in range(verbs.integer(item, "ms") // every_ms):
        if memory.is_late:
            return
        key = f"{PREFIX}{turn % 2}"
        ops: list[Op] = [Put(key, f"{item.time_ms}.{turn}"), Range(key)]
        if isinstance(granted, GrantDone):
            ops.append(KeepAlive(_LEASE))
        yield Send(ops[turn % len(ops)], turn // len(ops) % members)
        yield Sleep(every_ms)


def _refused(item: Item, memory: Memory) -> Performance:
    """Send large writes whose comparison fails, or whose lease does not exist."""
    key, size = f"{PREFIX}absent", verbs.integer(item, "kib") << 10
    for turn in range(verbs.integer(item, "times")):
        if memory.is_late:
            return
        put = Put(key, f"{item.time_ms}.{turn}".ljust(size, "-"))
        op: Op = Txn((Compare(key, "version", ">", 0),), (put,))
        if verbs.text(item, "how") == "lease":
            op = put._replace(lease=_DEAD_LEASE)
        yield Ask(op, verbs.at(item, memory))
        yield Sleep(20)


INTENTS: Final = (Intent("steady.load", 0, _load, {}), Intent("steady.refused", 0, _refused, {}))
