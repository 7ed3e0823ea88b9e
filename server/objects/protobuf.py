"""Reads an object in Kubernetes' protobuf as the tree that its JSON would give.

A field that the table lacks stands under its number, and so do the fields of an unknown kind.

Rule: pure. Each byte is read once for each level of messages around it.
"""

import struct
from base64 import b64encode
from collections.abc import Callable, Mapping
from typing import Final, TypeAlias

from server.objects.cbor import from_cbor
from server.objects.envelope import CBOR_MAGIC, PROTOBUF_MAGIC
from server.objects.go_text import duration_text, time_text
from server.objects.nodes import (
    DEPTH_MAX,
    Budget,
    Node,
    Tree,
    UnreadableError,
    finite,
    from_json,
    text_of,
)
from server.objects.schema import Empty, Field, Shape, message_named
from server.objects.wire import Fixed, Raw, bytes_at, fields_of, message_of, number_at, varints_of

_Fields: TypeAlias = dict[int, list[Raw]]

_OBJECT_META: Final = "meta.k8s.io/v1.ObjectMeta"
_METADATA: Final = 1
_ANY_KIND: Final = {_METADATA: Field("metadata", Shape.ONE, Empty.KEPT, _OBJECT_META)}
_DOUBLE: Final = struct.Struct("<d")


def from_protobuf(value: bytes, budget: Budget, *, is_whole: bool) -> Tree:
    """Return an object, or only its kind and metadata. Raises UnreadableError."""
    envelope = message_of(value[len(PROTOBUF_MAGIC) :], budget)
    type_meta = message_of(bytes_at(envelope, 1), budget)
    api_version, kind = text_of(bytes_at(type_meta, 1)), text_of(bytes_at(type_meta, 2))
    if not kind or 2 not in envelope:
        raise UnreadableError
    fields = message_of(bytes_at(envelope, 2), budget)
    if not is_whole:
        fields = {number: raws for number, raws in fields.items() if number == _METADATA}
    known = message_named(f"{api_version}.{kind}")
    if known is None:
        known = _ANY_KIND if _has_metadata(fields, budget) else {}
    return {**_tree(fields, known, budget, 0), "apiVersion": api_version, "kind": kind}


def _has_metadata(fields: _Fields, budget: Budget) -> bool:
    """Whether the first field is an ObjectMeta: Go always writes its first seven fields."""
    raw = fields.get(_METADATA, [0])[-1]
    return isinstance(raw, bytes) and {1, 2, 3, 5, 7} <= set(fields_of(raw, budget) or ())


def _tree(fields: _Fields, known: Mapping[int, Field], budget: Budget, depth: int) -> Tree:
    budget.spend(depth + 1)
    tree: Tree = {field.name: None for field in known.values() if field.empty is Empty.NULL}
    for number, raws in fields.items():
        field = known.get(number)
        if field is None:
            tree[str(number)] = _guessed_field(raws, budget, depth + 1)
        elif field.name:
            node = _field(field, raws, budget, depth + 1)
            if field.empty is not Empty.OMITTED or not _is_zero(node):
                tree[field.name] = node
        elif isinstance(inlined := _field(field, raws, budget, depth + 1), dict):
            # Numbers count within their message, so those of an inlined one get its number too.
            tree |= {f"{number}.{k}" if k[0].isdigit() else k: v for k, v in inlined.items()}
    return tree


def _is_zero(node: Node) -> bool:
    return all(map(_is_zero, node.values())) if isinstance(node, dict) else not node


def _field(field: Field, raws: list[Raw], budget: Budget, depth: int) -> Node:
    if field.shape is Shape.ONE:
        return _value(field.type, raws[-1], budget, depth)
    budget.spend(depth + 1)
    if field.shape is Shape.MAP:
        entries = [message_of(_bytes(raw), budget) for raw in raws]
        absent: list[Raw] = [0 if field.type in ("int", "bool") else b""]
        return {
            text_of(bytes_at(entry, 1)): _value(
                field.type, entry.get(2, absent)[-1], budget, depth + 1
            )
            for entry in entries
        }
    if field.type == "int":
        raws = [
            number
            for raw in raws
            for number in (varints_of(raw, budget) if isinstance(raw, bytes) else [raw])
        ]
    return [_value(field.type, raw, budget, depth + 1) for raw in raws]


