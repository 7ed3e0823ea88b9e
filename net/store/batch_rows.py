"""Writes the rows of a batch into the store's tables."""

from net.store import change_rows
from net.store.batch import Batch, signed
from net.store.connection import Database

_PUT_LEASE = "INSERT OR REPLACE INTO lease VALUES(?,?,?)"
_DELETE_LEASE = "DELETE FROM lease WHERE id = ?"


def write_rows(database: Database, batch: Batch) -> None:
    """Write all of a batch but its facts, inside the caller's transaction."""
    # SQLite writes a page that it frees, too. If new rows take it at once, it is written only once.
    first_new = batch.changes[0][0] if batch.changes else 0
    change_rows.delete(database, [number for number in batch.dead if number < first_new])
    change_rows.insert(database, batch.changes)
    change_rows.delete(database, [number for number in batch.dead if number >= first_new])
    if batch.leases_put:
        database.run_each(_PUT_LEASE, batch.leases_put)
    if batch.leases_gone:
        database.run_each(_DELETE_LEASE, [(lease,) for lease in batch.leases_gone])
    if batch.alarms is not None:
        database.run("DELETE FROM alarm")
        database.run_each(
            "INSERT INTO alarm VALUES(?,?)",
            [(signed(member), kind) for member, kind in batch.alarms],
        )
    if batch.auth_gone:
        database.run_each("DELETE FROM auth WHERE kind = ? AND name = ?", batch.auth_gone)
    if batch.auth_put:
        database.run_each("INSERT OR REPLACE INTO auth VALUES(?,?,?)", batch.auth_put)
    if batch.members is not None:
        database.run("DELETE FROM member")
        database.run_each(
            "INSERT INTO member VALUES(?,?)",
            [(signed(member), body) for member, body in batch.members],
        )
