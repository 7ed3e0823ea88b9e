"""Objects are named as kubectl users type them, and each name has the key of kube-apiserver."""

import pytest
from hypothesis import given, strategies as st

from server.history.names import Layout, Name
from server.history.scopes import NamingError, of_namespace, of_prefix, of_words, spelling_hint
from tests.support.pasts import CRD, LAYOUT, WIDGETS, value

GADGETS = {**WIDGETS, "group": "other.io", "scope": "Cluster"}
GADGETS["names"] = {"plural": "gadgets", "kind": "Gadget", "shortNames": ["wd"]}


def scope(text, namespace=None, layout=LAYOUT):
    definitions = [value(CRD, WIDGETS), value(CRD, GADGETS), b"widgets, but no definition"]
    return of_words(layout, text.split(), namespace, lambda: definitions)


@pytest.mark.parametrize(
    ("text", "namespace", "path"),
    [
        ("configmaps/shop/settings", None, "configmaps/shop/settings"),
        ("cm/settings", "shop", "configmaps/shop/settings"),
        ("ConfigMap settings", None, "configmaps/default/settings"),
        ("deploy.apps/web", "shop", "deployments/shop/web"),
        ("deployments.v1.apps/shop/web", "shop", "deployments/shop/web"),
        ("svc/web", "shop", "services/specs/shop/web"),
        ("ep/web", "shop", "services/endpoints/shop/web"),
        ("ing/web", "shop", "ingress/shop/web"),
        ("rc/web", "shop", "controllers/shop/web"),
        ("node/one", "ignored", "minions/one"),
        ("clusterrole/system:node", None, "clusterroles/system:node"),
        ("apiservice/v1.apps", None, "apiregistration.k8s.io/apiservices/v1.apps"),
        ("crd/a.b.c", None, "apiextensions.k8s.io/customresourcedefinitions/a.b.c"),
        ("widget/w", "shop", "example.com/widgets/shop/w"),
        ("wd.example.com/w", None, "example.com/widgets/default/w"),
        ("gadget/g", "shop", "other.io/gadgets/g"),
        ("gone.long.ago/shop/g", None, "long.ago/gone/shop/g"),
        ("gone.long.ago/g", None, "long.ago/gone/g"),
    ],
)
def test_a_name_gives_the_key_and_its_label_names_the_same(text, namespace, path):
    found = scope(text, namespace)
    assert found.anchor == f"/registry/{path}".encode()
    assert scope(found.label).anchor == found.anchor


def test_a_resource_is_all_of_its_keys_or_those_of_a_namespace():
    assert scope("svc").keys[:2] == (b"/registry/services/specs/", b"/registry/services/specs0")
    assert scope("po", "a", Layout.under("one//two/")).keys.key == b"/one/two/pods/a/"
    assert scope("po", "a", Layout.under("/")).keys.key == b"/pods/a/"


@pytest.mark.parametrize(
    ("text", "namespace", "sentence"),
    [
        ("wd/w", None, "write gadgets.other.io or widgets.example.com"),
        ("cm/a/b", "c", "two namespaces are named, a and c"),
        ("cm/a/b/c", None, "write configmaps/NAMESPACE/NAME"),
        ("ns/a/b", None, "write namespaces/NAME"),
        ("cm/", None, '"" cannot be the name'),
        ("cm", "a/b", '"a/b" cannot be the name'),
    ],
)
def test_words_that_name_nothing_are_refused(text, namespace, sentence):
    with pytest.raises(NamingError, match=sentence):
        scope(text, namespace)


def test_an_unknown_resource_gets_a_hint():
    assert (scope("confgmap/a"), scope("deploy.batch/a")) == (None, None)
    assert (
        spelling_hint("confgmap/a") == 'No resource is called "confgmap": did you mean configmap?'
    )


def test_a_namespace_has_its_objects_and_nothing_that_is_only_called_like_it():
    inside = ["namespaces/shop", "services/specs/shop/a", "example.com/widgets/shop/a"]
    outside = ["namespaces/shop2", "pods/shop2/a", "pods/a/shop", "minions/shop", "a.b/shop/c"]
    keys = of_namespace(LAYOUT, "shop").keys
    assert [each for each in inside + outside if keys.has(f"/registry/{each}".encode())] == inside


def test_events_and_leases_are_left_out_unless_they_are_named():
    lease = b"/registry/leases/a/b"
    assert not of_prefix(LAYOUT, b"").without_fleeting().keys.has(lease)
    assert scope("leases").without_fleeting().keys.has(lease)


@given(
    st.lists(st.sampled_from([b"services", b"specs", b"a.b", b"nodes", b"minions", b"", b"\xff"]))
)
def test_a_name_leads_back_to_its_key(path):
    key = b"/registry/" + b"/".join(path)
    name = LAYOUT.name_of(key)
    assert name is None or (isinstance(name, Name) and LAYOUT.key_of(name) == key)
