"""What an undo brings back, in which order and version, and what it leaves out or refuses."""

import json
import tracemalloc

import pytest
from hypothesis import given, settings, strategies as st

from core.model.operations import LeaseGrant, LeaseRevoke
from server.history.changes import Change, Past
from server.history.deletions import deletions_in
from server.history.marks import Marks
from server.history.planning import Fate
from server.history.restoring import KEY_BY_KEY, lost_again
from server.history.scopes import of_namespace
from server.history.undoing import Basis, Since, UndoError, carry_out
from sim.fuzzers.backup.undo_cluster import ListedSource
from tests.support.pasts import CRD, LAYOUT, MARKED, WIDGETS, Store, encrypted, key, lines, value
from tests.support.stored_objects import corpus

SHOP, WEB, REPLICAS = "namespaces/shop", "deployments/shop/web", "replicasets/shop/web-1"
WIDGET, SECRET = "widgets.example.com/shop/w", "secrets/shop/login"
SERVICE, CLAIM, VOLUME = "services/shop/web", "persistentvolumeclaims/shop/c", "persistentvolumes/v"
PORTS = {"clusterIP": "10.0.0.7", "ports": [{"nodePort": 30001}]}


@pytest.fixture
def store():
    made = Store()
    made.create(SHOP)
    return made


def delete_shop(store):
    store.create(SHOP, **MARKED)
    store.delete(*(label for label in store.contents() if "/shop/" in label), SHOP)


def test_a_namespace_comes_back_as_it_was_with_data_first_and_owners_before_their_objects(store):
    store.create(CRD, WIDGETS)
    store.put("secrets/other/proof", encrypted("one"))
    store.put(SECRET, encrypted("one"))
    store.create(WIDGET)
    store.create("configmaps/shop/owned", owner=WIDGET)
    store.create(WEB)
    store.create(REPLICAS, owner=WEB)
    store.create("statefulsets/shop/db")
    store.create(CLAIM)
    store.create(SERVICE, PORTS)
    before = store.contents()
    store.create("pods/shop/web-1-a", owner=REPLICAS)
    store.create("events/shop/e")
    store.create("leases/shop/l")
    store.create(SHOP, **MARKED)
    store.create(WEB, {"replicas": "none are left"})
    store.create(CLAIM, **MARKED)
    delete_shop(store)
    undo, deleted_at = store.prepare(SHOP), store.revision
    order = [SHOP, CLAIM, SERVICE, WEB, REPLICAS, "statefulsets/shop/db", WIDGET]
    order += ["configmaps/shop/owned", SECRET]
    assert lines(undo.steps) == [f"restore {label}" for label in order]
    assert undo.deletions[1:] == ({"events": 1, "leases": 1}, {"pods": 1})
    revisions = [each.revision for each in carry_out(undo, store.cluster, ())]
    assert revisions == list(range(deleted_at + 1, deleted_at + 10))
    assert store.contents() == before
    assert store.undo(SHOP) == [f"back {label}" for label in order]


def test_the_real_objects_of_a_namespace_come_back():
    store = Store()
    store.create(CRD, WIDGETS)
    store.put("limitranges/other/proof", corpus()["/registry/limitranges/shop/encrypted"].value)
    for name, stored in corpus().items():
        store.put(name, stored.value)
    delete_shop(store)
    plan = store.undo(SHOP)
    assert (plan[0], plan[-1]) == (f"restore {SHOP}", "restore limitranges/shop/encrypted")
    assert {f"restore {each}" for each in (SERVICE, WEB, SECRET, WIDGET)} <= set(plan)


def test_an_object_comes_back_with_what_it_owned_and_nothing_else(store):
    store.create(WEB)
    store.create(REPLICAS, owner=WEB)
    store.create("pods/shop/p", owner=REPLICAS)
    store.create("configmaps/shop/other")
    store.create("pods/shop/other", owner="replicasets/shop/other")
    store.delete(WEB, "configmaps/shop/other", "pods/shop/other", REPLICAS, "pods/shop/p")
    assert store.prepare(WEB).deletions.controlled == {"pods": 1}
    assert store.undo(WEB) == [f"restore {WEB}", f"restore {REPLICAS}"]


