"""What it takes for an application to be back: one step, all of its parts, the right versions."""

import json

import pytest

from core.model import limits
from server.history import collector
from server.history.batches import TooLargeError, split
from server.history.choosing import Choice, parse_selector
from server.history.planning import Fate
from server.history.restoring import broken_promises
from server.history.scopes import NamingError
from server.history.undoing import Since, carry_out, deleted_just_before
from tests.support.pasts import CRD, LAYOUT, MARKED, WIDGETS, Store, encrypted, key, lines, value

SHOP, WEB, SET = "namespaces/shop", "deployments/shop/web", "statefulsets/shop/db"
WIDGET, SECRET, MAP = "widgets.example.com/shop/w", "secrets/shop/login", "configmaps/shop/m"
CLAIM, ACCOUNT = "persistentvolumeclaims/shop/data-db-0", "serviceaccounts/shop/default"
RECORD = "secrets/shop/sh.helm.release.v1.web.v"


@pytest.fixture
def store():
    made = Store()
    made.create(SHOP)
    made.create(CRD, WIDGETS)
    made.put("secrets/other/proof", encrypted("one"))
    return made


def idle(store, seconds):
    for _ in range(seconds):
        store.put("/a-second", b"")


def having(stored, **fields):
    return json.dumps(json.loads(stored) | fields).encode()


def restored(store, *args, **choices):
    steps = store.prepare(*args, **choices).having(Fate.RESTORE)
    return [LAYOUT.label_of(each.deleted.key) for each in steps]


def broken(store, outcomes):
    found = broken_promises(outcomes, store.cluster, LAYOUT)
    return {LAYOUT.label_of(name): what for name, what in found.items()}


def test_nothing_is_written_if_a_controller_takes_one_key_in_the_last_moment(store):
    def overtaken(batch):
        store.create(CLAIM, uid="empty")
        return store.cluster.write_batch(batch)

    store.create(SET)
    store.create(CLAIM, owner=SET)
    store.delete(SET, CLAIM)
    means = store.means._replace(write_batch=overtaken)
    outcomes = list(carry_out(store.prepare(SET), store.cluster, (), means))
    assert broken(store, outcomes) == {SET: "not written", CLAIM: "not written"}
    assert SET not in store.contents()


def test_the_check_names_all_that_is_not_as_promised(store):
    for label in (WEB, SET, MAP, SECRET):
        store.put(label, encrypted("one") if label == SECRET else value(label))
        store.delete(label)
    outcomes = list(
        carry_out(store.prepare("/registry/", Since(1)), store.cluster, (), store.means)
    )
    store.create(WEB, {"replicas": 7})
    store.create(SET, **MARKED)
    store.create(MAP, uid="new")
    store.put(SECRET, encrypted("one", "new"))
    assert broken(store, outcomes) == {
        SET: "deleted again",
        MAP: "made anew",
        SECRET: "changed again",
    }


def test_a_large_plan_is_cut_only_between_families(store, monkeypatch):
    for label in (ACCOUNT, MAP, SET):
        store.create(label)
    store.create(CLAIM, owner=SET)
    store.put(SECRET, encrypted("one"))
    before = store.contents()
    store.delete(SHOP, ACCOUNT, MAP, SET, CLAIM, SECRET)
    steps = store.prepare(SHOP).steps
    monkeypatch.setattr(limits, "BATCH_WRITES_MAX", 2)
    with pytest.raises(TooLargeError, match=f"{SET} and 2 objects"):
        split(steps, LAYOUT)
    monkeypatch.setattr(limits, "BATCH_WRITES_MAX", 4)
    parts = [[LAYOUT.label_of(one.deleted.key) for one in part] for part in split(steps, LAYOUT)]
    assert parts == [[SHOP, MAP, ACCOUNT], [SET, CLAIM, SECRET]]
    store.undo(SHOP)
    assert store.contents() == before


@pytest.mark.parametrize("is_compacted", [False, True])
@pytest.mark.parametrize("label", [CLAIM, "persistentvolumes/v", WIDGET])
def test_a_deletion_under_way_is_cancelled(store, label, is_compacted):
    spec = {"persistentVolumeReclaimPolicy": "Delete", "claimRef": {}}
    held = {"finalizers": ["kubernetes.io/protection"]}
    store.create(label, spec, generation=1, **held)
    store.create(label, spec, generation=2, **held, **MARKED)
    if is_compacted:
        store.compact()
    assert store.undo(label) == [f"restore {label}: its deletion is cancelled"]
    assert json.loads(store.contents()[label]) == json.loads(
        value(label, spec, generation=3, **held)
    )


