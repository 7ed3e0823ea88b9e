"""What a revert writes, keeps and refuses."""

import json

import pytest

from server.history.restoring import broken_promises, restore
from server.history.reverting import prepare_revert
from server.history.scopes import of_namespace
from server.history.undoing import Since
from server.history.versions import reverted
from server.objects.editing import edited
from server.objects.trees import tree_of
from tests.support.pasts import LAYOUT, Store, encrypted, key, lines, value
from tests.support.stored_objects import corpus

WEB, SECRET, MAP = "deployments/shop/web", "secrets/shop/login", "configmaps/shop/m"


@pytest.fixture
def store():
    made = Store()
    made.create("namespaces/shop")
    return made


def planned(store, revision, **options):
    scope = of_namespace(LAYOUT, "shop")
    return prepare_revert(store.cluster, store.past(), scope, Since(revision), (), **options).steps


def written(store, steps):
    return lines(each.step for each in restore(steps, store.cluster, LAYOUT, (), store.means))


def web(image, generation, status):
    return json.loads(value(WEB, {"image": image}, generation=generation)) | {"status": status}


def test_the_spec_goes_back_from_the_archive_while_status_and_generation_go_on(store):
    for generation, text in enumerate(("good", "bad"), 1):
        store.put(WEB, json.dumps(web(text, generation, text)).encode())
        store.put(SECRET, encrypted("one", text))
        store.create("replicasets/shop/r", {"replicas": generation}, owner=WEB)
    store.archived = [(1, store.revision)]
    store.compact()
    steps = planned(store, 5)
    store.put(WEB, json.dumps(web("bad", 2, "newest")).encode())
    assert written(store, steps) == [f"restore {WEB}", f"restore {SECRET}"]
    assert json.loads(store.contents()[WEB]) == web("good", 3, "newest")
    assert (store.contents()[SECRET], planned(store, 5)) == (encrypted("one", "good"), [])


def test_a_change_that_the_plan_did_not_show_stops_all_of_it(store):
    for number in (1, 2):
        store.create(MAP, {"n": number})
        store.create(WEB, {"n": number})
    steps = planned(store, 4)
    store.create(WEB, {"n": 3})
    before = store.contents()
    assert written(store, steps)[0] == f"refused {WEB}: it was changed after the plan was made"
    assert store.contents() == before


def test_newer_objects_are_deleted_only_if_asked_and_never_past_a_finalizer_or_with_a_volume(store):
    store.create(WEB, finalizers=["example.com/cleanup"])
    store.create("persistentvolumeclaims/shop/c")
    store.create("cronjobs/shop/owner")
    store.create("persistentvolumeclaims/shop/owned", owner="cronjobs/shop/owner")
    before = store.contents()
    store.create(MAP)
    assert written(store, planned(store, 2)) == []
    written(store, planned(store, 2, deletes_newer=True))
    assert store.contents() == before


def test_a_statefulset_is_not_scaled_down_if_that_deletes_claims(store):
    policy = {"persistentVolumeClaimRetentionPolicy": {"whenScaled": "Delete"}}
    for replicas in (1, 3):
        store.create("statefulsets/shop/db", {"replicas": replicas, **policy})
    assert "it would delete claims: set whenScaled to Retain" in lines(planned(store, 3))[0]


def test_a_claim_that_was_made_anew_is_no_success(store):
    claim = "persistentvolumeclaims/shop/data"
    store.create(claim, {"volumeName": "full"})
    store.delete(claim)
    store.create(claim, {"volumeName": "empty"}, uid="new")
    assert lines(planned(store, 3))[0].startswith(f"refused {claim}: it was made anew")


def test_a_claim_whose_volume_goes_after_the_write_is_no_success(store):
    claim, volume = "persistentvolumeclaims/shop/data", "persistentvolumes/v"
    store.create(volume)
    store.create(claim, {"volumeName": "v"})
    store.delete(claim)
    outcomes = list(restore(planned(store, 4), store.cluster, LAYOUT, (), store.means))
    assert broken_promises(outcomes, store.cluster, LAYOUT) == {}
    store.delete(volume)
    assert broken_promises(outcomes, store.cluster, LAYOUT) == {key(claim): "its volume is deleted"}


def test_real_objects_keep_every_field_that_is_not_edited():
    readable = [each.value for each in corpus().values() if tree_of(each.value)]
    assert len(readable) > 5
    for stored in readable:
        expected = tree_of(stored)
        expected["metadata"] |= {"generation": 301, "finalizers": ["a", "b"]}
        live = edited(stored, {"metadata.generation": 300, "metadata.finalizers": ["a", "b"]})
        assert tree_of(reverted(stored, live)) == expected
