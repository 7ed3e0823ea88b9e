"""Drawn requests are what they claim to be, follow from the seed, and name nothing foreign."""

import json
import re
from pathlib import Path
from random import Random
from urllib.parse import urlsplit

import pytest
from attrs import evolve
from google.protobuf import json_format

from net.gateway.routes import ROUTES
from net.pb import rpc_pb2 as pb
from tests.entrances import decoys, drawing, extremes, messages, sending, statements
from tests.entrances.catalogue import ENTRANCES, Protocol
from tests.entrances.extremes import Kind
from tests.entrances.plans import Plan
from tests.entrances.scene import Scene

SCENE = Scene(Path("/own"), (40_001, 40_002), (100_000,) * 3, member_ids=(901, 902, 903))
GRPC = {each.path: each for each in ENTRANCES if each.protocol is Protocol.GRPC}
TXN = GRPC["/etcdserverpb.KV/Txn"]


def depth_of(txn: pb.TxnRequest) -> int:
    nested = [op.request_txn for op in (*txn.success, *txn.failure) if op.HasField("request_txn")]
    return 1 + max(map(depth_of, nested), default=0)


def test_an_ordinary_request_is_the_same_in_protobuf_and_in_json() -> None:
    for entrance in ENTRANCES:
        if entrance.protocol is Protocol.GATEWAY:
            route = ROUTES[entrance.path]
            for seed in range(5):
                wire = messages.body(seed, SCENE, GRPC[route.method.decode()], None)
                text = messages.body(seed, SCENE, entrance, None)
                assert route.request.FromString(wire) == json_format.Parse(text, route.request())


def test_a_sweep_changes_the_magnitude_alone() -> None:
    def deep(depth: int) -> int:
        return depth_of(pb.TxnRequest.FromString(messages.body(1, SCENE, TXN, Kind.DEEP, depth)))

    assert deep(40) - deep(10) == 30
    put = GRPC["/etcdserverpb.KV/Put"]
    sizes = [len(messages.body(1, SCENE, put, Kind.HUGE, size)) for size in (99_999, 100_001)]
    assert sizes == [99_999, 100_001]


def test_a_batch_follows_from_its_seed_and_number() -> None:
    def drawn(seed: int) -> list[drawing.Request]:
        plan = evolve(Plan.of(seed, 1, steps=15), request_limits=SCENE.request_limits)
        return list(drawing.requests(plan, lambda: SCENE))

    assert drawn(1) == drawn(1) != drawn(2)


def test_a_url_names_a_decoy_or_nothing() -> None:
    chance, places = Random(1), set()
    for tail in (*extremes.TEXTS, *extremes.DIGITS, b"@other:1", b"x" * 100) * 5:
        parts = urlsplit(decoys.url(chance, SCENE, tail).decode(errors="replace").strip())
        places.add(re.sub(":0+", ":", parts.netloc))
    assert places == {"127.0.0.1:40001", "127.0.0.1:40002"}


@pytest.mark.parametrize(
    "url", [b"http://127.0.0.1:2380", b"http://127.0.0.1:400011", b"http://localhost:40001"]
)
def test_another_address_is_noticed(url: bytes) -> None:
    assert not decoys.names_only(SCENE.decoy_ports, b"http://127.0.0.1:40001 " + url)


def test_sql_names_files_in_its_own_directory_alone() -> None:
    chance = Random(1)
    drawn = [statements.statement(chance, SCENE.directory, is_extreme=True) for _ in range(1_000)]
    files = re.findall(rb"(?:ATTACH |INTO |file\(|extension\()'([^']*)'", b" ".join(drawn))
    assert {re.sub(rb"^file:|\?.*", b"", each).decode() for each in files} == {
        "/own/named-by-sql/new",
        "/own/named-by-sql/bait.db",
        *(f"/own/m{number}/state-1.db" for number in (1, 2, 3)),
    }


def test_a_long_header_is_sent_without_huffman_s_codes_which_take_minutes() -> None:
    short, long = b"t" * 100, b"t" * 2_000
    sent = [sending._Encoder().encode([(b"token", value)]) for value in (short, long)]
    assert (short in sent[0], long in sent[1]) == (False, True)


def test_no_request_removes_a_running_member() -> None:
    (remove,) = (each for each in ENTRANCES if each.path == "/v3/cluster/member/remove")
    scene = evolve(SCENE, added_ids=(5,))
    drawn = [json.loads(messages.body(seed, scene, remove, None)) for seed in range(50)]
    assert {int(each["ID"]) for each in drawn if each} == {5, 77}
