"""The content of the management database, and how it is stored.

The rows lie in the store's table `auth`, beside users and roles, under kinds that begin with
"k8sd": the schema stays that of the first release, which can open the store until the first row is
written. A cluster that never wrote one stores nothing, and its state hash gets nothing added.
"""

from collections.abc import Iterable, Mapping, Sequence
from typing import TypeVar

from attrs import field, frozen

from core.auth.users import Row as Stored
from core.management.tables import NAMES, Row, Setting, body_of, row_of

DATABASE = "k8sd"
"""The name of this database in Canonical Kubernetes, and in `trine sql` and `trine shell`."""
IN_USE: Stored = (DATABASE, "", b"format 1")
"""Stays when all rows are deleted: the log may have commands that older releases cannot read."""

_PREFIX = f"{DATABASE}."
_OF_ONE_CLUSTER = (f"{_PREFIX}tokens", f"{_PREFIX}trust_store")
_LASTING = "quota"
"""Settings whose names begin so are an operator's. The others are notes of running members."""

R = TypeVar("R", bound=Row)


@frozen
class Management:
    """All tables as of one log index. A change makes a new value, so any thread may read this."""

    tables: Mapping[str, Mapping[str, Row]] = field(factory=dict[str, Mapping[str, Row]])
    """Rows by key, of each table that has some."""
    is_used: bool = False

    def get(self, table: type[R], key: str) -> R | None:
        """Return the row with a key."""
        row = self.tables.get(NAMES[table], {}).get(key)
        return row if isinstance(row, table) else None

    def rows(self, table: type[R]) -> list[R]:
        """Return all rows of a table, by ascending key."""
        found = sorted(self.tables.get(NAMES[table], {}).items())
        return [row for _, row in found if isinstance(row, table)]


def stored(row: Row) -> Stored:
    """Return a row as the store has it."""
    return _PREFIX + NAMES[type(row)], row[0], body_of(row)


def all_stored(management: Management) -> Sequence[Stored]:
    """Return all that is stored, ascending."""
    rows = [stored(row) for table in management.tables.values() for row in table.values()]
    return sorted([IN_USE, *rows]) if management.is_used else ()


def from_stored(table: Iterable[Stored]) -> Management:
    """Return the management database among the rows of the table `auth`. Raises ValueError."""
    tables: dict[str, dict[str, Row]] = {}
    rows = [row for row in table if row[0].startswith(DATABASE)]
    for kind, key, body in rows:
        if (kind, key, body) != IN_USE:
            name = kind.removeprefix(_PREFIX)
            tables.setdefault(name, {})[key] = row_of(name, key, body)
    return Management(tables, bool(rows))


def without_management(table: Iterable[Stored]) -> list[Stored]:
    """Return the rows of users and roles among those of the table `auth`."""
    return [row for row in table if not row[0].startswith(DATABASE)]


def for_new_cluster(table: Iterable[Stored]) -> list[Stored]:
    """Return the rows of the table `auth` that a restore keeps.

    Tokens and the trust store are left out: an old copy would undo uses and revocations.
    """
    return [row for row in table if row[0] not in _OF_ONE_CLUSTER]


def lasting_rows(management: Management) -> list[Stored]:
    """Return the settings that snapshots in etcd's format and the archive carry, as stored."""
    return [stored(row) for row in management.rows(Setting) if row.name.startswith(_LASTING)]


def with_lasting(table: Sequence[Stored]) -> list[Stored]:
    """Return the table `auth` that has these users, roles and `lasting_rows`."""
    is_used = len(without_management(table)) < len(table)
    return sorted([*table, IN_USE] if is_used else table)
