"""Restores of real members, with the slips of an operator's worst day."""

import json
import os
import shutil
import subprocess
import sys

import pytest

from server.configuration.arguments import ConfigFileError
from server.configuration.finding import manifest_settings, member_settings
from tests.released.checkout import lay_out
from tests.support import members
from tests.support.certificates import Authority
from tests.support.clusters import SERVING, Cluster, running
from tests.support.command import Told, trine
from tests.support.token_clusters import Machine
from tests.support.waiting import until


@pytest.fixture
def backup(tmp_path) -> str:
    return str(tmp_path / "backup.db")


@pytest.fixture
def stopped(tmp_path, etcdctl, backup):
    """Three stopped members. Their backup has the key `kept`, and lacks `late`."""
    with running(Cluster.of(tmp_path, etcdctl, 3)) as cluster:
        for words in (("put", "kept", "v"), ("snapshot", "save", backup), ("put", "late", "v")):
            cluster.ctl(cluster.members[0], *words)
        stop(*cluster.members)
        yield cluster


@pytest.fixture
def lone(tmp_path, backup):
    """A stopped member without TLS, which has made the backup."""
    with members.running(members.trine(tmp_path / "lone")) as member:
        assert trine("snapshot", "save", backup, f"--endpoints={member.url}").code == 0
        member.stop()
        yield member


def stop(*running_ones) -> None:
    for member in running_ones:
        assert member.stop() == 0


def start(some, *flags: str) -> None:
    for member in some:
        member.start(*flags, wait=False)


def flags_of(member) -> list[str]:
    return [word for word in member._command if word.startswith("--")]


def restore(member, *words: str) -> Told:
    return trine("restore", *flags_of(member), *words, "--yes")


def refusal(member, *flags: str) -> str:
    member.start(*flags, wait=False)
    assert member.wait_ended() == 1
    return member.log_lines("cannot start")[-1]["reason"]


def wait_keys(cluster, member, *keys: str) -> None:
    def has_them() -> bool:
        assert member.is_running(), member.log_text()[-3000:]
        try:
            return cluster.ctl(member, "get", "", "--prefix", "--keys-only").split() == [*keys]
        except subprocess.CalledProcessError:
            return False

    until(has_them, f"{member.directory} does not serve {keys}")


def exchange_etcds_folder(etcdutl, member, backup: str) -> None:
    new = member.directory.with_suffix(".new")
    names = [each for each in flags_of(member) if each.startswith(("--name", "--initial"))]
    command = [etcdutl, "snapshot", "restore", backup, f"--data-dir={new}", *names]
    subprocess.run(command, check=True, capture_output=True)
    (member.directory / "member").rename(new / "old")
    (new / "member").rename(member.directory / "member")


def write_pod(path, flags, mounts) -> str:
    mounted = [{"name": inside, "mountPath": inside} for inside in mounts]
    volumes = [{"name": at, "hostPath": {"path": str(host)}} for at, host in mounts.items()]
    container = {"name": "etcd", "command": ["etcd", *flags], "volumeMounts": mounted}
    path.write_text(json.dumps({"spec": {"containers": [container], "volumes": volumes}}))
    return str(path)


def test_a_second_restore_of_the_same_data_waits_for_all_to_stop(stopped, backup) -> None:
    first, second, late = stopped.members
    # A member may be restored while those before it run already.
    for member in (first, second):
        assert restore(member, backup).code == 0
        member.start(wait=False)
    wait_keys(stopped, first, "kept")
    assert restore(late, backup).code == 0
    late.start(wait=False)
    stopped.ctl(first, "put", "between", "v")
    wait_keys(stopped, late, "between", "kept")
    stop(first, second)
    alone = f"--members=m1=http://127.0.0.1:{stopped.peer_ports[0]}"
    for words in ((backup,), (backup, alone)):
        assert "runs with other data" in restore(first, *words).err
    stop(late)
    for member in stopped.members:
        assert "This data was restored before" in restore(member, backup).out
    start(stopped.members)
    wait_keys(stopped, late, "kept")


def test_members_on_new_disks_do_not_each_become_a_cluster(stopped, backup) -> None:
    first, second, _ = stopped.members
    for member in stopped.members:
        shutil.rmtree(member.directory)
    bare = ("restore", backup, f"--data-dir={second.directory}", "--yes")
    assert "nothing tells which of them this is" in trine(*bare).err
    assert trine(*bare, "--members=default=http://localhost:2380").code == 0
    assert "run trine restore again" in refusal(second)
    for member in stopped.members:
        assert restore(member, backup).code == 0
    start(stopped.members)
    wait_keys(stopped, first, "kept")
    stopped.ctl(first, "put", "new", "v")
    wait_keys(stopped, second, "kept", "new")


