"""What the fuzzers of whole data directories share: a member that is alone, and what it serves."""

import shutil
from collections.abc import Callable, Mapping
from contextlib import closing
from itertools import count
from pathlib import Path
from types import SimpleNamespace
from typing import Final, NamedTuple

from core.auth import users
from core.auth.commands import RoleAdd, RoleGrantPermission, UserAdd, UserGrantRole
from core.model import operations as ops
from core.mvcc.loading import load
from core.mvcc.state import State
from net.backup.opening import open_source
from net.disk import RealDisk
from net.encryption.keys import Key, Keyring
from net.observe.metrics import Metrics
from net.observe.telemetry import SILENT
from net.store.batch import Identity
from net.store.encrypted_disk import vfs_of, with_keys
from server.configuration.arguments import read_arguments
from server.configuration.config import Config, configure
from server.configuration.settings import ALL_FLAGS, gather
from server.directory import layout, opening
from server.directory.opening import Directory, Opened, open_member
from server.directory.protection import Offer
from sim.consensus.engines import founders
from sim.environment.swapping import swapped
from sim.fuzzers.core_fuzzer import CONFIG
from sim.fuzzers.directory.switches_site import propose
from sim.fuzzers.fuzzer import Fuzzer, Setting
from sim.fuzzers.storage.real_store import own_directory
from sim.tier_2.platform import collecting_nothing

CLUSTER_ID: Final = 0xC1
SECRET: Final = b"plain text"
"""Most values have it."""
FILE_BYTES: Final = 4_096
_KEYS: Final = (b"a", b"b", b"c/1", b"c/2", b"\xff")
BEGIN_S: Final = 1_800_000_000


class Served(NamedTuple):
    """What clients can read, beside the revision and old versions."""

    keys: Mapping[bytes, tuple[bytes, int, int, int, int]]
    leases: Mapping[int, int]
    users: list[users.Row]


def served(state: State) -> Served:
    """Return what a state gives its clients."""
    live = state.index.live.values()
    return Served(
        {e.key: (e.value, e.create, e.mod, e.version, e.lease) for e in live},
        {each.id: each.ttl_s for each in state.leases.values()},
        sorted(users.rows(state.auth)),
    )


def start(fuzzer: Fuzzer, where: Directory, offer: Offer | None = None) -> Opened:
    """Start a member. In an empty directory it founds the cluster `CLUSTER_ID`."""
    members = founders(1)
    with collecting_nothing():
        return open_member(
            where, CONFIG, Metrics(), SILENT, identity=Identity(CLUSTER_ID, members[0].id),
            founders=members, bits=fuzzer.chance.getrandbits, offer=offer,
        )  # fmt: skip


def use(fuzzer: Fuzzer, opened: Opened) -> Served:
    """Have clients change keys, leases and users; return what the member serves then."""
    pick, state = fuzzer.pick, opened.driver.node.state
    for _ in range(pick(1, 2, 4)):
        value = pick(SECRET, SECRET * 150) + fuzzer.chance.randbytes(2)
        one, other = fuzzer.chance.sample(_KEYS, 2)
        put, name = ops.Put(one, value, pick(0, *state.leases)), pick("u", "v")
        right = RoleGrantPermission(name, pick(0, 1, 2), one, pick(b"", b"\0"))
        kinds: tuple[list[ops.Command], ...] = (
            [ops.Txn((), (ops.Put(other, b""), put), ())],
            [ops.DeleteRange(other, b""), put],
            [put, ops.Compact(state.revision)],
            [ops.LeaseGrant(pick(1, -2), pick(60, 600)), put],
            [UserAdd(name, b"hash"), RoleAdd(name), right, UserGrantRole(name, name), put],
        )
        propose(opened, pick(*kinds))
    return served(state)


def config_of(*flags: str) -> Config:
    """Return the configuration of `trine serve` with these flags."""
    return configure(gather(read_arguments(flags, ALL_FLAGS), {}, str), host="sim")


def files_in(folder: Path) -> dict[str, bytes]:
    """Return the content of each file below a folder, by its path from there."""
    files = (each for each in folder.rglob("*") if each.is_file() and not each.is_symlink())
    return {str(each.relative_to(folder)): each.read_bytes() for each in sorted(files)}


def require_unchanged(what: str, before: Mapping[str, bytes], after: Mapping[str, bytes]) -> None:
    """Require that two sets of files are equal."""
    changed = sorted(each for each in {*before, *after} if before.get(each) != after.get(each))
    assert not changed, f"{what} has changed {', '.join(changed)}"


class RealFuzzer(Fuzzer):
    """A run on real files below `root`, which are encrypted in some runs."""

    def __init__(self, setting: Setting, *, encrypted: float = 0.15) -> None:
        super().__init__(setting)
        self.root = Path(own_directory(self))
        self._numbers = count()
        keys = [Key(self.chance.randbytes(32))]
        self.keyring = (
            Keyring(lambda: keys, self.chance.randbytes) if self.odds(encrypted) else None
        )
        self.disk = with_keys(RealDisk(), self.keyring)
        self.now_s: int = BEGIN_S
        self.wall = SimpleNamespace(time=lambda: self.now_s, time_ns=lambda: self.now_s * 10**9)
        """Stands in for the module `time`."""
        if self.odds(0.3):
            self.swap(opening, "SCANNED_BYTES_MIN", 0)

    def perform(self, action: Callable[[], object]) -> None:
        try:
            action()
        except AssertionError as error:  # The directory's name differs between two runs of a seed.
            error.args = tuple(self.without_root(each) for each in error.args)
            raise

    def without_root(self, told: object) -> str:
        """Return a text that does not name `root`."""
        return str(told).replace(str(self.root), "")

    def swap(self, owner: object, name: str, value: object) -> None:
        """Replace a name until the run ends."""
        self.cleanup.enter_context(swapped(owner, name, value))

    def new_path(self, name: str) -> Path:
        """Return a path below `root` that was not used before."""
        return self.root / f"{next(self._numbers)}-{name}"

    def directory(self, data: Path) -> Directory:
        """Return a member's directory, with small files."""
        journal = str(data / layout.JOURNAL)
        return Directory(self.disk, str(data), journal, vfs_of(self.disk), FILE_BYTES, FILE_BYTES)

    def copy_of(self, data: Path) -> Path:
        """Return a copy of a directory. That of a running member is what a kill leaves."""
        return Path(shutil.copytree(data, self.new_path("copy"), symlinks=True))

    def state_at(self, data: Path) -> State:
        """Start a member and stop it; return its state."""
        with closing(start(self, self.directory(data))) as opened:
            return opened.driver.node.state

    def state_in(self, snapshot: Path) -> State:
        """Return the state in a snapshot."""
        with closing(open_source(str(snapshot), self.disk)) as source:
            rows = list(source.rows())
            return load(source.facts(), rows)[0]
