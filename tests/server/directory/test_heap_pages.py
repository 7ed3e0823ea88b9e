"""Fetching the heap's pages ahead changes no data, and leaves no thread and no memory behind."""

import subprocess
import sys

LOAD = """
import threading
from server.directory.heap_pages import STEP_BYTES, STORE_BYTES_MIN, fetched_ahead

def resident():
    with open("/proc/self/status") as lines:
        return next(int(line.split()[1]) << 10 for line in lines if line.startswith("VmRSS"))

before = resident()
with fetched_ahead(STORE_BYTES_MIN):
    values = [b"%01000d" % n for n in range(70_000)]
    print(threading.active_count())
print(threading.active_count(), resident() - before < 1.5 * STEP_BYTES)
print(all(value == b"%01000d" % n for n, value in enumerate(values)))
with fetched_ahead(STORE_BYTES_MIN - 1):
    print(threading.active_count())
"""


def test_a_large_load_has_a_second_thread_and_returns_the_unused_pages() -> None:
    done = subprocess.run([sys.executable, "-c", LOAD], capture_output=True, text=True, check=True)
    assert done.stdout == "2\n1 True\nTrue\n1\n"
