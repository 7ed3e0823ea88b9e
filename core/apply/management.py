"""Applies changes of the management database. They use no revision, and no watcher sees them."""

from collections.abc import Iterable, Sequence

from core.apply.auth import AuthChanged
from core.management.commands import Edit, delete
from core.management.database import IN_USE, Management, stored
from core.management.tables import ROWS_MAX, Row, TrustedKey, body_of, row_of
from core.model.answers import Answer, Done
from core.model.errors import (
    FAILED_PRECONDITION,
    INVALID_ARGUMENT,
    MEMBER_NOT_FOUND,
    RESOURCE_EXHAUSTED,
    Failure,
)
from core.mvcc.state import State, hash_auth_rows

ROW_CHANGED = Failure(
    FAILED_PRECONDITION, "trine: another request changed the management database first; try again"
)


def manage(
    state: State, edits: Sequence[Edit]
) -> tuple[Answer, tuple[()], tuple[AuthChanged, ...]]:
    """Make all edits or none; return answer, changed keys (none), and the rows to store."""
    before, after = state.management, _edited(state, edits)
    if isinstance(after, Failure):
        return after, (), ()
    places = sorted({(each.table, each.key) for each in edits})
    old = [stored(row) for row in _rows_at(before, places)]
    new = [stored(row) for row in _rows_at(after, places)]
    if not before.is_used:
        new.append(IN_USE)
    state.management = after
    hash_auth_rows(state, new, old)
    gone = sorted({row[:2] for row in old} - {row[:2] for row in new})
    return Done(state.revision), (), (AuthChanged(new, gone),)


def revoke_removed(state: State) -> tuple[AuthChanged, ...]:
    """Delete the keys of removed members from the trust store; return the rows to store."""
    edits = [delete(key) for key in state.management.rows(TrustedKey) if is_of_stranger(state, key)]
    return manage(state, edits)[2] if edits else ()


def is_of_stranger(state: State, key: TrustedKey) -> bool:
    """Whether a trusted key belongs to a member that is not in the member table."""
    return bool(key.member) and all(f"{each:x}" != key.member for each in state.members)


def _edited(state: State, edits: Sequence[Edit]) -> Management | Failure:
    tables = {name: dict(rows) for name, rows in state.management.tables.items()}
    for table, key, was, now in edits:
        rows = tables.setdefault(table, {})
        if body_of(rows.pop(key, None)) != was:
            return ROW_CHANGED
        if not now:
            continue
        try:
            row = rows[key] = row_of(table, key, now)
        except ValueError as error:
            return Failure(INVALID_ARGUMENT, f"trine: {error}")
        if isinstance(row, TrustedKey) and is_of_stranger(state, row):
            return MEMBER_NOT_FOUND
    for table, rows in sorted(tables.items()):
        if len(rows) > ROWS_MAX:
            return Failure(RESOURCE_EXHAUSTED, f"trine: the table {table} is full: {ROWS_MAX} rows")
    return Management({name: rows for name, rows in tables.items() if rows}, is_used=True)


def _rows_at(management: Management, places: Iterable[tuple[str, str]]) -> list[Row]:
    found = (management.tables.get(table, {}).get(key) for table, key in places)
    return [row for row in found if row is not None]
