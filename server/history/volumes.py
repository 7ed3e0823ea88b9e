"""Keeps the data of volumes while an undo races the deletion of their claims.

A deletion goes on until the controllers have ended, and a claim can come back only if its volume
has stayed. So such a volume has the reclaim policy Retain until the undo has succeeded.

Rule: a policy goes back only on a volume that is Bound to its old, living claim. A provisioner
deletes a Released volume without a look at the claim. If the command dies, Retain stays.
"""

from collections.abc import Collection, Sequence
from typing import Final, NamedTuple

from server.history.changes import Keys
from server.history.cluster import Cluster, Reader, listed
from server.history.fields import text_at
from server.history.names import Layout, Name
from server.history.planning import Fate
from server.history.present import Present
from server.history.restoring import TRIES_MAX
from server.history.undoing import Undo
from server.history.versions import uid_of
from server.objects.editing import edited
from server.objects.trees import tree_of

POLICY: Final = "persistentVolumeReclaimPolicy"
_RETAIN: Final = "Retain"


class Volume(NamedTuple):
    """A volume whose data goes with its claim."""

    key: bytes
    policy: str
    claim: bytes
    claim_uid: str
    is_bound: bool


def at_stake(undo: Undo, reader: Reader) -> list[Volume]:
    """Return the volumes whose data the deletions of a plan can still destroy."""
    layout = undo.scope.layout
    wanted = {step.deleted.key for step in undo.having(Fate.RESTORE)}
    if not any(map(layout.name_of, wanted)):
        return []
    unchosen = {one.key for one in undo.deletions.deleted} - {one.deleted.key for one in undo.steps}
    stored = listed(reader, Keys.under(layout.prefix_of("persistentvolumes")))
    every = (_volume(each.key, each.value or b"", layout) for each in stored)
    found = [each for each in every if each.claim_uid and each.policy != _RETAIN]
    # A volume that lost its claim before these deletions is not theirs.
    uids = {uid_of(step.deleted.value) for step in undo.steps} if found else set[str]()
    found = [each for each in found if each.is_bound or each.claim_uid in uids]
    present = Present(reader, layout)
    present.load(each.claim for each in found)
    return [each for each in found if _goes_with(each.claim, wanted, unchosen, present)]


def retain(volume: Volume, cluster: Cluster, layout: Layout) -> bool:
    """Give a volume the policy Retain; return whether it has that."""
    for _ in range(TRIES_MAX):
        if _set_policy(volume.key, _RETAIN, cluster, Present(cluster, layout), ()):
            return True
    return False


def give_back(volume: Volume, cluster: Cluster, layout: Layout) -> bool:
    """Give a volume its old policy if that destroys nothing now; return whether it has that."""
    present = Present(cluster, layout)
    live, claim = present.version(volume.key), present.metadata(volume.claim)
    now = _volume(volume.key, (live and live.value) or b"", layout)
    if claim is None or claim.deletion_time is not None or not now.is_bound:
        return False
    is_same = claim.uid == now.claim_uid == volume.claim_uid
    return is_same and _set_policy(volume.key, volume.policy, cluster, present, [volume.claim])


def _volume(key: bytes, value: bytes, layout: Layout) -> Volume:
    tree = tree_of(value)
    space, name, uid = (text_at(tree, "spec", "claimRef", x) for x in ("namespace", "name", "uid"))
    claim = layout.key_of(Name("persistentvolumeclaims", space, name))
    is_bound = text_at(tree, "status", "phase") == "Bound"
    return Volume(key, text_at(tree, "spec", POLICY) or _RETAIN, claim, uid, is_bound)


def _goes_with(
    claim: bytes, wanted: Collection[bytes], unchosen: Collection[bytes], present: Present
) -> bool:
    """Whether a claim is wanted, or is owned or contained by what is, however indirectly."""
    layout, left, seen = present.layout, [claim], set[bytes]()
    while left:
        if (key := left.pop()) in wanted:
            return True
        if key in seen or key in unchosen or (name := layout.name_of(key)) is None:
            continue
        seen.add(key)
        metadata = present.metadata(key)
        owners = metadata.owners if metadata else ()
        left += filter(None, (present.key_of(each, name.namespace) for each in owners))
        left += map(layout.key_of, name.containers)
    return False


def _set_policy(
    key: bytes, policy: str, cluster: Cluster, present: Present, unchanged: Sequence[bytes]
) -> bool:
    if text_at(present.tree(key), "spec", POLICY) == policy:
        return True
    live = present.version(key)
    value = edited((live and live.value) or b"", {f"spec.{POLICY}": policy})
    guards = [present.unchanged(each) for each in (key, *unchanged)]
    return value is not None and cluster.put_if(guards, key, value, 0) is not None
