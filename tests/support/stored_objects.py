"""Values as kube-apiserver stores them: a corpus of real ones, and builders of others."""

import json
from base64 import b64decode
from functools import cache
from pathlib import Path
from typing import NamedTuple

CORPUS = Path(__file__).parents[1] / "server/objects/corpus.jsonl"
"""Of kube-apiserver 1.34: `pytest tests/kube/test_objects.py --rewrite` writes it."""


class Stored(NamedTuple):
    value: bytes
    shown: dict | None
    """What kubectl printed, without resourceVersion; None if it shows another version, or more."""


@cache
def corpus() -> dict[str, Stored]:
    rows = map(json.loads, CORPUS.read_text().splitlines())
    return {key: Stored(b64decode(value), shown) for key, value, shown in rows}


def varint(number: int) -> bytes:
    number %= 1 << 64
    return bytes([number]) if number < 128 else bytes([number & 127 | 128]) + varint(number >> 7)


def field(number: int, *parts: bytes | int) -> bytes:
    """Return a protobuf field: a varint, or the parts with their length."""
    if parts and isinstance(parts[0], int):
        return varint(number << 3) + varint(parts[0])
    return varint(number << 3 | 2) + varint(sum(map(len, parts))) + b"".join(parts)


def in_protobuf(api_version: str, kind: str, *fields: bytes) -> bytes:
    type_meta = field(1, field(1, api_version.encode()), field(2, kind.encode()))
    return b"k8s\0" + type_meta + field(2, *fields)


def entry(manager: str, fields: dict, second: int = 0, **more: str) -> dict:
    """Return an entry of managedFields."""
    time = f"2026-01-01T00:00:{second:02}Z"
    return {"manager": manager, "operation": "Update", "time": time, "fieldsV1": fields, **more}


def widget(spec: object, *entries: dict, **metadata: object) -> bytes:
    """Return a custom resource in JSON."""
    metadata = {"name": "w", "managedFields": entries, **metadata}
    tree = {"apiVersion": "example.com/v1", "kind": "Widget", "metadata": metadata, "spec": spec}
    return json.dumps(tree).encode()


def written_by(manager: str, count: int) -> bytes:
    """Return a version of a widget that a controller updates within one second."""
    return widget({"count": count}, entry(manager, {"f:spec": {"f:count": {}}}))
