"""The garbage collector's memory of deleted owners, and the restart that ends it.

kube-controller-manager remembers the UID of each owner that it saw deleted, and may delete a
dependent without looking again. It ends when it loses its Lease, and its successor knows nothing.

Rule: the Lease is taken for a limited time and never renewed, so it runs out if the command dies.
"""

from collections.abc import Sequence
from typing import Final

from server.history.changes import Past
from server.history.cluster import Cluster, Reader
from server.history.fields import node_at, text_at
from server.history.names import NAMESPACES, Layout, Name
from server.history.planning import Step
from server.history.present import Present
from server.history.restoring import TRIES_MAX
from server.history.versions import COLLECTOR_FINALIZERS
from server.objects.editing import edited
from server.objects.envelope import encryption_of
from server.objects.metadata import metadata_of
from server.objects.trees import tree_of

LEASE: Final = Name("leases", "kube-system", "kube-controller-manager")
HOLDER: Final = "trine-undo"
_REMADE: Final = ("replicasets", "controllerrevisions")
"""Their owners make them anew, so nothing is lost with them."""


def endangered(steps: Sequence[Step], reader: Reader, past: Past, layout: Layout) -> list[bytes]:
    """Return the keys of some writes that the running controller manager may delete again."""
    present = Present(reader, layout)
    back = [step.deleted for step in steps if step.deleted.replaces is None]
    objects = [
        (one, name, metadata_of(one.value)) for one in back if (name := layout.name_of(one.key))
    ]
    uids = {metadata.uid for each, _, metadata in objects if metadata and each.ended}
    with_owners = {name.namespace for each, name, _ in objects if name.is_custom and each.ended}
    keys: list[bytes] = []
    for each, name, metadata in objects:
        is_owned = metadata is not None and any(owner.uid in uids for owner in metadata.owners)
        may_be_owned = encryption_of(each.value) and with_owners & {name.namespace, ""}
        live = None if each.ended else present.metadata(each.key)
        is_cascading = live is not None and (
            name.resource == NAMESPACES or any(f in COLLECTOR_FINALIZERS for f in live.finalizers)
        )
        if (is_owned and name.resource not in _REMADE) or may_be_owned or is_cascading:
            keys.append(each.key)
    if not keys:
        return []
    key, ended = layout.key_of(LEASE), max(each.ended or past.last for each in back)
    lease = past.versions([key], max(ended, past.member_first)).get(key)
    witness = text_at(tree_of((lease and lease.value) or b""), "spec", "holderIdentity")
    is_new = bool(witness) and holder_of_lease(reader, layout) not in (witness, HOLDER, "")
    return [] if is_new else keys


def holder_of_lease(reader: Reader, layout: Layout) -> str:
    """Return who has the Lease: a name that is new with each process. Empty if none is known."""
    return text_at(Present(reader, layout).tree(layout.key_of(LEASE)), "spec", "holderIdentity")


def take_lease(cluster: Cluster, layout: Layout) -> int | None:
    """Take the Lease; return the seconds within which its holder ends. None if that failed."""
    key = layout.key_of(LEASE)
    duration_s = node_at(Present(cluster, layout).tree(key), "spec", "leaseDurationSeconds")
    if not isinstance(duration_s, int):
        return None
    return duration_s if _set_holder(cluster, layout, HOLDER, 2 * duration_s) else None


def free_lease(cluster: Cluster, layout: Layout) -> None:
    """Free the Lease if an undo has it, as client-go does."""
    _set_holder(cluster, layout, "", 1)


def _set_holder(cluster: Cluster, layout: Layout, holder: str, duration_s: int) -> bool:
    key = layout.key_of(LEASE)
    for _ in range(TRIES_MAX):
        present = Present(cluster, layout)
        if (text_at(present.tree(key), "spec", "holderIdentity") == HOLDER) == (holder == HOLDER):
            return True
        live = present.version(key)
        value = edited(
            (live and live.value) or b"",
            {"spec.holderIdentity": holder, "spec.leaseDurationSeconds": duration_s},
        )
        if value is None:
            return False
        cluster.put_if([present.unchanged(key)], key, value, 0)
    return False
