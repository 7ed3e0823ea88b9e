"""The machines of a life, and the manual's procedures on them: found, start, stop, add, remove.

Rule: it knows Trine by its command line, its HTTP routes and its log alone.
"""

import http.client
import json
import re
import shutil
import ssl
import time
from collections.abc import Callable, Iterable, Sequence
from typing import Final, cast

from sim.lives.life import Founding, Way
from sim.lives.machines import NOTES, Json, Machine, Volume, log_lines
from sim.lives.site import Ran, Site
from sim.lives.verdicts import BrokenPromise, Promise

WAIT_S_MAX: Final = 90.0
"""The longest time that anything may take which needs no operator."""
POLL_S: Final = 0.25
_ANSWER_S: Final = 1.0
_WRONG_USAGE: Final = 2
_CERTS: Final = "trine-certs"
_PAIR: Final = ("cluster.crt", "cluster.key")
_NAMES: Final = "abcdefghijklmnopqrstuvwxyz"


class Fleet:
    """`members` are the machines that the operator means to be in the cluster."""

    def __init__(self, site: Site, founding: Founding, note: Callable[[str], None]) -> None:
        self.site = site
        self.founding = founding
        self.note = note
        self.members: list[Machine] = []
        self.has_flags = founding.way in (Way.FLAGS, Way.GROWN)
        """Whether etcd's flags define the cluster."""
        self.has_tls = founding.way is Way.TOKENS or (founding.tls and self.has_flags)
        self.pki = site.root / "pki"
        self.key_file = site.root / "keys"
        self.backup_dir = site.root / "backups"
        self._made = 0
        self._slots = 0
        self._tls: ssl.SSLContext | None = None
        self._connections: dict[str, http.client.HTTPConnection] = {}

    # Founding and growing.

    def found(self) -> None:
        """Found the cluster, and wait until all its members are ready."""
        founding = self.founding
        if founding.encrypted:
            self.must("encryption", "add-key", str(self.key_file))
        count = founding.members if founding.way is Way.FLAGS else 1
        self.members = [self.new_machine() for _ in range(count)]
        first = self.members[0]
        if founding.way is Way.TOKENS:
            place = ("--name", first.name, "--address", first.at.host)
            self.must("certs", "init", *place, "--data-dir", str(first.data))
        elif founding.way is Way.DQLITE:
            self.must("certs", "files", f"k8s={first.at.host}", "--out", str(self.pki))
            self._prepare_dqlite(first)
        for each in self.members:
            if self.has_flags:
                each.flags["initial-cluster"] = self.listing(self.members)
                each.flags["initial-cluster-token"] = "life"
            self.start(each)
        if founding.way is Way.TOKENS:
            self.issue_client_certificate()
        self.await_ready(Promise.WORKS, "after the founding")
        while len(self.members) < founding.members:
            self.add(self.new_machine())
            self.await_ready(Promise.WORKS, "after a member was added")

    def new_machine(self) -> Machine:
        """Return a machine with an empty volume and the cluster's usual flags."""
        name, self._made = _NAMES[self._made % 26] * (1 + self._made // 26), self._made + 1
        machine = Machine(name, self.site.address(self._slots), self.site.root / name)
        machine.is_old = self.members[0].is_old if self.members else self.founding.old_release
        machine.data.mkdir(mode=0o700, parents=True)
        machine.volume = Volume.LOST
        is_dqlite = self.founding.way is Way.DQLITE
        machine.flags = {
            **self.site.flags,
            "name": name,
            "storage-dir" if is_dqlite else "data-dir": str(machine.data),
            **self.key_flags,
        }
        if self.founding.backups:
            machine.flags |= {
                "backup-dir": str(self.backup_dir), "backup-schedule": "* * * * *",
                "backup-changes": "2s", "backup-retention": "2",
            }  # fmt: skip
        self.give_address(machine)
        return machine

    def give_address(self, machine: Machine) -> None:
        """Give a machine an address that is new, with the flags and certificates for it."""
        machine.at, self._slots = self.site.address(self._slots), self._slots + 1
        client = (
            f"{'https' if self.has_tls else 'http'}://{machine.at.host}:{machine.at.client_port}"
        )
        if self.founding.way is Way.DQLITE:
            machine.flags["listen"] = client.replace("http", "tcp")
            return
        peer = self.peer_url(machine)
        machine.flags |= {"listen-client-urls": client, "advertise-client-urls": client}
        machine.flags |= {"listen-peer-urls": peer, "initial-advertise-peer-urls": peer}
        if self.has_flags and self.has_tls:
            self.issue_certificates(machine)
        elif self.has_flags:
            machine.flags["peer-plaintext"] = "true"

    def issue_certificates(self, machine: Machine) -> None:
        """Make or renew the certificates of a member of a cluster with etcd's flags."""
        self.must("certs", "files", f"{machine.name}={machine.at.host}", "--out", str(self.pki))
        own = self.pki / machine.name
        machine.flags["client-cert-auth"] = "true"
        for prefix, name in (("", "server"), ("peer-", "peer")):
            machine.flags[f"{prefix}cert-file"] = str(own / f"{name}.crt")
            machine.flags[f"{prefix}key-file"] = str(own / f"{name}.key")
            machine.flags[f"{prefix}trusted-ca-file"] = str(own / f"{prefix}ca.crt")

    def issue_client_certificate(self) -> None:
        """Make or renew the clients' certificate in a cluster with tokens."""
        where = ("--out", str(self.pki), "--data-dir", str(self.members[0].data))
        self.persist("certs", "client", "client", *where)
        self._tls = None

    def add(self, machine: Machine, *options: str) -> None:
        """Add a machine to the cluster in the cluster's way, and start it unless it runs."""
        if self.has_flags:
            url = self.peer_url(machine)
            listed = [each for each in self.listed() if url in each["peerURLs"]]
            if listed:
                # An earlier `member add` took effect: the operator writes the list by hand.
                printed = self.listing(dict.fromkeys((*self.serving(), machine)))
            else:
                words = ("member", "add", machine.name, "--peer-urls", url, *options)
                out = self.persist(*words, *self.access(), done="already exists").out
                found = re.search(r'ETCD_INITIAL_CLUSTER="(.*)"', out)
                printed = found[1] if found else self.listing({*self.serving(), machine})
            machine.flags |= {"initial-cluster": printed, "initial-cluster-state": "existing"}
        elif self.founding.way is Way.TOKENS:
            self.stop(machine)
            if (machine.data / _CERTS).exists():
                shutil.rmtree(machine.data / _CERTS)
            there = str((self.serving() or self.members)[0].data)
            made = self.persist("token", "create", machine.name, "--data-dir", there)
            machine.flags["join"] = made.out.strip()
        else:
            self._prepare_dqlite(machine)
        if machine not in self.members:
            self.members.append(machine)
        self.start(machine)

    def remove(self, member_id: str) -> None:
        """Remove a member by its hexadecimal id."""
        self.persist("member", "remove", member_id, *self.access(), done="member not found")

    def wipe(self, machine: Machine, keeps: Sequence[str] = (_CERTS,)) -> None:
        """Give a stopped member an empty volume, with what the manual says that it needs."""
        machine.empty(keeps=tuple(keeps))
        machine.volume = Volume.LOST
        if self.founding.way is Way.DQLITE:
            self._prepare_dqlite(machine)

    def _prepare_dqlite(self, machine: Machine) -> None:
        for name in _PAIR:
            shutil.copy(self.pki / name.replace("cluster", "peer-ca"), machine.data / name)
        others = [f"- {self.peer_address(e)}\n" for e in self.members if e is not machine]
        cluster = "".join(("Cluster:\n", *others)) if others else ""
        (machine.data / "init.yaml").write_text(f"{cluster}Address: {self.peer_address(machine)}\n")

    # Addresses and flags.

    def peer_address(self, machine: Machine) -> str:
        """Return host and port at which other members reach a machine."""
        return f"{machine.at.host}:{machine.at.peer_port}"

    def peer_url(self, machine: Machine) -> str:
        """Return a machine's peer URL."""
        is_secure = self.has_tls or not self.has_flags
        return f"{'https' if is_secure else 'http'}://{self.peer_address(machine)}"

    def listing(self, machines: Iterable[Machine]) -> str:
        """Return the value of `--initial-cluster` for these machines."""
        return ",".join(sorted(f"{each.name}={self.peer_url(each)}" for each in machines))

    @property
    def key_flags(self) -> dict[str, str]:
        """The flags of an encrypted member."""
        flags = {"encryption-key-file": str(self.key_file), "encryption-key-reload-interval": "3s"}
        return flags if self.founding.encrypted else {}

    @property
    def key_options(self) -> list[str]:
        """The options with which a command reads encrypted files."""
        return [f"--encryption-key-file={self.key_file}"] * self.founding.encrypted

    def access(self, machines: Sequence[Machine] = ()) -> list[str]:
        """Return the options with which a command reaches these members, or all that serve."""
        asked = machines or self.serving() or self.members
        scheme = "https" if self.has_tls else "http"
        urls = ",".join(f"{scheme}://{each.at.host}:{each.at.client_port}" for each in asked)
        files = {"cacert": "ca.crt", "cert": "client.crt", "key": "client.key"}
        tls = [f"--{option}={self.pki / name}" for option, name in files.items()]
        return [f"--endpoints={urls}", *(tls if self.has_tls else ())]

    # Processes and commands.

    def start(self, machine: Machine) -> None:
        """Start a member, unless it runs or its machine is gone."""
        if not machine.runs and not machine.is_gone:
            self.read_log(machine)
            self.note(f"start {machine.name}")
            machine.began(self.site.serve(machine.at, machine.words, is_old=machine.is_old))

    def stop(self, *machines: Machine, kills: bool = False) -> None:
        """Stop members, and wait for their end."""
        running = [(each, each.process) for each in machines if each.runs and each.process]
        for machine, process in running:
            self.note(f"{'kill' if kills else 'stop'} {machine.name}")
            process.kill() if kills else process.stop()
        if not self.wait_for(lambda: not any(each.runs for each in machines)):
            raise BrokenPromise(Promise.WORKS, "a member does not end after SIGTERM")
        for machine in machines:
            self.read_log(machine)
            machine.process = None

    def read_log(self, machine: Machine) -> list[Json]:
        """Return a member's new log lines. Raises BrokenPromise for an internal error."""
        output = machine.new_output()
        for line in output.splitlines():
            if "internal error" in line or line.startswith("Traceback"):
                raise BrokenPromise(Promise.NO_INTERNAL_ERROR, f"{machine.name} printed {output}")
        return list(log_lines(output))

    def run(self, *words: str, killed_at: float | None = None) -> Ran:
        """Run a command of `trine`."""
        ran = self.site.run(words, killed_at=killed_at)
        if words[0] != "doctor":
            shown = " ".join(each for each in words if not each.startswith("--") or "=" not in each)
            said = f": {ran.err.strip()}" if ran.code > 0 else ""
            self.note(f"trine {shown} -> {'killed' if ran.code < 0 else ran.code}{said}")
        if "Traceback (most recent call last)" in ran.err:
            raise BrokenPromise(Promise.NO_INTERNAL_ERROR, f"trine {words[0]} printed {ran.err}")
        return ran

    def must(self, *words: str) -> Ran:
        """Run a command that has to succeed."""
        ran = self.run(*words)
        if ran.code:
            raise BrokenPromise(Promise.WORKS, f"trine {words[0]} failed: {ran.err or ran.out}")
        return ran

    def persist(self, *words: str, done: str = "") -> Ran:
        """Repeat a command until it succeeds, or says `done`: an earlier try has taken effect."""
        end_s = time.monotonic() + WAIT_S_MAX * self.site.patience
        while time.monotonic() < end_s:
            ran = self.run(*words)
            if not ran.code or (done and done in ran.err):
                return ran
            if ran.code == _WRONG_USAGE:
                break
            time.sleep(3)
        return self.must(*words)

    # Probes.

    def ask(self, machine: Machine, path: str, body: Json | None = None) -> Json | None:
        """Return a member's answer to a GET, or to a POST of `body`; None unless it is a 200."""
        if not machine.runs:
            return None
        connection = self._connection(machine)
        try:
            text = None if body is None else json.dumps(body)
            connection.request("POST" if text else "GET", path, text)
            response = connection.getresponse()
            data = response.read()
        except (OSError, http.client.HTTPException):
            connection.close()
            return None
        if response.status != http.HTTPStatus.OK:
            return None
        return {} if body is None else cast("Json", json.loads(data))

    def is_ready(self, machine: Machine) -> bool:
        """Whether a member passes /readyz."""
        if self.ask(machine, "/readyz") is None:
            return False
        if machine.volume is Volume.LOST:
            machine.volume = Volume.OWN
        if not machine.has_notes and self.founding.way is not Way.DQLITE:
            (machine.data / NOTES).write_text("Do not delete.\n")
            machine.has_notes = True
        return True

    def serving(self) -> list[Machine]:
        """Return the members that are ready."""
        return [each for each in self.members if self.is_ready(each)]

    def are_ready(self) -> bool:
        """Whether all members are ready."""
        return len(self.serving()) == len(self.members)

    def await_ready(self, promise: Promise, when: str, machines: Sequence[Machine] = ()) -> None:
        """Wait until these members, or all, are ready. Those that end are started again."""
        waiting = list(machines or self.members)
        restart_s = time.monotonic()

        def are_all_ready() -> bool:
            nonlocal restart_s
            while waiting and self.is_ready(waiting[0]):
                waiting.pop(0)
            if time.monotonic() >= restart_s + 5:  # As systemd and the kubelet do.
                restart_s = time.monotonic()
                for each in waiting:
                    self.start(each)
            return not waiting

        if not self.wait_for(are_all_ready):
            process = waiting[0].process
            last = "" if process is None else process.output().strip().rpartition("\n")[2]
            raise BrokenPromise(promise, f"{waiting[0].name} is not ready {when}; it says {last}")
        if self.members[0].is_old:
            time.sleep(2 * self.site.patience)  # Release 0.2.0 is ready before its vote counts.

    def wait_for(
        self, condition: Callable[[], bool], limit_s: float = WAIT_S_MAX, poll_s: float = POLL_S
    ) -> bool:
        """Return whether a condition came true in time."""
        end_s = time.monotonic() + limit_s * self.site.patience
        while not condition():
            if time.monotonic() >= end_s:
                return False
            time.sleep(poll_s)
        return True

    def listed(self) -> list[Json]:
        """Return the member list of the first member that serves; [] if none does."""
        answers = (self.ask(each, "/v3/cluster/member/list", {}) for each in self.serving())
        return next((each["members"] for each in answers if each), list[Json]())

    def id_of(self, machine: Machine) -> str:
        """Return the hexadecimal id of a member of a cluster that serves."""
        found: list[Json] = []

        def is_listed() -> bool:
            found.extend(e for e in self.listed() if self.peer_url(machine) in e["peerURLs"])
            return bool(found)

        if not self.wait_for(is_listed):
            raise BrokenPromise(Promise.WORKS, f"the member list lacks {machine.name}")
        return f"{int(found[0]['ID']):x}"

    def leader(self) -> Machine | None:
        """Return the member that says that it leads."""
        for machine in self.members:
            status = self.ask(machine, "/v3/maintenance/status", {})
            if status and status.get("leader") == status["header"]["member_id"]:
                return machine
        return None

    def close(self) -> None:
        """Close the connections to members."""
        for connection in self._connections.values():
            connection.close()

    def _connection(self, machine: Machine) -> http.client.HTTPConnection:
        """Return the connection that is kept for a member's address and process."""
        url = machine.flags.get("listen-client-urls", "")
        name = f"{machine.at} {url} {id(machine.process)}"
        if name not in self._connections:
            place = machine.at.host, machine.at.client_port
            timeout_s = _ANSWER_S * self.site.patience
            self._connections[name] = (
                http.client.HTTPSConnection(*place, timeout=timeout_s, context=self._context())
                if url.startswith("https")
                else http.client.HTTPConnection(*place, timeout=timeout_s)
            )
        return self._connections[name]

    def _context(self) -> ssl.SSLContext:
        if self._tls is None:
            self._tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
            self._tls.load_verify_locations(self.pki / "ca.crt")
            self._tls.load_cert_chain(self.pki / "client.crt", self.pki / "client.key")
        return self._tls
