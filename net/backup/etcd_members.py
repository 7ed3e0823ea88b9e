"""Finds the members of the cluster that a data directory of etcd belongs to.

From 3.6 on the bucket `members` has them. Before, the v2 store decides: the newest
`member/snap/*.snap`, and the log's changes of members since. The bucket of such an etcd may keep
members that `--force-new-cluster` or a restore has removed.

Rule: a change that may still be committed can only add a member.

Source: etcd v3.5 server/etcdserver/api/membership (behaviour, not code).
"""

import json
import os.path
from collections.abc import Iterable, Mapping
from typing import Any, Final

from attrs import define
from google.protobuf.message import DecodeError

from core.model.crc32c import crc32c
from core.model.members import Member, MemberRole, from_rows
from net.backup import etcd_log
from net.backup.etcd_buckets import Database, member_of
from net.disk import Disk
from net.file_names import ETCD_SNAPSHOTS
from net.observe.excerpts import excerpt
from net.pb.storage_pb2 import ConfChange, Entry, SnapFile, Snapshot
from net.store.errors import StoreError

_ADD, _REMOVE, _UPDATE, _ADD_LEARNER = range(4)
_MALFORMED: Final = (DecodeError, ValueError, KeyError, TypeError, AttributeError, RecursionError)
"""What reading JSON of an unexpected shape raises."""


@define
class _Membership:
    """Members and removed ids as of a log index."""

    index: int
    members: dict[int, Member]
    removed: set[int]
    has_one_learner_at_most: bool

    def follow(self, changes: Iterable[Entry], committed: int, directory: str) -> None:
        for entry in changes:
            try:
                change = ConfChange.FromString(entry.Data)
                if change.Type != _REMOVE or entry.Index <= committed:
                    self._apply(change)
            except _MALFORMED as broken:
                raise StoreError(
                    f"entry {entry.Index} of the log of {directory} is damaged: "
                    f"{excerpt(str(broken))}"
                ) from broken

    def _apply(self, change: ConfChange) -> None:
        """The log also has the changes that etcd refused: it checks them when it applies them."""
        number, known = change.NodeID, self.members.get(change.NodeID)
        if change.Type == _REMOVE:
            if self.members.pop(number, None):
                self.removed.add(number)
            return
        context = change.Context or b'{"id": %d}' % number
        told = member_of(context)._replace(id=number)
        others = [each for each in self.members.values() if each.id != number]
        if number in self.removed or any({*told.peer_urls} & {*e.peer_urls} for e in others):
            return
        if json.loads(context).get("isPromote"):
            if known:
                self.members[number] = known._replace(role=MemberRole.VOTER)
        elif known and change.Type == _UPDATE:
            self.members[number] = known._replace(peer_urls=told.peer_urls)
        elif not known and change.Type in (_ADD, _ADD_LEARNER):
            is_second = told.is_learner and any(each.is_learner for each in others)
            if not (is_second and self.has_one_learner_at_most):
                self.members[number] = told


def members_of(
    disk: Disk, directory: str, log_dir: str, database: Database, log: etcd_log.Log
) -> Mapping[int, Member]:
    """Return the members by id. `log` begins where the database ends. Raises StoreError."""
    listed, removed = from_rows(database.members())
    found = _Membership(database.index, dict(listed), set(removed), has_one_learner_at_most=False)
    changes: Iterable[Entry] = (entry for entry in log.entries if entry.Type)
    if not database.version:
        stored = _newest_v2_store(disk, os.path.join(directory, ETCD_SNAPSHOTS))
        if (since := etcd_log.configuration_changes(disk, log_dir, stored.index)) is not None:
            found, changes = stored, since
    found.follow(changes, max(log.commit_index, database.index), directory)
    # A member publishes these two by a request, which reaches the bucket as well.
    return {
        number: member._replace(name=known.name, client_urls=known.client_urls)
        if (known := listed.get(number)) and known.name
        else member
        for number, member in found.members.items()
    }


def _newest_v2_store(disk: Disk, directory: str) -> _Membership:
    """Without a snapshot the log has all changes, from index 1 on."""
    for name in sorted(disk.list_directory(directory), reverse=True):
        if name.endswith(".snap"):
            file = disk.open(os.path.join(directory, name), writable=False)
            try:
                return _v2_store(file.read(0, file.size_bytes()))
            except _MALFORMED:
                continue  # etcd too takes an older one.
            finally:
                file.close()
    return _Membership(0, {}, set(), has_one_learner_at_most=True)


def _v2_store(content: bytes) -> _Membership:
    file = SnapFile.FromString(content)
    if crc32c(file.data) != file.crc:
        raise ValueError("its checksum is wrong")
    snapshot = Snapshot.FromString(file.data)
    root = json.loads(snapshot.data)["Root"]
    members: dict[int, Member] = {}
    for name, node in _children(root, "0", "members").items():
        told = {"id": int(name, 16)}
        for part in _children(node).values():
            told = {**json.loads(part["Value"]), **told}
        members[told["id"]] = member_of(json.dumps(told).encode())
    removed = {int(name, 16) for name in _children(root, "0", "removed_members")}
    return _Membership(snapshot.metadata.index, members, removed, has_one_learner_at_most=True)


def _children(node: Any, *path: str) -> dict[str, Any]:
    """Return the nodes in a directory of the v2 store; none if it is missing."""
    children: dict[str, Any] = node["Children"] or {}
    if not path:
        return children
    return _children(children[path[0]], *path[1:]) if path[0] in children else {}
