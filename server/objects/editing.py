"""Changes single fields of a stored object.

Rule: pure. All other fields keep their values, also those that the table of fields lacks. An object
in CBOR becomes JSON, which kube-apiserver reads as well.
"""

import json
from collections.abc import Mapping, Sequence
from typing import NamedTuple, TypeAlias

from server.objects.envelope import PROTOBUF_MAGIC
from server.objects.nodes import NODES_MAX, Budget, Node, Tree, UnreadableError
from server.objects.schema import message_named
from server.objects.trees import tree_of
from server.objects.wire import Fixed, Raw, bytes_at, message_of


class CopyFrom(NamedTuple):
    """Stands for the same field of another version of the object."""

    value: bytes


Edit: TypeAlias = int | str | list[str] | CopyFrom | None
"""The new value of a field; None removes it."""
_Fields: TypeAlias = dict[int, list[Raw]]


def edited(value: bytes, edits: Mapping[str, Edit]) -> bytes | None:
    """Return an object with other values at paths such as `metadata.generation`.

    A field that its kind does not have is skipped. Returns None if the object cannot be read, is of
    an unknown kind in protobuf, or is in protobuf while a version to copy from is not.
    """
    tree = tree_of(value)
    if tree is None:
        return None
    if not value.startswith(PROTOBUF_MAGIC):
        for path, edit in edits.items():
            source = tree_of(edit.value) if isinstance(edit, CopyFrom) else None
            _set_in_tree(tree, path.split("."), edit, source)
        return json.dumps(tree, ensure_ascii=False, separators=(",", ":")).encode() + b"\n"
    try:
        envelope, kind = _envelope(value), f"{tree['apiVersion']}.{tree['kind']}"
        for path, edit in edits.items():
            other = bytes_at(_envelope(edit.value), 2) if isinstance(edit, CopyFrom) else b""
            envelope[2] = [_with_field(bytes_at(envelope, 2), kind, path.split("."), edit, other)]
    except UnreadableError:
        return None
    return PROTOBUF_MAGIC + _encoded(envelope)


def _set_in_tree(tree: Tree, path: Sequence[str], edit: Edit, source: Node) -> None:
    name, *rest = path
    node = source.get(name) if isinstance(source, dict) else None
    if rest:
        if isinstance(inner := tree.setdefault(name, {}), dict):
            _set_in_tree(inner, rest, edit, node)
        return
    if not isinstance(edit, CopyFrom):
        node = list[Node](edit) if isinstance(edit, list) else edit
    if node is None:
        tree.pop(name, None)
    else:
        tree[name] = node


def _envelope(value: bytes) -> _Fields:
    if not value.startswith(PROTOBUF_MAGIC):
        raise UnreadableError
    return message_of(value[len(PROTOBUF_MAGIC) :], Budget(NODES_MAX))


def _with_field(data: bytes, kind: str, path: Sequence[str], edit: Edit, source: bytes) -> bytes:
    known = message_named(kind)
    if known is None:
        raise UnreadableError
    number = next((number for number, field in known.items() if field.name == path[0]), None)
    if number is None:
        return data
    fields, others = message_of(data, Budget(NODES_MAX)), message_of(source, Budget(NODES_MAX))
    if path[1:]:
        inner, other = bytes_at(fields, number), bytes_at(others, number)
        fields[number] = [_with_field(inner, known[number].type, path[1:], edit, other)]
    elif isinstance(edit, CopyFrom):
        fields[number] = others.get(number, [])
    elif isinstance(edit, int):
        fields[number] = [edit]
    else:
        fields[number] = [
            each.encode() for each in ([edit] if isinstance(edit, str) else edit or [])
        ]
    return _encoded(fields)


def _encoded(fields: _Fields) -> bytes:
    return b"".join(_field(number, raw) for number in sorted(fields) for raw in fields[number])


def _field(number: int, raw: Raw) -> bytes:
    if isinstance(raw, int):
        return _varint(number << 3) + _varint(raw % (1 << 64))
    if isinstance(raw, Fixed):
        return _varint(number << 3 | (1 if len(raw.data) == 8 else 5)) + raw.data
    return _varint(number << 3 | 2) + _varint(len(raw)) + raw


def _varint(number: int) -> bytes:
    return (
        bytes([number]) if number < 0x80 else bytes([number & 0x7F | 0x80]) + _varint(number >> 7)
    )
