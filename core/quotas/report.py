"""What a member tells of its counts and limits. Sizes are those of the quota's account."""

from typing import NamedTuple


class Count(NamedTuple):
    """The keys of one resource or prefix, and the writes to them."""

    keys: int = 0
    live_bytes: int = 0
    """The keys with their newest versions: what a limit bounds."""
    old_versions: int = 0
    """Replaced versions and tombstones that are not compacted."""
    old_bytes: int = 0
    writes: int = 0
    """Puts and deleted keys that this member has applied since it started."""
    written_bytes: int = 0
    """The versions and tombstones that those writes made."""


class LimitUse(NamedTuple):
    """A limit with its use, `count.live_bytes`. It refuses once that reaches `limit_bytes`."""

    prefix: bytes
    limit_bytes: int
    count: Count  # type: ignore[assignment]  # hides tuple.count, which no caller needs
    size: str
    """As the operator wrote it, such as "40%"."""
    is_each_resource: bool
    """Whether it is the limit of each resource, which has a row for every resource."""
    is_replicated: bool
    """False if it comes from this member's flags."""
    refused: int
    """Writes that this member has refused for it."""
    is_lowered: bool = False
    """Whether `limit_bytes` is the limit that resources share near the quota, not `size`."""


class Report(NamedTuple):
    """The counts of one member, by ascending prefix. A limit that is "unlimited" has no row."""

    is_complete: bool
    """False while keys are counted anew: after a start, a snapshot, or a limit on a new prefix.

    Counts may be too low until then.
    """
    resources: dict[bytes, Count]
    """By `core.quotas.resources.Resource.prefix`."""
    others: Count
    """The resources beyond the most that are counted apart."""
    limits: list[LimitUse]
