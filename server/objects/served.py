"""Converts the kinds that kube-apiserver stores in a version which it no longer serves.

Rule: pure. No tree makes a function raise.
"""

from typing import Final

from server.objects.nodes import Node, Tree

_OF_EACH_VERSION: Final = {
    "validation": "schema",
    "subresources": "subresources",
    "additionalPrinterColumns": "additionalPrinterColumns",
    "selectableFields": "selectableFields",
}
"""What v1beta1 has once for all versions of a CRD, with its name in each version of v1."""
_VERSIONS_MAX: Final = 32
"""Each version gets a copy of the schema, so a small value with thousands would print gigabytes."""
_OF_WEBHOOK: Final = {
    "webhookClientConfig": "clientConfig",
    "conversionReviewVersions": "conversionReviewVersions",
}


def as_served(tree: Tree) -> Tree:
    """Return a CRD or an APIService of v1beta1 as v1, which kubectl can apply; else the tree."""
    version, spec = tree.get("apiVersion"), tree.get("spec")
    if version == "apiregistration.k8s.io/v1beta1":
        return {**tree, "apiVersion": "apiregistration.k8s.io/v1"}
    if version != "apiextensions.k8s.io/v1beta1" or not isinstance(spec, dict):
        return tree
    if not isinstance(versions := spec.get("versions"), list) or len(versions) > _VERSIONS_MAX:
        return tree
    spec, shared = _split(spec, _OF_EACH_VERSION)
    spec.pop("version", None)
    spec["versions"] = [_version(each, shared) for each in versions]
    if spec.get("preserveUnknownFields") is False:
        del spec["preserveUnknownFields"]
    if isinstance(conversion := spec.get("conversion"), dict):
        conversion, webhook = _split(conversion, _OF_WEBHOOK)
        spec["conversion"] = {**conversion, "webhook": webhook} if webhook else conversion
    return {**tree, "apiVersion": "apiextensions.k8s.io/v1", "spec": spec}


def _version(own: Node, shared: Tree) -> Node:
    if not isinstance(own, dict):
        return own
    version = shared | own
    if isinstance(columns := version.get("additionalPrinterColumns"), list):
        version["additionalPrinterColumns"] = list(map(_column, columns))
    return version


def _column(column: Node) -> Node:
    if not isinstance(column, dict):
        return column
    rest, path = _split(column, {"JSONPath": "jsonPath"})
    return rest | path


def _split(tree: Tree, names: dict[str, str]) -> tuple[Tree, Tree]:
    """Return a tree without some fields, and those fields under their new names."""
    rest = {name: node for name, node in tree.items() if name not in names}
    return rest, {new: tree[old] for old, new in names.items() if old in tree}
