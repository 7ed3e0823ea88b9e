"""The world: a heap of calls by time, named random number streams, clocks, and a trace.

Time advances only here, and all random numbers come from here. Calls due at the same time run in
the order in which they were scheduled. A stream depends only on the seed and its own name, so
removing one fault from a plan leaves all other random numbers as they were. Shrinking relies on
that.

    digest    hash of all notes and of the final state of each stream: equal for two runs of a
              plan, in any process and with any hash seed
    lines     the same notes as text, only if tracing is on
"""

import marshal
from collections import Counter
from collections.abc import Callable
from hashlib import blake2b
from heapq import heappop, heappush
from random import Random
from typing import NamedTuple

from attrs import define, field

MILLION = 1_000_000
_GATHERED_MAX = 2048
_PLAIN = 2
"""The marshal format without references: equal notes give equal bytes, however they are shared."""

Call = Callable[[], object]


class Kind(NamedTuple):
    """A kind of note: its number in the digest, and its name and fields in a trace line."""

    number: int
    name: str
    fields: tuple[str, ...]


TURN = Kind(1, "turn", ("term", "commit", "applied", "rev", "lead"))
SEND = Kind(2, "send", ("link", "id", "bytes", "what"))
RECV = Kind(3, "recv", ("link", "id"))
DROP = Kind(4, "drop", ("link", "id", "why"))
ROLE = Kind(5, "role", ("term", "lead"))
CRASH = Kind(6, "crash", ("how",))
START = Kind(7, "start", ("life", "applied"))
SNAPSHOT = Kind(8, "snapshot", ("to", "index"))
INSTALL = Kind(9, "install", ("index", "rev"))
FAULT = Kind(10, "fault", ("what", "state", "members", "detail"))
APPLY = Kind(11, "apply", ("index", "term", "hash"))
CLIENT = Kind(12, "client", ("call", "process", "detail"))
ANSWER = Kind(13, "answer", ("call", "what", "detail"))
DEATH = Kind(14, "death", ("why",))
WATCH = Kind(15, "watch", ("watcher", "detail"))

NET = -1
"""In notes about links, this takes the place of the member's number."""
WORLD = -2
LINK = 1000
"""A link's number in notes is its source times this, plus its target."""


class World:
    """The time, random numbers and trace of one run."""

    def __init__(self, seed: int | str, *, trace: bool = False) -> None:
        self.seed = seed
        self.now_us = 0
        self.events = 0
        self.marks: Counter[str] = Counter()
        """How often each coverage mark was reached (`sim.runs.marks`)."""
        self.lines: list[str] = []
        self.is_traced = trace
        """Whether trace lines are kept."""
        self._heap: list[tuple[int, int, Call]] = []
        self._sequence = 0
        self._streams: dict[str, Random] = {}
        self._hash = blake2b(digest_size=16)
        self._gathered: list[tuple[int, int, int, tuple[int | str, ...]]] = []

    # Time.

    def at(self, time_us: int, call: Call) -> None:
        """Schedule a call. If its time is over, it runs now."""
        self._sequence = sequence = self._sequence + 1
        now_us = self.now_us
        heappush(self._heap, (time_us if time_us > now_us else now_us, sequence, call))

    def after(self, delay_ms: float, call: Call) -> None:
        """Schedule a call by a delay in milliseconds."""
        self.after_us(int(delay_ms * 1000), call)

    def after_us(self, delay_us: int, call: Call) -> None:
        """Schedule a call by a delay in microseconds."""
        self._sequence = sequence = self._sequence + 1
        due_us = self.now_us + delay_us if delay_us > 0 else self.now_us
        heappush(self._heap, (due_us, sequence, call))

    def run_until(self, end_us: int) -> None:
        """Run all calls that are due up to this time, and advance the clock to it."""
        heap = self._heap
        count = 0
        while heap and heap[0][0] <= end_us:
            self.now_us, _, call = heappop(heap)
            count += 1
            call()
        self.now_us = end_us
        self.events += count

    def next_us(self) -> int | None:
        """Return when the next call is due; None if there is none."""
        return self._heap[0][0] if self._heap else None

    def forget(self) -> None:
        """Drop all scheduled calls, so that a finished run can be freed."""
        self._heap.clear()

    # Random numbers.

    def chance(self, name: str) -> Random:
        """Return the stream of this name. The same object is returned each time."""
        found = self._streams.get(name)
        if found is None:
            found = self._streams[name] = Random(f"{self.seed}/{name}")
        return found

    # The trace.

    def note(self, kind: Kind, member: int, *values: int | str) -> None:
        """Record an event in the digest, and as a trace line if tracing is on."""
        gathered = self._gathered
        gathered.append((self.now_us, kind.number, member, values))
        if len(gathered) > _GATHERED_MAX:
            self._settle()
        if self.is_traced:
            self.tell(kind, member, *values)

    def tell(self, kind: Kind, member: int, *values: int | str) -> None:
        """Write a trace line only, for an event that follows from others in the digest."""
        if self.is_traced:
            facts = " ".join(map(_fact, kind.fields, values))
            self.lines.append(f"{self.now_us} {_name_of(member)} {kind.name} {facts}".rstrip())

    def mark(self, name: str) -> None:
        """Count that a coverage mark was reached."""
        self.marks[name] += 1

    def digest(self) -> str:
        """Return the hash of all notes so far and of the state of all random number streams."""
        self._settle()
        end = self._hash.copy()
        for name in sorted(self._streams):
            end.update(name.encode())
            end.update(marshal.dumps(self._streams[name].getstate(), _PLAIN))
        return end.hexdigest()

    def _settle(self) -> None:
        self._hash.update(marshal.dumps(self._gathered, _PLAIN))
        self._gathered.clear()


