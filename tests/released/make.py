"""Write data of every kind with a build, and record what that build itself reads there.

    python -m tests.released.make CHECKOUT [DIRECTORY]

CHECKOUT is a checkout of that build, DIRECTORY is where
its files go, by default `tests/released/0.1.0`. It takes a few seconds.

What later builds must read is what the build that wrote the data reads in a copy of it.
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
from tests.released.checkout import FIRST
from tests.released.kinds import (
    BEHIND,
    CLUSTER,
    KILLED,
    KINDS,
    SNAPSHOT,
    STOPPED,
    STORAGE,
    Kind,
    address,
)
from tests.released.observing import Observed, hash_of, observe
from tests.released.packing import LEFT_OUT, pack
from tests.released.writing import Writer
from tests.support.members import Member, running

HERE = Path(__file__).parent
EXPECTED = "expected.json"
PATIENCE_S = 60.0
DAYS = "36500"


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

    def trine(self, *words: str) -> None:
        """Run a command of the build."""
        command = [sys.executable, "-m", "server.main", *words]
        subprocess.run(command, cwd=self._checkout, check=True, stdout=subprocess.DEVNULL)

    def _member(self, kind: Kind, name: str = "") -> Member:
        member = kind.member(self._directory / kind.name, name or kind.members[0])
        member.checkout = self._checkout
        return member


def make_pair(directory: Path) -> None:
    """Make the certificate that all members of a cluster in k8s-dqlite's form share."""
    key = ("-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-keyout")
    pair = (*key, str(directory / "cluster.key"), "-out", str(directory / "cluster.crt"))
    subject = ("-subj", "/CN=k8s", "-addext", "subjectAltName=DNS:k8s", "-days", DAYS)
    subprocess.run(["openssl", "req", "-x509", *pair, *subject], check=True, capture_output=True)


def opened(kind: Kind, directory: Path, checkout: Path, hashed: object = None) -> Observed:
    """Start all members on their data, and return what they serve, which has to be the same.

    Members of a cluster compute the released build's hash until they have connected; `hashed` waits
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
        if hashed is not None:
            met = lambda: all(hash_of(member.endpoint) == hashed for member in members)  # noqa: E731
            wait_until(met, PATIENCE_S)
        told = [observe(member.endpoint) for member in members]
    assert all(each == told[0] for each in told), "members serve different data"
    return told[0]


def make(checkout: Path, directory: Path) -> None:
    """Write and pack all kinds; existing files are replaced."""
    directory.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory() as place:
        maker, expected = Maker(checkout.resolve(), Path(place)), dict[str, Observed]()
        for kind in KINDS:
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
    if len(sys.argv) not in (2, 3):
        sys.exit(__doc__)
    make(Path(sys.argv[1]), Path(sys.argv[2]) if len(sys.argv) == 3 else HERE / FIRST)
