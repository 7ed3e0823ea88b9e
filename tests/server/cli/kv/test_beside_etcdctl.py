"""The same words for etcdctl and for trine give the same bytes and the same exit code.

Each program has a member of its own. Both begin empty and have the same ids, so headers agree too.
"""

import os
import subprocess
from collections.abc import Iterator

import pytest

from net.pb import rpc_pb2 as pb
from server.client import calls
from tests.support.kv_commands import PATIENT, TRINE, call, read_until, started
from tests.support.members import Member, running, trine

ODD = 'é"\\<&>\t\x1b\x7f\x9b\xa0\u202e\ufeff\U0001f600\U000e0001'.encode() + b"\xff\xed\xa0\x80\xc3"
FORMATS = ("-w simple", "-w json", "-w fields", "--hex", "--hex -w json", "--hex -w fields")

IN_EACH_FORMAT = (
    "put a/2 two", "put a/1 one --prev-kv", "put a/1 uno --prev-kv --lease=1f",
    "put a/3 ODD", "put ODD ''", "put a/2 --ignore-value --ignore-lease", "put b <BYTES",
    "get a/1", "get absent", "get '' --prefix", "get a/ --prefix --limit=2 --keys-only",
    "del a/1 --prev-kv", "del a/ --prefix --prev-kv", "del absent",
)  # fmt: skip
ONCE = (
    "put a/2 1", "put a/1 3", "put a/3 2", "put a/2 4", "put -- -k -v", "put \udcff\udcff last",
    "get a/1 a/3", "get a/2 --from-key", "get '' --from-key --keys-only", "get \udcff --prefix",
    "get a/1 ''", "get a/1 --rev=3", "get a/1 --rev=-1 --limit=-1", "get a/1 --consistency=s",
    "get a/ --prefix=true --print-value-only", "get a/ --prefix --print-value-only --hex",
    "get a/ --prefix --count-only -w=fields", "get a/ --prefix --order=descend --limit=1 -w json",
    *(f"get a/ --prefix --sort-by={by} --order={order}"
      for by in ("key", "CREATE", "MODIFY", "VERSION", "VALUE") for order in ("", "DESCEND")),
    "get a/ --prefix --min-mod-rev=60 --max-create-rev=70 -w json", "--hex get a/1",
    "del a/1 a/3 --range", "del b --from-key --prev-kv",
    # What fails.
    "put", "put k", "put '' v", "put k v --lease=xyz", "put k v --lease=77", "put k -1",
    "put k v --ignore-value", "put absent --ignore-value", "put k <LARGE", "put k <HUGE",
    "get", "get ''", "get a b --prefix", "get a --prefix --from-key", "get a --rev=999999",
    "get a --keys-only --count-only", "get a --print-value-only -w json", "get a --limit=x",
    "get a --order=up", "get a --sort-by=size", "get a --consistency=x", "get a -w toml",
    "get a -w table", "get a --min-mod-rev=3 --max-mod-rev=2", "get a --absent",
    "get a --cacert=absent.crt", "del", "del a b c", "del a b --from-key",
    "watch", "watch a b --prefix", "watch b a", "del '' --prefix",
)  # fmt: skip
INPUTS = {"<BYTES": bytes(range(256)), "<LARGE": b"v" * 1_700_000, "<HUGE": b"v" * (3 << 20)}


@pytest.fixture(scope="module")
def members(tmp_path_factory: pytest.TempPathFactory) -> Iterator[tuple[Member, Member]]:
    folder = tmp_path_factory.mktemp("beside")
    with running(trine(folder / "theirs")) as theirs, running(trine(folder / "ours")) as ours:
        ask((theirs, ours), "Lease/LeaseGrant", pb.LeaseGrantRequest(ID=0x1F, TTL=3600))
        yield theirs, ours


def ask(members, method, request):
    """Send a request to both; return their revision."""
    for each in members:
        access = calls.Access((each.endpoint,), None, None, None, 60)
        encoded = request.SerializeToString()
        answer = calls.call(
            access, each.endpoint, method, encoded, pb.CompactionResponse.FromString
        )
    return answer.header.revision


def differences(etcdctl, members, lines):
    """Run each line with both programs; return code and output of each where they differ."""
    found = {}
    for line in lines:
        spelled = {"''": b"", "ODD": ODD}
        words = [spelled.get(word, word) for word in line.split() if word not in INPUTS]
        stdin = b"".join(INPUTS.get(word, b"") for word in line.split())
        their_env, our_env = ({**PATIENT, "ETCDCTL_ENDPOINTS": each.endpoint} for each in members)
        theirs = subprocess.run(
            [etcdctl, *words], input=stdin, env=their_env, capture_output=True, check=False
        )
        ours = call(*words, stdin=stdin, env=our_env)
        if (theirs.returncode, theirs.stdout) != (ours.code, ours.out):
            found[line] = (theirs.returncode, theirs.stdout), (ours.code, ours.out)
    return found


def test_put_get_and_del_print_the_same(etcdctl, members):
    lines = [f"{line} {flags}" for flags in FORMATS for line in IN_EACH_FORMAT]
    assert differences(etcdctl, members, [*lines, *ONCE]) == {}


@pytest.mark.parametrize("flags", [(), ("--user=root:secret",)])
def test_a_member_that_is_down_gives_the_same_exit_code(etcdctl, tmp_path, flags):
    timeouts = "--dial-timeout=100ms", "--command-timeout=100ms"
    words = ("put", "k", "v", f"--endpoints=unix://{tmp_path}/absent", *timeouts, *flags)
    theirs = subprocess.run([etcdctl, *words], capture_output=True, check=False)
    assert call(*words)[:2] == (theirs.returncode, theirs.stdout)


@pytest.mark.parametrize("flags", FORMATS[:4])
def test_a_watch_prints_the_same(etcdctl, members, flags):
    # An earlier w/end would be printed as a previous value, and look like the ending.
    ask(members, "KV/DeleteRange", pb.DeleteRangeRequest(key=b"w/end"))
    first = ask(members, "KV/Put", pb.PutRequest(key=b"w/" + ODD, value=ODD, lease=0x1F))
    ask(members, "KV/Put", pb.PutRequest(key=b"w/" + ODD, value=b"2"))
    ask(members, "KV/DeleteRange", pb.DeleteRangeRequest(key=b"w/", range_end=b"w0"))
    last = ask(members, "KV/Put", pb.PutRequest(key=b"w/end", value=b"end", lease=0x1F))
    ending = {
        "-w simple": b"w/end\nend\n",
        "-w json": b'"Created":false,"CancelReason":""}\n',
        "-w fields": b'"Value" : "end"\n"Lease" : 31\n',
        "--hex": b"\n\\x65\\x6e\\x64\n",
    }[flags]
    printed = []
    for program, member in zip(((os.fspath(etcdctl),), TRINE), members, strict=True):
        words = f"watch w/ --prefix --prev-kv --rev={first} {flags} --endpoints={member.endpoint}"
        with started(*program, *words.split()) as watch:
            printed.append(read_until(watch.stdout.fileno(), ending))
    assert printed[0] == printed[1]
    ask(members, "KV/Compact", pb.CompactionRequest(revision=last))
    assert differences(etcdctl, members, [f"watch w/end --rev={first} {flags}"]) == {}
