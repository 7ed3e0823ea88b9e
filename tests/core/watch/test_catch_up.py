"""A slice of a catch-up is bounded by the bytes that it sends."""

import pytest

from core.apply.machine import apply_delete_range, apply_put
from core.events.watch_types import Events, WatchCreate, WatchStream
from core.model.limits import WATCH_MESSAGE_BYTES
from core.model.operations import DeleteRange, Put
from core.mvcc.state import State
from core.watch.hub import WatchHub


@pytest.mark.parametrize(("prev_kv", "counts"), [(True, [2, 2, 2]), (False, [6])])
def test_previous_values_count_towards_the_size_of_a_message(
    prev_kv: bool, counts: list[int]
) -> None:
    state, keys = State(), [b"k%d" % each for each in range(6)]
    for key in keys:
        apply_put(state, Put(key, bytes(WATCH_MESSAGE_BYTES // 2)))
    start = state.revision + 1
    for key in keys:
        apply_delete_range(state, DeleteRange(key))
    hub = WatchHub(fragment_bytes=WATCH_MESSAGE_BYTES, progress_interval_ms=1000)
    hub.create(state, WatchStream(), WatchCreate(b"k", b"l", start, prev_kv=prev_kv))
    while hub.catch_up(state):
        pass
    assert [each.event_count for _, each in hub.outbox if type(each) is Events] == counts
