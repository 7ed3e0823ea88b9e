"""Keys map to resources under any `--etcd-prefix`, and never show an object's name."""

import pytest
from hypothesis import given, strategies as st

from core.quotas.resources import Resource, resource_of

ROOTS = (
    "/registry/",
    "/tenant-a/",
    "/kubernetes.io/",
    "/clusters/a/",
    "/registry/a/",
    "/a/b/registry/",
    "/clusters/prod.example.com/registry/",
)


@pytest.mark.parametrize("root", ROOTS)
@pytest.mark.parametrize(
    ("directory", "rest", "name"),
    [
        ("pods/", "shop/web-1", "pods"),
        ("pods/", "registry/web.example.com", "pods"),
        ("secrets/", "events/token", "secrets"),
        ("minions/", "node-1", "nodes"),
        ("masterleases/", "10.0.0.1", "masterleases"),
        ("services/specs/", "shop/web", "services"),
        ("services/endpoints/", "shop/web", "endpoints"),
        ("example.com/widgets/", "shop/w1", "widgets.example.com"),
        ("example.com/leases/", "w1", "leases.example.com"),
        ("apiregistration.k8s.io/apiservices/", "v1.", "apiservices.apiregistration.k8s.io"),
    ],
)
def test_a_key_of_kubernetes_has_its_resource(root, directory, rest, name) -> None:
    found = resource_of(f"{root}{directory}{rest}".encode())
    assert found == Resource(f"{root}{directory}".encode(), root.encode(), name)
    assert found.is_vital == (name in ("nodes", "masterleases"))


def test_a_resource_of_a_later_kubernetes_is_known_below_registry() -> None:
    found = resource_of(b"/registry/workloads/shop/w1")
    assert found == Resource(b"/registry/workloads/", b"/registry/", "workloads")


@pytest.mark.parametrize(
    ("directory", "name"),
    [(b"example.v2/widgets/", "widgets.example.v2"), (b"a.io/registry/", "registry.a.io")],
)
def test_below_registry_every_group_and_plural_is_known(directory, name) -> None:
    found = resource_of(b"/registry/" + directory + b"secrets/w1")
    assert found == Resource(b"/registry/" + directory, b"/registry/", name)


@pytest.mark.parametrize(
    ("key", "prefix"),
    [
        (b"compact_rev_key", b""),
        (b"/registry/health", b"/registry/"),
        (b"/app/settings/a/b/colour", b"/app/settings/"),
        (b"app/pods/x", b"app/pods/"),
        (b"/app/10.0.0.1/load/now", b"/app/10.0.0.1/"),
    ],
)
def test_other_keys_have_two_segments_at_most_and_no_name(key, prefix) -> None:
    assert resource_of(key) == Resource(prefix)


_SEGMENTS = st.sampled_from([b"", b"registry", b"pods", b"services", b"specs", b"a.io", b"x" * 200])


@given(st.lists(_SEGMENTS | st.binary(max_size=4), max_size=9), st.binary(max_size=8))
def test_the_resource_does_not_depend_on_the_last_segment(segments, name) -> None:
    directory = b"/".join([*segments, b""])
    found = resource_of(directory + name.replace(b"/", b""))
    assert found == resource_of(directory) == resource_of(found.prefix)
    assert directory.startswith(found.prefix)
