"""What `trine history` and `trine diff` tell: each change of some keys, or their sum.

Rule: pure but for the past. Memory: a version or two of each key that exists, nothing for each
change. Values are decoded only for what is shown.
"""

import re
from collections import OrderedDict
from collections.abc import Iterator
from enum import Enum
from typing import Final, NamedTuple

from server.history.changes import Change, Keys, Past
from server.history.fields import Absent, Difference, differences
from server.history.marks import Period
from server.objects.envelope import encryption_of
from server.objects.field_sets import owns_a_change
from server.objects.hiding import HIDDEN, may_be_secret, without_secrets
from server.objects.metadata import metadata_of, writer_of
from server.objects.nodes import Node
from server.objects.trees import tree_of

_STATUS: Final = re.compile(r"status($|[.\[])")
_DELETED_MAX: Final = 1_000
"""How many deleted keys are remembered, to recognise an object that has come back."""


class Action(Enum):
    """What happened to a key."""

    EXISTED = "existed"
    """The oldest version that is known."""
    CREATED = "created"
    CHANGED = "changed"
    TERMINATING = "terminating"
    """It got a deletionTimestamp."""
    DELETED = "deleted"
    RESTORED = "restored"
    """It was created with the UID that it had before its deletion."""
    REPLACED = "replaced"
    """It was deleted, and another was created."""


class Transition(NamedTuple):
    """From one version of a key to a later one."""

    old: Change | None
    """None if the key did not exist; for a creation it may be the version that was deleted."""
    new: Change
    is_creation: bool = False
    before_new: Change | None = None
    """The version that `new` replaced, if that is not `old`."""


class Entry(NamedTuple):
    """One line of a report, with its fields."""

    key: bytes
    revision: int
    period: Period
    action: Action
    writer: str | None
    differences: list[Difference]


def each_change(past: Past, keys: Keys, after: int) -> Iterator[Transition]:
    """Yield all changes after a readable revision; of a single key first its version then."""
    living = {version.key: version for version in past.state(keys, after)}
    if not keys.range_end:
        yield from (Transition(None, version) for version in living.values())
    deleted = OrderedDict[bytes, Change]()
    for change in past.changes(keys, after, past.last):
        key = change.key
        old = living.pop(key, None)
        if change.value is not None:
            living[key] = change
        elif old is not None:
            deleted[key] = old
            if len(deleted) > _DELETED_MAX:
                deleted.popitem(last=False)
        is_creation = old is None and change.value is not None
        yield Transition(deleted.pop(key, None) if is_creation else old, change, is_creation)


def net_changes(past: Past, keys: Keys, after: int) -> list[Transition]:
    """Return, by key, what is not as it was at a readable revision."""
    newest: dict[bytes, tuple[Change | None, Change]] = {}
    older: set[bytes] = set()
    for change in past.changes(keys, after, past.last):
        key = change.key
        _, previous = newest.pop(key, (None, None))
        if previous is None and change.create <= after:
            older.add(key)
        if change.value is not None or key in older:
            newest[key] = previous, change
    before = past.versions(list(older), after)
    return [
        Transition(old, new, new.value is not None and new.create > after, previous)
        for key, (previous, new) in sorted(newest.items())
        if new.value != (old.value if (old := before.get(key)) else None)
    ]


def entry_of(
    transition: Transition,
    past: Past,
    *,
    is_sum: bool,
    shows_secrets: bool,
    shows_status: bool = True,
) -> Entry:
    """Describe a transition of `net_changes` if `is_sum`, else one of `each_change`."""
    old, new, is_creation, before_new = transition
    action = _action(transition, is_sum=is_sum)
    before = None if old is None or action is Action.CREATED else old.value
    writer = None
    if new.value is not None and action not in (Action.EXISTED, Action.RESTORED):
        replaced = before_new or (None if is_creation else old)
        writer = writer_of(new.value, None if replaced is None else replaced.value)
    found = [] if action is Action.RESTORED and not is_sum else _fields(before, new, shows_secrets)
    own = [each for each in found if not _STATUS.match(each.path)]
    if is_sum and (action is Action.CREATED or (action is Action.CHANGED and own)):
        writer = _writers_of_spec(before, new.value or b"") or writer
    if not shows_status and metadata_of(new.value or b"") is not None:
        found = own
    period = new.period or past.period_of(new.revision)
    return Entry(new.key, new.revision, period, action, writer, found)


def _writers_of_spec(old: bytes | None, new: bytes) -> str:
    """Return the managers of the fields that differ, but for those who write the status."""
    metadata, before, after = metadata_of(new), tree_of(old or b"") or {}, tree_of(new) or {}
    before, after = {**before, "status": None}, {**after, "status": None}
    names = {
        each.name
        for each in (metadata.managers if metadata else ())
        if each.subresource != "status" and owns_a_change(each.fields, before, after)
    }
    return ", ".join(sorted(names))


def _action(transition: Transition, *, is_sum: bool) -> Action:
    old, new, is_creation, _ = transition
    if new.value is None:
        return Action.DELETED
    if old is None:
        return Action.CREATED if is_creation else Action.EXISTED
    was, now = metadata_of(old.value or b""), metadata_of(new.value)
    if is_creation:
        if was and now and was.uid and was.uid == now.uid:
            return Action.RESTORED
        return Action.REPLACED if is_sum else Action.CREATED
    is_marked = now and now.deletion_time and not (was and was.deletion_time)
    return Action.TERMINATING if is_marked else Action.CHANGED


def _fields(old: bytes | None, change: Change, shows_secrets: bool) -> list[Difference]:
    """Return the fields that differ. A value without fields is one field without a name."""
    new = change.value
    if new is None or new == old:
        return []
    old_tree, new_tree = None if old is None else tree_of(old), tree_of(new)
    if old_tree is not None and new_tree is not None:
        return differences(old_tree, new_tree, shows_secrets=shows_secrets)
    if old is None and metadata_of(new) is not None:
        return []  # A whole object is for `trine get`.
    before = Absent.FIELD if old is None else _whole(old, shows_secrets)
    return [Difference("", before, _whole(new, shows_secrets))]


def _whole(value: bytes, shows_secrets: bool) -> Node:
    if (encryption := encryption_of(value)) is not None:
        return f"(encrypted with {encryption.key_name})"
    if (tree := tree_of(value)) is not None:
        return tree if shows_secrets else without_secrets(tree)
    is_hidden = may_be_secret(value) and not shows_secrets
    return HIDDEN if is_hidden else value.decode("utf-8", "backslashreplace")
