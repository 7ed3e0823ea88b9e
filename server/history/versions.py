"""The value that replaces an object which exists, and whether two versions mean the same.

Rule: pure. `generation` never falls, since controllers skip one that they have observed.
"""

from typing import Final

from server.history.fields import node_at
from server.objects.editing import CopyFrom, Edit, edited
from server.objects.metadata import metadata_of
from server.objects.trees import Tree, head_of, tree_of

COLLECTOR_FINALIZERS: Final = ("foregroundDeletion", "orphan")
_OF_DELETION: Final = (*COLLECTOR_FINALIZERS, "customresourcecleanup.apiextensions.k8s.io")
_OF_CONTROLLERS: Final = (
    "status", "metadata.uid", "metadata.creationTimestamp", "metadata.finalizers",
    "metadata.ownerReferences",
)  # fmt: skip
_COUNTERS: Final = ("deployment.kubernetes.io/revision", "deprecated.daemonset.template.generation")


def is_terminating(value: bytes | None) -> bool:
    """Whether a value is an object with a deletionTimestamp that can be read."""
    metadata = metadata_of(value or b"")
    return metadata is not None and metadata.deletion_time is not None


def uid_of(value: bytes | None) -> str:
    """Return the UID of an object; nothing for an encrypted or plain value."""
    metadata = metadata_of(value or b"")
    return "" if metadata is None else metadata.uid


def reverted(old: bytes, live: bytes) -> bytes | None:
    """Return an old version with the identity and status of the live one; None if it cannot."""
    if not uid_of(old) or not uid_of(live):
        return old
    return edited(old, {**dict.fromkeys(_OF_CONTROLLERS, CopyFrom(live)), **_next_generation(live)})


def revived(old: bytes, live: bytes) -> bytes | None:
    """Return the version from before a deletion, to replace the terminating one.

    A volume or claim keeps its spec: its policy may have been set to Retain meanwhile.
    """
    edits = _next_generation(live)
    is_storage = node_at(head_of(live), "kind") in ("PersistentVolume", "PersistentVolumeClaim")
    if is_storage and content_of(old) != content_of(live):
        edits["spec"] = CopyFrom(live)
    return edited(old, edits) if edits else old


def unmarked(live: bytes) -> bytes | None:
    """Return a terminating object without what its deletion added; None if it cannot."""
    metadata = metadata_of(live)
    if metadata is None:
        return None
    edits: dict[str, Edit] = {
        "metadata.deletionTimestamp": None,
        "metadata.deletionGracePeriodSeconds": None,
        "metadata.finalizers": [one for one in metadata.finalizers if one not in _OF_DELETION]
        or None,
    }
    if metadata.kind in ("Namespace", "CustomResourceDefinition"):
        edits["status.conditions"] = None
    if metadata.kind == "Namespace":
        edits |= {"status.phase": "Active", "spec.finalizers": ["kubernetes"]}
    return edited(live, edits)


def content_of(value: bytes) -> Tree | bytes:
    """Return an object without metadata and status; another value as it is."""
    tree = tree_of(value)
    if tree is None or not node_at(tree, "metadata", "uid"):
        return value
    return {name: node for name, node in tree.items() if name not in ("metadata", "status")}


def means_the_same(one: bytes, other: bytes) -> bool:
    """Whether two versions differ at most in what controllers record."""
    return one == other or (content_of(one) == content_of(other) and _tags(one) == _tags(other))


def is_blank(value: bytes) -> bool:
    """Whether an object has nothing but its identity."""
    content = content_of(value)
    if isinstance(content, bytes) or any(_tags(value)):
        return False
    return all(name in ("apiVersion", "kind") or node == {} for name, node in content.items())


def _tags(value: bytes) -> list[Tree]:
    head = head_of(value)
    maps = (node_at(head, "metadata", each) for each in ("labels", "annotations"))
    return [
        {k: v for k, v in each.items() if k not in _COUNTERS} if isinstance(each, dict) else {}
        for each in maps
    ]


def _next_generation(live: bytes) -> dict[str, Edit]:
    generation = node_at(head_of(live), "metadata", "generation")
    return {"metadata.generation": generation + 1} if isinstance(generation, int) else {}
