"""Applies a write batch: all of its writes or none, each with a revision of its own.

INV-BATCH-ATOMIC: whatever can fail is checked before the first write.
"""

from core.apply.txn import check_put_against, holds
from core.model.answers import BatchAnswer
from core.model.errors import KEY_NOT_FOUND, Failure
from core.model.operations import Put, WriteBatch
from core.model.records import Version
from core.mvcc.state import State
from core.mvcc.writes import Writer


def apply_batch(
    state: State, batch: WriteBatch
) -> tuple[BatchAnswer | Failure, tuple[Version, ...]]:
    """Return the answer to a batch, and its changes."""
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
