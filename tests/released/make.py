"""Write data of every kind with a release, and record what that release itself reads there.

    python -m tests.released.make RELEASE

RELEASE is a key of `COMMITS` in `checkout.py`; its files go into the folder of that name. It takes
about a minute. What later builds must read is what the release reads in a copy of the data.

Nothing in the data depends on today's date: leases count only while a member runs, the schedule of
backups is not part of it, and members renew their certificates when they start.
"""

import json
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Callable, Mapping
from contextlib import ExitStack
from pathlib import Path

from jepsen.nemesis.admin_requests import ask, wait_until
from net.pb import rpc_pb2 as pb
from tests.released.checkout import lay_out
from tests.released.kinds import (
    ARCHIVED,
    BACKUPS,
    BEHIND,
    CLUSTER,
    ENCRYPTED,
    KEYS,
    KILLED,
    KINDS,
    LIMITED,
    SCHEDULED,
    SNAPSHOT,
    STOPPED,
    STORAGE,
    TOKENS,
    USERS,
    Kind,
    address,
)
from tests.released.observing import Observed, hash_of, observe
from tests.released.packing import LEFT_OUT, pack
from tests.released.writing import Writer
from tests.support.command import trine
from tests.support.members import CHECKOUT, Member, running

HERE = Path(__file__).parent
EXPECTED = "expected.json"
PATIENCE_S = 60.0
DAYS = "36500"
EXPIRE = """
import sys, time
from server.trust.member_files import MemberFiles
MemberFiles.of(sys.argv[1]).renew(frozenset(sys.argv[2:]), time.time() - 400 * 86_400)
"""
"""A program that gives a member the certificate that it got 400 days ago."""


