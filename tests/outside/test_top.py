"""`trine top`, and its figures in doctor, page and metrics, on real members."""

import json
import re
import termios
from contextlib import ExitStack
from functools import partial

import grpc
import pytest

from jepsen.environment.ports import free_ports
from net.pb import rpc_pb2 as pb, rpc_pb2_grpc
from server.client.calls import Access, connected
from tests.support import command, members
from tests.support.browser import Document
from tests.support.certificates import Authority
from tests.support.clusters import Cluster, running
from tests.support.command import trine
from tests.support.examined import PATIENT, doctor, fetched
from tests.support.kv_commands import read_until
from tests.support.stored_objects import written_by
from tests.support.terminals import top_in_terminal
from tests.support.waiting import PATIENCE_S, until

pytestmark = pytest.mark.full

WIDGETS = "/registry/example.com/widgets/"
WRITER = "<b>loop\x1b[2J"
SHOWN = "<b>loop\\x1b[2J"


def update(endpoint, times):
    key = f"{WIDGETS}shop/private".encode()
    puts = (pb.PutRequest(key=key, value=written_by(WRITER, n)) for n in range(times))
    with connected(Access((), None, None, None, 60), endpoint) as connection:
        for put in puts:
            connection.ask("KV/Put", put.SerializeToString(), len)


def top(endpoints, *flags):
    told = trine("top", f"--endpoints={endpoints}", PATIENT, "-w", "json", *flags)
    assert (told.code, told.err) == (0, "")
    return json.loads(told.out)


def test_every_view_names_resource_and_writer_and_with_users_only_root_sees_them(tmp_path, etcdctl):
    page = f"http://127.0.0.1:{free_ports(1)[0]}"
    flags = f"--listen-metrics-urls={page}", "--bcrypt-cost=4", f"--quota-prefix={WIDGETS}=1000"
    with running(Cluster.of(tmp_path, etcdctl, 1, *flags)) as cluster:
        (member,), at = cluster.members, cluster.members[0].endpoint

        def views():
            update(at, 10)
            asked = [trine(each, f"--endpoints={at}", PATIENT).out for each in ("top", "doctor")]
            return *asked, Document.of(fetched(page)).one("main").text

        until(
            lambda: all(
                re.search(rf"widgets\.example\.com.*{re.escape(SHOWN)}", each) for each in views()
            ),
            "not named",
        )
        assert not re.search("shop|private|\x1b", "".join(views()) + fetched(f"{page}/metrics"))
        facts = doctor(at)
        assert facts["facts"]["usage"]["prefixes"][0]["prefix"] == WIDGETS
        (finding,) = (each for each in facts["findings"] if each["check"] == "limit")
        assert finding["problem"].startswith(WIDGETS)
        labels = f'{{prefix="{WIDGETS}",resource="widgets.example.com"}}'
        assert member.metrics()[f"trine_resource_keys{labels}"] == 1

        for line in ("user add root:pw", "user add ann:pw", "auth enable"):
            cluster.ctl(member, *line.split())
        assert top(at, "--user=root:pw")["rows"][0]["name"] == "widgets.example.com"
        (row,) = top(at, "--user=root:pw", "--namespaces")["prefixes"]
        assert (row["prefix"], row["keys"]) == (f"{WIDGETS}shop/", 1)
        told = trine("top", f"--endpoints={at}", PATIENT, "--user=root:pw", "--namespaces")
        assert f"| {WIDGETS}shop/ |" in told.out
        for login in ((), ("--user=ann:pw",), ("--user=ann:pw", "--namespaces")):
            told = trine("top", f"--endpoints={at}", PATIENT, *login)
            assert (told.code, told.out, "give --user root" in told.err) == (1, "", True)
        open_to_all = fetched(page) + fetched(f"{page}/metrics") + str(doctor(at, "--user=ann:pw"))
        assert not re.search("widgets|example.com|;loop|>loop", open_to_all)
        assert member.metrics()['trine_limit_bytes{prefix="(hidden)"}'] == 1000


def test_a_terminal_sorts_resizes_outlasts_its_member_and_is_restored(tmp_path):
    with members.running(members.trine(tmp_path / "m")) as member:
        trine("put", f"--endpoints={member.endpoint}", PATIENT, "/a/k", "v")
        with top_in_terminal(
            f"--endpoints={member.endpoint}", PATIENT, "--interval=300ms"
        ) as screen:
            screen.shows("^/a/ ")
            screen.shows(
                rf"^widgets\.example\.com .* {re.escape(SHOWN)}$",
                partial(update, member.endpoint, 5),
            )
            screen.type("\x1b[A")
            screen.resize(50, 9)
            screen.shows("^Sort: .{44}$")
            screen.type("n")
            screen.shows(r"^RESOURCE\*")
            assert [line[:3] for line in screen.shows("^Sort")[4:6]] == ["/a/", "wid"]
            member.kill()
            screen.shows("^No answer since")
            assert not termios.tcgetattr(screen.inner)[3] & termios.ECHO
            screen.type("q")
            read_until(screen.outer, b"\x1b[?1049l")
            assert screen.process.wait(PATIENCE_S) == 0
            assert termios.tcgetattr(screen.inner)[3] & termios.ECHO


def test_one_endpoint_counts_the_watchers_of_all_members_over_tls(tmp_path, etcdctl):
    authority = Authority(tmp_path)
    files = authority.issue("peer", "127.0.0.1")
    tls = (f"--peer-cert-file={files.cert_file}", f"--peer-key-file={files.key_file}",
           f"--peer-trusted-ca-file={authority.ca_file}")  # fmt: skip
    watch = pb.WatchRequest(create_request=pb.WatchCreateRequest(key=WIDGETS.encode()))
    cluster = Cluster.of(tmp_path, etcdctl, 3, *tls, scheme="https")
    with running(cluster), ExitStack() as stack:
        first, second, third = cluster.members
        update(first.endpoint, 1)
        calls = []
        for each in (first, second, third, third):
            channel = stack.enter_context(grpc.insecure_channel(each.endpoint))
            calls.append(rpc_pb2_grpc.WatchStub(channel).Watch(iter([watch])))
            assert next(calls[-1]).created

        def watchers(endpoints):
            found = top(endpoints)
            return [row["watchers"] for row in found["rows"]], found["members_asked"]

        until(lambda: watchers(second.endpoint) == ([4], 3), "a member is not counted")
        third.kill()
        second.kill()
        assert watchers(f"{third.endpoint},{first.endpoint}") == ([1], 1)


def test_a_server_without_the_service_is_named(tmp_path):
    with command.member(tmp_path, status=pb.StatusResponse()) as url:
        told = trine("top", f"--endpoints={url}", PATIENT)
    assert (told.code, told.out, "this is etcd, or a release" in told.err) == (1, "", True)
    assert trine("top", "--once", "--interval=1s").code == 2
