"""A member with a bug; arguments: the name of the bug, then those of `trine`.

There is one for each verdict of the fuzzer. Most strike at Health.List, which only the fuzzer's
requests call, and which is early in the tour.
"""

import signal
import sys
import time
from collections.abc import Callable

from attrs import evolve

from core.apply import machine
from net.etcd import services
from net.http2.stream import Kind
from server.http.endpoint import HttpEndpoint
from server.main import main
from tests.entrances.cluster import RUNAWAY_BYTES
from tests.entrances.writer import PREFIX

STALL_S = 3_600


def _at_health_list(strike: Callable[[], object]) -> None:
    def begin(*arguments: object) -> None:
        strike()
        services.Services.administer(*arguments)

    services._PATHS["/grpc.health.v1.Health/List"] = (Kind.UNARY, begin)


def raises_in_apply() -> None:
    """The state machine cannot revoke a lease."""
    machine.apply_revoke = lambda *_: 1 // 0


def raises_at_the_edge() -> None:
    """A handler raises."""
    _at_health_list(lambda: 1 // 0)


def stalls() -> None:
    """A handler blocks the event loop."""
    _at_health_list(lambda: time.sleep(STALL_S))


def hoards() -> None:
    """A handler needs much memory for a moment."""
    _at_health_list(lambda: b"a" * RUNAWAY_BYTES)


def ignores_sigterm() -> None:
    """After one request the member no longer hears SIGTERM."""
    _at_health_list(lambda: signal.signal(signal.SIGTERM, signal.SIG_IGN))


def spoils_metrics() -> None:
    """/metrics has a line that Prometheus cannot read."""
    scrape = HttpEndpoint._scrape
    HttpEndpoint._scrape = lambda self: evolve(scrape(self), body=b'spoiled{a="} 1\n')


def loses_a_put() -> None:
    """The writer's second put is stored under another key. Needs --wire=python."""
    decode_put = services.decode_put
    services.decode_put = lambda message: decode_put(
        message.replace(PREFIX + b"00000001", PREFIX + b"mislaid!")
    )


if __name__ == "__main__":
    globals()[sys.argv.pop(1)]()
    sys.exit(main())
