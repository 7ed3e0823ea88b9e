"""Decides for each deleted key whether it comes back, under which guards, and if not, why.

An undo goes around kube-apiserver: no admission, no allocator and no validation sees its writes.
So the rules here refuse what those would have prevented.

Rule: pure but for the reads of `Present`. A step writes one key that does not exist, with the bytes
that it had; an encrypted value is bound to its key, and two objects in one revision would share a
resourceVersion, at which a watch that resumes misses the second.
"""

from collections.abc import Collection, Sequence
from enum import Enum
from typing import Final, NamedTuple

from core.model.operations import Compare
from server.history.changes import Change
from server.history.deletions import Deleted
from server.history.fields import node_at, text_at
from server.history.names import DEFINITIONS, Name
from server.history.ordering import ordered
from server.history.present import ADDRESS, Present, allocations_of, encryption_prefix
from server.history.resources import BUILT_IN, resource_in
from server.objects.envelope import Encoding, encoding_of, encryption_of
from server.objects.metadata import Metadata, Owner, metadata_of
from server.objects.trees import Tree, tree_of

UNENCRYPTED: Final = "identity"
"""What kube-apiserver's configuration calls the provider that does not encrypt."""

_MUST_BE_READ: Final = ("services", "nodes", "pods", "persistentvolumeclaims", "persistentvolumes")
_BUILT_IN_ENCODINGS: Final = (Encoding.PROTOBUF, Encoding.ENCRYPTED)


class Fate(Enum):
    """What becomes of a deleted key."""

    RESTORE = "restore"
    BACK = "back"
    """It exists again, as an earlier undo leaves it."""
    LEFT_OUT = "left out"
    """Something else has taken its place, or will."""
    REFUSED = "refused"
    """It would do harm, or be deleted again."""


class Step(NamedTuple):
    """The decision about one key."""

    deleted: Deleted
    fate: Fate
    remarks: tuple[str, ...] = ()
    """Why it does not come back, or what to know if it does. They are not escaped."""
    guards: tuple[Compare, ...] = ()


class _NotRestoredError(Exception):
    def __init__(self, reason: str, fate: Fate = Fate.REFUSED) -> None:
        super().__init__(reason)
        self.fate = fate


def plan(deleted: Sequence[Deleted], present: Present, keys_in_use: Collection[str]) -> list[Step]:
    """Return a step for each key, in the order of the writes. `present` then has them all.

    `keys_in_use` are names of encryption keys that kube-apiserver is known to have.
    """
    present.load(each.key for each in deleted)
    steps: list[Step] = []
    for each in ordered(deleted, present.layout):
        steps.append(step := decide(each, present, keys_in_use))
        if step.fate is Fate.RESTORE and each.version is not None:
            present.record(each.version, step.guards)
    return steps


def decide(deleted: Deleted, present: Present, keys_in_use: Collection[str]) -> Step:
    """Return the step for one key, given all that has come back before it."""
    decision = _Decision(deleted, present, keys_in_use)
    try:
        decision.check()
    except _NotRestoredError as reason:
        return Step(deleted, reason.fate, tuple(filter(None, [str(reason)])))
    return Step(deleted, Fate.RESTORE, tuple(decision.remarks), tuple(decision.guards))


