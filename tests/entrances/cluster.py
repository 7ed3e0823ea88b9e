"""Three real members with every listener, a memory limit, and the flags of a batch."""

import os
import re
import resource
import signal
import socket
import ssl
import subprocess
import sys
import time
from collections.abc import Sequence
from pathlib import Path

from jepsen.environment.ports import free_ports
from net.transport.boundary import LOG_LINE
from tests.entrances.catalogue import Listener
from tests.entrances.decoys import HOST
from tests.entrances.findings import FindingError, Verdict, cause_of, last_trace, named
from tests.entrances.handshakes import Handshake, Wallet, break_off
from tests.entrances.plans import MEMBERS, Plan
from tests.entrances.scene import JWT_KEY
from tests.support.members import CHECKOUT, Member

THIS_BUILD = ("env", f"PYTHONPATH={CHECKOUT}", sys.executable, "-m", "server.main")
QUOTA_BYTES = 128 << 20
RUNAWAY_BYTES = 1 << 30
"""Resident memory that is a finding: eight times the quota."""
LIMITS = {resource.RLIMIT_DATA: 2 << 30, resource.RLIMIT_FSIZE: 2 << 30, resource.RLIMIT_CORE: 0}
"""What the kernel refuses, so that a runaway cannot harm the machine."""
PATIENCE_S = 60.0


class Process(Member):
    """One member. It runs in the cluster's directory, and keeps its temporary files there."""

    def __init__(self, name: str, trine: Sequence[str], home: Path, peer_scheme: str) -> None:
        listeners = (Listener.CLIENT, Listener.METRICS, Listener.PEER, Listener.SECURE)
        self.ports = dict(zip(listeners, free_ports(4), strict=True))
        client, metrics, *_ = (f"http://{HOST}:{port}" for port in self.ports.values())
        secure = f"https://{HOST}:{self.ports[Listener.SECURE]}"
        self.peer_url = f"{peer_scheme}://{HOST}:{self.ports[Listener.PEER]}"
        command = [
            "env", f"TMPDIR={home}", *trine, "serve", f"--name={name}", f"--data-dir={home / name}",
            f"--listen-client-urls={client},{secure}", f"--advertise-client-urls={client}",
            f"--listen-metrics-urls={metrics}", f"--listen-peer-urls={self.peer_url}",
            f"--initial-advertise-peer-urls={self.peer_url}", "--bcrypt-cost=4",
            f"--quota-backend-bytes={QUOTA_BYTES}", "--auth-token-ttl=3600",
        ]  # fmt: skip
        super().__init__(name, command, home / name, client)
        self.checkout = home
        self.is_expected = False
        """Whether it must be running."""
        self._read_bytes = 0

    def launch(self, *flags: str) -> None:
        """Start it under the limits, without waiting."""
        self.start(*flags, wait=False)
        self.is_expected = True
        for limit, most in LIMITS.items():
            resource.prlimit(self.pid, limit, (most, most))

    def look(self) -> None:
        """Raise FindingError if it has ended, or has held too much memory."""
        if not self.is_expected:
            return
        if not self.is_running():
            raise self.ending(self.wait_ended())
        status = Path(f"/proc/{self.pid}/status").read_text()
        peak_kib = status.partition("VmHWM:")[2].split()[:1]  # An ending process has none.
        if peak_kib and int(peak_kib[0]) << 10 > RUNAWAY_BYTES:
            raise FindingError(Verdict.MEMORY, "", f"{self.name} held {int(peak_kib[0]) >> 10} MiB")

    def ending(self, code: int) -> FindingError:
        """Return the finding that it has ended."""
        self.is_expected = False
        log = self.log_text()
        detail = f"{self.name}, exit code {code}\n{(last_trace(log) or log)[-1500:]}"
        return FindingError(
            Verdict.ENDED, cause_of(log) if code >= 0 else f"signal {-code}", detail
        )

    def has_new_trace(self) -> bool:
        """Whether it has logged a stack trace since the last call."""
        with self.log.open("rb") as log:
            log.seek(self._read_bytes)
            news = log.read()
        self._read_bytes += len(news)
        return b"Traceback" in news or LOG_LINE.encode() in news

    def _check_log(self) -> None:
        """Fail no test: an internal error is a finding, of the scrape or of `Cluster.stop`."""

    def internal_error(self) -> FindingError:
        """Return the finding that it has absorbed an exception."""
        line = (self.log_lines(LOG_LINE) or [{"error": "no line in the log", "trace": []}])[-1]
        frames = [re.sub(r":\d+ ", ".", each) for each in line["trace"]]
        detail = "\n".join((self.name, *line["trace"]))
        return FindingError(Verdict.INTERNAL_ERROR, named(line["error"], frames), detail)

    def cpu_s(self) -> float:
        """Return the CPU time of its event loop; 0 if it has ended."""
        return self.clocks_s()[0]

    def clocks_s(self) -> tuple[float, float]:
        """Return how long its event loop has run, and has waited for a CPU; 0 if it has ended."""
        if (process := self._process) is None:
            return 0.0, 0.0
        try:
            ran_ns, waited_ns, _ = Path(f"/proc/{process.pid}/schedstat").read_text().split()
        except (FileNotFoundError, ProcessLookupError):
            return 0.0, 0.0
        return int(ran_ns) / 1e9, int(waited_ns) / 1e9


