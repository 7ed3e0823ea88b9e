"""Runs a stock kube-apiserver on a store, and kubectl against it.

The apiserver has default feature gates. All files are in a directory of the test, every wait has a
limit, and the test that starts a process ends it.
"""

import http.client
import json
import os
import signal
import ssl
import subprocess
import time
import urllib.error
import urllib.request
from collections.abc import Mapping, Sequence
from pathlib import Path

from cryptography.hazmat.primitives.asymmetric import rsa
from cryptography.hazmat.primitives.serialization import (
    Encoding,
    NoEncryption,
    PrivateFormat,
    PublicFormat,
)

from jepsen.environment.ports import free_ports
from tests.support.members import samples

TOKEN = "token-of-the-test"
HEADERS = {"Authorization": f"Bearer {TOKEN}", "Content-Type": "application/json"}
READY_S = 60.0
CALL_S = 60.0
LOOK_S = 0.1


class ApiServer:
    """One kube-apiserver, which can be started again and again on the same store."""

    def __init__(self, binary: str, directory: Path, store_url: str, *flags: str) -> None:
        directory.mkdir(parents=True)
        (self._port,) = free_ports(1)
        self.url = f"https://127.0.0.1:{self._port}"
        self.log = directory / "apiserver.log"
        self.kubeconfig = directory / "kubeconfig"
        self._directory = directory
        _write_service_account_keys(directory)
        (directory / "tokens.csv").write_text(f'{TOKEN},admin,admin,"system:masters"\n')
        self.kubeconfig.write_text(json.dumps(_kubeconfig(self.url)))
        self._command = [binary, *self._flags(store_url), *flags]
        self._process: subprocess.Popen[bytes] | None = None
        # The server makes its certificate for this run, so there is no authority to check it by.
        self._context = ssl.create_default_context()
        self._context.check_hostname = False
        self._context.verify_mode = ssl.CERT_NONE

    def _flags(self, store_url: str) -> Sequence[str]:
        at = self._directory
        return [
            f"--etcd-servers={store_url}",
            "--bind-address=127.0.0.1",
            f"--secure-port={self._port}",
            "--advertise-address=192.0.2.1",
            f"--cert-dir={at / 'certs'}",
            "--service-account-issuer=https://kubernetes.default.svc",
            f"--service-account-key-file={at / 'sa.pub'}",
            f"--service-account-signing-key-file={at / 'sa.key'}",
            "--service-cluster-ip-range=10.0.0.0/24",
            "--authorization-mode=RBAC",
            f"--token-auth-file={at / 'tokens.csv'}",
            "--disable-admission-plugins=ServiceAccount",
            "--v=1",
        ]

    def start(
        self, environment: Mapping[str, str] | None = None, patience_s: float = READY_S
    ) -> float:
        """Start it and wait until /readyz says ok; return the seconds that took."""
        assert self._process is None, "it runs already"
        began = time.monotonic()
        with self.log.open("ab") as log:
            self._process = subprocess.Popen(
                self._command,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                env={**os.environ, **(environment or {})},
            )
        while time.monotonic() < began + patience_s and self.is_running():
            try:
                if self.get("/readyz") == "ok":
                    return time.monotonic() - began
            except (urllib.error.URLError, OSError):
                pass
            time.sleep(LOOK_S)
        self.kill()
        raise AssertionError(f"kube-apiserver is not ready:\n{self.log_text()[-3000:]}")

    def is_running(self) -> bool:
        """Return whether the process is still running."""
        return self._process is not None and self._process.poll() is None

    def kill(self) -> None:
        """Kill it."""
        if self._process is not None:
            process, self._process = self._process, None
            process.send_signal(signal.SIGKILL)
            process.wait()

    def get(self, path: str, timeout_s: float = 10.0) -> str:
        """GET a path as the administrator; raises HTTPError unless the status is 200."""
        return self.call("GET", path, timeout_s=timeout_s)

    def call(self, method: str, path: str, body: object = None, timeout_s: float = 30.0) -> str:
        """Send a request as the administrator; raises HTTPError if the answer is an error."""
        data = None if body is None else json.dumps(body).encode()
        request = urllib.request.Request(
            f"{self.url}{path}", data=data, headers=HEADERS, method=method
        )
        with urllib.request.urlopen(request, timeout=timeout_s, context=self._context) as answer:
            text = answer.read().decode()
        assert isinstance(text, str)
        return text

    def connection(self) -> http.client.HTTPSConnection:
        """Return a connection for many requests: a handshake costs more than a write."""
        return http.client.HTTPSConnection(
            "127.0.0.1", self._port, timeout=CALL_S, context=self._context
        )

    def metrics(self) -> dict[str, float]:
        """Return the samples of /metrics by their name and labels."""
        return samples(self.get("/metrics", CALL_S))

    def log_text(self) -> str:
        """Return its whole log."""
        return self.log.read_text(errors="replace")


class Kubectl:
    """kubectl as the administrator of one apiserver."""

    def __init__(self, binary: str, server: ApiServer, home: Path) -> None:
        self._binary = binary
        self._environment = {
            "GOGC": os.environ.get("GOGC", "100"),
            "HOME": str(home),
            "KUBECONFIG": str(server.kubeconfig),
            "PATH": os.environ["PATH"],
        }

    def __call__(self, *args: str, stdin: str = "", succeeds: bool = True) -> str:
        """Run it to its end; return its output (with its errors, if it may fail)."""
        done = subprocess.run(
            [self._binary, *args],
            input=stdin,
            capture_output=True,
            text=True,
            timeout=CALL_S,
            env=self._environment,
            check=False,
        )
        if not succeeds:
            return done.stdout + done.stderr
        assert done.returncode == 0, f"kubectl {' '.join(args)}: {done.stderr}"
        return done.stdout

    def field(self, path: str, *args: str) -> str:
        """Return one field of an object, by JSONPath."""
        return self("get", *args, "-o", f"jsonpath={{{path}}}")

    def start(self, *args: str, output: Path) -> "subprocess.Popen[bytes]":
        """Start a long-running call, such as a watch; its output goes to a file."""
        with output.open("wb") as file:
            return subprocess.Popen(
                [self._binary, *args],
                stdin=subprocess.DEVNULL,
                stdout=file,
                stderr=file,
                env=self._environment,
            )


def _write_service_account_keys(directory: Path) -> None:
    key = rsa.generate_private_key(public_exponent=65537, key_size=2048)
    private = key.private_bytes(Encoding.PEM, PrivateFormat.TraditionalOpenSSL, NoEncryption())
    public = key.public_key().public_bytes(Encoding.PEM, PublicFormat.SubjectPublicKeyInfo)
    (directory / "sa.key").write_bytes(private)
    (directory / "sa.pub").write_bytes(public)


def _kubeconfig(url: str) -> Mapping[str, object]:
    return {
        "apiVersion": "v1",
        "kind": "Config",
        "clusters": [{"name": "c", "cluster": {"server": url, "insecure-skip-tls-verify": True}}],
        "users": [{"name": "u", "user": {"token": TOKEN}}],
        "contexts": [{"name": "x", "context": {"cluster": "c", "user": "u"}}],
        "current-context": "x",
    }