def _value(kind: str, raw: Raw, budget: Budget, depth: int) -> Node:
    if isinstance(raw, int) and kind in ("int", "bool"):
        return raw if kind == "int" else bool(raw)
    if isinstance(raw, Fixed) and kind == "double" and len(raw.data) == _DOUBLE.size:
        return finite(_DOUBLE.unpack(raw.data)[0])
    data = _bytes(raw)
    if kind == "string":
        return text_of(data)
    if kind == "bytes":
        return b64encode(data).decode()
    fields = message_of(data, budget)
    if kind in _WITH_OWN_JSON:
        return _WITH_OWN_JSON[kind](fields, budget, depth)
    known = message_named(kind)
    if known is None:
        raise UnreadableError
    tree = _tree(fields, known, budget, depth)
    alternatives = _ONE_OF.get(kind.rpartition(".")[2])
    if alternatives is None:
        return tree
    return next((tree[name] for name in alternatives if tree.get(name) is not None), None)


def _bytes(raw: Raw) -> bytes:
    if not isinstance(raw, bytes):
        raise UnreadableError
    return raw


def _guessed_field(raws: list[Raw], budget: Budget, depth: int) -> Node:
    if len(raws) == 1:
        return _guessed(raws[0], budget, depth)
    return [_guessed(raw, budget, depth + 1) for raw in raws]


def _guessed(raw: Raw, budget: Budget, depth: int) -> Node:
    """Return a value without a type: a number, text, a message, or else bytes in base64."""
    budget.spend(depth)
    if isinstance(raw, int):
        return raw
    if isinstance(raw, Fixed):
        return int.from_bytes(raw.data, "little")
    budget.spend(searched_bytes=len(raw))
    text = text_of(raw)
    is_text = "\ufffd" not in text and text.replace("\n", "").replace("\t", "").isprintable()
    # A newline is also the tag of a first field with a length.
    if is_text and not text.startswith("\n"):
        return text
    fields = fields_of(raw, budget) if depth < DEPTH_MAX - 2 else None
    if fields is not None:
        return _tree(fields, {}, budget, depth)
    return text if is_text else b64encode(raw).decode()


def _time(fields: _Fields, _budget: Budget, _depth: int) -> Node:
    return time_text(number_at(fields, 1), None) if fields else None


def _micro_time(fields: _Fields, _budget: Budget, _depth: int) -> Node:
    return time_text(number_at(fields, 1), number_at(fields, 2)) if fields else None


def _int_or_string(fields: _Fields, _budget: Budget, _depth: int) -> Node:
    return text_of(bytes_at(fields, 3)) if number_at(fields, 1) else number_at(fields, 2)


def _embedded(fields: _Fields, budget: Budget, depth: int) -> Node:
    data = bytes_at(fields, 1)
    if data.startswith(CBOR_MAGIC):
        return from_cbor(data, budget, depth)
    return from_json(data, budget, depth) if data else None


def _strings(fields: _Fields, budget: Budget, depth: int) -> Node:
    budget.spend(depth + 1)
    return [text_of(_bytes(raw)) for raw in fields.get(1, [])]


_WITH_OWN_JSON: Final[Mapping[str, Callable[[_Fields, Budget, int], Node]]] = {
    "time": _time,
    "microtime": _micro_time,
    "duration": lambda fields, _budget, _depth: duration_text(number_at(fields, 1)),
    "quantity": lambda fields, _budget, _depth: text_of(bytes_at(fields, 1)),
    "intorstring": _int_or_string,
    "json": _embedded,
    "strings": _strings,
}
"""The messages for which Go has a `MarshalJSON`, by their names in the table."""

_ONE_OF: Final = {
    "JSONSchemaPropsOrArray": ("JSONSchemas", "Schema"),
    "JSONSchemaPropsOrBool": ("Schema", "Allows"),
    "JSONSchemaPropsOrStringArray": ("Property", "Schema"),
}
"""The messages of a CRD's schema that JSON shows as the first of these fields that is set."""
