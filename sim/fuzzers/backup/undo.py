"""Undo: it brings back all that it can, as it was, and no write of it harms or overwrites.

The shipped planner and writer run on a core. Between their requests others create, delete and
compact, the member gets a snapshot, and the command is killed. In an election a write is lost,
is applied without an answer, or is applied late. Plans are written as batches, or key by key.
"""

import json
from collections.abc import Mapping
from contextlib import suppress
from itertools import count
from typing import Final, NamedTuple

from core.model.answers import Answer, BatchAnswer, TxnAnswer
from core.model.operations import Command, Compact, DeleteRange, Put, Txn, WriteBatch
from server.history.changes import Change, CompactedError, Past
from server.history.cluster import MemberSource
from server.history.deletions import OWN_PREFIX
from server.history.marks import Marks
from server.history.names import DEFINITIONS, NAMESPACES, Layout, Name
from server.history.restoring import Means
from server.history.scopes import Scope, of_key
from server.history.undoing import Since, carry_out, prepare
from sim.fuzzers.backup.undo_cluster import CoreCluster, ListedSource
from sim.fuzzers.core_fuzzer import CoreFuzzer
from sim.fuzzers.fuzzer import Actions, Setting, same

_LAYOUT: Final = Layout()
_WIDGETS: Final = "widgets.example.com"
_DEFINITION: Final = Name(DEFINITIONS, "", _WIDGETS)
_SPACES: Final = (Name(NAMESPACES, "", "a"), Name(NAMESPACES, "", "b"))
_KINDS: Final = {
    NAMESPACES: ("v1", "Namespace"), DEFINITIONS: ("apiextensions.k8s.io/v1", "CRD"),
    "configmaps": ("v1", "ConfigMap"), "deployments": ("apps/v1", "Deployment"),
    "replicasets": ("apps/v1", "ReplicaSet"), "pods": ("v1", "Pod"), "services": ("v1", "Service"),
    "secrets": ("v1", "Secret"), _WIDGETS: ("example.com/v1", "Widget"),
}  # fmt: skip
_OWNED: Final = {
    "deployments": "replicasets", "replicasets": "pods", _WIDGETS: "configmaps",
    "configmaps": "deployments",
}  # fmt: skip


class _KilledError(Exception):
    """The command got SIGKILL."""


class _Object(NamedTuple):
    """What the fuzzer knows of a value, without the product's reader."""

    name: Name
    uid: str
    owner: "_Object | None" = None
    address: str = ""
    key_name: str = ""
    is_marked: bool = False


