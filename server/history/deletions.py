"""Finds what was deleted between two revisions, and the version from before each deletion began.

Kubernetes deletes in steps: it first gives an object a deletionTimestamp, and an object restored
with one is deleted again. The objects of a namespace or a definition are taken as they were when
the deletion of that began: afterwards controllers record the decay in them.

Rule: pure but for the past. It reads the changes once, and holds a version for each key that exists
or may be restored; nothing for each change.
"""

from collections import Counter
from typing import Final, NamedTuple

from attrs import define

from server.history.changes import Change, Keys, Past
from server.history.names import DEFINITIONS, NAMESPACES, Name
from server.history.scopes import FLEETING, Scope
from server.objects.envelope import encryption_of
from server.objects.metadata import Metadata, metadata_of

OWN_PREFIX: Final = b"/trine/undo/"
"""The keys of undos under way."""

_REMADE: Final = ("pods", "endpointslices")
"""If they have a controller, it makes new ones, and the old ones name what no longer runs."""
_DELETED_AT_ONCE: Final = ("secrets", "configmaps")
"""They seldom have finalizers, so an encrypted one's last version is taken to be unmarked."""
_FIRST_STEP_BACK: Final = 20_000


class Deleted(NamedTuple):
    """A key that was deleted, or is being deleted."""

    key: bytes
    version: Change | None
    """From before its deletion began; None if that was before the revisions that were read."""
    began: int
    """The revision at which its deletion was first seen."""
    was_deleted_again: bool = False
    """Whether something else had this key later, and was deleted too."""


class Deletions(NamedTuple):
    """All deletions in a scope."""

    deleted: list[Deleted]
    fleeting: Counter[str]
    """How many Events and Leases were deleted, by resource."""
    controlled: Counter[str]
    """The same for objects that their controllers make anew."""


class LastDeletion(NamedTuple):
    """The revisions around the last deletion of a key."""

    after: int
    last: int
    """The key was created again in the next revision; else the newest one."""
    is_opaque: bool
    """Whether the object is encrypted, so that its deletion may have begun earlier."""


@define
class _Life:
    """One key, from its creation or the first revision read, to its deletion."""

    key: bytes
    name: Name | None
    is_older: bool
    """Whether it existed before the revisions that are read."""
    first_value: bytes | None = None
    version: Change | None = None
    """The last one that may be restored; None as long as that is the one from before."""
    metadata: Metadata | None = None
    began: int = 0
    successor: "_Life | None" = None
    """The next life of its key that has ended too."""


def deletions_in(past: Past, scope: Scope, after: int, last: int) -> Deletions:
    """Return what was deleted after a readable revision: in a scope, and with what it owned."""
    finder = _Finder(scope, after)
    for change in past.changes(finder.keys, after, last):
        finder.take(change)
    lives = finder.ended()
    older = [life for life in lives if life.is_older and life.version is None]
    before = past.versions([life.key for life in older], after)
    for life in older:
        version = before.get(life.key)
        life.metadata = _metadata(life.name, version)
        life.version = None if _is_marked(life.metadata) else version
    return finder.result(lives)


def last_deletion(past: Past, scope: Scope, by: int) -> LastDeletion | None:
    """Return the last deletion of a scope's anchor that began by a revision; None for none.

    It looks at the member's history first, and then ever further back.
    """
    assert scope.anchor is not None, "only an anchor has one deletion"
    after, step = past.readable(min(past.member_first, by)), _FIRST_STEP_BACK
    while True:
        found = _last_deletion_after(past, scope, scope.anchor, after, by)
        if after <= past.first or (found is not None and found.after >= after):
            return None if found is None else found._replace(after=past.readable(found.after))
        after, step = past.readable(after - step), step * 8


def _last_deletion_after(
    past: Past, scope: Scope, key: bytes, after: int, by: int
) -> LastDeletion | None:
    """Return the last deletion among some revisions; with `after` 0 if it began before them."""
    name = scope.layout.name_of(key)
    found: LastDeletion | None = None
    previous: Change | None = None
    is_under_way = is_first = False
    for change in past.changes(Keys(key), after, by):
        is_deleting = change.value is None or _is_marked(_metadata(name, change))
        if is_deleting and not is_under_way:
            found = LastDeletion(change.revision - 1, past.last, _is_opaque(name, previous))
            is_first = previous is None
        elif found is not None and previous is not None and previous.value is None:
            found = found._replace(last=min(found.last, change.create - 1))
        previous, is_under_way = change, is_deleting and change.value is not None
    if found is None or not is_first:
        return found
    before = past.versions([key], after).get(key)
    began_before = _is_marked(_metadata(name, before))
    return found._replace(
        after=0 if began_before else found.after, is_opaque=_is_opaque(name, before)
    )


