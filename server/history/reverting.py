"""The plan of a revert: what differs from a revision, as the steps of an undo.

Rule: pure but for the reads. What controllers derive from other objects is theirs to bring in line.
"""

from collections import Counter
from collections.abc import Collection
from typing import Final

from server.history.changes import Keys, Past
from server.history.choosing import EVERYTHING, Choice, chosen
from server.history.cluster import Cluster, listed
from server.history.deletions import OWN_PREFIX, Deleted, Deletions
from server.history.helm import record_named
from server.history.names import Name
from server.history.planning import Fate, Step, plan
from server.history.present import Present
from server.history.reports import net_changes
from server.history.scopes import Scope
from server.history.undoing import Basis, Since, Undo, UndoError, Window
from server.history.versions import is_terminating, means_the_same, uid_of
from server.objects.metadata import metadata_of

_DERIVED: Final = ("pods", "endpointslices")
_DERIVED_WHILE_THERE: Final = ("replicasets", "controllerrevisions", "jobs")
_OF_KUBERNETES: Final = ("ranges", "ipaddresses", "endpoints", "volumeattachments", "csinodes")


def prepare_revert(
    cluster: Cluster,
    past: Past,
    scope: Scope,
    to: Since,
    keys_in_use: Collection[str],
    *,
    choice: Choice = EVERYTHING,
    deletes_newer: bool = False,
    until: Since | None = None,
) -> Undo:
    """Return the plan; it writes nothing. Raises UndoError unless the state at `to` is known.

    With `until` it covers only the keys that were written up to then.
    """
    after, layout = _revision_of(to, past), scope.layout
    found, controlled = list[Deleted](), Counter[str]()
    keys = scope.without_fleeting().keys
    if until is not None:
        written = {each.key for each in past.changes(keys, after, until.revision_in(past))}
        keys = keys._replace(is_wanted=written.__contains__)
    for old, new, _, _ in net_changes(past, keys, after):
        is_there = new.value is not None and not is_terminating(new.value)
        ended = new.revision if new.value is None else 0
        each = Deleted(new.key, old, new.revision, ended=ended, replaces=new if is_there else None)
        is_same = is_there and old is not None and means_the_same(each.value, new.value or b"")
        if is_same or is_terminating(each.value) or new.key.startswith(OWN_PREFIX):
            continue
        if (
            (name := layout.name_of(new.key))
            and new.key != scope.anchor
            and _is_derived(name, each)
        ):
            controlled[name.resource] += 1
        elif old is not None or is_there:
            found.append(each)
    found = chosen(found, choice, layout)
    keepers = _owners_of_claims(Present(cluster, layout), cluster) if deletes_newer else set[str]()
    reasons = [_why_left(each, scope, keepers, deletes_newer=deletes_newer) for each in found]
    pairs = list(zip(found, reasons, strict=True))
    steps = plan([one for one, why in pairs if not why], Present(cluster, layout), keys_in_use)
    steps += [Step(each, Fate.LEFT_OUT, (why,)) for each, why in pairs if why]
    window, deletions = (
        Window(after, past.last, Basis.ASKED),
        Deletions(found, Counter(), controlled),
    )
    is_vague = after < past.last and to.may_follow(after + 1, past)
    return Undo(scope, to, window, deletions, None, steps, False, is_vague)


def _revision_of(to: Since, past: Past) -> int:
    if (to.revision or 0) > past.last:
        raise UndoError(f"revision {to.revision} is in the future: the newest is {past.last}")
    revision = to.revision_in(past)
    is_in_gap = to.time_ms is not None and bool(past.gaps(revision, revision + 1))
    if is_in_gap or past.readable(revision) != revision:
        raise UndoError(
            "neither the member nor this archive has the state of that moment; the nearest is "
            f"--to-revision {past.readable(revision)}. Give --backup-dir, or run this on the "
            "machine that writes the archive: trine doctor names it"
        )
    return revision


def _is_derived(name: Name, deleted: Deleted) -> bool:
    metadata = metadata_of(deleted.value)
    is_controlled = metadata is not None and any(each.is_controller for each in metadata.owners)
    if deleted.replaces is not None and name.resource in _OF_KUBERNETES:
        return True
    derived = _DERIVED if deleted.replaces is None else _DERIVED + _DERIVED_WHILE_THERE
    return is_controlled and name.resource in derived


def _owners_of_claims(present: Present, cluster: Cluster) -> set[str]:
    """Return the UIDs of the objects with which the garbage collector would delete a claim."""
    layout, uids = present.layout, set[str]()
    claims = listed(cluster, Keys.under(layout.prefix_of("persistentvolumeclaims")))
    waiting = [(layout.name_of(each.key), metadata_of(each.value or b"")) for each in claims]
    while waiting:
        name, metadata = waiting.pop()
        for owner in metadata.owners if metadata else ():
            if name and owner.uid not in uids and (key := present.key_of(owner, name.namespace)):
                waiting.append((name, present.metadata(key)))
            uids.add(owner.uid)
    return uids


def _why_left(deleted: Deleted, scope: Scope, keepers: set[str], *, deletes_newer: bool) -> str:
    if deleted.version is None and uid_of(deleted.value) in keepers:
        return "it is newer, but a claim and its data would go with it"
    if deletes_newer or deleted.replaces is None:
        return ""
    if deleted.version is None:
        return "it is newer: --delete-newer deletes it"
    is_record = deleted.key != scope.anchor and record_named(scope.layout.name_of(deleted.key))
    return "Helm's records go back only together, with --delete-newer" if is_record else ""
