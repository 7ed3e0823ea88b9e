"""Trine as the etcd of a kubeadm node, by the commands of INSTALL and MOVING.

The node has no add-ons, and an upgrade goes to the version of Kubernetes that already runs.
"""

import json
import re
from pathlib import Path

from server.version import TRINE_VERSION
from tests.install.guest.disk import ADDRESS, INSIDE, KUBERNETES
from tests.install.guest.steps import RELEASE_CHECK, step
from tests.install.machines import blocks
from tests.support.charts import build_chart
from tests.support.programs import HELM
from tests.support.sources import CHECKOUT

pytestmark = RELEASE_CHECK
TRINE, ETCD = f"localhost/trine:{TRINE_VERSION}", "localhost/etcd:3.6.5-0"
PKI = "/etc/kubernetes/pki/etcd"
CLIENT = f"{PKI}/healthcheck-client"
TLS = f"--cacert {PKI}/ca.crt --cert {CLIENT}.crt --key {CLIENT}.key"
ACCESS = f"--endpoints https://127.0.0.1:2379 {TLS}"
INIT_FLAGS = (
    f"--kubernetes-version v{KUBERNETES} --image-repository localhost "
    "--ignore-preflight-errors NumCPU --skip-phases addon --skip-token-print"
)
NO_ADD_ONS = (
    "--skip-phases addon --ignore-preflight-errors CoreDNSUnsupportedPlugins,CoreDNSMigration"
)
# kubeadm would wait five minutes for an etcd that does not start.
IMPATIENT_UPGRADE = f"""
cat >upgrade.yaml <<END
apiVersion: kubeadm.k8s.io/v1beta4
kind: UpgradeConfiguration
apply: {{kubernetesVersion: v{KUBERNETES}, forceUpgrade: true, skipPhases: [preflight, addon]}}
timeouts: {{upgradeManifests: 45s}}
END
"""


@step(begins=None, leaves="node")
def test_a_node_has_the_images_of_kubernetes(guest, base):
    guest.run("systemctl enable --now containerd; systemctl enable kubelet")
    guest.send("/run/given", base.images)
    guest.run('for each in /run/given/images/*; do ctr -n k8s.io images import "$each"; done')
    guest.run("rm -r /run/given")
    assert ETCD in guest.run("ctr -n k8s.io images list --quiet").split()
    assert sorted(guest.run("ls /sys/class/net").split()) == ["eth0", "lo"]
    assert "dummy" in guest.run("ip -details link show eth0")


@step(begins="node", leaves="on-trine")
def test_kubeadm_init_starts_a_control_plane_on_trine(guest, built):
    send_image_and_patch(guest, built)
    guest.run(offline(blocks("kubeadm")[0]))
    assert_serves(guest, TRINE)


@step(begins="on-trine", leaves="with-pod")
def test_a_pod_runs_and_trine_passes_its_probes(guest):
    guest.run("kubectl taint node a node-role.kubernetes.io/control-plane-")
    guest.until("kubectl get serviceaccount default")
    guest.run("kubectl run first --image localhost/pause:3.10.1")
    guest.run("kubectl wait pod first --for condition=Ready --timeout 180s")
    guest.run("kubectl -n kube-system wait pod etcd-a --for condition=Ready --timeout 60s")
    assert etcd_pod(guest)["status"]["containerStatuses"][0]["restartCount"] == 0
    guest.run("kubectl create configmap before")


@step(begins="with-pod")
def test_helm_installs_the_chart_under_the_restricted_profile(guest, tmp_path):
    """Not run yet. One member, since the node has no DNS."""
    volume = {
        "apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": "chart"},
        "spec": {"capacity": {"storage": "8Gi"}, "accessModes": ["ReadWriteOnce"],
                 "hostPath": {"path": "/srv/chart"}},
    }  # fmt: skip
    guest.send("/root", HELM.path(), Path(build_chart(tmp_path)))
    guest.run("install -d -o 65532 -g 65532 /srv/chart")
    guest.run(f"echo '{json.dumps(volume)}' | kubectl create -f -")
    guest.run("kubectl label namespace default pod-security.kubernetes.io/enforce=restricted")
    guest.run(
        "/root/helm --kubeconfig /etc/kubernetes/admin.conf install trine /root/trine-chart.tgz "
        "--set replicas=1,resources.requests.cpu=10m,resources.requests.memory=128Mi "
        "--wait --timeout 10m"
    )
    pod = json.loads(guest.run("kubectl get pod trine-0 -o json"))
    (status,) = pod["status"]["containerStatuses"]
    assert (status["ready"], status["restartCount"]) == (True, 0)