@pytest.mark.slow
def test_a_first_member_that_began_anew_is_restored_with_the_others(stopped, backup) -> None:
    first, second, _ = stopped.members
    shutil.rmtree(first.directory)
    stale = f"--initial-cluster=m1=http://127.0.0.1:{stopped.peer_ports[0]}"
    first.start(stale)  # As kubelet does, before the operator arrives.
    wait_keys(stopped, first)
    stop(first)
    assert (restore(first, backup, stale).code, restore(second, backup).code) == (0, 0)
    first.start(stale, wait=False)
    second.start(wait=False)
    wait_keys(stopped, second, "kept")


@pytest.mark.slow
def test_a_first_try_on_a_new_disk_does_not_fix_the_members(stopped, backup) -> None:
    first = stopped.members[0]
    shutil.rmtree(first.directory)
    assert (
        restore(first, backup, f"--members=m1=http://127.0.0.1:{stopped.peer_ports[0]}").code == 0
    )
    assert "m3 at" in restore(first, backup).out


@pytest.mark.slow
def test_a_repeat_that_left_a_member_out_names_its_remedy(stopped, backup) -> None:
    first, _, forgotten = stopped.members
    assert [restore(each, backup).code for each in stopped.members] == [0, 0, 0]
    stopped.start()
    stopped.ctl(first, "put", "between", "v")
    wait_keys(stopped, forgotten, "between", "kept")
    stop(*stopped.members)
    assert restore(first, backup).code == 0
    first.log.write_text("")
    start([forgotten, first])
    until(lambda: "left out of the restore" in first.log_text(), "its log has no remedy")
    assert "left out of a restore" in trine("doctor", f"--endpoints={first.url}").out
    stop(forgotten, first)
    assert [restore(each, backup).code for each in stopped.members] == [0, 0, 0]
    start(stopped.members)
    wait_keys(stopped, forgotten, "kept")


@pytest.mark.slow
def test_members_with_tls_are_seen_to_run_without_certificates(tmp_path, etcdctl, backup) -> None:
    authority = Authority(tmp_path)
    files = authority.issue("peer", "127.0.0.1")
    tls = [f"--peer-cert-file={files.cert_file}", f"--peer-key-file={files.key_file}"]
    tls += [f"--peer-trusted-ca-file={authority.ca_file}", "--peer-client-cert-auth"]
    with running(Cluster.of(tmp_path, etcdctl, 2, *tls, scheme="https")) as cluster:
        first, second = cluster.members
        cluster.ctl(first, "snapshot", "save", backup)
        bare = ("restore", backup, f"--data-dir={first.directory}", "--yes")
        stop(first)
        assert "runs: stop all members" in trine(*bare).err
        stop(second)
        assert trine(*bare).code == 0


@pytest.mark.slow
def test_etcds_folder_that_0_2_0_left_is_told_from_a_restore(
    tmp_path, etcdctl, etcdutl, lone, backup
) -> None:
    one, later = Cluster(tmp_path, etcdctl), str(tmp_path / "later.db")
    shutil.rmtree(lone.directory)
    command = [etcdutl, "snapshot", "restore", backup, f"--data-dir={lone.directory}"]
    subprocess.run(command, check=True, capture_output=True)
    lone.checkout = lay_out(tmp_path / "release", "0.2.0")
    lone.start()
    for words in (("put", "kept", "v"), ("snapshot", "save", later), ("put", "late", "v")):
        one.ctl(lone, *words)
    stop(lone)
    with members.running(members.trine(shutil.copytree(lone.directory, tmp_path / "up"))) as up:
        wait_keys(one, up, "kept", "late")
        assert (up.directory / "member").is_file()
    lone.checkout = members.CHECKOUT
    exchange_etcds_folder(etcdutl, lone, later)
    assert f"To serve it, delete {lone.directory}/took-over" in refusal(lone)
    (lone.directory / "took-over").unlink()
    lone.start()
    wait_keys(one, lone, "kept")


