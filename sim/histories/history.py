"""A history: a run as its clients saw it. In a file, one line of JSON for each event, in order.

The simulator and the harness over real processes write the same format. Times are microseconds
since the start of the run, on a clock that all clients share. A process id is not used again after
an unknown outcome, as in Jepsen.

    {"type":"run", "facts", "healed", "logged"}    first line; facts: seed, options, versions
    {"type":"invoke", "i", "t", "p", "member", "v", "user" (if it is not root)}
    {"type":"ok"|"fail"|"info", "i", "t", "p", "v"}     `i` is that of the invocation
    {"type":"watch", "t", "w", "ev":"open", "p", "member", "spec", "after", "stream" (if shared)}
    {"type":"watch", "t", "w", "ev":"cancel", "before"}
    {"type":"watch", "t", "w", "ev":"created"|"events"|"progress"|"canceled"|"lost"|"closed", ...}
    {"type":"cache", "t", "p", "key", "end", "rev", "objects"}
    {"type":"fault", "t", "what", "members", "on", "detail"}
    {"type":"log", "index", "term", "commands": [[position, call or null, what, rev after it, t]]}
    {"type":"end", "t"}
"""

from typing import NamedTuple

from attrs import define, field

from sim.histories.ops import Json, Kv, Op, Result

NEVER_US = 1 << 62
"""The return time of an operation whose outcome is unknown."""
NO_WATCH = -1
"""The watch id of a refusal, and of a progress notification for all watches of a stream."""


class Call(NamedTuple):
    """One operation of a client, from invocation to response.

    `number` identifies it in the history.
    """

    number: int
    process: int
    member: int
    op: Op
    invoked_us: int
    returned_us: int
    """`NEVER_US` if the outcome is unknown."""
    result: Result


class WatchSpec(NamedTuple):
    """The request of one watcher. `filters`: noput, nodelete."""

    key: str
    end: str = ""
    rev: int = 0
    prev_kv: bool = False
    progress: bool = False
    fragment: bool = False
    filters: tuple[str, ...] = ()
    watch_id: int = 0
    """The id that the client chose; 0 leaves it to the server."""


class Event(NamedTuple):
    """A put or a delete. The `kv` of a delete has only key and mod revision."""

    kind: str
    kv: Kv
    prev: Kv | None = None


class Seen(NamedTuple):
    """One response to a watcher.

    `kind`: created, events, progress, canceled, or lost (the stream broke). `rev` is the header's.
    """

    time_us: int
    kind: str
    rev: int
    events: tuple[Event, ...] = ()
    compact_rev: int = 0
    reason: str = ""
    fragment: bool = False
    """Whether the next response continues the same revision."""
    watch_id: int = 0


class Cancel(NamedTuple):
    """A request to cancel one watch of a shared stream."""

    time_us: int
    before_watcher: int
    """The number of the next watcher that was opened: it orders requests of the same time."""


@define
class Watcher:
    """One watcher on one stream. A watch that is resumed counts as a new one."""

    number: int
    process: int
    member: int
    spec: WatchSpec
    opened_us: int
    opened_after_rev: int = 0
    """The highest revision that its client had seen acknowledged when it opened the watch."""
    seen: list[Seen] = field(factory=list[Seen])
    closed_us: int = NEVER_US
    """When its client cancelled it."""
    stream: int | None = field(default=None, kw_only=True)
    """The number of the first watcher of its stream; None if it has a stream of its own."""
    cancel: Cancel | None = field(default=None, kw_only=True)


class Expire(NamedTuple):
    """The expiry of a lease, as an entry in the log."""

    lease: int


class Logged(NamedTuple):
    """One command of the committed log. `call` is None if no client sent it.

    `what` is the client's operation, an `Expire` that ended a lease, or None for commands that
    clients cannot see: an alarm, or an expiry that came too late to have an effect.
    """

    log_index: int
    position: int
    term: int
    call: int | None
    what: Op | Expire | None
    rev: int
    """The store's revision after the command."""
    time_us: int = -1
    """When the first member applied it; -1 if not recorded."""


class Fault(NamedTuple):
    """A fault of members, links, clocks or disks. `on`: whether it begins or ends."""

    time_us: int
    what: str
    members: tuple[int, ...]
    on: bool
    detail: str = ""


class Cache(NamedTuple):
    """An informer's cache at the end of the run: key, mod revision and value, sorted by key."""

    process: int
    time_us: int
    key: str
    end: str
    rev: int
    """The revision that the cache shows."""
    objects: tuple[tuple[str, int, str], ...]


class Beginning(NamedTuple):
    """The store before the first call. Files do not have it: `sim.check.beginning` infers it."""

    rev: int = 1
    kvs: tuple[Kv, ...] = ()
    doubt: str = ""
    """Something that the history uses and whose first state is a guess; "" if all is certain."""


@define
class History:
    """Everything recorded in one run."""

    facts: dict[str, Json] = field(factory=dict[str, Json])
    """Seed, options, commit, versions."""
    calls: list[Call] = field(factory=list[Call])
    users: dict[int, str] = field(factory=dict[int, str], kw_only=True)
    """By the number of a call: its user, if that is not root, which may do everything."""
    watchers: list[Watcher] = field(factory=list[Watcher])
    faults: list[Fault] = field(factory=list[Fault])
    caches: list[Cache] = field(factory=list[Cache])
    """The caches of informers that still worked at the end."""
    log: list[Logged] | None = None
    """The committed log, in order and without gaps; None if the run could not read it."""
    healed_us: int = NEVER_US
    """When all faults had ended. From then on the checks expect the cluster to be available."""
    ended_us: int = 0
    beginning: Beginning = field(factory=Beginning, kw_only=True)