def test_a_claim_in_a_terminating_namespace_gets_advice_that_keeps_its_data(store):
    store.create(CLAIM)
    before = store.contents()
    store.create(SHOP, **MARKED)
    store.create(CLAIM, **MARKED)
    (line,) = store.undo(CLAIM)
    assert (f"trine undo {SHOP}" in line, "Retain" in line) == (True, True)
    store.undo(SHOP)
    assert store.contents() == before
    store.create(CLAIM, {"is": "larger"})
    store.delete(CLAIM)
    store.undo(SHOP, Since(1))
    assert store.contents()[CLAIM] == value(CLAIM, {"is": "larger"})


@pytest.mark.parametrize("label", ["mutatingwebhookconfigurations/h", "apiservices/v1.a.b"])
def test_a_webhook_comes_back_only_once_its_server_can_answer(store, label):
    def publish(is_ready):
        name = "endpointslices/shop/web-1"
        stored = value(name, labels={"kubernetes.io/service-name": "web"})
        return store.put(name, having(stored, endpoints=[{"conditions": {"ready": is_ready}}]))

    called = {"service": {"namespace": "shop", "name": "web"}}
    fields = {"spec": called} if "apis" in label else {"webhooks": [{"clientConfig": called}]}
    store.put(label, having(value(label), **fields))
    store.create("services/shop/web")
    store.delete(label, "services/shop/web")
    publish(False)
    for wait, missing in ((bool, {label: "not written"}), (lambda: publish(True), {})):
        undo, means = store.prepare("/registry/", Since(1)), store.means._replace(wait=wait)
        assert broken(store, list(carry_out(undo, store.cluster, (), means))) == missing
        assert (label in store.contents()) == (not missing)


def test_an_owner_brings_its_definition_with_the_objects_and_their_encrypted_secrets(store):
    store.create(owner := "clusterroles/provider")
    store.create(CRD, WIDGETS, owner=owner)
    store.create(WIDGET)
    others = "secrets/shop/earlier", "secrets/other/elsewhere", "secrets/shop/later"
    for label in (SECRET, *others):
        store.put(label, encrypted("one"))
    store.delete(owner, others[0])
    store.create(CRD, WIDGETS, owner=owner, **MARKED)
    store.delete(WIDGET, CRD, SECRET, others[1])
    idle(store, 70)
    store.delete(others[2])
    assert restored(store, owner) == [owner, CRD, WIDGET, SECRET]


@pytest.mark.parametrize("pruned", [[MAP, WEB], [MAP]])
def test_what_went_just_before_a_namespace_is_restored_if_it_was_all_and_else_named(store, pruned):
    for label in (MAP, WEB, ACCOUNT):
        store.create(label)
    store.delete(*pruned)
    store.create(SHOP, **MARKED)
    store.delete(WEB, ACCOUNT, SHOP)
    undo = store.prepare(SHOP)
    named = [each.key for each in deleted_just_before(store.past(), undo.scope, undo.window)]
    assert (restored(store, SHOP), named) == (
        ([SHOP, MAP, ACCOUNT, WEB], []) if WEB in pruned else ([SHOP, ACCOUNT, WEB], [key(MAP)])
    )
    assert restored(store, "namespaces/", Since(1))[:2] == [SHOP, ACCOUNT]


@pytest.mark.parametrize("is_uninstalled", [False, True])
@pytest.mark.parametrize("is_encrypted", [False, True])
def test_the_records_of_helm_are_as_before_the_uninstall(store, is_encrypted, is_uninstalled):
    def write(number, status):
        plain = value(f"{RECORD}{number}", labels={"status": status})
        store.put(f"{RECORD}{number}", encrypted("one", status) if is_encrypted else plain)

    for each in (
        (1, "pending"),
        (1, "deployed"),
        (2, "pending"),
        (1, "superseded"),
        (2, "deployed"),
    ):
        write(*each)
    before = store.contents()
    idle(store, 5)
    if is_uninstalled:
        write(2, "uninstalling")
    store.delete(f"{RECORD}1", f"{RECORD}2")
    for since in range(1, store.revision - 1):
        steps = store.prepare("/registry/", Since(since)).steps
        assert [each.deleted.value for each in steps] == [before[f"{RECORD}{n}"] for n in "12"]
    store.undo("/registry/", Since(1), ["identity"])
    idle(store, 5)
    write(2, "uninstalling")
    store.delete(f"{RECORD}1", f"{RECORD}2")
    store.undo("/registry/", Since(1), ["identity"])
    assert store.contents()[f"{RECORD}2"] == before[f"{RECORD}2"]


@pytest.mark.parametrize("is_gone", [False, True])
def test_a_volume_keeps_the_policy_that_it_got_while_terminating(store, is_gone):
    volume = "persistentvolumes/v"
    for policy, marks in (("Delete", {}), ("Delete", MARKED), ("Retain", MARKED)):
        store.create(
            volume, spec := {"persistentVolumeReclaimPolicy": policy, "claimRef": {}}, **marks
        )
    if is_gone:
        store.delete(volume)
    store.undo(volume)
    assert json.loads(store.contents()[volume]) == json.loads(value(volume, spec))


