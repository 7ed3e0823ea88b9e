"""Reads how much memory this process may use, and calculates how much a quota needs.

Rule: all uncompacted state is held in memory, so a quota needs that much memory. This file reads
the limits of the machine and of the control groups, and does the calculation;
`server/configuration/preflight.py` decides. A quota needs its own size (keys, values, versions and
leases with their measured overhead), a fifth more for fragmentation and for responses in progress,
and the memory of an idle member.
"""

from __future__ import annotations

import os
from typing import Final, NamedTuple

import attrs

from core.quotas.limits import size_text as rounded_size

IDLE_BYTES: Final = 96 << 20  # the interpreter, the libraries, buffers of the journal and the store
SLACK_DIVISOR: Final = 5
NEAR_LIMIT_PERCENT: Final = 90
_UNLIMITED_BYTES: Final = 1 << 60  # control groups write "no limit" as a number near 2^63 too
_CGROUP_ROOT: Final = "/sys/fs/cgroup"


@attrs.frozen
class MemoryLimit:
    """The smallest limit that holds for this process, and what imposes it."""

    bytes: int
    source: str
    is_soft: bool = attrs.field(default=False, eq=False)
    """Whether the kernel throttles a process above the limit, instead of killing it."""
    group: str = attrs.field(default="", eq=False)
    """The directory of its control group; "" for the machine."""


class MemoryUse(NamedTuple):
    """How much of a limit is used by all processes under it, without cache that can be dropped."""

    used_bytes: int = 0
    limit_bytes: int = 0
    source: str = ""

    @property
    def percent(self) -> int:
        """The share of the limit; 0 without one."""
        return self.used_bytes * 100 // self.limit_bytes if self.limit_bytes else 0


def needed_bytes(quota_bytes: int) -> int:
    """Return the memory that a member needs to fill this quota."""
    return quota_bytes + quota_bytes // SLACK_DIVISOR + IDLE_BYTES


def quota_most_bytes(limit_bytes: int) -> int:
    """Return the largest quota that fits into this much memory; 0 if not even an idle member does.

    `needed_bytes(quota_most_bytes(n)) <= n` for every n of at least IDLE_BYTES.
    """
    return max(0, limit_bytes - IDLE_BYTES) * SLACK_DIVISOR // (SLACK_DIVISOR + 1)


def memory_limit(
    proc: str = "/proc", cgroup: str = _CGROUP_ROOT, *, is_hard: bool = False
) -> MemoryLimit | None:
    """Return the memory limit of this process, None if the system does not provide one.

    With `is_hard` soft limits, above which a process is throttled, are ignored.
    """
    limits = [*_machine(proc), *_groups(proc, cgroup)]
    counted = [limit for limit in limits if not (is_hard and limit.is_soft)]
    return min(counted, key=lambda limit: limit.bytes) if counted else None


def memory_use(proc: str = "/proc", cgroup: str = _CGROUP_ROOT) -> MemoryUse:
    """Return the use of the limit that is nearest; zeros if the system tells none."""
    machine = _numbers(os.path.join(proc, "meminfo"), "MemTotal:", "MemAvailable:")
    total_kib, available_kib = machine if len(machine) == 2 else (0, 0)
    uses = [MemoryUse((total_kib - available_kib) << 10, total_kib << 10, "this machine")]
    for limit in _groups(proc, cgroup):
        uses.append(MemoryUse(_group_bytes(limit.group), limit.bytes, limit.source))
    return max(uses, key=lambda use: use.percent)


def resident_bytes() -> int:
    """Return the resident memory of this process; 0 if the system does not tell."""
    pages = sum(int(line.split()[1]) for line in _lines("/proc/self/statm"))
    return pages * os.sysconf("SC_PAGE_SIZE")


def size_text(size_bytes: int) -> str:
    """Return a measured size, always with its tenths: `8.0 GiB`."""
    return rounded_size(int(size_bytes), keeps_zero=True)


def _machine(proc: str) -> list[MemoryLimit]:
    for line in _lines(os.path.join(proc, "meminfo")):
        if line.startswith("MemTotal:"):
            return [MemoryLimit(int(line.split()[1]) * 1024, "this machine")]
    return []


def _groups(proc: str, root: str) -> list[MemoryLimit]:
    """Read the limits of the control groups this process is in, and of those around them."""
    limits: list[MemoryLimit] = []
    for line in _lines(os.path.join(proc, "self", "cgroup")):
        number, controllers, path = line.rstrip("\n").split(":", 2)
        if number == "0" and not controllers:
            limits += _walk(root, path, "memory.max")
            limits += _walk(root, path, "memory.high", is_soft=True)
        elif "memory" in controllers.split(","):
            limits += _walk(os.path.join(root, "memory"), path, "memory.limit_in_bytes")
    return limits


def _walk(root: str, path: str, file: str, *, is_soft: bool = False) -> list[MemoryLimit]:
    """Read a file of a control group and of all visible groups above it.

    The path of a group outside of the process's namespace begins with `/..`. It is visible if the
    mount contains the common parent; otherwise the root is the nearest visible group.
    """
    limits: list[MemoryLimit] = []
    # An absolute path ends at its root, however often it goes up.
    inside = os.path.normpath(f"/{path.lstrip('/')}").lstrip("/")
    directory = os.path.normpath(os.path.join(root, inside))
    while directory == root or directory.startswith(root + os.sep):
        name = os.path.join(directory, file)
        for line in _lines(name)[:1]:
            text = line.strip()
            if text.isdecimal() and int(text) < _UNLIMITED_BYTES:
                source = f"the control group ({name})"
                limits.append(MemoryLimit(int(text), source, is_soft=is_soft, group=directory))
        if directory == root:
            break
        directory = os.path.dirname(directory)
    return limits


def _group_bytes(group: str) -> int:
    """Return what a control group uses, of version 2 or 1.

    Cached files fill every group up to its limit, and the kernel drops them before it kills.
    """
    for file, caches in (
        ("memory.current", ("active_file ", "inactive_file ", "slab_reclaimable ")),
        ("memory.usage_in_bytes", ("total_active_file ", "total_inactive_file ")),
    ):
        if lines := _lines(os.path.join(group, file)):
            cached_bytes = sum(_numbers(os.path.join(group, "memory.stat"), *caches))
            return max(0, int(lines[0]) - cached_bytes)
    return 0


def _numbers(path: str, *names: str) -> list[int]:
    """Return the numbers that follow these names at the beginning of a file's lines."""
    return [int(line.split()[1]) for line in _lines(path) if line.startswith(names)]


def _lines(path: str) -> list[str]:
    """Return the lines of a file; none if it does not exist, as on some systems."""
    try:
        with open(path, encoding="ascii", errors="replace") as file:
            return file.readlines()
    except OSError:
        return []
