"""An attack on a member does not slow down the clients that only read.

The bound: the 99th percentile of a get is at most twice what it is while a decoy is attacked in the
same way, or 2 ms above it, whichever is more. The decoy makes the machine as busy. Since others use
the machine too, the best of a few windows counts. The member's memory is bounded as well.
"""

import os
import signal
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from threading import Event, Thread

import pytest

from tests.attack.bystander import Bystander, attacking, side_by_side
from tests.attack.flood import KINDS
from tests.support.members import Member, running, trine

pytestmark = pytest.mark.full

GETS = 100
WINDOWS = 5
SLACK_MS = 2
SHORT_SLACK_MS = 8
"""With only a hundred gets, each time slice of other processes on the machine would show."""
RSS_BYTES_MAX = 64 << 20
"""How much a member's memory may grow during all attacks."""


def rss_bytes(member: Member) -> int:
    """The member's resident memory."""
    for line in Path(f"/proc/{member.pid}/status").read_text().splitlines():
        if line.startswith("VmRSS:"):
            return int(line.split()[1]) << 10
    raise AssertionError("no VmRSS")


@pytest.fixture(scope="module")
def member(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Member]:
    with running(trine(tmp_path_factory.mktemp("attacked") / "data")) as made:
        yield made


def port_of(member: Member) -> int:
    return int(member.endpoint.rpartition(":")[2])


def feel(
    member: Member, kind: str, *, gets: int, windows: int, slack_ms: float
) -> tuple[float, float]:
    """Return the p99 with the decoy and with the member attacked, of the best pair of windows."""
    bystander = Bystander(port_of(member))
    pairs: list[tuple[float, float]] = []
    with side_by_side(member.pid), closing(bystander):
        for _ in range(windows):
            with attacking(kind):
                bystander.p99_ms(10)
                quiet = bystander.p99_ms(gets)
            with attacking(kind, port_of(member)):
                bystander.p99_ms(10)
                attacked = bystander.p99_ms(gets)
            pairs.append((quiet, attacked))
            if attacked <= allowed_ms(quiet, slack_ms):
                break
    best = min(pairs, key=lambda pair: pair[1] - allowed_ms(pair[0], slack_ms))
    print(f"{kind}: decoy {best[0]:.2f} ms, member {best[1]:.2f} ms, of {len(pairs)} windows")
    return best


def allowed_ms(quiet_ms: float, slack_ms: float) -> float:
    return max(2 * quiet_ms, quiet_ms + slack_ms)


@pytest.mark.parametrize("kind", KINDS)
def test_a_bystander_hardly_notices(member: Member, kind: str) -> None:
    before = rss_bytes(member)
    quiet, attacked = feel(member, kind, gets=GETS, windows=WINDOWS, slack_ms=SHORT_SLACK_MS)
    assert attacked <= allowed_ms(quiet, SHORT_SLACK_MS), (quiet, attacked)
    assert rss_bytes(member) - before < RSS_BYTES_MAX


@pytest.mark.slow
@pytest.mark.parametrize("kind", KINDS)
def test_a_bystander_hardly_notices_for_long(member: Member, kind: str) -> None:
    feel(member, kind, gets=2_000, windows=1, slack_ms=SLACK_MS)
    before = rss_bytes(member)
    quiet, attacked = feel(member, kind, gets=20_000, windows=5, slack_ms=SLACK_MS)
    assert attacked <= allowed_ms(quiet, SLACK_MS), (quiet, attacked)
    assert rss_bytes(member) - before < RSS_BYTES_MAX // 4, "it goes on growing"


def test_the_measure_finds_a_member_that_stops_for_15_ms_at_times(member: Member) -> None:
    bystander = Bystander(port_of(member))
    bystander.p99_ms(10)
    quiet = min(bystander.p99_ms(50) for _ in range(3))
    over = Event()
    stalling = Thread(target=stall, args=(member.pid, over))
    stalling.start()
    try:
        stalled = max(bystander.p99_ms(50) for _ in range(3))
    finally:
        over.set()
        stalling.join()
        bystander.close()
    assert stalled > max(10.0, quiet)


def stall(pid: int, over: Event) -> None:
    """Stop a process for 15 ms, let it run for 15 ms, and so on."""
    while not over.is_set():
        os.kill(pid, signal.SIGSTOP)
        over.wait(0.015)
        os.kill(pid, signal.SIGCONT)
        over.wait(0.015)
