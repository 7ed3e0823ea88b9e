"""Metadata, and the writer of a version."""

import pytest

from server.objects.metadata import Metadata, Owner, metadata_of, writer_of
from tests.support.stored_objects import corpus, entry, widget

A, B = {"f:spec": {"f:a": {}}}, {"f:spec": {"f:b": {}}}
BOTH = {"f:spec": {"f:a": {}, "f:b": {}}}


def test_a_pod_that_is_being_deleted_tells_all_of_its_metadata():
    value, shown = corpus()["/registry/pods/shop/web-1"]
    found, wanted = metadata_of(value), shown["metadata"]
    owner = Owner("apps/v1", "ReplicaSet", "web", "7", is_controller=True)
    assert found == Metadata(
        "v1", "Pod", "web-1", "shop", wanted["uid"], wanted["deletionTimestamp"],
        ("example.com/keep",), (owner,), found.managers,
    )  # fmt: skip
    assert [(each.name, each.operation, each.time, each.fields) for each in found.managers] == [
        (each["manager"], "Update", each["time"], each["fieldsV1"])
        for each in wanted["managedFields"]
    ]


def test_metadata_needs_a_kind_and_takes_fields_of_a_wrong_type_as_absent():
    assert metadata_of(b'{"metadata": {"name": "a"}}') is None
    found = metadata_of(widget({}, name=1, finalizers="x", deletionTimestamp=None))
    assert found == Metadata("example.com/v1", "Widget", "", "", "", None, (), (), ())


def test_a_creation_names_its_writer():
    assert writer_of(corpus()["/registry/example.com/widgets/shop/w"].value, None) == "maker"
    assert writer_of(corpus()["/registry/limitranges/shop/encrypted"].value, None) is None


@pytest.mark.parametrize(
    ("spec", "entries", "writer"),
    [
        ({"a": 1, "b": 0}, [entry("x", A, 1), entry("y", B)], "x"),  # A later time.
        ({"a": 1, "b": 0}, [entry("x", A), entry("y", B)], "x"),  # The same second.
        ({"a": 0, "b": 1}, [entry("x", A), entry("y", B)], "y"),
        ({"a": 0, "b": 1}, [entry("x", BOTH)], "x"),  # It takes a field.
        ({"a": 1, "b": 0}, [entry("y", B), entry("z", A)], "z"),
        ({"a": 0}, [entry("x", A)], None),  # A field was removed.
        ({"a": 0, "b": 0, "c": 1}, [entry("x", A), entry("y", B)], None),
        ({"a": 1, "b": 1}, [entry("x", A), entry("y", B)], None),
        ({"a": 1, "b": 0}, [], None),
    ],
)
def test_the_writer_is_the_manager_whose_entry_or_fields_changed(spec, entries, writer):
    before = widget({"a": 0, "b": 0}, entry("x", A), entry("y", B))
    assert writer_of(widget(spec, *entries), before) == writer


def test_an_element_of_a_list_is_found_by_its_keys():
    def version(*ports):
        owners = (
            entry(name, {"f:spec": {f'k:{{"port":{port}}}': {".": {}, "f:to": {}}}})
            for name, port in (("x", 80), ("y", 443))
        )
        return widget([{"port": port, "to": to} for port, to in ports], *owners)

    assert writer_of(version((443, 2), (80, 1)), version((80, 1), (443, 1))) == "y"


def test_an_older_entry_is_not_the_writer_of_a_field_that_it_shares():
    entries = entry("x", A, 1), entry("y", A)
    assert writer_of(widget({"a": 1}, *entries), widget({"a": 0}, *entries)) == "x"