class Maker:
    """One build and the directory for its data."""

    def __init__(self, checkout: Path, directory: Path) -> None:
        self._checkout = checkout
        self._directory = directory

    def write(self, kind: Kind) -> None:
        """Write the data of one kind."""
        writers: Mapping[Kind, Callable[[], None]] = {
            STOPPED: self.stopped,
            KILLED: self.killed,
            BEHIND: self.behind,
            CLUSTER: self.cluster,
            STORAGE: self.storage,
            ENCRYPTED: self.encrypted,
            USERS: self.users,
            TOKENS: self.tokens,
            SCHEDULED: self.scheduled,
            ARCHIVED: self.archived,
        }
        (self._directory / kind.name).mkdir(parents=True)
        writers[kind]()

    def stopped(self) -> None:
        """Write one member that was stopped in order, under an alarm; and a snapshot of it."""
        with running(self._member(STOPPED)) as member:
            write = Writer(member.endpoint)
            write.first()
            write.second()
            command = ["snapshot", "save", f"--endpoints={member.endpoint}"]
            self.trine(*command, str(self._directory / SNAPSHOT))
            request = pb.AlarmRequest(action=pb.AlarmRequest.ACTIVATE, alarm=pb.NOSPACE)
            ask(member.endpoint, "/etcdserverpb.Maintenance/Alarm", request, pb.AlarmResponse)
            assert member.stop() == 0

    def killed(self) -> None:
        """Write one member that was killed when its last write was acknowledged."""
        with running(self._member(KILLED)) as member:
            write = Writer(member.endpoint)
            write.first()
            write.second()

    def behind(self) -> None:
        """Write one after a power loss: its journal is whole, its store lacks the second half."""
        member = self._member(BEHIND)
        with running(member):
            Writer(member.endpoint).first()
            assert member.stop() == 0
        (store,) = member.directory.glob("state-*.db")
        kept = self._directory / "kept"
        shutil.copy(store, kept)
        with running(member):
            Writer(member.endpoint).second()
        for path in member.directory.glob("state-*.db*"):
            path.unlink()
        kept.rename(store)

    def cluster(self) -> None:
        """Write three: one killed halfway, one stopped in order, one killed at the end."""
        with ExitStack() as stack:
            members = [self._member(CLUSTER, name) for name in CLUSTER.members]
            for member in members:
                stack.callback(member.kill)
                member.start(wait=False)
            for member in members:
                member.wait_ready()
            Writer(members[0].endpoint).first()
            members[2].kill()
            Writer(members[1].endpoint).second()
            assert members[0].stop() == 0

    def storage(self) -> None:
        """Write a storage directory of k8s-dqlite's form, whose member was stopped in order."""
        member = self._member(STORAGE)
        member.directory.mkdir()
        make_pair(member.directory)
        where = f"Address: {address(member.name)}\n"
        (member.directory / "init.yaml").write_text(where)
        (member.directory / "failure-domain").write_text("7\n")
        with running(member):
            write = Writer(member.endpoint)
            write.first()
            write.second()
            files = [member.directory / name for name in ("info.yaml", "cluster.yaml")]
            assert wait_until(lambda: all(file.exists() for file in files), PATIENCE_S)
            assert member.stop() == 0

    def encrypted(self) -> None:
        """Write one that was stopped halfway, got a second key, and was killed at the end."""
        member, keys = self._member(ENCRYPTED), str(self._directory / ENCRYPTED.name / KEYS)
        self.trine("encryption", "add-key", keys)
        with running(member):
            Writer(member.endpoint).first(long_bytes=8 << 10)  # Encrypted bytes do not compress.
            assert member.stop() == 0
        self.trine("encryption", "add-key", keys)
        with running(member):
            Writer(member.endpoint).second()

    def users(self) -> None:
        """Write one with users and roles, which was stopped in order."""
        member = self._member(USERS)
        member.start("--bcrypt-cost=4")
        try:
            write = Writer(member.endpoint)
            write.first()
            write.second()
            write.users()
            assert member.stop() == 0
        finally:
            member.kill()

    def tokens(self) -> None:
        """Write two, of which one joined by a token; a client's key, and two unused tokens.

        The second member's certificate has expired, as the first one's will have in a year.
        """
        first, second = (self._member(TOKENS, name) for name in TOKENS.members)
        host, other = (address(name).partition(":")[0] for name in TOKENS.members)
        where = f"--data-dir={first.directory}"
        self.trine("certs", "init", f"--name={first.name}", f"--address={host}", where)
        with running(first), ExitStack() as stack:
            Writer(first.endpoint).first()
            stack.callback(second.kill)
            second.start(f"--join={self.trine('token', 'create', second.name, where).strip()}")
            voters = lambda: sum("voter" in row for row in rows_of(first, "members"))  # noqa: E731
            assert wait_until(lambda: voters() == 2, PATIENCE_S)
            self.trine("certs", "client", "kube-apiserver", f"--out={self._directory}/pki", where)
            for name in ("unused", "revoked"):
                self.trine("token", "create", name, where)
            self.trine("token", "revoke", "revoked", where)
            Writer(second.endpoint).second()
            assert (second.stop(), first.stop()) == (0, 0)
        expire = [sys.executable, "-c", EXPIRE, str(second.directory), other]
        subprocess.run(expire, cwd=self._checkout, check=True)

    def scheduled(self) -> None:
        """Write one that took a scheduled backup of all its data, and was stopped in order."""
        member = self._member(SCHEDULED)
        with running(member):
            write = Writer(member.endpoint)
            write.first()
            write.second()
        backups = self._directory / SCHEDULED.name / BACKUPS
        member.start("--backup-schedule=@yearly", f"--backup-dir={backups}")
        try:
            assert wait_until(lambda: len(rows_of(member, "backups")) > 1, PATIENCE_S)
            assert member.stop() == 0
        finally:
            member.kill()

    def archived(self) -> None:
        """Write one with a limit that was restored from a backup under a new cluster id.

        At the destination only the archive of changes has the second half of its data.
        """
        member, file = self._member(ARCHIVED), str(self._directory / "fetched.db")
        where = f"--backup-dir={self._directory / ARCHIVED.name / BACKUPS}"

        def start_and_back_up(*flags: str) -> None:
            member.start("--backup-schedule=@yearly", where, *flags)
            assert wait_until(lambda: len(rows_of(member, "backups")) > 1, PATIENCE_S)

        def is_archived(revision: object) -> bool:
            stretches = json.loads(self.trine("backup", "list", "--changes", "-wjson", where))
            return any(each["last_revision"] == revision for each in stretches)

        try:
            member.start("--initial-cluster-token=earlier")
            Writer(member.endpoint).first()
            self.trine("quota", "set", LIMITED, "1KiB", f"--endpoints={member.endpoint}")
            assert member.stop() == 0
            start_and_back_up("--initial-cluster-token=earlier")
            assert member.stop() == 0
            shutil.rmtree(member.directory)
            self.trine("backup", "fetch", "latest", file, where)
            self.trine("snapshot", "restore", file, f"--data-dir={member.directory}")
            start_and_back_up("--backup-changes=1s")
            Writer(member.endpoint).second()
            revision = observe(member.endpoint)["revision"]
            assert wait_until(lambda: is_archived(revision), PATIENCE_S)
            assert member.stop() == 0
        finally:
            member.kill()

    def read(self, kind: Kind) -> Observed:
        """Return what the same build reads in a copy of the data."""
        with tempfile.TemporaryDirectory() as place:
            left_out = shutil.ignore_patterns(*LEFT_OUT)
            shutil.copytree(self._directory / kind.name, place, ignore=left_out, dirs_exist_ok=True)
            return opened(kind, Path(place), self._checkout)

    def read_snapshot(self) -> Observed:
        """Return what the same build reads in a member that starts from the snapshot."""
        with tempfile.TemporaryDirectory() as place:
            restored = ["snapshot", "restore", str(self._directory / SNAPSHOT)]
            self.trine(*restored, f"--data-dir={place}/{STOPPED.members[0]}")
            return opened(STOPPED, Path(place), self._checkout)

    def trine(self, *words: str) -> str:
        """Run a command of the build, and return its output."""
        return output_of(self._checkout, *words)

    def _member(self, kind: Kind, name: str = "") -> Member:
        member = kind.member(self._directory / kind.name, name or kind.members[0])
        member.checkout = self._checkout
        return member