def test_a_namespace_brings_back_what_it_owned_outside_itself(store):
    store.create("clusterroles/owned", owner=SHOP)
    store.create("clusterroles/other")
    delete_shop(store)
    store.delete("clusterroles/owned", "clusterroles/other")
    assert store.undo(SHOP) == [f"restore {SHOP}", "restore clusterroles/owned"]


def test_a_definition_comes_before_its_objects_and_one_that_is_missing_keeps_them_out(store):
    store.create(CRD, WIDGETS)
    store.create(WIDGET)
    store.create(CRD, WIDGETS, **MARKED)
    store.delete(WIDGET)
    waits = f"is being deleted: cancel that first, with trine undo {CRD}"
    assert store.undo(WIDGET) == [f"refused {WIDGET}: {CRD} {waits}"]
    store.delete(CRD)
    assert store.undo(WIDGET) == [f"refused {WIDGET}: {CRD} does not exist: bring that back first"]
    until = Since(store.revision)
    store.create(CRD, {**WIDGETS, "versions": [{"name": "v2"}]}, uid="new")
    assert store.undo(WIDGET) == [
        f"refused {WIDGET}: {CRD} no longer has the version v1: every list would fail"
    ]
    store.delete(CRD)
    assert store.undo(CRD, Since(3), until=until) == [f"restore {CRD}", f"restore {WIDGET}"]


def test_an_owner_of_an_unknown_kind_counts_only_if_another_api_server_has_its_group(store):
    store.create(WEB, owner=WIDGET)
    store.delete(WEB)
    assert store.undo(WEB)[0].startswith(f"refused {WEB}: its owner Widget w is gone")
    store.create("apiservices/v1.example.com", {"service": {"name": "widgets"}})
    assert store.undo(WEB) == [f"restore {WEB}"]


def test_what_was_made_anew_is_not_overwritten_and_what_its_predecessor_owned_stays_away(store):
    store.create(WEB)
    since = Since(store.create(REPLICAS, owner=WEB))
    store.delete(WEB, REPLICAS)
    store.create(WEB, uid="new")
    before = store.contents()
    assert store.undo(WEB, since) == [
        f"left out {WEB}: it was made anew, and is not overwritten",
        f"refused {REPLICAS}: its owner Deployment web is gone or was made anew, so the garbage "
        "collector would delete it",
    ]
    assert store.contents() == before


@pytest.mark.parametrize(
    ("deleted", "other", "key_name"),
    [
        (encrypted("old"), encrypted("new"), "old"),
        (encrypted("old"), None, "old"),
        (value(SECRET), encrypted("new"), "identity"),
    ],
)
def test_a_secret_under_a_key_that_nothing_shows_to_be_in_use_is_refused(
    store, deleted, other, key_name
):
    store.put(SECRET, deleted)
    store.put("configmaps/shop/has-another-provider", deleted)
    store.delete(SECRET)
    if other:
        store.put("secrets/shop/other", other)
    (line,) = store.undo(SECRET)
    assert line.startswith(f"refused {SECRET}")
    assert line.endswith(f"add --key-in-use {key_name}")
    assert store.undo(SECRET, keys_in_use=[key_name]) == [f"restore {SECRET}"]


def test_an_encrypted_namespace_needs_a_time_and_comes_back_as_it_was_then():
    store = Store()
    store.put("namespaces/proof", encrypted("one"))
    since = Since(store.put(SHOP, encrypted("one", "active")))
    store.put(SHOP, encrypted("one", "terminating"))
    store.delete(SHOP)
    with pytest.raises(UndoError, match="name a time before it"):
        store.undo(SHOP)
    store.undo(SHOP, since)
    assert store.contents()[SHOP] == encrypted("one", "active")


