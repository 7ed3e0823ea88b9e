"""Three members with tokens, encryption and a bucket are restored under a kube-apiserver."""

import json
import re
import sys
import time
import urllib.request
from contextlib import ExitStack, chdir
from datetime import UTC, datetime

import pytest

from jepsen.environment.ports import free_ports
from tests.kube.apiserver import ApiServer, Kubectl
from tests.server.archive.test_members import archived
from tests.support.buckets import CREDENTIALS, mock_s3
from tests.support.command import trine
from tests.support.encryption import OLD, SECRET, exposed, key_flag
from tests.support.members import samples
from tests.support.token_clusters import Machine
from tests.support.waiting import PATIENCE_S

pytestmark = [pytest.mark.peer, pytest.mark.slow]

CONFIG = "trine.yaml"


class Host(Machine):
    """A machine that has all settings in a file, as the packages do."""

    def __init__(self, home, shared):
        super().__init__(home / home.name)
        home.mkdir()
        self.home = home
        self._metrics_url = f"http://127.0.0.1:{free_ports(1)[0]}"
        self._command = [sys.executable, "-m", "server.main", "serve"]
        self._command += [f"--config-file={home / CONFIG}"]
        self.configure(
            f"--data-dir={self.directory}",
            f"--listen-client-urls={self.url}",
            f"--listen-peer-urls={self.peer}",
            f"--listen-metrics-urls={self._metrics_url}",
            *shared,
        )

    def configure(self, *flags):
        with (self.home / CONFIG).open("a") as file:
            for flag in flags:
                name, _, value = flag.removeprefix("--").partition("=")
                file.write(f"{name}: {json.dumps(value)}\n")

    def metrics(self):
        with urllib.request.urlopen(f"{self._metrics_url}/metrics", timeout=30) as answer:
            return samples(answer.read().decode())

    def type(self, *words):
        """Run a command that succeeds, in the directory of the configuration file."""
        with chdir(self.home):
            told = trine(*words, "--config-file", CONFIG)
        assert told.code == 0, told
        return told.out


@pytest.fixture
def hosts(tmp_path):
    with ExitStack() as stack:
        (tmp_path / "s3").write_text(CREDENTIALS)
        shared = [
            key_flag(tmp_path / "keys", OLD),
            "--backup-schedule=@yearly",
            "--backup-changes=1s",
            "--backup-dir=s3://bucket/cluster",
            f"--backup-s3-endpoint={stack.enter_context(mock_s3())}",
            f"--backup-s3-credentials-file={tmp_path / 's3'}",
        ]
        first, *others = made = [Host(tmp_path / name, shared) for name in "abc"]
        for each in made:
            stack.callback(each.kill)
        first.found()
        for each in others:
            each.configure(f"--join={first.do('token', 'create', each.name)}")
            each.start()
        yield made


def restore(hosts, moment):
    assert [each.stop() for each in hosts] == [0, 0, 0]
    for each in hosts:
        print(each.type("restore", "--at", moment, "--yes"))
    for each in hosts:
        each.start(wait=False)
    for each in hosts:
        each.wait_ready()


def archived_moment(host):
    """Return a time that restores all writes so far, and no later one."""
    archived(host)
    moment = datetime.now(UTC).isoformat()
    archived(host)
    return moment


def assert_healthy(*access):
    ends = time.monotonic() + PATIENCE_S
    while (told := trine("doctor", *access)).code != 0:
        assert time.monotonic() < ends, told.out + told.err
        time.sleep(1)
    assert told.out.startswith("The cluster is healthy.")


def test_one_line_restores_each_member_to_one_time_and_then_to_another(binaries, hosts, tmp_path):
    first, pki, urls = hosts[0], tmp_path / "pki", ",".join(each.url for each in hosts)
    first.do("certs", "client", "api", f"--out={pki}")
    ca, cert, key = pki / "ca.crt", pki / "api.crt", pki / "api.key"
    tls = f"--etcd-cafile={ca}", f"--etcd-certfile={cert}", f"--etcd-keyfile={key}"
    server = ApiServer(binaries[0], tmp_path / "api", urls, *tls)
    kubectl = Kubectl(binaries[1], server, tmp_path)

    def create(name):
        kubectl("create", "configmap", name, f"--from-literal=text={SECRET.decode()}")

    def listed():
        found = json.loads(server.get("/api/v1/namespaces/default/configmaps"))
        names = kubectl.field(".items[*].metadata.name", "configmaps").split()
        return names, int(found["metadata"]["resourceVersion"])

    try:
        server.start()
        create("first")
        earlier = archived_moment(first)
        create("second")
        later = archived_moment(first)
        kubectl("delete", "configmap", "first", "second")
        for moment, due in ((earlier, ["first"]), (later, ["first", "second"])):
            create("taken-back")
            _, seen = listed()
            archived(first)
            server.kill()
            restore(hosts, moment)
            server.start()
            names, revision = listed()
            assert names == due
            assert revision > seen
            archived(first)
            assert_healthy(
                f"--endpoints={urls}", f"--cacert={ca}", f"--cert={cert}", f"--key={key}"
            )
            verified = first.type("backup", "verify", "latest")
            assert int(re.search(r"-r(\d+)-", verified)[1]) > seen
    finally:
        server.kill()
    for each in hosts:
        assert len(list(each.directory.glob("before-restore-*"))) == 2
        assert exposed(each.directory.rglob("*")) == set()
