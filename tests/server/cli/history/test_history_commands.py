"""`trine history`, `diff` and `undo` on real members."""

import json
import os
import re
import subprocess
from contextlib import closing

import pytest

from net.pb import rpc_pb2 as pb
from server.cli.history.live import LiveCluster
from server.client.calls import Access, call, connected
from server.history.changes import Keys
from server.history.cluster import listed
from tests.support import command, kv_commands
from tests.support.clusters import Cluster
from tests.support.members import etcd, running, trine
from tests.support.pasts import CRD, MARKED, WIDGETS, key, value
from tests.support.waiting import until

pytestmark = pytest.mark.full

TIME = r"\d{4}-\d\d-\d\d \d\d:\d\d:\d\d (UTC|[-+]\d\d:\d\d)"
ARCHIVE = ("--backup-schedule=@yearly", "--backup-changes=1s")


class Client:
    def __init__(self, *members):
        self.members = members
        self.endpoints = ",".join(each.endpoint for each in members)
        self.access = Access(tuple(self.endpoints.split(",")), None, None, None, 60)

    def __call__(self, *words, stdin=None):
        """Run a command; its times read TIME."""
        flags = f"--endpoints={self.endpoints}", "--command-timeout=60s"
        told = command.trine(*words, *flags, stdin=stdin)
        return command.Told(told.code, *(re.sub(TIME, "TIME", t) for t in (told.out, told.err)))

    def ask(self, method, request):
        return call(
            self.access, self.members[0].endpoint, method, request.SerializeToString(), bytes
        )

    def put(self, label, stored):
        answer = self.ask("KV/Put", pb.PutRequest(key=key(label), value=stored))
        return pb.PutResponse.FromString(answer).header.revision

    def delete(self, *labels):
        for label in labels:
            self.ask("KV/DeleteRange", pb.DeleteRangeRequest(key=key(label)))

    def contents(self, prefix="/"):
        with closing(LiveCluster(self.access)) as cluster:
            return {each.key: each for each in listed(cluster, Keys.under(prefix.encode()))}

    def knows_times(self):
        with closing(LiveCluster(self.access)) as cluster:
            return bool(cluster.times().times_ms)


@pytest.fixture(scope="module")
def client(tmp_path_factory):
    with running(trine(tmp_path_factory.mktemp("history") / "data")) as member:
        until(Client(member).knows_times, "the member takes no mark")
        yield Client(member)


def test_a_plain_key_is_told_planned_confirmed_restored_and_logged(client):
    first = client.put("/plain/colour", b"blue")
    client.put("/plain/colour", b"red")
    client.delete("/plain/colour")
    told = client("history", "/plain/colour")
    assert re.sub("between TIME and TIME", "TIME", told.out).splitlines() == [
        f"{first}  TIME  created  /plain/colour", '    value: (none) -> "blue"',
        f"{first + 1}  TIME  changed  /plain/colour", '    value: "blue" -> "red"',
        f"{first + 2}  TIME  deleted  /plain/colour",
    ]  # fmt: skip
    for flags, answer, code in ((["--dry-run"], "y\n", 0), ([], "n\n", 1), ([], "", 1)):
        told = client("undo", "/plain/colour", *flags, stdin=answer)
        assert (told.code, client.contents("/plain/")) == (code, {})
        assert "Restore 1, in this order:\n  /plain/colour\n" in told.out
    told = client("undo", "/plain/colour", stdin="y\n")
    assert told.out.splitlines()[-2:] == [
        f"restored /plain/colour at revision {first + 3}", "Checked: 1 of 1 restored are there.",
    ]  # fmt: skip
    assert (told.code, client.contents("/plain/")[b"/plain/colour"].value) == (0, b"red")
    line = client.members[0].log_lines("trine undo has ended")[-1]
    assert (line["scope"], line["restored"], line["last-revision"]) == (
        "/plain/colour",
        1,
        first + 3,
    )
    again = client("undo", "/plain/colour")
    assert (again.code, "Already back: 1." in again.out) == (0, True)


