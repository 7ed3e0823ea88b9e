"""Which resource a key belongs to: kube-apiserver's layout of keys, under any `--etcd-prefix`.

    /registry/pods/shop/web-1                   /registry/pods/                pods
    /registry/services/specs/shop/web           /registry/services/specs/      services
    /tenants/a/example.com/widgets/shop/w1      /tenants/a/example.com/widgets/  widgets.example.com
    /app/settings/colour                        /app/settings/                 (not Kubernetes')

The result depends only on the key up to its last slash, so it never has an object's name.
"""

from typing import NamedTuple

from core.mvcc.usage import prefix_of

ROOT_SEGMENTS_MAX = 4
"""The longest `--etcd-prefix` that is recognised."""
PREFIX_BYTES_MAX = 512

_BUILT_IN = frozenset((
    b"apiserverinternal", b"certificatesigningrequests", b"clusterrolebindings", b"clusterroles",
    b"clustertrustbundles", b"configmaps", b"controllerrevisions", b"controllers", b"cronjobs",
    b"csidrivers", b"csinodes", b"csistoragecapacities", b"daemonsets", b"deployments",
    b"deviceclasses", b"endpointslices", b"events", b"flowschemas", b"horizontalpodautoscalers",
    b"ingress", b"ingressclasses", b"ipaddresses", b"jobs", b"leasecandidates", b"leases",
    b"limitranges", b"masterleases", b"minions", b"mutatingadmissionpolicies",
    b"mutatingadmissionpolicybindings", b"mutatingwebhookconfigurations", b"namespaces",
    b"networkpolicies", b"peerserverleases", b"persistentvolumeclaims", b"persistentvolumes",
    b"poddisruptionbudgets", b"pods", b"podtemplates", b"priorityclasses",
    b"prioritylevelconfigurations", b"ranges", b"replicasets", b"resourceclaims",
    b"resourceclaimtemplates", b"resourcequotas", b"resourceslices", b"rolebindings", b"roles",
    b"runtimeclasses", b"secrets", b"serviceaccounts", b"servicecidrs", b"statefulsets",
    b"storageclasses", b"storageversions", b"validatingadmissionpolicies",
    b"validatingadmissionpolicybindings", b"validatingwebhookconfigurations",
    b"volumeattachments", b"volumeattributesclasses",
))  # fmt: skip
"""The directories of Kubernetes 1.34. Below `registry/` newer ones are recognised too."""
_STORED_AS = {
    b"controllers": "replicationcontrollers",
    b"ingress": "ingresses",
    b"minions": "nodes",
}
_BELOW_SERVICES = {b"specs": "services", b"endpoints": "endpoints"}
_VITAL = frozenset(("leases", "masterleases", "namespaces", "nodes", "peerserverleases"))
_VITAL_DIRECTORIES = frozenset(
    each for each in _BUILT_IN if _STORED_AS.get(each, each.decode()) in _VITAL
)
_REGISTRY = b"registry"
"""The usual last segment of an `--etcd-prefix`."""
_TENANT_AND_NAME = 2
"""Segments between a root and the objects of a tenant below it, at least."""
_ANY_TENANT = b"_/"
"""A segment that reads as no resource and no API group."""
_LABEL_BYTES = b"abcdefghijklmnopqrstuvwxyz0123456789-"


