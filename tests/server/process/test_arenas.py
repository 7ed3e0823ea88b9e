"""What one thread of a member has allocated, another one can use again."""

import platform
import subprocess
import sys

import pytest

REPLACE = """
import sys, threading
from server.process.arenas import share_heap

def resident():
    with open("/proc/self/status") as lines:
        return next(int(line.split()[1]) << 10 for line in lines if line.startswith("VmRSS"))

if sys.argv[1] == "True":
    share_heap()
values = []
loader = threading.Thread(target=lambda: values.extend(b"%04000d" % n for n in range(4000)))
loader.start()
loader.join()
before = resident()
for n in range(3999):
    values[n] = b"%04000d" % n
print(resident() - before < 4 << 20)
"""


@pytest.mark.skipif(platform.libc_ver()[0] != "glibc", reason="arenas are glibc's")
@pytest.mark.parametrize("is_shared", [True, False])
def test_replaced_values_of_a_thread_take_no_further_memory_in_a_shared_heap(is_shared) -> None:
    command = [sys.executable, "-c", REPLACE, str(is_shared)]
    done = subprocess.run(command, capture_output=True, text=True, check=True)
    assert done.stdout == f"{is_shared}\n"
