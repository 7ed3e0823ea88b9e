"""Returns what a store has besides its change rows, in the form that the core loads."""

from collections.abc import Sequence
from typing import Final

from core.mvcc.loading import Facts
from core.mvcc.state import NOT_COMPACTED
from net.store import content, meta
from net.store.batch import AuthRow, Meta
from net.store.connection import Database
from net.store.store import Store

STORAGE_VERSION: Final = "3.6.0"
"""The version of the buckets that Trine writes: the newest that etcd 3.6 reads, and 3.7 as well."""


def facts_of(store: Store) -> Facts:
    """Return the facts of an open store."""
    return _facts(store.meta, store.leases(), store.alarms(), store.members(), store.auth())


def facts_in(database: Database) -> Facts:
    """Return the facts that a connection sees."""
    read = database.run
    return _facts(
        meta.read(database),
        content.leases(read),
        content.alarms(read),
        content.members(read),
        content.auth(read),
    )


def _facts(
    known: Meta,
    leases: Sequence[tuple[int, int, int]],
    alarms: Sequence[tuple[int, int]],
    members: Sequence[tuple[int, bytes]],
    auth: Sequence[AuthRow],
) -> Facts:
    raised_to = known.notes.get(meta.RAISED_NOTE, 0)
    return Facts(
        index=known.index,
        term=known.term,
        revision=known.revision,
        compact_revision=known.compact_revision if known.index else NOT_COMPACTED,
        change_count=known.last_number,
        chain_hash=int.from_bytes(known.chain_hash, "big"),
        leases=leases,
        alarms=alarms,
        members=members,
        auth=auth,
        raised_to=raised_to if isinstance(raised_to, int) else 0,
    )
