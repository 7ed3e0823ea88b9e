"""Stored values as trees: real ones, unknown ones, and damaged ones."""

import json
import struct
from random import Random

import pytest

from server.objects.envelope import Encoding, Encryption, encoding_of, encryption_of
from server.objects.go_text import duration_text
from server.objects.nodes import DEPTH_MAX
from server.objects.trees import head_of, tree_of
from tests.files.targets import kubernetes_value
from tests.support.stored_objects import corpus, field, in_protobuf

CBOR = b"\xd9\xd9\xf7"
META = field(1, field(1, b"a"), field(2), field(3, b"shop"), field(5, b"u"), field(7, 0))
SHOWN_META = {"name": "a", "namespace": "shop", "uid": "u"}


@pytest.mark.parametrize("key", [key for key, each in corpus().items() if each.shown])
def test_an_object_is_what_kubectl_showed(key):
    value, shown = corpus()[key]
    assert tree_of(value) == shown
    assert head_of(value) == {name: shown[name] for name in ("apiVersion", "kind", "metadata")}


def test_the_corpus_has_each_encoding_that_the_apiserver_wrote():
    found = {encoding_of(each.value) for each in corpus().values()}
    assert found >= {Encoding.PROTOBUF, Encoding.CBOR, Encoding.ENCRYPTED}


@pytest.mark.parametrize(
    ("prefix", "provider", "name"),
    [
        (b"k8s:enc:aescbc:v1:key1:", "aescbc", "key1"),
        (b"k8s:enc:kms:v2:vault:", "kms", "vault"),
        (
            b"k8s:enc:secretbox:v1:key-2026-01-02T03:04:05+01:00:",
            "secretbox",
            "key-2026-01-02T03:04:05+01:00",
        ),
    ],
)
def test_an_encrypted_value_names_provider_and_key(prefix, provider, name):
    assert encryption_of(prefix + b"\xff:00:") == Encryption(provider, name, prefix)
    assert tree_of(prefix + b"{}") is None


@pytest.mark.parametrize("value", [b"", b"k8s", b"k8s:enc:", b"[1]", b"12", b"\xff"])
def test_anything_else_is_plain(value):
    assert (encoding_of(value), encryption_of(value), tree_of(value)) == (
        Encoding.PLAIN,
        None,
        None,
    )


def test_an_unknown_kind_has_its_metadata_by_name_and_the_rest_by_number():
    spec = field(
        2, field(1, b"text"), field(2, -1), field(3, b"\xff\x00"), field(4, 1), field(4, 2)
    )
    assert tree_of(in_protobuf("route.example.com/v1", "Route", META, spec)) == {
        "apiVersion": "route.example.com/v1",
        "kind": "Route",
        "metadata": SHOWN_META,
        "2": {"1": "text", "2": -1, "3": "/wA=", "4": [1, 2]},
    }
    assert tree_of(in_protobuf("x/v1", "Bare", field(1, field(1, b"a"))))["1"] == {"1": "a"}


def test_a_field_of_a_newer_release_stands_under_its_number():
    volume = field(1, field(1, b"v"), field(2, field(99, b"new source")), field(99, 1))
    assert tree_of(in_protobuf("v1", "Pod", META, field(2, volume, field(900, b"x"))))["spec"] == {
        "containers": None,
        "volumes": [{"name": "v", "2.99": "new source", "99": 1}],
        "900": "x",
    }


def test_the_schema_of_a_crd_is_read_from_protobuf():
    items = field(24, field(1, field(5, b"string")))
    maximum = b"\x49" + struct.pack("<d", 1.5)
    schema = field(1, items, maximum, field(30, field(1, 1)), field(8, field(1, b"[]")))
    spec = field(2, field(7, field(4, schema)))
    tree = tree_of(in_protobuf("apiextensions.k8s.io/v1", "CustomResourceDefinition", spec))
    assert tree["spec"]["versions"][0]["schema"]["openAPIV3Schema"] == {
        "items": {"type": "string"},
        "maximum": 1.5,
        "additionalProperties": True,
        "default": [],
    }


def test_packed_numbers_are_a_list():
    spec = field(2, field(14, field(4, b"\x01\xa0\x1f")))
    tree = tree_of(in_protobuf("v1", "Pod", spec))
    assert tree["spec"]["securityContext"] == {"supplementalGroups": [1, 4000]}


