"""The metadata of a stored object, and which client wrote a version of it.

Rule: pure. No bytes make a function raise. Names are text from the data: escape them for output.
"""

from typing import Final

import attrs

from server.objects.field_sets import has_gained, owns_a_change
from server.objects.nodes import NODES_MAX, Node, Tree
from server.objects.trees import head_of, tree_of

_CANDIDATES_MAX: Final = 16
"""Each costs a pass over the object. kube-apiserver keeps ten entries for updates."""


@attrs.frozen
class Owner:
    """An entry of ownerReferences."""

    api_version: str
    kind: str
    name: str
    uid: str
    is_controller: bool


@attrs.frozen
class Manager:
    """An entry of managedFields: a client, and the fields that it set last."""

    name: str
    operation: str
    subresource: str
    time: str
    """RFC 3339 in UTC, in whole seconds; empty if the entry has none."""
    fields: Tree = attrs.field(hash=False)


@attrs.frozen
class Metadata:
    """What all kinds have. Absent text is empty."""

    api_version: str
    kind: str
    name: str
    namespace: str
    uid: str
    deletion_time: str | None
    finalizers: tuple[str, ...]
    owners: tuple[Owner, ...]
    managers: tuple[Manager, ...]


def metadata_of(value: bytes, *, nodes_max: int = NODES_MAX) -> Metadata | None:
    """Return the metadata; None unless the value is a readable object with version and kind."""
    head = head_of(value, nodes_max=nodes_max) or {}
    api_version, kind = _text(head, "apiVersion"), _text(head, "kind")
    if not api_version or not kind:
        return None
    meta = _tree(head.get("metadata"))
    return Metadata(
        api_version=api_version,
        kind=kind,
        name=_text(meta, "name"),
        namespace=_text(meta, "namespace"),
        uid=_text(meta, "uid"),
        deletion_time=_text(meta, "deletionTimestamp") or None,
        finalizers=tuple(each for each in _list(meta, "finalizers") if isinstance(each, str)),
        owners=tuple(_owner(_tree(each)) for each in _list(meta, "ownerReferences")),
        managers=tuple(_manager(_tree(each)) for each in _list(meta, "managedFields")),
    )


def writer_of(value: bytes, previous: bytes | None, *, nodes_max: int = NODES_MAX) -> str | None:
    """Return the manager that wrote a version, given the one before it or None for a creation.

    Returns None if managedFields do not tell: for an encrypted value, or for a write that only
    removed fields or began a deletion. The name is what the client called itself.
    """
    after = metadata_of(value, nodes_max=nodes_max)
    if after is None or not after.managers:
        return None
    # kube-apiserver gives the writer's entry the current time.
    newest = max(manager.time for manager in after.managers)
    candidates = [manager for manager in after.managers if manager.time == newest]
    if previous is None:
        return _only(candidates)
    before = metadata_of(previous, nodes_max=nodes_max)
    if before is None:
        return None
    known = {_identity(manager): manager for manager in before.managers}
    advanced = [each for each in after.managers if _has_advanced(each, known.get(_identity(each)))]
    if advanced:
        return _only(advanced) or _only([each for each in advanced if each.time == newest])
    if len(candidates) > _CANDIDATES_MAX:
        return None
    # Times are whole seconds, so a second write within one leaves the entries as they were.
    new, old = tree_of(value, nodes_max=nodes_max), tree_of(previous, nodes_max=nodes_max)
    if new is None or old is None:
        return None
    return _only([each for each in candidates if owns_a_change(each.fields, old, new)])


def _identity(manager: Manager) -> tuple[str, str, str]:
    return manager.name, manager.operation, manager.subresource


def _has_advanced(now: Manager, before: Manager | None) -> bool:
    return before is None or now.time != before.time or has_gained(before.fields, now.fields)


def _only(managers: list[Manager]) -> str | None:
    names = {manager.name for manager in managers}
    return names.pop() or None if len(names) == 1 else None


def _owner(entry: Tree) -> Owner:
    api_version, kind, name, uid = (_text(entry, k) for k in ("apiVersion", "kind", "name", "uid"))
    return Owner(api_version, kind, name, uid, is_controller=entry.get("controller") is True)


def _manager(entry: Tree) -> Manager:
    return Manager(
        name=_text(entry, "manager"),
        operation=_text(entry, "operation"),
        subresource=_text(entry, "subresource"),
        time=_text(entry, "time"),
        fields=_tree(entry.get("fieldsV1")),
    )


def _text(tree: Tree, name: str) -> str:
    node = tree.get(name)
    return node if isinstance(node, str) else ""


def _list(tree: Tree, name: str) -> list[Node]:
    node = tree.get(name)
    return node if isinstance(node, list) else []


def _tree(node: Node) -> Tree:
    return node if isinstance(node, dict) else {}