@pytest.mark.slow
def test_a_pod_that_lost_its_volume_and_starts_first_joins_the_others(stopped, tmp_path) -> None:
    lost, *others = stopped.members
    flags = [f"--backup-dir={tmp_path}/backups", "--backup-schedule=@daily"]
    for count, more in enumerate(((), ("--restore=latest",)), 1):
        start(stopped.members, *flags, *more)
        until(lambda n=count: len([*tmp_path.glob("backups/trine-*.db")]) == n, "no backup")
        for member in stopped.members:
            member.wait_ready()
        stopped.ctl(lost, "put", f"run{count}", "v")
        stop(*stopped.members)
    shutil.rmtree(lost.directory)
    start([lost], *flags, "--restore=latest")
    until((lost.directory / "format").exists, "it does not restore")
    start(others, *flags, "--restore=latest")
    wait_keys(stopped, lost, "kept", "late", "run2")


@pytest.mark.slow
def test_one_members_old_data_takes_the_restore_of_a_cluster_back(stopped, backup) -> None:
    for member in stopped.members:
        assert restore(member, backup).code == 0
    (old,) = stopped.members[0].directory.glob("before-restore-*")
    for member in stopped.members:
        assert f"Copy {old} to the other members" in restore(member, str(old)).out
    start(stopped.members)
    wait_keys(stopped, stopped.members[2], "kept", "late")


@pytest.mark.slow
def test_a_forgotten_force_new_cluster_splits_no_restore(stopped, backup, etcdutl) -> None:
    first = stopped.members[0]
    first.start("--force-new-cluster")
    stop(first)
    for member in stopped.members:
        exchange_etcds_folder(etcdutl, member, backup)
    assert "remove --force-new-cluster" in refusal(first, "--force-new-cluster")
    start(stopped.members)
    wait_keys(stopped, first, "kept")


@pytest.mark.slow
def test_an_exchanged_folder_keeps_the_protection(lone, backup, etcdutl, tmp_path) -> None:
    files, url = Authority(tmp_path).issue("s", "127.0.0.1"), f"https://{lone.endpoint}"
    tls = [f"--cert-file={files.cert_file}", f"--key-file={files.key_file}"]
    start([lone], *tls, f"--listen-client-urls={url}", f"--advertise-client-urls={url}")
    until(lambda: len(lone.log_lines(SERVING)) == 2, "it does not serve")
    stop(lone)
    exchange_etcds_folder(etcdutl, lone, backup)
    assert "was served only with TLS" in refusal(lone)


@pytest.mark.slow
def test_a_killed_restore_by_manifest_is_repeated_once(lone, backup, tmp_path) -> None:
    shutil.rmtree(lone.directory)
    setting = "--restore=/pod/gone.db"
    flags = ["--data-dir=/pod/lone", f"--listen-client-urls={lone.url}", setting]
    flags.append(f"--advertise-client-urls={lone.url}")
    pod = write_pod(tmp_path / "etcd.yaml", flags, {"/pod": tmp_path})
    words = ["restore", backup, "--manifest", pod]
    command = [sys.executable, "-m", "server.main", *words]
    with subprocess.Popen(command, stdin=subprocess.PIPE, cwd=members.CHECKOUT) as asking:
        until((lone.directory / "restoring/format").exists, "it stages nothing")
        asking.kill()
    lone.start(wait=False)
    assert (lone.wait_ended(), "run the same command again" in lone.log_text()) == (2, True)
    assert trine(*words, "--yes").code == 0
    lone.start(setting)
    assert "--restore has taken effect before" in lone.log_text()


@pytest.mark.slow
@pytest.mark.skipif(os.geteuid() != 0, reason="only root changes owners")
def test_the_members_user_owns_the_note_of_a_restore_by_root(lone, backup) -> None:
    os.chown(lone.directory / "format", 1234, 1234)
    assert restore(lone, backup).code == 0
    assert lone.directory.with_suffix(".restored").stat().st_uid == 1234


def test_a_member_with_tokens_learns_that_it_has_lost_its_certificates(tmp_path, backup) -> None:
    assert "has lost the folder trine-certs" in restore(Machine(tmp_path / "m"), backup).err


def test_no_directory_is_restored_that_the_member_does_not_use(tmp_path, monkeypatch) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setitem(member_settings.__kwdefaults__, "usual", ("./etcd.yaml", "trine.yaml"))
    assert "found no member" in trine("restore", "backup.db", "--yes").err
    (tmp_path / "trine.yaml").write_text("data-dir: packaged\n")
    (tmp_path / "pki/etcd").mkdir(parents=True)
    (tmp_path / "pki/etcd/peer.crt").touch()
    assert "give --manifest" in trine("restore", "backup.db", "--yes").err
    pod = write_pod(tmp_path / "moved.yaml", ["--data-dir=/etcd-new"], {"/etcd": tmp_path})
    with pytest.raises(ConfigFileError, match="on no hostPath volume"):
        manifest_settings(pod)