class UndoFuzzer(CoreFuzzer):
    """Two namespaces and a definition, with a garbage collector, addresses and rotated keys."""

    STEPS = 50

    def __init__(self, setting: Setting) -> None:
        super().__init__(setting)
        self._numbers = count(1)
        self._objects: dict[bytes, _Object] = {}
        """By value: no two writes have the same."""
        self._live: dict[Name, Change] = {}
        self._log: list[Change] = []
        self._marks, self._time_ms = Marks([(0, 1)]), 0
        self._key_name = "key0"
        self._has_archive = self.odds(0.5)
        self._after = 1
        """The revision before the deletion that is undone."""
        self._decayed: set[bytes | None] = set()
        """The values that were written during it."""
        self._late: list[Command] = []
        self._may_disturb = self._was_deleted_meanwhile = False

    def actions(self) -> Actions:
        return {
            self._create: 12, self._update: 3, self._delete_one: 1, self._compact: 0.5,
            self._rotate_key: 0.5, self._delete_and_undo: 2,
        }  # fmt: skip

    def finish(self) -> None:
        self._delete_and_undo()

    # Kubernetes.

    def _write(self, one: _Object) -> None:
        api_version, kind = _KINDS[one.name.resource]
        metadata: dict[str, object] = {"name": one.name.name, "uid": one.uid}
        if (owner := one.owner) is not None:
            of, its_kind = _KINDS[owner.name.resource]
            reference = {"apiVersion": of, "kind": its_kind, "name": owner.name.name}
            metadata["ownerReferences"] = [{**reference, "uid": owner.uid, "controller": True}]
        if one.is_marked:
            metadata["deletionTimestamp"] = "2026-01-01T00:00:00Z"
        spec: dict[str, object] = {"number": next(self._numbers), "clusterIP": one.address}
        if one.name == _DEFINITION:
            spec |= {"group": "example.com", "names": {"plural": "widgets", "kind": "Widget"}}
        tree = {"apiVersion": api_version, "kind": kind, "metadata": metadata, "spec": spec}
        text = f"k8s:enc:aescbc:v1:{one.key_name}:{spec}" if one.key_name else json.dumps(tree)
        self._objects[text.encode()] = one
        self.apply(Put(_LAYOUT.key_of(one.name), text.encode()))
        self._record(_LAYOUT.key_of(one.name), text.encode())

    def _remove(self, name: Name) -> None:
        self.apply(DeleteRange(_LAYOUT.key_of(name)))
        self._record(_LAYOUT.key_of(name), None)

    def _record(self, key: bytes, value: bytes | None, later_writes: int = 0) -> None:
        name, revision = _LAYOUT.name_of(key), self.state.revision - later_writes
        assert name is not None, key
        old = self._live.pop(name, None)
        create = 0 if value is None else revision if old is None else old.create
        self._log.append(Change(key, revision, create, 0, value))
        if value is not None:
            self._live[name] = self._log[-1]

    def _object(self, name: Name) -> _Object | None:
        return self._objects[self._live[name].value or b""] if name in self._live else None

    def _all(self) -> list[_Object]:
        return [self._objects[each.value or b""] for _, each in sorted(self._live.items())]

    def _is_open(self, name: Name) -> bool:
        return (found := self._object(name)) is not None and not found.is_marked

    def _harm_of(self, one: _Object) -> str:
        """Return why kube-apiserver or the garbage collector would not have an object."""
        owner = one.owner
        live_owner = None if owner is None else self._object(owner.name)
        harms = {
            "its key exists": one.name in self._live,
            "it has a deletionTimestamp": one.is_marked,
            "its namespace or definition is gone or terminating": not all(
                map(self._is_open, one.name.containers)
            ),
            "its owner is gone": owner and (live_owner is None or live_owner.uid != owner.uid),
            "its address is taken": one.address in {each.address or None for each in self._all()},
            "its encryption key is retired": one.key_name not in ("", self._key_name),
        }
        return next((words for words, is_so in harms.items() if is_so), "")

    def _create(self) -> None:
        owners = [each for each in self._all() if each.name.resource in _OWNED]
        owner = self.pick(*owners) if owners and self.odds(0.5) else None
        resource = self.pick(
            "configmaps", "deployments", "services", "services", "secrets", _WIDGETS, "pods"
        )
        namespace = self.pick(*_SPACES).name
        if owner is not None:
            resource, namespace = _OWNED[owner.name.resource], owner.name.namespace
        name = Name(resource, namespace, self.pick("x", "y", "z"))
        for container in name.containers:
            if container not in self._live:
                self._write(_Object(container, f"uid-{next(self._numbers)}"))
        address = f"10.0.0.{self.pick(1, 2)}" if resource == "services" else ""
        key_name = self._key_name if resource == "secrets" else ""
        one = _Object(name, f"uid-{next(self._numbers)}", owner, address, key_name)
        if not self._harm_of(one):
            self._write(one)

    def _update(self) -> None:
        if self._live:
            self._write(self.pick(*self._all()))

    def _delete_one(self) -> None:
        if names := [name for name in sorted(self._live) if name.namespace]:
            self._delete(self.pick(*names))

    def _delete(self, name: Name) -> None:
        """Delete an object with what it contains and what it owns."""
        one = self._object(name)
        if one is None:
            return
        if not one.key_name and (not name.namespace or self.odds(0.3)):
            self._write(one._replace(is_marked=True))
        contents = [each for each in self._all() if name in each.name.containers]
        if contents and self.odds(0.5):
            self._write(self.pick(*contents))  # A controller records the decay.
        for each in contents:
            self._delete(each.name)
        self._remove(name)
        for each in self._all():
            if each.owner is not None and each.owner.uid == one.uid:
                self._delete(each.name)

    def _rotate_key(self) -> None:
        self._key_name = f"key{next(self._numbers)}"
        for each in self._all():
            if each.key_name:
                self._write(each._replace(key_name=self._key_name))

    def _compact(self) -> None:
        self.apply(Compact(self.chance.randint(1, self.state.revision)))
        if self.odds(0.5):
            self.settle()

    def _pass(self, ms: int) -> None:
        self._time_ms += ms
        self._marks.add(self._time_ms, self.state.revision)

    # The undo.

    def _delete_and_undo(self) -> None:
        self._create()
        name = self.pick(
            *(each for each in sorted(self._live) if not each.namespace or self.odds(0.2))
        )
        self._pass(1_000)
        after, before = self.state.revision, dict(self._live)
        self._delete(name)
        self._after = after
        self._decayed = {each.value for each in self._log if each.revision > after}
        deleted = {each: version for each, version in before.items() if each not in self._live}
        self._pass(1_000)
        for _ in range(self.pick(0, 0, 3)):
            self.pick(self._create, self._create, self._rotate_key, self._compact)()
        scope = of_key(_LAYOUT, _LAYOUT.key_of(name)).with_contents()
        way = self.pick("last", "revision", "time", "time")
        self._may_disturb, self._was_deleted_meanwhile = True, False
        with suppress(_KilledError, CompactedError):
            self._run(scope, way)
        self._may_disturb = False
        self._apply_late()
        if self._cluster().read_each([OWN_PREFIX + scope.label.encode()]).versions:
            self._pass(self.pick(0, 60_000))
        self._run(scope, way)
        same("keys of undos", self._cluster().read(OWN_PREFIX, b"/u", 1).versions, [])
        if self._is_known and not self._was_deleted_meanwhile:
            self._require_back(name, deleted, way)

    @property
    def _is_known(self) -> bool:
        """Whether the member or the archive has all of the deletion."""
        return self._has_archive or self.state.compact_revision <= self._after

    def _run(self, scope: Scope, way: str) -> None:
        self.note("trine undo", scope.label, "by", way)
        cluster, state = self._cluster(), self.state
        member = MemberSource(cluster, max(state.compact_revision, 1), state.revision, self._marks)
        last = self.chance.randint(member.first, member.last)
        archived = [ListedSource(self._log, 1, last, self._marks)] if self._has_archive else []
        since = {
            "revision": Since(self._after),
            "time": Since(None, self._time_ms - 500, "0.5s"),
        }.get(way)
        undo = prepare(cluster, Past(member, archived), scope, since, ())
        means = Means(cluster.write_batch if self.odds(0.5) else None)
        for outcome in carry_out(undo, cluster, (), means):
            self.note(outcome.step.deleted.key, outcome.step.fate.value, *outcome.step.remarks)

    def _require_back(self, named: Name, deleted: Mapping[Name, Change], way: str) -> None:
        has_key = any(each.key_name for each in self._all())
        for name, version in deleted.items():
            one, live = self._objects[version.value or b""], self._object(name)
            if name.resource == "pods" and one.owner is not None:
                assert live is None or live.uid != one.uid, f"the controlled {name} is back"
            elif live is None:
                is_excused = self._harm_of(one) or (one.key_name and not has_key)
                assert is_excused, f"{name} is not back after the undo of {named} by {way}"

    def _cluster(self) -> CoreCluster:
        return CoreCluster(self.node, self._send, self._disturb)

    def _disturb(self) -> None:
        if not self._may_disturb or not self.flag("others", 0.15):
            return
        what = self.vary(
            "other", "create", "create", "update", "compact", "snapshot", "delete", "kill"
        )
        if what == "kill":
            raise _KilledError
        if what == "delete":
            self._was_deleted_meanwhile = True
            self._delete(self.pick(*_SPACES, *sorted(self._live)))
        elif what == "snapshot":
            self.install()
        else:
            {"create": self._create, "update": self._update, "compact": self._compact}[what]()

    def _send(self, command: Command) -> Answer | None:
        if self._may_disturb and (puts := _restoring(command)):
            for put in puts:
                self._take_address(put)
            if self.flag("kills", 0.1):
                raise _KilledError
        if not self._may_disturb or not self.odds(0.1):
            return self._judged(command)
        self.term += 1
        fate = self.pick("lost", "unanswered", "late")
        self.note("an election: the write is", fate)
        if fate == "unanswered":
            self._judged(command)
        elif fate == "late" and _restoring(command):
            self._late.append(command)
        return None

    def _take_address(self, put: Put) -> None:
        """Give the address of a Service to another, in the last moment."""
        one = self._objects.get(put.value)
        if one is not None and one.address and self.odds(0.3):
            uid = f"uid-{next(self._numbers)}"
            rival = one._replace(name=one.name._replace(name="rival"), uid=uid)
            if not self._harm_of(rival):
                self._write(rival)

    def _apply_late(self) -> None:
        while self._late:
            self._judged(self._late.pop())

    def _judged(self, command: Command) -> Answer:
        """Apply a command of the undo, and require that it did no harm."""
        answer, puts = self.apply(command)[-1], _restoring(command)
        is_batch = isinstance(answer, BatchAnswer) and not answer.failed_guards
        if is_batch or (isinstance(answer, TxnAnswer) and answer.succeeded):
            for place, put in enumerate(puts, 1):
                one = self._objects[put.value]
                same("the key of a value", put.key, _LAYOUT.key_of(one.name))
                harm = self._harm_of(one)
                if put.value in self._decayed and self._is_known:
                    harm = harm or "with a version from after the deletion began"
                assert not harm, f"it restores {one.name}, but {harm}"
                self._record(put.key, put.value, len(puts) - place)
        return answer


def _restoring(command: Command) -> list[Put]:
    """Return the writes of a command that bring objects back."""
    if not isinstance(command, Txn | WriteBatch):
        return []
    writes = command.success if isinstance(command, Txn) else command.writes
    puts = [each for each in writes if isinstance(each, Put)]
    assert len(puts) == len(writes), f"an undo only puts: {command}"
    return [each for each in puts if not each.key.startswith(OWN_PREFIX)]
