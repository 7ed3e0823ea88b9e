"""Hides the values of Secrets.

Rule: pure. Of a Secret only what is known to be harmless is shown.
"""

from typing import Final

from server.objects.envelope import Encoding, encoding_of
from server.objects.nodes import Node, Tree

HIDDEN: Final = "(hidden)"

_SHOWN: Final = ("apiVersion", "kind", "metadata", "type", "immutable")
_COPIES: Final = (
    "kubectl.kubernetes.io/last-applied-configuration",
    "objectset.rio.cattle.io/applied",
    "openshift.io/token-secret.value",
)
"""Annotations that repeat the values. Those of other tools are recognised as JSON."""


def without_secrets(tree: Tree) -> Tree:
    """Return a Secret with `HIDDEN` for its values, under the same names; another kind as it is."""
    if tree.get("kind") != "Secret":
        return tree
    shown = {name: node if name in _SHOWN else _hidden(node) for name, node in tree.items()}
    metadata = tree.get("metadata")
    if isinstance(metadata, dict) and isinstance(notes := metadata.get("annotations"), dict):
        kept: Tree = {name: HIDDEN if _is_copy(name, x) else x for name, x in notes.items()}
        shown["metadata"] = {**metadata, "annotations": kept}
    return shown


def may_be_secret(value: bytes) -> bool:
    """Whether a value that gives no tree may be a damaged Secret, whose bytes must not be shown."""
    return encoding_of(value) not in (Encoding.PLAIN, Encoding.ENCRYPTED) and b"Secret" in value


def _hidden(node: Node) -> Node:
    return dict.fromkeys(node, HIDDEN) if isinstance(node, dict) else HIDDEN


def _is_copy(name: str, text: Node) -> bool:
    return name in _COPIES or not isinstance(text, str) or text.lstrip().startswith("{")
