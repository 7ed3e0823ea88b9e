"""A thread that a disk blocks is reported once; one that merely does much I/O is not."""

import json
import threading
from pathlib import Path

from net.observe.telemetry import Logger, Sink
from server.process.blocked_threads import BlockedThreads


def test_only_a_thread_that_stays_in_one_wait_for_io_is_blocked(tmp_path: Path) -> None:
    lines: list[str] = []
    threads = BlockedThreads(Logger(Sink(lines.append, lambda: 0)), tmp_path)
    status = tmp_path / str(threading.main_thread().native_id) / "status"
    status.parent.mkdir()
    seen = []
    for state, waits in (("S", 1), ("S", 1), ("D", 2), ("D", 3), ("D", 3), ("D", 3), ("R", 4)):
        status.write_text(f"State:\t{state} (...)\nvoluntary_ctxt_switches:\t{waits}\n")
        threads.look()
        seen.append(threads.is_blocked)
    assert seen == [False, False, False, False, True, True, False]
    assert [json.loads(line)["level"] for line in lines] == ["error", "info"]