class Resource(NamedTuple):
    """The keys of one resource of one kube-apiserver, or other keys with a common prefix."""

    prefix: bytes
    root: bytes = b""
    """kube-apiserver's `--etcd-prefix`, with a slash at its end."""
    name: str = ""
    """As kubectl takes it; empty if the keys are not Kubernetes'."""

    @property
    def is_vital(self) -> bool:
        """Whether a control plane stops without new objects of it."""
        return self.name in _VITAL

    def spared_by(self, key: bytes) -> range:
        """Return the lengths of the prefixes of one of its keys whose limits must admit that key.

        Only a limit that names a vital resource itself may refuse it. A tenant may have the name
        of a resource or of an API group: `/tenants/jobs/minions/1` reads as a job in the namespace
        `minions`, but may be a node. Such a key is spared too, but not by a limit on its root, so
        that the name of a namespace does not get a tenant past its own limit.
        """
        directory = key[: key.rfind(b"/") + 1]
        own = range(len(self.prefix) if self.is_vital else 0)
        vital_bytes = len(_vital_prefix(directory))
        if not self.name or directory.count(b"/", len(self.root), vital_bytes) < _TENANT_AND_NAME:
            return own
        if vital_bytes == len(directory) and self._is_tenants_namespace(directory):
            return own
        namespaces_max = int(self.name == "leases" or not self.is_vital)
        if directory.count(b"/", len(self.prefix)) > namespaces_max:
            return range(vital_bytes)  # No object of this resource lies so deep.
        if self.is_vital or self.root.endswith(b"/registry/"):
            return own
        return range(len(self.root) + 1, vital_bytes)

    def _is_tenants_namespace(self, directory: bytes) -> bool:
        """Whether a directory is a namespace, if the segment below the root names a tenant."""
        below = directory[len(self.root) :].partition(b"/")[2]
        renamed = self.root + _ANY_TENANT + below
        inner = resource_of(renamed)
        return bool(inner.name) and renamed.count(b"/", len(inner.prefix)) == 1


def resource_of(key: bytes) -> Resource:
    """Return the resource of a key. That of its prefix is the same."""
    # The path has an empty first segment, and lacks the key's last one.
    path = key[:PREFIX_BYTES_MAX].split(b"/", ROOT_SEGMENTS_MAX + 3)[:-1]
    places = range(2, min(len(path), ROOT_SEGMENTS_MAX + 2)) if key.startswith(b"/") else ()
    for at in places:
        first, second = path[at], path[at + 1] if at + 1 < len(path) else b""
        if first in _BUILT_IN:
            return _resource(path, at, 1, _STORED_AS.get(first, first.decode()))
        if first == b"services" and second in _BELOW_SERVICES:
            return _resource(path, at, 2, _BELOW_SERVICES[second])
        if _is_custom(path[at - 1], first, second):
            return _resource(path, at, 2, f"{second.decode()}.{first.decode()}")
    for at in places:
        if path[at - 1] == _REGISTRY and _is_label(path[at]):
            return _resource(path, at, 1, path[at].decode())
    return Resource(prefix_of(key))


def namespace_prefix(key: bytes) -> bytes:
    """Return the prefix of a key's resource, with the namespace if the object has one."""
    prefix, _, name = resource_of(key)
    end = key.find(b"/", len(prefix), PREFIX_BYTES_MAX) + 1
    return key[:end] if name and end else prefix


def _vital_prefix(directory: bytes) -> bytes:
    """Return the prefix of the vital resource that has such directories, under any root; or b""."""
    match directory.rsplit(b"/", 3):
        case [_, b"leases", namespace, _]:
            return directory[: -len(namespace) - 1]
        case [*_, name, _] if name in _VITAL_DIRECTORIES and name != b"leases":
            return directory
        case _:
            return b""


def _resource(path: list[bytes], at: int, length: int, name: str) -> Resource:
    return Resource(b"/".join(path[: at + length]) + b"/", b"/".join(path[:at]) + b"/", name)


def _is_custom(above: bytes, group: bytes, plural: bytes) -> bool:
    """Whether two segments name a custom resource. Its API group must have a dot."""
    if not (b"." in group and _is_label(group.replace(b".", b"")) and _is_label(plural)):
        return False
    # Elsewhere these are rather an address, or the end of `/clusters/example.com/registry`.
    return above == _REGISTRY or not (group[-1:].isdigit() or plural == _REGISTRY)


def _is_label(segment: bytes) -> bool:
    return bool(segment) and not segment.strip(_LABEL_BYTES)
