"""Small limits for a run: work that the product does in slices then takes several with few keys.

A large store reaches the shipped limits, but costs five usual runs, and seldom has a deletion, a
compaction or a crash at the border of a slice. With slices of two keys nearly every run has.
"""

from collections.abc import Generator, Iterator
from contextlib import ExitStack, contextmanager
from functools import partial

from core.apply import packs
from core.lease import lessor, listing as lease_listing
from core.mvcc import changelog, compaction, hashing, listing, loading, ranges, streaming
from core.requests import long_reads, pacing
from core.watch import hub, range_map
from net.etcd import client_port
from net.event_loop import proposals
from net.journal import reading
from net.peers import stream
from net.raft import progress
from net.store.batch import ChangeRow
from net.store.store import Store
from sim.environment.swapping import swapped
from sim.tier_1 import models


@contextmanager
def sliced(size: int) -> Generator[None]:
    """Make slices of about `size` keys, rows or revisions in the `with` block; 0: as shipped."""
    with ExitStack() as stack:
        for owner, name, value in _limits(size) if size else ():
            stack.enter_context(swapped(owner, name, value))
        yield


def _limits(size: int) -> Iterator[tuple[object, str, object]]:
    rows = Store.rows

    def few_rows(store: Store, _chunk: int = 0) -> Iterator[list[ChangeRow]]:
        return rows(store, size)

    yield listing, "LISTING_SLICE_KEYS", size
    yield streaming, "STREAM_CHUNK_BYTES", 50 * size
    yield ranges, "PAGE_COUNTS_KEPT", size
    yield long_reads, "hash_step", partial(hashing.hash_step, keys=4 * size)
    yield packs, "scrub_step", partial(compaction.scrub_step, revisions=size)
    yield pacing, "TURN_WORK_MAX", 20 * size
    yield pacing, "LONG_WORK_MIN", 200 * size
    shift = size.bit_length()
    yield changelog, "CHANGE_CHUNK_REVISIONS", 1 << shift
    yield changelog, "_SHIFT", shift
    yield changelog, "_MASK", (1 << shift) - 1
    yield hub, "WATCH_SLICE_REVISIONS", 2 * size
    yield hub, "WATCH_MESSAGE_BYTES", 100 * size
    yield range_map, "_MEMO_KEYS_MAX", size
    yield lessor, "LEASE_EXPIRIES_PER_TICK_MAX", size
    yield lessor, "HEAP_SLACK", 0
    yield lease_listing, "SLICE_LEASES", size
    yield loading, "_SLICE", size
    yield models, "LOADED_ROWS", size
    yield Store, "rows", few_rows
    yield proposals, "PACK_COMMANDS_MAX", size
    yield progress, "WINDOW_MESSAGES", 4 * size
    yield reading, "_WINDOW_BYTES", 256 * size
    yield stream, "CHUNK_BYTES", 8_000 * size
    yield client_port, "NOTICES_PER_TURN", size
    yield client_port, "INPUTS_PER_TURN", size
    yield client_port, "STREAM_BYTES_HIGH", 1_000 * size
    yield client_port, "CONNECTION_BYTES_HIGH", 4_000 * size
