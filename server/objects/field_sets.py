"""Sets of fields as managedFields has them (FieldsV1), compared with each other and with objects.

A member of a set is `f:NAME` for a field, `k:{JSON}` for the element of a list with these keys,
`v:JSON` for an element of a list of scalars, or `.` for the container itself.

Rule: pure, and linear in the set and the objects.
"""

from typing import Final, TypeAlias

from server.objects.nodes import Budget, Node, Tree, UnreadableError, from_json

_Key: TypeAlias = tuple[str, ...]

_KEY_NODES_MAX: Final = 16


def has_gained(before: Node, after: Node) -> bool:
    """Whether a set has a member that it did not have."""
    if not isinstance(before, dict) or not isinstance(after, dict):
        return False
    return any(name not in before or has_gained(before[name], after[name]) for name in after)


def owns_a_change(fields: Node, old: Node, new: Node) -> bool:
    """Whether a field of a set differs between two versions of an object."""
    if not isinstance(fields, dict):
        return False
    if not fields:
        return old != new
    if isinstance(old, list) and isinstance(new, list):
        return _owns_an_element(fields, old, new)
    if not isinstance(old, dict) or not isinstance(new, dict):
        return False
    return any(
        owns_a_change(inner, old.get(name[2:]), new.get(name[2:]))
        for name, inner in fields.items()
        if name.startswith("f:")
    )


def _owns_an_element(fields: Tree, old: list[Node], new: list[Node]) -> bool:
    members = [(keys, inner) for name, inner in fields.items() if (keys := _keys_of(name))]
    if not members:
        return False
    names = sorted(members[0][0])  # All elements of a list have the same key fields.
    before, after = _by_key(old, names), _by_key(new, names)
    owned = {_key(keys, names): inner for keys, inner in members}
    return any(
        owns_a_change(inner, before.get(key), after.get(key)) for key, inner in owned.items()
    )


def _keys_of(member: str) -> Tree:
    """Return the key fields of `k:{JSON}`, and none for another member."""
    if not member.startswith("k:"):
        return {}
    try:
        keys = from_json(member[2:].encode(), Budget(_KEY_NODES_MAX), 0)
    except UnreadableError:
        return {}
    return keys if isinstance(keys, dict) else {}


def _by_key(elements: list[Node], names: list[str]) -> dict[_Key, Node]:
    return {_key(each, names): each for each in elements if isinstance(each, dict)}


def _key(element: Tree, names: list[str]) -> _Key:
    values = map(element.get, names)
    return tuple("" if isinstance(each, dict | list) else str(each) for each in values)
