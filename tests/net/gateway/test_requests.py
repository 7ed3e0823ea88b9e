"""JSON of any size and form is converted or refused, without any other exception.

Which texts are accepted, and the error texts, are compared with etcd in
`tests/differential/test_gateway.py`.
"""

from __future__ import annotations

import json
import random
import tracemalloc

import pytest
from hypothesis import given, strategies as st

from net.gateway.answers import text_of
from net.gateway.body import Body
from net.gateway.requests import WrongJsonError, next_message
from net.gateway.syntax import fault_of
from net.pb import auth_pb2, rpc_pb2 as pb
from tests.support.arbitrary_messages import arbitrary

MiB = 1 << 20


@pytest.mark.parametrize("seed", range(50))
def test_what_the_gateway_writes_it_can_read(seed: int) -> None:
    message = arbitrary(random.Random(seed), pb.TxnRequest)
    text = text_of(message)
    assert next_message(f" {text} more", 0, pb.TxnRequest) == (message, len(text) + 1)


@given(st.text(alphabet='{}[]":,\\ untrefals0123.eE+-\n'))
def test_a_text_is_refused_if_it_is_no_json(text: str) -> None:
    told = "accepted"
    try:
        next_message(text, 0, pb.RangeRequest)
    except WrongJsonError as error:
        told = str(error)
    assert told


@pytest.mark.full
@given(st.recursive(st.none() | st.integers() | st.text(), st.lists, max_leaves=12))
def test_a_cut_text_ends_unexpectedly(value: object) -> None:
    text = json.dumps([value])
    for end in range(1, len(text)):
        assert fault_of(text[:end], 0) == "unexpected EOF"


@pytest.mark.full
@pytest.mark.parametrize(
    "text",
    [
        "[" * MiB,
        '{"key":' * (MiB // 7),
        '{"key":"' + "A" * MiB,
        " " * MiB + "x",
        '{"limit":' + "1" * MiB + "}",
        '{"limit":1e' + "9" * MiB + "}",
        '{"nothing":[' + "[]," * (MiB // 3) + "[]],1",
    ],
    ids=lambda text: text[:12],
)
def test_a_long_wrong_text_is_refused(text: str) -> None:
    with pytest.raises(WrongJsonError) as refused:
        next_message(text, 0, pb.RangeRequest)
    assert str(refused.value)


def test_the_messages_of_a_stream_may_be_cut_anywhere() -> None:
    texts = ['{"ID":"1"} ', '{"ID":"\\u0032"}', '\n{"ID":3}']
    whole = "".join(texts).encode()
    wanted = [pb.LeaseKeepAliveRequest(ID=each).SerializeToString() for each in (1, 2, 3)]
    for cut in range(len(whole)):
        body = Body(pb.LeaseKeepAliveRequest)
        found = []
        for piece in (whole[:cut], whole[cut:]):
            body.take(piece)
            while (message := body.next()) is not None:
                found.append(message)
        assert (found, body.held_bytes) == (wanted, 0)


@pytest.mark.parametrize("depth", [900, 990, 9_999])
def test_an_unknown_field_may_be_as_deep_as_in_go(depth: int) -> None:
    text = '{"x":' + "[" * depth + "]" * depth + ',"limit":1}'
    assert next_message(text, 0, pb.RangeRequest) == (pb.RangeRequest(limit=1), len(text))


def test_deeper_json_is_refused() -> None:
    assert fault_of("[" * 10_001, 0) == "invalid character '[' exceeded max depth"


def test_a_string_of_escapes_takes_memory_in_proportion() -> None:
    body = Body(auth_pb2.AuthRoleAddRequest)
    body.take(b'{"name":"' + b"\\n" * 100_000 + b'"}')
    tracemalloc.start()
    message = body.only()
    peak_bytes = tracemalloc.get_traced_memory()[1]
    tracemalloc.stop()
    assert auth_pb2.AuthRoleAddRequest.FromString(message).name == "\n" * 100_000
    assert peak_bytes < 5 * body.held_bytes


def test_a_message_of_a_stream_is_parsed_once_however_it_is_cut(monkeypatch) -> None:
    parsed = []
    monkeypatch.setattr(
        "net.gateway.body.next_message", lambda *given: parsed.append(1) or next_message(*given)
    )
    body, found = Body(pb.LeaseKeepAliveRequest), []
    for byte in b'{"x":"' + b'}\\"' * 1_500 + b'","ID":1}{wrong}{"ID":2}':
        body.take(bytes([byte]))
        found.append(body.next())
    assert (set(found), len(parsed)) == ({None, b"\x08\x01"}, 2)