@step(begins="with-pod", leaves="examined")
def test_the_commands_for_kubectl_exec_work(guest):
    verify, diagnose = blocks("kubeadm")[2].splitlines()
    guest.until("ls /var/backups/trine/*.db")
    guest.run(verify)
    inside = verify.partition(" trine ")[0]
    query = "SELECT name FROM kine WHERE name LIKE '/registry/pods/default/%' LIMIT 1"
    assert "/registry/pods/default/first" in guest.run(f'{inside} trine sql "{query}"')
    doctor = guest.attempt(diagnose)
    # It finds an emulated disk slow, and backups beside the data.
    assert doctor.code in (0, 1), doctor
    assert "Last backup" in doctor.out, doctor


@step(begins="examined", leaves="rolled-back")
def test_an_upgrade_without_the_patch_fails_and_trine_comes_back(guest):
    fail_to_upgrade(guest)
    assert_serves(guest, TRINE, "before")
    guest.run("kubectl wait pod first --for condition=Ready --timeout 60s")


@step(begins="rolled-back")
def test_a_reset_removes_the_data_and_leaves_the_backups(guest):
    guest.run("kubeadm reset --force")
    assert guest.run("ls -A /var/lib/etcd") == ""
    guest.run("ls /var/backups/trine/*.db")


@step(begins="with-pod")
def test_an_upgrade_with_the_patch_replaces_the_pod(guest):
    newer = "localhost/trine:9.0.0"
    guest.run(f"ctr -n k8s.io images tag {TRINE} {newer}")
    guest.run(f"sed -i 's|{TRINE}|{newer}|' /etc/kubernetes/patches/etcd.yaml")
    patches = "--patches /etc/kubernetes/patches"
    told = guest.run(f"kubeadm upgrade apply v{KUBERNETES} --yes {patches} {NO_ADD_ONS}")
    assert 'Component "etcd" upgraded successfully' in told
    assert_serves(guest, newer, "before")


@step(begins="node", leaves="on-etcd")
def test_kubeadm_init_starts_a_control_plane_on_etcd(guest):
    guest.run(offline("kubeadm init"))
    assert_serves(guest, ETCD)
    guest.run("kubectl create configmap on-etcd")


@step(begins="on-etcd", leaves="ready-to-move")
def test_package_and_image_are_installed_beside_etcd(guest, built):
    send_image_and_patch(guest, built)
    guest.send("/root", built.out / "trine.deb")
    guest.run(blocks("Debian package")[0])
    guest.run(blocks("kubeadm")[0].partition("kubeadm init")[0])
    assert_serves(guest, ETCD, "on-etcd")


@step(begins="ready-to-move", leaves="moved")
def test_the_walkthrough_moves_a_control_plane_from_etcd(guest):
    move, start, _ = walkthrough()
    with_writes(guest, f"echo | {move}\n{start}", "moving", TRINE)
    assert_serves(guest, TRINE, "on-etcd")
    guest.run("kubectl create configmap on-trine")


@step(begins="moved")
def test_the_walkthrough_moves_it_back(guest):
    with_writes(guest, f"echo | {walkthrough()[2]}", "returning", ETCD)
    assert_serves(guest, ETCD, "on-etcd", "on-trine")


@step(begins="ready-to-move", leaves="taken-over")
def test_the_patched_manifest_takes_the_directory_of_etcd_over(guest):
    with_writes(guest, offline(blocks("kubeadm")[1]), "taking", TRINE)
    assert_serves(guest, TRINE, "on-etcd")
    guest.run("kubectl create configmap on-trine")


@step(begins="taken-over")
def test_after_a_takeover_an_upgrade_without_the_patch_does_not_revive_etcd(guest):
    fail_to_upgrade(guest)
    assert_serves(guest, TRINE, "on-etcd", "on-trine")


def send_image_and_patch(guest, built):
    guest.send("/root", built.out / "trine-image.tar")
    guest.send("/etc/kubernetes", built.out / "kubeadm/patches")


def offline(script):
    """Add the flags with which kubeadm looks for no server, and is content with one CPU."""
    script = re.sub(r"kubeadm init(?! phase)", rf"\g<0> {INIT_FLAGS}", script)
    return re.sub(r"(kubeadm init phase etcd local)(?: --patches (\S+))?", configured, script)


