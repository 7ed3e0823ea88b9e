"""Changes keys: the only functions that write the index, and the revision that they make.

A `Writer` lives for one command. The command was checked before, so nothing here can fail. All
changes of a command share the main revision; hash, account and lease attachments are updated with
each change.
"""

from collections.abc import Iterator
from itertools import count
from operator import attrgetter

from core.model.limits import KEY_COST_BYTES, VERSION_COST_BYTES
from core.model.records import Version, next_version, put_version, tombstone
from core.mvcc.changelog import Entry
from core.mvcc.state import CHAIN_FACTOR, HASH_MASK, State, key_bytes, version_bytes
from core.mvcc.tombstones import tombstones
from core.mvcc.totals import totals_of

BULK_KEYS_MIN = 64
"""So many keys are deleted in bulk, after which the index of positions is rebuilt."""

UsualPut = tuple[bytes, bytes, int, int | None]
"""Key, value, lease, and the mod revision that the key must have (0: no key; None: any).

A plain tuple: Python unpacks it at a fifth of the cost of a named one.
"""

_number, _lease = attrgetter("number"), attrgetter("lease")


class Writer:
    """One command's changes to keys: visible to the command at once, final with `commit`."""

    __slots__ = ("_buried", "_superseded", "changes", "main", "state")

    def __init__(self, state: State) -> None:
        self.state = state
        self.main = state.revision + 1
        self.changes: list[Version] = []
        self._superseded = 0
        self._buried = 0

    @property
    def revision(self) -> int:
        """The revision for a header within this command: the new one once something changed."""
        return self.main if self.changes else self.main - 1

    def put(self, key: bytes, value: bytes, lease: int) -> Version | None:
        """Write a key; return the live version that it replaces."""
        previous = self.state.index.live.get(key)
        self.changes.append(place_version(self.state, self.main, key, value, lease, previous))
        if previous is not None:
            self._superseded += len(previous.framed) + VERSION_COST_BYTES
        elif self._buried and (older := self.state.index.history.get(key)):
            # A compaction at this revision frees a tombstone that the same revision replaces;
            # others need a later one.
            weight = version_bytes(older[-1]) if older[-1].mod == self.main else 0
            self._buried -= weight
            self._superseded += weight
        return previous

    def delete(self, key: bytes) -> Version:
        """Delete a live key; return its last version."""
        state = self.state
        state.change_count = number = state.change_count + 1
        buried = tombstone(key, mod=self.main, number=number)
        previous = state.index.bury(buried)
        state.resident_bytes += version_bytes(buried)
        self._superseded += version_bytes(previous)
        # The key's own size is freed with its tombstone.
        self._buried += version_bytes(buried)
        state.resident_bytes -= key_bytes(key)
        state.live_hash = (state.live_hash - previous.row_hash) & HASH_MASK
        state.chain_hash = (state.chain_hash * CHAIN_FACTOR + buried.row_hash) & HASH_MASK
        if previous.lease:
            _move_lease(state, key, previous.lease, 0)
        self.changes.append(buried)
        return previous

    def delete_all(self, keys: list[bytes]) -> list[Version]:
        """Do `delete` for ascending keys, at less cost for many."""
        if len(keys) < BULK_KEYS_MIN:
            return list(map(self.delete, keys))
        state = self.state
        buried = tombstones(keys, self.main, state.change_count + 1)
        replaced = state.index.bury_all(keys, buried)
        made, gone = totals_of(buried, state.chain_hash), totals_of(replaced, 0)
        buried_bytes = sum(made.sizes)
        for each in filter(_lease, replaced):
            _move_lease(state, each.key, each.lease, 0)
        state.chain_hash = made.chain_hash
        state.live_hash = (state.live_hash - gone.hash_sum) & HASH_MASK
        state.change_count += len(keys)
        state.resident_bytes += buried_bytes - sum(map(len, keys)) - len(keys) * KEY_COST_BYTES
        self._superseded += sum(gone.sizes)
        self._buried += buried_bytes
        self.changes += buried
        return replaced

    def commit(self) -> tuple[Version, ...]:
        """Append the changes to the change log as one revision, unless there are none."""
        changes = self.changes
        if not changes:
            return ()
        state = self.state
        assert state.changes.last == self.main - 1, "INV-REV-DENSE"
        entry: Entry = changes[0]
        if len(changes) > 1:
            entry = tuple(changes)
            state.subs.update(zip(map(_number, changes[1:]), count(1)))
        state.changes.append(entry, self._superseded, self._buried)
        state.revision = self.main
        state.logged_count = state.change_count
        return tuple(changes)


