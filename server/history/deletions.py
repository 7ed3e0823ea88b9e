"""Finds what was deleted between two revisions, and the version from before each deletion began.

Kubernetes deletes in steps: it first gives an object a deletionTimestamp, and an object restored
with one is deleted again. The objects of a namespace or a definition are taken as they were when
the deletion of that began: afterwards controllers record the decay in them.

Rule: pure but for the past. It reads the changes once, and holds a version for each key that exists
or may be restored; nothing for each change.
"""

from collections import Counter
from operator import attrgetter
from typing import Final, NamedTuple

from attrs import define

from server.history.changes import Change, Keys, Past
from server.history.helm import before_uninstall, record_named, release_of
from server.history.names import DEFINITIONS, NAMESPACES, Name
from server.history.scopes import FLEETING, Scope
from server.history.versions import unmarked
from server.objects.envelope import encryption_of
from server.objects.metadata import Metadata, metadata_of

OWN_PREFIX: Final = b"/trine/undo/"
"""The keys of undos under way."""

_REMADE: Final = ("pods", "endpointslices")
"""If they have a controller, it makes new ones, and the old ones name what no longer runs."""
_DELETED_AT_ONCE: Final = ("secrets", "configmaps")
"""They seldom have finalizers, so an encrypted one's last version is taken to be unmarked."""
_FIRST_STEP_BACK: Final = 20_000
_RECORD_VERSIONS_MAX: Final = 8
CASCADE_MS: Final = 60_000
"""Deletions within this time may have one cause. The garbage collector can take 41 s to follow."""


class Deleted(NamedTuple):
    """A key that was deleted, or is being deleted; for a revert also one that has changed."""

    key: bytes
    version: Change | None
    """From before its deletion began; None if that was before the revisions that were read."""
    began: int
    """The revision at which its deletion was first seen."""
    was_deleted_again: bool = False
    """Whether something else had this key earlier, and was deleted too."""
    ended: int = 0
    """The revision at which it was gone; 0 if it was not."""
    replaces: Change | None = None
    """For a revert, the version to overwrite; to delete if there is no `version`."""
    is_guess: bool = False
    """Whether it is encrypted, and is in the plan only for the time and place of its deletion."""

    @property
    def value(self) -> bytes:
        """The value that comes back, or else the one that goes; empty if neither is known."""
        version = self.version or self.replaces
        return (version and version.value) or b""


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
    ended: int = 0
    went_with_container: bool = False
    predecessor: "_Life | None" = None
    """The life of its key that ended before."""
    updates: tuple[Change, ...] = ()
    """The newest versions, if it is a record of Helm."""


def deletions_in(past: Past, scope: Scope, after: int, last: int) -> Deletions:
    """Return what was deleted after a readable revision: in a scope, with what it owned and held.

    Of several deletions of a key the newest counts.
    """
    finder = _Finder(scope, after)
    for change in past.changes(finder.keys, after, last):
        finder.take(change)
    lives = finder.ended()
    both = [*lives, *(life.predecessor for life in lives if life.predecessor)]
    older = [life for life in both if life.is_older and (life.version is None or life.updates)]
    before = past.versions([life.key for life in older], after)
    for life in older:
        version = before.get(life.key)
        if life.version is None:
            life.metadata = _metadata(life.name, version)
            life.version = None if _is_marked(life.metadata) else version
        if version is not None and record_named(life.name):
            life.updates = (version, *life.updates)
    return finder.result(lives, past)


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
        self._newest_records: dict[tuple[str, str], int] = {}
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
                if (record := record_named(name)) is not None:
                    newest = (
                        self._newest_records.get(record.release, 0)
                        if record.number > 1 or is_older
                        else 0
                    )
                    self._newest_records[record.release] = max(newest, record.number)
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
            elif (
                name
                and name.resource == "persistentvolumes"
                and (value := unmarked(change.value or b""))
            ):
                # Its last reclaim policy tells whether the data is still there.
                life.version, life.metadata = change._replace(value=value), metadata_of(value)
            return
        if name is not None:
            self._terminating.discard(name)  # An undo may have cancelled its deletion.
        is_decaying = name is not None and not self._terminating.isdisjoint(name.containers)
        has_version = life.is_older or life.version is not None
        if not (has_version and (is_decaying or _is_opaque(name, change))):
            life.version, life.metadata = change, metadata
            if record_named(name):
                life.updates = (*life.updates, change)[-_RECORD_VERSIONS_MAX:]

    def _begin_deletion(self, life: _Life, revision: int) -> None:
        life.began = life.began or revision
        if life.name is not None and self._may_count(life) and not _controller(life):
            self._doomed.add(life.name.name)

    def _end(self, life: _Life, revision: int) -> None:
        self._begin_deletion(life, revision)
        del self._living[life.key]
        if life.name is not None:
            self._terminating.discard(life.name)
            life.went_with_container = not self._terminating.isdisjoint(life.name.containers)
        if not self._may_count(life) or self._is_counted_as_controlled(life):
            return
        life.ended, life.predecessor = revision, self._ended.get(life.key)
        if life.predecessor is not None:
            life.predecessor.predecessor = None
        self._ended[life.key] = life

    def _may_count(self, life: _Life) -> bool:
        """Whether it is in the scope, or may turn out to be owned or held by something in it."""
        if self._scope.keys.has(life.key) or life.version is None or life.metadata is None:
            return True
        holders = [each.name for each in life.name.containers] if life.name else []
        return not self._doomed.isdisjoint(holders + [each.name for each in life.metadata.owners])

    def _is_counted_as_controlled(self, life: _Life) -> bool:
        if life.name is None or not (controller := _controller(life)):
            return False
        owner = "" if self._scope.keys.has(life.key) else controller
        self._controlled[life.name.resource, owner] += 1
        return True

    def ended(self) -> list[_Life]:
        """Return the last life of each key that has ended, or has begun to."""
        ending = (life for life in self._living.values() if life.began and self._may_count(life))
        return list((self._ended | {life.key: life for life in ending}).values())

    def result(self, lives: list[_Life], past: Past) -> Deletions:
        """Return the deletions, once the lives have their versions from before."""
        lives = [life for life in lives if not self._is_counted_as_controlled(life)]
        found = _with_dependents([life for life in lives if self._scope.keys.has(life.key)], lives)
        guessed = _collected_unseen(found, lives, past)
        uids = {"", *(life.metadata.uid for life in found.values() if life.metadata)}
        controlled = Counter[str]()
        for (resource, controller), count in self._controlled.items():
            controlled[resource] += count * (controller in uids)
        deleted: list[Deleted] = []
        for key, life in sorted((found | guessed).items()):
            record, version = record_named(life.name), life.version
            if life.updates and record and self._newest_records[record.release] == record.number:
                version = _record_to_restore(life, found, past)
            is_another = life.predecessor is not None and not _continues(life, life.predecessor)
            deleted.append(
                Deleted(key, version, life.began, is_another, life.ended, is_guess=key in guessed)
            )
        return Deletions(deleted, +self._fleeting, +controlled)


