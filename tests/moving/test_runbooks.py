"""etcd's runbooks for a disaster work on members of Trine."""

import subprocess

from tests.support.clusters import Cluster, running


def test_an_exchanged_folder_is_served_and_a_forced_cluster_is_made_once(
    etcdctl, etcdutl, tmp_path
) -> None:
    cluster, backup = Cluster.of(tmp_path, etcdctl, 3), tmp_path / "backup.db"
    urls = {f"m{at}": f"http://127.0.0.1:{port}" for at, port in enumerate(cluster.peer_ports, 1)}
    first = cluster.members[0]
    with running(cluster):
        cluster.ctl(first, "put", "k", "good")
        cluster.ctl(first, "snapshot", "save", str(backup))
        cluster.ctl(first, "put", "k", "bad")
        cluster.kill()
        for name, url in urls.items():
            subprocess.run(
                [etcdutl, "snapshot", "restore", backup, f"--data-dir={tmp_path}/new-{name}",
                 f"--name={name}", f"--initial-advertise-peer-urls={url}",
                 f"--initial-cluster={','.join(map('='.join, urls.items()))}"],
                check=True, capture_output=True,
            )  # fmt: skip
            (tmp_path / name / "member").unlink()
            (tmp_path / f"new-{name}/member").rename(tmp_path / name / "member")
        cluster.start()
        assert {cluster.ctl(each, "get", "k") for each in cluster.members} == {"k\ngood\n"}
        assert len(list(tmp_path.glob("m?/before-takeover-*/state-1.db"))) == 3
        cluster.kill()
        defrag = [etcdutl, "defrag", f"--data-dir={tmp_path}/m1"]
        assert subprocess.run(defrag, capture_output=True, check=False, timeout=60).returncode

        first.start("--force-new-cluster")
        assert cluster.ctl(first, "get", "k") == "k\ngood\n"
        cluster.ctl(first, "member", "add", "m2", "--learner", f"--peer-urls={urls['m2']}")
        first.kill()
        first.start("--force-new-cluster")
        assert len(cluster.ctl(first, "member", "list").splitlines()) == 2