def put_each(state: State, puts: Iterator[UsualPut | None]) -> list[Version]:
    """Write each put as a revision of its own, as a `Writer` would; return the new versions.

    Stops after taking the first item that is None, has an unknown lease, or whose condition fails.
    """
    index, leases = state.index, state.leases
    live, history = index.live, index.history
    main, number = state.revision, state.change_count
    versions: list[Version] = []
    replaced: list[Version | None] = []
    created: list[bytes] = []
    for put in puts:
        if put is None:
            break
        key, value, lease, expected = put
        previous = live.get(key)
        if expected is not None and expected != (0 if previous is None else previous.mod):
            break
        if lease and lease not in leases:
            break
        main += 1
        number += 1
        if previous is None:
            version = put_version(key, value, main, main, 1, lease, number)
            created.append(key)
            if lease:
                _move_lease(state, key, 0, lease)
        else:
            version = next_version(previous, value, main, lease, number)
            key = previous.key
            if (older := history.get(key)) is None:
                history[key] = [previous]
            else:
                older.append(previous)
            if lease != previous.lease:
                _move_lease(state, key, previous.lease, lease)
        live[key] = version
        versions.append(version)
        replaced.append(previous)
    if not versions:
        return versions
    hash_sum, state.chain_hash, sizes = totals_of(versions, state.chain_hash)
    resident_bytes, superseded = state.resident_bytes + sum(sizes), None
    if len(created) < len(versions):
        replaced_hash_sum, _, superseded = totals_of(replaced, 0)
        hash_sum -= replaced_hash_sum
    if created:
        resident_bytes += len(b"".join(created)) + len(created) * KEY_COST_BYTES
        index.order(created)
    state.live_hash = (state.live_hash + hash_sum) & HASH_MASK
    state.resident_bytes = resident_bytes
    state.changes.extend(versions, superseded)
    state.revision = main
    state.logged_count = state.change_count = number
    return versions


def place_version(
    state: State, main: int, key: bytes, value: bytes, lease: int, previous: Version | None
) -> Version:
    """Create a put's version; update index, account, hash and lease, but not the log."""
    state.change_count = number = state.change_count + 1
    if previous is None:
        version = put_version(key, value, main, main, 1, lease, number)
        row_hash = version.row_hash
        state.resident_bytes += len(key) + len(version.framed) + _NEW_KEY_COST
        state.live_hash = (state.live_hash + row_hash) & HASH_MASK
        state.index.create(version)
        if lease:
            _move_lease(state, key, 0, lease)
    else:
        # All versions of a key share one copy of it, which the index then finds by identity.
        version = put_version(
            previous.key, value, main, previous.create, previous.version + 1, lease, number
        )
        row_hash = version.row_hash
        state.resident_bytes += len(version.framed) + VERSION_COST_BYTES
        state.live_hash = (state.live_hash + row_hash - previous.row_hash) & HASH_MASK
        state.index.replace(version, previous)
        if lease != previous.lease:
            _move_lease(state, key, previous.lease, lease)
    state.chain_hash = (state.chain_hash * CHAIN_FACTOR + row_hash) & HASH_MASK
    return version


def _move_lease(state: State, key: bytes, old: int, new: int) -> None:
    leases = state.leases
    if old and (lease := leases.get(old)) is not None:
        lease.keys.pop(key, None)
    if new:
        lease = leases[new]
        lease.keys[key] = None
        lease.attached_count += 1


_NEW_KEY_COST = VERSION_COST_BYTES + KEY_COST_BYTES