def test_durations_are_written_as_in_go():
    given = 0, 10, 1500, 20_000_000, -(10**9), 60 * 10**9, 3_602_500_000_000
    wanted = ["0s", "10ns", "1.5\u00b5s", "20ms", "-1s", "1m0s", "1h0m2.5s"]
    assert list(map(duration_text, given)) == wanted


@pytest.mark.parametrize(
    ("item", "node"),
    [  # From appendix A of RFC 8949, and Kubernetes' two forms of a byte string.
        ("1bffffffffffffffff", (1 << 64) - 1),
        ("3903e7", -1000),
        ("f93e00", 1.5),
        ("fa47c35000", 100000.0),
        ("fbc010666666666666", -4.1),
        ("83f4f5f6", [False, True, None]),
        ("62c3bc", "ü"),
        ("7f657374726561646d696e67ff", "streaming"),
        ("bf61610161629f0203ffff", {"a": 1, "b": [2, 3]}),
        ("4161", "a"),
        ("d641ff", "/w=="),
    ],
)
def test_cbor_is_read(item, node):
    assert tree_of(CBOR + b"\xa1\x61k" + bytes.fromhex(item)) == {"k": node}


@pytest.mark.parametrize(
    "value",
    [
        *(
            CBOR + b"\xa1\x61k" + bytes.fromhex(item)
            for item in ("", "0000", "1c", "f7", "f97c00", "c249010000000000000000", "a10102", "9f",
                         "5bffffffffffffffff", "9bffffffffffffffff", "7f4161ff")
        ),
        CBOR + b"\x01",
        b"{",
        b'{"a": NaN}',
        b'{"a": 1e999}',
        b'{"a": ' + b"9" * 5000 + b"}",
        b"k8s\0",
        in_protobuf("v1", "Pod", META)[:-1],
        in_protobuf("v1", "Pod", field(1, 5)),
        in_protobuf("v1", "Pod", b"\x0a" + b"\xff" * 9 + b"\x01"),
        in_protobuf("v1", "Pod", field(1, field(8, field(1, 1 << 62)))),
    ],
)  # fmt: skip
def test_a_damaged_value_gives_no_tree(value):
    assert tree_of(value) is None


def test_text_is_always_valid_unicode():
    assert tree_of(b'{"\\ud800": "\xff"}') == {"\ufffd": "\ufffd"}


def nested(depth):
    """Return that many levels in each encoding."""
    message = b""
    for _ in range(depth):
        message = field(28, message)
    crd = field(2, field(7, field(4, field(1, message))))
    return (
        b'{"a":' * depth + b"1" + b"}" * depth,
        CBOR + b"\xa1\x61a" * depth + b"\x01",
        in_protobuf("apiextensions.k8s.io/v1", "CustomResourceDefinition", crd),
        in_protobuf("x/v1", "Unknown", message),
    )


def test_depth_is_bounded(tmp_path):
    assert all(kubernetes_value(value, tmp_path) for value in nested(DEPTH_MAX - 8))
    *refused, unknown = nested(5000)
    assert list(map(tree_of, refused)) == [None] * 3
    assert json.dumps(tree_of(unknown)).count("{") <= DEPTH_MAX


def test_size_is_bounded():
    values = (
        b'{"a": [' + b"0," * 200 + b"0]}",
        CBOR + b"\xa1\x61a\x98\xc8" + bytes(200),
        in_protobuf("v1", "Pod", field(1, field(14) * 200)),
    )
    assert all(tree_of(value, nodes_max=300) for value in values)
    assert not any(tree_of(value, nodes_max=100) for value in values)


def test_json_with_too_many_elements_is_not_even_parsed():
    assert head_of(b'{"kind": "A", "spec": [' + b"[]," * 1000 + b"0]}", nodes_max=100) is None


def test_changed_bytes_give_a_tree_or_none(tmp_path):
    random, read = Random(1), []
    for value, _ in [*corpus().values()] * 10:
        at = random.randrange(len(value))
        changed = value[:at] + random.randbytes(random.randrange(3)) + value[at + 1 :]
        read.append(kubernetes_value(changed, tmp_path))
    assert set(read) == {True, False}
