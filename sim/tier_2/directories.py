"""The part of tier 2's cluster that changes data directories, files and flags.

It works on files of the simulated disk. Stores are opened, copied and restored by the product's
functions and by SQLite. A member must be down while its files are changed.
"""

from collections.abc import Callable, Collection
from contextlib import nullcontext, suppress
from random import Random
from typing import cast

import apsw
from attrs import define, evolve, field

from core.model.members import MemberRole
from net.backup.snapshot import restore
from net.pb import rpc_pb2 as pb
from net.peers.consent import Consent
from net.peers.greeter import Greeter
from net.raft.replicator import Entry
from net.store.batch import Identity, Meta
from net.store.connection import Database
from net.store.encrypted_file import MAGIC
from server.directory.disaster_recovery import BACKUP, rebuild
from server.directory.layout import stamp_of
from server.directory.opening import Directory, Opened
from server.directory.settling import settle
from sim.client_wire.connections import WireEndpoint
from sim.client_wire.words import MAINTENANCE
from sim.consensus.engines import founders
from sim.consensus.raft_checker import RaftChecker
from sim.environment.vfs import SimVfs
from sim.environment.wires import Wires
from sim.plans.plan import Options
from sim.tier_2.log import CommonLog
from sim.tier_2.machine import SUFFIXES, Machine
from sim.tier_2.platform import DATA, collecting_nothing

_SNAPSHOT = "snapshot"
_FOLDER = f"{DATA}/"
JOURNAL = f"{DATA}/journal"


@define
class Download:
    """Receives a snapshot from a member. `whole` is set once it is complete."""

    then: Callable[[bytes], None] = field(default=lambda _: None, kw_only=True)
    """Called with the snapshot if it is complete."""
    pieces: list[bytes] = field(factory=list[bytes])
    whole: bool = False

    def message(self, data: bytes) -> None:
        """Append a part of the snapshot."""
        self.pieces.append(pb.SnapshotResponse.FromString(data).blob)

    def ended(self, code: int, text: str) -> None:
        """Note whether the download succeeded."""
        self.whole = code == 0
        if self.whole:
            self.then(b"".join(self.pieces))


