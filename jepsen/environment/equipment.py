"""What members get for the chores of a run: certificates, keys, a place for backups, tokens.

All files lie in one directory, which the members share.
"""

import base64
import os
import subprocess
from collections.abc import Mapping
from pathlib import Path
from typing import Final

from attrs import frozen

from jepsen.clients.channels import TlsEndpoint
from jepsen.environment.cluster import ClusterError, Need
from jepsen.environment.servers import Server, Trine, environment

BACKUP_S: Final = 30
"""The interval of scheduled backups."""
TOOL_S: Final = 120.0
_KEY_BYTES: Final = 32


@frozen
class Equipment:
    """Implements `Provisions`, and gives members their flags and URLs."""

    directory: Path
    provided: frozenset[Need] = frozenset()

    @property
    def backups(self) -> Path:
        return self.directory / "backups"

    @property
    def _key_file(self) -> Path:
        return self.directory / "keys"

    def make(self, addresses: Mapping[str, str]) -> None:
        """Make the files for members with these names and addresses. Raises ClusterError."""
        if Need.KEYS in self.provided:
            self.add_key()
        if Need.CERTIFICATES in self.provided:
            pairs = (f"{name}={address}" for name, address in addresses.items())
            run_tool(Trine(), "certs", "files", f"--out={self.directory / 'pki'}", *pairs)

    def add_key(self) -> None:
        path, new = self._key_file, self._key_file.with_suffix(".new")
        older = path.read_bytes() if path.exists() else b""
        new.touch(mode=0o600)
        new.write_bytes(base64.b64encode(os.urandom(_KEY_BYTES)) + b"\n" + older)
        new.replace(path)

    def key_flags(self) -> tuple[str, ...]:
        return (f"--encryption-key-file={self._key_file}",) if Need.KEYS in self.provided else ()

    def serving_flags(self, name: str) -> tuple[str, ...]:
        """Return the further flags with which a member serves."""
        flags = self.key_flags()
        if flags:
            flags += ("--encryption-key-reload-interval=2s",)
        if Need.CERTIFICATES in self.provided:
            own = self.directory / "pki" / name
            flags += (f"--cert-file={own / 'server.crt'}", f"--key-file={own / 'server.key'}")
            flags += (f"--trusted-ca-file={own / 'ca.crt'}", "--client-cert-auth")
            flags += ("--bcrypt-cost=4",)
        return flags

    def backup_flags(self) -> tuple[str, ...]:
        """Return the flags with which members take backups by themselves, and keep all."""
        if Need.SCHEDULED_BACKUPS not in self.provided:
            return ()
        schedule = f"--backup-schedule=*/{BACKUP_S} * * * * *"
        return (schedule, f"--backup-dir={self.backups}", "--backup-retention=0")

    def client_url(self, host_and_port: str) -> str:
        """Return the URL on which a member listens for clients."""
        return f"{'https' if Need.CERTIFICATES in self.provided else 'http'}://{host_and_port}"

    def peer_url(self, plain_url: str) -> str:
        """Return a peer URL with the scheme of this cluster: members with tokens use TLS."""
        is_secure = Need.TOKENS in self.provided
        return plain_url.replace("http://", "https://") if is_secure else plain_url

    def endpoint(self, host_and_port: str) -> str:
        """Return the endpoint of a client port; with certificates its client is the user root."""
        if Need.CERTIFICATES not in self.provided:
            return host_and_port
        return TlsEndpoint(host_and_port, self.directory / "pki")


def run_tool(build: Server, *words: str) -> str:
    """Run a command of Trine in this thread's network; return its output. Raises ClusterError."""
    assert isinstance(build, Trine), "only Trine has these commands"
    try:
        done = subprocess.run(
            [build.python, "-m", "server.main", *words], cwd=build.directory, env=environment({}),
            capture_output=True, text=True, timeout=TOOL_S, check=False,
        )  # fmt: skip
    except (OSError, subprocess.TimeoutExpired) as error:
        raise ClusterError(f"trine {' '.join(words[:2])}: {error}") from error
    if done.returncode:
        said = f"{done.stdout}{done.stderr}".strip()[-2000:]
        raise ClusterError(f"trine {' '.join(words[:2])}: {said}")
    return done.stdout
