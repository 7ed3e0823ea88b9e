"""Decides for each deleted key whether it comes back, under which guards, and if not, why.

An undo goes around kube-apiserver: no admission, no allocator and no validation sees its writes.
So the rules here refuse what those would have prevented.

Rule: pure but for the reads of `Present`. A step writes one key under its old name, since an
encrypted value is bound to its key. No advice may lead to a loss.
"""

from collections.abc import Collection, Sequence
from enum import Enum
from typing import Final, NamedTuple

from core.model.operations import Compare
from server.history import versions
from server.history.changes import Change
from server.history.deletions import Deleted
from server.history.fields import list_at, node_at, text_at
from server.history.names import DEFINITIONS, NAMESPACES, Layout, Name
from server.history.ordering import WORKLOADS, ordered
from server.history.present import ADDRESS, Present, allocations_of, encryption_prefix
from server.history.resources import BUILT_IN
from server.history.webhooks import servers_of
from server.objects.envelope import Encoding, encoding_of, encryption_of
from server.objects.metadata import Metadata, Owner, metadata_of
from server.objects.trees import Tree, tree_of

UNENCRYPTED: Final = "identity"
"""What kube-apiserver's configuration calls the provider that does not encrypt."""

_MUST_BE_READ: Final = ("services", "nodes", "pods", "persistentvolumeclaims", "persistentvolumes")
_CLAIMS: Final = "persistentvolumeclaims"
_BOUND_TO_THE_WORLD: Final = ("nodes", "pods", "jobs", _CLAIMS, "persistentvolumes")
"""Their specs record bindings and sizes that cannot go back."""
_AUTOMANAGED: Final = b"kube-aggregator.kubernetes.io/automanaged"
_UNREADABLE_LABELS: Final = "its labels are encrypted: revert it by its name, or --exclude it"
_KEEP_THE_VOLUME: Final = "to keep its data whatever happens, set its volume's policy to Retain now"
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
    edited: bytes | None = None
    """The value to write in place of the old version, over an object that exists."""

    @property
    def change(self) -> Change:
        """What a step with the fate RESTORE writes; its revisions are those of the past."""
        version = self.deleted.version or Change(self.deleted.key, 0, 0, 0, None)
        return version if self.edited is None else version._replace(value=self.edited)


class _NotRestoredError(Exception):
    def __init__(self, reason: str, fate: Fate = Fate.REFUSED) -> None:
        super().__init__(reason)
        self.fate = fate


def plan(deleted: Sequence[Deleted], present: Present, keys_in_use: Collection[str]) -> list[Step]:
    """Return a step for each key, in the order of the writes. `present` then has them all.

    `keys_in_use` are names of encryption keys that kube-apiserver is known to have.
    """
    present.load(each.key for each in deleted)
    in_order = ordered(deleted, present.layout)
    claims = _claims_by_set(deleted, present.layout)
    steps: list[Step] = []
    for each in in_order:
        step = decide(each, present, keys_in_use)
        if step.fate is Fate.RESTORE and (lost := _lost_claim(claims.get(each.key, ()), present)):
            reason = f"it would make an empty claim in place of {lost}, unless you --exclude that"
            step = Step(each, Fate.REFUSED, (reason,))
        steps.append(step)
        if step.fate is Fate.RESTORE:
            present.record(step.change, step.guards)
    return steps


def _claims_by_set(deleted: Sequence[Deleted], layout: Layout) -> dict[bytes, list[Deleted]]:
    """Return the deleted claims that each deleted StatefulSet made from its templates."""
    gone = [(name, one) for one in deleted if one.ended and (name := layout.name_of(one.key))]
    sets = {
        (name.namespace, f"{text_at(template, 'metadata', 'name')}-{name.name}"): each.key
        for name, each in gone
        if name.resource == "statefulsets"
        for template in list_at(tree_of(each.value), "spec", "volumeClaimTemplates")
    }
    claims: dict[bytes, list[Deleted]] = {}
    for name, each in gone:
        key = sets.get((name.namespace, name.name.rpartition("-")[0]))
        if key is not None and name.resource == _CLAIMS:
            claims.setdefault(key, []).append(each)
    return claims


def _lost_claim(claims: Sequence[Deleted], present: Present) -> str:
    """Return the name of a claim that cannot come back, whatever becomes of its owner."""
    for claim in (each for each in claims if present.version(each.key) is None):
        try:
            _Decision(claim, present, ()).check_content(Name(_CLAIMS, "", ""), tree_of(claim.value))
        except _NotRestoredError:
            return present.layout.label_of(claim.key)
    return ""


