"""A core with a record of all its changes, and objects for it: for history, diff and undo."""

import json

from core.api import Core
from core.model.operations import Compact, DeleteRange, Put, WriteBatch
from server.history import scopes
from server.history.changes import Keys, Past
from server.history.cluster import MemberSource, listed
from server.history.marks import Marks
from server.history.names import DEFINITIONS, Layout
from server.history.resources import BUILT_IN
from server.history.restoring import Means
from server.history.undoing import carry_out, prepare
from sim.fuzzers.backup.undo_cluster import CoreCluster, ListedSource, change_of

LAYOUT = Layout()
MARKED = {"deletionTimestamp": "2026-01-01T00:00:00Z"}
KINDS = {
    each.plural: (f"{each.group}/v1".lstrip("/"), each.kind) for each in reversed(BUILT_IN)
} | {"widgets.example.com": ("example.com/v1", "Widget")}
WIDGETS = {
    "group": "example.com",
    "names": {"plural": "widgets", "singular": "widget", "kind": "Widget", "shortNames": ["wd"]},
    "scope": "Namespaced",
    "versions": [{"name": "v1"}],
}
CRD = f"{DEFINITIONS}/widgets.example.com"


def key(label):
    """Return the key of RESOURCE[/NAMESPACE]/NAME; a key stays as it is."""
    resource, _, rest = label.partition("/")
    return LAYOUT.prefix_of(resource) + rest.encode() if resource else label.encode()


def value(label, spec=None, *, owner=None, uid=None, **metadata):
    """Return an object in JSON. Its UID is its label by default, and so is that of its owner."""
    api_version, kind = KINDS[label.partition("/")[0]]
    metadata = {"name": label.rpartition("/")[2], "uid": uid or label, **metadata}
    if owner is not None:
        of, its_kind = KINDS[owner.partition("/")[0]]
        reference = {"apiVersion": of, "kind": its_kind, "name": owner.rpartition("/")[2]}
        metadata["ownerReferences"] = [{**reference, "uid": owner, "controller": True}]
    tree = {"apiVersion": api_version, "kind": kind, "metadata": metadata, "spec": spec or {}}
    return json.dumps(tree).encode()


def encrypted(key_name, text="x"):
    return f"k8s:enc:aescbc:v1:{key_name}:{text}".encode()


class Store:
    """Each write takes a second."""

    def __init__(self):
        self.core = Core()
        self.log = []
        self.marks = Marks([(1000, 1)])
        self.archived = []
        """The first and the last revision of each stretch."""
        self.cluster = CoreCluster(self.core._node, self.execute)
        self.means = Means(self.cluster.write_batch)

    @property
    def revision(self):
        return self.core.revision

    def execute(self, command):
        before = self.revision
        answer = (self.core._write if isinstance(command, WriteBatch) else self.core.execute)(
            command
        )
        self.log += map(change_of, self.core.changes(before))
        self.marks.add(1000 * self.revision, self.revision)
        return answer

    def put(self, label, stored, lease=0):
        return self.execute(Put(key(label), stored, lease)).revision

    def create(self, label, spec=None, **metadata):
        return self.put(label, value(label, spec, **metadata))

    def delete(self, *labels):
        for label in labels:
            self.execute(DeleteRange(key(label)))

    def compact(self):
        self.execute(Compact(self.revision))

    def contents(self):
        everything = listed(self.cluster, Keys(b"\0", b"\0"))
        return {LAYOUT.label_of(each.key): each.value for each in everything}

    def past(self):
        first = max(self.core._node.state.compact_revision, 1)
        archived = [ListedSource(self.log, *each, Marks()) for each in self.archived]
        return Past(MemberSource(self.cluster, first, self.revision, self.marks), archived)

    def prepare(self, what, since=None, keys_in_use=(), **choices):
        """`what` is a label, a key, or a prefix with a slash at its end."""
        of = scopes.of_prefix if what.endswith("/") else scopes.of_key
        scope = of(LAYOUT, key(what)).with_contents()
        return prepare(self.cluster, self.past(), scope, since, keys_in_use, **choices)

    def undo(self, what, since=None, keys_in_use=(), **choices):
        """Plan and write; return the lines of the plan."""
        undo = self.prepare(what, since, keys_in_use, **choices)
        list(carry_out(undo, self.cluster, keys_in_use, self.means))
        return lines(undo.steps)


def lines(steps):
    return [
        ": ".join([f"{step.fate.value} {LAYOUT.label_of(step.deleted.key)}", *step.remarks])
        for step in steps
    ]