class Cluster:
    """The members, in a directory of their own."""

    def __init__(self, home: Path, trine: Sequence[str], *, has_tokens: bool) -> None:
        home.mkdir()
        self.home = home
        self.has_tokens = has_tokens
        scheme = "https" if has_tokens else "http"
        self.members = [Process(f"m{n + 1}", trine, home, scheme) for n in range(MEMBERS)]
        self._trine = trine
        self._contexts: dict[object, ssl.SSLContext] = {}
        self._wallet = Wallet(home / "wallet")
        (home / "jwt.key").write_bytes(JWT_KEY)

    def launch(self, number: int, plan: Plan, *more: str) -> None:
        """Start one member with the flags of a batch."""
        flags = [*plan.flags, f"--max-request-bytes={plan.request_limits[number]}", *more]
        if plan.has_jwt:
            flags.append(f"--auth-token=jwt,sign-method=HS256,priv-key={self.home}/jwt.key,ttl=1h")
        if not self.has_tokens:
            founders = ",".join(f"{each.name}={each.peer_url}" for each in self.members)
            flags += [f"--initial-cluster={founders}", *self._wallet.flags]
        self.members[number].launch(*flags)

    def stop(self, patience_s: float) -> None:
        """Send SIGTERM to all; raise FindingError unless each ends in time, with exit code 0."""
        self.look()
        running = [each for each in self.members if each.is_expected]
        for member in running:
            os.kill(member.pid, signal.SIGTERM)
            member.is_expected = False
        until = time.monotonic() + patience_s
        for member in running:
            try:
                code = member.wait_ended(max(until - time.monotonic(), 0.1))
            except subprocess.TimeoutExpired:
                detail = f"{member.name}\n{member.log_text()[-1000:]}"
                raise FindingError(Verdict.NOT_STOPPED, "", detail) from None
            if code:
                raise member.ending(code)
            if LOG_LINE in member.log_text():  # No scrape sees an error of the stop.
                raise member.internal_error()

    def kill(self) -> None:
        """End all members at once."""
        for member in self.members:
            member.is_expected = False
            member.kill()

    def look(self) -> None:
        """Raise FindingError if a member has ended, or has held too much memory."""
        for member in self.members:
            member.look()

    def clocks_s(self) -> tuple[tuple[float, float], ...]:
        """Return `Process.clocks_s` of each member."""
        return tuple(member.clocks_s() for member in self.members)

    def command(self, *words: str) -> str:
        """Run a command of the build; return its output. Raises FindingError if it fails."""
        task = f"trine {' '.join(words[:2])}"
        limited = ("prlimit", f"--data={LIMITS[resource.RLIMIT_DATA]}", *self._trine, *words)
        try:
            done = subprocess.run(
                limited, cwd=self.home, capture_output=True, timeout=2 * PATIENCE_S, text=True,
                errors="replace", stdin=subprocess.DEVNULL,
            )  # fmt: skip
        except subprocess.TimeoutExpired:
            raise FindingError(Verdict.CHORE_FAILED, f"{task} does not end") from None
        if done.returncode:
            told = done.stdout + done.stderr
            raise FindingError(Verdict.CHORE_FAILED, f"{task}: {cause_of(told)}", told[-1500:])
        return done.stdout.strip()

    def connect(
        self, number: int, listener: Listener, *, is_certified: bool = True
    ) -> socket.socket:
        """Open a connection to a listener of a member. Raises OSError."""
        if listener is Listener.SOCKET:
            with socket.socket(socket.AF_UNIX) as sock:
                sock.settimeout(PATIENCE_S)
                sock.connect(str(self.members[number].directory / "control.sock"))
                return sock.dup()
        if listener is Listener.PEER and self.has_tokens:
            with self._plain(number, listener) as sock:
                return self._context(is_certified).wrap_socket(sock, server_hostname=HOST)
        return self._plain(number, listener)

    def connect_by(self, handshake: Handshake, number: int) -> socket.socket:
        """Open a connection to the client port with TLS. Raises OSError."""
        with self._plain(number, Listener.SECURE) as sock:
            context = self._offering(handshake)
            return context.wrap_socket(sock, server_hostname=handshake.server_name)

    def break_off(self, handshake: Handshake, number: int, listener: Listener) -> socket.socket:
        """Open a connection, and leave its handshake unfinished. Raises OSError."""
        with self._plain(number, listener) as sock:
            break_off(sock, self._offering(handshake), handshake)
            return sock.dup()

    def _plain(self, number: int, listener: Listener) -> socket.socket:
        sock = socket.create_connection((HOST, self.members[number].ports[listener]), PATIENCE_S)
        sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        return sock

    def _offering(self, handshake: Handshake) -> ssl.SSLContext:
        # With tokens both ports follow the trust store, which has the keys of members alone.
        files = self.members[0].directory / "trine-certs"
        pinned = (files / "member.crt", files / "member.key") if self.has_tokens else None
        offer = (handshake.certificate, handshake.version, handshake.protocols)
        if offer not in self._contexts:
            self._contexts[offer] = self._wallet.context(handshake, pinned)
        return self._contexts[offer]

    def _context(self, is_certified: bool) -> ssl.SSLContext:
        if is_certified not in self._contexts:
            files = self.members[0].directory / "trine-certs"
            context = ssl.create_default_context(cafile=files / "ca.crt")
            if is_certified:
                context.load_cert_chain(files / "member.crt", files / "member.key")
            self._contexts[is_certified] = context
        return self._contexts[is_certified]