class _Finder:
    """Follows the lives of keys through their changes."""

    def __init__(self, scope: Scope, after: int) -> None:
        self._scope = scope
        self._after = after
        self._living: dict[bytes, _Life] = {}
        self._ended: dict[bytes, _Life] = {}
        self._terminating: set[Name] = set()
        self._doomed: set[str] = set()
        """The names of objects that may be restored, and so may be the owners of others."""
        self._fleeting = Counter[str]()
        self._controlled = Counter[tuple[str, str]]()
        """By resource and the UID of the controller; without that for those in the scope."""
        anchor = None if scope.anchor is None else scope.layout.name_of(scope.anchor)
        self._namespaces = _namespaces_of_dependents(anchor)
        self._unowned = tuple(map(scope.layout.prefix_of, (*FLEETING, "nodes")))
        """Most changes of a cluster; none of these comes back for its owner's sake."""
        is_of_objects = scope.layout.name_of(scope.keys.key + b"x") is not None or anchor
        self.keys = Keys.under(scope.layout.root, self._is_read) if is_of_objects else scope.keys
        """The scope, and all keys whose objects can have an owner in it."""

    def _is_read(self, key: bytes) -> bool:
        if self._scope.keys.has(key):
            return True
        name = None if key.startswith(self._unowned) else self._scope.layout.name_of(key)
        return name is not None and (not self._namespaces or name.namespace in self._namespaces)

    def take(self, change: Change) -> None:
        """Follow one change."""
        key = change.key
        name = self._scope.layout.name_of(key)
        if name is not None and name.resource in FLEETING:
            self._fleeting[name.resource] += change.value is None
        elif not key.startswith(OWN_PREFIX):
            life = self._living.get(key)
            if life is None:
                is_older = change.create <= self._after
                life = self._living[key] = _Life(key, name, is_older, change.value)
            if change.value is None:
                self._end(life, change.revision)
            else:
                self._update(life, change)

    def _update(self, life: _Life, change: Change) -> None:
        name = life.name
        metadata = _metadata(name, change)
        if _is_marked(metadata):
            self._begin_deletion(life, change.revision)
            if name is not None and name.resource in (NAMESPACES, DEFINITIONS):
                self._terminating.add(name)
            return
        is_decaying = name is not None and not self._terminating.isdisjoint(name.containers)
        has_version = life.is_older or life.version is not None
        if not (has_version and (is_decaying or _is_opaque(name, change))):
            life.version, life.metadata = change, metadata

    def _begin_deletion(self, life: _Life, revision: int) -> None:
        life.began = life.began or revision
        if life.name is not None and self._may_count(life) and not _controller(life):
            self._doomed.add(life.name.name)

    def _end(self, life: _Life, revision: int) -> None:
        self._begin_deletion(life, revision)
        del self._living[life.key]
        if life.name is not None:
            self._terminating.discard(life.name)
        if not self._may_count(life) or self._is_counted_as_controlled(life):
            return
        first = self._ended.setdefault(life.key, life)
        if first is life:
            return
        if _continues(life, first):
            self._ended[life.key] = life
        elif first.successor is None:
            first.successor = life
        elif _continues(life, first.successor):
            life.first_value, first.successor = first.successor.first_value, life

    def _may_count(self, life: _Life) -> bool:
        """Whether it is in the scope, or may turn out to be owned by something in it."""
        if self._scope.keys.has(life.key) or life.version is None:
            return True
        owners = () if life.metadata is None else life.metadata.owners
        return any(owner.name in self._doomed for owner in owners)

    def _is_counted_as_controlled(self, life: _Life) -> bool:
        if life.name is None or not (controller := _controller(life)):
            return False
        owner = "" if self._scope.keys.has(life.key) else controller
        self._controlled[life.name.resource, owner] += 1
        return True

    def ended(self) -> list[_Life]:
        """Return the first life of each key that has ended, or has begun to."""
        ending = (life for life in self._living.values() if life.began and self._may_count(life))
        return list(({life.key: life for life in ending} | self._ended).values())

    def result(self, lives: list[_Life]) -> Deletions:
        """Return the deletions, once the lives have their versions from before."""
        chosen = [
            life.successor if life.successor and _continues(life.successor, life) else life
            for life in lives
        ]
        chosen = [life for life in chosen if not self._is_counted_as_controlled(life)]
        owned: dict[str, list[_Life]] = {}
        for life in chosen:
            for owner in life.metadata.owners if life.metadata else ():
                owned.setdefault(owner.uid, []).append(life)
        found = {life.key: life for life in chosen if self._scope.keys.has(life.key)}
        waiting, uids = list(found.values()), {""}
        while waiting:
            if (metadata := waiting.pop().metadata) is not None and metadata.uid:
                uids.add(metadata.uid)
                more = {each.key: each for each in owned.pop(metadata.uid, ())}
                waiting += [each for key, each in more.items() if key not in found]
                found |= more
        controlled = Counter[str]()
        for (resource, controller), count in self._controlled.items():
            controlled[resource] += count * (controller in uids)
        deleted = [
            Deleted(key, life.version, life.began, life.successor is not None)
            for key, life in sorted(found.items())
        ]
        return Deletions(deleted, +self._fleeting, +controlled)


def _namespaces_of_dependents(owner: Name | None) -> tuple[str, ...]:
    """Return where the objects are that one can own: "" is no namespace, none is anywhere."""
    if owner is not None and owner.resource == NAMESPACES:
        return owner.name, ""
    return (owner.namespace,) if owner is not None and owner.namespace else ()


def _metadata(name: Name | None, version: Change | None) -> Metadata | None:
    if name is None or version is None or version.value is None:
        return None
    return metadata_of(version.value)


def _is_marked(metadata: Metadata | None) -> bool:
    return metadata is not None and metadata.deletion_time is not None


def _is_opaque(name: Name | None, version: Change | None) -> bool:
    """Whether a version may have a deletionTimestamp that cannot be seen."""
    if name is None or version is None or name.resource in _DELETED_AT_ONCE:
        return False
    return encryption_of(version.value or b"") is not None


def _controller(life: _Life) -> str:
    """Return the UID of the controller that makes such an object anew; empty for none."""
    if life.name is None or life.name.resource not in _REMADE or life.metadata is None:
        return ""
    return next((owner.uid for owner in life.metadata.owners if owner.is_controller), "")


def _continues(later: _Life, earlier: _Life) -> bool:
    """Whether a life is an earlier one that an undo has brought back."""
    if later.version is None or earlier.version is None:
        return False
    if later.metadata and earlier.metadata and later.metadata.uid:
        return later.metadata.uid == earlier.metadata.uid
    return later.first_value == earlier.version.value