def _fact(name: str, value: int | str) -> str:
    if name == "link" and isinstance(value, int):
        return f"link={value // LINK}>{value % LINK}"
    return f"{name}={value}"


def _name_of(member: int) -> str:
    if member >= 0:
        return f"m{member}"
    return "net" if member == NET else "world"


@define
class MemberClock:
    """The clocks of one machine: a monotonic one, and a wall clock that can be set.

    Both run at the machine's own rate. During a stall the machine and its clocks stand still.
    """

    world: World
    rate_ppm: int = 0
    _mono_us: int = 0
    _since_us: int = 0
    """World time at which `_mono_us` was read. It is in the future until a stall ends."""
    _wall_offset_us: int = field(default=0)

    def monotonic_us(self) -> int:
        """Return the monotonic clock."""
        gone = self.world.now_us - self._since_us
        if gone <= 0:
            return self._mono_us
        rate_ppm = self.rate_ppm
        return self._mono_us + gone + (gone * rate_ppm // MILLION if rate_ppm else 0)

    def wall_us(self) -> int:
        """Return the wall clock. Only logs may use it."""
        return self.monotonic_us() + self._wall_offset_us

    def world_us(self, monotonic_us: int) -> int:
        """Return the world time at which the monotonic clock will reach this value."""
        return self.world_after_us(monotonic_us - self.monotonic_us())

    def world_after_us(self, left: int) -> int:
        """Return the world time at which the monotonic clock has advanced by `left` µs."""
        now_us = self.world.now_us
        if left <= 0:
            return now_us
        rate_ppm = self.rate_ppm
        if rate_ppm:
            left = -(-left * MILLION // (MILLION + rate_ppm))
        return (now_us if now_us > self._since_us else self._since_us) + left

    def set_rate(self, ppm: int) -> None:
        """Set how much faster or slower the clocks run from now on."""
        self._rebase()
        self.rate_ppm = ppm

    def stall(self, for_us: int) -> None:
        """Stop both clocks for a while. Overlapping stalls do not add up."""
        self._rebase()
        self._since_us = max(self._since_us, self.world.now_us + for_us)

    def step_wall(self, by_us: int) -> None:
        """Move the wall clock forward or back."""
        self._wall_offset_us += by_us

    def boot(self, mono_us: int) -> None:
        """Reset the clock for a machine that was switched on. `mono_us` is its first value."""
        self._mono_us = mono_us
        self._since_us = self.world.now_us

    def _rebase(self) -> None:
        mono_us = self.monotonic_us()
        if self._since_us <= self.world.now_us:
            self._since_us = self.world.now_us
        self._mono_us = mono_us