def _record_to_restore(record: _Life, found: dict[bytes, _Life], past: Past) -> Change:
    versions = _with_previous(record.updates, past)
    created, written = versions[-1].create, versions[-1].revision
    if record.went_with_container:
        return before_uninstall(versions)
    release = release_of(record.name, b"")
    later = sorted(
        (each for each in found.values() if each.began > written), key=attrgetter("began")
    )
    own = (
        each.began
        for each in later
        if each.version and release_of(each.name, each.version.value or b"") == release
    )
    revisions = [created, written, next(own, record.began)]
    times = [period.by_ms or 0 for period in map(past.period_of, revisions)]
    first, second, third = times if all(times) and len(set(times)) > 1 else revisions
    return before_uninstall(versions, leads_deletions=third - second < second - first)


def _with_previous(versions: tuple[Change, ...], past: Past) -> list[Change]:
    """Add the version before a single one: an uninstall may have begun before the revisions."""
    key, before = versions[0].key, versions[0].revision - 1
    is_wanted = len(versions) == 1 and versions[0].create <= before == past.readable(before)
    return [*(past.versions([key], before).values() if is_wanted else ()), *versions]


def _with_dependents(named: list[_Life], lives: list[_Life]) -> dict[bytes, _Life]:
    """Return some lives with all that they owned, and all that went with them as their contents."""
    owned: dict[str, list[_Life]] = {}
    held: dict[Name | None, list[_Life]] = {}
    for life in lives:
        for owner in life.metadata.owners if life.metadata else ():
            owned.setdefault(owner.uid, []).append(life)
        for container in life.name.containers if life.name else ():
            held.setdefault(container, []).append(life)
    found, waiting = dict[bytes, _Life](), list(named)
    while waiting:
        life = waiting.pop()
        found[life.key] = life
        waiting += [each for each in held.pop(life.name, ()) if not 0 < each.ended < life.began]
        if life.metadata is not None and life.metadata.uid:
            waiting += owned.pop(life.metadata.uid, ())
    return found


def _collected_unseen(
    found: dict[bytes, _Life], lives: list[_Life], past: Past
) -> dict[bytes, _Life]:
    """Return the encrypted objects that went right after a custom object of their namespace.

    An operator that finds its object without the Secret makes a new password.
    """
    spans: dict[str, tuple[int, int]] = {}
    for life in found.values():
        if life.name is not None and life.name.is_custom:
            began, ended = spans.get(life.name.namespace, (life.began, 0))
            spans[life.name.namespace] = min(began, life.began), max(ended, life.ended, life.began)

    def follows(life: _Life, namespace: str) -> bool:
        if namespace not in spans or life.began < spans[namespace][0]:
            return False
        owner_ms = past.period_of(spans[namespace][1]).by_ms
        return (
            owner_ms is None or (past.period_of(life.began).after_ms or 0) <= owner_ms + CASCADE_MS
        )

    return {
        life.key: life
        for life in lives
        if life.key not in found and life.version and encryption_of(life.version.value or b"")
        if life.name and not record_named(life.name)
        if follows(life, life.name.namespace) or follows(life, "")
    }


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
