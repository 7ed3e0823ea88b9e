"""A change has one serialised form, whichever function makes it."""

import pytest
from hypothesis import given, strategies as st

from core.model.records import (
    framed_without_value,
    put_version,
    put_versions,
    record_in_etcd,
    tombstone,
    varint,
)
from net.pb import kv_pb2

COUNTS = st.integers(1, 1 << 40)


@given(
    st.lists(
        st.tuples(
            st.binary(min_size=1, max_size=127),
            st.binary(min_size=1, max_size=300),
            COUNTS,
            COUNTS,
            st.integers(1, 127),
            COUNTS,
        ),
        min_size=1,
        max_size=20,
    ),
    st.booleans(),
)
def test_many_versions_are_what_each_one_would_be(
    puts: list[tuple[bytes, bytes, int, int, int, int]], fresh: bool
) -> None:
    keys, values, mods, creates, versions, numbers = zip(*puts, strict=True)
    if fresh:
        creates = mods
    each = [
        put_version(key, value, mod, create, version, 0, number)
        for key, value, mod, create, version, number in zip(
            keys, values, mods, creates, versions, numbers, strict=True
        )
    ]
    assert put_versions(keys, values, mods, creates, versions, numbers) == each


@given(st.one_of(st.integers(1, 63).map(lambda bits: (1 << bits) - 1), st.integers(1, 1 << 62)))
def test_a_varint_is_protobufs(number: int) -> None:
    for each in (number, number + 1 if number < 1 << 62 else 1, -number):
        assert kv_pb2.KeyValue(lease=each).SerializeToString() == b"\x30" + varint(each)


@pytest.mark.parametrize("size", [0, 1, 80, 90, 100, 16_300, 16_350, 16_400, 70_000])
@pytest.mark.parametrize("lease", [0, 7, -1])
def test_the_record_in_etcd_has_the_fields_in_order(size: int, lease: int) -> None:
    for key_size in range(1, 40):
        key, value = b"k" * key_size, b"v" * size
        version = put_version(key, value, 300, 200, 3, lease, 1)
        expected = kv_pb2.KeyValue(
            key=key, create_revision=200, mod_revision=300, version=3, value=value, lease=lease
        )
        assert record_in_etcd(version) == expected.SerializeToString(deterministic=True)
    assert record_in_etcd(tombstone(b"k", mod=5, number=2)) == b"\x0a\x01k"


@pytest.mark.parametrize("key_size", [1, 127, 128, 17_000])
@pytest.mark.parametrize("size", [0, 1, 100, 127, 128, *range(16_360, 16_390), 1 << 21])
def test_a_record_without_its_value_is_that_of_an_empty_one(key_size: int, size: int) -> None:
    whole, empty = (put_version(b"k" * key_size, bytes(n), 9, 8, 2, 7, 1) for n in (size, 0))
    assert framed_without_value(whole) == empty.framed
