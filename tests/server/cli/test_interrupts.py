"""Ctrl+C ends a command at any moment of a request: a move must get to take its fence back."""

import subprocess
import sys

from jepsen.environment.ports import free_ports
from tests.support.sources import CHECKOUT

INTERRUPTED = """
import faulthandler, sys
from server.client.calls import Access, connected

def interrupt(frame, event, _):
    # gRPC has begun the call, and not yet the thread that takes its result.
    if frame.f_code.co_name == "_run_channel_spin_thread":
        raise KeyboardInterrupt

faulthandler.dump_traceback_later(30, exit=True)
try:
    with connected(Access((sys.argv[1],), None, None, None, 1), sys.argv[1]) as member:
        sys.settrace(interrupt)
        member.ask("Maintenance/Status", b"", bytes)
except KeyboardInterrupt:
    print("broken off")
"""


def test_an_interrupt_inside_grpc_reaches_the_command() -> None:
    words = [sys.executable, "-c", INTERRUPTED, f"http://127.0.0.1:{free_ports(1)[0]}"]
    done = subprocess.run(words, cwd=CHECKOUT, capture_output=True, text=True, check=False)
    assert (done.returncode, done.stdout) == (0, "broken off\n"), done.stderr
