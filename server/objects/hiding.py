"""Hides the values of Secrets.

Rule: pure. Of a Secret only what is known to be harmless is shown.
"""

from typing import Final

from server.objects.envelope import Encoding, encoding_of
from server.objects.nodes import Node, Tree

HIDDEN: Final = "(hidden)"

_SHOWN: Final = ("apiVersion", "kind", "metadata", "type", "immutable")
_SHOWN_ANNOTATIONS: Final = frozenset((
    "kubernetes.io/service-account.name", "kubernetes.io/service-account.uid",
    "meta.helm.sh/release-name", "meta.helm.sh/release-namespace", "helm.sh/resource-policy",
    "cert-manager.io/certificate-name", "cert-manager.io/issuer-group",
    "cert-manager.io/issuer-kind", "cert-manager.io/issuer-name", "argocd.argoproj.io/tracking-id",
))  # fmt: skip
"""Any other may have the values: as a copy in some encoding, a command line, or a hash."""


def without_secrets(tree: Tree) -> Tree:
    """Return a Secret with `HIDDEN` for its values, under the same names; another kind as it is."""
    if tree.get("kind") != "Secret":
        return tree
    shown = {name: node if name in _SHOWN else _hidden(node) for name, node in tree.items()}
    metadata = tree.get("metadata")
    if isinstance(metadata, dict) and isinstance(notes := metadata.get("annotations"), dict):
        kept: Tree = {
            name: x if name in _SHOWN_ANNOTATIONS else HIDDEN for name, x in notes.items()
        }
        shown["metadata"] = {**metadata, "annotations": kept}
    return shown


def may_be_secret(value: bytes) -> bool:
    """Whether a value that gives no tree may be a damaged Secret, whose bytes must not be shown."""
    return encoding_of(value) not in (Encoding.PLAIN, Encoding.ENCRYPTED) and b"Secret" in value


def _hidden(node: Node) -> Node:
    return dict.fromkeys(node, HIDDEN) if isinstance(node, dict) else HIDDEN
