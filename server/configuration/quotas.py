"""The flags for limits by prefix, and for keeping room below the quota."""

from attrs import frozen

from core.quotas.limits import EACH_RESOURCE, LIMITS_MAX, prefix_fault, size_fault
from net.observe.excerpts import excerpt
from server.configuration.parsing import Reader


@frozen
class Quotas:
    """What a member does beyond etcd's quota; by default nothing."""

    limits: tuple[tuple[str, str], ...] = ()
    """(prefix, size), as `core.model.settings.NodeConfig` takes them."""
    compacts_for_room: bool = False
    disarms_nospace: bool = False


def quotas(read: Reader) -> Quotas:
    """Return the settings. Errors go to `read`."""
    limits = _prefix_limits(read)
    if size := read.text("quota-each-resource").strip():
        limits[EACH_RESOURCE] = size
        if fault := size_fault(size):
            read.wrong("quota-each-resource", fault)
    return Quotas(
        tuple(limits.items()), read.truth("quota-auto-compaction"), read.truth("quota-auto-disarm")
    )


def _prefix_limits(read: Reader) -> dict[str, str]:
    limits: dict[str, str] = {}
    items = read.items("quota-prefix")
    if len(items) > LIMITS_MAX:
        read.wrong("quota-prefix", f"give {LIMITS_MAX} limits at most")
        return limits
    for item in items:
        prefix, equals, size = (part.strip() for part in item.rpartition("="))
        if not equals:
            fault = "write PREFIX=SIZE, such as /registry/example.com/=500MiB"
        elif prefix in limits:
            fault = "its prefix is given twice"
        else:
            fault = prefix_fault(prefix) or size_fault(size)
        if fault:
            read.wrong("quota-prefix", f'in "{excerpt(item)}": {fault}')
        limits[prefix] = size
    return limits
