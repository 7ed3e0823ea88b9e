"""The commands of docs/MOVING.md for each distribution work as they are written.

    .ci/peers kine && TRINE_K8S_DQLITE=PATH pytest tests/moving/test_walkthroughs.py --slow

Absolute paths lie below a directory of the test, and port 2379 is a free one. The datastores are
real, with each distribution's files; `tests.moving.services` stands in for systemd and kubelet.
"""

import os
import re
import shlex
import subprocess
import sys
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path
from shutil import copyfile
from tempfile import TemporaryDirectory

import pytest

from jepsen.environment.ports import free_ports
from jepsen.nemesis.admin_requests import wait_until
from server.client.calls import Access
from tests.moving.kines import access_to, answers, creating, flows, k8s_dqlite, kine, listed
from tests.moving.services import supervised, units
from tests.support.certificates import Authority
from tests.support.members import CHECKOUT, Member, etcd, trine
from tests.support.programs import ETCD

pytestmark = pytest.mark.slow
PATIENCE_S = 180.0
K3S = "var/lib/rancher/k3s/server"


class Host:
    """A machine on which an operator types."""

    def __init__(self, stack: ExitStack, monkeypatch: pytest.MonkeyPatch) -> None:
        self._stack = stack
        # Not tmp_path: the path of a socket has 107 bytes at most.
        self.root = Path(stack.enter_context(TemporaryDirectory(prefix="")))
        self.port, peer = free_ports(2)
        for programs in (Path(sys.executable).parent, ETCD.path().parent):
            monkeypatch.setenv("PATH", str(programs), prepend=os.pathsep)
        monkeypatch.setenv("PYTHONPATH", str(CHECKOUT))
        self.units = units(self.root, monkeypatch)
        self._etcd_ports = {
            "ETCD_LISTEN_CLIENT_URLS": f"http://127.0.0.1:{self.port}",
            "ETCD_ADVERTISE_CLIENT_URLS": f"http://127.0.0.1:{self.port}",
            "ETCD_LISTEN_PEER_URLS": f"http://127.0.0.1:{peer}",
        }

    def certificates(self, folder: str, ca: str, server: str, client: str) -> Access:
        """Write the files of these names; return the client's access."""
        at = self.root / folder
        at.mkdir(parents=True)
        authority = Authority(at)
        copyfile(authority.ca_file, at / f"{ca}.crt")
        for name in (server, client):
            copyfile(authority.issue(name, "127.0.0.1").cert_file, at / f"{name}.crt")
        files = f"{at}/{ca}.crt", f"{at}/{client}.crt", f"{at}/{client}.key"
        return Access((f"https://127.0.0.1:{self.port}",), *files, PATIENCE_S)

    def etcd(self, folder: str, access: Access, server: str) -> Member:
        (url,), pair = access.endpoints, Path(access.ca_file).with_name(server)
        return etcd(
            ETCD.path(), self.root / folder, f"--listen-client-urls={url}",
            f"--advertise-client-urls={url}", f"--cert-file={pair}.crt", f"--key-file={pair}.key",
            f"--trusted-ca-file={access.ca_file}", "--client-cert-auth",
        )  # fmt: skip

    def walk(self, heading: str, source: Member, file: Path, old: Access, new: Access) -> None:
        """Type a section's commands while a client writes to the source, which runs by `file`."""
        self._stack.callback(source.kill)
        source.start(wait=False)
        assert wait_until(lambda: answers(old), PATIENCE_S), source.log_text()
        lines = iter(self._commands(heading))
        with supervised(source, file), creating(old) as acknowledged:
            assert flows(acknowledged)
            while source.is_running():
                self._type(next(lines))
        for line in lines:
            self._type(line)
        assert wait_until(lambda: answers(new), PATIENCE_S)
        assert acknowledged.items() <= listed(new).items()
        with creating(new, b"after") as later:
            assert flows(later, 1)

    def _commands(self, heading: str) -> list[str]:
        page = (CHECKOUT / "docs" / "MOVING.md").read_text()
        section = page.split(f"# {heading}\n")[1].split("\n#")[0]
        section = re.sub(r"(?<=[ :/])/(var|etc)/", rf"{self.root}/\1/", section)
        return re.findall(r"^    (.+)$", section.replace(":2379", f":{self.port}"), re.MULTILINE)

    def _type(self, line: str) -> None:
        if not line.startswith(("trine serve", "etcd ")):
            subprocess.run(line, shell=True, cwd=self.root, input=b"\n", check=True)
            return
        ports = self._etcd_ports if line.startswith("etcd ") else {}
        server = subprocess.Popen(shlex.split(line), cwd=self.root, env={**os.environ, **ports})
        self._stack.enter_context(server)
        self._stack.callback(server.kill)


@pytest.fixture
def host(monkeypatch: pytest.MonkeyPatch) -> Iterator[Host]:
    with ExitStack() as stack:
        yield Host(stack, monkeypatch)


def test_kubeadm(host: Host) -> None:
    access = host.certificates("etc/kubernetes/pki/etcd", "ca", "server", "healthcheck-client")
    source = host.etcd("var/lib/etcd", access, "server")
    host.walk("kubeadm", source, host.root / "etc/kubernetes/manifests/etcd.yaml", access, access)


def test_k3s_with_sqlite(host: Host) -> None:
    new = host.certificates(f"{K3S}/tls/etcd", "server-ca", "server-client", "client")
    source = kine(host.root / K3S / "db", url=f"unix://{host.root}/{K3S}/kine.sock")
    host.walk("k3s with SQLite", source, host.units / "k3s", access_to(source.url), new)


def test_k3s_with_embedded_etcd(host: Host) -> None:
    access = host.certificates(f"{K3S}/tls/etcd", "server-ca", "server-client", "client")
    source = host.etcd(f"{K3S}/db/etcd", access, "server-client")
    host.walk("k3s with embedded etcd", source, host.units / "k3s", access, access)


def test_microk8s(host: Host) -> None:
    (host.root / "var/snap/microk8s/current/var/lock").mkdir(parents=True)
    backend = host.root / "var/snap/microk8s/current/var/kubernetes/backend"
    source = k8s_dqlite(backend, url=f"unix://{backend}/kine.sock:12379")
    access, unit = access_to(source.url), host.units / "snap.microk8s.daemon-k8s-dqlite"
    host.walk("MicroK8s", source, unit, access, access)


def test_canonical_kubernetes(host: Host) -> None:
    backend = host.root / "var/snap/k8s/common/var/lib/k8s-dqlite"
    source = k8s_dqlite(backend, url=f"unix://{backend}/k8s-dqlite.sock")
    access = access_to(source.url)
    host.walk("Canonical Kubernetes", source, host.units / "snap.k8s.k8s-dqlite", access, access)


def test_back_to_etcd(host: Host) -> None:
    source = trine(host.root / "var/lib/trine", port=host.port)
    access = access_to(source.url)
    host.walk("Back to etcd while clients write", source, host.units / "trine", access, access)
