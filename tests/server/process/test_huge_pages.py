"""A large heap moves into huge pages, keeps its data, and hardly grows."""

import json
import platform
import re
import subprocess
import sys

import pytest

from server.process.huge_pages import is_left_to_processes

PROGRAM = """
import json, mmap, sys, threading
from server.process.huge_pages import CHANGES_MIN, HugePages, heap_bytes

values = [b"%01000d" % n for n in range(int(sys.argv[1]))]
sparse = mmap.mmap(-1, 64 << 20, flags=mmap.MAP_PRIVATE)
for at in range(0, len(sparse), 1 << 20):
    sparse[at] = 1
pages, sizes = HugePages(), [heap_bytes()]
for changes in (CHANGES_MIN - 1, CHANGES_MIN):
    pages.tick(changes)
    for thread in threading.enumerate()[1:]:
        thread.join()
    sizes.append(heap_bytes())
assert all(value == b"%01000d" % n for n, value in enumerate(values))
print(json.dumps([[size >> 20 for size in each] for each in sizes]))
"""
KERNEL = tuple(map(int, re.findall(r"\d+", platform.release())[:2]))
needs_choice = pytest.mark.skipif(
    KERNEL < (6, 1) or not is_left_to_processes(), reason="needs huge pages set to madvise"
)


def sizes_mib(values: int) -> list[list[int]]:
    """Return small and huge pages: at first, after too few changes, and after enough."""
    return json.loads(subprocess.check_output([sys.executable, "-c", PROGRAM, str(values)]))


@needs_choice
def test_a_large_heap_moves_after_enough_changes_and_untouched_pages_stay_absent() -> None:
    before, quiet, after = sizes_mib(120_000)
    assert (before[1], quiet[1]) == (0, 0)
    # How many huge pages the kernel finds depends on the machine's other work.
    assert after[1] > 0
    assert sum(after) <= sum(before) + 4


@needs_choice
def test_a_small_heap_stays_in_small_pages() -> None:
    assert [huge for _, huge in sizes_mib(20_000)] == [0, 0, 0]


@pytest.mark.parametrize(
    ("enabled", "size_bytes", "due"),
    [
        ("always [madvise] never", 2 << 20, True),
        ("[always] madvise never", 2 << 20, False),
        ("always madvise [never]", 2 << 20, False),
        ("always [madvise] never", 512 << 20, False),
    ],
)
def test_the_setting_of_the_kernel_is_respected(enabled, size_bytes, due, tmp_path) -> None:
    assert not is_left_to_processes(tmp_path)
    (tmp_path / "enabled").write_text(f"{enabled}\n")
    (tmp_path / "hpage_pmd_size").write_text(f"{size_bytes}\n")
    assert is_left_to_processes(tmp_path) == due
