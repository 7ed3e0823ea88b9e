"""A fuzzer's verdict names the first difference, however deep it lies."""

import pytest

from core.model.answers import LeaseGrantAnswer
from core.model.errors import COMPACTED
from core.model.operations import Put, Txn
from net.pb import kv_pb2, rpc_pb2 as pb
from sim.fuzzers.wording import difference, shown

LONG = b"0123456789" * 9


def listing(*leases):
    return pb.RangeResponse(kvs=[kv_pb2.KeyValue(key=LONG, lease=each) for each in leases], count=2)


@pytest.mark.parametrize(
    ("found", "due", "words"),
    [
        (3, 4, "it: found 3, expected 4"),
        (listing(1, 2), listing(1, 3), "it.kvs[1].lease: found 2, expected 3"),
        (LeaseGrantAnswer(10**20, 7, 10**20), (10**20, 8, 10**20), "it.id: found 7, expected 8"),
        ([LONG, LONG[1:], 2], [LONG, LONG[1:], 1, 2], "it: lacks [1]"),
        ({1: LONG, 2: LONG}, {1: LONG, 3: 0}, "it: lacks [[3, 0]]; should not have "
         "[[2, b'01234567'…(90 bytes)]]"),
        ({"a": LONG + b"x"}, {"a": LONG + b"y"}, "it['a']: from byte 90 found b'x', expected b'y'"),
        (COMPACTED, Put(b"k"), f"it: found {shown(COMPACTED)}, expected Put(key=b'k')"),
    ],
)  # fmt: skip
def test_a_difference_is_named_by_the_way_to_it(found, due, words):
    assert difference("it", found, due) == words


def test_defaults_are_left_out_and_a_cycle_ends():
    txn = Txn((), (Put(b"k", prev_kv=True),), ())
    assert shown(txn) == "Txn(compares=[], success=[Put(key=b'k', prev_kv=True)], failure=[])"
    cycle = []
    cycle.append(cycle)
    assert shown(cycle) == "[" * 8 + "…" + "]" * 8
