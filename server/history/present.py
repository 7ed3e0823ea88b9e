"""The cluster as a plan sees it: what was read, and on top of it what the plan has written.

Rule: it reads a key or a resource once, until it is told to forget it. So the answers may be old,
and each write carries guards that fail if they are.
"""

from collections.abc import Iterable, Sequence
from typing import Final, NamedTuple

from core.model.keys import prefix_end
from core.model.operations import Compare, CompareResult, CompareTarget
from server.history.changes import Change, Keys
from server.history.cluster import Reader, listed, looked_up
from server.history.fields import list_at, node_at, text_at
from server.history.names import DEFINITIONS, Layout, Name
from server.history.resources import BUILT_IN, Resource, defined_by, resource_in
from server.objects.envelope import encryption_of
from server.objects.metadata import Metadata, Owner, metadata_of
from server.objects.trees import Tree, tree_of

ADDRESS: Final = "address"


class Allocation(NamedTuple):
    """What only one Service or Node may have. An undo goes around the allocators."""

    kind: str
    value: str

    def __str__(self) -> str:
        return f"{self.kind} {self.value}"


class Allocated(NamedTuple):
    """What the objects of a resource have, as of a revision or later."""

    revision: int
    holders: dict[Allocation, bytes]


class Present:
    """Cached reads of the newest state."""

    def __init__(self, reader: Reader, layout: Layout) -> None:
        self.layout = layout
        self._reader = reader
        self._versions: dict[bytes, Change | None] = {}
        self._metadata: dict[bytes, Metadata | None] = {}
        self._served: dict[bytes, list[str] | None] = {}
        self._allocated: dict[bytes, Allocated] = {}
        self._encryptions: dict[tuple[str, bytes], set[bytes]] = {}
        self._resources = {(each.group, each.kind): each for each in BUILT_IN}
        self._has_definitions = False

    def load(self, keys: Iterable[bytes]) -> None:
        """Read many keys with few requests."""
        unknown = [key for key in dict.fromkeys(keys) if key not in self._versions]
        found = {each.key: each for each in looked_up(self._reader, unknown)}
        self._versions.update({key: found.get(key) for key in unknown})

    def version(self, key: bytes) -> Change | None:
        """Return the version of a key; None if it does not exist."""
        self.load([key])
        return self._versions[key]

    def metadata(self, key: bytes) -> Metadata | None:
        """Return the metadata of an object; None if it does not exist, or cannot be read."""
        if key not in self._metadata:
            self._metadata[key] = metadata_of(self._value(key))
        return self._metadata[key]

    def tree(self, key: bytes) -> Tree | None:
        """Return an object; None if it does not exist, or cannot be read."""
        return tree_of(self._value(key))

    def api_versions(self, key: bytes) -> list[str] | None:
        """Return the versions that a definition has; None if they cannot be read."""
        if key not in self._served:
            versions = list_at(self.tree(key), "spec", "versions")
            self._served[key] = [text_at(each, "name") for each in versions] or None
        return self._served[key]

    def has_lease(self, lease: int) -> bool:
        """Whether a lease exists."""
        return self._reader.has_lease(lease)

    def resource(self, api_version: str, kind: str) -> Resource | None:
        """Return the resource of a kind; None if it is neither built in nor defined."""
        wanted = api_version.rpartition("/")[0], kind
        if wanted not in self._resources and not self._has_definitions:
            self._has_definitions = True
            for each in listed(self._reader, Keys.under(self.layout.prefix_of(DEFINITIONS))):
                self._define(each.value or b"")
        return self._resources.get(wanted)

    def key_of(self, owner: Owner, namespace: str) -> bytes | None:
        """Return the key of the owner of an object in a namespace; None for an unknown kind."""
        resource = self.resource(owner.api_version, owner.kind)
        if resource is None:
            return None
        plural = resource_in(resource.directory)
        return self.layout.key_of(Name(plural, namespace * resource.is_namespaced, owner.name))

    def allocated(self, resource: str) -> Allocated:
        """Return what the Services or the Nodes have."""
        prefix = self.layout.prefix_of(resource)
        if prefix not in self._allocated:
            revision = self._reader.read_each([prefix]).revision
            holders = {
                allocation: each.key
                for each in listed(self._reader, Keys.under(prefix))
                for allocation in allocations_of(tree_of(each.value or b""))
            }
            self._allocated[prefix] = Allocated(revision, holders)
        return self._allocated[prefix]

    def encryptions(self, resource: str, wanted: bytes) -> set[bytes]:
        """Return the prefixes of a resource's values, as far as needed to find one among them.

        A value that is not encrypted has the empty prefix.
        """
        if (resource, wanted) not in self._encryptions:
            found: set[bytes] = set()
            for each in listed(self._reader, Keys.under(self.layout.prefix_of(resource))):
                found.add(encryption_prefix(each.value or b""))
                if wanted in found:
                    break
            self._encryptions[resource, wanted] = found
        return self._encryptions[resource, wanted]

    def record(self, version: Change, guards: Sequence[Compare]) -> None:
        """Take a version as written under these guards."""
        key, value = version.key, version.value or b""
        self._drop(key)
        self._versions[key] = None if version.value is None else version
        name = self.layout.name_of(key) or Name("", "", "")
        if name.resource == DEFINITIONS:
            self._define(value)
        prefix = self.layout.prefix_of(name.resource)
        if (allocated := self._allocated.get(prefix)) is not None:
            allocated.holders.update(dict.fromkeys(allocations_of(tree_of(value)), key))
            if any(guard.key == prefix for guard in guards):
                revision = max(allocated.revision, version.revision)
                self._allocated[prefix] = allocated._replace(revision=revision)

    def forget(self, guards: Sequence[Compare]) -> None:
        """Forget all that some guards are about, since one has failed."""
        for guard in guards:
            self._drop(guard.key)
            self._allocated.pop(guard.key, None)

    def unchanged(self, key: bytes) -> Compare:
        """Return the guard that a key is as it was read, or still absent."""
        version = self.version(key)
        revision = 0 if version is None else version.revision
        return Compare(CompareResult.EQUAL, CompareTarget.MOD, key, b"", revision)

    def not_deleted(self, key: bytes) -> Compare:
        """Return the guard that a key which was read has not been deleted since."""
        version = self.version(key)
        revision = 0 if version is None else version.create
        return Compare(CompareResult.EQUAL, CompareTarget.CREATE, key, b"", revision)

    def nothing_allocated(self, resource: str) -> Compare:
        """Return the guard that no object of a resource was written since `allocated`."""
        prefix, revision = self.layout.prefix_of(resource), self.allocated(resource).revision
        return Compare(
            CompareResult.LESS, CompareTarget.MOD, prefix, prefix_end(prefix), revision + 1
        )

    def _value(self, key: bytes) -> bytes:
        version = self.version(key)
        return b"" if version is None else version.value or b""

    def _drop(self, key: bytes) -> None:
        self._versions.pop(key, None)
        self._metadata.pop(key, None)
        self._served.pop(key, None)

    def _define(self, value: bytes) -> None:
        if (resource := defined_by(value)) is not None:
            self._resources[resource.group, resource.kind] = resource


def allocations_of(tree: Tree | None) -> list[Allocation]:
    """Return the addresses and node ports of a Service, or the Pod networks of a Node."""
    spec = node_at(tree, "spec")
    ports = [node_at(each, "nodePort") for each in list_at(spec, "ports")]
    found = {
        ADDRESS: [node_at(spec, "clusterIP"), *list_at(spec, "clusterIPs")],
        "node port": [*ports, node_at(spec, "healthCheckNodePort")],
        "Pod network": [node_at(spec, "podCIDR"), *list_at(spec, "podCIDRs")],
    }
    every = (Allocation(kind, str(one)) for kind, ones in found.items() for one in ones if one)
    return [each for each in dict.fromkeys(every) if each.value != "None"]  # A headless Service.


def encryption_prefix(value: bytes) -> bytes:
    """Return the bytes that name provider and key of a value; none if it is not encrypted."""
    encryption = encryption_of(value)
    return b"" if encryption is None else encryption.prefix
