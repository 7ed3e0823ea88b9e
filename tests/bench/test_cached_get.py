"""The generator's GETs pass on a member, and fail on one whose progress answers run ahead."""

import shutil
import sys
from pathlib import Path

import pytest

from jepsen.environment.ports import free_ports
from tests.bench.generator import Generator, Sample
from tests.bench.servers import Kind, Place, Server, trine

pytestmark = [
    pytest.mark.slow,
    pytest.mark.skipif(shutil.which("c++") is None, reason="no C++ compiler"),
]

AHEAD = """
import sys
from core.watch.hub import Progress, WatchHub
from server.main import main

def ahead(hub, state, stream):
    hub.queue_message(stream, Progress(state.revision + 1_000, -1))

WatchHub.request_progress = ahead
sys.exit(main())
"""


def gets_of(kind: Kind, home: Path) -> Sample:
    generator, server = Generator(), Server(kind, Place(home / "member", *free_ports(2)))
    server.start()
    try:
        server.wait_until_serving(generator)
        return generator.run("cached-get", **server.target, writes=100, warmup=0, seconds=2)
    finally:
        server.stop()


def test_a_member_answers_every_get_and_every_progress_request(tmp_path: Path) -> None:
    sample = gets_of(trine(), tmp_path)
    assert (sample.errors, sample.first_error) == (0, "")
    assert sample["requests"] > 0
    assert sample["progress_answers"] > 0


def test_a_progress_answer_that_overtakes_events_is_an_error(tmp_path: Path) -> None:
    kind = Kind("ahead", lambda place: [sys.executable, "-c", AHEAD, "serve", *place.flags])
    found = gets_of(kind, tmp_path).first_error
    assert found in ("watch: went past an event", "event: repeated or out of order")