@pytest.mark.parametrize(
    ("other", "spec", "reason"),
    [
        ("services/a/b", {"clusterIPs": ["::1", "10.0.0.7"]}, "address 10.0.0.7"),
        ("services/a/b", {"healthCheckNodePort": 30001}, "node port 30001"),
        (
            "ipaddresses/10.0.0.7",
            {"parentRef": {"resource": "services", "namespace": "a", "name": "b"}},
            "address 10.0.0.7",
        ),
    ],
)
def test_an_address_or_port_that_was_given_out_is_refused_also_after_the_plan(
    store, other, spec, reason
):
    store.create(SERVICE, PORTS)
    store.delete(SERVICE)
    undo = store.prepare(SERVICE)
    store.create(other, spec)
    refusal = [f"refused {SERVICE}: its {reason} now belongs to services/a/b"]
    assert lines(each.step for each in carry_out(undo, store.cluster, ())) == refusal
    assert store.undo(SERVICE) == refusal


def test_headless_services_share_no_address_and_nodes_no_network(store):
    for name in ("a", "b"):
        store.create(f"services/shop/{name}", {"clusterIP": "None"})
        store.create(f"nodes/{name}", {"podCIDR": "10.1.0.0/24"})
    store.delete("services/shop/a", "nodes/a")
    assert store.undo("/registry/", Since(1)) == [
        "refused nodes/a: its Pod network 10.1.0.0/24 now belongs to nodes/b",
        "restore services/shop/a",
    ]


def test_a_claim_comes_back_only_to_its_volume(store):
    def volume(policy, uid=CLAIM):
        store.create(VOLUME, {"persistentVolumeReclaimPolicy": policy, "claimRef": {"uid": uid}})

    store.create(CLAIM, {"volumeName": "v"})
    store.delete(CLAIM)
    volume("Retain")
    assert lines(store.prepare(CLAIM).steps) == [f"restore {CLAIM}"]
    volume("Retain", "another")
    assert store.undo(CLAIM) == [f"refused {CLAIM}: {VOLUME} now belongs to another claim"]
    volume("Delete")
    assert lines(store.prepare(CLAIM).steps) == [
        f"restore {CLAIM}: {VOLUME} is about to be deleted: its data may be gone already"
    ]
    store.delete(VOLUME)
    assert [line.partition(", and")[0] for line in store.undo("/registry/", Since(1))] == [
        f"refused {VOLUME}: its reclaim policy is Delete: its data was deleted with it",
        f"refused {CLAIM}: {VOLUME} was deleted",
    ]


def test_plain_keys_come_back_with_their_lease_while_that_lasts():
    store = Store()
    for lease in (10, 11):
        store.execute(LeaseGrant(lease, 60))
    leases = {"/app/free": 0, "/app/leased": 10, "/app/lock/a": 10, "/app/ended": 11}
    for name, lease in leases.items():
        store.put(name, b"", lease)
    store.execute(LeaseRevoke(11))
    store.delete(*leases)
    assert store.undo("/app/", Since(1)) == [
        "left out /app/ended: its lease b has ended",
        "restore /app/free",
        "restore /app/leased: it ends with its lease a",
        "left out /app/lock/a: it is a lock or a candidacy that was given up",
    ]
    store.execute(LeaseRevoke(10))
    assert store.contents() == {"/app/free": b""}


def test_an_object_of_another_apiserver_is_not_taken_for_a_plain_key():
    store = Store()
    store.put("/tenant/services/specs/shop/web", value(SERVICE))
    store.delete("/tenant/services/specs/shop/web")
    (line,) = store.undo("/tenant/", Since(1))
    assert line.endswith("it is an object of Kubernetes: give its --etcd-prefix")