class _Decision:
    """The rules. Each raises _NotRestoredError, or adds the guards under which it holds."""

    def __init__(self, deleted: Deleted, present: Present, keys_in_use: Collection[str]) -> None:
        self.remarks: list[str] = []
        self.guards: list[Compare] = []
        self._deleted = deleted
        self._present = present
        self._layout = present.layout
        self._keys_in_use = keys_in_use

    def check(self) -> None:
        """Apply all rules."""
        key, version = self._deleted.key, self._deleted.version
        value = b"" if version is None else version.value or b""
        name, metadata = self._layout.name_of(key), metadata_of(value)
        self._require_absent(key, version, metadata)
        if version is None:
            raise _NotRestoredError("its deletion began before these revisions")
        if self._deleted.was_deleted_again:
            self.remarks.append("the first of several that had this name and were deleted")
        self._require_lease(version)
        if encoding_of(value) not in _BUILT_IN_ENCODINGS and not (metadata and metadata.uid):
            return
        if name is None:
            raise _NotRestoredError("it is an object of Kubernetes: give its --etcd-prefix")
        for container in name.containers:
            self._require_container(container, metadata)
        self._require_key(name, value)
        if metadata is not None:
            self._require_owner(name, metadata)
        if name.resource in _MUST_BE_READ:
            self._check_content(name, tree_of(value))
        elif name.resource == "ipaddresses":
            raise _NotRestoredError("kube-apiserver makes it anew for its Service", Fate.LEFT_OUT)

    def _require_absent(self, key: bytes, version: Change | None, old: Metadata | None) -> None:
        live = self._present.version(key)
        if live is None:
            self.guards.append(self._present.unchanged(key))
            return
        new = self._present.metadata(key)
        if new is not None and new.deletion_time is not None:
            raise _NotRestoredError(f"it {_terminating(new)}")
        has_same_uid = old is not None and new is not None and old.uid == new.uid != ""
        if has_same_uid or (version is not None and live.value == version.value):
            raise _NotRestoredError("", Fate.BACK)
        raise _NotRestoredError("it was made anew, and is not overwritten", Fate.LEFT_OUT)

    def _require_lease(self, version: Change) -> None:
        lease = version.lease
        if not lease:
            return
        if not self._present.has_lease(lease):
            raise _NotRestoredError(f"its lease {lease:x} has ended", Fate.LEFT_OUT)
        if version.key.endswith(b"/%x" % lease):
            raise _NotRestoredError("it is a lock or a candidacy that was given up", Fate.LEFT_OUT)
        self.remarks.append(f"it ends with its lease {lease:x}")

    def _require_container(self, container: Name, metadata: Metadata | None) -> None:
        key, present = self._layout.key_of(container), self._present
        if present.version(key) is None:
            raise _NotRestoredError(f"{container} does not exist: bring that back first")
        if (live := present.metadata(key)) is not None and live.deletion_time is not None:
            raise _NotRestoredError(f"{container} {_terminating(live)}")
        if container.resource == DEFINITIONS and metadata is not None:
            stored = metadata.api_version.rpartition("/")[2]
            if stored not in (present.api_versions(key) or [stored]):
                raise _NotRestoredError(
                    f"{container} no longer has the version {stored}: every list would fail"
                )
        self.guards.append(present.unchanged(key))

    def _require_key(self, name: Name, value: bytes) -> None:
        """One value that kube-apiserver cannot decrypt fails every list, and cannot be deleted."""
        encryption, prefix = encryption_of(value), encryption_prefix(value)
        key_name = UNENCRYPTED if encryption is None else encryption.key_name
        if key_name in self._keys_in_use:
            return
        in_use = self._present.encryptions(name.resource, prefix)
        if prefix not in in_use and (in_use or encryption is not None):
            stored = "not encrypted" if encryption is None else f"encrypted with {key_name}"
            raise _NotRestoredError(
                f"it is {stored}, unlike all {name.resource} now, and under a retired key it would "
                f"fail every list of them. If kube-apiserver still has that key, add "
                f"--key-in-use {key_name}"
            )

    def _require_owner(self, name: Name, metadata: Metadata) -> None:
        """The garbage collector deletes an object once all of its owners are gone."""
        for owner in metadata.owners:
            key = self._key_of(owner, name.namespace)
            if key is None and self._is_served_elsewhere(owner):
                return
            if key is None or self._present.version(key) is None:
                continue
            live = self._present.metadata(key)
            if live is None or (live.uid == owner.uid and live.deletion_time is None):
                self.guards.append(self._present.not_deleted(key))
                return
        if metadata.owners:
            owner = metadata.owners[0]
            raise _NotRestoredError(
                f"its owner {owner.kind} {owner.name} is gone or was made anew, so the garbage "
                "collector would delete it"
            )

    def _is_served_elsewhere(self, owner: Owner) -> bool:
        """Whether an unknown kind may exist: in a later Kubernetes, or in an aggregated API."""
        group, _, version = owner.api_version.rpartition("/")
        api = self._present.tree(self._layout.key_of(Name("apiservices", "", f"{version}.{group}")))
        return any(each.group == group for each in BUILT_IN) or bool(
            node_at(api, "spec", "service")
        )

    def _key_of(self, owner: Owner, namespace: str) -> bytes | None:
        resource = self._present.resource(owner.api_version, owner.kind)
        if resource is None:
            return None
        plural = resource_in(resource.directory)
        return self._layout.key_of(Name(plural, namespace * resource.is_namespaced, owner.name))

    def _check_content(self, name: Name, tree: Tree | None) -> None:
        if tree is None:
            raise _NotRestoredError("it cannot be read, so what it refers to cannot be checked")
        if name.resource in ("services", "nodes"):
            self._require_allocations(name, tree)
        elif name.resource == "persistentvolumeclaims":
            self._require_volume(tree)
        elif name.resource == "pods":
            self.remarks.append("its containers start anew")
        elif _is_deleted_with_claim(tree):
            raise _NotRestoredError("its reclaim policy is Delete: its data was deleted with it")

    def _require_allocations(self, name: Name, tree: Tree) -> None:
        holders = self._present.allocated(name.resource).holders
        for allocation in allocations_of(tree):
            holder = holders.get(allocation, self._deleted.key)
            if holder != self._deleted.key:
                label = self._layout.label_of(holder)
                raise _NotRestoredError(f"its {allocation} now belongs to {label}")
            if allocation.kind == ADDRESS:
                self._require_address(name, allocation.value)
        if name.resource == "services":  # Nodes are written too often for such a guard.
            self.guards.append(self._present.nothing_allocated(name.resource))

    def _require_address(self, name: Name, address: str) -> None:
        """kube-apiserver takes an address by an IPAddress object, before it writes the Service."""
        key = self._layout.key_of(Name("ipaddresses", "", address))
        if self._present.version(key) is not None:
            parent = node_at(self._present.tree(key), "spec", "parentRef")
            holder = Name(*(text_at(parent, each) for each in Name._fields))
            if holder != name:
                raise _NotRestoredError(
                    f"its address {address} now belongs to {str(holder) or 'an IPAddress'}"
                )
        self.guards.append(self._present.unchanged(key))

    def _require_volume(self, claim: Tree) -> None:
        volume = Name("persistentvolumes", "", text_at(claim, "spec", "volumeName"))
        if not volume.name:
            return
        key = self._layout.key_of(volume)
        if self._present.version(key) is None:
            raise _NotRestoredError(
                f"{volume} was deleted, and under the reclaim policy Delete its data too. If the "
                "policy was Retain, bring the volume back first"
            )
        tree = self._present.tree(key)
        bound = text_at(tree, "spec", "claimRef", "uid")
        if bound not in ("", text_at(claim, "metadata", "uid")):
            raise _NotRestoredError(f"{volume} now belongs to another claim")
        if _is_deleted_with_claim(tree) or node_at(tree, "metadata", "deletionTimestamp"):
            self.remarks.append(f"{volume} is about to be deleted: its data may be gone already")
        self.guards.append(self._present.unchanged(key))


def _is_deleted_with_claim(volume: Tree | None) -> bool:
    policy = text_at(volume, "spec", "persistentVolumeReclaimPolicy")
    return policy == "Delete" and node_at(volume, "spec", "claimRef") is not None


def _terminating(metadata: Metadata) -> str:
    waits = f" (finalizers: {', '.join(metadata.finalizers)})" if metadata.finalizers else ""
    return f"is still being deleted{waits}: run this again once it is gone"
