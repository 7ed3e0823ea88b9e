"""put, get and del in this process, on one real member."""

import json
from base64 import b64encode
from functools import partial

import pytest

from net.pb import rpc_pb2 as pb
from server.cli.kv import commands
from server.client import calls
from tests.support.kv_commands import PATIENT, Ended, call

OK = Ended(0, b"OK\n")


@pytest.fixture
def trine(member):
    return partial(call, f"--endpoints={member.endpoint}")


def ask(member, method, request):
    access = calls.Access((member.endpoint,), None, None, None, 60)
    return calls.call(access, member.endpoint, method, request.SerializeToString(), bytes)


def revision(trine):
    return json.loads(trine("get", "any", "-w", "json").out)["header"]["revision"]


def test_a_key_is_stored_replaced_read_and_deleted(trine):
    assert trine("put", "hello", "world") == OK
    first = revision(trine)
    assert trine("put", "hello", "again", "--prev-kv") == Ended(0, b"OK\nhello\nworld\n")
    assert trine("get", "hello") == Ended(0, b"hello\nagain\n")
    assert trine("get", "hello", f"--rev={first}") == Ended(0, b"hello\nworld\n")
    assert trine("del", "hello", "--prev-kv") == Ended(0, b"1\nhello\nagain\n")
    assert trine("get", "hello") == Ended(0, b"")
    assert trine("del", "hello") == Ended(0, b"0\n")


def test_flags_choose_keys_their_order_and_what_is_printed(trine):
    for key, value in (("r/b", "1"), ("r/a", "3"), ("r/c", "2"), ("r0", "4")):
        trine("put", key, value)
    expected = {
        "r/ --prefix": b"r/a\n3\nr/b\n1\nr/c\n2\n",
        "r/a r/c": b"r/a\n3\nr/b\n1\n",
        "r/c --from-key --limit 2 --keys-only": b"r/c\n\nr0\n\n",
        "r/ --prefix=true --keys-only=false --print-value-only": b"3\n1\n2\n",
        "r/ --prefix --print-value-only --sort-by=value --order=descend": b"3\n2\n1\n",
        "r/ --prefix --print-value-only --sort-by=CREATE": b"1\n3\n2\n",
        "r/ --prefix --count-only": b"3\n",
        "r0 --hex --consistency=s -w=simple": b"\\x72\\x30\n\\x34\n",
    }
    assert {words: trine("get", *words.split()).out for words in expected} == expected


def test_any_bytes_pass_through_arguments_standard_input_and_a_pipe(trine):
    key, value = b"bin/\xff\x9b\x1b[2J\n", bytes(range(256)) * 5000
    assert trine("put", key, stdin=value) == OK
    assert trine("get", b"bin/\xff", "--prefix") == Ended(0, key + b"\n" + value + b"\n")
    (found,) = json.loads(trine("get", key, "-w", "json").out)["kvs"]
    assert (found["key"].encode(), found["value"].encode()) == (b64encode(key), b64encode(value))
    assert trine("put", "--", "-dash", b"-\xfe") == OK
    assert trine("get", "--", "-dash").out == b"-dash\n-\xfe\n"


def test_a_range_may_exceed_the_usual_limit_of_a_message(trine):
    value = b"v" * (1 << 20)
    for number in range(5):
        assert trine("put", f"large/{number}", stdin=value) == OK
    assert trine("get", "large/", "--prefix", "--print-value-only").out == (value + b"\n") * 5
    assert trine("del", "large/", "--prefix") == Ended(0, b"5\n")


def test_a_key_goes_with_its_lease(trine, member):
    ask(member, "Lease/LeaseGrant", pb.LeaseGrantRequest(ID=0xAB12, TTL=600))
    assert trine("put", "leased", "1", "--lease=ab12") == OK
    assert trine("put", "leased", "2", "--ignore-lease") == OK
    assert trine("get", "leased", "-w", "fields").out.endswith(
        b'"Version" : 2\n"Value" : "2"\n"Lease" : 43794\n"More" : false\n"Count" : 1\n'
    )
    ask(member, "Lease/LeaseRevoke", pb.LeaseRevokeRequest(ID=0xAB12))
    assert trine("get", "leased") == Ended(0, b"")


def test_variables_are_etcdctls_and_flags_may_stand_before_the_command(member):
    env = {**PATIENT, "ETCDCTL_ENDPOINTS": member.endpoint, "ETCDCTL_HEX": "true"}
    assert call("put", "get", "e", env=env) == OK
    assert call("get", "get", env=env).out == b"\\x67\\x65\\x74\n\\x65\n"
    assert call("--endpoints", member.url, "--hex", "-w", "simple", "get", "get").out == (
        b"\\x67\\x65\\x74\n\\x65\n"
    )


