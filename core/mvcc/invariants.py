"""The core's invariants as code, for tests, the simulator and checks of a stored state.

docs/INVARIANTS.md describes each with its reason and where it is asserted. Cost O(state).
"""

from itertools import pairwise, zip_longest

from core.auth.users import from_rows, row_hash, rows
from core.management.database import all_stored
from core.model.limits import LEASE_COST_BYTES
from core.model.members import configuration, member_hash, removed_hash
from core.model.records import Version
from core.mvcc.state import HASH_MASK, State, key_bytes, lease_hash, version_bytes


def check(state: State) -> None:
    """Assert every invariant that one state can show."""
    _check_revisions(state)
    _check_keys(state)
    _check_leases(state)
    _check_members(state)
    _check_auth(state)
    if state.scrubbed_revision == state.compact_revision:
        _check_account(state)


def _check_revisions(state: State) -> None:
    head, last = state.revision, state.changes.last
    assert last == head, f"INV-REV-DENSE: the change log ends at {last}, the state at {head}"
    assert state.compact_revision <= head, f"INV-REV-DENSE: compacted beyond revision {head}"
    assert state.logged_count == state.change_count, "INV-REV-DENSE: a change is not in the log"
    number = 0
    for revision in range(state.changes.first, head + 1):
        changes = state.changes.at(revision)
        if revision > state.compact_revision:
            assert changes, f"INV-REV-DENSE: revision {revision} has no change"
        for change in changes:
            assert change.mod == revision, f"INV-REV-DENSE: {_named(change)} lies at {revision}"
            assert change.number > number, f"INV-REV-DENSE: {_named(change)} is out of order"
            number = change.number


def _check_keys(state: State) -> None:
    index = state.index
    low, high = index.positions(b"", None)
    for listed, live in zip_longest(index.keys_between(low, high), sorted(index.live)):
        assert listed == live, f"INV-INDEX-ORDER: the index lists {listed!r} in place of {live!r}"
    for key, version in index.live.items():
        is_sound = version.key == key and version.version >= 1 and version.create <= version.mod
        assert is_sound, f"INV-INDEX-ORDER: {key!r} is live as {_named(version)}"
    for key, older in index.history.items():
        assert older, f"INV-INDEX-ORDER: {key!r} has an empty history"
        for before, after in pairwise(index.all_versions(key)):
            is_next = before.version == after.version - 1 and before.create == after.create
            is_sound = before.number < after.number and (is_next or after.version <= 1)
            assert is_sound, f"INV-INDEX-ORDER: {_named(after)} follows {_named(before)}"
    known = len(index.live.keys() | index.history.keys())
    scanned = index.population(b"", None)
    assert scanned == known, f"INV-INDEX-ORDER: old reads scan {scanned} keys of {known}"
    if state.scrubbed_revision == state.compact_revision:
        for versions in map(index.all_versions, index.history):
            kept = [v for v in versions if v.mod <= state.compact_revision]
            assert len(kept) <= 1, f"INV-COMPACT-KEEPS-LATEST: {_named(kept[0])} is not freed"


def _named(version: Version) -> str:
    return f"version {version.version} of {version.key!r} at revision {version.mod}"


def _check_leases(state: State) -> None:
    attached = {(version.lease, key) for key, version in state.index.live.items() if version.lease}
    held = {(lease.id, key) for lease in state.leases.values() for key in lease.keys}
    assert attached == held, f"INV-LEASE-KEYS: only one of {min(attached ^ held)} names the other"


def _check_members(state: State) -> None:
    both = state.removed & state.members.keys()
    assert not both, f"INV-MEMBER-ONCE: {min(both):x} is a member, and removed"
    if state.members:
        assert any(configuration(state.members).values()), "INV-MEMBER-VOTES: no member votes"


def _check_auth(state: State) -> None:
    auth = state.auth
    assert auth.is_used or not (auth.users or auth.roles), "INV-AUTH-ABSENT"
    assert from_rows(rows(auth)) == auth, "INV-CODEC-EXACT"
    root = auth.users.get("root")
    assert not auth.enabled or (root is not None and root.is_root), "INV-AUTH-ROOT"


def _check_account(state: State) -> None:
    index = state.index
    total = len(state.leases) * LEASE_COST_BYTES
    live_hash = sum(lease_hash(lease.id, lease.ttl_s) for lease in state.leases.values())
    for key, version in index.live.items():
        total += version_bytes(version) + key_bytes(key)
        live_hash += version.row_hash
    for older in index.history.values():
        total += sum(map(version_bytes, older))
    live_hash += sum(map(member_hash, state.members.values()))
    live_hash += sum(map(removed_hash, state.removed))
    live_hash += sum(map(row_hash, rows(state.auth)))
    live_hash += sum(map(row_hash, all_stored(state.management)))
    counted = state.resident_bytes
    assert total == counted, f"INV-ACCOUNT-EXACT: it accounts {counted} bytes, and holds {total}"
    is_same = live_hash & HASH_MASK == state.live_hash
    assert is_same, "INV-SAME-INDEX-SAME-HASH: the state hash is not that of its tables"
