"""Writes a new generation of the store from an image of the state, and verifies it.

It reads nothing of the old generation. Nothing refers to the new one until the caller's frame in
the journal does, so a crash at any step leaves files that the next start deletes.
"""

from collections.abc import Sequence
from contextlib import closing
from itertools import chain, islice

from attrs import evolve

from core.model.incremental import Steps
from core.model.records import Version
from core.mvcc.unloading import Image, are_intact, hash_of, have_same_tables, in_order, row_chunks
from net.backup.facts import facts_in
from net.disk import Disk, drop_cached
from net.store import connection, files, meta, seal
from net.store.batch import Batch, ChangeRow, Meta
from net.store.batch_rows import write_rows
from net.store.connection import Database
from net.store.encrypted_disk import plain_of
from net.store.errors import StoreError, disk_errors
from net.store.store import Copy

_BAD_MEMORY = "the data in memory does not match its hash: check the machine's memory"


def rebuilding(
    image: Image, before: Meta, disk: Disk, directory: str, vfs: str | None
) -> Steps[Copy]:
    """Write an image as a durable generation that is not in use yet, in slices.

    `before` gives the ids and notes. Raises StoreError and OSError; then nothing is left.
    """
    generation = max(files.generations(disk, directory), default=0) + 1
    path = files.state_path(directory, generation)
    ordered = yield from in_order(image)
    # The state's hash does not cover superseded versions, which the old store may still have right.
    if not (yield from are_intact(ordered)):
        raise StoreError(_BAD_MEMORY)
    try:
        with disk_errors(path):
            seal.lay_out(path, vfs=vfs)
            with closing(connection.plain(path, vfs=vfs)) as database:
                for rows in row_chunks(ordered, image.subs):
                    _commit(database, _batch(image, rows), None)
                    files.sync(disk, path)  # Many unsynced pages would hold up the journal.
                    yield
                _commit(database, _tables(image), _meta(image, before))
            files.sync(disk, path)
            with closing(plain_of(disk).open(path, writable=False)) as file:
                drop_cached(file)
            with closing(connection.still(path, vfs=vfs)) as database:
                yield from _verifying(database, image, ordered)
            seal.settle(disk, path, vfs=vfs)
    except (StoreError, OSError):
        files.sweep(disk, path)
        raise
    return Copy(path, generation, image.facts.index, image.facts.term)


def _commit(database: Database, batch: Batch, facts: Meta | None) -> None:
    database.run("BEGIN")
    write_rows(database, batch)
    if facts is not None:
        meta.write(database, facts, before=None)
    database.run("COMMIT")


def _batch(image: Image, rows: Sequence[ChangeRow] = ()) -> Batch:
    facts = image.facts
    return Batch(
        index=facts.index,
        term=facts.term,
        revision=facts.revision,
        compact_revision=facts.compact_revision,
        changes=rows,
    )


def _tables(image: Image) -> Batch:
    facts = image.facts
    return evolve(
        _batch(image),
        leases_put=facts.leases,
        alarms=facts.alarms,
        members=facts.members,
        auth_put=facts.auth,
    )


def _meta(image: Image, before: Meta) -> Meta:
    facts = image.facts
    return evolve(
        meta.annotate(before, {meta.STATE_NOTE: f"{image.state_hash:016x}"}),
        index=facts.index,
        term=facts.term,
        revision=facts.revision,
        compact_revision=facts.compact_revision,
        scrubbed=max(image.scrubbed_revision, 0),
        last_number=facts.change_count,
        chain_hash=facts.chain_hash.to_bytes(8, "big"),
    )


def _verifying(database: Database, image: Image, ordered: Sequence[Version]) -> Steps[None]:
    """Read everything back. The hash also finds a live value that has changed in memory."""
    facts = facts_in(database)
    stored = chain.from_iterable(database.chunks("SELECT * FROM change ORDER BY number", 8))

    def compared(rows: list[ChangeRow]) -> list[ChangeRow]:
        if list(islice(stored, len(rows))) != rows:
            raise StoreError(f"{database.path} does not hold the rows that were written to it")
        return rows

    found = yield from hash_of(facts, map(compared, row_chunks(ordered, image.subs)))
    if found != image.state_hash or not have_same_tables(facts, image.facts):
        raise StoreError(_BAD_MEMORY)
