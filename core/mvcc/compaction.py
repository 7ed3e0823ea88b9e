"""Compaction: the visible effect at once, freeing in slices.

`compact` moves the compact revision: from then on reads and watches below it are refused, and the
account no longer counts the versions that became invisible. `scrub_step` frees them: for each
revision up to the compact one it drops the versions that the revision's changes replaced, then
tombstones older than the compact revision, and returns the store rows to delete. A tombstone at
exactly the compact revision stays: a watch that starts there must see it (etcd #19179). Cost
O(changes between the old and the new compact revision), never O(keys). INV-COMPACT-KEEPS-LATEST.
"""

from bisect import bisect_right
from operator import attrgetter

from core.model.errors import COMPACTED, FUTURE_REVISION, Failure
from core.model.limits import SCRUB_SLICE_REVISIONS
from core.mvcc.state import State

_mod = attrgetter("mod")
_put_number = attrgetter("version")


def compact(state: State, revision: int) -> Failure | None:
    """Set the compact revision; refuse one that is compacted already or beyond the head."""
    if revision <= state.compact_revision:
        return COMPACTED
    if revision > state.revision:
        return FUTURE_REVISION
    before = max(state.compact_revision, state.changes.first - 1, 0)
    state.resident_bytes -= state.changes.freed_bytes(before, revision)
    state.compact_revision = revision
    return None


def is_scrubbed(state: State) -> bool:
    """Whether everything invisible has been freed."""
    return state.scrubbed_revision >= state.compact_revision


def scrub_step(state: State, revisions: int = SCRUB_SLICE_REVISIONS) -> list[int]:
    """Free one slice; return the numbers of the changes whose rows must be deleted.

    A slice has `revisions` changes at most, and may end within a revision. After a crash it starts
    again from what the store still holds.
    """
    target, log = state.compact_revision, state.changes
    # What a slice has done leaves the log, except at the compact revision itself.
    revision, number = state.scrubbed_change
    changes = log.after(log.first, number if revision == target else 0, revisions + 1)
    del changes[bisect_right(changes, target, key=_mod) :]
    is_last = len(changes) <= revisions
    del changes[revisions:]
    if state.tail is not None:
        state.tail.freeing(changes)
    dead = sorted(state.index.forget_replaced(changes, target))
    if state.subs:
        for number in dead:
            state.subs.pop(number, None)
    if is_last:
        _thin_out(state, target)
        log.forget_before(target)
        state.scrubbed_revision = target
        return dead
    last = changes[-1]
    if last.mod < target:
        log.forget_through(last)
    else:
        log.forget_before(target)
        state.scrubbed_change = (target, last.number)
    state.scrubbed_revision = max(state.scrubbed_revision, log.first - 1)
    return dead


def _thin_out(state: State, revision: int) -> None:
    """At the compact revision, keep only the last change of a key that changed more than once."""
    changes = state.changes.at(revision)
    if len(changes) < 2 or not any(map(_put_number, changes)):
        return
    newest = {change.key: change for change in changes}
    if len(newest) < len(changes):
        state.changes.replace(
            revision, tuple(change for change in changes if newest[change.key] is change)
        )
