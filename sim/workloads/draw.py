"""Draws the items of a workload: time, client, operation and arguments.

A workload is a table of operations; each has a weight, and functions that draw its arguments. Items
are plain data from one random stream. To draw one takes about 2 µs, so only `random()` is used.
"""

from bisect import bisect
from collections.abc import Callable, Mapping, Sequence
from itertools import accumulate
from random import Random
from typing import NamedTuple

from sim.histories.ops import Json
from sim.plans.plan import Item, Options
from sim.workloads.clients import Memory, Performance
from sim.workloads.pace import Pace
from sim.workloads.swarm import Swarm


class Draw:
    """The state for drawing one plan's client and watcher items."""

    def __init__(self, chance: Random, options: Options) -> None:
        self.random = chance.random
        self.options = options
        self.keys = max(1, options.keys)
        self.client = 0
        self._members = options.members
        self._pairs = [
            (int(self.random() * 64), int(self.random() * 64))
            for _ in range(max(1, options.clients, options.watchers))
        ]
        self._n = 0
        self._swarm = Swarm(str(self._pairs))  # They differ between plans, as a seed does.

    def n(self) -> int:
        """Return the next unique number. Values, elements and lease ids are made from it."""
        self._n += 1
        return self._n

    def member(self) -> int:
        """Return a member for the current client: one of two, mostly the first."""
        pair = self._pairs[self.client % len(self._pairs)]
        return pair[self.random() < 0.25] % self._members

    def below(self, limit: int) -> int:
        """Return a number from 0 to `limit` - 1."""
        return int(self.random() * limit)

    def near(self, limit: int) -> int:
        """Return a number from 0 to `limit` - 1, mostly a small one."""
        return int(self.random() * self.random() * limit)

    def flag(self) -> bool:
        """Return True or False with equal probability."""
        return self.random() < 0.5

    def sets(self, field: str, usual: float) -> bool:
        """Return True with the odds that this plan has for a field: `usual`, 0, 5 or 50 %."""
        return self.random() < self._swarm.odds(field, usual)

    def word(self, words: Sequence[str]) -> str:
        """Return one of the words."""
        return words[int(self.random() * len(words))]


Drawer = Callable[[Draw], Json]


class Intent(NamedTuple):
    """An operation of a client or watcher. `name` is "workload.verb"; `perform` runs it."""

    name: str
    weight: int
    perform: Callable[[Item, Memory], Performance]
    arguments: Mapping[str, Drawer]


class Workload(NamedTuple):
    """A set of operations that belong together."""

    name: str
    prefix: str
    """The prefix of its keys."""
    intents: tuple[Intent, ...]
    watchers: tuple[Intent, ...] = ()
    """Operations of its own watchers. The general ones watch every workload."""


def key(prefix: str) -> Drawer:
    """Draw one of the workload's keys."""
    return lambda draw: f"{prefix}{int(draw.random() * draw.keys)}"


def n(draw: Draw) -> Json:
    """Draw the next unique number."""
    return draw.n()


def flag(draw: Draw) -> Json:
    """Draw True or False with equal probability."""
    return draw.flag()


def seldom(draw: Draw) -> Json:
    """Draw True with a probability of 0.2."""
    return draw.random() < 0.2


def near(limit: int) -> Drawer:
    """Draw a number from 0 to `limit` - 1, mostly a small one."""
    return lambda draw: draw.near(limit)


def between(low: int, high: int) -> Drawer:
    """Draw a number from `low` to `high`, both included."""
    return lambda draw: low + int(draw.random() * (high - low + 1))


def word(*words: str) -> Drawer:
    """Draw one of these words."""
    return lambda draw: draw.word(words)


def chosen(intents: Sequence[Intent], mix: Sequence[str]) -> list[Intent]:
    """Return the operations that a mix enables; all of them if it enables none."""
    return [intent for intent in intents if intent.name in mix] or list(intents)


def client_items(draw: Draw, intents: Sequence[Intent], count: int, pace: Pace) -> list[Item]:
    """Draw `count` items for clients. They are not sorted by time."""
    clients = max(1, draw.options.clients)
    each, rest = divmod(count, clients)
    weights = list(accumulate(intent.weight for intent in intents))
    random, total, time_ms = draw.random, weights[-1], pace.time_ms
    items: list[Item] = []
    for client in range(clients):
        draw.client = client
        for part in sorted([random() for _ in range(each + (client < rest))]):
            intent = intents[bisect(weights, random() * total)]
            args = {name: drawer(draw) for name, drawer in intent.arguments.items()}
            args["member"] = draw.member()
            items.append(Item(time_ms(part), "client", client, intent.name, args))
    return items


def watcher_items(
    draw: Draw, intents: Sequence[Intent], watchers: Sequence[int], *, many_max: int = 3
) -> list[Item]:
    """Draw one to `many_max` items for each watcher. Its last watch stays open to the end."""
    options = draw.options
    weights = list(accumulate(intent.weight for intent in intents))
    items: list[Item] = []
    for watcher in watchers:
        draw.client = watcher
        many = 1 + draw.near(many_max)
        for turn in range(many):
            intent = intents[bisect(weights, draw.random() * weights[-1])]
            args = {name: drawer(draw) for name, drawer in intent.arguments.items()}
            args["member"] = draw.member()
            args["turns"] = 0 if turn == many - 1 else 1 + draw.near(40)
            time_ms = int(draw.random() * options.duration_ms * (turn + 1) / many * 0.7)
            items.append(Item(time_ms, "watcher", watcher, intent.name, args))
    return items