def test_a_deleted_custom_resource_is_found_by_its_short_name(client):
    widget = "widgets.example.com/shop/w"
    client.put("namespaces/shop", value("namespaces/shop"))
    client.put(CRD, value(CRD, WIDGETS))
    before = client.put(widget, value(widget, {"size": 1}))
    client.put(widget, value(widget, {"size": 2}))
    (line,) = client("diff", "-n", "shop", f"--since-revision={before}", "-wjson").out.splitlines()
    assert {**json.loads(line), "after": 0, "by": 0} == {
        "revision": before + 1, "after": 0, "by": 0, "action": "changed", "writer": None,
        "key": key(widget).decode(), "object": widget,
        "fields": [{"path": "spec.size", "old": 1, "new": 2}],
    }  # fmt: skip
    client.put(CRD, value(CRD, WIDGETS, **MARKED))
    client.delete(widget)
    waiting = client("undo", widget, "--yes")
    assert (waiting.code, waiting.err) == (1, "trine undo: refused 1 key: see the plan.\n")
    client.delete(CRD)
    told = client("history", "wd", "w", "-n", "shop", "--limit=1")
    assert told.out.endswith(f"deleted  {widget}\n")
    assert told.err == "trine history: left out 2 earlier changes: see --limit.\n"
    told = client("undo", "crd/widgets.example.com", "--since=1h", "--yes", "--check-after=0")
    assert (told.code, told.out.splitlines()[-1]) == (0, "Checked: 2 of 2 restored are there.")
    assert client.contents("/trine/") == {}


def test_a_revert_prints_the_command_that_takes_it_back(client):
    def values():
        return {name: each.value for name, each in client.contents("/r/").items()}

    client.put("/r/changed", b"good")
    revision, good = client.put("/r/deleted", b"good"), values()
    client.put("/r/changed", b"bad")
    client.put("/r/newer", b"bad")
    client.delete("/r/deleted")
    bad = values()
    told = client("revert", "/r/", "--prefix", f"--to-revision={revision}", "--delete-newer", "-y")
    assert (told.code, values()) == (0, good)
    assert '  /r/changed\n    value: "bad" -> "good"\n' in told.out
    way_back = told.out.partition("To take this back: trine ")[2].split()
    assert f"--endpoints={client.endpoints}" in way_back
    client.put("/r/later", b"stays")
    assert (client(*way_back, "-y").code, values()) == (0, bad | {b"/r/later": b"stays"})