def configured(phase):
    """The phase has no flag for the version, so its settings go into a file."""
    patches = {"patches": {"directory": phase[2]}} if phase[2] else {}
    cluster = {"kubernetesVersion": f"v{KUBERNETES}", "imageRepository": "localhost"}
    documents = "\n---\n".join(
        json.dumps({"apiVersion": "kubeadm.k8s.io/v1beta4", "kind": kind, **fields})
        for kind, fields in (("InitConfiguration", patches), ("ClusterConfiguration", cluster))
    )
    return f"cat >phase.yaml <<END\n---\n{documents}\nEND\n{phase[1]} --config phase.yaml"


def walkthrough():
    """Return the move, the start of Trine's pod, and the way back."""
    page = (CHECKOUT / "docs/MOVING.md").read_text()
    move = re.search(r"^    (trine move .+)", page.partition("# kubeadm\n")[2], re.MULTILINE)
    return [move[1], *map(offline, blocks("kubeadm", "MOVING"))]


def with_writes(guest, script, name, image):
    """Run a script that replaces the store, while a client creates objects. None may be lost."""
    guest.send("/root", INSIDE / "creator.py")
    in_background(guest, name, f"python3 /root/creator.py {name}")
    guest.until(f"[ -s {name} ]")
    guest.run(script)
    until_runs(guest, image)
    before = len(guest.run(f"cat {name}").split())
    guest.until(f"(($(wc -l <{name}) > {before}))")
    acknowledged = guest.run(f"systemctl stop {name}; cat {name}").split()
    assert set(acknowledged) <= stored_config_maps(guest)


def fail_to_upgrade(guest):
    guest.run(IMPATIENT_UPGRADE)
    in_background(guest, "pods", "sh -c 'while sleep 2; do cat /var/log/pods/*_etcd-*/*/*; done'")
    done = guest.attempt("kubeadm upgrade apply --config upgrade.yaml")
    assert done.code == 1, done
    assert "rolled the state back to pre-upgrade" in done.errors, done
    # kubelet deletes the log with the pod.
    logged = guest.run('systemctl stop pods; grep -F \'"caller":"etcdmain\' pods | sort -u')
    assert '"level":"fatal"' in logged


def in_background(guest, name, command):
    """Start a command as the unit `name`, with its output in the file `name`."""
    output = f"-p StandardOutput=file:/root/{name} -p StandardError=journal"
    guest.run(f"systemd-run --unit {name} {output} {command}")


def assert_serves(guest, image, *config_maps):
    """The pod runs this image as the member that kubeadm expects, and Kubernetes can write."""
    until_runs(guest, image)
    guest.until("kubectl label --overwrite namespace default checked=$RANDOM")
    guest.run("kubectl wait node a --for condition=Ready --timeout 180s")
    (member,) = json.loads(guest.run(f"etcdctl {ACCESS} member list -w json"))["members"]
    urls = [f"https://{ADDRESS}:2380"], [f"https://{ADDRESS}:2379"]
    assert (member["name"], member["peerURLs"], member["clientURLs"]) == ("a", *urls)
    version = guest.run(f"curl -fsS {TLS} https://127.0.0.1:2379/version")
    assert ("trine" in json.loads(version)) == (image != ETCD)
    assert set(config_maps) <= stored_config_maps(guest)


def until_runs(guest, image):
    """Wait until kubelet has reported, through the new store, that its pod is ready."""
    # Each start of kubectl would cost seconds of the host's CPU.
    client = "/etc/kubernetes/pki/apiserver-kubelet-client"
    guest.until(
        f"curl -fsS -m 10 --cacert /etc/kubernetes/pki/ca.crt --cert {client}.crt "
        f"--key {client}.key https://{ADDRESS}:6443/api/v1/namespaces/kube-system/pods/etcd-a "
        f"""-o /run/pod && grep '"image": "{image}"' /run/pod && grep '"ready": true' /run/pod""",
        limit_s=400,
    )


def etcd_pod(guest):
    return json.loads(guest.run("kubectl -n kube-system get pod etcd-a -o json"))


def stored_config_maps(guest):
    """Ask the store: kube-apiserver would answer from its cache."""
    prefix = "/registry/configmaps/default/"
    keys = guest.run(f"etcdctl {ACCESS} get --prefix --keys-only {prefix}").split()
    return {key.removeprefix(prefix) for key in keys}
