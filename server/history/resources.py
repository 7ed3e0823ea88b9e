"""The resources of Kubernetes: what kubectl calls them, and where kube-apiserver stores them.

Rule: pure. The table is that of Kubernetes 1.34; other resources come from their definitions.
"""

from typing import Final, NamedTuple

from server.history.fields import list_at, text_at
from server.objects.trees import tree_of

# Kind, plural and short names, by group. A star marks what has no namespace.
_TABLE: Final = {
    "": "ConfigMap configmaps cm, Endpoints endpoints ep, Event events ev,"
    "LimitRange limitranges limits, *Namespace namespaces ns, *Node nodes no,"
    "PersistentVolumeClaim persistentvolumeclaims pvc, *PersistentVolume persistentvolumes pv,"
    "Pod pods po, PodTemplate podtemplates, ReplicationController replicationcontrollers rc,"
    "ResourceQuota resourcequotas quota, Secret secrets, ServiceAccount serviceaccounts sa,"
    "Service services svc",
    "admissionregistration.k8s.io": "*MutatingAdmissionPolicy mutatingadmissionpolicies,"
    "*MutatingAdmissionPolicyBinding mutatingadmissionpolicybindings,"
    "*MutatingWebhookConfiguration mutatingwebhookconfigurations,"
    "*ValidatingAdmissionPolicy validatingadmissionpolicies,"
    "*ValidatingAdmissionPolicyBinding validatingadmissionpolicybindings,"
    "*ValidatingWebhookConfiguration validatingwebhookconfigurations",
    "apiextensions.k8s.io": "*CustomResourceDefinition customresourcedefinitions crd crds",
    "apiregistration.k8s.io": "*APIService apiservices",
    "apps": "ControllerRevision controllerrevisions, DaemonSet daemonsets ds,"
    "Deployment deployments deploy, ReplicaSet replicasets rs, StatefulSet statefulsets sts",
    "autoscaling": "HorizontalPodAutoscaler horizontalpodautoscalers hpa",
    "batch": "CronJob cronjobs cj, Job jobs",
    "certificates.k8s.io": "*CertificateSigningRequest certificatesigningrequests csr,"
    "*ClusterTrustBundle clustertrustbundles, PodCertificateRequest podcertificaterequests",
    "coordination.k8s.io": "Lease leases, LeaseCandidate leasecandidates",
    "discovery.k8s.io": "EndpointSlice endpointslices",
    "events.k8s.io": "Event events ev",
    "flowcontrol.apiserver.k8s.io": "*FlowSchema flowschemas,"
    "*PriorityLevelConfiguration prioritylevelconfigurations",
    "networking.k8s.io": "*IngressClass ingressclasses, Ingress ingresses ing,"
    "*IPAddress ipaddresses ip, NetworkPolicy networkpolicies netpol, *ServiceCIDR servicecidrs",
    "node.k8s.io": "*RuntimeClass runtimeclasses",
    "policy": "PodDisruptionBudget poddisruptionbudgets pdb",
    "rbac.authorization.k8s.io": "*ClusterRoleBinding clusterrolebindings,"
    "*ClusterRole clusterroles, RoleBinding rolebindings, Role roles",
    "resource.k8s.io": "*DeviceClass deviceclasses, ResourceClaim resourceclaims,"
    "ResourceClaimTemplate resourceclaimtemplates, *ResourceSlice resourceslices",
    "scheduling.k8s.io": "*PriorityClass priorityclasses pc",
    "storage.k8s.io": "*CSIDriver csidrivers, *CSINode csinodes,"
    "CSIStorageCapacity csistoragecapacities, *StorageClass storageclasses sc,"
    "*VolumeAttachment volumeattachments, *VolumeAttributesClass volumeattributesclasses vac",
}
_DIRECTORIES: Final = {
    "apiservices": "apiregistration.k8s.io/apiservices",
    "customresourcedefinitions": "apiextensions.k8s.io/customresourcedefinitions",
    "endpoints": "services/endpoints",
    "ingresses": "ingress",
    "nodes": "minions",
    "replicationcontrollers": "controllers",
    "services": "services/specs",
}
"""Where it is not the plural."""


class Resource(NamedTuple):
    """One resource, built in or custom."""

    group: str
    kind: str
    plural: str
    other_names: tuple[str, ...]
    is_namespaced: bool
    directory: str
    """Its keys are below this, after kube-apiserver's `--etcd-prefix`."""

    def is_called(self, word: str) -> bool:
        """Whether kubectl takes a word for it: NAME, NAME.GROUP or NAME.VERSION.GROUP."""
        name, dot, rest = word.lower().partition(".")
        if name not in (self.plural, self.kind.lower(), *self.other_names):
            return False
        version, _, group = rest.partition(".")
        is_version = version[:1] == "v" and version[1:2].isdigit()
        return not dot or rest == self.group or (is_version and group == self.group)


def _built_in(group: str, row: str) -> Resource:
    kind, plural, *short = row.split()
    directory = _DIRECTORIES.get(plural, plural)
    return Resource(group, kind.lstrip("*"), plural, tuple(short), kind[0] != "*", directory)


BUILT_IN: Final = tuple(
    _built_in(group, row) for group, rows in _TABLE.items() for row in rows.split(",")
)
_PLURALS: Final = {directory: plural for plural, directory in _DIRECTORIES.items()}


def directory_of(resource: str) -> str:
    """Return the directory of a plural, or of PLURAL.GROUP for a custom resource."""
    plural, dot, group = resource.partition(".")
    return f"{group}/{plural}" if dot else _DIRECTORIES.get(plural, plural)


def resource_in(directory: str) -> str:
    """Return the reverse of `directory_of`."""
    group, slash, plural = directory.partition("/")
    return _PLURALS.get(directory) or (f"{plural}.{group}" if slash else directory)


def defined_by(value: bytes) -> Resource | None:
    """Return the resource of a stored CustomResourceDefinition; None if it cannot be read."""
    tree = tree_of(value)
    group, plural = text_at(tree, "spec", "group"), text_at(tree, "spec", "names", "plural")
    if not group or not plural:
        return None
    short = (text_at(each) for each in list_at(tree, "spec", "names", "shortNames"))
    return Resource(
        group=group,
        kind=text_at(tree, "spec", "names", "kind"),
        plural=plural,
        other_names=(text_at(tree, "spec", "names", "singular"), *short),
        is_namespaced=text_at(tree, "spec", "scope") != "Cluster",
        directory=f"{group}/{plural}",
    )
