"""Moves the heap of a large member into transparent huge pages, in a thread.

A write touches a dozen places all over the heap, and with small pages most of them miss the TLB.
Only resident ranges are moved, so memory hardly grows. `MADV_HUGEPAGE` is not used:
with it the event loop's own page faults would wait for the kernel to compact memory.

This acts only where the kernel leaves the choice to the process (`madvise`), from Linux 6.1 on.
"""

import ctypes
import mmap
import threading
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Final

from net.observe.telemetry import SILENT, Logger

HEAP_BYTES_MIN: Final = 96 << 20
"""A smaller heap stays as it is."""
GROWTH_BYTES_MIN: Final = 16 << 20
"""Another pass runs only if the memory in small pages has grown by this much."""
CHANGES_MIN: Final = 10_000
"""Number of changes between two checks of the heap, so that an idle member starts no thread."""

_SETTINGS: Final = Path("/sys/kernel/mm/transparent_hugepage")
_HUGE_BYTES: Final = 2 << 20
_ABSENT_PAGES_MAX: Final = 16
"""How many of 512 small pages may be absent: Python leaves the edges of its arenas untouched."""
_MADV_COLLAPSE: Final = 25


class HugePages:
    """Moves the heap into huge pages whenever it has grown."""

    def __init__(self, log: Logger = SILENT) -> None:
        self._log = log
        self._is_wanted = is_left_to_processes()
        self._change_count = 0
        self._left_bytes = 0
        """Bytes in small pages after the last pass, or fewer if they were freed since."""
        self._thread: threading.Thread | None = None

    def tick(self, change_count: int) -> None:
        """Start a pass if enough has changed. `change_count` includes those loaded at the start."""
        if not self._is_wanted or abs(change_count - self._change_count) < CHANGES_MIN:
            return
        if self._thread is None or not self._thread.is_alive():
            self._change_count = change_count
            self._thread = threading.Thread(
                target=self._collapse_if_grown, name="trine-pages", daemon=True
            )
            self._thread.start()

    def _collapse_if_grown(self) -> None:
        """Pass over the heap if it is large and has grown. Blocks meanwhile."""
        try:
            small_bytes, huge_bytes = heap_bytes()
            is_large = small_bytes + huge_bytes >= HEAP_BYTES_MIN
            if is_large and small_bytes >= self._left_bytes + GROWTH_BYTES_MIN:
                _collapse()
                self._left_bytes, _ = heap_bytes()
            else:
                self._left_bytes = min(self._left_bytes, small_bytes)
        except OSError as error:
            self._log.debug("cannot read the memory map; the pages stay small", error=str(error))


def is_left_to_processes(settings: Path = _SETTINGS) -> bool:
    """Whether the kernel gives huge pages of 2 MiB only to processes that ask for them."""
    try:
        size_bytes = int((settings / "hpage_pmd_size").read_text())
        return size_bytes == _HUGE_BYTES and "[madvise]" in (settings / "enabled").read_text()
    except OSError:
        return False


def heap_bytes() -> tuple[int, int]:
    """Return the anonymous memory of this process in small, and in huge pages. Raises OSError."""
    lines = Path("/proc/self/smaps_rollup").read_text().splitlines()[1:]
    sizes = {name: int(kib) << 10 for name, kib, _ in map(str.split, lines)}
    return sizes["Anonymous:"] - sizes["AnonHugePages:"], sizes["AnonHugePages:"]


def _collapse() -> None:
    libc = ctypes.CDLL(None)
    libc.mincore.argtypes = [ctypes.c_size_t, ctypes.c_size_t, ctypes.c_char_p]
    libc.madvise.argtypes = [ctypes.c_size_t, ctypes.c_size_t, ctypes.c_int]
    pages = _HUGE_BYTES // mmap.PAGESIZE
    for stretches in _mappings():
        present = ctypes.create_string_buffer(len(stretches) * pages)
        if libc.mincore(stretches.start, len(stretches) * _HUGE_BYTES, present):
            continue  # A part of it was unmapped meanwhile, or a filter forbids the call.
        flags = present.raw
        for number, address in enumerate(stretches):
            if flags.count(0, number * pages, (number + 1) * pages) <= _ABSENT_PAGES_MAX:
                began = time.thread_time()
                # A failure only leaves the pages small.
                libc.madvise(address, _HUGE_BYTES, _MADV_COLLAPSE)
                # A collapse blocks the event loop if it touches these pages. Pausing for as long
                # as the call took limits that to half of the time.
                time.sleep(time.thread_time() - began)


def _mappings() -> Iterator[range]:
    """Yield, for each anonymous and writable mapping, the addresses of its aligned 2 MiB."""
    for line in Path("/proc/self/maps").read_text(errors="replace").splitlines():
        addresses, rights, _, _, _, *name = line.split()
        if rights == "rw-p" and name in ([], ["[heap]"]):
            begin, end = (int(each, 16) for each in addresses.split("-"))
            if found := range(begin + -begin % _HUGE_BYTES, end - _HUGE_BYTES + 1, _HUGE_BYTES):
                yield found
