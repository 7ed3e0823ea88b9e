"""What each resource holds, and who writes to it: the figures of `trine top`, as values.

They travel as JSON, under the rules of `server/doctor/facts.py`. They have prefixes of keys and
names of managers, but no value and no name of an object.
"""

from collections.abc import Callable, Mapping
from typing import Final, NamedTuple


class Row(NamedTuple):
    """One resource of Kubernetes, or other keys with a common prefix."""

    prefix: str = ""
    name: str = ""
    """As kubectl takes it; empty if the keys are not Kubernetes'."""
    root: str = ""
    """The `--etcd-prefix` of its kube-apiserver, with a slash at the end."""
    keys: int = 0
    live_bytes: int = 0
    old_versions: int = 0
    old_bytes: int = 0
    writes: int = 0
    """Puts and deleted keys within `Activity.window_ms`."""
    written_bytes: int = 0
    watchers: int = 0
    limit_bytes: int = 0
    """The limit of exactly this prefix; 0 without one."""
    writers: tuple[str, ...] = ()
    """The managers of a sample of those writes, the most frequent first."""

    @property
    def size_bytes(self) -> int:
        """What it takes of the quota."""
        return self.live_bytes + self.old_bytes


class Limit(NamedTuple):
    """A limit on a prefix or a resource, with its use."""

    prefix: str | None
    """None if the reader may not see it."""
    used_bytes: int
    limit_bytes: int
    refused: int = 0
    """Writes that the examining member has refused for it since its start."""
    is_lowered: bool = False
    """Whether all resources together have lowered it, so that a higher setting has no effect."""


class Rewritten(NamedTuple):
    """A single key that has been rewritten fast for some time."""

    prefix: str | None
    """That of its resource; None if the reader may not see it."""
    writes_per_s: int
    bytes_per_s: int
    writer: str = ""


class Activity(NamedTuple):
    """The figures of one member. Each member applies all writes, so they are the cluster's."""

    member: str
    revision: int
    quota_bytes: int
    used_bytes: int
    window_ms: int
    """The time up to now that the numbers of writes cover; a second at least."""
    total: Row
    rows: tuple[Row, ...] = ()
    """The leading ones by each of `ORDERS`."""
    resources: int = 0
    """How many rows there would be in all."""
    limits: tuple[Limit, ...] = ()
    """The fullest first."""
    rewritten: tuple[Rewritten, ...] = ()
    is_complete: bool = True
    """False while the member counts its keys anew: sizes may be too low."""
    members: int = 1
    members_asked: int = 1
    """How many members have told their watchers."""

    def per_s(self, number: int) -> float:
        """Return writes or their bytes as a rate."""
        return number * 1000 / max(self.window_ms, 1)

    def without_names(self) -> "Activity":
        """Return what a client may see that is not root: totals, and the worst of each trouble."""
        return self._replace(
            rows=(),
            limits=tuple(each._replace(prefix=None) for each in self.limits[:1]),
            rewritten=tuple(each._replace(prefix=None, writer="") for each in self.rewritten[:1]),
        )


ORDERS: Final[Mapping[str, Callable[[Row], float]]] = {
    "size": lambda row: row.size_bytes,
    "keys": lambda row: row.keys,
    "old": lambda row: row.old_versions,
    "writes": lambda row: row.writes,
    "bytes": lambda row: row.written_bytes,
    "watchers": lambda row: row.watchers,
    "limit": lambda row: row.live_bytes / row.limit_bytes if row.limit_bytes > 0 else 0,
}
"""What rows can be sorted by, the largest first."""
