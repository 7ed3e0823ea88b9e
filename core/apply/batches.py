"""Applies a write batch: all of its writes or none, each with a revision of its own.

INV-BATCH-ATOMIC: whatever can fail is checked before the first write.
"""

from typing import Final

from core.apply.auth import AuthChanged
from core.apply.management import manage
from core.apply.txn import check_put_against, holds
from core.management.commands import replace
from core.management.tables import Setting
from core.model.answers import BatchAnswer
from core.model.errors import KEY_NOT_FOUND, TOO_MANY_REQUESTS, Failure
from core.model.operations import Put, WriteBatch
from core.model.records import Version
from core.mvcc.state import State
from core.mvcc.writes import Writer

INDEX_SETTING: Final = "write-batch.index"
"""The log index of the newest batch, written or not."""
REVISION_SETTING: Final = "write-batch.revision"
"""The newest revision that a batch has written."""


def apply_batch(
    state: State, batch: WriteBatch
) -> tuple[BatchAnswer | Failure, tuple[Version, ...]]:
    """Return the answer to a batch, and its changes."""
    if is_overtaken(state, batch):
        return TOO_MANY_REQUESTS, ()
    if failed := failed_guards(state, batch):
        return BatchAnswer(state.revision, failed), ()
    if failure := check_writes(state, batch):
        return failure, ()
    last = state.revision + len(batch.writes)
    changes: list[Version] = []
    for write in batch.writes:
        writer = Writer(state)
        if isinstance(write, Put):
            writer.put(write.key, write.value, write.lease)
        else:
            writer.delete(write.key)
        changes += writer.commit()
    assert state.revision == last, "INV-BATCH-ATOMIC"
    return BatchAnswer(last), tuple(changes)


def record_batch(state: State, index: int, *, has_written: bool) -> tuple[AuthChanged, ...]:
    """Set the two settings after the batch at a log index; return the rows to store."""
    rows = [Setting(INDEX_SETTING, str(index))]
    if has_written:
        rows.append(Setting(REVISION_SETTING, str(state.revision)))
    return manage(state, [replace(state.management.get(Setting, row.name), row) for row in rows])[2]


def has_batch_after(state: State, index: int) -> bool:
    """Whether a member that has applied the log up to an index must still read a batch."""
    # A restore keeps the settings, and begins a new log.
    return index < _number(state, INDEX_SETTING) <= state.applied_index


def is_overtaken(state: State, batch: WriteBatch) -> bool:
    """Whether another batch may have taken the room that the proposer of this one found."""
    return 0 < batch.admitted_revision < _number(state, REVISION_SETTING) <= state.revision


def failed_guards(state: State, batch: WriteBatch) -> tuple[int, ...]:
    """Return the positions of the guards that do not hold."""
    return tuple(at for at, guard in enumerate(batch.guards) if not holds(state, guard))


def check_writes(state: State, batch: WriteBatch) -> Failure | None:
    """Refuse an unknown lease, and the deletion of a key that is absent by then."""
    exists: dict[bytes, bool] = {}
    for write in batch.writes:
        if isinstance(write, Put):
            if failure := check_put_against(state, write):
                return failure
        elif not exists.get(write.key, write.key in state.index.live):
            return KEY_NOT_FOUND
        exists[write.key] = isinstance(write, Put)
    return None


def _number(state: State, name: str) -> int:
    row = state.management.get(Setting, name)
    return 0 if row is None else int(row.value)