def test_a_password_that_was_made_anew_is_no_success(store):
    store.put(SECRET, encrypted("one", "old"))
    store.delete(SECRET)
    store.put(SECRET, encrypted("one", "new"))
    assert store.undo(SECRET)[0].startswith(f"refused {SECRET}: it was made anew with other")


def test_the_api_service_of_a_definition_is_left_to_kube_apiserver(store):
    api = "apiservices/v1.example.com"
    store.create(api, labels={"kube-aggregator.kubernetes.io/automanaged": "true"})
    store.delete(CRD, api)
    assert restored(store, "/registry/", Since(1)) == [CRD]


def test_of_several_deletions_the_newest_counts(store):
    for password in ("leaked", "current"):
        store.put(SECRET, encrypted("one", password))
        store.delete(SECRET)
    store.undo("secrets/", Since(1))
    assert store.contents()[SECRET] == encrypted("one", "current")


def test_a_blank_default_account_gets_its_pull_secrets_back(store):
    store.put(ACCOUNT, having(value(ACCOUNT), imagePullSecrets=["a"]))
    store.delete(ACCOUNT)
    store.create(ACCOUNT, uid="new")
    store.undo(ACCOUNT)
    assert json.loads(store.contents()[ACCOUNT])["imagePullSecrets"] == ["a"]


def test_a_plan_says_what_runs_again_and_leaves_out_what_belonged_to_pods(store):
    done = {"conditions": [{"type": "Complete", "status": "True"}]}
    store.put("jobs/shop/done", having(value("jobs/shop/done"), status=done))
    store.create("jobs/shop/open")
    store.create("cronjobs/shop/c")
    store.create(WIDGET, owner="pods/shop/p")
    store.delete("jobs/shop/done", "jobs/shop/open", "cronjobs/shop/c", WIDGET)
    assert store.undo("/registry/", Since(1)) == [
        "restore cronjobs/shop/c: it makes up a run that it missed",
        "restore jobs/shop/done",
        "restore jobs/shop/open: it had not finished, and runs again",
        f"left out {WIDGET}: it belonged to a Pod that is gone",
    ]


def test_a_statefulset_does_not_come_back_to_make_an_empty_claim_unless_asked(store):
    store.create(SET, {"volumeClaimTemplates": [{"metadata": {"name": "data"}}]})
    store.create(CLAIM, {"volumeName": "gone"}, owner=SET)
    store.delete(SET, CLAIM)
    assert lines(store.prepare(SET).steps)[0].startswith(f"refused {SET}: it would make an empty")
    assert restored(store, SET, choice=Choice(excluded=("pvc",))) == [SET]


def test_a_plan_is_narrowed_by_labels_release_and_exclusions(store):
    def chosen(**fields):
        return restored(store, SHOP, choice=Choice(**fields))

    release = {"meta.helm.sh/release-name": "web", "meta.helm.sh/release-namespace": "shop"}
    store.create(WEB, labels={"tier": "a"}, annotations=release)
    store.create(SET, labels={"tier": "b"})
    store.create(CLAIM, owner=SET)
    store.put(f"{RECORD}1", encrypted("one"))
    store.delete(SHOP, WEB, SET, CLAIM, f"{RECORD}1")
    for selector in ("tier=b", "tier,tier!=a", "tier in (b, c),!canary", "tier!=a"):
        assert chosen(selector=parse_selector(selector)) == [SHOP, SET, CLAIM]
    assert chosen(release=("shop", "web")) == [SHOP, WEB, f"{RECORD}1"]
    assert chosen(excluded=("sts/d*", "secrets")) == [SHOP, WEB]
    with pytest.raises(NamingError, match="matches nothing"):
        chosen(excluded=("sts/misspelt",))


@pytest.mark.parametrize("pattern", ["widgets", "widget/w", "Widget/*", "widgets.example.com/w"])
def test_a_custom_object_is_excluded_by_its_plural_or_kind(store, pattern):
    store.create(CRD, WIDGETS)
    store.create(widget := "widgets.example.com/shop/w")
    store.delete(SHOP, widget)
    assert restored(store, SHOP) == [SHOP, widget]
    assert restored(store, SHOP, choice=Choice(excluded=(pattern,))) == [SHOP]


def test_owners_are_a_danger_until_another_controller_manager_has_the_lease(store):
    def endangered():
        return collector.endangered(store.prepare(SET).steps, store.cluster, store.past(), LAYOUT)

    lease = str(collector.LEASE)
    store.create(lease, {"holderIdentity": "old", "leaseDurationSeconds": 15})
    store.create(SET)
    store.create(CLAIM, owner=SET)
    store.delete(SET, CLAIM)
    assert collector.take_lease(store.cluster, LAYOUT) == 15
    assert endangered() == [key(CLAIM)]
    store.create(lease, {"holderIdentity": "new"})
    collector.free_lease(store.cluster, LAYOUT)
    assert endangered() == []