def test_what_a_deletion_takes_while_the_question_is_open_comes_back_too(client):
    space, settings = "namespaces/going", "configmaps/going/settings"
    client.put(space, value(space))
    client.put(settings, value(settings))
    client.put(space, value(space, **MARKED))
    words = "undo", space, "--controllers-restarted", "--check-after=0"
    line = [*kv_commands.TRINE, *words, f"--endpoints={client.endpoints}"]
    with subprocess.Popen(line, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as undo:
        assert undo.stdout.readline().startswith("Undo the deletion")
        client.delete(settings)
        assert "Checked: 2 of 2" in undo.communicate("y\n", timeout=60)[0]
    assert (undo.returncode, key(settings) in client.contents("/registry/configmaps/going/")) == (
        0,
        True,
    )


def test_a_plan_for_a_resource_follows_its_own_deletions_and_no_others(client):
    space, settings, other = "namespaces/wide", "configmaps/wide/settings", "namespaces/unwanted"
    for each in (space, settings, other):
        client.put(each, value(each))
    since = f"--since-revision={client.put(space, value(space, **MARKED)) - 1}"
    words = "undo", "namespaces", since, "--controllers-restarted", "--check-after=0"
    line = [*kv_commands.TRINE, *words, f"--endpoints={client.endpoints}"]
    with subprocess.Popen(line, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as undo:
        assert undo.stdout.readline().startswith("Undo the deletion")
        client.delete(settings, other)
        undo.communicate("y\n", timeout=60)
    there = client.contents()
    assert (undo.returncode, key(settings) in there, key(other) in there) == (0, True, False)


def test_a_deletion_that_has_taken_nothing_is_cancelled_before_the_restart(client):
    lease, space = "leases/kube-system/kube-controller-manager", "namespaces/urgent"
    client.put(lease, value(lease, {"holderIdentity": "old", "leaseDurationSeconds": 0}))
    client.put(space, value(space))
    marked = client.put(space, value(space, **MARKED))
    told = client("undo", space, "-y", "--restart-controllers", "--wait=0", "--check-after=0")
    client.delete(lease)
    assert f"restored {space} at revision {marked + 1}\nTook the Lease" in told.out


@pytest.mark.parametrize(
    ("space", "phase", "flags", "code", "policies"),
    [
        ("safe", "Bound", "--controllers-restarted", 0, ["Retain", "Delete"]),
        ("unsafe", "Bound", "", 1, ["Retain"]),
        ("released", "Released", "--controllers-restarted", 1, ["Retain"]),
        ("dry", "Bound", "--dry-run", 0, []),
        ("excluded", "Bound", "--controllers-restarted --exclude=pvc", 0, []),
    ],
)
def test_a_volume_is_retained_until_its_claim_is_safe(client, space, phase, flags, code, policies):
    claim, volume = f"persistentvolumeclaims/{space}/data", f"persistentvolumes/{space}"
    uid = json.loads(value(claim))["metadata"]["uid"]
    spec = {"claimRef": {"namespace": space, "name": "data", "uid": uid}}
    stored = json.loads(value(volume, {**spec, "persistentVolumeReclaimPolicy": "Delete"}))
    client.put(volume, json.dumps({**stored, "status": {"phase": phase}}).encode())
    for marks in ({}, MARKED):
        client.put(f"namespaces/{space}", value(f"namespaces/{space}", **marks))
        client.put(claim, value(claim, {"volumeName": space}, **marks))
    told = client("undo", f"ns/{space}", "-y", "--wait=0", "--check-after=0", *flags.split())
    written = re.findall(r'Policy: "\w+" -> "(\w+)"', client("history", volume).out)
    assert (told.code, written) == (code, policies)
    assert (f"kubectl patch {volume} " in told.err) == (policies == ["Retain"])
    assert set(re.findall(r"persistentvolumes/\w+", told.out)) <= {volume}


def test_a_plan_beyond_a_limit_writes_nothing(client):
    for name in "abc":
        client.put(f"/limited/{name}", b"x" * 4000)
    client("del", "/limited/", "--prefix")
    assert client("quota", "set", "/limited/", "9000").code == 0
    told = client("undo", "/limited/", "--prefix", "--since-revision=1", "-y")
    assert (told.code, client.contents("/limited/")) == (1, {})
    assert "the store refuses the plan" in told.err


def test_without_a_restart_owners_are_not_safe_and_an_interrupted_restart_frees_the_lease(client):
    lease, owner = "leases/kube-system/kube-controller-manager", "clusterroles/owner"
    client.put(lease, value(lease, {"holderIdentity": "old", "leaseDurationSeconds": 600}))
    client.put(owner, value(owner))
    client.put("clusterroles/owned", value("clusterroles/owned", owner=owner))
    client.delete(owner, "clusterroles/owned")
    words = "undo", owner, "--yes", "--check-after=0"

    def holder():
        return json.loads(client.contents()[key(lease)].value)["spec"]["holderIdentity"]

    with kv_commands.started(
        *kv_commands.TRINE, *words, "--restart-controllers", f"--endpoints={client.endpoints}"
    ) as first:
        until(lambda: holder() == "trine-undo", "the Lease is not taken")
        first.terminate()
        first.communicate(timeout=60)
    assert (holder(), client.contents("/registry/clusterroles/")) == ("", {})
    told = client(*words)
    assert (told.code, "the result is not safe" in told.err) == (1, True)
    assert (client(*words).code, client(*words, "--controllers-restarted").code) == (1, 0)


@pytest.mark.slow
def test_time_and_memory_of_an_undo_grow_no_faster_than_its_plan(client):
    costs = []
    for count in (1_000, 10_000):
        space, labels = f"namespaces/n{count}", [f"configmaps/n{count}/{n}" for n in range(count)]
        client.put(space, value(space))
        with connected(client.access, client.endpoints) as member:
            for at in range(0, count, 100):
                puts = (
                    pb.PutRequest(key=key(one), value=value(one, {"x": "x" * 4000}))
                    for one in labels[at : at + 100]
                )
                member.ask_each("KV/Put", [each.SerializeToString() for each in puts], bytes)
        client.delete(space)
        client("del", f"/registry/configmaps/n{count}/", "--prefix")
        words = "undo", space, "-y", "--check-after=0", f"--endpoints={client.endpoints}"
        with subprocess.Popen([*kv_commands.TRINE, *words], stdout=subprocess.PIPE) as undo:
            assert f"Checked: {count + 1:,} of {count + 1:,}" in undo.stdout.read().decode()
            usage = os.wait4(undo.pid, 0)[2]
        costs.append((usage.ru_utime + usage.ru_stime, usage.ru_maxrss / 1024))
        print(f"\n{count} objects: {costs[-1][0]:.1f} s of CPU, {costs[-1][1]:.0f} MiB")
    assert all(large < 12 * small for small, large in zip(*costs, strict=True))


def test_a_key_that_looks_like_an_object_is_a_key_if_the_member_has_it(client):
    client("put", "jobs/7", "x")
    assert "created  jobs/7\n" in client("history", "jobs/7").out
    assert "Its key is /registry/jobs/default/8." in client("history", "jobs/8").err


@pytest.mark.parametrize(
    ("words", "code", "sentence"),
    [
        ("history", 2, "name an object or a key"),
        ("history a b c", 2, "not 3 words"),
        ("history /a -n b", 2, "without --namespace"),
        ("history confgmap/a -n b", 2, "did you mean configmap?"),
        ("history confgmap/a", 1, "did you mean configmap?"),
        ("history /never/", 1, "add --prefix"),
        ("diff -n shop", 2, "say since when"),
        ("diff --since soon", 2, "'soon' is no time"),
        ("diff --since 2999-01-01T00:00:00Z", 2, "is in the future"),
        ("diff --since 1m --since-revision 1", 2, "exclude each other"),
        ("revert /a", 2, "say to when"),
        ("revert /a --to-revision 99999", 1, "is in the future"),
        ("undo ns/a -l a=(", 2, "is no selector"),
        ("undo ns/a --release web", 2, "give only its namespace"),
        ("undo", 2, "name what was deleted"),
        ("undo secrets", 2, "say since when"),
        ("undo ns/never", 1, "there is no deletion of namespaces/never"),
        ("undo ns/a --check-after=soon", 2, "give a duration"),
    ],
)
def test_words_that_cannot_be_followed_get_a_sentence(client, words, code, sentence):
    told = client(*words.split())
    assert (told.code, told.out) == (code, "")
    assert sentence in told.err


def test_after_a_restart_times_are_not_made_up_and_a_compaction_is_named(tmp_path):
    with running(trine(tmp_path / "data")) as member:
        client = Client(member)
        client.put("/k", b"v")
        client.delete("/k")
        member.stop()
        member.start()
        until(client.knows_times, "the member takes no mark")
        assert client("history", "/k").out.splitlines()[-1] == "3  before TIME  deleted  /k"
        assert "of that time is not known" in client("diff", "--since=1h").err
        told = client("undo", "/k", "--since=1h", "--yes")
        assert (told.code, client.contents()) == (1, {})
        assert "give --since-revision 1 instead" in told.err
        client.ask("KV/Compact", pb.CompactionRequest(revision=3))
        told = client("undo", "/k", "--yes")
        assert told.code == 1
        assert "before revision 3 (before TIME) is compacted; if there is an archive" in told.err
        assert "is compacted; if there is an archive" in client("history", "/never").err


def test_the_archive_has_what_a_compaction_and_a_restart_took(tmp_path):
    backups = f"--backup-dir={tmp_path / 'backups'}"
    with running(trine(tmp_path / "data", backups, *ARCHIVE)) as member:
        client = Client(member)

        def is_archived(revision):
            fetch = "backup", "fetch", backups, f"--revision={revision}"
            return command.trine(*fetch, str(tmp_path / f"{revision}.db")).code == 0

        revision = client.put("/other", b"")
        until(lambda: is_archived(revision), "the archive does not begin")
        client.put("/k", b"v")
        client.delete("/k")
        revision = client.put("/other", b"")
        until(lambda: is_archived(revision), "the archive does not go on")
        client.ask("KV/Compact", pb.CompactionRequest(revision=revision))
        member.stop()
        member.start()
        assert client("undo", "/k", "--yes", "--backup-dir=").code == 1
        assert client("undo", "/k", "--since=1h", "--yes").code == 0
        told = client("history", "/k", backups)
        lines = re.sub("between TIME and TIME", "TIME", told.out).splitlines()
        assert lines[:3] == [
            "3  TIME  created  /k",
            '    value: (none) -> "v"',
            "4  TIME  deleted  /k",
        ]
        assert lines[3].endswith("created  /k")


def test_an_archive_that_another_member_has_continued_is_not_trusted_with_yes(tmp_path):
    backups = f"--backup-dir={tmp_path / 'backups'}"
    with running(trine(tmp_path / "data", backups, *ARCHIVE)) as member:
        client = Client(member)
        client.put("/k", b"old")
        fetch = "backup", "fetch", backups, "--revision=2", str(tmp_path / "fetched.db")
        until(lambda: command.trine(*fetch).code == 0, "the archive does not begin")
        member.stop()
        member.start("--backup-changes=0")
        client.put("/k", b"new")
        client.delete("/k")
        client.ask("KV/Compact", pb.CompactionRequest(revision=client.put("/other", b"")))
        told = client("undo", "/k", "--yes")
        assert (told.code, client.contents("/k")) == (1, {})
        assert "comes back as it was at revision 2" in told.out
        assert "the one that writes the archive" in told.err
        assert client("undo", "/k", "--yes", "--since-revision=2").code == 0
        for name in ("undo", "history"):
            assert "but one may lie in the revisions 3 to 5" in client(name, "/unseen").err
        assert "the nearest is --to-revision 2" in client("revert", "/k", "--to-revision=3").err
        (tmp_path / "empty").mkdir()
        told = client("undo", "/never", f"--backup-dir={tmp_path}/empty")
        assert "the one that writes the archive" in told.err


def test_with_users_only_root_may_undo_and_others_read_what_they_may(tmp_path, etcdctl):
    with running(trine(tmp_path / "data", "--bcrypt-cost=4")) as member:
        client = Client(member)
        client.put("/app/k", b"v")
        client.delete("/app/k")
        for words in (
            "user add root:pw", "user grant-role root root", "user add ann:pw", "role add app",
            "role grant-permission app --prefix readwrite /app/", "user grant-role ann app",
            "auth enable",
        ):  # fmt: skip
            line = [etcdctl, f"--endpoints={member.endpoint}", "--command-timeout=60s"]
            subprocess.run([*line, *words.split()], check=True, capture_output=True)
        for login in ([], ["--user=ann:pw"]):
            told = client("undo", "/app/k", "--yes", *login)
            assert (told.code, told.out, "only root may undo" in told.err) == (1, "", True)
        told = client("history", "/app/k", "--user=ann:pw")
        assert told.out.endswith("3  time unknown  deleted  /app/k\n")
        assert "permission denied" in client("history", "/other", "--user=ann:pw").err
        assert client("undo", "/app/k", "--yes", "--user=root:pw").code == 0


def test_on_etcd_all_works_by_revision(tmp_path, etcd_binary):
    with running(etcd(etcd_binary, tmp_path / "data")) as member:
        client = Client(member)
        client.ask("KV/Compact", pb.CompactionRequest(revision=client.put("/k", b"v")))
        client.delete("/k")
        client.put("/other", b"")
        told = client("undo", "/k", "--yes")
        assert (told.code, client.contents()[b"/k"].value) == (0, b"v")
        assert "it knows no times" in told.err
        assert "the plan is written key by key" in told.out


@pytest.mark.parametrize("victim", ["command", "leader"])
def test_a_second_run_finishes_an_undo_after_kill_9(tmp_path, etcdctl, victim):
    cluster = Cluster.of(tmp_path, etcdctl, 3)
    # Long names: the command blocks on its output, unless the test reads it.
    names = [b"/app/%0900d" % number for number in range(150)]
    try:
        cluster.start()
        leader = cluster.leader()
        client = Client(leader, *(each for each in cluster.members if each is not leader))
        until(client.knows_times, "the leader takes no mark")
        with connected(client.access, leader.endpoint) as member:
            puts = (pb.PutRequest(key=each, value=each).SerializeToString() for each in names)
            member.ask_each("KV/Put", puts, bytes)
        client("del", "/app/", "--prefix")
        words = "undo", "/app/", "--prefix", "--since=1h", "--yes", "--key-by-key"
        with kv_commands.started(
            *kv_commands.TRINE, *words, f"--endpoints={client.endpoints}"
        ) as first:
            while not (line := first.stdout.readline()).startswith(b"restored"):
                assert line, first.stderr.read()
            (first if victim == "command" else leader).kill()
            assert 0 < len(client.contents("/app/")) < len(names)
            if victim == "leader":
                _, errors = first.communicate(timeout=120)
                assert first.returncode == 0, errors
        told = client(*words)
        assert (told.code, "was interrupted" in told.out) == (0, victim == "command")
        found = client.contents()
        assert {name: each.value for name, each in found.items()} == {name: name for name in names}
        assert len({each.revision for each in found.values()}) == len(names)
    finally:
        cluster.kill()
