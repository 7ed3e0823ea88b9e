"""A member with a bug; arguments: the name of the bug, then those of `trine`.

Each verdict of the fuzzer has one or more. Most strike at Health.List, which only the fuzzer's
requests call, and which is early in the tour.
"""

import signal
import sys
import time
from collections.abc import Callable
from contextlib import closing, suppress

import apsw

from core.apply import agreement, machine
from net.etcd import handlers
from net.etcd.health_service import HealthService
from net.event_loop import proposals
from net.transport.handshake import Handshakes
from server.http import queries
from server.http.endpoint import HttpEndpoint
from server.main import main
from tests.entrances.bait import FOLDER
from tests.entrances.cluster import RUNAWAY_BYTES
from tests.entrances.writer import PREFIX

STALL_S = 3_600


def _at_health_list(strike: Callable[[], object]) -> None:
    answer = HealthService.list

    def struck(*arguments: object) -> None:
        strike()
        answer(*arguments)

    HealthService.list = struck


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
    HttpEndpoint._metric_parts = lambda _: iter([b'spoiled{a="} 1\n'])


def loses_a_put() -> None:
    """The writer's second put is stored under another key. Needs --wire=python."""
    decode_put = handlers.decode_put
    handlers.decode_put = lambda message: decode_put(
        message.replace(PREFIX + b"00000001", PREFIX + b"mislaid!")
    )


def logs_another_put() -> None:
    """The log has other keys than the proposer applies, unnoticed. Needs --wire=python."""
    agreement.Agreement.judge = lambda *_: agreement.Finding.FINE
    encode = proposals.encode_pack
    proposals.encode_pack = lambda payloads: encode(payloads).replace(PREFIX, b"stray!/")


def starts_for_ever() -> None:
    """The start does not end."""
    time.sleep(STALL_S)


def trips_over_a_reset() -> None:
    """A handshake is dropped as if a reset had not closed its descriptor."""
    drop = Handshakes._drop

    def careless(self: Handshakes, shake, reason: str) -> None:
        self._poll.modify(shake.handle, 0)
        drop(self, shake, reason)

    Handshakes._drop = careless


def _runs_all_statements(naming: str) -> None:
    answer_to = queries.answer_to

    def careless(query: queries.Query, *rest: object) -> object:
        if naming in query.statement:
            with closing(apsw.Connection(":memory:")) as database, suppress(apsw.Error):
                database.set_busy_timeout(5_000)
                database.execute(query.statement).fetchall()
        return answer_to(query, *rest)

    queries.answer_to = careless


def sql_writes_files() -> None:
    """All statements of a text are run, and may write any file but a store."""
    _runs_all_statements(FOLDER)


def sql_writes_stores() -> None:
    """All statements of a text are run, and may write a store."""
    _runs_all_statements("state-1.db")


if __name__ == "__main__":
    globals()[sys.argv.pop(1)]()
    sys.exit(main())
