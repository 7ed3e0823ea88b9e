"""get and watch with --write-out=yaml, on one real member."""

import re
from functools import partial

import pytest
import yaml

from net.pb import kv_pb2, rpc_pb2 as pb
from server.cli.kv.formats import Format
from tests.support.kv_commands import call
from tests.support.stored_objects import corpus

SECRET = corpus()["/registry/secrets/shop/login"]


@pytest.fixture
def trine(member):
    return partial(call, f"--endpoints={member.endpoint}")


def test_a_secret_is_hidden_unless_it_is_asked_for(trine):
    trine("put", "/yaml/secret", stdin=SECRET.value)
    trine("put", "/yaml/secret-cut", stdin=SECRET.value[:-9])
    hidden = trine("get", "/yaml/secret", "--prefix", "-w", "yaml").out
    assert not re.search(b"hunter2|aHVudGVyMg|binary", hidden)
    whole, cut = yaml.safe_load_all(hidden)
    assert (whole["data"], cut) == ({"password": "(hidden)"}, "(hidden)")
    shown = trine("get", "/yaml/secret", "--prefix", "-w", "yaml", "--show-secrets").out
    whole, cut = yaml.safe_load_all(shown)
    revision = whole["metadata"].pop("resourceVersion")
    assert (whole, cut) == (SECRET.shown, SECRET.value[:-9])
    assert shown.startswith(f"---\n# /yaml/secret (revision {revision}, protobuf)\n".encode())
    assert trine("get", "/yaml/secret", "--print-value-only").out == SECRET.value + b"\n"


def test_other_values_are_documents_too(trine):
    values = b"k8s:enc:kms:v2:vault:\xff", b'{"a": 1}', b"true", b"\xff"
    for number, value in enumerate(values):
        trine("put", f"/yaml/other/{number}\nkind: x", stdin=value)
    printed = trine("get", "/yaml/other/", "--prefix", "-w=yaml").out.decode()
    assert re.sub(r"revision \d+", "revision 9", printed) == (
        "---\n# /yaml/other/0\\nkind: x (revision 9, encrypted)\n"
        "encrypted:\n  bytes: 22\n  key: vault\n  provider: kms\n"
        "---\n# /yaml/other/1\\nkind: x (revision 9, JSON)\na: 1\n"
        '---\n# /yaml/other/2\\nkind: x (revision 9)\n"true"\n'
        "---\n# /yaml/other/3\\nkind: x (revision 9)\n!!binary |\n  /w==\n"
    )


def test_a_watch_labels_its_events():
    old, new = (kv_pb2.KeyValue(key=b"k", value=b"v", mod_revision=at) for at in (2, 3))
    events = kv_pb2.Event(kv=old), kv_pb2.Event(type=kv_pb2.Event.DELETE, kv=new, prev_kv=old)
    assert b"".join(Format("yaml").pieces(pb.WatchResponse(events=events))) == (
        b"---\n# PUT k (revision 2)\nv\n---\n# before: k (revision 2)\nv\n"
        b"---\n# DELETE k (revision 3)\n"
    )


@pytest.mark.parametrize(
    ("line", "code", "said"),
    [
        ("put a b -w yaml", 4, "write simple, json or fields"),
        ("get a --show-secrets", 128, "only for --write-out=yaml"),
        ("get a -w yaml --keys-only", 128, "--keys-only and --write-out=yaml exclude each other"),
    ],
)
def test_flags_that_do_not_fit_are_refused(trine, line, code, said):
    ended = trine(*line.split())
    assert (ended.code, ended.out, said in ended.err) == (code, b"", True)