def decide(deleted: Deleted, present: Present, keys_in_use: Collection[str]) -> Step:
    """Return the step for one key, given all that has come back before it."""
    decision = _Decision(deleted, present, keys_in_use)
    try:
        decision.check()
    except _NotRestoredError as reason:
        name, live = present.layout.name_of(deleted.key), present.metadata(deleted.key)
        is_at_stake = name and name.resource == _CLAIMS and live and live.deletion_time
        remarks = str(reason), _KEEP_THE_VOLUME if is_at_stake else ""
        return Step(deleted, reason.fate, tuple(filter(None, remarks)))
    return Step(
        deleted, Fate.RESTORE, tuple(decision.remarks), tuple(decision.guards), decision.edited
    )


class _Decision:
    """The rules. Each raises _NotRestoredError, or adds the guards under which it holds."""

    def __init__(self, deleted: Deleted, present: Present, keys_in_use: Collection[str]) -> None:
        self.remarks: list[str] = []
        self.guards: list[Compare] = []
        self.edited: bytes | None = None
        self._deleted = deleted
        self._present = present
        self._layout = present.layout
        self._keys_in_use = keys_in_use

    def check(self) -> None:
        """Apply all rules."""
        key, version = self._deleted.key, self._deleted.version
        name, live = self._layout.name_of(key), self._present.version(key)
        if name and name.resource == "apiservices" and _AUTOMANAGED in self._deleted.value:
            raise _NotRestoredError("kube-apiserver keeps it in line with its CRDs", Fate.LEFT_OUT)
        self.guards.append(self._present.unchanged(key))
        if self._deleted.replaces is not None:
            self._require_as_planned(self._deleted.replaces, live)
            if version is None:
                self._require_deletable(name)
                return
            self._revert(name, (live and live.value) or b"")
        elif live is not None:
            self._require_replaceable(name, live.value or b"")
        if version is None:
            raise _NotRestoredError("its deletion began before these revisions")
        value = self.edited or self._deleted.value
        metadata = metadata_of(value)
        if self._deleted.was_deleted_again:
            self.remarks.append("the newest of several that had this name: see --until")
        if self._deleted.is_guess:
            self.remarks.append("it is encrypted, and was deleted beside the others: see --exclude")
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
        if name.resource in (_MUST_BE_READ if live is None else ("services",)):
            self.check_content(name, tree_of(value))
        elif name.resource == "ipaddresses":
            raise _NotRestoredError("kube-apiserver makes it anew for its Service", Fate.LEFT_OUT)
        self.remarks += [f"once {each} can answer" for each in servers_of(name, value)]
        if live is None and name.resource in ("jobs", "cronjobs"):
            self.remarks += _what_runs_again(name, tree_of(value))

    def _require_replaceable(self, name: Name | None, live: bytes) -> None:
        """An undo replaces only a terminating object, and an account that Kubernetes has made."""
        old, new = self._deleted.value, self._present.metadata(self._deleted.key)
        has_same_uid = new is not None and new.uid == versions.uid_of(old) != ""
        if name is not None and new is not None and new.deletion_time is not None:
            if name.resource == "pods":
                raise _NotRestoredError(
                    "kubelet cannot take back the end of a Pod: once it is gone, undo that"
                )
            if not has_same_uid:
                raise _NotRestoredError(f"it {_terminating(name)}")
            self._write_instead(versions.revived(old, live))
            self.remarks.append("its deletion is cancelled")
            if foreign := [
                each for each in new.finalizers if not each.startswith("kubernetes.io/")
            ]:
                self.remarks.append(f"what {', '.join(foreign)} has cleaned up stays so")
            return
        if has_same_uid or (self._deleted.version is not None and live == old):
            raise _NotRestoredError("", Fate.BACK)
        if name is not None and (name.is_in_every_namespace or name.resource == "endpoints"):
            if name.resource != "serviceaccounts" or versions.means_the_same(old, live):
                raise _NotRestoredError("", Fate.BACK)
            if versions.is_blank(live):
                self._write_instead(versions.reverted(old, live))
                self.remarks.append("in place of the blank one that Kubernetes has made")
                return
        is_derived = name is None or name.resource in (
            "replicasets",
            "controllerrevisions",
            "pods",
            "ipaddresses",
        )
        if not is_derived and versions.content_of(old) != versions.content_of(live):
            raise _NotRestoredError(
                "it was made anew with other content: see trine revert, or --exclude it"
            )
        raise _NotRestoredError("it was made anew, and is not overwritten", Fate.LEFT_OUT)

    def _require_as_planned(self, planned: Change, live: Change | None) -> None:
        wanted, value = self._deleted.version, (live and live.value) or b""
        if live is None and wanted is None:
            raise _NotRestoredError("", Fate.BACK)
        if live is None or live.create != planned.create or versions.is_terminating(value):
            raise _NotRestoredError("it was deleted after the plan was made")
        if wanted is not None and versions.means_the_same(wanted.value or b"", value):
            raise _NotRestoredError("", Fate.BACK)
        if not versions.means_the_same(planned.value or b"", value):
            raise _NotRestoredError("it was changed after the plan was made")

    def _require_deletable(self, name: Name | None) -> None:
        live = self._present.metadata(self._deleted.key)
        if self._deleted.is_guess:
            raise _NotRestoredError(_UNREADABLE_LABELS)
        if name is None and live is not None and live.uid:
            raise _NotRestoredError("it is an object of Kubernetes: give its --etcd-prefix")
        if name is not None and (
            name.resource in (*_MUST_BE_READ, NAMESPACES, DEFINITIONS, "statefulsets")
            or (live.finalizers if live else name.resource not in ("secrets", "configmaps"))
        ):
            raise _NotRestoredError(
                "it is newer, but more than a key would go with it: that is for "
                "kubectl, or --exclude it"
            )
        self.remarks.append("it is newer, and is deleted" + (" with what it owns" if live else ""))

    def _revert(self, name: Name | None, live: bytes) -> None:
        old = self._deleted.value
        if name is None:
            return
        if self._deleted.is_guess:
            raise _NotRestoredError(_UNREADABLE_LABELS)
        if name.resource == _CLAIMS and versions.uid_of(old) != versions.uid_of(live):
            raise _NotRestoredError(
                "it was made anew, and cannot be bound to its old volume: --exclude it to go on"
            )
        if name.resource in _BOUND_TO_THE_WORLD:
            raise _NotRestoredError(
                "its spec records what has happened outside the store: change it with kubectl",
                Fate.LEFT_OUT,
            )
        was, now = tree_of(old), tree_of(live)
        if (was is None or now is None) and name.resource not in ("secrets", "configmaps"):
            raise _NotRestoredError(
                "it cannot be read, so its generation and status cannot be kept"
            )
        if was and now and was.get("apiVersion") != now.get("apiVersion"):
            raise _NotRestoredError("it is now stored in another version of its API")
        if name.resource in WORKLOADS and node_at(was, "spec", "selector") != node_at(
            now, "spec", "selector"
        ):
            raise _NotRestoredError("it was made anew with another selector, which cannot change")
        if _scales_claims_away(was, now):
            raise _NotRestoredError(
                "with its old replicas it would delete claims: set whenScaled to Retain, "
                "scale it, and run this again once those Pods are gone"
            )
        served = [text_at(each, "name") for each in list_at(was, "spec", "versions")]
        if any(each not in served for each in list_at(now, "status", "storedVersions")):
            raise _NotRestoredError("objects are stored in a version that it lacked")
        self._write_instead(versions.reverted(old, live))

    def _write_instead(self, value: bytes | None) -> None:
        if value is None:
            raise _NotRestoredError("this release does not know the fields of its kind")
        self.edited = value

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
            raise _NotRestoredError(f"{container} {_terminating(container)}")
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
            key = self._present.key_of(owner, name.namespace)
            if key is None and self._is_served_elsewhere(owner):
                return
            if key is None or self._present.version(key) is None:
                continue
            live = self._present.metadata(key)
            if live is None or (live.uid == owner.uid and live.deletion_time is None):
                self.guards.append(self._present.not_deleted(key))
                return
        if (
            metadata.owners
            and name.resource != _CLAIMS
            and all(each.kind == "Pod" for each in metadata.owners)
        ):
            raise _NotRestoredError("it belonged to a Pod that is gone", Fate.LEFT_OUT)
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

    def check_content(self, name: Name, tree: Tree | None) -> None:
        """Apply the rules for what an object refers to."""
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


def _scales_claims_away(was: Tree | None, now: Tree | None) -> bool:
    policy = text_at(was, "spec", "persistentVolumeClaimRetentionPolicy", "whenScaled")
    old, new = node_at(was, "spec", "replicas"), node_at(now, "spec", "replicas")
    is_fewer = isinstance(old, int) and isinstance(new, int) and old < new
    is_shifted = node_at(was, "spec", "ordinals") != node_at(now, "spec", "ordinals")
    return policy == "Delete" and (is_fewer or is_shifted)


def _terminating(name: Name) -> str:
    return f"is being deleted: cancel that first, with trine undo {name}"


def _what_runs_again(name: Name, tree: Tree | None) -> list[str]:
    conditions = list_at(tree, "status", "conditions")
    states = {text_at(each, "type") for each in conditions if text_at(each, "status") == "True"}
    if node_at(tree, "spec", "suspend") or states & {"Complete", "Failed"}:
        return []
    is_job = name.resource == "jobs"
    return ["it had not finished, and runs again" if is_job else "it makes up a run that it missed"]
