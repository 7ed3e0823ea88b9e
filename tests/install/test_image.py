"""The image, run as an engine would run it: by its own settings, and by kubeadm's manifest."""

import json
import os
import shlex
import shutil
import signal
import subprocess
from contextlib import contextmanager

import pytest
import yaml

from server.version import TRINE_VERSION
from tests.install.machines import OWN_PROCESSES, get, new_machine, other_ports, process_one
from tests.support.sources import CHECKOUT
from tests.support.waiting import PATIENCE_S, until

pytestmark = pytest.mark.slow
IMAGE = f"localhost/trine:{TRINE_VERSION}"


@pytest.fixture(scope="module")
def bundle(built, tmp_path_factory):
    directory = tmp_path_factory.mktemp("image")
    subprocess.run(["tar", "-xf", built.out / "trine-image.tar"], cwd=directory, check=True)
    subprocess.run(["umoci", "unpack", f"--image=.:{IMAGE}", "bundle"], cwd=directory, check=True)
    return directory / "bundle"


@contextmanager
def container(bundle, network, *, user, mounts, variables, command=()):
    """Run the image on a read-only root, without capabilities. SIGTERM must end it with code 0."""
    process = json.loads((bundle / "config.json").read_text())["process"]
    steps = [["mount", "--bind", "rootfs", "rootfs"]]
    for target, source in mounts.items():
        steps += [["mount", "--mkdir", "--bind", str(source), f"rootfs{target}"]]
    steps += [
        ["mount", "-t", "proc", "proc", "rootfs/proc"],
        ["mount", "-t", "tmpfs", "-o", "mode=755", "tmpfs", "rootfs/dev"],
        ["cp", "-a", "/dev/null", "/dev/urandom", "rootfs/dev"],
        ["mount", "-o", "remount,bind,ro", "rootfs"],
        [
            *("exec", "chroot", "rootfs", "setpriv", f"--reuid={user}", f"--regid={user}"),
            *("--clear-groups", "--no-new-privs", "--bounding-set=-all", "--inh-caps=-all"),
            *("env", "-i", f"--chdir={process['cwd']}", *process["env"], *variables),
            *(command or process["args"]),
        ],
    ]
    script = "\n".join(map(shlex.join, steps))
    outside = [*network.entering(0), *OWN_PROCESSES, "sh", "-ec", script]
    with subprocess.Popen(outside, cwd=bundle) as engine:
        try:
            yield
            os.kill(process_one(engine), signal.SIGTERM)
            assert engine.wait(PATIENCE_S) == 0
        finally:
            engine.kill()


def test_any_user_serves_and_takes_backups_on_a_read_only_root(bundle, network, tmp_path):
    volume = shutil.copytree(bundle / "rootfs/var/lib/trine", tmp_path / "volume")
    variables = ["ETCD_LISTEN_CLIENT_URLS=http://127.0.0.1:12379", "TRINE_BACKUP_DIR=backups"]
    variables += ["TRINE_BACKUP_SCHEDULE=*/5 * * * * *"]
    mounts = {"/var/lib/trine": volume}
    with container(bundle, network, user=54321, mounts=mounts, variables=variables):
        until(lambda: get(network, 0, 12379, "/readyz"), "it is not ready")
        assert get(network, 0, 12379, "/v3/kv/put", b'{"key": "aaaa", "value": "bbbb"}')
        until(lambda: any(volume.glob("backups/*-r2-*.db")), "no backup has the put")
    assert (volume / "data").stat().st_uid == 54321


@pytest.mark.peer
@pytest.mark.skipif("TRINE_KUBEADM" not in os.environ, reason="TRINE_KUBEADM names no kubeadm")
def test_the_manifest_that_kubeadm_writes_runs_in_the_image(built, bundle, network, tmp_path):
    with new_machine(built.clean_root, tmp_path / "node", network.entering(0)) as node:
        shutil.copy(os.environ["TRINE_KUBEADM"], node.root / "usr/bin/kubeadm")
        patches = CHECKOUT / ".ci/packaging/kubeadm/patches"
        shutil.copytree(patches, node.root / "etc/kubernetes/patches")
        # With these kubeadm asks no server for a version, and looks for no runtime.
        documents = [
            {
                "kind": "InitConfiguration",
                "localAPIEndpoint": {"advertiseAddress": network.address(0)},
                "patches": {"directory": "/etc/kubernetes/patches"},
                "nodeRegistration": {"name": "node", "criSocket": "unix:///absent.sock"},
            },
            {
                "kind": "ClusterConfiguration",
                "kubernetesVersion": node.run("kubeadm version -o short").strip(),
            },
        ]
        versioned = [{"apiVersion": "kubeadm.k8s.io/v1beta4", **each} for each in documents]
        (node.root / "root/init.yaml").write_text(yaml.dump_all(versioned))
        for name in ("ca", "server", "peer"):
            node.run(f"kubeadm init phase certs etcd-{name} --config init.yaml")
        node.run("kubeadm init phase etcd local --config init.yaml")
        node.run("mkdir /var/backups/trine")
    files = tmp_path / "node/upper"
    manifest = other_ports((files / "etc/kubernetes/manifests/etcd.yaml").read_text())
    pod = yaml.safe_load(manifest)["spec"]
    (etcd,) = pod["containers"]
    assert etcd["image"] == IMAGE
    volumes = {each["name"]: f"{files}{each['hostPath']['path']}" for each in pod["volumes"]}
    os.makedirs(volumes["control"], exist_ok=True)
    probes = [etcd[f"{kind}Probe"]["httpGet"] for kind in ("startup", "liveness", "readiness")]
    with container(
        bundle,
        network,
        user=etcd["securityContext"]["runAsUser"],
        mounts={each["mountPath"]: volumes[each["name"]] for each in etcd["volumeMounts"]},
        variables=[f"{each['name']}={each['value']}" for each in etcd["env"]],
        command=etcd["command"],
    ):
        until(lambda: all(get(network, 0, 12381, each["path"]) for each in probes), "a probe fails")
        until(lambda: any(files.glob("var/backups/trine/*.db")), "there is no backup")


def test_the_image_lacks_no_update_of_debian(bundle, network, tmp_path):
    with new_machine(bundle / "rootfs", tmp_path / "a", network.entering(0)) as machine:
        shutil.copy("/etc/resolv.conf", machine.root / "etc")
        machine.run("mknod -m 666 /dev/null c 1 3")
        fetched = machine.run("apt-get update --error-on=any")
        assert ("-security" in fetched, "-updates" in fetched) == (True, True)
        assert "\nInst " not in machine.run("apt-get --simulate dist-upgrade")