def output_of(checkout: Path, *words: str) -> str:
    """Run a command of a build, which must succeed; this build's in this process."""
    if checkout == CHECKOUT:
        told = trine(*words)
        assert told.code == 0, told.err
        return told.out
    command = [sys.executable, "-m", "server.main", *words]
    return subprocess.check_output(command, cwd=checkout, text=True)


def rows_of(member: Member, table: str) -> list[str]:
    """Return a table of a member's management database, as lines below their heading."""
    words = ("sql", "--database=k8sd", f"--data-dir={member.directory}", "-wcsv")
    return output_of(member.checkout, *words, f"SELECT * FROM {table} ORDER BY 1").splitlines()


def make_pair(directory: Path) -> None:
    """Make the certificate that all members of a cluster in k8s-dqlite's form share."""
    key = ("-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-keyout")
    pair = (*key, str(directory / "cluster.key"), "-out", str(directory / "cluster.crt"))
    subject = ("-subj", "/CN=k8s", "-addext", "subjectAltName=DNS:k8s", "-days", DAYS)
    subprocess.run(["openssl", "req", "-x509", *pair, *subject], check=True, capture_output=True)


def opened(kind: Kind, directory: Path, checkout: Path, hashed: object = None) -> Observed:
    """Start all members on their data, and return what they serve, which has to be the same.

    Members of a cluster compute the hash of 0.1.0 until they have connected; `hashed` waits
    for another hash.
    """
    with ExitStack() as stack:
        members = [kind.member(directory, name) for name in kind.members]
        for member in members:
            member.checkout = checkout
            stack.callback(member.kill)
            member.start(wait=False)
        for member in members:
            member.wait_ready()
        if hashed is not None and len(members) > 1:
            met = lambda: all(hash_of(member.endpoint) == hashed for member in members)  # noqa: E731
            wait_until(met, PATIENCE_S)
        told = [
            observe(member.endpoint, has_users=kind.has_users)
            | {table: rows_of(member, table) for table in kind.tables}
            for member in members
        ]
    assert all(each == told[0] for each in told), "members serve different data"
    return told[0]


def make(release: str, directory: Path) -> None:
    """Write and pack all kinds of a release; existing files are replaced."""
    directory.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory() as place:
        checkout = lay_out(Path(place) / "checkout", release)
        maker, expected = Maker(checkout, Path(place)), dict[str, Observed]()
        for kind in KINDS[release]:
            maker.write(kind)
            pack(Path(place) / kind.name, directory / f"{kind.name}.tar.xz")
            expected[kind.name] = maker.read(kind)
        expected[SNAPSHOT] = maker.read_snapshot()
        folder = Path(place) / "snapshot"
        folder.mkdir()
        (Path(place) / SNAPSHOT).rename(folder / SNAPSHOT)
        pack(folder, directory / "snapshot.tar.xz")
    text = json.dumps(expected, indent=1, sort_keys=True)
    (directory / EXPECTED).write_text(f"{text}\n", encoding="utf-8")


if __name__ == "__main__":
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    make(sys.argv[1], HERE / sys.argv[1])