def test_a_time_in_the_middle_of_a_deletion_undoes_all_of_it(store):
    store.create(WEB)
    store.create(SHOP, **MARKED)
    store.delete(WEB)
    since = Since(time_ms=1000 * store.revision)
    store.delete(SHOP)
    undo = store.prepare(SHOP, since)
    assert (undo.window.basis, lines(undo.steps)) == (
        Basis.WIDENED, [f"restore {SHOP}", f"restore {WEB}"]
    )  # fmt: skip


def test_the_last_deletion_ends_where_its_object_came_back(store):
    store.create(WEB)
    delete_shop(store)
    store.undo(SHOP)
    store.create("configmaps/shop/later")
    store.delete("configmaps/shop/later")
    assert store.undo(SHOP) == [f"back {SHOP}", f"back {WEB}"]


def test_a_key_that_was_restored_changed_and_deleted_again_comes_back_changed():
    store = Store()
    for text in (b"first", b"second"):
        store.put("/k", text)
        store.delete("/k")
        assert store.undo("/k", Since(1)) == ["restore /k"]
        assert store.contents() == {"/k": text}


def test_an_interrupted_undo_is_finished_although_its_time_has_moved_on(store):
    before = store.create(WEB), store.contents()
    delete_shop(store)
    undo = store.prepare(SHOP, Since(None, 1000 * before[0], "10m"))
    next(carry_out(undo, store.cluster, ()))
    later = 1000 * store.revision
    assert store.undo(SHOP, Since(None, later, "5m")) == []
    assert store.undo(SHOP, Since(None, later, "10m")) == [f"back {SHOP}", f"restore {WEB}"]
    assert store.contents() == before[1]


def test_an_undo_that_was_given_up_long_ago_is_not_taken_for_the_next_one(store):
    before = store.create(WEB)
    store.delete(WEB)
    undo = store.prepare("/registry/", Since(None, 1000 * before, "10m"))
    next(carry_out(undo, store.cluster, ()))
    store.delete(WEB)  # On purpose.
    store.create(CLAIM)
    store.delete(CLAIM)
    store.marks = Marks([(day_ms := 86_400_000, store.revision - 1)])
    assert store.undo("/registry/", Since(None, day_ms, "10m")) == [f"restore {CLAIM}"]


def test_a_plan_says_if_a_restart_or_a_compaction_hides_its_beginning(store):
    store.create(WEB)
    store.delete(WEB)
    since = Since(time_ms=3000)
    assert store.prepare(WEB, since)[-2:] == (False, False)
    store.marks = Marks([(9000, store.revision)])
    assert store.prepare(WEB, since)[-2:] == (False, True)
    store.compact()
    assert store.prepare(WEB, since)[-3:] == ([], True, False)


@pytest.mark.parametrize("archived", [[(1, 6)], [(3, 3)], [(1, 3), (4, 4)], [(1, 2), (2, 5)]])
def test_a_deletion_is_undone_from_the_archive_and_across_its_gaps(store, archived):
    store.create(WEB)
    before = store.contents()
    delete_shop(store)
    store.compact()
    assert store.undo(SHOP) == []
    store.archived = archived
    assert store.undo(SHOP) == [f"restore {SHOP}", f"restore {WEB}"]
    assert store.contents() == before


def test_a_plan_says_if_a_gap_may_hide_later_versions(store):
    store.archived = [(1, store.create(WEB))]
    store.create(WEB, {"replicas": 2})
    store.delete(WEB)
    store.create(CLAIM)
    store.compact()
    store.delete(CLAIM)
    assert store.prepare(WEB).gap == (3, 6)
    assert store.prepare(CLAIM, Since(1)).gap is None


def test_the_check_names_what_is_gone_or_terminating_again(store):
    store.create(WEB, **MARKED)
    keys = [key(SHOP), key(WEB), key(CLAIM)]
    assert lost_again(keys, store.cluster) == keys[1:]


