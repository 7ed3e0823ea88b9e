"""A stored object as a tree, whatever its encoding.

The tree is what `kubectl get -o json --show-managed-fields` prints for the stored version of the
API. It lacks the resourceVersion, which is the key's mod revision, and defaults added on reading.

Rule: pure. No bytes make a function raise.
"""

from typing import Final, cast

from server.objects.cbor import from_cbor
from server.objects.envelope import Encoding, encoding_of
from server.objects.nodes import (
    NODES_MAX,
    Budget,
    Node,
    Tree,
    UnreadableError,
    checked,
    parsed_json,
)
from server.objects.protobuf import from_protobuf

__all__ = ["Node", "Tree", "head_of", "tree_of"]

_HEAD: Final = ("apiVersion", "kind", "metadata")


def tree_of(value: bytes, *, nodes_max: int = NODES_MAX) -> Tree | None:
    """Return the object; None if it is encrypted, plain, damaged, too deep or too large."""
    return _read(value, Budget(nodes_max), is_whole=True)


def head_of(value: bytes, *, nodes_max: int = NODES_MAX) -> Tree | None:
    """Return only apiVersion, kind and metadata of `tree_of`, which is quicker."""
    tree = _read(value, Budget(nodes_max), is_whole=False)
    return None if tree is None else {name: tree[name] for name in _HEAD if name in tree}


def _read(value: bytes, budget: Budget, *, is_whole: bool) -> Tree | None:
    try:
        match encoding_of(value):
            case Encoding.PROTOBUF:
                return from_protobuf(value, budget, is_whole=is_whole)
            case Encoding.CBOR:
                node = from_cbor(value, budget, 0)
            case Encoding.JSON:
                parsed = cast("dict[str, object]", parsed_json(value, budget))
                names = parsed if is_whole else [name for name in _HEAD if name in parsed]
                node = checked({name: parsed[name] for name in names}, budget, 0)
            case Encoding.ENCRYPTED | Encoding.PLAIN:
                return None
    except UnreadableError:
        return None
    return node if isinstance(node, dict) else None
