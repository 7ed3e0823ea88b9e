"""The types of the watch hub: streams, watchers, groups of watchers, and messages."""

from typing import NamedTuple

from attrs import define, field

from core.model.records import Version, record_of, varint


class WatchCreate(NamedTuple):
    """A request to watch [key, range_end). Id 0 requests the next free one."""

    key: bytes
    range_end: bytes = b""
    start_revision: int = 0
    progress_notify: bool = False
    no_put: bool = False
    no_delete: bool = False
    prev_kv: bool = False
    watch_id: int = 0
    fragment: bool = False


class Created(NamedTuple):
    """The watcher was created; its events follow."""

    revision: int
    watch_id: int


class NotCreated(NamedTuple):
    """The request was refused: created and cancelled in one message, with id -1."""

    revision: int
    reason: str


class Canceled(NamedTuple):
    """The watcher was cancelled by the client."""

    revision: int
    watch_id: int


class Compacted(NamedTuple):
    """The watcher was cancelled: its next revision is compacted. Header revision 0, as in etcd."""

    watch_id: int
    compact_revision: int


class Events(NamedTuple):
    """Serialised events of whole revisions; `fragment`: more events of the last one follow."""

    revision: int
    watch_id: int
    events: bytes
    event_count: int
    fragment: bool


class Progress(NamedTuple):
    """Every event up to `revision` has been sent; id -1 stands for all watchers of the stream."""

    revision: int
    watch_id: int


Message = Created | NotCreated | Canceled | Compacted | Events | Progress


@define(eq=False)
class WatchStream:
    """One Watch RPC: its watchers by id; `blocked` while its connection takes no more data."""

    watchers: "dict[int, Watcher]" = field(factory=lambda: dict[int, Watcher]())
    next_id: int = 0
    blocked: bool = False
    progress_at_ms: int = 0
    wants_leader: bool = False
    """Whether the stream ends once there was no leader for long (`hasleader` metadata)."""
    token: object = None
    """The shell's identifier of the stream."""
    owes_progress: bool = field(default=False, init=False)
    """Whether a progress request waits for watchers that catch up."""


@define(eq=False)
class Watcher:
    """One watcher. `next`: the first revision that it was not sent; may lag while it is synced."""

    stream: WatchStream
    id: int
    group: "Group"
    start: int
    next: int
    want: WatchCreate
    synced: bool = True
    compacted: bool = False
    quiet: bool = True
    """Whether it got no event since the last progress tick."""


class Flavour(NamedTuple):
    """The options of a watcher that change its events' bytes."""

    prev_kv: bool
    no_put: bool
    no_delete: bool


@define(eq=False)
class Group:
    """All watchers of one range: each change is matched once for all of them."""

    key: bytes
    range_end: bytes
    synced: "dict[Watcher, None]" = field(factory=dict[Watcher, None])
    unsynced: "dict[Watcher, None]" = field(factory=dict[Watcher, None])
    prev_kv_count: int = field(default=0, init=False)
    """How many of them want previous values; at 0 those are not looked up."""


class Change(NamedTuple):
    """A change for watchers, and the key's version before it, if wanted and not compacted."""

    version: Version
    previous: Version | None


def event_bytes(change: Change, prev_kv: bool) -> bytes:
    """Return one mvccpb.Event as field 11 of a WatchResponse."""
    version, previous = change
    body = version.framed
    if version.version == 0:
        body = b"\x08\x01" + body
    if prev_kv and previous is not None:
        record = record_of(previous.framed)
        body += b"\x1a" + varint(len(record)) + record
    return b"\x5a" + varint(len(body)) + body


def is_wanted(version: Version, flavour: Flavour) -> bool:
    """Whether a watcher's filters let a change through."""
    return not (flavour.no_delete if version.version == 0 else flavour.no_put)