def test_flags_are_read_as_go_reads_them(trine, tmp_path):
    assert trine("--max-request-bytes=99", "--insecure-transport", "put", "go/a", "1") == OK
    plain, in_hex = Ended(0, b"go/a\n1\n"), {**PATIENT, "ETCDCTL_HEX": "true"}
    assert trine("get", "go/a", "--hex=false", env=in_hex) == plain
    assert trine("get", "go/", "--prefix", "--prefix=false") == Ended(0, b"")
    assert trine("get", "--insecure-transport", "go/a", "--password", "--hex=true") == plain
    assert trine("get", "go/a", "--endpoints", f"unix://{tmp_path}/absent") == plain


@pytest.mark.parametrize(
    ("words", "variable", "has_tls"),
    [([], None, False), ([], "true", False), ([], "false", True), (["=false"], None, True)],
)
def test_insecure_transport_is_on_unless_it_is_switched_off(trine, words, variable, has_tls):
    env = {**PATIENT, "ETCDCTL_INSECURE_TRANSPORT": variable}
    flags = [f"--insecure-transport{word}" for word in words]
    ended = trine("get", "any", *flags, *["--command-timeout=1ms"] * has_tls, env=env)
    assert (ended.code, "https://" in ended.err) == (int(has_tls), has_tls)


def test_ctrl_c_in_the_pause_before_a_range_is_deleted_deletes_nothing(trine, monkeypatch):
    def interrupted(_):
        raise KeyboardInterrupt

    trine("put", "pause/b", "1")
    monkeypatch.setattr(commands.time, "sleep", interrupted)
    assert trine("del", "pause/a", "pause/c") == Ended(
        130,
        b"",
        'trine del: deleting all keys from "pause/a" up to "pause/c" in 2 s: '
        "Ctrl-C cancels, --range skips this pause\n",
    )
    assert trine("del", "pause/a", "pause/c", "--range") == Ended(0, b"1\n")


def test_a_watch_of_a_compacted_revision_says_where_the_history_begins(trine, member):
    trine("put", "old", "1")
    trine("put", "old", "2")
    now = revision(trine)
    ask(member, "KV/Compact", pb.CompactionRequest(revision=now))
    assert trine("watch", "old", f"--rev={now - 1}") == Ended(
        5,
        b"",
        "trine watch: required revision has been compacted: the watch needs revision "
        f"{now - 1}, and the history begins at {now}. Read the keys again with trine get, and "
        "watch from its revision.\n",
    )


@pytest.mark.parametrize(
    ("words", "code", "sentence"),
    [
        ("get", 128, "give a key, and for a range its end, not 0 arguments"),
        ("put k two words", 128, "quote a value that has spaces"),
        ("put k", 128, "no value: give it after the key, or on standard input"),
        ("put k v --ignore-value", 128, "a value and --ignore-value exclude each other"),
        ("put k v --lease=0x1", 128, "write the ID in hexadecimal"),
        ("put k v --lease=8000000000000000", 128, "write the ID in hexadecimal"),
        ("put k v --lease=77", 1, "requested lease not found; it has expired or never existed"),
        ("put k -1", 1, "A key or value that begins with a dash goes after --"),
        ("put k value --max-request-bytes=9", 1, "larger than 9 bytes, and was not sent"),
        ("del a b --prefix", 128, "a range end and --prefix exclude each other"),
        ("get a --prefix --from-key", 128, "--prefix and --from-key exclude each other"),
        ("get a --print-value-only -w json", 128, "only for --write-out=simple"),
        ("get a --rev=9223372036854775808", 1, "Invalid value for '--rev'"),
        ("get a --rev=999999999", 1, "future revision; trine status shows the newest"),
        ("get a --order=up", 4, '--order cannot be "UP": write ASCEND or DESCEND'),
        ("get a --dial-timeout=0s", 1, '"0s" is not above zero'),
        ("--debug get a", 1, "No such option"),
        ("get a -w table", 4, "write simple, json, fields or yaml"),
        ("get a --min-mod-rev=3 --max-mod-rev=2", 4, "so no key can match"),
        ("get a --insecure-skip-tls-verify", 4, "give the members' authority as --cacert"),
        ("get a --cacert=absent.crt", 128, "'absent.crt' does not exist"),
        ("get a --user=\udcff:x", 128, "--user or --password is not UTF-8"),
        ("get a -w \x1b[2J\udc9b\x9b", 4, 'cannot be "\\x1b[2J\\x9b\\x9b"'),
        ("watch a -- echo", 128, "running a command for each event is not supported"),
        ("watch b a", 5, "the member canceled the watch: mvcc: watcher range is empty"),
    ],
)
def test_an_error_is_one_line_that_says_what_to_do(trine, words, code, sentence):
    ended = trine(*words.split())
    assert (ended.code, ended.out, ended.err.count("\n")) == (code, b"", 1)
    assert sentence in ended.err


def test_a_value_that_is_too_large_is_refused_by_the_member_or_before_it_is_sent(trine):
    by_member, unsent = (trine("put", "big", stdin=b"v" * size) for size in (1_700_000, 9 << 20))
    assert (by_member.code, unsent.code, trine("get", "big").out) == (1, 1, b"")
    assert by_member.err.endswith("split the value, or raise --max-request-bytes of the members.\n")
    assert "larger than 2,097,152 bytes, and was not sent" in unsent.err
