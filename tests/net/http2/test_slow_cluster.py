"""Correct clients are not cut off while thousands of their calls wait, time out or are cancelled.

The connection that carries these calls carries watches too: it lives, and where the client did no
more than every client does, it keeps its full share of each turn.
"""

from __future__ import annotations

import pytest

from net.http2.limits import (
    BUSY_WORK,
    SLOW_MS,
    SMALL_UPDATES_PER_MESSAGE,
    STREAMS_UNLIMITED,
    Http2Settings,
)
from tests.support.http2_client import (
    DATA,
    PING,
    RST_STREAM,
    SNAPSHOT,
    WATCH,
    WINDOW_UPDATE,
    Peer,
    block,
    frame,
    headers,
    unary,
)

CALLS = 20_000
IDS = range(5, 5 + 2 * CALLS, 2)
CANCEL = b"\0\0\0\x08"
LATER = b"".join(unary(each) for each in range(50_001, 50_201, 2))
FULL_SPEED = 2
"""Turns that the hundred requests of LATER take."""


def small_update(stream_id: int = 0) -> bytes:
    return frame(WINDOW_UPDATE, 0, stream_id, (5).to_bytes(4, "big"))


def with_a_watch(streams_max: int = STREAMS_UNLIMITED) -> Peer:
    peer = Peer(settings=Http2Settings(streams_max=streams_max))
    peer.say(headers(3, block(WATCH)))
    return peer


def hears_events(peer: Peer) -> bool:
    """Whether the watch still gets events and the connection answers pings."""
    peer.hear()
    peer.connection.send(peer.connection.streams[3], b"event")
    peer.say(frame(PING, payload=b"12345678"))
    return {DATA, PING} <= {seen.kind for seen in peer.hear()}


@pytest.mark.full
def test_each_waiting_call_may_send_a_small_window_update() -> None:
    """gRPC's C core sends such a WINDOW_UPDATE for every call that it begins."""
    peer = with_a_watch()
    for each in IDS:
        peer.say(unary(each), small_update(each), small_update())
    assert (hears_events(peer), peer.turns(LATER)) == (True, FULL_SPEED)


@pytest.mark.full
def test_a_client_may_reset_every_call_whose_deadline_has_passed() -> None:
    """The client cancels them at the moment when the server ends them."""
    peer = with_a_watch()
    for each in IDS:
        peer.say(unary(each, b"m", block(timeout=b"300m")), small_update(each))
    peer.wait(400)
    for each in IDS:
        peer.say(frame(RST_STREAM, 0, each, CANCEL))
    assert (hears_events(peer), peer.turns(LATER)) == (True, FULL_SPEED)


@pytest.mark.full
def test_calls_that_are_cancelled_at_once_slow_the_connection_down_for_a_moment() -> None:
    peer = with_a_watch()
    peer.say(*map(unary, IDS))
    peer.say(*(frame(RST_STREAM, 0, each, CANCEL) for each in IDS))
    assert hears_events(peer)
    peer.wait(SLOW_MS)
    assert peer.turns(LATER) == FULL_SPEED
    assert len(peer.connection.streams) == 1 + 100


@pytest.mark.full
def test_calls_above_the_limit_of_streams_are_refused_and_the_others_go_on() -> None:
    """A client may open thousands before it has read the server's SETTINGS."""
    peer = with_a_watch(streams_max=100)
    peer.say(*map(unary, IDS))
    refused = [seen for seen in peer.hear() if seen.kind == RST_STREAM]
    assert (len(refused), len(peer.connection.streams)) == (CALLS - 99, 100)
    assert hears_events(peer)


def test_small_updates_that_answer_messages_are_never_too_many() -> None:
    peer = Peer()
    peer.say(unary(3, b"m", block(SNAPSHOT)))
    stream = peer.connection.streams[3]
    for _ in range(BUSY_WORK.burst + 1):
        peer.connection.send(stream, b"event")
        peer.say(small_update() * SMALL_UPDATES_PER_MESSAGE)
    assert peer.turns(LATER) == FULL_SPEED


def test_small_updates_that_answer_nothing_are_busy_work() -> None:
    peer = Peer()
    peer.say(small_update() * (BUSY_WORK.burst + 100))
    assert peer.turns(LATER) > FULL_SPEED


def test_pings_that_no_policy_forbids_are_busy_work() -> None:
    settings = Http2Settings(ping_interval_ms_min=0, ping_without_stream=True)
    peer = Peer(settings=settings)
    for _ in range(BUSY_WORK.burst + 100):
        peer.say(frame(PING, payload=b"12345678"))
        peer.hear()
    assert not peer.connection.closing
    assert peer.turns(LATER) > FULL_SPEED