def test_memory_does_not_grow_with_updates_events_and_controlled_pods():
    class Churn(ListedSource):
        def changes(self, keys, after, last):
            for revision in range(after + 1, last, 4):
                pod = f"pods/shop/{revision}"
                yield Change(key(WEB), revision, 2, 0, value(WEB))
                yield Change(key(pod), revision + 1, revision + 1, 0, value(pod, owner=REPLICAS))
                yield Change(key(pod), revision + 2, 0, 0, None)
                yield Change(key(f"events/shop/{revision}"), revision + 3, 0, 0, None)

    def peak(last):
        tracemalloc.start()
        deletions_in(Past(Churn([], 1, last, Marks())), of_namespace(LAYOUT, "shop"), 1, last)
        found = tracemalloc.get_traced_memory()[1]
        tracemalloc.stop()
        return found

    # The interpreter keeps up to 96 KB of freed tuples; the 500 Pods alone would take 400 KB.
    assert peak(2_000) < peak(100) + 100_000


NODES = st.recursive(
    st.sampled_from([None, True, 7, "", "v", "None", "Delete", "a/b"]),
    lambda inner: st.lists(inner, max_size=2)
    | st.dictionaries(
        st.sampled_from(
            ["clusterIP", "clusterIPs", "ports", "nodePort", "volumeName", "claimRef", "uid",
             "versions", "name", "names", "group", "plural", "shortNames", "parentRef"]
        ),
        inner,
        max_size=4,
    ),
    max_leaves=6,
)  # fmt: skip
LABELS = [SHOP, CRD, WEB, REPLICAS, WIDGET, SECRET, SERVICE, CLAIM, VOLUME, "ipaddresses/v"]


@st.composite
def writes(draw):
    label = draw(st.sampled_from(LABELS))
    metadata = {
        "owner": draw(st.none() | st.sampled_from(LABELS)),
        **draw(st.sampled_from([{}, MARKED])),
    }
    whole = value(label, draw(NODES), **metadata)
    forms = [whole, whole, None, None, encrypted("one"), whole[:-2], b"k8s\0" + whole]
    return label, draw(st.sampled_from(forms))


@settings(max_examples=60, deadline=None)
@given(st.lists(writes(), min_size=8, max_size=30), st.integers(1, 8))
def test_whatever_was_stored_a_plan_is_written_as_printed_and_only_over_deletions(steps, since):
    store = Store()
    for label, stored in steps:
        store.delete(label) if stored is None else store.put(label, stored)
    store.delete(*LABELS[since:])
    before, count = store.contents(), len(store.log)
    undo = store.prepare("/registry/", Since(since))
    list(carry_out(undo, store.cluster, (), store.means if since % 2 else KEY_BY_KEY))
    written = store.log[count:]
    assert [each.key for each in written] == [s.deleted.key for s in undo.having(Fate.RESTORE)]
    assert len({each.revision for each in written}) == len(written)
    kept = {k: v for k, v in before.items() if not (is_json(v) and b"deletionTimestamp" in v)}
    assert kept.items() <= store.contents().items()
    there = set(before)
    for each in written:
        label = LAYOUT.label_of(each.key)
        if (label, each.value) not in steps:  # Storage keeps its last spec.
            assert label in (CLAIM, VOLUME)
            marked = [v for k, v in steps if k == label and v and is_json(v) and b"deletion" in v]
            assert json.loads(each.value)["spec"] in [json.loads(one)["spec"] for one in marked]
            assert b"deletionTimestamp" not in each.value
        if each.value.startswith(b"{") and each.value.endswith(b"}") and is_json(each.value):
            metadata = json.loads(each.value)["metadata"]
            assert "deletionTimestamp" not in metadata
            assert set(map(str, LAYOUT.name_of(each.key).containers)) <= there
        there.add(LAYOUT.label_of(each.key))


def is_json(data):
    try:
        json.loads(data)
    except ValueError:
        return False
    return True