class Directories2:
    """Implements `sim.fault_injection.cluster.Directories` and `Files` for tier 2."""

    machines: list[Machine]
    options: Options
    truth: RaftChecker
    log: CommonLog
    endpoint: WireEndpoint
    wires: Wires
    faults: list[str]
    clones: dict[int, Machine]
    holders: dict[int, int]
    """For members with another member's certificate: whose it is. Both are ids."""
    cluster_id: int
    """The id of the cluster whose log is the reference."""
    another: Callable[[int], Machine]
    """Creates a new machine with the number of an existing one."""

    @property
    def files(self) -> "Directories2":
        """This object: tier 2 supports operations on files."""
        return self

    def wipe(self, member: int) -> None:
        """Delete a member's data. Its flags stay as they are."""
        self.machines[member].change_files({})

    def unmounted(self, member: int) -> object:
        """Delete the data of a member that is down, and return it for `put_back`."""
        volume = self.machines[member].files()
        self.wipe(member)
        return volume

    def copied(self, member: int) -> object | None:
        """Copy the data directory of a running member."""
        machine = self.machines[member]
        return machine.files() if machine.serves else None

    def starts(self, member: int) -> Collection[int]:
        """Return the random numbers that a running member's data directory got at its starts."""
        greeter = self._greeter(member)
        return () if greeter is None else greeter.incarnation.lives

    def start_met(self, member: int, other: int) -> int:
        """Return the last start of `other` that a running member has met; 0 if none."""
        greeter = self._greeter(self.machines[member].partner.number)
        met = None if greeter is None else greeter.acquaintances.met(other + 1)
        return 0 if met is None else met.life

    def _greeter(self, member: int) -> Greeter | None:
        running = self.machines[member].running
        return None if running is None else running.opened.greeter

    def put_back(self, member: int, copy: object) -> None:
        """Replace a member's data directory by a copy."""
        self.machines[member].change_files(cast(dict[str, bytes], copy))

    def give_up(self, member: int) -> None:
        """Allow the cluster to replace a member's data directory, as `trine rejoin` does."""
        if self.machines[member].is_up:
            Consent(self.machines[member].disk, DATA).give()

    def limit(self, member: int, quota_bytes: int) -> None:
        """Set a member's quota for its next start. 0 restores the common one."""
        machine = self.machines[member]
        quota_bytes = quota_bytes or self.options.quota_bytes
        machine.config = evolve(machine.config, quota_bytes=quota_bytes)

    def clone(self, member: int, *, on: bool) -> None:
        """Replace a running member by a machine with an empty disk, or undo that."""
        machine = self.machines[member]
        if member not in self.clones:
            self.clones[member] = self.another(member)
        clone = self.clones[member]
        machine.pause(on=on)
        clone.start() if on else clone.end("all")
        self.wires.move(member, clone if on else machine)

    def recognise(self, machine: Machine, opened: Opened) -> None:
        """Check whether a member may begin to serve, and whether its log is the reference."""
        greeter = opened.greeter
        if greeter is not None and self.options.is_raft:
            is_ours = opened.identity == Identity(self.cluster_id, self.owner(machine.number) + 1)
            if is_ours and not (greeter.incarnation.began_alone and self.options.members > 1):
                self.truth.apart.discard(machine.number)
            else:
                self.truth.apart.add(machine.number)
        if machine.is_mixed:
            self.faults.append(f"member {machine.number} serves a store beside an older journal")

    # Files.

    def exchange(self, a: int, b: int) -> None:
        """Exchange the data directories of two members."""
        one, other = self.machines[a], self.machines[b]
        if one.is_folded and other.is_folded:
            one.exchange_files(other)

    def exchange_back(self, a: int, b: int) -> bool:
        """Undo an exchange. Returns False if one of the members has not ended completely.

        If one directory was lost meanwhile, its machine has a new one. The other machine is
        emptied.
        """
        one, other = self.machines[a], self.machines[b]
        if not (one.is_folded and other.is_folded):
            return False
        if one.partner is other:
            one.exchange_files(other)
        for machine in (one, other):
            if machine.files_of is not None:
                machine.change_files({})
        return True

    def owner(self, member: int) -> int:
        """Return the member whose data directory is on this member's machine."""
        machine = self.machines[member]
        return (machine.files_of or machine).number

    def begin_alone(self, member: int) -> None:
        """Delete a member's data. From now on its flags name no other member."""
        machine = self.machines[member]
        if machine.change_files({}):
            machine.founders = [each for each in machine.founders if each.id == member + 1]

    def look_into_store(self, member: int) -> None:
        """Open and close a member's store like sqlite3, which checkpoints and deletes the WAL."""
        machine = self.machines[member]
        if not machine.is_folded:
            return
        disk = machine.disk
        vfs = SimVfs(f"look-{member}", disk, Random(member))
        try:
            for path in disk.paths():
                if path.startswith(f"{_FOLDER}state-") and path.endswith(".db"):
                    found = Database(path, apsw.SQLITE_OPEN_READWRITE, vfs.vfs_name)
                    # The simulated disk has no shared memory.
                    found.pragma("locking_mode", "exclusive")
                    is_encrypted = disk.image(path).startswith(MAGIC)
                    with suppress(apsw.NotADBError) if is_encrypted else nullcontext():
                        found.number("SELECT count(*) FROM sqlite_schema")
                    # An injected disk error may meet this program too; the member must cope.
                    with suppress(apsw.IOError, apsw.FullError):
                        found.close()
        finally:
            vfs.unregister()

    def rot(self, member: int, file: str, *, at_permille: int, bit: int) -> bool:
        """Flip a bit in a file of a running member. Returns False if it does not serve."""
        machine = self.machines[member]
        if machine.running is None or not machine.serves:
            return False
        driver = machine.running.opened.driver
        path = driver.store.path
        if file == "journal":
            segments = [each for each in machine.disk.paths() if each.endswith(SUFFIXES[file])]
            path = segments[at_permille % len(segments)]
        offset = at_permille * len(machine.disk.image(path)) // 1000
        machine.disk.flip_bit(path, offset, bit % 8)
        machine.rotten_bits.append((path, offset, bit % 8))
        return True

    def certify(self, member: int, holder: int) -> None:
        """Start a member with the certificate of `holder`, from its next start on."""
        self.holders[member + 1] = holder + 1

    def save(self, member: int, then: Callable[[bytes], None]) -> None:
        """Download a snapshot from a running member. Calls `then` if it is complete."""
        self.endpoint.call(member, MAINTENANCE + "Snapshot", b"", Download(then=then))

    def restore(self, member: int, snapshot: bytes, *, beside_journal: bool) -> None:
        """Replace a data directory by a snapshot. `beside_journal` keeps the old journal."""
        machine = self.machines[member]
        if not machine.is_folded:
            return
        before = machine.files()
        facts = self._restored(machine, snapshot, machine.traits.identity)
        if beside_journal:
            old = {path: data for path, data in before.items() if path.startswith(JOURNAL)}
            machine.change_files({**machine.files(), **old})
            machine.is_mixed = True
        else:
            self._begin_anew(facts.index)

    def recover(self, member: int) -> None:
        """Found a new cluster of one member with the code of `trine recover`."""
        machine = self.machines[member]
        if not machine.is_folded:
            return
        identity = Identity(machine.world.chance("recover").getrandbits(64), member + 1)
        vfs = SimVfs(f"recover-{member}", machine.disk, Random(member))
        try:
            where = Directory(machine.disk, DATA, JOURNAL, vfs=vfs.vfs_name, reserve_bytes=0)
            where = where.with_keys(machine.traits.keys.keyring(machine.world, "recover"))
            own = founders(member + 1)[member]._replace(role=int(MemberRole.VOTER))
            settle(where)
            with collecting_nothing():
                facts = rebuild(
                    where, own, cluster_id=identity.cluster_id, bump_revision=0,
                    mark_compacted=False, stamp=stamp_of(0),
                )  # fmt: skip
        finally:
            vfs.unregister()
        # The operator deletes the old files, as the command advises.
        files = machine.files().items()
        machine.change_files({path: data for path, data in files if BACKUP not in path})
        self.cluster_id = identity.cluster_id
        for spare in self.machines[self.options.members :]:
            spare.traits.identity = Identity(self.cluster_id, spare.number + 1)
        self._begin_anew(facts.index)
        self.truth.members[member + 1] = True

    def _restored(self, machine: Machine, snapshot: bytes, identity: Identity) -> Meta:
        """Restore a snapshot to a machine, as `trine snapshot restore` does."""
        machine.change_files({_SNAPSHOT: snapshot})
        vfs = SimVfs(f"restore-{machine.number}", machine.disk, Random(machine.number))
        try:
            facts = restore(
                _SNAPSHOT,
                DATA,
                identity=identity,
                bump_revision=0,
                mark_compacted=False,
                disk=machine.disk,
                vfs=vfs.vfs_name,
            )
        finally:
            vfs.unregister()
        machine.disk.remove_silently(_SNAPSHOT)
        return facts

    def _begin_anew(self, index: int) -> None:
        """Use another log as the reference: it continues after this index."""
        known = [Entry(at, 0, b"") for at in range(len(self.truth.entries) + 1, index + 1)]
        self.truth.begin_anew(index, known)
        self.log.begin_anew(index)
