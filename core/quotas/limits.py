"""Limits by prefix: how they are written and stored, and which of them are in force.

A limit is a row of the replicated table `settings`, or a flag of a member. For the same prefix the
row wins. A share refers to the quota of the member that judges a write.
"""

from collections.abc import Mapping
from typing import NamedTuple

from core.management.database import Management
from core.management.tables import Setting
from core.model.settings import NodeConfig
from core.quotas.resources import Resource

LIMITS_MAX = 1_000
"""Limits of a cluster, and limits of a member's flags. The table `settings` has 1,024 rows."""
PREFIX_BYTES_MAX = 256
EACH_RESOURCE = ""
"""Stands in place of a prefix for the limit of each resource."""
UNLIMITED = "unlimited"
UNLIMITED_BYTES = 1 << 62
CROWDED_PERCENT = 80
"""Once live data takes this share of the quota, the largest resources are refused."""
SHARED_PERCENT = 90
"""At this share all are. The rest is for vital resources, updates, deletions and history."""

_EACH_RESOURCE_ROW = "quota.each-resource"
_PREFIX_ROW = "quota.prefix:"
_SIZE_CHARACTERS_MAX = 32
_UNIT_BYTES: dict[str, int] = {"": 1, "b": 1} | {
    letter + suffix: base**power
    for power, letter in enumerate("kmgt", 1)
    for suffix, base in (("", 1000), ("b", 1000), ("i", 1024), ("ib", 1024))
}
_SIZE_ADVICE = f"give a size such as 500MiB, a share of the quota such as 40%, or {UNLIMITED}"


class Limit(NamedTuple):
    """A limit in force."""

    size: str
    """As the operator wrote it."""
    size_bytes: int
    is_replicated: bool

    @property
    def is_unlimited(self) -> bool:
        """Whether it only overrides another limit."""
        return self.size == UNLIMITED


class Limits(NamedTuple):
    """All limits in force on one member."""

    by_prefix: Mapping[bytes, Limit]
    each_resource: Limit | None

    def of_resource(self, resource: Resource) -> Limit | None:
        """Return the limit of each resource, if it applies to this one.

        A limit on exactly its prefix replaces it, so that one resource can get more.
        """
        is_exempt = not resource.name or resource.is_vital or resource.prefix in self.by_prefix
        return None if is_exempt else self.each_resource

    @property
    def add_up(self) -> bool:
        """Whether `shared_limit` is in force: it comes with the limit of each resource."""
        return self.each_resource is not None and not self.each_resource.is_unlimited

    def is_sharing(self, resource: Resource | None) -> bool:
        """Whether `shared_limit` applies to a resource. A limit of its own does not exempt it."""
        if resource is None or not resource.name or resource.is_vital:
            return False
        own = self.by_prefix.get(resource.prefix)
        return self.add_up and not (own is not None and own.is_unlimited)


def shared_limit(live_bytes: int, quota_bytes: int) -> int:
    """Return the size from which a resource is refused, if all keys and leases take `live_bytes`.

    It is the room that is left, so the largest resources stop first and small ones go on.
    """
    if live_bytes < quota_bytes * CROWDED_PERCENT // 100:
        return UNLIMITED_BYTES
    return max(0, quota_bytes * SHARED_PERCENT // 100 - live_bytes)


def limits_in_force(config: NodeConfig, management: Management) -> Limits:
    """Return the limits of a member's flags, overridden by those of the cluster."""
    return limits_of(dict(config.limits), stored_limits(management), config.quota_bytes)


def limits_of(own: Mapping[str, str], stored: Mapping[str, str], quota_bytes: int) -> Limits:
    """Return the limits for these sizes by prefix, of which the stored ones win."""
    found: dict[bytes, Limit] = {}
    for sizes, is_replicated in ((own, False), (stored, True)):
        for prefix, size in sizes.items():
            found[prefix.encode()] = Limit(size, bytes_of(size, quota_bytes), is_replicated)
    each_resource = found.pop(EACH_RESOURCE.encode(), None)
    return Limits(found, each_resource)


def stored_limits(management: Management) -> dict[str, str]:
    """Return the size for each prefix in the table `settings`.

    Rows that this release cannot read are left out: a later one may write other sizes.
    """
    found: dict[str, str] = {}
    for name, size in management.rows(Setting):
        prefix = EACH_RESOURCE if name == _EACH_RESOURCE_ROW else name.removeprefix(_PREFIX_ROW)
        if name == row_name(prefix) and not size_fault(size):
            found[prefix] = size
    return found


def row_name(prefix: str) -> str:
    """Return the name of a limit's row in the table `settings`."""
    return _EACH_RESOURCE_ROW if prefix == EACH_RESOURCE else _PREFIX_ROW + prefix


def prefix_fault(prefix: str) -> str:
    """Return why a prefix cannot have a limit; "" if it can."""
    if not prefix:
        return "the prefix is empty: give one such as /registry/example.com/"
    if not prefix.isprintable():
        return "a prefix must be UTF-8 text without control characters"
    if len(prefix.encode()) > PREFIX_BYTES_MAX:
        return f"a prefix has {PREFIX_BYTES_MAX} bytes at most"
    return ""


def size_fault(size: str) -> str:
    """Return why a text is not the size of a limit; "" if it is one."""
    if size == UNLIMITED:
        return ""
    if (parts := _parsed(size)) is None:
        return _SIZE_ADVICE
    numerator, denominator, unit = parts
    if unit == "%":
        return "" if 0 < numerator <= 100 * denominator else "give a share above 0% and up to 100%"
    if not 0 < numerator * _UNIT_BYTES[unit] // denominator < UNLIMITED_BYTES:
        return f"give a size from 1 byte to 4 million TiB, or {UNLIMITED}"
    return ""


def bytes_of(size: str, quota_bytes: int) -> int:
    """Return a size without a `size_fault` in bytes, 1 at least."""
    if (parts := _parsed(size)) is None:
        return UNLIMITED_BYTES
    numerator, denominator, unit = parts
    if unit == "%":
        return max(1, numerator * quota_bytes // (100 * denominator))
    return numerator * _UNIT_BYTES[unit] // denominator


def size_text(size_bytes: int, *, keeps_zero: bool = False) -> str:
    """Return a size for people, such as "1.5 GiB" or "2 GiB"; with `keeps_zero` "2.0 GiB"."""
    power = min(max(size_bytes.bit_length() - 1, 0) // 10, 4)
    whole, tenths = divmod((size_bytes * 10 + (1 << 10 * power) // 2) >> 10 * power, 10)
    number = f"{whole}.{tenths}" if tenths or (keeps_zero and power) else str(whole)
    return f"{number} {('B', 'KiB', 'MiB', 'GiB', 'TiB')[power]}"


def _parsed(size: str) -> tuple[int, int, str] | None:
    """Return numerator, denominator and unit of a decimal number with a unit."""
    if len(size) > _SIZE_CHARACTERS_MAX or not size.isascii():
        return None
    unit = size.lstrip("0123456789.")
    whole, _, fraction = size.removesuffix(unit).partition(".")
    unit = unit.removeprefix(" ").lower()
    if not (whole and (whole + fraction).isdecimal() and (unit == "%" or unit in _UNIT_BYTES)):
        return None
    return int(whole + fraction), 10 ** len(fraction), unit
